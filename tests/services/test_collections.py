"""Tests of the store of calendars and address books."""

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.declarations import Feature
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.records import BYTES, RowKind
from penncloud.services.collections.cells import COLLECTION_CELLS
from penncloud.services.collections.collections import (
    DEFAULT,
    MAX_OBJECT_BYTES,
    TOMBSTONE_DAYS,
    Delete,
    ObjectTooLarge,
    Put,
    UidTaken,
    UnknownToken,
    batches,
)
from penncloud.services.collections.store import Collections
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.store.table import Conflict
from tests.harness.costs import CountingTable
from tests.services.leaving_world import PASSWORD, LeavingWorld

# The table of tests accepts only declared rows.
ROWS = RowKind("chat/{owner}", "Things.", includes=[COLLECTION_CELLS], is_counted=True)


class Things(Feature):
    name = "things"
    rows = (ROWS,)


async def listed(iterator):
    return [each async for each in iterator]


class CollectionTests(SynchronousTestCase):
    def setUp(self):
        self.world = LeavingWorld(CountingTable())
        self.do, self.cloud = self.world.run, self.world.cloud
        cloud, cleanup = self.cloud, JobKind("things", "Cleans up.")
        cloud.features.append(Things(cloud.table))
        self.do(cloud.accounts.create("ann", PASSWORD))
        self.store = Collections(
            cloud.table,
            cloud.environment,
            cloud.quotas,
            cloud.jobs,
            "things",
            ROWS,
            cleanup,
            "Mine",
        )

    def get(self, name=DEFAULT):
        return self.do(self.store.get("ann", name))

    def change(self, *changes, name=DEFAULT):
        return self.do(self.store.change(self.get(name), changes))

    def since(self, token, limit=100):
        changes = self.do(self.store.contents(self.get()).changes(token, limit))
        return [(each.name, bool(each.etag)) for each in changes.entries], changes.token

    def used(self):
        return self.do(self.cloud.quotas.usage("ann")).parts["things"]

    def test_replacing_an_object_replaces_its_uid_index_and_size(self):
        self.change(Put("a", "1", b"first\nline", {"k1": b"x"}))
        collection = self.change(Put("a", "2", b"second", {"k2": b"y"}, {"tag": "t"}))
        (found,) = self.do(self.store.contents(collection).objects(["a", "b"]))
        self.assertEqual((found.uid, found.data, found.notes), ("2", b"second", {"tag": "t"}))
        self.assertEqual(self.do(self.store.contents(collection).names_of(["1", "2"])), {"2": "a"})
        self.assertEqual(
            self.do(listed(self.store.contents(collection).index(BYTES, "k", "l"))),
            [("k2", "a", b"y")],
        )
        self.assertEqual((collection.count, self.used()), (1, 6))

    def test_a_uid_is_unique_and_moves_with_its_object(self):
        self.change(Put("a", "1", b"x"))
        self.assertEqual(self.assertRaises(UidTaken, self.change, Put("b", "1", b"y")).name, "a")
        collection = self.change(Put("b", "1", b"y"), Delete("a"))
        self.assertEqual(self.do(self.store.contents(collection).names_of(["1"])), {"1": "b"})

    def test_a_change_fails_if_another_came_after_the_read(self):
        stale = self.get()
        self.change(Put("a", "1", b"x"))
        self.assertRaises(Conflict, self.do, self.store.change(stale, [Put("b", "2", b"y")]))

    def test_limits(self):
        self.assertRaises(ObjectTooLarge, self.change, Put("a", "1", bytes(MAX_OBJECT_BYTES + 1)))
        self.change(Put("a", "1", bytes(MAX_OBJECT_BYTES)))
        self.do(self.cloud.accounts.set_quota("ann", 10))
        self.assertRaises(QuotaExceeded, self.change, Put("b", "2", b"y"))
        self.change(Put("a", "1", bytes(100)))

    def test_tokens_give_each_change_once(self):
        _, empty = self.since("")
        self.change(Put("a", "1", b"x"), Put("b", "2", b"x"))
        names, token = self.since(empty)
        self.assertEqual(names, [("a", True), ("b", True)])
        self.change(Delete("a"), Put("c", "3", b"x"))
        self.assertEqual(self.since(token)[0], [("a", False), ("c", True)])
        self.assertEqual(self.since("")[0], [("b", True), ("c", True)])
        collection, table = self.get(), self.world.table
        before = table.cost["requests"]
        self.assertFalse(
            self.do(self.store.contents(collection).changes(collection.token, 10)).entries
        )
        self.assertEqual(table.cost["requests"], before)

    def test_old_tokens_are_refused_but_a_first_sync_continues_in_pages(self):
        token = self.change(Put("a", "1", b"x"), Put("b", "2", b"x"), Put("c", "3", b"x")).token
        self.change(Delete("c"))
        self.world.clock.advance(TOMBSTONE_DAYS * 24 * 3600 + 1)
        self.assertIsNone(self.do(self.store.clean_up("ann")))
        self.assertRaises(UnknownToken, self.since, token)
        first, token = self.since("", limit=1)
        second, token = self.since(token, limit=1)
        self.assertEqual((first + second, token), ([("a", True), ("b", True)], self.get().token))
        self.do(self.store.invalidate_tokens("ann"))
        self.assertRaises(UnknownToken, self.since, token)

    def test_cleanup_reads_the_log_once_and_still_forgets_later_deletions(self):
        def cells_of_second_cleanup(names):
            self.change(*(Put(f"{each}", f"{each}", b"x") for each in names))
            self.do(self.store.clean_up("ann"))
            self.world.table.cost.clear()
            self.do(self.store.clean_up("ann"))
            return self.world.table.cost["cells"]

        self.assertEqual(cells_of_second_cleanup(range(3)), cells_of_second_cleanup(range(3, 30)))
        token = self.get().token
        self.change(Delete("1"))
        self.change(Put("a", "a", b"x"))
        self.assertIsNotNone(self.do(self.store.clean_up("ann")))
        self.world.clock.advance(TOMBSTONE_DAYS * 24 * 3600 + 1)
        self.assertIsNone(self.do(self.store.clean_up("ann")))
        self.assertRaises(UnknownToken, self.since, token)

    def test_a_new_collection_has_nothing_of_a_deleted_one_with_its_name(self):
        self.do(self.store.create("ann", "work", title="Work"))
        for batch in batches(Put(f"{x}", f"{x}", b"x", {"k": b""}) for x in range(200)):
            old = self.change(*batch, name="work")
        self.do(self.store.delete(old))
        new = self.do(self.store.create("ann", "work"))
        self.assertEqual((old.count, self.used()), (200, 0))
        self.assertEqual(self.do(listed(self.store.contents(new).entries())), [])
        self.do(self.store.clean_up("ann"))
        cells = self.do(self.world.table.scan(ROWS.row("ann"))).cells
        self.assertEqual([cell.col for cell in cells], [b"collection/work", b"used"])
