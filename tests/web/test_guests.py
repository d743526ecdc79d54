"""The life of a guest: invitation, login, what is closed, and the end of the access."""

import re
from datetime import date
from io import BytesIO
from urllib.parse import parse_qsl, urlsplit
from zipfile import ZipFile

from twisted.internet import reactor
from twisted.trial.unittest import TestCase

from penncloud.services.base.migrations import DataVersion
from penncloud.services.base.notifications import Kind, Notification, Source, SourceNotifications
from penncloud.services.base.rights import SYSTEM
from penncloud.services.formats.addresses import Address
from penncloud.services.identity.accounts import NameTaken
from penncloud.services.identity.guests.guests import (
    CODE_REQUESTS,
    INVITATION_S,
    MAILS_OF_INVITER,
    MAILS_TO_GUEST,
    NEW_GUESTS,
    CannotInvite,
)
from penncloud.services.identity.profiles import Photo, ProfileChange
from penncloud.services.joining.feature import JoiningFeature
from penncloud.services.joining.imports import ImportOptions
from penncloud.services.notifications.feature import NotificationsFeature
from penncloud.store.table import Unavailable
from tests.harness.clouds import cloud_on
from tests.harness.guests import ADDRESS, add_guest, guest_browser, record_notices
from tests.harness.jobs import run_due_jobs
from tests.harness.memory_table import MemoryTable
from tests.web.frontend import start_frontend

DAY_S = 86_400


class GuestCase(TestCase):
    async def setUp(self):
        self.now = 1_700_000_000.0  # 14 November 2023, 22:13 UTC
        self.frontend = start_frontend(reactor, now=lambda: self.now)
        self.addCleanup(self.frontend.stop)
        self.cloud = self.frontend.context.cloud
        self.guests, self.joining = self.cloud.guests, self.cloud.feature(JoiningFeature)
        self.admin, self.sent = self.joining.guests, record_notices(self, self.cloud)
        await self.cloud.accounts.create("ada", "correct horse")
        await self.cloud.accounts.create("boss", "correct horse", administrator=True)
        self.name = await add_guest(self.cloud)

    def mailed_link(self):
        return re.search(r"http://[^/\s]+(\S+\?\S+)", self.sent[-1][2])[1]

    async def invitation(self):
        await self.guests.tell("ada", self.name, "Plan", "/notifications")
        return self.mailed_link()

    async def confirm(self, browser, link, full_name="Gina Gast"):
        await browser.get(link)
        fields = dict(parse_qsl(urlsplit(link).query))
        return await browser.post(
            "/guest/login", {**fields, "address": ADDRESS, "full_name": full_name}
        )

    async def ask_for_code(self, browser, address=ADDRESS, **fields):
        await browser.get("/guest/login")
        return await browser.post("/guest/code", {"address": address, **fields})

    async def is_logged_in(self, browser):
        return (await browser.get("/session")).status == 200

    def rows_with(self, text):
        rows = self.frontend.table.rows().items()
        return {
            row.decode().partition("/")[0]
            for row, cells in rows
            if cells and text in repr((row, dict(cells)))
        }


