"""The ETag of a root with shares, and what purging a folder costs at two sizes."""

from twisted.internet.defer import Deferred

from penncloud.services.base.migrations import DataVersion
from penncloud.services.base.records import RowCache
from penncloud.services.files.home.searches import find_id_prefix
from penncloud.services.files.tree.cells import FEW_MOUNTS, MOUNTS, entry_column
from penncloud.services.files.tree.entries import ROOT, Item, NoSuchEntry
from penncloud.services.files.tree.paths import UPLOAD
from penncloud.store.table import DeleteCell, InvalidRequest
from tests.harness.clouds import cloud_on
from tests.harness.costs import count_reads
from tests.harness.memory_table import SCANS, WRITES
from tests.services.files.case import ROW, FilesCase


class RootEtagTests(FilesCase):
    """`ann` shares folders with `bob`."""

    def setUp(self):
        super().setUp()
        self.cloud = self.world.cloud
        for name in ("ann", "bob", "carl"):
            self.run_now(self.cloud.accounts.create(name, "a good password"))
        self.run_now(self.cloud.groups.create("team"))
        self.run_now(self.cloud.groups.add("team", "bob"))
        self.shares = self.world.files.shares("ann")
        self.bob = self.world.files.home("bob")
        self.top = self.run_now(self.home.create_folder(ROOT, "top"))
        self.shared = []
        self.share(4)

    def share(self, count):
        """Share more folders, every second one through the group."""
        for number in range(len(self.shared), len(self.shared) + count):
            folder = self.run_now(self.home.create_folder(self.top.id, str(number)))
            name = "team" if number % 2 else "bob"
            self.run_now(self.shares.share(folder, name, can_edit=False, is_group=name == "team"))
            self.shared.append(folder)

    def etag(self):
        """Return the ETag of bob's root. A server that has not read it before must give the same."""
        [etag] = {self.run_now(self.bob.root()).etag for _ in range(3)}
        other = cloud_on(self.world.table, self.world.environment).files.home("bob")
        self.assertEqual(etag, self.run_now(other.root()).etag)
        return etag

    def test_changes_of_contents_and_rights_change_it(self):
        first, second, third, _ = self.shared
        # Revoking a grant leaves the mount, as a server does that fails in between.
        changes = [
            lambda: self.home.create_file(first.id, "f", b"1"),
            lambda: self.home.create_file(second.id, "f", b"1"),
            lambda: self.shares.share(first, "bob", can_edit=True),
            lambda: self.cloud.accounts.set_enabled("ann", False),
            lambda: self.cloud.accounts.set_enabled("ann", True),
            lambda: self.cloud.grants.revoke("files", "ann", third.id, "bob"),
            lambda: self.cloud.grants.revoke("files", "ann", second.id, "team"),
            lambda: self.cloud.groups.remove("team", "bob"),
            lambda: self.home.delete([Item(ROOT, "top")]),
        ]
        for number, change in enumerate(changes):
            before = self.etag()
            self.run_now(change())
            self.assertNotEqual(self.etag(), before, number)

    def test_changes_that_bob_cannot_see_leave_it(self):
        first = self.shared[0]
        self.run_now(self.shares.share(first, "carl", can_edit=True))
        self.run_now(self.cloud.grants.revoke("files", "ann", first.id, "bob"))
        before = self.etag()
        self.run_now(self.home.create_file(self.top.id, "f", b"1"))
        self.run_now(self.home.create_file(first.id, "f", b"1"))
        self.assertEqual(self.etag(), before)

    def test_many_items_have_the_rights_of_single_ones(self):
        grants, items = self.cloud.grants, ["a", "b", "c", "d"]
        for owner in ("ann", "team"):
            self.run_now(grants.give("files", owner, "a", "carl", can_edit=True))
        self.run_now(grants.give("files", "ann", "b", "team", can_edit=False))
        for owner in ("ann", "team", "nobody"):
            for user in ("ann", "bob", "carl"):
                singly = {
                    (owner, i): self.run_now(grants.right("files", owner, i, user)) for i in items
                }
                found = self.run_now(grants.accesses("files", {owner: items}, user))
                self.assertEqual({key: each.right for key, each in found.items()}, singly)


