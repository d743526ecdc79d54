"""Forms on a table in memory."""

import random
from io import BytesIO
from itertools import count
from zipfile import ZipFile

from msgspec.structs import replace
from twisted.internet.defer import Deferred

from penncloud.services.base.records import USED
from penncloud.services.base.restoration import Restoration
from penncloud.services.base.rights import Edit, NotAllowed
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.forms.answers import (
    PER_CLIENT,
    UPLOADS_PER_CLIENT,
    CannotAnswer,
    Submission,
)
from penncloud.services.forms.feature import FormsFeature
from penncloud.services.forms.forms import FormChanged
from penncloud.services.forms.questions import BadAnswer, BadForm, Option, Question
from penncloud.services.forms.rows import FORM, UPKEEP
from penncloud.services.forms.totals import NoPlace
from penncloud.services.identity.rows import GROUP_ROW, GROUPS, Group
from penncloud.store.table import Unavailable
from tests.harness.clouds import cloud_on
from tests.harness.environment import environment
from tests.harness.memory_table import READS, WRITES
from tests.services.forms.case import FILE, NOTE, FormsCase, receipt, shifts


class PlacesTests(FormsCase):
    def crowd(self):
        """Let 200 people answer on four frontends, with lost requests and replies. One frontend dies."""
        rng, held, told, writes = random.Random(1), [], {}, count()
        frontends = [
            cloud_on(self.table, environment(self.clock, x)).feature(FormsFeature) for x in range(4)
        ]
        using, died = {}, []

        async def delay(request, *_):
            if request.row.startswith(b"form"):
                held.append(waiting := Deferred())
                await waiting

        async def lose(request, *_):
            if request.row.startswith(b"form") and rng.random() < 0.1:
                raise Unavailable("lost")

        async def die(request, _):
            if request.row.startswith(b"form/") and next(writes) == 5:
                died.append(never := Deferred())
                await never

        async def answer(number):
            wanted = {"shift": ["a", "b", "c", "ab", "bc"][number % 5]}
            sent = Submission(
                wanted, receipt(number), str(number), f"p{number}@example.org", "192.0.2.1"
            )
            while number not in told:
                frontend = using[number] = rng.choice(frontends)
                try:
                    access = await frontend.forms.open(None, self.form.address)
                    told[number] = (await frontend.answers.submit(access, sent))[1]
                except NoPlace:
                    told[number] = None
                except Unavailable:
                    continue

        hooks = [
            self.table.before(READS + WRITES, delay),
            self.table.before(WRITES, lose),
            self.table.after(WRITES, die),
            self.table.after(WRITES, lose),
        ]
        for _ in range(2):
            for number in range(200):
                Deferred.fromCoroutine(answer(number))
            while held:
                held.pop(rng.randrange(len(held))).callback(None)
            for dead in {using[x] for x in range(200) if x not in told}:
                frontends.remove(dead)
        for hook in hooks:
            hook.stop()
        self.assertEqual((len(told), len(frontends)), (200, 3))
        self.run_jobs(400)
        self.run_jobs()
        self.run_jobs()
        self.assertEqual(
            self.do(self.feature.usage("ada")),
            sum(x.size for x in self.cells() if x.col != b"totals"),
        )
        return told

    def test_a_crowd_gets_exactly_the_seats(self):
        self.create(shifts(), places=20, is_public=True)
        seated = sorted(number for number, position in self.crowd().items() if position == 0)
        self.assertEqual(len(seated), 20)
        self.assertEqual(sorted(int(x["Name"]) for x in self.table_of_answers()), seated)

    def test_a_crowd_fills_each_shift_and_the_others_wait_as_they_were_told(self):
        self.create(shifts(3), is_public=True, has_waiting_list=True)
        told, rows = self.crowd(), self.table_of_answers()
        self.assertEqual(
            sorted((int(x["Name"]), int(x["Waiting list"] or 0)) for x in rows),
            sorted(told.items()),
        )
        taken = "".join(x["Shift"] for x in rows if not x["Waiting list"])
        self.assertEqual([taken.count(x) for x in "ABC"], [3, 3, 3])
        addresses = [address for address, _ in self.around.mails.values()]
        self.assertEqual(len(addresses), len(set(addresses)))

    def test_a_long_queue_is_refused_without_recursion(self):
        self.create(places=0)
        access, release = self.open("bob"), Deferred()
        Deferred.fromCoroutine(self.forms.change(self.form.id, lambda _: release))
        queue = [
            Deferred.fromCoroutine(self.answers.submit(access, Submission({}))) for _ in range(300)
        ]
        release.callback(None)
        for each in queue:
            self.failureResultOf(each, NoPlace)

    def test_the_first_who_fits_moves_up_and_is_told(self):
        self.create(shifts(1), is_public=True, has_waiting_list=True)
        for user, wanted, position in (("ada", "a", 0), ("bob", "b", 0), ("cyd", "ab", 1)):
            self.assertEqual(self.do(self.answer(user, shift=wanted))[1], position)
        eve, _ = self.do(self.stranger("Eve", "eve@example.org", shift="a"))
        self.do(self.answer("dan", shift="a"))
        self.run_jobs()
        self.do(self.answers.withdraw(self.open()))
        self.run_jobs()
        waits, placed = (text for _, text in self.around.mails.values())
        self.assertIn("waiting list", waits)
        self.assertIn("now have a spot", placed)
        signed = placed.partition("receipt=")[2].split()[0]
        self.assertEqual(self.do(self.answers.own(self.open(None), signed)), eve)
        for forged in (eve.id, f"{eve.id}.{'0' * 24}"):
            self.assertIsNone(self.do(self.answers.own(self.open(None), forged)))
        self.do(self.revise(questions=(shifts(2),)))
        self.run_jobs()
        self.assertEqual(
            [len(self.do(self.cloud.notifications.news(x)).notifications) for x in ("cyd", "dan")],
            [1, 0],
        )

    def test_a_change_costs_neither_the_place_nor_the_position(self):
        self.create(shifts(1), NOTE, has_waiting_list=True)
        for user, wanted in (("ada", "a"), ("bob", "b"), ("cyd", "a"), ("dan", "a")):
            self.do(self.answer(user, shift=wanted))
        self.failureResultOf(self.answer("ada", shift="b"), NoPlace)
        self.do(self.revise(places=1))
        self.assertEqual(self.do(self.answer("ada", shift="a", note=["x"]))[1], 0)
        self.assertEqual(self.do(self.answer("cyd", shift="a", note=["x"]))[1], 1)
        self.assertEqual(self.do(self.answer("cyd", shift="b"))[1], 2)


