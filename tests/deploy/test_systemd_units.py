from __future__ import annotations

import re
import shutil
import subprocess
import tempfile
from pathlib import Path, PurePosixPath
from typing import Any

from twisted.trial.unittest import SkipTest, SynchronousTestCase

from penncloud.deploy import systemd_units
from penncloud.deploy.systemd_units import (
    SERVICES,
    Installation,
    Paths,
    plan_installation,
    service,
    unit_name,
)
from penncloud.platform.errors import ConfigurationError
from tests.tiers import second_tier

ETC = Path(__file__).resolve().parents[2] / "etc" / "systemd"
BIN = PurePosixPath("/opt/penncloud/bin")
CONFIG = PurePosixPath("/etc/penncloud/penncloud.toml")


def document(**sections: dict[str, Any]) -> dict[str, Any]:
    return {"cluster": {"coordinators": ["10.0.0.1:8600"]}, **sections}


class UnitTests(SynchronousTestCase):
    def test_files(self) -> None:
        """etc/systemd has the files for an installation in /opt/penncloud."""
        expected = {unit_name(role): service(role, Paths()) for role in SERVICES}
        data = Paths(configuration=PurePosixPath("/var/lib/penncloud"))
        expected["penncloud-single.service"] = service("single", data)
        expected |= systemd_units.keeper_units()
        expected["penncloud.target"] = systemd_units.target()
        expected["penncloud.sysusers.conf"] = systemd_units.sysusers()
        expected["50-penncloud.rules"] = systemd_units.polkit_rule()
        self.assertEqual({path.name: path.read_text() for path in ETC.iterdir()}, expected)

    def test_only_services_that_make_backups_may_write_to_other_disks(self) -> None:
        roles = (*SERVICES, "single", "machine")
        writing = [role for role in roles if "\nReadWritePaths=-/mnt " in service(role, Paths())]
        self.assertEqual(writing, ["agent", "single", "machine"])

    def test_service_outlives_a_child_that_is_killed_for_lack_of_memory(self) -> None:
        for role in ("http", "single", "machine"):
            self.assertIn("\nOOMPolicy=continue\n", service(role, Paths()))

    def test_low_port(self) -> None:
        """Only a service with a port below 1024 gets a capability."""
        low = service("smtp", Paths(), [25])
        self.assertIn("\nAmbientCapabilities=CAP_NET_BIND_SERVICE\n", low)
        self.assertIn("\nCapabilityBoundingSet=\n", service("smtp", Paths(), [2500]))

    def test_invalid_paths(self) -> None:
        """Relative paths, special characters and home directories, which services cannot read, are errors."""
        for path in (
            "relative/bin",
            "/root/.venv/bin",
            "/home/me/bin",
            "/opt/penn cloud",
            "/opt/%n",
            "/opt/a\nExecStart=/x",
        ):
            with self.assertRaises(ConfigurationError):
                service("lb", Paths(bin=PurePosixPath(path)))

    def test_unknown_role(self) -> None:
        with self.assertRaises(ConfigurationError) as caught:
            unit_name("postfix")
        self.assertIn("storage", str(caught.exception))


@second_tier
class AnalyzeTests(SynchronousTestCase):
    """Checks of the units with systemd-analyze."""

    def setUp(self) -> None:
        if shutil.which("systemd-analyze") is None:
            raise SkipTest("systemd-analyze is missing (apt install systemd)")

    def test_verify(self) -> None:
        directory = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, directory)
        bin_ = directory / "bin"
        bin_.mkdir()
        for name in ("twistd", "penncloud"):
            (bin_ / name).write_text("#!/bin/sh\n")
            (bin_ / name).chmod(0o755)
        installation = Paths(bin=PurePosixPath(bin_))
        paths = []
        for name, text in [
            *((unit_name(role), service(role, installation, [25])) for role in SERVICES),
            ("penncloud.target", systemd_units.target()),
        ]:
            (directory / name).write_text(text)
            paths.append(str(directory / name))
        done = subprocess.run(
            ["systemd-analyze", "verify", "--man=no", *paths],
            capture_output=True,
            text=True,
            check=False,
            timeout=60,
        )
        # The output also has warnings about other units of this machine.
        ours = [line for line in done.stderr.splitlines() if "penncloud" in line]
        self.assertEqual((done.returncode, ours), (0, []), done.stderr)

    def test_security(self) -> None:
        """The exposure of every service is "OK" or better."""
        units = [str(ETC / unit_name(role)) for role in SERVICES]
        for unit in units:
            done = subprocess.run(
                ["systemd-analyze", "security", "--offline=true", "--no-pager", unit],
                capture_output=True,
                text=True,
                check=False,
                timeout=60,
            )
            level = re.search(r"Overall exposure level for \S+: ([0-9.]+)", done.stdout)
            if level is None:
                raise SkipTest(
                    f"this version of systemd does not support --offline: {done.stderr.strip()}"
                )
            self.assertLess(float(level[1]), 5.0, unit)


