"""Several answers by one person, decisions, the time of an edit, and the zip file."""

from datetime import UTC
from io import BytesIO
from zipfile import ZipFile
from zlib import crc32

from attrs import evolve

from penncloud.rpc.registration import COMPATIBILITY_FLOOR
from penncloud.services.base.migrations import DataVersion, UpgradePending
from penncloud.services.base.rights import NotAllowed
from penncloud.services.forms.answers import AnswerChanged, CannotAnswer
from penncloud.services.forms.decisions import MAX_COMMENT_CHARS
from penncloud.services.forms.feature import FormsFeature
from penncloud.services.forms.questions import BadForm, Design
from penncloud.services.forms.rows import ANSWERS, FILES, UNDECIDED
from tests.harness.clouds import cloud_on
from tests.services.forms.case import FILE, NOTE, FormsCase, receipt


class RequestsCase(FormsCase):
    def setUp(self):
        super().setUp()
        self.clock.advance(1000)
        self.create(NOTE, FILE, allows_several=True, needs_approval=True, is_public=True)

    def claim(self, note, name="one", user="bob"):
        return self.do(self.answer(user, receipt(name), note=[note]))[0]

    def decide(self, answer, verdict="approved", comment=""):
        decide = self.feature.decisions.decide
        return decide(self.open(), answer.id, answer.version, verdict, comment)

    def stored(self, answer):
        return self.do(self.forms.row(self.form.id).get(ANSWERS[answer.id]))


class SeveralAnswersTests(RequestsCase):
    def own_notes(self, user="bob"):
        notes, last = [], ""
        while True:
            page, last = self.do(self.answers.all_own(self.open(user), last, 2))
            notes += [each.values["note"][0] for each in page]
            if not last:
                return notes

    def test_a_user_lists_changes_and_withdraws_each_answer(self):
        self.do(self.answer("bob", note=["first"]))
        claims = []
        for name in "abca":
            self.clock.advance(1)
            claims.append(self.claim(name, name))
        self.assertEqual(self.own_notes(), ["c", "b", "a", "first"])
        self.do(self.answer("bob", claims[0].id, note=["A"]))
        for _ in range(2):
            self.do(self.answers.withdraw(self.open("bob"), claims[1].id))
        self.assertEqual(self.own_notes(), ["c", "A", "first"])

    def test_the_id_of_an_answer_opens_it_only_for_its_author(self):
        claim = self.claim("mine")
        for user in ("cyd", "ada", None):
            self.assertIsNone(self.do(self.answers.own(self.open(user), claim.id)))
            self.do(self.answers.withdraw(self.open(user), claim.id))
        self.do(self.answer("cyd", claim.id, note=["theirs"]))
        self.assertEqual((self.own_notes(), self.own_notes("cyd")), (["mine"], ["theirs"]))

    def test_without_the_setting_a_receipt_gives_no_second_answer(self):
        self.create(NOTE)
        self.claim("a", "a")
        self.claim("b", "b")
        self.assertEqual(self.own_notes(), ["b"])

    def test_the_export_of_an_author_has_all_answers(self):
        self.claim("a", "a")
        self.do(self.decide(self.claim("b", "b"), "rejected", "Too late"))

        async def exported():
            return [
                b"".join([x async for x in each.content])
                async for each in self.feature.export("bob")
            ]

        self.assertEqual(sorted(b"Too late" in each for each in self.do(exported())), [False, True])

    def test_settings_that_do_not_fit_are_refused(self):
        for settings in ({"is_anonymous": True}, {"places": 3}):
            design = Design("Claims", needs_approval=True, **settings)
            self.failureResultOf(self.forms.create("ada", design), BadForm)


class UpgradeTests(FormsCase):
    def test_requests_wait_for_the_finalization(self):
        self.do(self.cloud.migrations.advance(DataVersion(*[COMPATIBILITY_FLOOR] * 3)))
        self.create(NOTE)
        for setting in ("allows_several", "needs_approval"):
            self.failureResultOf(self.revise(**{setting: True}), UpgradePending)
            design = Design("Claims", **{setting: True})
            self.failureResultOf(self.forms.create("ada", design), UpgradePending)
        self.failureResultOf(self.feature.flows.start(self.open(), "", UTC), UpgradePending)


