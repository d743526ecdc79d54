"""Editors, and what happens to their file."""

import contextlib
from random import Random

from twisted.internet.defer import Deferred
from twisted.internet.task import deferLater

from penncloud.services.files.documents.presence import EXPIRE_S
from penncloud.services.files.documents.renewal import KEPT_S, renew
from penncloud.services.files.documents.replica import MAX_OVERHEAD_BYTES, MAX_UNSAVED_BYTES
from penncloud.services.files.documents.saving import EMPTIED_S, STRETCH_PAUSE_S
from penncloud.services.files.documents.service import IDLE_S
from penncloud.services.files.history.versions import GUARDED_S, GUARDED_VERSIONS
from penncloud.services.files.home.notes import MAX_NOTE_BYTES
from penncloud.services.files.tree.entries import Changed, Item
from penncloud.store.table import Unavailable
from tests.harness.memory_table import READS, WRITES
from tests.web.files.documents.case import DocumentCase


def writes_snapshot(request):
    return any(getattr(each, "col", b"").startswith(b"state/") for each in request.operations)


class TogetherTests(DocumentCase):
    def test_edits_at_two_frontends_reach_each_other_and_the_file(self):
        ann, bob = self.editor("ann"), self.editor("bob", frontend=1)
        ann.type(" 😀é", after="one")
        bob.type("zwei", replacing="two")
        self.check_text("one 😀é\nzwei\n", ann, bob)
        self.assertEqual(ann.unconfirmed + bob.unconfirmed, [])

    def test_people_and_cursors_cross_frontends(self):
        ann, bob = self.editor("ann"), self.editor("bob", frontend=1)
        bob.send("cursor", cursor="here")
        self.wait(0.5)
        self.assertEqual(
            {x["name"]: x["cursor"] for x in ann.people.values()}, {"ann": "", "bob": "here"}
        )
        bob.disconnect()
        self.wait()
        self.assertEqual(len(ann.people), 1)

    def test_people_of_a_dead_frontend_disappear(self):
        ann, bob = self.editor("ann"), self.editor("bob", frontend=1)
        dead = self.table.refuse(WRITES)
        bob.disconnect()
        dead.stop()
        self.wait()
        self.assertEqual(len(ann.people), 2)
        self.wait(EXPIRE_S + 6)
        self.assertEqual(len(ann.people), 1)

    def test_cursors_at_one_frontend_write_nothing(self):
        ann, bob = self.editor("ann"), self.editor("bob")
        writes = self.table.record(WRITES)
        bob.send("cursor", cursor="here")
        self.settle()
        self.assertIn("here", [each["cursor"] for each in ann.people.values()])
        self.assertEqual(writes, [])

    def test_readers_add_no_requests_to_a_keystroke(self):
        ann, counts = self.editor("ann"), []
        for readers in (1, 10):
            for _ in range(readers):
                self.editor("bob")
            ann.type("a")
            self.wait()
            requests = self.table.record((*READS, *WRITES))
            ann.type("b")
            self.wait()
            counts.append(len(requests))
            self.settle()
        self.assertLessEqual(counts[1], counts[0])

    def test_repeated_update_takes_effect_once(self):
        ann = self.editor("ann")
        ann.unconfirmed.append((ann.generation, ann.type("three")))
        self.check_text("one\ntwo\nthree", ann)

    def test_bad_updates_are_refused_and_others_go_on(self):
        ann, bob = self.editor("ann"), self.editor("bob")
        bob.unconfirmed.append((bob.generation, b"\x01\xff"))
        self.wait()
        bob.type("x" * MAX_NOTE_BYTES)
        ann.type("three")
        self.check_text("one\ntwo\nthree", ann)
        self.assertEqual(bob.refusals, ["this change is damaged", "a document can be up to 1.0 MB"])

    def test_second_update_before_the_answer_ends_the_connection(self):
        bob = self.editor("bob")
        slow = self.table.before(WRITES, lambda _: deferLater(self.servers.clock, 0.1))
        self.addCleanup(slow.stop)
        for _ in range(2):
            bob.send("update", generation=bob.generation, update="AAA=")
        self.assertIn("does not understand", "".join(bob.socket.texts(0)))

    def test_unknown_or_huge_message_ends_the_connection_with_a_reason(self):
        for fields, reason in (
            ({}, "does not understand"),
            ({"update": "A" * 3_000_000}, "too much"),
        ):
            bob = self.editor("bob")
            bob.send("update", **fields)
            self.wait()
            self.assertIn(reason, bob.ending)


