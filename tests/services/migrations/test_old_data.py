"""The conversion of old data before its first use, whatever the converters do."""

from itertools import groupby

from twisted.internet.defer import CancelledError, Deferred

from penncloud.platform.config import Cluster
from penncloud.rpc.registration import COMPATIBILITY_FLOOR, DATA_VERSION
from penncloud.services.base.migrations import MIGRATIONS_ROW, DataTooNew, DataVersion
from penncloud.services.migrations.converter import Converter
from penncloud.services.migrations.old_data import OLD_DATA, OldData, is_converted
from penncloud.store.table import StorageFailed, Unavailable
from penncloud.taps._converted_table import WaitingTable, converted
from penncloud.taps._data_guard import DataGuard
from tests.services.base.jobs_case import CloudCase


class Recorder(Converter):
    def __init__(self, case, name):
        self.case = case
        self.name = name

    async def convert_old_cloud(self, version):
        await self.case.handle(version, f"{self.name} cloud")

    async def convert_old_owner(self, owner, version):
        await self.case.handle(version, f"{self.name} {owner}")


class OldDataTests(CloudCase):
    def old_data(self, *names, cloud=None):
        return OldData(cloud or self.cloud(), lambda: [Recorder(self, x) for x in names or ["a"]])

    def test_the_cloud_and_all_owners_are_converted_once(self):
        names = [f"user{number:02}" for number in range(70)]
        self.add_users(*names)
        self.do(self.old_data().convert())
        self.do(self.old_data().convert())
        self.assertEqual(self.keys(), ["a cloud", *(f"a {name}" for name in names)])

    def test_an_interrupted_conversion_continues(self):
        names = [f"user{number:02}" for number in range(70)]
        self.add_users(*names)
        self.outcomes["a user69"] = [Deferred()]
        running = Deferred.fromCoroutine(self.old_data().convert())
        running.cancel()
        self.failureResultOf(running)
        self.assertFalse(self.do(is_converted(self.table)))
        self.runs.clear()
        self.do(self.old_data().convert())
        self.assertEqual(self.keys(), [f"a {name}" for name in names[64:]])

    def test_a_failure_stops_no_other_owner_or_feature_and_a_job_repeats_it(self):
        self.add_users("ann", "bob")
        cloud = self.cloud()
        self.do(cloud.migrations.advance(DataVersion(*[COMPATIBILITY_FLOOR] * 3)))
        self.outcomes["a ann"] = [ValueError("damaged")]
        old_data = self.old_data("a", "b", cloud=cloud)
        self.do(old_data.convert())
        self.assertEqual(len(self.flushLoggedErrors(ValueError)), 1)
        self.assertEqual(self.keys()[2:], ["a ann", "b ann", "a bob", "b bob"])
        self.assertEqual({version for version, _, _ in self.runs}, {COMPATIBILITY_FLOOR})
        self.assertTrue(self.do(is_converted(self.table)))
        self.assertIsNotNone(self.do(cloud.jobs.find(OLD_DATA, "ann")))
        self.runs.clear()
        self.do(old_data.repeat("ann"))
        self.assertEqual([run[:2] for run in self.runs], [(0, "a ann"), (0, "b ann")])

    def test_an_outage_postpones_nothing(self):
        self.add_users("ann")
        self.outcomes["a ann"] = [Unavailable("no primary")]
        self.failureResultOf(Deferred.fromCoroutine(self.old_data().convert()), Unavailable)
        self.assertFalse(self.do(is_converted(self.table)))
        self.do(self.old_data().convert())
        self.assertEqual(self.keys(), ["a cloud", "a ann"] * 2)
        self.assertIsNone(self.do(self.cloud().jobs.find(OLD_DATA, "ann")))

    def test_an_old_release_is_excluded_first_and_its_upgrade_is_final_at_once(self):
        self.do(self.cloud().migrations.advance(DataVersion(9, 9, 9)))
        self.outcomes["a cloud"] = [waiting := Deferred()]
        running = Deferred.fromCoroutine(self.old_data().convert())
        self.assertEqual(self.version(), DataVersion(9, 9, COMPATIBILITY_FLOOR))
        waiting.callback(None)
        self.successResultOf(running)
        self.frontend(migrations=())
        self.advance(10)
        self.assertEqual(self.version().complete, DATA_VERSION)

    def test_the_previous_release_can_still_be_rolled_back_to(self):
        version = DataVersion(*[COMPATIBILITY_FLOOR] * 3)
        self.do(self.cloud().migrations.advance(version))
        self.do(self.old_data().convert())
        self.frontend(migrations=())
        self.advance(3600)
        self.assertEqual(self.version(), version)

    def test_data_of_a_later_release_is_left_alone(self):
        self.do(self.cloud().migrations.advance(DataVersion(begun=DATA_VERSION + 1)))
        self.failureResultOf(Deferred.fromCoroutine(self.old_data().convert()), DataTooNew)
        self.assertEqual(self.keys(), [])

    def test_a_copy_is_converted_only_for_the_restored_owner(self):
        self.add_users("ann", "bob")
        self.do(self.old_data().convert_copy("bob"))
        self.assertEqual(self.keys(), ["a cloud", "a bob"])


