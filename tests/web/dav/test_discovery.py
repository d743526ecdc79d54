"""How calendar and contact apps find a user's collections."""

import plistlib
from xml.etree import ElementTree

from penncloud.platform.config import Cluster, Http
from tests.web.dav.homes import HomeCase, properties


class DiscoveryTests(HomeCase):
    cluster = Cluster(domain="lab.test")
    config = Http(
        id="http-1",
        port=0,
        lb_url="https://cloud.lab.test/",
        sign_up="open",
        imap_url="imaps://cloud.lab.test",
        submission_url="submission://cloud.lab.test",
    )

    async def test_each_starting_point_leads_to_the_homes(self):
        for protocol in ("caldav", "carddav"):
            answer = await self.check(301, "PROPFIND", f"/.well-known/{protocol}")
            self.assertEqual(answer.header("location"), "/principals/")
        for path in ("/", "/principals/", "/remote.php/dav", "/calendars/ann@lab.test/default/"):
            self.assertEqual(await self.value(path, "current-user-principal"), "/principals/ann/")
        expected = {
            "c:calendar-home-set": "/calendars/ann/",
            "v:addressbook-home-set": "/addressbooks/ann/",
            "c:calendar-user-address-set": "mailto:ann@lab.test",
        }
        found = {name: await self.value("/principals/ann/", name) for name in expected}
        self.assertEqual(found, expected)
        for path in ("/", "/principals/ann/", "/calendars/ann/", "/addressbooks/ann/default/"):
            classes = (await self.check(200, "OPTIONS", path)).header("dav").split(", ")
            self.assertLessEqual({"calendar-access", "addressbook"}, set(classes))

    async def test_nothing_is_shown_without_a_login(self):
        self.log_in("ann", "wrong")
        for path in ("/", "/principals/ann/", "/calendars/ann/", "/addressbooks/ann/"):
            await self.check(401, "PROPFIND", path)

    async def test_principals_are_found_by_name_and_address_but_their_homes_are_closed(self):
        await self.cloud.accounts.create("bob", "correct horse")
        await self.cloud.people.update("bob", full_name="Robert Löw")
        for prop, text, expected in (
            ("displayname", "low", ["bob"]),
            ("c:calendar-user-address-set", "mailto:bob@lab.test", ["bob"]),
            ("displayname", "", ["ann", "bob"]),
            ("displayname", "nobody", []),
        ):
            search = (
                f"<property-search><prop><{prop}/></prop><match>{text}</match></property-search>"
            )
            answer = await self.report("/principals/", "principal-property-search", search)
            self.assertEqual(list(properties(answer)), [f"/principals/{x}/" for x in expected])
        answer = await self.report("/", "principal-property-search", "<prop/>")
        self.assertIn("/calendars/bob/", answer.text)
        self.assertEqual(await self.value("/principals/bob/", "displayname"), "Robert Löw")
        for path in ("/principals/eve/", "/principals/É/", "/calendars/bob/", "/addressbooks/bob/"):
            await self.check(404, "PROPFIND", path)

    async def test_autoconfig_names_the_server_of_calendars_and_contacts(self):
        answer = await self.check(200, "GET", "/mail/config-v1.1.xml")
        found = ElementTree.fromstring(answer.body)
        for element in ("calendar[@type='caldav']", "addressBook[@type='carddav']"):
            url = found.findtext(f"{element}/serverURL")
            self.assertEqual(url, "https://cloud.lab.test/principals/")

    async def test_profile_for_apple_has_three_accounts_and_no_password(self):
        browser = self.frontend.browser()
        await browser.log_in("ann", "correct horse")
        page = await browser.get("/account/calendar-apps")
        self.assertIn('data-copy="https://cloud.lab.test/"', page.text)
        answer = await browser.get("/account/apple.mobileconfig")
        mail, calendars, contacts = plistlib.loads(answer.body)["PayloadContent"]
        self.assertEqual(
            [mail[f"{each}MailServerPortNumber"] for each in ("Incoming", "Outgoing")], [993, 587]
        )
        for protocol, account in (("CalDAV", calendars), ("CardDAV", contacts)):
            keys = ("HostName", "Port", "UseSSL", "Username", "PrincipalURL")
            self.assertEqual(
                [account[protocol + key] for key in keys],
                ["cloud.lab.test", 443, True, "ann", "/principals/ann/"],
            )
            self.assertNotIn(f"{protocol}Password", account)
