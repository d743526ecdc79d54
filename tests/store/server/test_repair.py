"""Damaged large values in simulated clusters, as the production client sees them."""

from __future__ import annotations

import random

from penncloud.platform.errors import PennCloudError
from penncloud.rpc.protocol import Calls
from penncloud.store.client.purge import purge_store
from penncloud.store.client.snapshot import SnapshotLost
from penncloud.store.lsm.damaged_values import PATH
from penncloud.store.server.repair import FIRST_PAUSE_S, ValueRepair
from penncloud.store.table import Conflict, DeleteCell, IfVersion, StorageFailed
from tests.harness.memory_disk import Decay, Fault
from tests.store.server.repair_case import COLS, ROW, SIZE, VALUES, RepairCase


class SingleMachineTests(RepairCase):
    def test_only_reads_of_the_value_fail(self):
        self.begin(1)
        self.damage(self.primary, COLS[2])
        self.assert_unreadable(COLS[2])
        self.assertTrue(self.read(COLS[3]) == VALUES[COLS[3]])
        for limit in (2, 100):
            page = self.wait(self.table.scan(ROW, limit=limit))
            self.assertEqual(([cell.col for cell in page.cells], page.more), (COLS[:2], True))
        listing = self.wait(self.table.scan(ROW, max_value=0))
        self.assertEqual([cell.size for cell in listing.cells], [SIZE] * 6)
        self.assertEqual(self.listed(), [COLS[2]])

    def test_a_read_of_a_lost_value_waits_for_no_repair(self):
        self.begin(1)
        self.damage(self.primary, COLS[2])
        self.assert_unreadable(COLS[2])
        clock = self.access.environment.reactor
        started = clock.seconds()
        self.assert_unreadable(COLS[2])
        self.assertLess(clock.seconds() - started, FIRST_PAUSE_S)

    def test_each_way_to_delete_or_overwrite_clears_the_damage(self):
        self.begin(1)
        table, versions = self.table, self.versions
        for col in COLS[:4]:
            self.damage(self.primary, col)
        self.assert_unreadable(COLS[0])
        self.assertEqual(self.listed(), COLS[:4])
        self.assertTrue(self.wait(table.delete(ROW, COLS[0])))
        self.wait(table.mutate(ROW, [IfVersion(COLS[1], versions[COLS[1]]), DeleteCell(COLS[1])]))
        self.wait(table.put(ROW, COLS[2], b"new"))
        self.wait(table.put_if_version(ROW, COLS[3], versions[COLS[3]], VALUES[COLS[3]]))
        self.assertEqual(self.listed(), [])
        self.assertTrue(self.read(COLS[3]) == VALUES[COLS[3]])

    def test_conflict_still_has_the_large_value(self):
        self.begin(1)
        refused = self.start(self.table.put_if_version(ROW, COLS[0], 0, b""))
        self.assertTrue(self.failureResultOf(refused, Conflict).value.value == VALUES[COLS[0]])

    def test_scrub_finds_all_values_in_a_short_file(self):
        self.begin(1, scrub_rest_s=30)
        self.damage(self.primary, COLS[3], Decay.TRUNCATE)
        self.world.run(40)
        self.assertEqual(self.listed(), COLS[3:])

    def test_merges_and_purges_go_on_without_a_file(self):
        self.begin(1, scrub_rest_s=30)
        self.read(COLS[0])  # The file is open.
        self.damage(self.primary, COLS[0], Decay.REMOVE)
        self.world.run(40)
        self.assertEqual(self.listed(), COLS)
        self.assertIn(PATH, self.primary.disk.files_with(COLS[0]))
        self.wait(self.table.delete(ROW, COLS[0]))
        self.wait(self.primary.node.engine.compact(self.tablet))
        self.assertEqual(
            self.wait(purge_store(self.access.environment, self.cluster.configuration)), []
        )
        self.assertEqual(self.primary.disk.files_with(COLS[0]), [])
        self.assertEqual(self.listed(), COLS[1:])

    def test_tablet_splits_and_its_halves_keep_the_damage(self):
        self.begin(1, split_bytes=2**20)
        self.damage(self.primary, COLS[1])
        self.assert_unreadable(COLS[1])
        for number in range(200):
            self.wait(
                self.table.put(b"row%d" % number, b"c", random.Random(number).randbytes(20_000))
            )
        self.until(lambda: self.tablet not in self.cluster.tablets())
        self.world.run(1)
        self.assertEqual(self.listed(), [COLS[1]])

    def test_list_survives_a_power_cut(self):
        self.begin(1, is_flushed=False)
        self.damage(self.primary, COLS[1], Decay.UNREADABLE)
        self.assert_unreadable(COLS[1])
        self.primary.kill(power=True, back_in_s=1)
        self.world.run(5)
        self.assertEqual(self.listed(), [COLS[1]])

    def test_passing_read_error_is_no_loss(self):
        self.begin(1)
        self.fail_reads(self.primary, 1)
        self.assertTrue(self.read(COLS[0]) == VALUES[COLS[0]])
        self.fail_reads(self.primary, 1)
        self.assertTrue(self.back_up() == VALUES)
        self.assertEqual((self.listed(), self.world.errors), ([], []))

    def test_value_leaves_the_list_when_the_disk_recovers(self):
        self.begin(1)
        self.fail_reads(self.primary, 20)
        self.assert_unreadable(COLS[0])
        self.assertIn(COLS[0], self.listed())
        self.world.run(40)
        self.assertEqual(self.listed(), [])
        self.assertFalse(self.primary.disk.exists(PATH))

    def test_snapshot_reports_the_cells_and_goes_on(self):
        self.begin(1)
        self.damage(self.primary, COLS[0])
        self.damage(self.primary, COLS[5], Decay.UNREADABLE)
        saved = self.back_up()
        lost = {cell.col: cell for cell in self.wait(self.table.list_damage()).cells}
        self.assertEqual(list(lost), [COLS[0], COLS[5]])
        self.assertTrue(saved == VALUES | lost)