class AnswerTests(FormsCase):
    def test_each_kind_takes_only_what_fits(self):
        times = (Option(id="a", start_s=0, end_s=3600),)
        for kind, options, good, stored, bad in (
            ("text", (), " 0 ", "0", [" "]),
            ("paragraph", (), "a\nb\0", "a\nb", ["x" * 10_001]),
            ("number", (), "1,5", "1.5", ["nan", "1,500"]),
            ("date", (), "1900-02-28", "1900-02-28", ["1900-02-29"]),
            ("email", (), "a@Example.org", "a@example.org", ["a@[127.0.0.1]"]),
            ("scale", (), "5", "5", ["6"]),
            ("choice", shifts().options, "a", "A", ["a", "b"]),
            ("dropdown", shifts().options, "b", "B", ["z"]),
            (
                "times",
                times,
                "a:maybe",
                "Thu 1 Jan 1970, 00:00\u201301:00: If need be",
                ["a:yes", "a:no"],
            ),
        ):
            self.create(Question(kind, "Q", options, "q", is_required=True))
            self.failureResultOf(self.answer("bob", q=bad), BadAnswer)
            self.do(self.answer("bob", q=[good]))
            self.assertEqual(self.table_of_answers()[0]["Q"], stored)

    def test_the_table_has_all_choices_and_no_formula(self):
        self.create(shifts(), NOTE, is_public=True)
        self.do(self.stranger("-Eve", shift="ca", note=["=1+1"]))
        [row] = self.table_of_answers()
        self.assertEqual((row["Name"], row["Shift"], row["Note"]), ("'-Eve", "A; C", "'=1+1"))

    def test_answers_survive_the_editing_of_questions(self):
        self.create(shifts(), NOTE)
        self.do(self.answer("bob", shift="ab", note=["kept"]))
        self.do(self.revise(questions=(replace(shifts(), options=(Option("Early", "a"),)),)))
        [row] = self.table_of_answers()
        self.assertEqual((row["Shift"], row["Note"]), ("Early; B", "kept"))
        self.failureResultOf(self.answer("cyd", shift="b"), BadAnswer)
        self.failureResultOf(self.revise(questions=(replace(shifts(), kind="text"),)), BadForm)
        self.failureResultOf(self.revise(is_anonymous=True), BadForm)
        self.failureResultOf(self.forms.revise(self.open(), self.form.design, 1), FormChanged)
        self.do(self.answers.withdraw(self.open("bob")))
        self.assertEqual(self.open().totals.counts, {})

    def test_an_open_page_cannot_answer_after_the_last_day(self):
        self.create(closes_s=self.cloud.environment.now() + 10)
        access = self.open("bob")
        self.clock.advance(10)
        self.failureResultOf(self.answers.submit(access, Submission({})), CannotAnswer)

    def test_a_receipt_gives_a_user_no_second_answer(self):
        self.create()
        for each in ("", receipt(1), receipt(2)):
            self.do(self.answer("bob", each))
        self.do(self.answers.withdraw(self.open("bob"), receipt(1)))
        self.assertEqual(self.open().totals.answers, 1)

    def test_anonymous_cells_do_not_depend_on_who_has_answered_what_or_when(self):
        def cells_after(*votes):
            self.setUp()
            self.create(shifts(), is_anonymous=True)
            for user, choice in votes:
                self.clock.advance(ord(choice))
                self.do(self.answer(user, receipt(choice), shift=choice))
                self.assertEqual(self.table.columns(f"forms/{user}".encode()), [])
            self.assertEqual(len({x.version for x in self.cells() if x.col != b"form"}), 1)
            return [(x.col, x.value) for x in self.cells()]

        self.assertEqual(
            cells_after(("bob", "a"), ("cyd", "b"), ("dan", "c")),
            cells_after(("dan", "b"), ("bob", "c"), ("cyd", "a")),
        )
        self.failureResultOf(self.answer("bob", receipt("new")), CannotAnswer)
        self.do(self.answers.withdraw(self.open("bob"), receipt("c")))
        self.do(self.answer("bob", receipt("new")))

    def test_odd_addresses_do_not_hold_up_the_confirmations_of_others(self):
        self.cloud.features.remove(self.around)
        self.create(is_public=True)
        odd = (
            "jörg@bücher.example",
            "a@\u2603.example",
            "a@xn--.example",
            "a@x",
            "ü@penncloud",
            "nobody@penncloud",
            "a\u2028b@example.org",
            f"a@{'ü' * 70}.example",
            "a\x85b@example.org",
        )
        for number, address in enumerate((*odd, "bob@penncloud")):
            Deferred.fromCoroutine(self.stranger(str(number), address)).addErrback(
                lambda x: x.trap(BadAnswer)
            )
        self.run_jobs()
        self.assertEqual(self.open().totals.untold, {})
        mail = self.do(self.cloud.mail.mailbox("bob").get("inbox", 1))
        self.assertEqual(mail.entry.subject, "Your response to “Fair” has been saved")

    def test_only_plain_addresses_are_accepted(self):
        self.create(is_public=True)
        odd = '"a b"@x.org', "a,b@x.org", "a\u200b@x.org", "a@[192.0.2.1]", f"a@{'ü' * 70}.org"
        for address in (*odd, f"{'a' * 250}@x.org"):
            self.failureResultOf(self.stranger("Eve", address), BadAnswer)
        answer, _ = self.do(self.stranger("Eve", " o'jörg+1@Bücher.org "))
        self.assertEqual(answer.address, "o'jörg+1@bücher.org")

    def spots_told_to(self, address):
        mails = self.around.mails.values()
        return sum(to == address and "now have a spot" in text for to, text in mails)

    def test_each_of_four_children_with_one_address_is_told_of_its_place(self):
        self.create(NOTE, places=1, is_public=True, has_waiting_list=True)
        self.do(self.answer("bob"))
        for child in "abcd":
            self.do(self.stranger(child, "parent@example.org"))
        self.run_jobs()
        self.do(self.revise(places=5))
        self.run_jobs()
        self.assertEqual(self.spots_told_to("parent@example.org"), 4)

    def test_delayed_news_for_one_address_does_not_hold_up_that_for_others(self):
        self.create(NOTE, places=1, is_public=True, has_waiting_list=True)
        self.do(self.answer("bob"))
        for number in range(120):
            self.do(self.stranger(str(number), "victim@example.org"))
        self.do(self.stranger("Kim", "kim@example.org"))
        self.run_jobs()
        self.do(self.revise(places=200))
        self.run_jobs()
        self.run_jobs()
        self.assertEqual(self.spots_told_to("kim@example.org"), 1)
        self.assertEqual(self.spots_told_to("victim@example.org"), 13)

    def test_a_limit_only_delays_the_news_of_a_place(self):
        self.create(shifts(1), is_public=True, has_waiting_list=True)
        self.do(self.answer("ada", shift="a"))
        for _ in range(3):
            self.do(self.cloud.stranger_mail.admit("forms", "other", "eve@example.org", ""))
        for _ in range(10):
            self.do(self.cloud.stranger_mail.admit_awaited(self.form.id, "eve@example.org"))
        self.do(self.stranger("Eve", "eve@example.org", shift="a"))
        self.do(self.answers.withdraw(self.open()))
        self.run_jobs()
        self.assertEqual(self.around.mails, {})
        self.run_jobs(25 * 3600)
        [text] = [text for to, text in self.around.mails.values() if to == "eve@example.org"]
        self.assertIn("now have a spot", text)

    def test_a_stranger_causes_few_mails_and_chooses_none_of_their_text(self):
        self.create(NOTE, is_public=True)
        for number in range(6):
            self.do(self.stranger(f"pills{number}", "victim@example.org", note=["pills"]))
        self.run_jobs()
        self.assertEqual(len(self.around.mails), 3)
        self.assertNotIn("pills", str(self.around.mails))
        for _ in range(PER_CLIENT.events - 6):
            self.do(self.cloud.throttle.add(PER_CLIENT, "192.0.2.1"))
        self.failureResultOf(self.stranger("more"), TooManyAttempts)


