from __future__ import annotations

import sys
from io import StringIO
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.config import Http
from penncloud.taps._options import role_options


class OptionsTests(SynchronousTestCase):
    def test_secrets_cannot_be_options(self) -> None:
        """Other users of the machine can read the options of a process."""
        path = Path(self.mktemp())
        path.write_text(
            '[cluster]\ncoordinators = ["127.0.0.1:8600"]\n'
            '[http]\nid = "http-1"\nadmin_password = "correct horse"\n'
        )
        options = role_options("http")()
        options.parseOptions(["--config", str(path), "--port", "8099"])
        assert isinstance(options.role, Http)
        self.assertEqual((options.role.admin_password, options.role.port), ("correct horse", 8099))
        self.patch(sys, "stderr", StringIO())
        with self.assertRaises(SystemExit):
            role_options("smtp")().parseOptions(
                ["--config", str(path), "--id", "smtp-1", "--smart-host-password", "battery staple"]
            )
