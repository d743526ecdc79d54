"""What the rounds of a room cost, and rooms that race with each other or with a sync client."""

from itertools import count
from statistics import median
from types import SimpleNamespace

from attrs import evolve
from twisted.internet.task import deferLater

from penncloud.services.files.documents import shared_text
from penncloud.services.files.documents.participants import RECHECK_S
from penncloud.services.files.documents.round_budget import SHARE
from penncloud.services.files.documents.rows import COMMENT_CHANGES
from penncloud.services.files.documents.saving import INTERVAL_S
from penncloud.services.files.documents.shared_text import SharedText, TextSpoiled
from penncloud.services.files.documents.updates import MAX_INSERTIONS
from penncloud.services.files.home.notes import MAX_NOTE_BYTES
from tests.harness.fuzzing.shared_texts import insertion, update
from tests.harness.memory_table import READS, WRITES
from tests.web.files.documents.case import DocumentCase


def of_document(requests):
    return sum(each.row.startswith(b"document/") for each in requests)


class RoomTests(DocumentCase):
    def test_keystroke_reads_the_document_once(self):
        ann = self.editor("ann")
        reads = self.table.record(READS)
        ann.send("cursor", cursor="here")
        self.wait()
        of_a_round = [x for x in reads if x.row.startswith(b"document/")]
        reads.clear()
        ann.type("a")
        self.wait()
        self.assertEqual(sum(x.row.startswith(b"document/") for x in reads), len(of_a_round))

    def test_changes_from_outside_do_not_put_off_the_save(self):
        ann = self.editor("ann")
        for number in range(round(2 * INTERVAL_S / 0.5)):
            ann.type("x")
            if number % 4 == 0:
                self.put(b"put\n" + self.content())
            self.wait(0.5)
        self.assertIn(b"x", self.content())

    def test_too_long_edit_does_not_send_the_whole_text_to_the_others(self):
        ann, bob = self.editor("ann"), self.editor("bob")
        ann.type("x" * 10_000)
        self.settle()
        socket, ann.socket = ann.socket, None
        self.addCleanup(socket.close)
        bob.type("y" * MAX_NOTE_BYTES)
        self.wait()
        socket.send()
        self.assertEqual(len(bob.refusals), 1)
        self.assertLess(len("".join(socket.texts(0))), 10_000)

    def test_different_texts_with_the_same_ids_at_two_frontends_do_no_harm(self):
        editors = self.editor("ann"), self.editor("bob", frontend=1)
        slow = self.table.before(WRITES, lambda _: deferLater(self.servers.clock, 0.2))
        for editor, text in zip(editors, ("x😀", "😀😀"), strict=True):
            editor.unconfirmed.append((editor.generation, update((9, 0), [insertion(text)])))
        self.wait(1)
        slow.stop()
        self.settle()
        text = self.content().decode()
        self.assertIn(text, ("x😀one\ntwo\n", "😀😀one\ntwo\n"))
        self.check_text(text, *editors, self.editor("ann"), self.editor("ann", frontend=1))

    def test_insertions_between_distant_neighbours_are_refused_before_they_take_long(self):
        text, pieces = SharedText(self.cloud.environment), 100_000
        text.apply(
            update((9, 0), [insertion("x", right=(9, i - 1) if i else ()) for i in range(pieces)])
        )
        distant = [insertion("y", right=(9, i)) for i in range(MAX_INSERTIONS)]
        self.failureResultOf(text.accept(update((10, 0), distant)), TextSpoiled)
        self.assertLess(str(text).count("y"), MAX_INSERTIONS)

    def test_keystroke_does_not_wait_for_the_regular_check_of_rights(self):
        ann, bob = self.editor("ann"), self.editor("bob")
        clock = self.servers.clock
        slow = self.table.before(
            READS, lambda x: deferLater(clock, RECHECK_S) if x.row == b"files/bob" else None
        )
        self.addCleanup(clock.advance, RECHECK_S)
        self.addCleanup(slow.stop)
        self.wait(RECHECK_S)
        ann.type("three")
        self.wait()
        self.assertEqual(bob.text, ann.text)


