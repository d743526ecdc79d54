"""The computation of who can get in, compared with what people achieve who really try each route."""

import itertools
import re
from typing import get_args

from msgspec.structs import replace

from penncloud.services.applications.admission import admission_of, read_settings
from penncloud.services.applications.clients import base_of
from penncloud.services.applications.feature import ApplicationsFeature
from penncloud.services.applications.rows import CLIENTS, PROVIDER_ROW
from penncloud.services.applications.settings import BadApplication
from penncloud.services.identity.cloud_settings import GUEST_MODES, SignUp
from penncloud.services.identity.oidc.claims import Rules
from penncloud.web.core.request import SESSION_COOKIE
from tests.services.ldap.server import DirectoryCase
from tests.tiers import second_tier
from tests.web.api.case import PASSWORD
from tests.web.applications.case import CALLBACK, WIKI, ProviderCase
from tests.web.oidc_case import OidcCase

CHOICES = list(itertools.product((False, True), repeat=2))


class Trials:
    """Registers an application for each choice of users and guests, and lets people try to get in."""

    async def add_applications(self):
        clients = self.cloud.feature(ApplicationsFeature).clients
        self.clients = []
        for number, (all_users, guests) in enumerate(CHOICES):
            settings = replace(
                WIKI, name=f"App {number}", allows_all_users=all_users, allows_guests=guests
            )
            client, _ = await clients.add("admin", settings, [] if all_users else ["lab"])
            self.clients.append(client)
        self.numbers = itertools.count()

    async def computed(self, *kinds):
        settings = await read_settings(self.cloud, self.clients)
        return {x.name for x in self.clients if any(map(admission_of(x, settings).has, kinds))}

    async def with_session(self, session):
        browser = self.frontend.browser()
        browser.cookies[SESSION_COOKIE], browser.csrf = session.cookie, session.csrf
        return browser

    async def user(self, name):
        session = await self.cloud.sessions.start(await self.cloud.accounts.get(name))
        return await self.with_session(session)

    async def entered(self, browser):
        """Return the applications that give a code to a browser, or to the guest that it can add."""
        names = set()
        for each, client in itertools.product([browser, *await self.guests(browser)], self.clients):
            query = f"client_id={client.id}&redirect_uri={CALLBACK}&response_type=code&scope=openid"
            if "?code=" in (await each.get(f"/oauth/authorize?{query}")).header("location"):
                names.add(client.name)
        return names

    async def guests(self, browser):
        address = f"own{next(self.numbers)}@outside.example"
        if root := re.search(r'name="folder" value="([^"]*)"', (await browser.get("/files/")).text):
            item = {"folder": root[1], "name": "shared"}
            await browser.post("/file/folder", item)
            await browser.post("/file/share", item | {"do": "share", "user": address})
        if guest := await self.cloud.guests.find(address):
            return [await self.with_session(await self.cloud.sessions.start_guest(guest.name, []))]
        return []

    async def sign_up(self, invitation=""):
        browser, name = self.frontend.browser(), f"stranger{next(self.numbers)}"
        await browser.get("/login")
        fields = {"name": name, "password": PASSWORD, "again": PASSWORD, "invitation": invitation}
        await browser.post("/signup", fields)
        return browser


@second_tier
class StrangerTests(Trials, OidcCase):
    settings = {"oidc_allow": ["@example.org"], "oidc_groups": ["lab=Physics"]}

    async def test_every_combination_of_settings(self):
        await self.cloud.groups.create("lab", members=["ada"])
        await self.cloud.groups.update("lab", managers=["ada"], is_list=True)
        await self.add_applications()
        provider = self.cloud.feature(ApplicationsFeature)
        for sign_up, guests in itertools.product(get_args(SignUp), GUEST_MODES):
            self.now += 3600  # Sign-ups are throttled.
            await self.cloud.settings.change("admin", sign_up=sign_up, guests=guests)
            link, person = await self.cloud.invitations.create("admin"), f"{sign_up}-{guests}"
            for kinds, browser in (
                (["sign-up"], await self.sign_up()),
                (["sign-up", "invitation"], await self.sign_up(link)),
                (["users", "guests-of-users"], await self.user("grace")),
                (["provider"], await self.enter(f"a-{person}")),
                (["provider", "provider-group"], await self.enter(person, groups=["Physics"])),
            ):
                expected = await self.entered(browser)
                self.assertEqual(await self.computed(*kinds), expected, (kinds, sign_up, guests))
            warned = {x.text.rpartition(" to ")[2] for x in await provider.findings()}
            uninvited = await self.entered(await self.user("grace")) - await self.computed("users")
            self.assertEqual(warned, await self.computed("sign-up") | uninvited)

    async def test_a_manager_admits_a_user_and_a_list_address_admits_nobody(self):
        await self.cloud.groups.create("lab", members=["ada"])
        await self.add_applications()
        self.assertEqual(await self.computed("managers"), set())
        await self.cloud.groups.update("lab", managers=["ada"], outside=["own0@outside.example"])
        await self.cloud.settings.change("admin", guests="users")
        grace = await self.user("grace")
        self.assertEqual(await self.entered(grace), await self.computed("users", "guests-of-users"))
        await self.cloud.settings.change("admin", guests="off")
        await (await self.user("ada")).post("/account/groups/lab/add", {"members": "grace"})
        self.assertEqual(await self.entered(grace), await self.computed("users", "managers"))


