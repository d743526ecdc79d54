from __future__ import annotations

import io
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path
from tempfile import TemporaryDirectory

from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._command import DONE, USAGE
from penncloud.cli._main import run
from penncloud.cli.running import install

CONFIGURATION = """
[cluster]
coordinators = ["10.0.0.1:8600"]

[storage]
id = "storage-1"
data_dir = "/srv/storage"

[lb]
id = "lb-1"
port = 80
"""


class InstallTests(SynchronousTestCase):
    def setUp(self) -> None:
        # The checkout may be in a home directory, which services cannot read.
        directory = TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.config = Path(directory.name, "penncloud.toml")
        self.config.write_text(CONFIGURATION)
        self.root = Path(self.mktemp()).absolute()

    def install(self, *arguments: str) -> tuple[int, str]:
        out = io.StringIO()
        with redirect_stdout(out), redirect_stderr(out):
            code = run(
                ["install", "--config", str(self.config), "--bin", "/opt/pc/bin", *arguments]
            )
        return code, out.getvalue()

    def installed(self) -> set[str]:
        return {str(path.relative_to(self.root)) for path in self.root.rglob("*") if path.is_file()}

    def test_an_old_file_is_converted_unless_nothing_is_installed(self) -> None:
        self.patch(install, "install", lambda *_, **__: None)
        self.config.write_text(CONFIGURATION + "[smtp]\nstandby = true\n")
        self.assertIn("use http.smtp_standby", self.install("--dry-run")[1])
        code, output = self.install()
        self.assertEqual(code, DONE)
        self.assertIn("penncloud.toml.before-upgrade", output)

    def test_root(self) -> None:
        """The files are in systemd's directories. A second call changes nothing."""
        code, output = self.install("--role", "storage,lb", "--root", str(self.root))
        self.assertEqual(code, DONE)
        self.assertEqual(output.count("Installed"), 4)
        self.assertEqual(
            self.installed(),
            {
                "etc/systemd/system/penncloud-storage.service",
                "etc/systemd/system/penncloud-lb.service",
                "etc/systemd/system/penncloud.target",
                "etc/sysusers.d/penncloud.conf",
            },
        )
        unit = (self.root / "etc/systemd/system/penncloud-lb.service").read_text()
        self.assertIn(f"penncloud-lb --config {self.config}\n", unit)
        self.assertIn("ExecStart=/opt/pc/bin/twistd ", unit)
        self.assertIn("AmbientCapabilities=CAP_NET_BIND_SERVICE", unit)
        self.assertEqual(
            self.install("--role", "storage", "--role", "lb", "--root", str(self.root)), (DONE, "")
        )

    def test_roles_are_those_of_the_configuration_by_default(self) -> None:
        """A section without an id only has settings for other servers."""
        self.config.write_text(f"{CONFIGURATION}[smtp]\nport = 25\n[agent]\n")
        self.assertEqual(self.install("--root", str(self.root))[0], DONE)
        units = {path.stem for path in self.root.rglob("*.service")}
        self.assertEqual(units, {"penncloud-storage", "penncloud-lb", "penncloud-agent"})
        self.config.write_text("[cluster]\n")
        self.assertIn("has no server", self.install("--root", str(self.root))[1])

    def test_dry_run(self) -> None:
        """The files are printed and not written."""
        code, output = self.install("--role", "lb", "--dry-run", "--root", str(self.root))
        self.assertEqual(code, DONE)
        self.assertIn("# /etc/systemd/system/penncloud-lb.service", output)
        self.assertEqual(self.installed(), set())

    def test_errors(self) -> None:
        """Errors are one line, with exit code 2, and nothing is written."""
        for arguments in (["--role", "postfix"], ["--role", "http"]):
            code, output = self.install(*arguments, "--root", str(self.root))
            self.assertEqual((code, output.count("\n")), (USAGE, 1), output)
        self.config.write_text("[lb]\ncolour = 1\n")
        code, output = self.install("--role", "lb", "--root", str(self.root))
        self.assertEqual(code, USAGE)
        self.assertIn("colour", output)
        self.assertEqual(self.installed(), set())
