"""Tests of notifications: the list, new mail and shares, push messages, choices, and the mail about them."""

import contextlib
from datetime import datetime
from zoneinfo import ZoneInfo

from penncloud.services.base.notifications import (
    MAX_NOTIFICATIONS,
    MAX_TEXT_CHARS,
    PUSH,
    Settings,
)
from penncloud.services.files.sharing import id_of_share
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.notifications.announcer import (
    MAIL_PAUSE_S,
    MAX_PUSHED,
    MISSED_AFTER_S,
    SEEN_AFTER_S,
)
from penncloud.services.notifications.choices import BadSettings, quiet_end
from penncloud.store.table import Unavailable
from tests.harness.memory_table import WRITES
from tests.services.notification_case import NotificationCase, send_mail


class ListTests(NotificationCase):
    def test_a_key_is_added_once_also_after_it_was_cleared(self):
        self.add("one")
        self.add("one")
        self.assertEqual((self.texts(), self.news().counts["memos"]), (["one"], 1))
        self.do(self.notifications.clear("berta", "memos/one"))
        self.add("one")
        self.assertEqual(self.texts(), [])

    def test_clearing_by_key_and_by_prefix(self):
        for text in ("a", "a/1", "a/2", "b"):
            self.add(text)
        self.do(self.notifications.clear("berta", "memos/a", lambda key: key == "memos/a"))
        self.assertEqual(self.texts(), ["b", "a/2", "a/1"])
        self.do(self.notifications.clear("berta", "memos/a/"))
        self.assertEqual(self.texts(), ["b"])

    def test_a_flood_is_bounded_and_keeps_other_kinds(self):
        self.add("first")
        self.wait(1)
        for number in range(MAX_NOTIFICATIONS + 10):
            self.add(f"{number:03}", "flood")
            self.assertLessEqual(self.news().counts["memos"], MAX_NOTIFICATIONS)
        self.assertEqual(self.news().counts["memos"], MAX_NOTIFICATIONS)
        self.assertEqual(self.texts()[-2:], ["011", "first"])

    def test_a_full_list_makes_room_for_several_additions_at_once(self):
        for number in range(MAX_NOTIFICATIONS):
            self.add(f"old {number}")
        writes = self.table.record(WRITES)
        for number in range(22):
            self.add(f"new {number}")
        self.assertEqual(len(writes), 22 + 2)

    def test_a_long_text_becomes_a_short_line(self):
        self.add("a\n b" + "c" * 1000)
        self.assertEqual(self.texts(), ["a b" + "c" * (MAX_TEXT_CHARS - 4) + "…"])

    def test_a_kind_that_is_off_is_neither_shown_nor_added(self):
        self.add("before")
        self.choose(levels={"memo": "off"})
        self.add("meanwhile")
        self.assertEqual(self.texts(), [])
        self.choose(levels={"memo": "alert"})
        self.assertEqual(self.texts(), ["before"])

    def test_export_and_deletion(self):
        self.add("one")

        async def export():
            files = self.feature.export("berta")
            return {x.path: b"".join([piece async for piece in x.content]) async for x in files}

        self.assertIn(b'"text": "one"', self.do(export())["notifications.json"])
        self.do(self.cloud.deletions.start("berta", actor="admin", erase_now=True))
        self.do(self.cloud.deletions.complete("berta"))
        self.assertEqual(self.world.rows(b"notifications/"), [])
        self.add("late")
        self.wait(300)
        self.assertEqual(self.world.rows(b"notifications/"), [])


