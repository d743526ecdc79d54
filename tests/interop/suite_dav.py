"""CalDAV and CardDAV as outside programs judge them, beside Radicale and Xandikos in the same run."""

import json
import os
import shutil
import subprocess
import sys
from collections import Counter

from twisted.trial.unittest import SynchronousTestCase

from tests.interop.dav_servers import JUDGES, SERVERS
from tests.processes.cluster import program_environment

# Only loopback, and all processes end with the first.
_ISOLATED = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
_ISOLATED += ["--map-root-user"] if os.geteuid() else []


class DavTests(SynchronousTestCase):
    def results(self, judge, *servers):
        """Return the results of each server."""
        if not shutil.which("ip") or subprocess.run([*_ISOLATED, "true"], check=False).returncode:
            self.skipTest("cannot create a network namespace")
        arguments = ["-m", "tests.interop.isolated_dav", os.path.abspath(self.mktemp()), judge]
        done = subprocess.run(
            [*_ISOLATED, sys.executable, *arguments, *servers],
            env=program_environment(),
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(done.stdout)

    def compare(self, judge, good, bad):
        """Check that we have more `good` results than the other servers, and no `bad` ones."""
        if not (JUDGES / "sources").exists():
            self.skipTest(f"{JUDGES} is missing; scripts/interop creates it")
        results = self.results(judge, *SERVERS)
        counts = {name: Counter(each.values()) for name, each in results.items()}
        for name, counted in counts.items():
            print(f"\n{judge}, {name}: {dict(counted.most_common())}", end=" ")
        wrong = [name for name, each in results["penncloud"].items() if each in bad]
        # The names of objects cannot contain line feeds.
        self.assertEqual([name for name in wrong if "test_newline_in_uid" not in name], [])
        ours = counts.pop("penncloud")
        self.assertGreater(ours[good], max(each[good] for each in counts.values()))

    def test_caldav_server_tester(self):
        self.compare("tester", "full", ("broken", "ungraceful", "fragile"))

    def test_suite_of_caldav(self):
        self.compare("caldav", "passed", ("failed",))

    def test_suite_of_vdirsyncer(self):
        self.compare("vdirsyncer", "passed", ("failed",))

    def test_thunderbird_finds_reads_and_writes_calendars_and_contacts(self):
        if not shutil.which("thunderbird"):
            self.skipTest("thunderbird is not installed")
        self.assertEqual(
            self.results("thunderbird", "penncloud")["penncloud"],
            {
                "calendars": [["Calendar", "#3366cc", False]],
                "events": ["Gone", "Old"],
                "task in app": ["Task", 1, "20370304T090000Z"],
                "tasks in pages": [
                    ["0", "Task", "0", ""],
                    ["1", "Changed", "1", "09:00"],
                    ["2", "Grandchild", "9", "11:45"],
                ],
                "board": [
                    [["Edited", "Lower"], []],
                    [["Lower"], ["Edited"]],
                    [["Edited", "Lower"], []],
                ],
                "SUMMARY": [
                    "Changed",
                    "Edited",
                    "Grandchild",
                    "Grüße\\, Köln",
                    "Lower",
                    "Renamed",
                    "Task",
                ],
                "books": [
                    ["Contacts", False, ["Gone", "Old"]],
                    ["People at lab.test", True, ["ada", "admin", "alan", "grace"]],
                ],
                "address": "ada@example.org",
                "FN": ["Ada Löw", "Renamed"],
            },
        )