class PlanTests(SynchronousTestCase):
    def plan(self, roles: list[str], **sections: dict[str, Any]) -> Installation:
        return plan_installation(document(**sections), roles, BIN, CONFIG)

    def error(self, roles: list[str], **sections: dict[str, Any]) -> str:
        with self.assertRaises(ConfigurationError) as caught:
            self.plan(roles, **sections)
        return str(caught.exception)

    def test_data_directory(self) -> None:
        """A data directory outside /var/lib/penncloud is writable for its role only."""
        installation = self.plan(
            ["storage", "lb"],
            storage={"id": "storage-1", "data_dir": "/srv/disk1"},
            lb={"id": "lb-1"},
        )
        units = {path.name: text for path, text in installation.files.items()}
        self.assertIn("\nReadWritePaths=/srv/disk1\n", units["penncloud-storage.service"])
        self.assertNotIn("ReadWritePaths", units["penncloud-lb.service"])
        self.assertEqual(installation.data_directories, (PurePosixPath("/srv/disk1"),))

    def test_every_low_port_of_a_process_gives_it_the_capability(self) -> None:
        for role, keys, others, expected in (
            ("smtp", {}, {}, False),  # It only connects to port 25.
            ("smtp", {"extra_port": 25}, {}, True),
            ("imap", {"metrics_port": 900}, {}, True),
            ("http", {}, {"smtp": {"port": 25}}, False),
            ("http", {"smtp_standby": True}, {"smtp": {"port": 25}}, True),
        ):
            files = self.plan([role], **{role: {"id": "a", **keys}}, **others).files
            self.assertEqual("CAP_NET_BIND_SERVICE" in "".join(files.values()), expected, keys)

    def test_default_data_directory(self) -> None:
        section = {"id": "storage-1", "data_dir": "/var/lib/penncloud/storage"}
        self.assertEqual(self.plan(["storage"], storage=section).data_directories, ())

    def test_agent(self) -> None:
        """Only the agent gets the polkit rule."""
        with_agent = self.plan(["agent"], agent={"id": "agent-1"})
        self.assertTrue(any(path.suffix == ".rules" for path in with_agent.files))
        without = self.plan(["lb"], lb={"id": "lb-1"})
        self.assertFalse(any(path.suffix == ".rules" for path in without.files))

    def test_readable_files(self) -> None:
        """Servers have to be able to read the configuration and their keys."""
        config = document(lb={"id": "lb-1"})
        self.assertEqual(plan_installation(config, ["lb"], BIN, CONFIG).secret_files, (CONFIG,))
        config["cluster"]["tls_dir"] = "/etc/penncloud/tls"
        installation = plan_installation(config, ["lb"], BIN, CONFIG)
        self.assertEqual(
            installation.secret_files[1:], (PurePosixPath("/etc/penncloud/tls/lb-1.key"),)
        )

    def test_incomplete(self) -> None:
        self.assertIn("section [storage] is missing", self.error(["storage"]))
        self.assertIn("id", self.error(["lb"], lb={}))
        self.assertIn("postfix", self.error(["postfix"]))
        with self.assertRaises(ConfigurationError) as caught:
            plan_installation({"lb": {"id": "lb-1"}}, ["lb"], BIN, CONFIG)
        self.assertIn("coordinators", str(caught.exception))