class DecisionTests(RequestsCase):
    def test_only_a_real_change_gets_the_time_of_its_edit(self):
        self.claim("23.40")
        self.clock.advance(60)
        self.assertEqual(self.claim("23.40").edited_s, 0)
        edited = self.claim("999")
        self.clock.advance(60)
        self.assertEqual((edited.edited_s - edited.created_s, self.claim("999")), (60, edited))
        [row] = self.table_of_answers()
        self.assertGreater(row["Edited"], row["Time"])

    def test_an_edit_of_an_anonymous_answer_leaves_no_time_or_version(self):
        self.create(NOTE, is_anonymous=True)
        self.claim("a")
        edited = self.claim("b")
        self.assertEqual(
            (edited.edited_s, edited.version, self.open().totals.has_edits), (0, 0, False)
        )

    def test_a_decision_locks_until_it_is_reopened(self):
        for verdict in ("approved", "rejected"):
            decided = self.do(self.decide(self.claim("23.40", verdict), verdict))
            self.failureResultOf(self.answer("bob", decided.id, note=["999"]), CannotAnswer)
            self.failureResultOf(self.answers.withdraw(self.open("bob"), decided.id), CannotAnswer)
            self.assertEqual(self.open().totals.decided, 1)
            self.do(self.decide(decided, "reopened"))
            self.assertEqual(
                (self.claim("24", verdict).decision, self.open().totals.decided), (None, 0)
            )

    def test_an_answer_that_has_changed_or_was_sent_again_is_not_approved(self):
        seen = self.claim("23.40")
        self.claim("999")
        self.failureResultOf(self.decide(seen), AnswerChanged)
        self.do(self.answers.withdraw(self.open("bob"), seen.id))
        self.assertEqual(self.claim("999").id, seen.id)
        self.failureResultOf(self.decide(seen), AnswerChanged)

    def test_a_new_file_with_the_same_name_is_a_change(self):
        seen, _ = self.do(self.upload("bob", b"23.40"))
        self.do(self.upload("bob", b"999"))
        self.failureResultOf(self.decide(seen), AnswerChanged)

    def test_a_repetition_succeeds_and_a_second_opinion_does_not(self):
        seen = self.claim("23.40")
        decided = self.do(self.decide(seen))
        self.clock.advance(5)
        self.assertEqual(self.do(self.decide(seen)), decided)
        self.failureResultOf(self.decide(seen, "rejected"), AnswerChanged)

    def test_of_an_edit_and_a_decision_on_two_servers_exactly_one_succeeds(self):
        other = cloud_on(self.table, self.cloud.environment).feature(FormsFeature)
        winners = set()
        for steps in range(12):
            for order in (1, -1):
                seen, access = self.claim("23.40", f"{steps}{order}"), self.open()
                edit = self.answer("bob", seen.id, note=["999"])
                decision = other.decisions.decide(access, seen.id, seen.version, "approved", "")
                first, second = (lambda x=each: x for each in (edit, decision)[::order])
                row = f"form/{self.form.id}".encode()
                for each in self.table.interleave(row, first, steps, second):
                    each.addErrback(lambda x: x.trap(AnswerChanged, CannotAnswer))
                stored = self.stored(seen)
                winners.add((stored.is_locked, stored.values["note"]))
        self.assertEqual(winners, {(True, ("23.40",)), (False, ("999",))})

    def test_the_sender_is_told_with_the_comment(self):
        claim = self.claim("23.40")
        visitor, _ = self.do(self.stranger("Eve", "eve@example.org", note=["5"]))
        self.run_jobs()
        self.do(self.decide(claim, "rejected", "No receipt"))
        self.do(self.decide(visitor, "approved", "Paid in cash"))
        self.run_jobs()
        news = self.do(self.cloud.notifications.news("bob", [self.feature.notification_source()]))
        self.assertEqual(
            [(each.title, each.text) for each in news.notifications],
            [("Your response to “Fair” was rejected", "No receipt")],
        )
        self.assertRegex([*self.around.mails.values()][-1][1], "was approved\n\nPaid in cash")

    def test_the_pending_answers_come_in_pages(self):
        claims = []
        for number in range(12):
            self.clock.advance(1)
            claims.append(self.claim(str(number), str(number)))
        for each in claims[1:8]:
            self.do(self.decide(each))
        first, last = self.do(self.feature.decisions.pending(self.open(), "", 3))
        rest, end = self.do(self.feature.decisions.pending(self.open(), last, 3))
        self.assertEqual((first + rest, end), ([claims[0], *claims[8:]], ""))

    def pending_notes(self, limit=2):
        pages, last = [], ""
        while last or not pages:
            page, last = self.do(self.feature.decisions.pending(self.open(), last, limit))
            pages.append("".join(each.values["note"][0] for each in page))
        return pages

    def test_answers_from_before_the_need_for_approval_are_pending_too(self):
        self.create(NOTE, allows_several=True)
        claims = []
        for name in "abcdefg":
            self.clock.advance(1)
            claims.append(self.claim(name, name))
        self.do(self.revise(needs_approval=True))
        for each in claims[1:4]:
            self.do(self.decide(each))
        self.assertEqual(self.pending_notes(), ["ae", "fg"])

    def test_only_insiders_list_the_pending_answers(self):
        self.claim("open", "open")
        for name in "ab":
            self.do(self.decide(self.claim(name, name)))
        self.failureResultOf(self.feature.decisions.pending(self.open("cyd"), "", 1), NotAllowed)

    def test_the_index_and_the_size_follow_each_decision(self):
        answer, row = self.claim("23.40"), self.forms.row(self.form.id)
        for verdict, pending in (("approved", []), ("reopened", [answer.position])):
            rest = self.open().totals.size_bytes - self.do(row.read(ANSWERS[answer.id])).size
            answer = self.do(self.decide(answer, verdict, verdict * len(pending)))
            size = self.do(row.read(ANSWERS[answer.id])).size
            self.assertEqual(self.open().totals.size_bytes, rest + size)
            self.assertEqual(self.do(row.keys(UNDECIDED)), pending)

    def test_the_decision_names_the_editor_and_not_the_owner(self):
        answer, access = self.claim("23.40"), evolve(self.open(), user="cyd")
        decide = self.feature.decisions.decide
        decided = self.do(decide(access, answer.id, answer.version, "approved", ""))
        self.assertEqual(decided.decision.decider, "cyd")

    def test_decisions_that_do_not_fit_are_refused(self):
        first, second = self.claim("1", "first"), self.claim("2", "second")
        self.failureResultOf(self.decide(first, "reopened"), BadForm)
        self.failureResultOf(self.decide(first, comment="x" * (MAX_COMMENT_CHARS + 1)), BadForm)
        approved = self.do(self.decide(first, comment="x" * MAX_COMMENT_CHARS))
        self.do(self.revise(needs_approval=False))
        self.failureResultOf(self.decide(second), BadForm)
        self.do(self.decide(approved, "reopened"))

    def test_the_author_cannot_approve_their_own_answer(self):
        answer, decide = self.claim("999"), self.feature.decisions.decide
        refused = decide(self.open("bob"), answer.id, answer.version, "approved", "")
        self.failureResultOf(refused, NotAllowed)


class ArchiveTests(RequestsCase):
    def test_the_zip_file_has_each_readable_file(self):
        contents = {"bob": b"b" * 3_000_000, "cyd": b"c", "dan": b"d" * 3_000_000}
        answers = {user: self.do(self.upload(user, data))[0] for user, data in contents.items()}
        self.claim("without a file")
        lost = self.do(self.forms.row(self.form.id).get(FILES[answers.pop("dan").id, "photo"]))
        self.do(self.forms.blobs.delete_now(lost.blob))
        archive = ZipFile(BytesIO(self.joined(self.feature.archive.pieces(self.open(), UTC))))
        self.assertEqual(
            {name.split()[-1]: crc32(archive.read(name)) for name in archive.namelist()},
            {f"{each.short_id}/me.png": crc32(contents[user]) for user, each in answers.items()},
        )
