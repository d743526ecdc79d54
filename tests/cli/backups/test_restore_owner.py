"""What `penncloud restore --user` says about a folder that the backup lacks."""

import contextlib
import io
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._main import run
from penncloud.services.backups.storage.create import create_backup
from penncloud.services.backups.storage.repository import Repository
from penncloud.services.cloud import DECLARATIONS
from tests.harness.memory_connector import MemoryConnector
from tests.services.backups.test_backups import MemorySnapshot
from tests.services.leaving_world import LeavingWorld


class FolderTests(SynchronousTestCase):
    def test_a_path_without_the_team_folder_gets_a_hint(self):
        world, target = LeavingWorld(), self.mktemp()
        connector = MemoryConnector(world.cloud, finish=world.run)

        def command(code, *words):
            with contextlib.redirect_stdout(io.StringIO()) as output:
                self.assertEqual(run([*words, "--coordinators=127.0.0.1:1"], connector), code)
            return output.getvalue()

        command(0, "group", "create", "lab")
        command(0, "group", "set", "lab", "--folder")
        with contextlib.closing(Repository(Path(target))) as repository:
            repository.open_to_write()
            saved = MemorySnapshot(world.table, 3), repository, world.environment
            world.run(create_backup(*saved, "c", lambda _: None, features=DECLARATIONS))
        restore = "restore", target, "--user=lab"
        self.assertIn("begin with “lab/”", command(1, *restore, "--folder=Plans"))
        self.assertNotIn("begin with", command(1, *restore, "--folder=lab/Plans"))
