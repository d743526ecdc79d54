"""`penncloud install` and the units with a real systemd."""

from __future__ import annotations

import json
import shutil
import signal
from collections.abc import Callable
from io import BytesIO

import pillow_heif
import tomli_w
from PIL import Image
from twisted.trial.unittest import SkipTest, SynchronousTestCase

from penncloud.platform.children import confinement
from tests.processes.cluster import RunningCluster
from tests.processes.ports import free_base_port, free_ports, port_options
from tests.processes.systemd_machine import SystemdMachine, missing_requirement
from tests.processes.user import User
from tests.services.previews.office_files import CANNOT_CONVERT, DRAWING
from tests.services.previews.sample_files import picture
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

ROLES = ("coordinator", "storage", "http", "smtp", "lb")
CONFIGURATION = "/etc/penncloud/penncloud.toml"


@second_tier
class SystemdTests(SynchronousTestCase):
    def setUp(self) -> None:
        missing = missing_requirement()
        if missing:
            raise SkipTest(missing)
        self.machine = SystemdMachine()
        self.addCleanup(self.machine.destroy)

    def wait_until(self, condition: Callable[[], bool], what: str) -> None:
        wait_until(condition, f"not true: {what}", PATIENCE_S)

    def configuration(self) -> dict[str, dict[str, object]]:
        first = free_ports(16)
        ports = {role: first + number for number, role in enumerate((*ROLES, "agent"))}
        agent = f"127.0.0.1:{ports['agent']}"
        self.coordinators = f"127.0.0.1:{ports['coordinator']}"
        document: dict[str, dict[str, object]] = {"cluster": {"coordinators": [self.coordinators]}}
        for number, role in enumerate(ROLES):
            document[role] = {
                "id": f"{role}-1",
                "port": ports[role],
                "metrics_port": first + 8 + number,
                "agent": agent,
            }
        document["coordinator"].update(data_dir="/var/lib/penncloud/coordinator", expect_storage=1)
        document["storage"]["data_dir"] = "/srv/disk1/storage"
        document["agent"] = {"port": ports["agent"]}
        return document

    def state(self, role: str) -> str:
        return self.machine.show(f"penncloud-{role}", "ActiveState")

    def test_systemd(self) -> None:
        """`install --now` starts all servers, and `systemctl stop penncloud.target` stops them."""
        machine = self.machine
        machine.write(CONFIGURATION, tomli_w.dumps(self.configuration()))
        # Shorten the watchdog's timeout for `check_restart`.
        drop_in = "/etc/systemd/system/penncloud-lb.service.d/watchdog.conf"
        machine.write(drop_in, "[Service]\nWatchdogSec=3\n")
        has_polkit = (
            shutil.which("polkitd") is not None
            or machine.run("test", "-x", "/usr/lib/polkit-1/polkitd", expect=None).returncode == 0
        )
        roles = ",".join((*ROLES, "agent"))
        machine.run(
            "penncloud", "install", "--role", roles, "--config", CONFIGURATION,
            "--bin", "/opt/penncloud/bin", "--now", timeout_s=180,
        )  # fmt: skip
        self.wait_until(
            lambda: {self.state(role) for role in ROLES} == {"active"}, "all servers are ready"
        )
        self.assertIn("storage-1 is ready", machine.show("penncloud-storage", "StatusText"))
        self.assertEqual(machine.run("stat", "-c", "%U %a", CONFIGURATION).stdout, "root 640\n")
        self.assertEqual(
            machine.run("stat", "-c", "%U", "/srv/disk1/storage").stdout, "penncloud\n"
        )
        commands = RunningCluster("unused")
        target = ["--coordinators", self.coordinators]
        put = ["kv", "put", "row", "col", "hello", *target]
        self.wait_until(
            lambda: commands.command(put, expect=None).returncode == 0, "the cluster is ready"
        )
        self.check_journal()
        self.check_reload()
        self.check_restart()
        if has_polkit:
            self.check_agent(commands, target)
        machine.run("systemctl", "stop", "penncloud.target")
        self.wait_until(
            lambda: {self.state(role) for role in ROLES} == {"inactive"}, "all servers are stopped"
        )
        self.assertEqual(machine.show("penncloud-storage", "Result"), "success")

    def test_single(self) -> None:
        """`install --single` runs a cloud in one process that `penncloud up --single` has created."""
        machine, data = self.machine, "/srv/cloud"
        first = free_base_port()
        ports = port_options(first)
        up = ["penncloud", "up", "--single", "--detach", f"--data={data}", *ports]
        machine.run(*up, timeout_s=PATIENCE_S)
        machine.run("penncloud", "kv", "put", "row", "col", "value", f"--data={data}")
        machine.run("penncloud", "down", f"--data={data}")
        bin_ = ["--bin", "/opt/penncloud/bin"]
        machine.run("penncloud", "install", "--single", data, *bin_, "--now", timeout_s=180)
        self.wait_until(lambda: self.state("single") == "active", "the cloud is ready")
        found = machine.run("penncloud", "kv", "get", "row", "col", f"--data={data}")
        self.assertEqual(found.stdout, "value")
        self.assertEqual(machine.run("stat", "-c", "%U", f"{data}/storage-1").stdout, "penncloud\n")
        machine.run("systemctl", "reload", "penncloud-single")
        self.wait_until(
            lambda: "configuration reloaded" in machine.journal("penncloud-single"),
            "the configuration is reloaded",
        )
        self.check_decoders(data, first)
        machine.run("systemctl", "stop", "penncloud.target")
        self.wait_until(lambda: self.state("single") == "inactive", "the cloud is stopped")
        self.assertEqual(machine.show("penncloud-single", "Result"), "success")
        # The service could not read the files that root would create.
        self.assertIn("systemctl start penncloud-single", machine.run(*up, expect=2).stderr)

    def check_decoders(self, data, port):
        """Decoders work without root, also under a unit of 0.4, which does not allow Landlock."""
        machine, ann = self.machine, User(f"http://localhost:{port}", "ann", timeout_s=PATIENCE_S)

        def wait_for_pages():
            self.wait_until(lambda: ann.request("GET", "/").status < 400, "pages are served")

        def check(name):
            photo = BytesIO()
            pillow_heif.from_pillow(Image.new("RGB", (64, 64))).save(photo)
            files = {"heic": photo.getvalue(), "avif": picture("AVIF"), "pdf": picture("PDF")}
            for extension, content in files.items():
                ann.upload(f"{name}.{extension}", content)
                entries = json.loads(ann.get("/file/list?folder=root"))["entries"]
                thumbnails = {each["name"]: each["thumbnail"] for each in entries}
                self.assertIn(b"WEBP", ann.get(thumbnails[f"{name}.{extension}"]))
            return machine.run("penncloud", "doctor", f"--data={data}", expect=None).stdout

        wait_for_pages()
        ann.sign_up("ann's password")
        self.assertEqual("decoded without" in check("new"), bool(confinement.missing_mechanisms()))
        ann.upload("plan.odg", DRAWING)
        if not CANNOT_CONVERT:
            self.assertEqual(ann.get("/files/plan.odg?preview=pdf")[:5], b"%PDF-")
        drop_in = "/etc/systemd/system/penncloud-single.service.d/old.conf"
        machine.write(drop_in, f"[Service]\nSystemCallFilter=~{confinement.SYSTEM_CALLS}\n")
        machine.run("systemctl", "daemon-reload")
        machine.run("systemctl", "restart", "penncloud-single", timeout_s=PATIENCE_S)
        wait_for_pages()
        self.assertIn("decoded without Landlock", check("old"))
        self.assertIn(b"Only the text is shown", ann.get("/files/plan.odg?preview=1"))

    def check_journal(self) -> None:
        """Log entries are JSON objects, and the journal has their priority."""
        text = self.machine.journal("penncloud-storage")
        lines = [line for line in text.splitlines() if line.startswith("{")]
        self.assertTrue(
            any(json.loads(line)["message"] == "storage-1 is ready" for line in lines), text
        )
        errors = self.machine.journal("penncloud-storage", "-p", "err")
        self.assertEqual(errors.strip(), "")

    def check_reload(self) -> None:
        """`systemctl reload` applies changes without a restart, and logs those that need one."""
        machine = self.machine
        before = machine.show("penncloud-smtp", "MainPID")
        changes = 's/^\\[smtp\\]/[smtp]\\nexpire_hours = 12\\nhostname = "mx.example"/'
        machine.run("sed", "-i", changes, CONFIGURATION)
        machine.run("systemctl", "reload", "penncloud-smtp")
        self.wait_until(
            lambda: "configuration reloaded" in machine.journal("penncloud-smtp"),
            "the configuration is reloaded",
        )
        warnings = machine.journal("penncloud-smtp", "-p", "warning")
        self.assertIn("restart to apply the new hostname", warnings)
        self.assertNotIn("expire_hours", warnings)
        machine.run("sed", "-i", "s/^expire_hours.*/colour = 1/", CONFIGURATION)
        machine.run("systemctl", "reload", "penncloud-smtp")
        self.wait_until(
            lambda: "not reloaded" in machine.journal("penncloud-smtp"), "the error is logged"
        )
        machine.run("sed", "-i", "/^colour/d", CONFIGURATION)
        self.assertEqual(machine.show("penncloud-smtp", "MainPID"), before)
        self.assertEqual(self.state("smtp"), "active")

    def check_restart(self) -> None:
        """systemd restarts a server that was killed, or does not respond."""
        machine = self.machine
        before = machine.show("penncloud-storage", "MainPID")
        machine.kill("penncloud-storage", signal.SIGKILL)
        self.wait_until(
            lambda: (
                self.state("storage") == "active"
                and machine.show("penncloud-storage", "MainPID") != before
            ),
            "the killed storage server is restarted",
        )
        before = machine.show("penncloud-lb", "MainPID")
        machine.kill("penncloud-lb", signal.SIGSTOP)
        self.wait_until(
            lambda: (
                self.state("lb") == "active" and machine.show("penncloud-lb", "MainPID") != before
            ),
            "the paused load balancer is restarted",
        )

    def check_agent(self, commands: RunningCluster, target: list[str]) -> None:
        """`penncloud node` starts and stops services through the agent."""
        self.machine.run("systemctl", "start", "dbus", "polkit")
        commands.command(["node", "stop", "smtp-1", *target])
        self.assertEqual(self.state("smtp"), "inactive")
        commands.command(["node", "start", "smtp-1", *target])
        self.assertEqual(self.state("smtp"), "active")
        # The agent's user cannot stop other services.
        result = self.machine.run(
            "runuser", "-u", "penncloud", "--", "systemctl", "--no-ask-password", "stop",
            "systemd-journald", expect=None,
        )  # fmt: skip
        self.assertNotEqual(result.returncode, 0)