class OpenProviderTests(Trials, OidcCase):
    settings = {"oidc_allow": ["*"]}

    async def prepare(self):
        await self.cloud.groups.create("lab")
        await self.cloud.settings.change("admin", sign_up="closed", guests="off")
        await self.add_applications()
        self.feature = self.cloud.feature(ApplicationsFeature)

    async def choose(self, client):
        settings = replace(client.settings, allows_provider_users=True)
        await self.feature.clients.change(
            "admin", client.id, settings, [], base_of(client.settings, [])
        )
        self.clients = await self.feature.clients.all()

    async def reported(self, key):
        return {(x.level, x.url) for x in await self.feature.findings() if x.key.startswith(key)}

    async def test_everybody_at_the_provider_gets_in_only_by_choice(self):
        await self.prepare()
        stranger, chosen = await self.enter("stranger"), self.clients[2]
        page = f"/admin/applications/{chosen.id}"
        self.assertEqual(
            (await self.entered(stranger), await self.computed("provider")), (set(), set())
        )
        self.assertIn(("ok", page), await self.reported("closed"))
        self.assertEqual(await self.reported("provider"), set())
        await self.choose(chosen)
        self.assertEqual(await self.entered(stranger), {chosen.name})
        self.assertEqual(await self.computed("provider"), {chosen.name})
        self.assertEqual(await self.reported("provider"), {("warn", page)})

    async def test_accounts_and_groups_that_an_administrator_has_chosen_get_in(self):
        await self.prepare()
        await self.link("ada", "ada")
        self.assertTrue((await self.cloud.accounts.get("ada")).is_linked)
        self.assertEqual(await self.entered(await self.enter("ada")), {"App 2", "App 3"})
        stranger = await self.enter("stranger")
        await self.cloud.groups.add("lab", "stranger")
        self.assertEqual(await self.entered(stranger), {"App 0", "App 1"})

    async def test_narrower_rules_admit_only_those_who_have_passed_them(self):
        await self.prepare()
        stranger = await self.enter("stranger")
        role = self.cloud.role
        self.patch(self.cloud, "role", replace(role, oidc_allow=["@staff.example"]))
        self.assertEqual(await self.entered(stranger), set())
        link = (await self.cloud.accounts.get("stranger")).link
        claims = {"sub": link.subject, "email": "sam@staff.example", "email_verified": True}
        person = Rules(link.issuer, self.cloud.role).admit(claims)
        await self.cloud.oidc_links.log_in(link.issuer, person, 30)
        self.assertEqual(await self.entered(stranger), {"App 2", "App 3"})

    async def test_the_way_in_as_a_guest_is_reported(self):
        await self.prepare()
        await self.cloud.settings.change("admin", guests="users")
        entered = await self.entered(await self.enter("stranger"))
        self.assertEqual((entered, await self.computed("provider")), ({"App 1", "App 3"},) * 2)
        self.assertEqual(len(await self.reported("provider")), 2)


@second_tier
class DirectoryTests(Trials, DirectoryCase):
    async def test_people_and_groups_of_the_directory(self):
        self.directory.group("Lab", self.ada)
        await self.sync()
        await self.add_applications()
        for guests in GUEST_MODES:
            await self.cloud.settings.change("admin", guests=guests)
            for name, kinds in (("bob", ["directory"]), ("ada", ["directory", "directory-group"])):
                expected = await self.entered(await self.browser(name))
                self.assertEqual(await self.computed(*kinds), expected, (name, guests))


class WarningTests(ProviderCase):
    async def test_sign_up_and_guests_together_open_an_application_for_a_group(self):
        await self.cloud.settings.change("admin", guests="users")
        await self.change_wiki(allows_guests=True)
        [finding] = await self.provider.findings()
        self.assertIn("anybody can sign up, add their own address as a guest", finding.text)
        admin = await self.browser_of("admin")
        self.assertIn(finding.text, (await admin.get("/admin/applications")).text)
        page = (await admin.get(finding.url)).text
        for text in (finding.text, "Members of lab: ada", "Anybody, by signing up"):
            self.assertIn(text, page)

    async def test_another_port_of_the_host_is_refused(self):
        own = "https://Cloud.test:8443/callback"
        for changes in (
            {"redirect_uris": (own,)},
            {"post_logout_redirect_uris": (own,)},
            {"home_url": own},
        ):
            with self.assertRaisesRegex(BadApplication, "host name of its own"):
                await self.change_wiki(**changes)
        await self.change_wiki(redirect_uris=("https://wiki.cloud.test/callback",))
        self.assertEqual(await self.provider.findings(), [])

    async def test_nobody_is_sent_to_an_application_that_is_already_on_the_host(self):
        own = "https://cloud.test:8443/callback"
        settings = replace(
            WIKI, redirect_uris=(own,), post_logout_redirect_uris=(own,), home_url=own
        )
        row = PROVIDER_ROW.open(self.cloud.table)
        await row.put(CLIENTS[self.wiki.id], replace(self.wiki, settings=settings))
        [finding] = await self.provider.findings()
        self.assertIn("nobody can log in to Wiki", finding.text)
        self.assertEqual(await self.provider.logins.open_to("ada"), [])
        refusal = await self.authorize(redirect_uri=own)
        self.assertEqual((refusal.status, "host name of its own" in refusal.text), (400, True))
        fields = {"client_id": self.wiki.id, "post_logout_redirect_uri": own}
        logout = await self.browser.post("/oauth/logout/confirm", fields)
        self.assertEqual(logout.header("location"), "/login")