class NotificationTests(FormsCase):
    def titles(self):
        self.run_jobs(UPKEEP.delay_s)
        return [x.title for x in self.do(self.cloud.notifications.news("ada")).notifications]

    def test_the_owner_has_one_notification_for_the_new_answers_of_others(self):
        self.create(NOTE, is_public=True)
        self.do(self.answer("ada"))
        self.assertEqual(self.titles(), [])
        for name in ("Eve", "Fay"):
            self.do(self.stranger(name))
            self.assertEqual(self.titles(), ["New responses to “Fair”"])
        self.do(self.cloud.notifications.mark_read("ada", None))
        self.do(self.stranger("Eve", note=["changed"]))
        self.assertEqual(self.titles(), [])
        self.do(self.answer("bob"))
        self.assertEqual(len(self.titles()), 1)

    def test_no_notification_has_the_time_of_an_anonymous_answer(self):
        self.create(is_anonymous=True)
        self.do(self.answer("bob", receipt(1)))
        self.assertEqual(self.titles(), [])

    def test_a_group_that_inherits_a_form_is_told_of_answers(self):
        self.do(GROUP_ROW.open(self.table).put(GROUPS["lab"], Group(("ada",))))
        self.create()
        self.do(self.feature.hand_over("ada", "lab"))
        self.do(self.answer("bob"))
        self.assertEqual(self.titles(), ["New responses to “Fair”"])

    def test_the_creator_of_a_form_of_a_group_is_told_only_as_a_member(self):
        groups = GROUP_ROW.open(self.table)
        self.do(groups.put(GROUPS["lab"], Group(("ada",))))
        self.create(options={"owner": "lab"})
        self.do(self.answer("bob"))
        self.assertEqual(len(self.titles()), 1)
        self.do(groups.put(GROUPS["lab"], Group()))
        self.assertEqual(self.titles(), [])


