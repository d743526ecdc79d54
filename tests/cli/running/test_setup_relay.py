"""Setup installs coturn. `systemctl` and `apt-get` are scripts that log their arguments."""

import os
from contextlib import redirect_stdout
from io import StringIO
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli.running._setup_relay import install_coturn

INSTALLS = '[ "$1" != install ] || /bin/cp "$0" "${0%/*}/turnserver"'


class InstallTests(SynchronousTestCase):
    def setUp(self):
        self.bin = Path(self.mktemp()).absolute()
        self.bin.mkdir()
        self.log = self.bin / "log"
        self.log.touch()
        self.addCleanup(os.environ.update, PATH=os.environ["PATH"])
        os.environ["PATH"] = str(self.bin)

    def install(self, *, systemctl="", has_systemd=True):
        """Return the output."""
        for name, code in (("systemctl", systemctl), ("apt-get", INSTALLS)):
            (self.bin / name).write_text(f'#!/bin/sh\necho {name} "$1" >>"{self.log}"\n{code}\n')
            (self.bin / name).chmod(0o755)
        with redirect_stdout(StringIO()) as output:
            install_coturn(has_systemd=has_systemd)
        return output.getvalue()

    def test_the_service_is_masked_first_and_a_second_run_does_nothing(self):
        self.assertNotIn("need the package", self.install())
        self.assertEqual(self.install(), "")
        self.assertEqual(self.log.read_text(), "systemctl mask\napt-get update\napt-get install\n")

    def test_it_only_gives_advice_unless_the_service_can_be_masked(self):
        self.assertIn("need the package", self.install(has_systemd=False))
        self.assertIn("need the package", self.install(systemctl="exit 1"))
        self.assertNotIn("apt-get", self.log.read_text())