class FastTypingTests(DocumentCase):
    def type_in_turn(self, editors, keys):
        """Press a key every 7 ms. Return the milliseconds until the first editor has each."""
        reader, *writers = editors
        before, arrivals_ms = reader.text.count("x"), []
        for now_ms in range(7 * keys + 200):
            if now_ms % 7 == 0 and now_ms < 7 * keys:
                writer = writers[now_ms // 7 % len(writers)]
                writer.type("x")
                writer.exchange()
            self.servers.clock.advance(0.001)
            reader.exchange()
            arrivals_ms += [now_ms] * (reader.text.count("x") - before - len(arrivals_ms))
        self.assertEqual(len(arrivals_ms), keys)
        return [each - 7 * number for number, each in enumerate(arrivals_ms)]

    def delay(self, kinds, seconds):
        return self.table.before(kinds, lambda _: deferLater(self.servers.clock, seconds))

    def test_key_waits_only_for_its_write(self):
        editors = [self.editor("bob") for _ in range(16)]
        self.delay(WRITES, 0.004)
        reads = self.table.record(READS)
        self.assertLessEqual(median(self.type_in_turn(editors, 58)), 5)
        self.assertLessEqual(of_document(reads), 4)
        self.wait()

    def test_keys_that_arrive_during_a_write_share_the_next(self):
        editors = [self.editor("bob") for _ in range(16)]
        self.delay(WRITES, 0.015)
        reads, writes = self.table.record(READS), self.table.record(WRITES)
        self.assertLessEqual(median(self.type_in_turn(editors, 58)), 24)
        self.assertLessEqual(of_document(writes), 29)
        self.assertLessEqual(of_document(reads), 4)
        self.wait()

    def count_rounds_that_take(self, seconds, editors):
        """Return how many rounds store 140 keys, which take about a second."""
        slow, writes = self.delay(["stamps"], seconds), self.table.record(WRITES)
        self.type_in_turn(editors, 140)
        slow.stop()
        self.settle()
        return sum(len(x.operations) == 3 for x in writes if x.row.startswith(b"document/"))

    def test_costly_rounds_are_rarer(self):
        editors = [self.editor("bob") for _ in range(16)]
        self.assertGreaterEqual(self.count_rounds_that_take(0.001, editors), 140)
        self.assertLessEqual(self.count_rounds_that_take(0.005, editors), 1.2 * SHARE / 0.005)

    def test_crowd_at_several_processes_has_fewer_rounds(self):
        editors, counts = [self.editor("bob") for _ in range(14)], []
        for others in (1, 27):
            for _ in range(others):
                self.editor("ann", frontend=1)
            counts.append(self.count_rounds_that_take(0.002, editors))
        self.assertLess(counts[1], 0.5 * counts[0])

    def test_moves_of_a_cursor_share_rounds(self):
        ann, bob = self.editor("ann"), self.editor("bob")
        rounds = self.table.record(["stamps"])
        for number in range(100):
            ann.send("cursor", cursor=str(number))
            self.servers.clock.advance(0.001)
        self.wait()
        self.assertLessEqual(len(rounds), 5)
        self.assertIn("99", [each.get("cursor") for each in bob.people.values()])

    def test_change_beside_the_last_key_is_read_afterwards(self):
        ann = self.editor("ann")
        ann.type("a")
        self.wait(0.05)
        ann.type("b")
        ann.exchange()
        row = self.cloud.documents.row(self.document_id)
        self.successResultOf(row.mutate([COMMENT_CHANGES.add(1)]))
        self.wait(0.4)
        self.assertEqual(ann.status["comments"], 1)

    def test_round_without_a_read_checks_rights_and_waits_for_the_store(self):
        ann, bob, reader = self.editor("ann"), self.editor("bob"), self.editor("ann")
        ann.type("a")
        self.wait(0.1)
        self.successResultOf(self.shares.unshare(self.folder.id, "bob"))
        slow = self.table.before(WRITES, lambda _: deferLater(self.servers.clock, 0.5))
        ann.type("secret")
        bob.type("late")
        self.wait()
        self.assertEqual((len(ann.unconfirmed), reader.text), (1, "one\ntwo\na"))
        slow.stop()
        self.check_text("one\ntwo\nasecret", reader)
        self.assertNotIn("secret", bob.text)


class SlowUpdateTests(DocumentCase):
    scattered = update((9, 0), [insertion("x", right=(9, i - 1) if i else ()) for i in range(100)])

    def slow_down(self, seconds):
        """Let each call of the library take so much CPU time."""
        return self.patch(shared_text, "thread_time", count(step=seconds).__next__)

    def test_large_update_gives_way_between_its_insertions_and_deletions(self):
        lengths = []

        async def give_way():
            lengths.append(len(str(text)))

        reactor = SimpleNamespace(seconds=count().__next__)
        text = SharedText(evolve(self.cloud.environment, reactor=reactor, give_way=give_way))
        for each in (self.scattered, update(deletions={9: [(2 * i, 1) for i in range(50)]})):
            lengths.clear()
            self.do(text.accept(each))
            self.assertGreater(len(set(lengths)), 4)
        self.assertEqual(str(text), "x" * 50)

    def test_only_the_sender_waits_afterwards_also_in_other_documents(self):
        ann, bob = self.editor("ann"), self.editor("bob")
        other = self.editor("bob", document_id=self.open_page(f"ann/{self.put(b'', 'b.md').id}"))
        slow = self.slow_down(0.4)
        bob.unconfirmed.append((bob.generation, self.scattered))
        self.wait(0.05)
        slow.restore()
        ann.type("a")
        other.type("b")
        self.wait(1)
        self.assertEqual(bob.refusals, ["this change is too large"])
        self.assertEqual((len(ann.unconfirmed), len(other.unconfirmed)), (0, 1))
        rounds = self.table.record(["stamps"])
        for _ in range(100):
            self.servers.clock.advance(0.001)
        self.assertLess(len(rounds), 10)
        self.wait(5)
        self.assertEqual(other.unconfirmed, [])

    def test_document_that_loads_slowly_is_renewed(self):
        ann = self.editor("ann")
        ann.disconnect()
        slow = self.slow_down(1)
        ann.connect()
        slow.restore()
        self.check_text("one\ntwo\n", ann)
        self.assertEqual(len(self.head().retired), 1)
