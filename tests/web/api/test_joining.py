"""Imports of people, the settings of the cloud, and exported lists."""

import base64
import html
import quopri
import re

from twisted.internet.defer import succeed

from penncloud.platform.config import Cluster, Http
from penncloud.services.base.consequences import Action
from penncloud.services.base.rights import SYSTEM
from penncloud.services.cloud import Cloud
from penncloud.services.cluster.configuration import ConfigurationReport
from penncloud.services.cluster.feature import ClusterFeature
from penncloud.services.identity.accounts import NameTaken
from penncloud.services.identity.cloud_settings import KEPT_S
from penncloud.services.joining import imports
from penncloud.services.joining.feature import JoiningFeature
from tests.harness.jobs import run_due_jobs
from tests.harness.memory_table import WRITES
from tests.web.api.case import DAY_S
from tests.web.api.joining_case import JoiningCase

LIST = """username,name,email,groups
,Jürgen Müller,J.Müller@uni.example,"Lab, Team Blue"
kim,Kim Lee,kim@uni.example,lab
bad name,,bad@uni.example,other
ada,Ada Lovelace,,lab
kim,,,board
"""


class ImportTests(JoiningCase):
    async def test_people_get_accounts_groups_and_invitations(self):
        file = base64.b64encode(LIST.replace("J.Müller", "J.Mueller").encode("cp1252")).decode()
        report = await self.admin.call("POST", "/user-imports", {"file": file})
        people = report["people"]
        self.assertEqual(
            [(one["line"], one["action"], one["username"]) for one in people],
            [
                *((2, "create", "j.mueller"), (3, "create", "kim"), (4, "error", "bad name")),
                *((5, "update", "ada"), (6, "update", "kim")),
            ],
        )
        self.assertEqual(
            {group.name: group.members for group in await self.cloud.groups.all()},
            {"lab": ("ada", "j.mueller", "kim"), "team-blue": ("j.mueller",), "board": ("kim",)},
        )
        user = await self.admin.call("GET", "/users/j.mueller")
        self.assertEqual((user["full_name"], user["invited"]), ("Jürgen Müller", True))
        mails = await self.mails()
        self.assertEqual(set(mails), {"J.Mueller@uni.example", "kim@uni.example"})
        link = people[1]["link"]
        self.assertIn(link[-20:], mails["kim@uni.example"].replace("=\r\n", ""))
        self.assertEqual((await self.frontend.browser().log_in("kim", "!invited")).status, 403)
        self.now += 13 * DAY_S
        self.assertEqual(await self.accept(link, "password1"), 400)
        self.assertEqual([await self.accept(link) for _ in "12"], [303, 410])
        self.assertEqual((await self.frontend.browser().log_in("kim", "my own horse")).status, 303)
        self.now += 2 * DAY_S
        self.assertEqual(await self.accept(people[0]["link"]), 410)
        entries = (await self.admin.call("GET", "/audit?kind=logins"))["entries"]
        self.assertLessEqual(
            {"sign up by invitation", "log in with a browser (Unknown device)"},
            {each["action"] for each in entries if each["actor"] == "kim"},
        )

    async def test_preview_and_second_import_write_nothing(self):
        await self.admin.call("GET", "/users")
        writes = self.count_writes()
        preview = await self.run_import(LIST, dry_run=True)
        self.assertEqual(writes, [])
        done = await self.run_import(LIST)
        self.assertEqual([one | {"link": ""} for one in done], preview)
        await self.accept(done[0]["link"])
        await self.cloud.accounts.set_recovery_address("j.mueller", "other@uni.example")
        writes.clear()
        self.assertEqual({each for each, _ in await self.actions(LIST)}, {"unchanged", "error"})
        self.assertEqual(writes, [])

    async def test_similar_addresses_are_different_people(self):
        """Nobody gets the groups of another person, also not by claiming their address."""
        await self.cloud.accounts.set_recovery_address("ada", "ada@a.example")
        text = "kim@a.example\nkim@b.example\nKIM@a.example\nada@a.example\nroot@a.example\n12@a.example"
        self.assertEqual(
            await self.actions(text, groups=["lab"]),
            [
                *(("create", "kim"), ("create", "kim2"), ("unchanged", "kim")),
                *(("error", ""), ("error", "root"), ("create", "u12")),
            ],
        )
        self.assertEqual(
            await self.actions("kim@c.example, kim@b.example"),
            [("create", "kim3"), ("unchanged", "kim2")],
        )
        self.assertEqual((await self.cloud.groups.get("lab")).members, ("kim", "kim2", "u12"))

    async def test_links_without_mail_and_new_links(self):
        [first] = await self.run_import("username,email\nkim,kmi@uni.example", send_mail=False)
        self.assertEqual(await self.mails(), {})
        [corrected] = await self.run_import(
            "username,email\nkim,kim@uni.example", change_addresses=True
        )
        self.assertEqual(list(await self.mails()), ["kim@uni.example"])
        [again] = await self.run_import("kim", invite_again=True)
        statuses = [await self.accept(each["link"]) for each in (first, corrected, again)]
        self.assertEqual(statuses, [410, 410, 303])
        text = "username,email\nkim,thief@uni.example"
        self.assertEqual(await self.actions(text, invite_again=True), [("unchanged", "kim")])

    async def test_namesake_gets_neither_the_account_nor_its_groups(self):
        head = "username,email,groups\n"
        [first] = await self.run_import(head + "alex,treasurer@mail.example,board")
        other = head + "alex,intern@other.example,interns"
        for options in ({"dry_run": True}, {}, {"invite_again": True}):
            self.assertEqual(await self.actions(other, **options), [("error", "alex")])
        self.assertEqual(list(await self.mails()), ["treasurer@mail.example"])
        self.assertEqual(await self.accept(first["link"]), 303)
        self.assertEqual(await self.actions(other, change_addresses=True), [("error", "alex")])
        self.assertEqual(await self.cloud.groups.of("alex"), ["board"])
        self.assertEqual(await self.actions(head + "alex,,lab"), [("update", "alex")])

    async def test_namesake_gives_no_groups_to_a_user_who_was_created_by_hand(self):
        await self.cloud.user_admin.create_user("admin", "alex", "my own horse")
        head, other = "username,email,groups\n", "alex,intern@other.example,"
        self.assertEqual(await self.actions(f"{head}{other}interns"), [("error", "alex")])
        await self.run_import(f"{head}{other}\n{other}interns")
        self.assertEqual(await self.cloud.groups.of("alex"), [])
        await self.cloud.accounts.set_recovery_address("alex", "alex@home.example")
        own = f"Alex@{self.cloud.cluster.domain.upper()}"
        for number, address in enumerate((own, "Alex@Home.example", "")):
            row = f"Alex,{address},lab{number}"
            self.assertEqual(await self.actions(head + row), [("update", "alex")])

    async def test_other_ways_do_not_take_a_pending_account(self):
        await self.run_import("username,email\nalex,treasurer@mail.example")
        self.assertEqual(await self.actions("alex@other.example"), [("create", "alex2")])
        await self.cloud.settings.change("admin", guests="users")
        guests = self.cloud.feature(JoiningFeature).guests
        await guests.add("admin", "intern@other.example")
        with self.assertRaises(NameTaken):
            await guests.promote("admin", "intern@other.example", "alex", "")
        with self.assertRaises(NameTaken):
            await self.cloud.user_admin.create_user("admin", "alex", "my own horse")

    async def invite_as_ada(self):
        await self.cloud.accounts.set_administrator("ada", True)
        run = self.cloud.feature(JoiningFeature).imports.run
        await run("ada", "lee@uni.example", imports.ImportOptions(sends_mail=False), "")
        [kim] = (await run("ada", "kim@uni.example", imports.ImportOptions(), "")).people
        return kim.link

    async def mailed_links(self):
        await run_due_jobs(self.cloud.jobs, self.cloud.table, self.cloud.environment)
        mail = self.cloud.mail
        items = await mail.queue_list.following("", 100)
        texts = [quopri.decodestring(await mail.bodies.read_all(x.message_id, 9999)) for x in items]
        return {re.search(r"/reset\S+", each.decode())[0] for each in texts}

    async def test_invitations_of_a_disabled_administrator_are_named_and_sent_again(self):
        old = await self.invite_as_ada()
        preview = await self.cloud.previews.of(Action("disable", "ada"), actor="admin")
        self.assertCountEqual(
            [(x.effect, x.subject) for x in preview.consequences if x.kind == "invitation"],
            [("change", "kim"), ("loss", "lee")],
        )
        await self.admin.call("PATCH", "/users/ada", {"enabled": False})
        await self.mailed_links()
        self.now += 3600
        [new] = await self.mailed_links() - {old}
        self.assertEqual([await self.accept(each) for each in (old, new)], [410, 303])

    async def test_revoked_invitations_are_not_sent_again(self):
        old = await self.invite_as_ada()
        await self.cloud.user_admin.revoke("admin", "ada")
        await self.admin.call("PATCH", "/users/ada", {"enabled": False})
        self.assertEqual(await self.mailed_links(), {old})

    async def test_interrupted_import_is_completed_by_the_next(self):
        await self.admin.call("GET", "/users")
        left = 0

        def is_too_late(_):
            nonlocal left
            return (left := left - 1) < 0

        self.frontend.table.refuse(WRITES, is_too_late)
        for number in range(40):
            name, left = f"p{number}x", number
            text = f"name,email,groups\nKim,{name}@uni.example,g{number}"
            await self.admin.send("POST", "/user-imports", {"text": text})
            left = 1000
            [(action, username)] = await self.actions(text)
            user = await self.admin.call("GET", f"/users/{username}")
            # A job completes the index from which the user's own list of groups comes.
            group = await self.admin.call("GET", f"/groups/g{number}")
            self.assertEqual((username, user["full_name"], group["members"]), (name, "Kim", [name]))
            self.assertIn(f"{name}@uni.example", await self.mails())
            if action == "unchanged":
                return
        self.fail("the import has more writes than were tried")

    async def test_request_changes_only_as_many_people_as_it_has_time_for(self):
        self.patch(imports, "MAX_CHANGES_IN_REQUEST", 2)
        text = "kim@a.example\nlee@a.example\nmax@a.example"
        for dry_run in (True, False):
            body = {"text": text, "dry_run": dry_run}
            refusal = await self.admin.refusal("POST", "/user-imports", body)
            self.assertEqual(refusal, (409, "bad_list"))
        self.assertFalse(await self.cloud.accounts.exists("kim"))
        await self.run_import("kim@a.example")
        self.assertEqual(
            [x for x, _ in await self.actions(text)], ["unchanged", "create", "create"]
        )

    async def test_address_is_forgotten_with_the_account(self):
        await self.run_import("username,email\nlee,kim@uni.example")
        await self.cloud.deletions.start("lee", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("lee")
        self.assertEqual(await self.actions("kim@uni.example"), [("create", "kim")])

    async def test_only_for_administrators(self):
        ada = self.frontend.browser()
        await ada.log_in("ada")
        for path in ("import", "settings", "users.csv", "audit.csv", "groups/lab"):
            self.assertEqual((await ada.get(f"/admin/{path}")).status, 403)
        for path in ("import", "settings", "groups/lab/add"):
            self.assertEqual((await ada.post(f"/admin/{path}")).status, 403)


class PageTests(JoiningCase):
    async def post(self, browser, language="en", **fields):
        body = b"".join(
            b'--b\r\nContent-Disposition: form-data; name="%b"\r\n\r\n%b\r\n'
            % (name.encode(), value)
            for name, value in {"csrf": browser.csrf.encode(), **fields}.items()
        )
        headers = {"content-type": "multipart/form-data; boundary=b", "accept-language": language}
        return await browser.send("POST", "/admin/import", body + b"--b--\r\n", headers)

    async def test_a_guest_is_not_counted_as_an_account(self):
        await self.cloud.settings.change("admin", guests="users")
        table = b"email,name,status\nmo@b.test,Mo,Member\nlu@b.test,Lu,Guest\nLU@b.test,Lu,Guest\n"
        page = await self.post(await self.console(), list=table, guests=b"keep")
        self.assertRegex(page.text, r"1 new account, .*\s+1 new guest\.")

    async def test_only_what_was_previewed_is_imported(self):
        admin = await self.console()
        page = (await self.post(admin, file=LIST.encode("utf-16"))).text
        self.assertIn("2 new accounts", page)
        text = html.unescape(re.search(r"<textarea[^>]*>\n([^<]*)", page)[1]).encode()
        digest = re.search(r'name="previewed" value="(\w+)"', page)[1].encode()
        await self.post(admin, list=text + b"lee,,,", previewed=digest)
        self.assertEqual(
            (await self.post(admin, list=text, previewed=digest, csrf=b"")).status, 403
        )
        self.assertFalse(await self.cloud.accounts.exists("kim"))
        page = (await self.post(admin, list=text.replace(b"\n", b"\r\n"), previewed=digest)).text
        self.assertIn("/reset?name=kim&amp;token=", page)
        self.assertIn("save it as CSV", (await self.post(admin, file=b"PK\x03\x04")).text)

    async def test_preview_tells_if_the_mail_is_in_another_language_than_the_page(self):
        admin = await self.console()

        async def tells(language, **fields):
            page = await self.post(admin, language, list=b"kim@x.example", **fields)
            return "/admin/settings#language" in page.text

        self.assertTrue(await tells("de", mail=b"on"))
        self.assertFalse(await tells("de"))
        self.assertFalse(await tells("en-GB", mail=b"on"))
        await self.cloud.settings.change("admin", language="de")
        self.assertFalse(await tells("de-AT", mail=b"on"))

    async def test_notes_quote_a_column_as_the_language_does(self):
        page = await self.post(await self.console(), "de", list=b"Benutzer;Post\nkim;k@x.example")
        self.assertIn("„Post“", page.text)

    async def test_preview_has_the_notes_and_admits_guests_only_on_request(self):
        admin, file = (
            await self.console(),
            "name,email,role\nJürgen,j@x.example,guest".encode(),
        )
        page = (await self.post(admin, file=file)).text
        self.assertRegex(page, "Line 2: skipped as a guest")
        self.assertIn("1 new account", (await self.post(admin, file=file, guests=b"on")).text)

    async def test_preview_sends_a_long_list_to_the_command(self):
        text = "\n".join(f"kim{n}@a.example" for n in range(imports.MAX_CHANGES_IN_REQUEST + 1))
        page = await self.post(await self.console(), list=text.encode())
        self.assertIn("penncloud user import", page.text)

    async def test_exported_lists_have_no_formulas_and_import_unchanged(self):
        await self.run_import(LIST + 'eve,"=HYPERLINK(1);+2",-eve@uni.example,')
        await self.cloud.user_admin.invite("admin", "@SUM(1)", "", SYSTEM)
        admin = await self.console()
        self.assertIn(",invite,'@SUM(1),done,\r\n", (await admin.get("/admin/audit.csv")).text)
        users = (await admin.get("/admin/users.csv")).text
        self.assertIn("eve,'=HYPERLINK(1);'+2,'-eve@uni.example,,invited,no,", users)
        writes = self.count_writes()
        self.assertEqual([each for each, _ in await self.actions(users)], ["unchanged"] * 6)
        self.assertEqual(writes, [])


class SettingsTests(JoiningCase):
    cluster = Cluster(quota_gb=1)
    config = Http(id="http-1", port=0, sign_up="closed")

    async def state(self):
        """Return whether the login page offers signing up, whether that works, and the quota of ada."""
        visitor = self.frontend.browser()
        is_offered = "/signup" in (await visitor.get("/login")).text
        self.now += 1
        works = (await visitor.sign_up(f"u{self.now:.0f}")).status == 303
        return is_offered, works, (await self.ada.call("GET", "/account"))["storage"]["limit_bytes"]

    async def test_settings_replace_the_configuration_until_they_are_removed(self):
        self.assertEqual(await self.state(), (False, False, 10**9))
        admin = await self.console()
        self.assertEqual(
            (await admin.post("/admin/settings", {"sign_up": "open", "quota": "x"})).status, 400
        )
        await admin.post("/admin/settings", {"sign_up": "open", "quota": "none"})
        self.assertEqual(await self.state(), (True, True, 0))
        settings = await self.admin.call("PATCH", "/settings", {"sign_up": None})
        self.assertEqual(settings, {"sign_up": None, "default_quota_bytes": 0})
        self.assertEqual(await self.state(), (False, False, 0))

    async def test_page_shows_a_machine_with_earlier_values_as_a_problem(self):
        report = ConfigurationReport(errors={"machine-2": "the disk is full"})
        self.patch(self.cloud.feature(ClusterFeature), "configuration", lambda: succeed(report))
        page = await (await self.console()).get("/admin/settings")
        self.assertRegex(page.text, r'class="problem"[^>]*>machine-2 .*the disk is full')

    async def test_other_servers_follow(self):
        other = Cloud(self.cloud.table, self.cloud.environment, self.cluster)
        self.assertEqual((await other.quotas.usage("ada")).quota, 10**9)
        await self.admin.call(
            "PATCH", "/settings", {"default_quota_bytes": 5, "sign_up": "invitation"}
        )
        self.assertEqual(await other.settings.sign_up(is_private=True), "invitation")
        await self.admin.call("PATCH", "/settings", {"default_quota_bytes": 7})
        self.now += KEPT_S
        self.assertEqual((await other.quotas.usage("ada")).quota, 7)


class SpellingTests(JoiningCase):
    async def groups(self, titles):
        rows = "".join(f"u{number},{title}\n" for number, title in enumerate(titles))
        return [
            x for row in await self.run_import(f"username,groups\n{rows}") for x in row["groups"]
        ]

    async def test_a_repeated_import_finds_its_groups(self):
        titles = "Geschäftsführung", "Bar", "Bär", "Отдел кадров"
        self.assertEqual(
            await self.groups(titles), ["geschaeftsfuehrung", "bar", "baer", "otdel-kadrov"]
        )
        self.assertEqual(await self.groups(titles), [])

    async def test_a_later_group_with_a_similar_name_gets_nobody(self):
        await self.groups(["Bär"])
        await self.run_import("username,groups\nwaiter,Bar")
        self.assertEqual(await self.groups(["Bär"]), [])
        self.assertEqual(await self.groups(["", "Bär"]), ["baer"])

    async def test_of_two_spellings_the_one_with_the_listed_people_is_used(self):
        await self.run_import("email,groups\nold@uni.example,buro\nother@uni.example,buero")
        rows = await self.run_import("email,groups\nnew@uni.example,Büro\nold@uni.example,Büro")
        self.assertEqual([each["groups"] for each in rows], [["buro"], []])

    async def test_names_of_release_0_5_are_found(self):
        await self.run_import("username,email,groups\nmuller,Müller@uni.example,buro")
        (row,) = await self.run_import("email,groups\nMüller@uni.example,Büro")
        self.assertEqual((row["username"], row["action"]), ("muller", "unchanged"))

    async def test_a_name_that_is_taken_or_too_long_has_the_short_spelling(self):
        await self.run_import("username\nbaer")
        self.assertEqual(await self.groups(["Bär", "ä" * 20]), ["bar", "a" * 20])
