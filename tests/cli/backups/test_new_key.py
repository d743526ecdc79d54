"""A new recovery key for the same target, and what commands find out about earlier backups."""

import json
import os
from functools import partial
from pathlib import Path

from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._backup_target import read_key
from penncloud.cli._cloud import with_cloud
from penncloud.cli._progress import Progress
from penncloud.cli.backups import restore
from penncloud.cli.backups.restore import _adopt_plan
from penncloud.platform.errors import ConfigurationError
from penncloud.services.backups.plan.key_folders import key_folder, outer_target
from penncloud.services.backups.plan.plan import BadPlan
from penncloud.services.backups.storage.create import create_backup
from penncloud.services.backups.storage.planned import made_of
from penncloud.services.backups.storage.repository import Repository
from penncloud.services.cloud import DECLARATIONS
from tests.cli.backups.case import LocalCloudCase
from tests.services.backups.case import MemorySnapshot


class FolderTests(SynchronousTestCase):
    def test_the_folder_is_inside_the_target_and_never_nested(self):
        for target, folder in (
            ("/mnt/b?", "/mnt/b?/by-key/0123abcd"),
            ("s3://b", "s3://b/by-key/0123abcd"),
            ("s3://b/c?endpoint=http://h/x", "s3://b/c/by-key/0123abcd?endpoint=http://h/x"),
        ):
            self.assertEqual(key_folder(target, "0123abcd"), folder)
            self.assertEqual(key_folder(key_folder(target, "ffffffff"), "0123abcd"), folder)
            self.assertEqual(outer_target(folder), target)


class PlanCase(LocalCloudCase):
    def setUp(self):
        super().setUp()
        self.old, self.new = self.mktemp(), self.mktemp()
        self.plan("set", self.target, "--key-file", self.old)
        self.first = self.back_up(self.old)

    def status(self):
        return json.loads(self.plan("show", "--json")[0])

    def back_up(self, key_file):
        """Make and record a backup where the plan says, and return its name."""
        cloud, wait = self.world.cloud, self.successResultOf
        stored, _ = wait(cloud.backup_plans.read())
        repository = Repository(Path(stored.plan.target), read_key(key_file))
        repository.open_to_write()
        saved = MemorySnapshot(cloud.table, 1), repository, cloud.environment
        manifest = wait(create_backup(*saved, "c", len, features=DECLARATIONS))
        repository.close()
        wait(cloud.backup_plans.record_backup(made_of(repository, manifest), stored))
        self.world.clock.advance(60)
        return manifest.name


class StartOverTests(PlanCase):
    def test_it_needs_a_target_that_was_found_empty(self):
        self.assertRaisesRegex(BadPlan, "empty", self.plan, "start-over")
        plans = self.world.cloud.backup_plans
        stored, _ = self.successResultOf(plans.read())
        self.successResultOf(plans.record_emptiness(stored, is_empty=True))
        self.plan("start-over")
        self.assertEqual((self.status()["backups"], self.status()["latest"]), ([], None))


class NewKeyTests(PlanCase):
    def replace_key(self):
        return self.plan("set", self.target, "--new-key", "--key-file", self.new)

    def verified(self, key_file):
        output = self.run_command("backup", self.target, "--key-file", key_file, "--verify")
        return [line.partition(":")[0] for line in output.splitlines()]

    def test_each_key_opens_its_backups_under_the_same_target(self):
        _, errors = self.replace_key()
        old = read_key(self.old)
        self.assertIn(f"show-key {old.id}", errors)
        self.assertEqual(self.plan("show-key", old.id)[0].strip(), old.text)
        second = self.back_up(self.new)
        self.assertEqual(
            [self.verified(self.old), self.verified(self.new)], [[self.first], [second]]
        )

    def test_the_old_key_does_not_silently_restore_an_old_backup(self):
        self.replace_key()
        second = self.back_up(self.new)
        with self.assertRaisesRegex(ConfigurationError, f"{second}.*--name {self.first}"):
            self.run_command("restore", self.target, "--key-file", self.old, "--replace")

    def test_later_changes_of_the_plan_keep_the_folder(self):
        self.replace_key()
        for options in (["--every=week"], ["--key-file", self.new]):
            self.plan("set", self.target, *options)
            folder = key_folder(self.target, read_key(self.new).id)
            self.assertEqual(self.status()["plan"]["target"], folder)

    def test_without_a_file_the_key_is_printed(self):
        output, _ = self.plan("set", self.target, "--new-key")
        self.assertIn(self.plan("show-key")[0].strip(), output)
        self.assertNotEqual(self.status()["key_id"], read_key(self.old).id)

    def test_mistakes_change_nothing(self):
        before = self.status()
        for pattern, options in (
            ("add --new-key", ["--key-file", self.new]),
            ("does not exist", ["--new-key", "--key-file", self.old]),
            ("outside of the backups", ["--new-key", "--key-file", f"{self.target}/key"]),
        ):
            self.assertRaisesRegex(
                ConfigurationError, pattern, self.plan, "set", self.target, *options
            )
        os.rename(self.target, self.mktemp())
        self.assertRaisesRegex(ConfigurationError, "mounted", self.replace_key)
        self.assertEqual(self.status(), before)
        self.assertFalse(os.path.exists(self.new))


class EarlierBackupTests(PlanCase):
    def test_a_restored_plan_lists_the_backups_in_its_target(self):
        second = self.back_up(self.old)
        cloud, wait = self.world.cloud, self.successResultOf
        repository = Repository(Path(self.target), read_key(self.old))
        manifest = replace(repository.latest(), plan=wait(cloud.backup_plans.read())[0])
        self.plan("remove", "--yes")
        self.world.table.rows().pop(b"backup/cluster")

        async def adopt(arguments, cloud):
            await _adopt_plan(arguments, cloud, repository, manifest, Progress())

        def run(arguments):
            return with_cloud(arguments, partial(adopt, arguments), needs_directory=True)

        self.patch(restore, "run_restore", run)
        self.run_command("restore", self.target, f"--data={self.layout.root}")
        self.assertEqual([each["name"] for each in self.status()["backups"]], [second, self.first])

    def test_the_shared_disk_is_found_without_another_backup(self):
        self.assertIn("same disk", " ".join(self.status()["advice"]))