class FileTests(DocumentCase):
    def test_opening_and_undone_typing_leave_the_file_alone(self):
        ann = self.editor("ann")
        ann.type("x")
        ann.type("", replacing="x")
        self.settle()
        ann.disconnect()
        self.run_jobs_after(IDLE_S)
        self.assertEqual(self.entry(), self.file)

    def test_only_edited_bytes_change(self):
        text = "---\r\ntitle: Grüße\r\n---\n\t:::odd  \r\nold\rend"
        for codec in ("utf-8", "utf-8-sig", "utf-16", "cp1252"):
            self.put(text.encode(codec))
            ann = self.editor("ann")
            self.settle()
            ann.type("ä\n", after="Grüße")
            self.settle()
            self.assertEqual(self.content(), text.replace("Grüße", "Grüßeä\r\n").encode(codec))

    def test_character_beyond_the_charset_converts_the_file_and_keeps_a_version(self):
        self.put(b"Gr\xfc\xdfe")
        self.open_page(f"ann/{self.file.id}")
        ann = self.editor("ann")
        ann.type("!")
        self.wait(61)
        ann.type("→")
        self.check_text("Grüße!→", ann)
        self.assertEqual((self.versions()[-1], ann.status["codec"]), (b"Gr\xfc\xdfe!", "utf-8"))

    def test_file_follows_typing_without_a_pause_and_gets_one_version_for_it(self):
        bob = self.editor("bob")
        for _ in range(40):
            bob.type("x")
            self.wait()
        self.assertGreater(self.content().count(b"x"), 20)
        self.assertEqual((self.versions(), self.entry().author), ([b"one\ntwo\n"], "bob"))
        bob.disconnect()
        self.servers.clock.advance(STRETCH_PAUSE_S + 1)
        self.editor("ann").type("y")
        self.settle()
        self.assertEqual(self.versions()[1:], [b"one\ntwo\n" + b"x" * 40])

    def test_change_from_outside_merges_with_unsaved_typing(self):
        ann, bob = self.editor("ann"), self.editor("bob", frontend=1)
        ann.type(" and a half", after="one")
        self.wait()
        self.put("zéro\none\n2\n".encode())
        self.check_text("zéro\none and a half\n2\n", ann, bob)

    def test_latest_texts_that_outdated_uploads_replace_stay_as_versions(self):
        ann, typed = self.editor("ann"), []
        for number in range(GUARDED_VERSIONS + 5):
            ann.type(f"x{number}")
            self.wait(0.15)
            self.do(self.cloud.documents.save(self.document_id))
            typed.append(self.content())
            self.put(b"one\ntwo\n")
        self.put(b"one\ntwo\n")
        kept = set(typed) & set(self.versions())
        self.assertLessEqual(set(typed[-GUARDED_VERSIONS:]), kept)
        self.assertLess(len(kept), len(typed))
        ann.disconnect()
        self.servers.clock.advance(GUARDED_S)
        self.put(b"later")
        self.assertLess(len(self.versions()), GUARDED_VERSIONS)

    def test_change_from_outside_is_not_written_again(self):
        ann, file = self.editor("ann"), self.put(b"new")
        self.check_text("new", ann)
        self.assertEqual(self.entry(), file)

    def test_file_that_is_emptied_before_it_is_written_does_not_empty_editors(self):
        ann = self.editor("ann")
        self.put(b"")
        self.wait(EMPTIED_S / 2)
        self.assertEqual(ann.text, "one\ntwo\n")
        self.wait(EMPTIED_S)
        self.assertEqual(ann.text, "")

    def test_edits_of_a_file_that_is_no_text_any_more_become_a_copy(self):
        ann = self.editor("ann")
        ann.type("three")
        self.wait()
        self.put(b"\0\0\0\xff\x01")
        self.settle()
        self.assertIn("has been replaced", ann.ending)
        self.assertEqual(self.content(self.entry("a (last edits).md")), b"one\ntwo\nthree")
        self.assertEqual(self.content(), b"\0\0\0\xff\x01")

    def test_editors_follow_a_rename(self):
        bob = self.editor("bob")
        bob.type("three")
        self.do(self.home.rename(Item(self.folder.id, "a.md"), "b.md"))
        self.settle()
        self.assertEqual((bob.status["name"], self.entry()), ("b.md", None))
        self.assertEqual(self.content(self.entry("b.md")), b"one\ntwo\nthree")

    def test_document_follows_a_move_onto_another_file(self):
        self.put(b"other", "b.md")
        ann = self.editor("ann")
        ann.type("three")
        self.wait()
        item = Item(self.folder.id, "a.md")
        self.do(self.home.move([item], self.folder.id, "b.md", overwrite=True))
        self.settle()
        self.assertEqual((self.content(self.entry("b.md")), ann.ending), (b"one\ntwo\nthree", ""))

    def test_deleted_file_stays_deleted_and_returns_with_its_last_edits(self):
        ann = self.editor("ann")
        ann.type("three")
        self.wait()
        deleted = self.do(self.home.delete([Item(self.folder.id, "a.md")]))
        self.settle()
        self.run_jobs_after(20)
        self.assertEqual((self.entry(), "deleted" in ann.ending), (None, True))
        self.do(self.home.restore(deleted.trash_ids[0]))
        self.run_jobs_after(20)
        self.check_text("one\ntwo\nthree")

    def test_edits_wait_for_space_and_their_amount_is_bounded(self):
        self.do(self.cloud.accounts.set_quota("ann", 10))
        bob = self.editor("bob")
        bob.type("x" * MAX_UNSAVED_BYTES)
        bob.type("y")
        self.settle()
        self.assertEqual((bob.status["lacks_space"], len(bob.unconfirmed)), (True, 1))
        self.do(self.cloud.accounts.set_quota("ann", None))
        self.wait(11)
        self.check_text("one\ntwo\n" + "x" * MAX_UNSAVED_BYTES + "y", bob)
        self.assertFalse(bob.status["lacks_space"])


