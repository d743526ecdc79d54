"""Tests of the choice of a reactor for each role."""

from __future__ import annotations

import subprocess
import sys

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.children.commands import child_environment

# What twistd does before it starts a role; this process has a reactor already.
_PROGRAM = """
import sys
from twisted.scripts._twistd_unix import ServerOptions
ServerOptions().parseOptions(sys.argv[1:])
from twisted.internet import reactor
print(type(reactor).__name__)
"""
_ROLE = ["penncloud-lb", "--id", "lb-1", "--cluster-coordinators", "127.0.0.1:8600"]


class ReactorTests(SynchronousTestCase):
    def reactor_of(self, *arguments: str) -> str:
        ended = subprocess.run(
            [sys.executable, "-c", _PROGRAM, *arguments],
            env=child_environment({}),
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
        self.assertEqual(ended.returncode, 0, ended.stderr)
        return ended.stdout.strip()

    def test_default(self) -> None:
        self.assertEqual(self.reactor_of(*_ROLE), "PromptReactor")

    def test_configured_reactor(self) -> None:
        chosen = self.reactor_of(*_ROLE, "--cluster-reactor", "twisted")
        self.assertEqual(chosen, "EPollReactor")

    def test_reactor_option_of_twistd(self) -> None:
        self.assertEqual(self.reactor_of("--reactor", "poll", *_ROLE), "PollReactor")

    def test_plugin(self) -> None:
        named = self.reactor_of("--reactor", "prompt", *_ROLE, "--cluster-reactor", "twisted")
        self.assertEqual(named, "PromptReactor")