class DamagedBlockTests(RepairCase):
    """A block of the primary's table is damaged, and no read has found that yet."""

    def damage_block(self, storages):
        self.begin(storages, is_flushed=False)
        small = random.Random(0).randbytes(2000)
        self.versions[b"small"] = self.wait(self.table.put(ROW, b"small", small))
        self.world.run(1)
        self.wait(self.primary.node.engine.checkpoint(self.tablet))
        [path] = [each for each in self.primary.disk.files_with(small) if each.endswith(".table")]
        self.primary.disk.damage(path, Decay.FLIP, self.primary.disk.read(path).index(small) + 9)
        return path

    def test_a_backup_of_a_single_machine_names_the_file_and_the_command(self):
        path = self.damage_block(1)
        error = self.failureResultOf(self.start(self.read_snapshot()), PennCloudError).value
        self.assertNotIsInstance(
            error, SnapshotLost | StorageFailed
        )  # Those are tried again or skipped.
        self.assertFalse(error.retryable)
        self.assertRegex(str(error), f"is damaged: {path}: .* run `penncloud recover`")

    def test_with_replicas_the_next_snapshot_is_complete(self):
        self.damage_block(3)
        self.failureResultOf(self.start(self.read_snapshot()), SnapshotLost)
        self.world.run(20)
        self.assertEqual(sorted(self.back_up()), [*COLS, b"small"])