class FailureTests(DocumentCase):
    def test_edit_is_confirmed_only_when_it_is_stored(self):
        ann, failure = self.editor("ann"), self.table.refuse(WRITES)
        ann.type("three")
        self.wait()
        self.assertEqual((len(ann.unconfirmed), ann.socket), (1, None))
        failure.stop()
        ann.connect()
        self.check_text("one\ntwo\nthree", ann)

    def test_job_writes_the_file_after_a_crash(self):
        ann = self.editor("ann")
        ann.type("three")
        self.wait()
        crash = self.table.refuse(WRITES)
        ann.disconnect()
        crash.stop()
        self.check_text("one\ntwo\n")
        self.run_jobs_after(10)
        self.check_text("one\ntwo\nthree")

    def test_interrupted_save_is_not_doubled_by_a_change_from_outside(self):
        ann, crash = self.editor("ann"), self.table.refuse(WRITES, writes_snapshot)
        ann.type("three\n")
        self.check_text("one\ntwo\nthree\n", ann)
        self.put(b"one\ntwo\nthree\nfour\n")
        crash.stop()
        self.check_text("one\ntwo\nthree\nfour\n", ann)

    def test_save_does_not_overwrite_an_upload_that_overtakes_it(self):
        ann, upload = self.editor("ann"), Deferred()
        ann.type("three")
        self.wait()
        other = self.other_frontend.context.cloud.files.home("ann")
        held = self.table.before(WRITES, lambda x: upload if x.row == b"files/ann" else None)
        self.settle()
        held.stop()
        self.do(other.create_file(self.folder.id, "a.md", b"1\ntwo\n", overwrite=True))
        upload.callback(None)
        self.check_text("1\ntwo\nthree", ann)

    def append_like_a_sync_app(self, line):
        """Begin again if a save comes between the download and the upload."""
        for _ in range(3):
            file = self.entry()
            content = self.content(file) + line
            upload = self.home.create_file(self.folder.id, "a.md", content, replace=file.version)
            with contextlib.suppress(Changed):
                return self.do(upload)
        return self.fail("the file keeps changing")

    def test_each_edit_is_there_once_after_random_delays_and_failures(self):
        chance, words = Random(1), ["one", "two"]
        editors = [self.editor("bob", frontend=number % 2) for number in range(4)]

        def disturb(request, *_):
            if request.row.startswith((b"document/", b"files/")) and not self.is_spared:
                if chance.random() < 0.004:
                    raise Unavailable("no answer")
                return deferLater(self.servers.clock, chance.choice((0, 0, 0, 0, 0.05)))
            return None

        self.is_spared = False
        self.table.before((*READS, *WRITES), disturb)
        self.table.after(WRITES, disturb)
        for number in range(300):
            editor, word = chance.choice(editors), f"w{number}é😀"
            editor.type(word + "\n", after=chance.choice(editor.text.split()) + "\n")
            words.append(word)
            self.wait(chance.choice((0.05, 0.2, 0.6)))
            self.is_spared = True
            if editor.socket is None:
                editor.connect()
            if number % 20 == 5:
                words.append(f"put{number}")
                self.append_like_a_sync_app(f"put{number}\n".encode())
            if number % 60 == 30:
                self.renew()
            self.is_spared = False
        self.is_spared = True
        self.settle()
        for each in editors:
            each.disconnect()
            each.connect()
        self.settle()
        self.check_text(editors[0].text, *editors)
        self.assertEqual(sorted(editors[0].text.split()), sorted(words))