class WaitingTableTests(CloudCase):
    def setUp(self):
        super().setUp()
        self.waiting = WaitingTable(self.clock, self.table, lambda: self.handle("", "prepare"))

    def put(self, **options):
        return Deferred.fromCoroutine(self.waiting.put(b"row", b"col", b"value", **options))

    def test_requests_wait_for_one_preparation(self):
        self.outcomes["prepare"] = [preparing := Deferred()]
        first, second = self.put(), self.put()
        self.assertIsNone(self.do(self.table.get(b"row", b"col")))
        preparing.callback(None)
        self.assertLess(self.successResultOf(first), self.successResultOf(second))
        self.assertEqual(self.waiting.put, self.table.put)
        self.assertEqual((self.keys(), self.clock.getDelayedCalls()), (["prepare"], []))

    def test_a_request_ends_at_its_deadline_and_the_preparation_goes_on(self):
        self.outcomes["prepare"] = [preparing := Deferred()]
        request = self.put(deadline_s=2)
        self.advance(2)
        self.failureResultOf(request, Unavailable)
        preparing.callback(None)
        self.assertIsNone(self.do(self.waiting.get(b"row", b"col")))
        self.assertEqual(self.keys(), ["prepare"])

    def test_the_next_request_repeats_a_failed_preparation(self):
        self.outcomes["prepare"] = [Unavailable("down")]
        self.failureResultOf(self.put(), Unavailable)
        self.successResultOf(self.put())

    def test_the_first_request_of_a_server_converts_the_data(self):
        table = converted(self.environment, Cluster(), self.table)
        self.assertFalse(self.do(is_converted(self.table)))
        self.do(table.get(b"row", b"col"))
        self.assertTrue(self.do(is_converted(self.table)))

    def test_a_server_is_not_ready_while_it_converts_the_data(self):
        table = converted(self.environment, Cluster(), self.table)
        guard = DataGuard(self.clock, self.cloud().migrations, self.fail, table)
        reasons = []
        self.table.is_row_unavailable = lambda _: reasons.append(guard.readiness_error())
        self.do(table.get(b"row", b"col"))
        changes = [reason for reason, _ in groupby(reasons)]
        self.assertEqual(changes, ["", "the data of an earlier release is being converted", ""])

    def test_a_failed_store_is_served_and_converted_when_it_works_again(self):
        def fail(_row):
            raise StorageFailed("DISK", "a disk has failed")

        table = converted(self.environment, Cluster(), self.table)
        self.table.is_row_unavailable = lambda row: row == MIGRATIONS_ROW.row() and fail(row)
        self.assertIsNone(self.do(table.get(b"row", b"col")))
        self.table.is_row_unavailable = lambda _: False
        self.do(table.get(b"row", b"col"))
        self.assertTrue(self.do(is_converted(self.table)))

    def test_a_request_that_has_waited_can_cancel_another(self):
        self.outcomes["prepare"] = [preparing := Deferred()]
        first, second = self.put(), self.put()
        first.addCallback(lambda _: second.cancel())
        preparing.callback(None)
        self.successResultOf(first)
        self.failureResultOf(second, CancelledError)
