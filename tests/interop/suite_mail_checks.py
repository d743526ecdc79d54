"""Runs `isolated_mail_checks` in namespaces with only a loopback interface and with their own mounts."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.processes.cluster import program_environment

UNSHARE = ["unshare", "--map-root-user", "--net", "--mount"]
_SCRIPT = """
ip link set lo up && mount --bind resolv.conf /etc/resolv.conf && mount --bind hosts /etc/hosts &&
exec "$0" -m twisted.trial "$1"
"""


class MailCheckTests(SynchronousTestCase):
    def run_isolated(self, case, *programs, hosts=""):
        for program in ("unshare", "ip", *programs):
            if not shutil.which(program):
                self.skipTest(f"{program} is not installed")
        if subprocess.run([*UNSHARE, "true"], capture_output=True, check=False).returncode:
            self.skipTest("this user cannot create namespaces")
        directory = Path(self.mktemp())
        directory.mkdir()
        (directory / "resolv.conf").write_text("nameserver 127.0.0.1\nsearch office.org\n")
        (directory / "hosts").write_text(f"127.0.0.1 localhost\n{hosts}\n")
        name = f"tests.interop.isolated_mail_checks.{case}"
        done = subprocess.run(
            [*UNSHARE, "sh", "-c", _SCRIPT, sys.executable, name],
            cwd=directory,
            env=program_environment(),
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertNotIn("skips=", done.stdout)

    def test_rspamd_with_its_stock_scores(self):
        self.run_isolated("StockRspamdTests", "rspamd")

    def test_rspamd_receives_forwarded_mail(self):
        self.run_isolated("ForwardingTests", "rspamd")

    def test_cloud_with_hosts_file_and_search_domain(self):
        self.run_isolated("SystemNamesTests", hosts="127.0.1.1 cloud.example.org")

    def test_mta_sts(self):
        self.run_isolated("MtaStsTests", "mta-sts-query")