class RenewalTests(DocumentCase):
    def wear(self, editor, overhead_bytes):
        """Insert letters at the start, where each needs its own entry of at least 5 bytes."""
        for _ in range(overhead_bytes // 5000):
            known = editor.doc.get_state()
            with editor.doc.transaction():
                for _ in range(1000):
                    editor.doc["text"].insert(0, "x")
            editor.unconfirmed.append((editor.generation, editor.doc.get_update(known)))
            self.wait(0.15)
        return "x" * (overhead_bytes // 5000 * 1000) + "one\ntwo\n"

    def test_worn_document_is_renewed_while_it_is_open(self):
        ann = self.editor("ann")
        self.check_text(self.wear(ann, MAX_OVERHEAD_BYTES + 20_000), ann)
        self.assertEqual(len(self.head().retired), 1)

    def test_idle_document_shrinks_to_its_text(self):
        ann = self.editor("ann")
        self.wear(ann, 40_000)
        ann.disconnect()
        self.run_jobs_after(IDLE_S + 1)
        self.assertLess(self.head().snapshot.overhead_bytes, 30)
        self.run_jobs_after(KEPT_S)
        columns = self.table.rows()[self.cloud.documents.row(self.document_id).name]
        self.assertEqual(sum(x.startswith((b"log/", b"state/")) for x in columns), 1)

    def test_offline_edits_merge_once_after_renewals(self):
        ann, bob = self.editor("ann"), self.editor("bob")
        confirmed = bob.generation, bob.type("three\n")
        self.wait()
        bob.disconnect()
        bob.type("2", replacing="two")
        bob.type("four\n")
        bob.unconfirmed = [confirmed, *bob.unconfirmed] * 2
        for word in ("zero\n", "😀\n"):
            self.renew()
            self.wait()
            ann.type(word, after="")
            self.wait()
        bob.connect()
        self.check_text("😀\nzero\none\n2\nthree\nfour\n", ann, bob)

    def test_edit_that_overtakes_a_renewal_stays(self):
        ann = self.editor("ann")
        cut = self.do(self.cloud.documents.save(self.document_id)).cut()
        ann.type("three")
        self.wait()
        self.do(renew(self.cloud.environment, cut))
        self.check_text("one\ntwo\nthree", ann)

    def test_offline_edit_that_reaches_two_frontends_at_once_merges_once(self):
        tabs = self.editor("bob"), self.editor("bob", frontend=1)
        tabs[0].type("three")
        late = tabs[0].unconfirmed.pop()
        self.renew()
        self.wait()
        slow = self.table.before(WRITES, lambda _: deferLater(self.servers.clock, 0.2))
        for each in tabs:
            each.unconfirmed.append(late)
        self.wait(1)
        slow.stop()
        self.check_text("one\ntwo\nthree", *tabs)

    def test_edit_of_a_forgotten_generation_is_refused(self):
        bob = self.editor("bob")
        bob.type("three")
        self.wait()
        bob.disconnect()
        bob.type("late")
        self.renew()
        self.run_jobs_after(KEPT_S)
        self.sessions["bob"] = self.do(
            self.cloud.sessions.start(self.do(self.cloud.accounts.get("bob")))
        )
        again = self.editor("bob")
        again.unconfirmed = bob.unconfirmed
        self.check_text("one\ntwo\nthree", again)
        self.assertIn("changed too much", again.refusals[0])