class InvitationTests(GuestCase):
    async def test_spellings_of_an_address_are_one_guest(self):
        for typed in (" GINA@Outside.Example ", f"Gina <{ADDRESS}>", f"mailto:{ADDRESS}."):
            self.assertEqual((await self.guests.invite("ada", typed)).name, self.name)
        guest = await self.guests.invite("ada", "a@bücher.example")
        self.assertEqual(await self.guests.find("a@xn--bcher-kva.example"), guest)

    async def test_only_outside_addresses_are_accepted(self):
        for typed in (
            "",
            "gina",
            "a@b",
            "new@penncloud",
            "a@[127.0.0.1]",
            "a@b.test\r\nBcc: c@d.test",
            "a" * 300 + "@b.test",
        ):
            with self.assertRaises(CannotInvite):
                await self.guests.invite("ada", typed)

    async def test_administrators_choose_who_adds_guests(self):
        await self.cloud.settings.change("boss", guests="administrators")
        with self.assertRaises(CannotInvite):
            await self.guests.invite("ada", "new@b.test")
        guest = await self.guests.invite("boss", "new@b.test")
        self.assertEqual(await self.guests.invite("ada", "new@b.test"), guest)
        with self.assertRaises(CannotInvite):
            await self.guests.invite(self.name, "new@b.test")

    async def test_guests_are_on_only_in_new_clouds(self):
        new, old = cloud_on(MemoryTable()), cloud_on(MemoryTable())
        await old.accounts.create_without_password("ada")
        for each in (new, old):
            await each.set_up_if_new()
        await new.guests.invite(SYSTEM, ADDRESS)
        with self.assertRaises(CannotInvite):
            await old.guests.invite("ada", ADDRESS)

    async def test_a_user_has_limits_for_guests_and_mails(self):
        for number in range(NEW_GUESTS.events):
            await self.guests.invite("ada", f"{number}@b.test")
        with self.assertRaises(CannotInvite):
            await self.guests.invite("ada", "more@b.test")
        for _ in range(MAILS_TO_GUEST.events + 2):
            await self.invitation()
        self.assertEqual(len(self.sent), MAILS_TO_GUEST.events)
        [told] = (await self.cloud.notifications.news("ada")).notifications
        self.assertEqual(told.title, f"{ADDRESS} was not emailed about your share")

    async def test_an_import_keeps_guests_without_accounts_groups_or_mail(self):
        table = (
            "email,name,status\nmo@b.test,Mo,Member\nlu@b.test,Lu Li,Guest\nLU@b.test,Lu Li,Guest\n"
        )
        for created in (2, 0):
            report = await self.joining.imports.run(
                "boss", table, ImportOptions(["lab"], keeps_guests=True), "http://c"
            )
            self.assertEqual((report.count("create"), report.count("error")), (created, 0))
        guest = await self.admin.get("lu@b.test")
        self.assertEqual((guest.full_name, guest.reaches), ("Lu Li", []))
        self.assertEqual(await self.cloud.accounts.find_names("", 9), ["ada", "boss", "mo"])
        self.assertEqual([each[0] for each in self.sent], ["mo@b.test"])


class LoginTests(GuestCase):
    async def test_a_link_survives_a_scanner_and_works_once(self):
        link = await self.invitation()
        scanner, gina = self.frontend.browser(), self.frontend.browser()
        self.assertEqual((await scanner.get(link)).status, 200)
        self.assertEqual((await self.confirm(gina, link)).header("location"), "/notifications")
        self.assertIn("Gina Gast (guest)", (await gina.get("/")).text)
        self.assertEqual((await gina.get(link)).header("location"), "/notifications")
        self.assertEqual((await scanner.get(link)).status, 410)
        await self.confirm(scanner, link, "Other")
        self.assertFalse(await self.is_logged_in(scanner))
        self.assertEqual((await self.admin.get(ADDRESS)).full_name, "Gina Gast")

    async def test_a_link_survives_later_ones_and_a_bad_name_but_expires(self):
        first, second = await self.invitation(), await self.invitation()
        gina = self.frontend.browser()
        self.assertEqual((await self.confirm(gina, first, "ada@penncloud")).status, 400)
        self.assertEqual((await self.confirm(gina, first)).status, 303)
        self.now += INVITATION_S
        self.assertEqual((await self.confirm(self.frontend.browser(), second)).status, 400)

    async def test_a_code_from_the_login_page_opens_only_its_guest(self):
        await guest_browser(self.frontend)
        await guest_browser(self.frontend, "other@b.test")
        gina = self.frontend.browser()
        self.assertIn("/guest/login?next=%2Fchat", (await gina.get("/login?next=/chat")).text)
        await self.ask_for_code(gina, next="/chosen-text")
        self.assertNotIn("chosen", self.sent[-1][2])
        self.assertIn("/chosen-text", (await gina.get(self.mailed_link())).text)
        code = self.mailed_link()[-19:].upper().replace("-", " ")
        for address, location in (("other@b.test", ""), (ADDRESS, "/")):
            answer = await gina.post(
                "/guest/login", {"address": address, "code": code, "next": "//b.test"}
            )
            self.assertEqual(answer.header("location"), location)
        self.assertTrue(await self.is_logged_in(gina))

    async def test_codes_that_were_used_do_not_count_against_the_limits(self):
        for _ in range(CODE_REQUESTS.events - 1):
            await self.cloud.throttle.add(CODE_REQUESTS, "127.0.0.1")
        for number in range(1, 13):
            browser = self.frontend.browser()
            self.assertIn("we have sent", (await self.ask_for_code(browser)).text)
            self.assertEqual(len(self.sent), number)
            await self.confirm(browser, self.mailed_link())
            self.assertTrue(await self.is_logged_in(browser))

    async def test_the_page_announces_no_code_beyond_the_limit_whoever_is_a_guest(self):
        for address in (ADDRESS, "nobody@b.test"):
            pages = [await self.ask_for_code(self.frontend.browser(), address) for _ in range(4)]
            self.assertEqual(["we have sent" in x.text for x in pages], [True, True, True, False])
            self.assertIn('name="code"', pages[-1].text)
        self.assertEqual(len(self.sent), 3)

    async def test_a_guest_who_logs_in_stops_counting_against_the_inviter_once(self):
        self.name = (await self.guests.invite("ada", "new@b.test")).name
        await self.guests.tell("ada", self.name, "Plan", "/")
        for limit in (NEW_GUESTS, MAILS_OF_INVITER):
            for _ in range(limit.events - 1):
                await self.cloud.throttle.add(limit, "ada")
        for _ in range(2):
            await self.guests.log_in(self.name, await self.guests.codes.create(self.name, DAY_S))
        await self.guests.invite("ada", "next@b.test")
        with self.assertRaises(CannotInvite):
            await self.guests.invite("ada", "more@b.test")
        told = [await self.guests.tell("ada", self.name, "Plan", "/") for _ in range(2)]
        self.assertEqual(told, [True, False])

    async def test_strangers_cause_few_mails_and_learn_nothing(self):
        stranger = self.frontend.browser()
        pages = [
            [(await self.ask_for_code(stranger, x)).text.replace(x, "") for _ in range(5)]
            for x in (ADDRESS, "no@b.test")
        ]
        self.assertEqual(pages[0], pages[1])
        self.assertEqual([each[0] for each in self.sent], [ADDRESS] * 3)


