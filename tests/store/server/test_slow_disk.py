"""Large values that are not in the page cache are read while the server does other work."""

from __future__ import annotations

from typing import get_args

from twisted.internet.defer import Deferred

from penncloud.store.lsm import cached_reads, values
from penncloud.store.wire.messages import (
    Busy,
    Delete,
    Get,
    GetMany,
    Missing,
    Put,
    Read,
    Scan,
    ScanTablet,
    Stamps,
    Value,
)
from tests.harness import memory_disk
from tests.store.server.repair_case import COLS, ROW, SIZE, VALUES, RepairCase


class SlowDiskTests(RepairCase):
    """Nothing is cached. A value that is read outside `read_in_thread` fails the test."""

    def begin(self, storages=1, **settings):
        super().begin(storages, **settings)
        self.reads = 0
        self.is_in_thread = False
        self.is_stuck = False
        self.stuck = []
        blocking = []
        self.addCleanup(lambda: self.assertEqual(blocking, []))
        pread = memory_disk._MemoryReadFile.pread

        def watched_pread(file, offset, size):
            if file._path.endswith(".values") and not self.is_in_thread:
                blocking.append(file._path)
            return pread(file, offset, size)

        self.patch(memory_disk._MemoryReadFile, "pread", watched_pread)
        for host in self.cluster.storages:
            self.make_slow(host.disk)

    def make_slow(self, disk):
        def read(_, path, offset, size):
            self.is_in_thread = True
            data = disk.read(path)[offset : offset + size]
            self.is_in_thread = False
            return data

        def read_in_thread(*place):
            self.reads += 1
            due = Deferred()
            if self.is_stuck:
                self.stuck.append(due)
            else:
                disk.later(None, lambda: due.callback(None))
            return due.addCallback(read, *place)

        disk.cached_share = 0
        disk.read_in_thread = read_in_thread

    def release(self):
        self.is_stuck = False
        for due in self.stuck:
            due.callback(None)

    def ask(self, request):
        """Return a list that gets the primary's reply."""
        replies = []
        result = self.primary.node._router.read(request)
        if isinstance(result, Deferred):
            result.addBoth(replies.append)
        else:
            replies.append(result)
        return replies

    def answer(self, request):
        replies = self.ask(request)
        self.until(lambda: bool(replies))
        return replies[0]

    def mutate(self, mutation):
        replies = []
        self.primary.node._router.mutate(mutation, None, replies.append)
        self.until(lambda: bool(replies))

    def page_requests(self):
        return (
            GetMany(ROW, tuple(COLS)),
            Scan(ROW, b"", b"", 100),
            ScanTablet(self.tablet, b"", b"", 100, SIZE),
        )

    def assert_pages_are_whole(self):
        for request in self.page_requests():
            page = self.answer(request)
            self.assertTrue({x.col: x.value for x in page.cells if x.row == ROW} == VALUES)
            self.assertFalse(page.more)
        starts = self.answer(GetMany(ROW, tuple(COLS), max_value=10))
        self.assertEqual([x.value for x in starts.cells], [x[:10] for x in VALUES.values()])
        self.assertEqual(self.reads, 4 * len(COLS))
        self.assertEqual(self.primary.node.engine._store.values.loaded, {})

    def test_each_kind_of_read_is_tested_here(self):
        self.begin()
        tested = {Get, *map(type, self.page_requests())}
        without_values = {Stamps}
        self.assertEqual(
            set(get_args(Read)),
            tested | without_values,
            "a read must not wait for the disk: see docs/developing/operations.md#add-a-read",
        )

    def test_pages_are_whole(self):
        self.begin()
        self.assert_pages_are_whole()

    def test_pages_are_whole_with_confirmed_reads(self):
        self.begin(3, read_mode="confirm")
        self.assert_pages_are_whole()

    def test_scan_ends_after_many_loads_but_getm_stays_atomic(self):
        self.begin()
        self.patch(values, "MAX_LOADS", 4)
        page = self.answer(Scan(ROW, b"", b"", 100))
        self.assertEqual(([x.col for x in page.cells], page.more), (COLS[:4], True))
        self.assertFalse(self.answer(GetMany(ROW, tuple(COLS))).more)
        self.assertTrue(self.back_up() == VALUES)

    def test_other_requests_do_not_wait(self):
        self.begin()
        self.is_stuck = True
        download = self.ask(Get(ROW, COLS[0]))
        self.wait(self.table.put(b"folder", b"entry", b"small"))
        self.assertEqual(self.wait(self.table.get(b"folder", b"entry")).value, b"small")
        self.assertEqual(download, [])
        self.release()
        self.assertTrue(download == [Value(self.versions[COLS[0]], VALUES[COLS[0]])])

    def test_page_shows_one_state(self):
        self.begin()
        self.is_stuck = True
        replies = self.ask(GetMany(ROW, tuple(COLS[:2])))
        self.mutate(Put(ROW, COLS[0], b"first"))
        self.mutate(Put(ROW, COLS[1], b"second"))
        self.release()
        self.assertEqual([x.value for x in replies[0].cells], [b"first", b"second"])

    def test_value_that_is_freed_meanwhile_is_no_damage(self):
        self.begin()
        self.is_stuck = True
        replies = self.ask(Get(ROW, COLS[0]))
        self.mutate(Delete(ROW, COLS[0]))
        self.wait(self.primary.node.engine.purge())
        self.release()
        self.assertEqual(replies, [Missing()])
        self.assertEqual(self.primary.node.engine.damaged_values.found, {})

    def test_former_primary_does_not_answer(self):
        self.begin(3)
        self.is_stuck = True
        replies = self.ask(Get(ROW, COLS[0]))
        self.primary.node._replicas.hand_over()
        self.until(lambda: self.cluster.tablets()[self.tablet].primary != self.primary.name)
        self.wait(self.table.put(ROW, COLS[0], b"newer"))
        self.release()
        self.assertNotIsInstance(replies[0], Value)

    def test_waiting_reads_are_limited(self):
        self.begin()
        self.is_stuck = True
        waiting = [self.ask(Get(ROW, COLS[0])) for _ in range(cached_reads.MAX_WAITING)]
        self.assertIsInstance(self.answer(Get(ROW, COLS[0])), Busy)
        self.release()
        self.assertEqual({len(reply.value) for [reply] in waiting}, {SIZE})

    def test_deleting_reads_nothing(self):
        self.begin(3)
        for col in COLS:
            self.assertTrue(self.wait(self.table.delete(ROW, col)))
        self.wait(self.primary.node.engine.purge())
        self.assertEqual(self.reads, 0)

    def test_backup(self):
        self.begin()
        self.assertTrue(self.back_up() == VALUES)

    def test_scrub(self):
        self.begin()
        engine = self.primary.node.engine
        self.wait(engine._scrubber._check_files())
        self.assertEqual(self.reads, len(COLS))

    def test_copy_for_a_new_replica(self):
        self.begin()
        engine = self.primary.node.engine
        export = engine.export_checkpoint(
            self.tablet, engine.checkpoint_of(self.tablet).checkpoint_no
        )
        self.addCleanup(export.close)
        received = b""
        while not (piece := self.wait(export.read(len(received)))).is_last:
            received += piece.data
        self.assertTrue(all(value in received + piece.data for value in VALUES.values()))

    def test_copy_of_a_secondary(self):
        self.begin(3)
        local = self.others[0].node._local
        self.assertTrue(self.wait(local.read_copy(Get(ROW, COLS[0]))).value == VALUES[COLS[0]])
        self.is_stuck = True
        self.assertIsNone(self.wait(local.read_copy(Get(ROW, COLS[0]))))

    def test_idle_servers_free_the_space_within_a_minute(self):
        self.begin(3)
        for col in COLS:
            self.wait(self.table.delete(ROW, col))
        self.world.run(62)
        for host in self.cluster.storages:
            self.assertEqual(host.disk.listdir("lsm/values"), [])