class RightsTests(FormsCase):
    def test_a_link_ends_for_good_and_pauses_with_its_owner(self):
        self.create(is_public=True)
        self.assertIsNone(self.do(self.forms.find(None, self.form.id)))
        self.set_account("ada", disabled=True)
        self.assertIsNone(self.open(None))
        self.set_account("ada")
        self.assertIsNotNone(self.open(None))
        self.do(self.revise(is_public=False))
        self.do(self.revise(is_public=True))
        self.assertIsNone(self.open(None))

    def test_administrators_list_and_revoke_a_link(self):
        self.create()
        self.form = self.do(self.revise(is_public=True))
        [link] = self.do(self.cloud.link_admin.following("", 9, "ada"))
        self.assertEqual(self.do(self.cloud.link_admin.following(link.position, 9)), [])
        self.do(self.cloud.link_admin.revoke("admin", f"https://example.org{link.address}"))
        self.assertEqual(
            (self.open(None), self.do(self.cloud.link_admin.following("", 9))), (None, [])
        )

    def test_a_poll_is_made_once_and_only_for_its_audience(self):
        options = {"kind": "poll", "audience": "room:", "token": "t"}
        self.create(shifts(), shows_results=True, options=options)
        self.do(self.answer("bob", shift="a"))
        self.create(shifts(), shows_results=True, options=options)
        self.assertEqual(
            [x.author for x in self.do(self.answers.page(self.open("bob"), "", 9))[0]], ["bob"]
        )
        self.assertRaises(NotAllowed, self.open("bob").require, Edit)
        self.around.people.remove("ada")
        self.assertEqual([self.open(x) for x in ("ada", "cyd", None)], [None] * 3)

    def test_visible_results_of_a_form_are_only_totals(self):
        self.create(NOTE, shows_results=True)
        self.failureResultOf(self.answers.page(self.open("bob"), "", 9), NotAllowed)