class SessionTests(GuestCase):
    async def test_a_guest_is_no_user(self):
        self.assertIsNone(await self.cloud.accounts.get(self.name))
        self.assertFalse(await self.cloud.people.suggest("gina"))
        self.assertFalse(
            await self.cloud.mail.addresses.find_users(Address(self.name, "penncloud"))
        )
        gina = await guest_browser(self.frontend)
        self.assertEqual((await gina.get("/mail")).status, 403)
        self.assertIn("event: denied", (await gina.get("/events?topics=presence")).text)

    async def test_the_frame_has_no_link_that_is_closed(self):
        gina = await guest_browser(self.frontend)
        page = (await gina.get("/notifications")).text
        paths = set(re.findall(r'<a [^>]*href="(/[^"]*)"', page)) - {"/share"}  # in a hidden banner
        self.assertIn("/guest/account", paths)
        for path in paths:
            self.assertLess((await gina.get(path)).status, 400, path)

    async def test_pronouns_stay_after_a_refusal_and_a_form_without_them(self):
        gina = await guest_browser(self.frontend)
        for fields in ({"pronouns": "she"}, {}, {"pronouns": "x" * 41}):
            answer = await gina.post("/guest/account", {"full_name": "Gina", **fields})
            self.assertEqual((await self.cloud.people.get(self.name)).pronouns, "she")
        self.assertIn(f'value="{"x" * 41}"', answer.text)

    async def test_a_photo_needs_its_id(self):
        ada = await self.cloud.people.change("ada", ProfileChange(photo=Photo(b"a", b"b")))
        gina = await guest_browser(self.frontend)
        self.assertEqual((await gina.get("/people/ada/photo")).status, 404)
        self.assertEqual((await gina.get(f"/people/ada/photo?id={ada.photo}")).body, b"a")

    async def test_missed_notifications_are_mailed_to_a_proven_address_until_turned_off(self):
        class Memos(Source):
            name, kinds = "memos", (Kind("memo", "Memos"),)

        async def miss(title):
            await self.cloud.notifications.add(
                self.name, Notification(f"memos/{title}", "memo", title, "", "/")
            )
            self.now += 2 * DAY_S
            await self.cloud.feature(NotificationsFeature).announcer.follow_up(self.name)
            return [each[0] for each in self.sent if title in each[2]]

        self.cloud.notifications.sources = (Memos(),)
        self.assertEqual(await miss("first"), [])
        for fields, title, expected in (({"mail": "on"}, "second", [ADDRESS]), ({}, "third", [])):
            gina = await guest_browser(self.frontend)
            await gina.post("/guest/account", {"full_name": "Gina", "language": "de", **fields})
            self.assertEqual(await miss(title), expected)
        self.assertIn("verpasst", self.sent[0][1].lower())

    async def test_a_purge_reaches_the_notifications_of_guests(self):
        class Memos(Source):
            name, kinds = "memos", ()

            async def current(self, user, stored, settings):
                return SourceNotifications([], 0)

        self.cloud.notifications.sources = (Memos(),)
        await self.cloud.notifications.add(
            self.name, Notification("memos/1", "memo", "gone", "", "/")
        )
        self.assertEqual(self.rows_with("gone"), {"notifications"})
        await self.cloud.purging.run("notifications")
        self.assertEqual(self.rows_with("gone"), set())

    async def test_the_export_has_the_guest_and_no_users(self):
        gina = await guest_browser(self.frontend)
        archive = ZipFile(BytesIO((await gina.get("/account/export")).body))
        self.assertIn(ADDRESS.encode(), archive.read("identity/guest.json"))
        self.assertNotIn(b"boss", b"".join(map(archive.read, archive.namelist())))