class ManyOwnersEtagTests(RootEtagTests):
    """The same with so many mounts that they are cached, and without notifications of the store."""

    def setUp(self):
        super().setUp()
        self.world.table.is_silent = True
        for number in range(FEW_MOUNTS):
            self.run_now(self.cloud.accounts.create(name := f"aa{number}", "a good password"))
            folder = self.run_now(self.world.files.home(name).create_folder(ROOT, name))
            self.run_now(self.world.files.shares(name).share(folder, "bob", can_edit=False))

    def test_own_upload_does_not_read_the_mounts_again(self):
        def cells():
            self.etag()
            self.run_now(self.bob.create_file(ROOT, "f", b"", overwrite=True))
            reads = count_reads(self.world.table, b"")
            self.run_now(self.bob.root())
            return reads["cells"]

        few = cells()
        self.share(30)
        self.assertEqual(cells(), few)

    def test_mounts_of_the_previous_release_are_seen(self):
        latest = self.cloud.migrations.latest
        self.run_now(self.cloud.migrations.advance(DataVersion(*[latest - 1] * 3)))
        etags = {self.etag() for _ in range(3)}
        self.run_now(self.bob.own.writable_row().delete(MOUNTS[self.shared[0].id]))
        self.assertNotIn(self.etag(), etags)
        sharers = self.run_now(self.bob.places.sharers())
        self.assertNotIn(self.shared[0].id, [x for each in sharers for x in each.ids])

    def test_further_lookups_by_id_ask_only_the_last_owner(self):
        files = [self.run_now(self.home.create_file(self.shared[0].id, x, b"")) for x in "ab"]
        self.run_now(find_id_prefix(self.bob, files[0].id[:15]))
        reads = count_reads(self.world.table, b"files/aa")
        self.assertEqual(self.run_now(find_id_prefix(self.bob, files[1].id[:15]))[1].name, "b")
        self.assertEqual(reads["requests"], 0)


class ReadAheadTests(FilesCase):
    def test_cache_keeps_nothing_that_was_read_before_its_stamps(self):
        cache = RowCache("test", self.world.table, 10_000, self.world.environment.now)
        ahead = self.world.files.for_request().home("ann")
        self.run_now(cache.get("f", lambda: self.home.find(ROOT, "f")))
        self.run_now(ahead.own.read_ahead(["f"], UPLOAD))
        file = self.run_now(self.home.create_file(ROOT, "f", b"1"))
        self.assertEqual(self.run_now(cache.get("f", lambda: ahead.find(ROOT, "f"))), file)

    def test_right_that_ends_during_an_upload_is_noticed(self):
        cloud = self.world.cloud
        for name in ("ann", "bob"):
            self.run_now(cloud.accounts.create(name, "a good password"))
        folder = self.run_now(self.home.create_folder(ROOT, "a"))
        self.run_now(self.world.files.shares("ann").share(folder, "bob", can_edit=True))
        bob = self.world.files.for_request().home("bob")
        seen = self.run_now(bob.lookup(["a"]))
        self.run_now(bob.own.read_ahead(["f"], UPLOAD, seen.id))
        upload = self.run_now(bob.upload(seen.id, "f"))
        self.run_now(cloud.grants.revoke("files", "ann", folder.id, "bob"))
        self.fails(upload.finish(), NoSuchEntry)


class PurgeTests(FilesCase):
    def purge(self, files, folders):
        """Purge a folder with so many entries. Return over how many deleted cells the scans have stepped."""
        top = self.run_now(self.home.create_folder(ROOT, "top"))
        for number in range(files):
            self.run_now(self.home.create_file(top.id, f"file {number}", b"1"))
        for number in range(folders):
            folder = self.run_now(self.home.create_folder(top.id, f"folder {number}"))
            self.run_now(self.home.create_file(folder.id, "file", b"1"))
        self.run_now(self.home.delete([Item(ROOT, "top")]))
        self.run_now(self.home.trash.empty())
        deleted, stepped = set(), []

        def record(write):
            deleted.update(each.col for each in write.operations if isinstance(each, DeleteCell))

        def count(scan, page):
            end = page.cells[-1].col if page.more else scan.stop
            stepped.extend(column for column in deleted if scan.col <= column < end)

        hooks = self.world.table.before(WRITES, record), self.world.table.after(SCANS, count)
        self.assertTrue(self.run_now(self.home.trash.delete_detached()))
        for hook in hooks:
            hook.stop()
        columns = self.world.table.columns(ROW)
        self.assertFalse(
            [c for c in columns if c.startswith((b"e/", b"n/", b"size/", b"detached"))]
        )
        self.assertEqual(self.run_now(self.home.space.usage()).total, 0)
        return len(stepped)

    def test_files(self):
        for count in (100, 400):
            self.assertLessEqual(self.purge(count, 0), 2)

    def test_folders(self):
        for count in (50, 200):
            self.assertLessEqual(self.purge(0, count), 2 * (count + 1))


class RememberedColumnTests(FilesCase):
    def test_an_overlong_folder_id_is_not_kept_in_memory(self):
        entry_column.cache_clear()
        search = self.home.own.free_name("x" * 1_000_000, "copy")
        self.failureResultOf(Deferred.fromCoroutine(search), InvalidRequest)
        self.assertEqual(entry_column.cache_info().currsize, 0)