class MailTests(NotificationCase):
    def send(self, subject, to="berta"):
        self.world.clock.advance(1)
        self.do(send_mail(self.cloud, "anna", to, subject))

    def office(self):
        self.do(self.cloud.groups.create("office", members=["berta", "carl"]))
        self.do(self.cloud.groups.update("office", has_mailbox=True))

    def test_unread_mail_is_new_without_a_write(self):
        self.send("One")
        self.send("Two")
        self.assertEqual(self.texts(), ["Two · Text", "One · Text"])
        self.assertEqual(self.world.rows(b"notifications/") + self.world.rows(b"jobs/notif"), [])
        mailbox = self.cloud.mail.mailbox("berta")
        self.do(mailbox.editor.mark("inbox", [1], unread=False))
        self.do(mailbox.editor.move("inbox", [2], "archive"))
        self.assertEqual(self.texts(), [])
        self.do(mailbox.editor.move("archive", [1], "inbox"))
        self.assertEqual((self.texts(), self.news().counts["mail"]), ([], 1))

    def test_clearing_leaves_the_mail_unread(self):
        self.send("One")
        self.do(self.notifications.mark_read("berta", None))
        self.send("Two")
        self.assertEqual((self.texts(), self.news().counts["mail"]), (["Two · Text"], 2))

    def test_new_mail_is_pushed_once_and_junk_is_not(self):
        self.send("Old")
        self.wait(2)
        self.do(self.notifications.set_has_push("berta", True))
        self.send("Junk")
        self.do(self.cloud.mail.mailbox("berta").editor.move("inbox", [2], "junk"))
        self.send("New")
        self.wait(PUSH.delay_s)
        self.assertEqual(self.pushed, [("berta", "New · Text")])
        self.wait(3 * MISSED_AFTER_S)
        self.assertEqual((len(self.pushed), len(self.inbox())), (1, 2))

    def test_a_shared_mailbox_notifies_only_its_members(self):
        for user in ("berta", "carl"):
            self.do(self.notifications.set_has_push(user, True))
        self.office()
        self.send("Keys", to="office")
        [shown] = self.news("carl").notifications
        self.assertEqual((shown.title, shown.url), ("anna to office", "/mail/@office/inbox/1"))
        self.do(self.cloud.groups.remove("office", "carl"))
        self.wait(PUSH.delay_s)
        self.assertEqual((self.pushed, self.texts("carl")), ([("berta", "Keys · Text")], []))

    def test_reads_do_not_grow_with_the_inbox(self):
        self.do(self.notifications.news("berta"))  # From now on, each call asks for stamps.
        costs = []
        for size in (30, 10):
            for number in range(size):
                self.send(f"{size} {number}")
            self.table.cost.clear()
            self.news()
            costs.append((self.table.cost["requests"], self.table.cost["cells"]))
        self.assertEqual(costs[0], costs[1])
        self.assertEqual(costs[0][0], 5)
        self.table.cost.clear()
        self.news()
        self.assertEqual(self.table.cost["requests"], 2)


class ShareTests(NotificationCase):
    def test_a_share_is_new_while_it_works(self):
        self.do(self.cloud.groups.create("lab", members=["anna", "berta"]))
        folder = self.do(self.cloud.files.home("anna").create_folder(ROOT, "Data"))
        self.do(self.cloud.sharing.share("anna", folder, ["lab"], can_edit=False))
        self.wait(1)
        [shown] = self.news().notifications
        self.assertEqual((shown.title, shown.url), ("anna shared a folder with you", "/files/Data"))
        self.assertEqual((len(self.inbox()), self.texts("anna"), self.texts("carl")), (1, [], []))
        self.do(self.cloud.files.home("berta").rename(Item(ROOT, "Data"), "Of Anna"))
        self.assertEqual(self.news().notifications[0].url, "/files/Of%20Anna")
        self.do(self.cloud.sharing.delete_share("anna", id_of_share(folder, "lab")))
        self.assertEqual((self.texts(), self.news().counts["files"]), ([], 0))


class PushTests(NotificationCase):
    def setUp(self):
        super().setUp()
        self.do(self.notifications.set_has_push("berta", True))

    def test_only_what_is_still_new_and_alerts_is_pushed(self):
        self.choose(levels={"flood": "silent"})
        self.add("silent", "flood")
        self.add("read")
        self.do(self.notifications.clear("berta", "memos/read"))
        self.add("new")
        self.wait(PUSH.delay_s)
        self.wait(600)
        self.assertEqual(self.pushed, [("berta", "new")])

    def test_an_active_user_gets_only_what_is_recent_after_leaving(self):
        self.cloud.presence.enter("berta")
        self.add("seen on a page")
        self.wait(SEEN_AFTER_S)
        self.add("recent")
        self.wait(PUSH.delay_s)
        self.assertEqual(self.pushed, [])
        self.cloud.presence.leave("berta")
        self.wait(60)
        self.assertEqual(self.pushed, [("berta", "recent")])

    def test_quiet_hours_postpone_the_latest(self):
        self.do(self.cloud.people.update("berta", time_zone="Europe/Berlin"))
        self.choose(quiet_from="23:00", quiet_until="7:00")
        for number in range(MAX_PUSHED + 1):
            self.add(f"{number}")
        self.wait(7.75 * 3600)
        self.assertEqual((self.pushed, self.inbox()), ([], []))
        self.wait(120)
        self.assertEqual([text for _, text in self.pushed], ["1", "2", "3", "4", "5"])
        self.assertEqual(len(self.inbox()), 1)

    def test_push_and_mail_go_on_after_a_clock_that_was_ahead(self):
        self.do(self.notifications.set_has_push("berta", False))
        self.wait(1e7)
        self.do(self.notifications.set_has_push("berta", True))
        for text in ("ahead", "corrected"):
            self.add(text)
            self.wait(2 * MISSED_AFTER_S)
            self.wait(-1e7)
        self.assertEqual([text for _, text in self.pushed], ["ahead", "corrected"])
        self.assertEqual(len(self.inbox()), 2)

    def test_a_disabled_user_gets_nothing(self):
        self.add("one")
        self.do(self.cloud.accounts.set_enabled("berta", False))
        self.wait(2 * MISSED_AFTER_S)
        self.assertEqual((self.pushed, self.inbox()), ([], []))


