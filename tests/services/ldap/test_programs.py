"""OpenLDAP and Samba serve a real cloud, see `programs`."""

import shutil
import subprocess
import sys
from tempfile import TemporaryDirectory

from twisted.trial.unittest import SynchronousTestCase

from tests.processes.cluster import program_environment
from tests.tiers import second_tier

PHASE = "servers"
# Samba has fixed ports. The network has only loopback, and all processes end with the first.
_ISOLATED = ("unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc")


@second_tier
class ProgramTests(SynchronousTestCase):
    def check(self, program):
        for each in (program, "ldapmodify", "ip", "unshare"):
            if not shutil.which(each):
                self.skipTest(f"{each} is not installed")
        if subprocess.run([*_ISOLATED, "true"], capture_output=True, check=False).returncode:
            self.skipTest("network namespaces need root")
        with TemporaryDirectory() as folder:  # The paths of Samba's sockets have to be short.
            command = [*_ISOLATED, sys.executable, "-m", f"{__package__}.programs", program, folder]
            done = subprocess.run(
                command, env=program_environment(), capture_output=True, text=True, check=False
            )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_openldap(self):
        self.check("slapd")

    def test_active_directory_of_samba(self):
        self.check("samba")
