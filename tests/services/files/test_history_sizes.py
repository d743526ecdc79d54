"""The sizes of versions and trash are right, and cost the same however many there are."""

import contextlib
from random import Random

from penncloud.services.files.history.trash import Trash
from penncloud.services.files.history.versions import GUARDED_S
from penncloud.services.files.tree.entries import ROOT, FilesError, Item
from penncloud.services.identity.quotas import QuotaExceeded
from tests.harness.clouds import cloud_on
from tests.harness.costs import count_reads
from tests.harness.jobs import count_jumps_as_time
from tests.services.files.case import ROW, FilesCase


class HistorySizeTests(FilesCase):
    """`other` is the same home at another server."""

    def setUp(self):
        super().setUp()
        self.run_now(self.world.cloud.accounts.create("ann", "correct horse"))
        self.other, self.count = self.at_new_server(), 0

    def at_new_server(self):
        cloud = cloud_on(self.world.table, self.world.environment)
        count_jumps_as_time(cloud.jobs, self.world.table, self.world.environment)
        return cloud.files.home("ann")

    def add(self):
        """Add a version and a deleted file with ten bytes each."""
        self.count += 1
        for content in (b"a" * 10, b"b" * 10):
            self.run_now(self.other.create_file(ROOT, str(self.count), content, overwrite=True))
        self.run_now(self.other.delete([Item(ROOT, str(self.count))]))
        self.world.time += 1

    def set_quota(self, size_bytes):
        self.run_now(self.world.cloud.accounts.set_quota("ann", size_bytes))

    def check_costs(self, request, pause_s=0):
        """Compare a request in a full account, which has changed since the last such request."""
        reads, costs = count_reads(self.world.table, ROW), []
        for added in (20, 1, 180, 1):
            self.set_quota(0)
            self.world.time += 3600 * (added > 1)
            for _ in range(added):
                self.add()
            self.world.time += pause_s * (added > 1)
            self.set_quota(self.run_now(self.other.space.usage()).total)
            reads.clear()
            request()
            costs.append(dict(reads))
        self.assertEqual(costs[1], costs[3])

    def test_cost_of_the_sizes(self):
        def show():
            use = self.run_now(self.home.space.use())
            self.assertEqual((use.versions, use.trash), (10 * self.count,) * 2)

        self.check_costs(show)

    def test_cost_of_a_refused_upload(self):
        self.check_costs(
            lambda: self.fails(self.world.upload(ROOT, "a", bytes(9999)), QuotaExceeded)
        )

    def test_cost_of_an_upload_that_deletes_a_version(self):
        self.check_costs(
            lambda: self.run_now(self.world.upload(ROOT, f"a{self.count}", bytes(9))), GUARDED_S
        )

    def test_versions_that_another_server_has_deleted_make_no_room(self):
        for _ in range(3):
            self.add()
        self.world.time += GUARDED_S
        self.set_quota(60)
        for number, home in enumerate((self.home, self.other, self.other)):
            self.run_now(home.create_file(ROOT, f"a{number}", bytes(10)))
        self.fails(self.home.space.check(10), QuotaExceeded)

    def test_sizes_follow_random_changes(self):
        self.run_now(self.compare_after_random_changes())

    async def compare_after_random_changes(self):
        chance, home, trash_ids = Random(1), self.other, []
        folders = ROOT, self.run_now(home.create_folder(ROOT, "folder")).id
        for step in range(600):
            self.world.time += chance.choice((0, 0, 1, 100))
            item = Item(chance.choice(folders), chance.choice("abc"))
            with contextlib.suppress(FilesError):
                match chance.choice("uuuuuuddmrev"):
                    case "u":
                        content = bytes(chance.randrange(3))
                        await home.create_file(item.folder, item.name, content, overwrite=True)
                    case "d":
                        trash_ids += (await home.delete([item])).trash_ids
                    case "m":
                        await home.move([item], chance.choice(folders), overwrite=True)
                    case "r" if trash_ids:
                        await home.restore(trash_ids.pop())
                    case "e":
                        await Trash(self.world.files.as_owner("ann")).empty()
                    case "v":
                        await home.space.delete_all_versions()
            if chance.random() < 0.25:
                uses = (self.run_now(x.space.use()) for x in (self.home, self.at_new_server()))
                self.assertEqual(*uses, step)
