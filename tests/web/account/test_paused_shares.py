"""Recovering an account pauses the shares and links that an intruder may have made."""

import re
from urllib.parse import urlsplit

from penncloud.services.files.history.past import visible_versions
from penncloud.services.files.tree.lookups import Locator
from penncloud.services.identity.given_access import EVERY_SHARE, PAUSED_PAGE
from tests.web.api.case import DAY_S, PASSWORD, ApiCase, basic

NEW = "a new and long password"
FORM = {"title": "Poll", "questions": [{"id": "q", "kind": "text", "title": "Why?"}]}


class PausedSharesTests(ApiCase):
    async def status(self, url, user=""):
        browser = self.client(basic(user)).browser if user else self.frontend.browser()
        return (await browser.get(urlsplit(url).path)).status

    async def link(self, path="/a.txt", client=None, **settings):
        await self.ada.browser.send("PUT", f"/dav{path}", b"abc")
        return await (client or self.ada).call("POST", "/links", {"path": path, **settings})

    async def share(self, path="/a.txt", **settings):
        await self.ada.call("POST", "/shares", {"path": path, "recipient": "grace", **settings})

    async def team(self, *members):
        await self.admin.call("POST", "/groups", {"name": "lab", "members": ["ada", *members]})
        await self.admin.call("PATCH", "/groups/lab", {"folder": True})

    async def new_password(self):
        return await self.cloud.user_admin.set_password("admin", "ada", NEW)

    async def revoke(self):
        return await self.cloud.user_admin.revoke("admin", "ada")

    async def resume(self, user="ada", as_user="ada"):
        ids = [each.id for each in await self.cloud.given_access.paused(user)]
        await self.cloud.given_access.resume(as_user, ids)

    async def check_pause(self, url, user=""):
        statuses = [await self.status(url, user)]
        revoked = await self.new_password()
        statuses.append(await self.status(url, user))
        await self.resume()
        self.assertEqual([*statuses, await self.status(url, user)], [200, 404, 200])
        self.assertEqual(revoked.ended["paused_shares"], 1)

    async def test_file_link(self):
        await self.check_pause((await self.link())["url"])

    async def test_file_share(self):
        await self.ada.browser.send("PUT", "/dav/a.txt", b"abc")
        await self.share()
        await self.check_pause("/dav/a.txt", "grace")

    async def test_calendar_link(self):
        link = await self.ada.call("PUT", "/calendars/default/link", {"right": "read"})
        await self.check_pause(link["path"] + ".ics")

    async def test_calendar_share(self):
        await self.ada.call("PUT", "/calendars/default/shares/grace", {"right": "read"})
        await self.check_pause("/api/v1/calendars/ada~default/export", "grace")

    async def test_form_link(self):
        await self.ada.call("POST", "/forms", {"design": {**FORM, "is_public": True}})
        [link] = await self.cloud.link_admin.following("", 10)
        before = await self.status(link.address)
        await self.new_password()
        self.assertEqual((before, await self.status(link.address) == 200), (200, False))
        self.assertEqual((await self.cloud.link_admin.find(link.id)).state, "paused")
        await self.resume()
        self.assertEqual(await self.status(link.address), 200)

    async def test_form_results(self):
        form = await self.ada.call("POST", "/forms", {"design": {**FORM, "shows_results": True}})
        grace, path = self.client(basic("grace")), f"/forms/{form['id']}"
        self.assertIsNotNone((await grace.call("GET", path))["results"])
        await self.new_password()
        self.assertIsNone((await grace.call("GET", path))["results"])

    async def test_only_user_revoke_pauses_old_links(self):
        link = await self.link()
        self.now += 31 * DAY_S
        await self.new_password()
        await self.admin.call("POST", "/users/ada/reset-link")
        before = await self.status(link["url"])
        await self.revoke()
        self.assertEqual([before, await self.status(link["url"])], [200, 404])

    async def test_widening_makes_old_ones_recent(self):
        link = await self.link(hide_download=True)
        await self.share(hide_download=True)
        await self.ada.call("PUT", "/calendars/default/link", {"right": "busy"})
        self.now += 31 * DAY_S
        await self.ada.call("PATCH", f"/links/{link['id']}", {"hide_download": False})
        await self.share(hide_download=False)
        await self.ada.call("PUT", "/calendars/default/link", {"right": "read"})
        self.assertEqual((await self.new_password()).ended["paused_shares"], 3)

    async def test_team_folder_after_leaving_the_group(self):
        await self.team("grace")
        of_grace = await self.link("/lab/a.txt", self.client(basic("grace")))
        await self.ada.call("POST", "/shares", {"path": "/lab/a.txt", "recipient": "admin"})
        await self.cloud.groups.remove("lab", "ada")
        await self.new_password()
        await self.resume("grace", "ada")
        self.assertEqual(await self.status(of_grace["url"]), 200)
        self.assertEqual(await self.status("/dav/a.txt", "admin"), 404)
        await self.resume("grace", "grace")
        self.assertEqual(await self.status("/dav/a.txt", "admin"), 200)

    async def test_own_change_keeps_what_is_selected(self):
        kept = await self.link()
        [choice] = await self.cloud.given_access.revocable("ada")
        other = await self.link("/b.txt")
        account = await self.cloud.accounts.get("ada")
        await self.cloud.revocations.change_password(account, NEW, [choice.key])
        self.assertEqual([await self.status(x["url"]) for x in (kept, other)], [200, 404])

    async def test_own_change_keeps_all(self):
        link = await self.link()
        account = await self.cloud.accounts.get("ada")
        await self.cloud.revocations.change_password(account, NEW, [EVERY_SHARE])
        self.assertEqual(await self.status(link["url"]), 200)

    async def test_changing_a_link_leaves_it_paused(self):
        link = await self.link()
        await self.ada.call("PUT", "/calendars/default/link", {"right": "read"})
        await self.revoke()
        changed = await self.ada.call("PATCH", f"/links/{link['id']}", {"label": "Whose?"})
        of_calendar = await self.ada.call("PUT", "/calendars/default/link", {"right": "busy"})
        self.assertEqual((changed["is_paused"], of_calendar["state"]), (True, "paused"))

    async def test_resuming_hides_the_versions_of_the_pause(self):
        await self.ada.browser.send("PUT", "/dav/a.txt", b"abc")
        await self.share()
        await self.revoke()
        for content in (b"salaries", b"nothing"):
            self.now += DAY_S
            await self.ada.browser.send("PUT", "/dav/a.txt", content)
        await self.resume()
        tree = self.cloud.files.trees.tree("ada", "grace")
        [(_, file)] = await Locator(tree).entries(
            {x.item for x in await self.cloud.grants.given("files", "ada")}
        )
        self.assertTrue(await tree.versions(file))
        self.assertEqual(await visible_versions(tree, file), [])

    async def test_pages(self):
        link = await self.link()
        await self.share()
        await self.revoke()
        browser = self.frontend.browser()
        await browser.log_in("ada", PASSWORD)
        for path in ("/file/shared", "/file/share?folder=root&name=a.txt"):
            self.assertEqual((await browser.get(path)).text.count(">Paused<"), 2, path)
        page = (await browser.get(PAUSED_PAGE)).text
        ids = re.findall(r'name="resume" value="(\w+)"', page)
        self.assertEqual(len(ids), 2)
        for each in ids:
            self.assertIn(each, (await browser.get("/file/shared")).text)
            await browser.post(PAUSED_PAGE, {"resume": each})
        self.assertEqual(await self.status(link["url"]), 200)
        self.assertIn("2 shares and links", (await browser.get("/account?section=security")).text)
