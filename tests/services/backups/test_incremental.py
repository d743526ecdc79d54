"""Backups of a real storage engine read only what has changed."""

import os
import random

import msgspec
from twisted.internet.defer import Deferred

from penncloud.services.backups.storage import layers, repository
from penncloud.services.backups.storage.contents import ContentsMissing
from penncloud.services.backups.storage.create import create_backup
from penncloud.services.backups.storage.files import Directory
from penncloud.services.backups.storage.legacy import cells_without_index
from penncloud.services.backups.storage.restore import restore_backup
from penncloud.services.cloud import DECLARATIONS
from penncloud.store.lsm import cleared
from penncloud.store.server.backup import EXPIRY_S
from tests.harness.memory_table import WRITES, MemoryTable
from tests.services.backups.case import BackupTestCase
from tests.services.backups.engine import Store
from tests.store.lsm.machine import delete, put


def mail(number, size=100):
    """Return the cells of an entry and of its body."""
    name = f"{number:035x}"
    entry = put("mail/ann", f"message/{number:08}", f'{{"id": "{name}"}}')
    return entry, put(f"message/{name}", "raw", "x" * size)


def deletions(*cells):
    return [delete(cell.row.decode(), cell.col.decode()) for cell in cells]


class IncrementalTests(BackupTestCase):
    def setUp(self):
        super().setUp()
        self.store, self.frames = Store(), 0
        self.patch(os, "fsync", lambda _: None)
        self.patch(layers, "_FRAME_BYTES", 1000)

    def back_up(self, **options):
        self.now += 60
        self.store.sent_cells = self.store.reads = 0
        snapshot = self.run_now(self.store.take_snapshot(self.environment))
        arguments = snapshot, self.repository, self.environment, "c", self.messages.append
        try:
            return self.store.machine.run(
                create_backup(*arguments, features=DECLARATIONS, **options)
            )
        finally:
            self.run_now(snapshot.close())

    def check(self, made):
        self.repository.remove(*self.repository.names()[:-1])
        digest = self.repository.verify(made)
        self.assertEqual((digest.cells, digest.bytes), (made.cells, made.bytes))
        cells = list(self.repository.all_cells(made.name, made.tablets))
        saved = {(cell.row, cell.col): self.repository.value(cell) for cell in cells}
        self.assertEqual(saved, self.store.contents())
        self.assertEqual(set(made.packs), {cell.packed.pack for cell in cells if cell.packed})
        files = Directory(self.directory)
        of_0_5 = [c for t in made.tablets for c in cells_without_index(files, t.layer, t.lo, t.hi)]
        self.assertEqual(set(of_0_5), set(cells))

    def add_mail(self, numbers, size=100):
        self.store.write(*(cell for number in numbers for cell in mail(number, size)))

    def test_costs_follow_the_changes_after_flushes_restarts_and_splits(self):
        store, frames, read = self.store, [], layers.LayerReader.cells
        self.add_mail(range(3000))
        store.flush()
        self.add_mail(range(3000, 3100))
        self.back_up()
        self.patch(repository, "_SAMPLE_FRAMES", 4)
        self.patch(layers.LayerReader, "cells", lambda *x: frames.append(x) or read(*x))
        for number, event in enumerate((store.flush, store.restart, store.split)):
            self.add_mail([5000 + number])
            store.write(*deletions(*mail(number)))
            event()
            frames.clear()
            made = self.back_up()
            self.assertLess(store.sent_cells, 250, "of 6,200")
            self.assertLess(len(frames), 100, "of 700")
        self.check(made)

    def test_costs_follow_the_changes_after_purges(self):
        store = self.store = Store(memtable_bytes=100_000)
        frames, read = [], layers.LayerReader.cells
        self.add_mail(range(1500))
        store.flush()
        self.back_up()
        self.patch(repository, "_SAMPLE_FRAMES", 4)
        self.patch(layers.LayerReader, "cells", lambda *x: frames.append(x) or read(*x))
        for day in range(2):
            for number in (2 * day, 2 * day + 1):
                self.add_mail([5000 + number])
                store.write(*deletions(*mail(number)))
                store.purge()
            store.restart()
            frames.clear()
            made = self.back_up()
            self.assertLess(store.sent_cells, 40, "of 3,000")
            self.assertLess(len(frames), 80, "of 350")
        self.check(made)

    def test_any_history_with_purges_of_old_cells_is_saved(self):
        self.check_purges(1)

    def check_purges(self, seed):
        chance = random.Random(seed)
        store = self.store = Store(memtable_bytes=5000)
        self.patch(layers, "MAX_LAYERS", 4)
        self.patch(cleared, "_MAX_BYTES", 300)
        names = [(f"r{n % 9}", str(n)) for n in range(150)]
        store.write(*(put(*x, chance.randbytes(400)) for x in names[:120]))
        events = [store.flush, store.purge, store.purge, store.restart]
        for step in range(50):
            chosen = chance.sample(names, chance.choice((1, 2, 2, 8)))
            store.write(*(put(*x, "new") if chance.random() < 0.5 else delete(*x) for x in chosen))
            if chance.random() < 0.7:
                chance.choice(events)()
            if step == 30:
                store.split()
            if not step or chance.random() < 0.4:
                self.check(self.back_up(is_full=not step))
        self.assertEqual([each for each in self.messages if "everything" in each], [])

    def test_any_history_is_saved(self):
        chance, store = random.Random(1), self.store
        self.patch(layers, "MAX_LAYERS", 4)
        events = [store.flush] * 6 + [store.compact, store.purge, store.restart, store.split]
        for _ in range(40):
            for _ in range(4):
                names = {(f"r{chance.randrange(12)}", str(chance.randrange(8))) for _ in range(4)}
                value = chance.randbytes(10) * chance.choice((0, 20, 20, 500, 900))
                store.write(
                    *(
                        put(*x, value) if chance.random() < 0.6 else delete(*x)
                        for x in sorted(names)
                    )
                )
                if chance.random() < 0.2:
                    chance.choice(events)()
            self.check(self.back_up())
        self.assertEqual([each for each in self.messages if "everything" in each], [])

    def test_tablet_that_has_gone_back_is_noticed(self):
        for first in (0, 100):
            self.store = Store()
            for number in range(first, first + 5):
                self.add_mail([number])
            self.store.flush()
            if first:
                self.add_mail([200])
            self.check(self.back_up())

    def check_forced_primary(self, lost, later):
        """The backup has the `lost` mutations. Another copy continues with `later`; None is a flush."""
        for steps in (lost, later):
            store = self.store = Store()
            self.add_mail(range(20))
            store.flush()
            if steps is later:
                store.restart()
            else:
                self.back_up()
            for step in steps:
                store.write(step) if step else store.flush()
            self.check(self.back_up())

    def test_cell_whose_change_was_lost_stays(self):
        self.check_forced_primary([mail(1, 5)[1]], [put("busy", "c", "")] * 2)

    def test_cell_whose_deletion_was_lost_returns(self):
        self.check_forced_primary(deletions(mail(1)[0]), [put("busy", "c", "")] * 2)

    def test_cell_with_the_version_of_a_lost_change_is_saved(self):
        busy = put("busy", "c", "")
        self.check_forced_primary([busy], [put("new", "c", ""), None, busy])

    def test_large_value_with_the_version_and_size_of_a_lost_one_is_saved(self):
        self.check_forced_primary([put("r", "c", "a" * 9000)], [put("r", "c", "b" * 9000)])

    def test_lost_deletion_of_which_the_backup_has_no_mark(self):
        """With another primary, or with old disks, which repeat the epoch and perhaps the version."""
        for restarts, writes in ((2, 2), (1, 2), (1, 1)):
            for is_lost in (True, False):
                store = self.store = Store()
                self.add_mail(range(20))
                store.flush()
                for _ in range(1 if is_lost else restarts):
                    store.restart()
                if is_lost:
                    store.write(*deletions(*mail(1)))
                else:
                    store.client = b"another"
                    for _ in range(writes):
                        store.write(delete("busy", "c"))
                self.check(self.back_up(is_full=is_lost))

    def test_missing_body_of_an_old_or_new_message_is_noticed(self):
        self.add_mail(range(5))
        self.back_up()
        self.store.write(*deletions(mail(1)[1]))
        self.assertRaises(ContentsMissing, self.back_up)
        self.store.write(*deletions(mail(1)[0]), mail(9)[0])
        self.assertRaises(ContentsMissing, self.back_up)

    def test_damage_is_not_inherited(self):
        self.add_mail(range(20), 5000)
        for pattern, damage in (
            ("layers/*", lambda data: data[:99] + b"damage" + data[105:]),
            ("packs/*", lambda data: data[:-1]),
            ("backups/*/*", lambda data: data.replace(b'"cells": 40', b'"cells": 41')),
        ):
            self.back_up()
            path = max(self.directory.glob(pattern))
            path.write_bytes(damage(path.read_bytes()))
            self.check(self.back_up())

    def test_bodies_come_in_pages_and_are_compressed(self):
        self.add_mail(range(200), 5000)
        made = self.back_up()
        self.assertLess(self.store.reads, 10)
        self.assertLess(made.new_bytes, made.bytes / 10)

    def test_0_5_takes_a_compressed_backup_for_that_of_another_cluster(self):
        self.add_mail(range(3), 5000)
        made = self.back_up()
        text = (self.directory / "backups" / made.name / "manifest.json").read_bytes()
        self.assertNotEqual(msgspec.json.decode(text)["layered"]["cluster"], "c")
        self.assertEqual(self.repository.latest().cluster, "c")

    def test_snapshot_stays_while_other_servers_are_read(self):
        self.store.write(put("r", "c", "value"))
        snapshot = self.run_now(self.store.take_snapshot(self.environment))
        self.environment.reactor.pump([EXPIRY_S / 10] * 30)
        self.assertEqual(self.run_now(snapshot.value(snapshot.tablets[0], b"r", b"c")), b"value")

    def test_restore_sends_many_rows_before_it_waits(self):
        self.add_mail(range(300))
        table = MemoryTable()
        sent = table.record(WRITES)
        table.before(WRITES, lambda x: Deferred() if x.row.startswith(b"message/") else None)
        work = restore_backup(self.repository, self.back_up(), self.target(table), replace=False)
        self.assertNoResult(Deferred.fromCoroutine(work))
        self.assertGreater(len(sent), 300)
