"""`penncloud recover` on real files. `tests.harness.simulation.test_decay` compares it with a model."""

import random
import subprocess
from contextlib import closing

from attrs import evolve
from prometheus_client import CollectorRegistry
from twisted.internet.defer import succeed

from penncloud.platform.disks.lockfile import DirectoryLock
from penncloud.platform.disks.real_disk import RealDisk
from penncloud.platform.stored import decode_json
from penncloud.services.base.blob_owners import BLOB_OWNER_ROWS
from penncloud.services.cloud import Cloud
from penncloud.services.damage.feature import DamageFeature
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.identity.accounts import Account
from penncloud.store.lsm.engine import Engine
from penncloud.store.lsm.entry import DeleteEffect, Entry, PutEffect
from penncloud.store.lsm.options import EngineOptions
from penncloud.store.lsm.salvage import Salvage
from tests.cli.backups.offline import DiskClock
from tests.cli.exporting.case import ExportCase, tree_of
from tests.harness.memory_table import MemoryTable
from tests.processes.ports import free_base_port, port_options


class RecoverTests(ExportCase):
    def setUp(self):
        super().setUp()
        self.note = self.upload("note", 20_000)
        self.back_up()
        self.root, self.clock = self.directory / "data", DiskClock()
        self.storage = self.root / "storage-1"
        self.environment = evolve(
            self.world.environment, reactor=self.clock, give_way=lambda: succeed(None)
        )
        self.connector.run = lambda command: self.clock.complete(command(self.environment))
        self.patch(subprocess, "run", lambda words, **_: subprocess.CompletedProcess(words, 0, ""))

    def create(self, layout="--single"):
        options = [layout, "--reopen=all", "--domain=example.org", *port_options(free_base_port())]
        self.command(0, "restore", self.backups, f"--data={self.root}", *options)

    def recover(self, code, *options):
        return self.command(code, "recover", f"--data={self.root}", *options)

    def cells(self):
        with closing(Salvage(RealDisk(str(self.storage), None))) as salvage:
            return {(cell.row, cell.col): cell.value for cell in salvage.cells()}

    def recovered_table(self):
        table = MemoryTable()
        for (row, column), value in self.cells().items():
            self.world.run(table.put(row, column, value))
        return table

    def is_disabled(self, name):
        return decode_json(self.cells()[b"user/" + name, b"account"], Account).disabled

    def write_to_log(self, effects):
        async def write():
            disk = RealDisk(str(self.storage), self.clock)
            options = EngineOptions(segment_bytes=65536)
            engine = Engine(disk, self.environment, options, CollectorRegistry())
            [found] = await engine.open()
            for version, effect in enumerate(effects, found.version + 1):
                await engine.append([Entry(1, version, 1, b"", 0, (effect,), b"")])
            await engine.close()
            await disk.close()

        self.clock.complete(write())

    def lose_a_write(self):
        """Write three cells to the log, and damage the second."""
        self.write_to_log(PutEffect(b"row", b"%d" % x, b"write %d" % x) for x in (1, 2, 3))
        self.damage(self.storage / "lsm/log", b"write 2")

    def test_damaged_index_loses_nothing(self):
        self.create()
        self.assertIn("are intact", self.recover(0))
        before = self.cells()
        self.damage(self.storage / "lsm/tables", b"PCTABLE1")
        output = self.recover(0)
        self.assertIn("Nothing was lost", output)
        self.assertIn(f"`penncloud up --detach --data {self.root}`", output)
        after = self.cells()
        self.assertEqual({row for (row, _), _ in before.items() ^ after.items()}, {b"audit"})
        self.command(0, "lsm", "verify", self.storage)

    def test_loss_is_named_and_needs_a_confirmation(self):
        self.create()
        self.damage(self.storage / "lsm/tables", self.note[5000:5020])
        before = tree_of(self.storage / "lsm")
        self.assertRegex(self.recover(0, "--dry-run"), "Incomplete: leavy: the file “.*note”")
        self.assertIn("add --yes", self.recover(2))
        self.assertEqual(tree_of(self.storage / "lsm"), before)
        self.assertIn("with the losses above", self.recover(0, "--yes"))
        self.assertIn("are intact", self.recover(0))

    def test_incomplete_file_is_named_with_its_path_also_by_the_recovered_cloud(self):
        home = self.world.cloud.files.home("leavy")
        folder = self.world.run(home.create_folder(ROOT, "Photos"))
        photo = random.Random(5).randbytes(20_000)
        upload = self.world.run(home.upload(folder.id, "a.jpg"))
        self.world.run(upload.write(photo))
        self.world.run(upload.finish())
        self.back_up()
        self.create()
        self.damage(self.storage / "lsm/tables", photo[5000:5020])
        self.assertIn("leavy: the file “Photos/a.jpg”", self.recover(0, "--yes"))
        table = self.recovered_table()
        cloud = Cloud(table, self.world.environment, self.world.cloud.cluster)
        self.world.run(cloud.feature(DamageFeature).job.run(""))
        [finding] = self.world.run(cloud.feature(DamageFeature).findings())
        self.assertEqual(finding.details, ("leavy: the file “Photos/a.jpg”",))
        news = self.world.run(cloud.notifications.news("leavy")).notifications
        self.assertIn("Damaged: the file “Photos/a.jpg”", [x.translated_title for x in news])

    def test_copy_that_has_lost_its_place_among_the_owners_outlasts_the_original(self):
        """The loss has no row of the copy's owner, so only `repair_after_loss` can see it."""
        run, home = self.world.run, self.world.cloud.files.home("leavy")
        photo = self.upload("a.jpg", 500_000)
        run(home.copy(Item(ROOT, "a.jpg"), ROOT, "copy.jpg"))
        [owners] = filter(BLOB_OWNER_ROWS.matches, self.world.table.rows())
        unrelated = [random.Random(number).randbytes(2000) for number in range(100)]
        for number, value in enumerate(unrelated):  # They fill whole blocks.
            run(self.world.table.put(b"row", b"%03d" % number, value))
        self.back_up()
        self.create()
        self.write_to_log(DeleteEffect(*each) for each in self.cells() if each[0] == owners)
        self.damage(self.storage / "lsm/tables", unrelated[50][100:120])
        self.assertNotIn("leavy", self.recover(0, "--yes"))
        cloud = Cloud(self.recovered_table(), self.world.environment, self.world.cloud.cluster)
        run(cloud.files.home("leavy").delete_forever(Item(ROOT, "a.jpg")))
        run(cloud.files.purge("leavy", is_urgent=True))
        self.world.cloud = cloud
        self.assertTrue(run(self.world.read("leavy", "copy.jpg")) == photo)

    def test_lost_write_closes_access(self):
        self.create()
        self.lose_a_write()
        output = self.recover(0, "--yes")
        self.assertRegex(output, r"One write .* may be lost(.|\n)*leavy: .*files.*mail")
        self.assertIn("[account:leavy]", output)
        self.assertTrue(self.is_disabled(b"leavy"))
        self.assertEqual([col for row, col in self.cells() if row == b"row"], [b"1", b"3"])

    def test_access_can_be_kept(self):
        self.create()
        self.lose_a_write()
        self.assertIn("matches nothing", self.recover(2, "--yes", "--reopen=account:nobody"))
        self.recover(0, "--yes", "--reopen=all")
        self.assertFalse(self.is_disabled(b"leavy"))

    def test_backup_of_another_cloud_is_refused(self):
        self.create()
        self.lose_a_write()
        self.assertIn("made from this data directory", self.recover(2, self.backups, "--yes"))

    def test_running_cloud_is_refused(self):
        self.create()
        self.addCleanup(DirectoryLock(str(self.storage)).release)
        self.assertIn("stop the cloud", self.recover(2))

    def test_other_clouds_are_refused(self):
        self.assertIn("no cloud in", self.recover(2))
        self.create("--no-single")
        self.assertIn("one storage server", self.recover(2))
