"""No command or server imports from the directory in which it is started."""

import contextlib
import subprocess
import sys
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.children.commands import child_environment, python_command
from tests.processes.cluster import ROOT, WITHOUT_REPLICAS, RunningCluster, program_environment
from tests.tiers import second_tier


class WorkingDirectoryTests(SynchronousTestCase):
    @second_tier
    def test_stray_modules_are_not_executed(self):
        here = Path(self.mktemp()).absolute()
        old = RunningCluster(str(here), [*WITHOUT_REPLICAS, "--http=1", "--set=http.workers=1"])
        new = RunningCluster(self.mktemp())
        for each in (old, new):
            self.addCleanup(each.kill_all)
        # The data directory is the working directory of the servers.
        old.layout.create()
        for name in ("dns", "jinja2", "msgspec"):
            (here / f"{name}.py").write_text(f"open({str(here / 'executed')!r}, 'w')")
        old.start()
        backup = str(Path(self.mktemp()).absolute())
        old.penncloud("backup", backup)
        old.stop()
        command = [Path(sys.executable).with_name("penncloud"), "restore", backup]
        done = subprocess.run(
            [*command, f"--data={new.layout.root}"],
            cwd=here,
            env=program_environment(),
            capture_output=True,
            check=False,
        )
        self.assertFalse((here / "executed").exists())
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_a_child_ignores_its_directory_also_with_an_empty_entry_in_the_path(self):
        (here := Path(self.mktemp()).absolute()).mkdir()
        (here / "this.py").write_text("print('stray')")
        with contextlib.chdir(here):
            environment = child_environment({"PYTHONPATH": ":/nowhere"})
            output = subprocess.check_output(python_command("this"), env=environment)
        self.assertIn(b"The Zen of Python", output)

    def test_no_code_starts_a_module_without_python_command(self):
        sources = (ROOT / "penncloud").rglob("*.py")
        self.assertEqual([each for each in sources if '"-m"' in each.read_text("utf-8")], [])
