"""`backup --remove` and `--purge` free space, and keep the last good copy of a damaged item."""

import contextlib
import io

from penncloud.cli._main import run
from tests.services.backups.case import TargetTestCase


class RemovalTests(TargetTestCase):
    def command(self, *words):
        self.repository.close()
        output = io.StringIO()
        with contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
            return run(["backup", str(self.directory), *words]), output.getvalue()

    def save_before_and_after_deleting(self, count):
        for number in range(50):
            self.put(b"row%d" % number, b"col", self.environment.entropy(10_000))
        first = self.save()
        for number in range(count):
            self.run_now(self.table.delete(b"row%d" % number, b"col"))
        self.put(b"row", b"col", b"")
        self.save()
        return first.name

    def test_removal_shrinks_the_target(self):
        self.assertEqual(self.command("--remove", self.save_before_and_after_deleting(40))[0], 0)
        self.assertLess(self.target_bytes(), 125_000)

    def test_repeating_an_interrupted_removal_frees_the_space(self):
        name = self.save_before_and_after_deleting(40)
        self.repository.remove(name)
        code, output = self.command("--remove", name)
        self.assertEqual(code, 1, output)
        self.assertLess(self.target_bytes(), 125_000)

    def test_purge_also_erases_a_small_rest(self):
        self.command("--remove", self.save_before_and_after_deleting(2))
        self.assertGreater(self.target_bytes(), 500_000)
        self.assertEqual(self.command("--purge")[0], 0)
        self.assertLess(self.target_bytes(), 490_000)
        self.assertEqual(self.command("--verify")[0], 0)

    def test_last_good_copy_is_not_removed(self):
        self.put(b"row", b"col", b"old")
        first = self.save()
        self.put(b"row", b"col", b"new")
        self.table.damage(b"row", b"col")
        self.save()
        code, output = self.command("--remove", first.name)
        self.assertEqual((code, len(self.repository.names())), (1, 2))
        self.assertIn("last good copy", output)