class DataTests(FormsCase):
    quota_bytes = 10_000

    def setUp(self):
        super().setUp()
        self.create(FILE, replace(NOTE, kind="paragraph"), is_public=True)
        self.uploaded, _ = self.do(self.upload("bob", b"x" * 4000))

    def test_answers_and_files_stay_within_the_quota_of_the_owner(self):
        self.failureResultOf(self.upload("cyd", b"x" * 6000), NoPlace)
        self.failureResultOf(self.answer("cyd", note=["x" * 6000]), NoPlace)
        self.do(self.upload("bob", b"y"))
        self.do(self.upload("cyd", b"x" * 6000))
        self.run_jobs()
        self.assertEqual(len(self.table.chunk_rows()), 2)

    def test_answers_leave_room_for_mail_and_a_nearly_full_account_still_gets_some(self):
        self.failureResultOf(self.upload("cyd", b"x" * 5000), NoPlace)
        self.failureResultOf(self.stranger("Eve", note=["x" * 5000]), NoPlace)
        self.set_account("ada", quota=1_000_000)
        self.do(FILE_ROWS.open(self.table, "ada").mutate([USED.add(980_000)]))
        self.do(self.upload("cyd", b"x" * 5000))
        self.failureResultOf(self.upload("dan", b"x" * 1000), NoPlace)
        self.do(self.answer("dan", note=["x" * 1000]))

    def begin_upload(self):
        return self.answers.begin_upload(self.open(None), "a", "192.0.2.1")

    def test_unfinished_uploads_share_the_room(self):
        for _ in range(2):
            first, second = self.do(self.begin_upload()), self.do(self.begin_upload())
            self.do(first.write(b"x" * 3000))
            self.failureResultOf(second.write(b"x" * 3000), NoPlace)
            for each in (first, second, second):
                self.do(each.close())

    def test_abandoned_uploads_count_for_their_network(self):
        for _ in range(UPLOADS_PER_CLIENT.events - 1):
            self.do(self.cloud.throttle.add(UPLOADS_PER_CLIENT, "192.0.2.1"))
        self.do(self.do(self.begin_upload()).close())
        self.failureResultOf(self.begin_upload(), CannotAnswer)

    def test_owner_and_author_export_the_answer(self):
        ada, bob = (
            ZipFile(BytesIO(self.joined(self.cloud.exports.zip(x, actor="admin"))))
            for x in ("ada", "bob")
        )
        self.assertEqual(
            ada.read(f"forms/{self.form.id}/files/{self.uploaded.id}/photo/me.png"), b"x" * 4000
        )
        self.assertIn(b"me.png", ada.read(f"forms/{self.form.id}/answers.csv"))
        self.assertIn(b"me.png", bob.read(f"forms/answered/{self.form.id}.json"))

    def test_the_job_completes_a_deletion_that_stops_at_any_write(self):
        for writes in range(1, 5):
            self.setUp()
            self.table.mutations_left = writes
            self.failureResultOf(self.forms.delete(self.open()), Unavailable)
            self.table.mutations_left = None
            self.run_jobs(UPKEEP.delay_s)
            self.assertEqual(
                (self.cells(), self.table.chunk_rows(), self.do(self.feature.usage("ada"))),
                ((), [], 0),
            )

    def test_an_heir_gets_the_form_with_its_link_and_size(self):
        def used_by_answers(owner):
            return self.do(self.feature.usage(owner)) - len(FORM.encode(self.open(owner).form))

        used = used_by_answers("ada")
        self.do(self.feature.hand_over("ada", "cyd"))
        self.do(self.feature.delete("ada"))
        self.assertEqual(used_by_answers("cyd"), used)
        [paused] = self.do(self.cloud.given_access.paused("cyd"))
        self.do(paused.resume("cyd"))
        self.assertEqual(self.open(None).form.owner, "cyd")
        self.do(self.feature.delete("cyd"))
        self.assertEqual((self.cells(), self.table.chunk_rows()), ((), []))

    def test_a_deleted_form_is_restored_once_without_its_link(self):
        saved, rows = self.feature, self.table_of_answers()
        FormsCase.setUp(self)
        restoration = Restoration("ada", "today", lambda *_: None)
        for _ in range(2):
            self.do(self.feature.restore(saved, restoration))
        self.assertEqual(
            (restoration.restored, self.table_of_answers(), self.open(None)), (1, rows, None)
        )
        file = self.do(self.answers.file(self.open(), self.uploaded.id, "photo"))
        self.assertEqual(self.joined(self.forms.blobs.read(file.blob)), b"x" * 4000)