class EndTests(GuestCase):
    async def assert_ends(self, end):
        gina, link = await guest_browser(self.frontend), await self.invitation()
        self.assertTrue(await self.is_logged_in(gina))
        await end()
        self.sent.clear()
        await self.confirm(gina, link)
        await self.ask_for_code(gina)
        self.assertEqual((await self.is_logged_in(gina), self.sent), (False, []))
        return gina

    async def test_access_ends_after_the_last_day_and_users_cannot_renew_it(self):
        async def pass_midnight():
            self.now += 7200

        await self.admin.set_last_day("boss", ADDRESS, date(2023, 11, 14))
        gina = await self.assert_ends(pass_midnight)
        with self.assertRaises(CannotInvite):
            await self.guests.invite("ada", ADDRESS)
        await self.admin.set_last_day("boss", ADDRESS, date.max)
        self.assertFalse(await self.is_logged_in(gina))
        await self.confirm(gina, await self.invitation())
        self.assertIn("Your access ends", (await gina.get("/")).text)

    async def test_a_guest_without_a_last_day_stays(self):
        self.now += 400 * DAY_S
        await run_due_jobs(self.cloud.jobs, self.cloud.table, self.cloud.environment)
        gina = self.frontend.browser()
        await self.ask_for_code(gina)
        await self.confirm(gina, self.mailed_link())
        self.assertTrue(await self.is_logged_in(gina))

    async def test_turning_guests_off_ends_their_sessions_for_good(self):
        gina = await self.assert_ends(lambda: self.cloud.settings.change("boss", guests="off"))
        self.assertEqual(await add_guest(self.cloud), self.name)
        self.assertFalse(await self.is_logged_in(gina))

    async def test_an_interrupted_removal_ends_the_access_and_is_completed(self):
        async def fail(_name):
            raise Unavailable("no answer")

        async def remove():
            with self.assertRaises(Unavailable):
                await self.admin.remove("boss", ADDRESS)

        patch = self.patch(self.cloud.chat, "delete", fail)
        await self.assert_ends(remove)
        patch.restore()
        self.now += DAY_S
        await run_due_jobs(self.cloud.jobs, self.cloud.table, self.cloud.environment)
        self.assertEqual(self.rows_with("gina") | self.rows_with(self.name), {"audit"})
        self.assertNotEqual(await add_guest(self.cloud), self.name)

    async def test_the_list_marks_a_deleted_inviter_also_if_the_name_is_used_again(self):
        await self.guests.invite("ada", "gil@elsewhere.test")
        boss = self.frontend.browser()
        await boss.log_in("boss")
        await self.cloud.migrations.advance(DataVersion(*[self.cloud.migrations.latest] * 3))
        await self.cloud.deletions.start("ada", actor="boss", erase_now=True)
        await self.cloud.deletions.complete("ada")
        self.assertIn("ada (former member)", (await boss.get("/admin/guests")).text)
        await self.cloud.deletions.release("ada", actor="boss")
        await self.cloud.accounts.create("ada", "correct horse")
        page = await boss.get("/admin/guests", accept_language="de")
        self.assertIn("ada (ehemaliges Mitglied)", page.text)

    async def test_a_guest_becomes_a_user_without_the_mark(self):
        await self.cloud.people.update(self.name, full_name="Gina Gast", pronouns="she")
        await self.cloud.accounts.set_recovery_address("ada", ADDRESS)
        with self.assertRaises(NameTaken):
            await self.admin.promote("boss", ADDRESS, "ada", "http://c")

        async def promote():
            await self.admin.promote("boss", ADDRESS, "Gina", "http://c")
            self.assertEqual((await self.frontend.browser().get(self.mailed_link())).status, 200)

        await self.assert_ends(promote)
        author = (await self.cloud.people.identify([self.name]))[self.name]
        self.assertEqual((author.name, author.label), ("gina", "Gina Gast"))
        self.assertEqual(author.pronouns, "she")
        self.assertEqual(await self.admin.following("", 9), [])
