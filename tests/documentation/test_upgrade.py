"""The documented upgrade leaves no server on the old code."""

from __future__ import annotations

import shlex
from contextlib import redirect_stdout
from io import StringIO
from pathlib import Path
from tempfile import TemporaryDirectory

import tomli_w
from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._main import run
from penncloud.cli.running import install
from penncloud.deploy.systemd_units import SERVICES, unit_name
from tests.documentation.commands import commands

PHASE = "servers"

_DOCUMENT = Path(__file__).parents[2] / "docs" / "running/upgrade-by-hand.md"


class UpgradeTests(SynchronousTestCase):
    def restarted_units(self, command, roles):
        """Run a documented command for a machine with these roles, without changing this machine."""
        calls = []
        self.patch(install, "_run", lambda *call: calls.append(call))
        for name in ("_write", "_restrict_access"):
            self.patch(install, name, lambda *_: None)
        document = {role: {"id": f"{role}-1"} for role in roles}
        with TemporaryDirectory() as directory, redirect_stdout(StringIO()):
            path = Path(directory, "penncloud.toml")
            path.write_text(
                tomli_w.dumps({"cluster": {"coordinators": ["10.0.0.1:8600"]}, **document})
            )
            arguments = [*shlex.split(command)[1:], f"--config={path}", "--bin=/opt/penncloud/bin"]
            self.assertEqual(run(arguments), 0)
        return {word for call in calls if "restart" in call for word in call if ".service" in word}

    def test_command_restarts_every_role_of_the_machine(self):
        text = _DOCUMENT.read_text()
        (command,) = {
            each for each, _ in commands(text) if "install" in each and "--config" in each
        }
        for roles in (SERVICES, ("storage", "imap")):
            self.assertEqual(self.restarted_units(command, roles), set(map(unit_name, roles)))