class ReplicaTests(RepairCase):
    def check_repair(self, how):
        self.begin(3)
        self.damage(self.primary, COLS[5], how)
        self.assertTrue(self.read(COLS[5]) == VALUES[COLS[5]])
        self.world.run(2)
        self.assert_all_intact()
        self.assertEqual(self.world.errors, [])
        return sum(self.traffic) / SIZE

    def test_flipped_bit_costs_one_value(self):
        self.assertLess(self.check_repair(Decay.FLIP), 3)

    def test_bad_sector_costs_one_value(self):
        self.assertLess(self.check_repair(Decay.UNREADABLE), 3)

    def test_short_file_costs_its_missing_values(self):
        self.assertLess(self.check_repair(Decay.TRUNCATE), 3)

    def test_missing_file_is_written_again(self):
        self.assertLess(self.check_repair(Decay.REMOVE), 8)

    def test_replicas_with_different_damage_repair_each_other(self):
        self.begin(3, scrub_rest_s=30)
        for number, host in enumerate(self.cluster.storages):
            for col in COLS[:number] + COLS[number + 1 :]:
                if col in COLS[:3]:
                    self.damage(host, col)
        self.world.run(40)
        self.assert_all_intact()

    def test_snapshot_waits_for_the_repair(self):
        self.begin(3)
        self.damage(self.primary, COLS[2])
        self.assertTrue(self.back_up() == VALUES)

    def test_value_is_repaired_when_the_only_intact_replica_returns(self):
        self.begin(2)
        self.others[0].kill(power=True)
        self.damage(self.primary, COLS[2])
        self.assert_unreadable(COLS[2])
        self.world.run(70)
        self.assertEqual(self.listed(), [COLS[2]])
        self.others[0].start()
        self.world.run(5)
        self.assert_all_intact()

    def test_another_member_takes_over_if_the_place_cannot_be_written(self):
        self.begin(3)
        self.primary.disk.before = lambda what: Fault.FAIL if what.startswith("overwrite") else None
        self.damage(self.primary, COLS[2])
        self.assertTrue(self.read(COLS[2]) == VALUES[COLS[2]])
        self.world.run(20)
        self.assert_all_intact()

    def test_member_of_0_8_takes_over_because_it_cannot_be_asked(self):
        serve = ValueRepair.serve
        self.patch(ValueRepair, "serve", lambda repair, _calls: serve(repair, Calls()))
        self.begin(3)
        self.damage(self.primary, COLS[2])
        self.assertTrue(self.read(COLS[2]) == VALUES[COLS[2]])

    def check_new_replica(self, is_flushed):
        self.begin(2, is_flushed)
        [other] = self.others
        other.kill(power=True)
        other.wipe()
        self.until(lambda: self.members() == [self.primary.name])
        self.damage(self.primary, COLS[2])
        other.start()
        self.until(lambda: len(self.members()) == 2)
        self.world.run(5)
        self.primary.kill(power=True)
        self.assertTrue(self.read(COLS[3]) == VALUES[COLS[3]])
        self.assertEqual(self.listed(), [COLS[2]])
        self.assert_unreadable(COLS[2])

    def test_new_replica_knows_the_damage_in_a_table(self):
        self.check_new_replica(is_flushed=True)

    def test_new_replica_knows_the_damage_in_the_log(self):
        self.check_new_replica(is_flushed=False)

    def test_returning_replica_gets_a_damaged_value_among_the_changes(self):
        self.begin(2)
        [other] = self.others
        other.kill(power=True)
        self.wait(self.table.put(ROW, b"later", VALUES[COLS[0]][::-1]))
        self.wait(self.primary.node.engine.checkpoint(self.tablet))
        [path] = self.primary.disk.files_with(VALUES[COLS[0]][::-1])
        self.primary.disk.damage(path, Decay.FLIP, self.primary.disk.size_bytes(path) - 1)
        other.start()
        self.until(lambda: len(self.members()) == 2)
        self.assertEqual(
            [each.col for each in other.node.engine.damaged_values.found.values()], [b"later"]
        )

    def test_restarted_primary_repairs_a_value_that_it_must_send_again(self):
        self.begin(3, is_flushed=False)
        for host in self.cluster.storages:
            self.damage(host, COLS[self.cluster.storages.index(host)])
            host.kill(power=True, back_in_s=1)
        self.world.run(20)
        self.assertTrue(all(self.read(col) == VALUES[col] for col in COLS))
        self.assertEqual(len(self.members()), 3)