class MissedMailTests(NotificationCase):
    def new_table(self):
        return None

    def test_one_mail_a_day_about_what_has_waited(self):
        self.add("one")
        self.add("two")
        self.wait(MISSED_AFTER_S - 1)
        self.assertEqual(self.inbox(), [])
        self.wait(1)
        self.wait(120)
        self.add("three")
        self.wait(MAIL_PAUSE_S - 200)
        self.assertEqual([x.subject for x in self.inbox()], ["You missed: Memo, and 1 more"])
        self.assertEqual(self.texts(), ["three", "two", "one"])
        self.wait(200)
        self.wait(3 * MAIL_PAUSE_S)
        self.assertEqual(len(self.inbox()), 2)
        self.assertIn("three http://localhost:8080/memos", self.inbox()[0].snippet)

    def test_no_mail_about_what_was_read_or_if_it_is_off(self):
        self.add("read")
        self.do(self.notifications.mark_read("berta", ["memos/read"]))
        self.wait(MISSED_AFTER_S)
        self.choose(missed_mail="off")
        self.add("unread")
        self.wait(MISSED_AFTER_S)
        self.assertEqual(self.inbox(), [])

    def test_the_mail_can_go_to_the_recovery_address(self):
        self.assertRaises(BadSettings, self.choose, missed_mail="recovery")
        self.do(self.cloud.accounts.set_recovery_address("berta", "carl@penncloud"))
        self.choose(missed_mail="recovery")
        self.add("one")
        self.wait(MISSED_AFTER_S)
        self.assertEqual((len(self.inbox()), len(self.inbox("carl"))), (0, 1))

    def test_a_crash_does_not_repeat_the_mail(self):
        self.add("one")
        self.world.clock.advance(MISSED_AFTER_S)
        start, writes, has_died = self.world, 0, True
        while has_died:
            writes += 1
            self.use(start.restarted())
            self.table.writes_left = writes
            with contextlib.suppress(Unavailable):
                self.do(self.feature.announcer.follow_up("berta"))
            has_died = self.table.unavailable
            self.use(self.world.restarted())
            self.do(self.feature.announcer.follow_up("berta"))
            self.assertLessEqual(len(self.inbox()), 1, writes)
        self.assertEqual(len(self.inbox()), 1)


class ChoiceTests(NotificationCase):
    def test_times_as_people_type_them(self):
        typed = {
            "7": "07:00",
            " 7.30": "07:30",
            "10 PM": "22:00",
            "12am": "00:00",
            "24:00": "00:00",
        }
        for text, time in typed.items():
            self.assertEqual(self.choose(quiet_from=text, quiet_until="9:15:00").quiet_from, time)
        for text in ("25", "7:60", "13 pm", "night", "", "9:15"):
            self.assertRaises(BadSettings, self.choose, quiet_from=text)
        self.assertRaises(BadSettings, self.choose, levels={"unknown": "off"})

    def test_the_end_of_quiet_hours(self):
        zone = ZoneInfo("Europe/Berlin")
        for start, end, now, expected in (
            ("22:00", "07:00", "2026-03-28T23:00+01", "2026-03-29T07:00+02"),
            ("22:00", "02:30", "2026-10-25T02:10+01", "2026-10-25T02:30+01"),
            ("12:00", "13:00", "2026-06-01T12:00+02", "2026-06-01T13:00+02"),
            ("12:00", "13:00", "2026-06-01T13:00+02", None),
            ("22:00", "07:00", "2026-06-01T21:59+02", None),
        ):
            settings = Settings(quiet_from=start, quiet_until=end)
            self.assertEqual(
                quiet_end(settings, zone, datetime.fromisoformat(now).timestamp()),
                expected and datetime.fromisoformat(expected).timestamp(),
            )
