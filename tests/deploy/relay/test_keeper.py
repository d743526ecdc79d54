"""When an agent runs no relay, and what administrators are told about it."""

import os
from pathlib import Path

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.relay.keeper import RelayKeeper
from penncloud.services.calls.relay_reports import RelayReport, RunRelay, relay_findings


class KeeperTests(SynchronousTestCase):
    def on_call(self, kind, handler):
        self.handler = handler

    def ask(self, call, host="10.0.0.1", lb="", cluster=""):
        """Return the report of a machine without coturn."""
        self.patch(os, "environ", {"PATH": self.mktemp()})
        path = Path(self.mktemp())
        path.write_text(f'[cluster]\n{cluster}\n[lb]\nid = "lb-1"\nhost = "{host}"\n{lb}')
        RelayKeeper(Clock(), self, path).start()
        return self.successResultOf(self.handler(None, call))

    def test_a_machine_may_be_meant_to_run_none(self):
        self.assertEqual(self.ask(RunRelay("")), RelayReport())
        self.assertEqual(self.ask(RunRelay("secret"), host="127.0.0.1"), RelayReport())
        self.assertEqual(self.ask(RunRelay("secret"), lb="turn_port = 0"), RelayReport())

    def test_only_the_console_overrides_the_configuration(self):
        off = 'disabled_parts = ["calls"]'
        self.assertEqual(self.ask(RunRelay("secret"), cluster=off).port, 0)
        self.assertEqual(self.ask(RunRelay("secret", switched_on=True), cluster=off).port, 3478)

    def test_missing_coturn_is_named(self):
        [finding] = relay_findings({"machine-1": self.ask(RunRelay("secret"))})
        self.assertEqual(finding.level, "warn")
        self.assertIn("apt install coturn", finding.advice)

    def test_a_used_port_and_different_ports_are_named(self):
        failed = RelayReport("c", 3478, failure="port 3478: Address already in use")
        found = relay_findings(
            {"a": RelayReport("a", 3478), "b": RelayReport("b", 99), "c": failed}
        )
        self.assertEqual(
            [(each.level, each.key) for each in found], [("warn", "c"), ("warn", "ports")]
        )
        self.assertIn("already in use", found[0].text)
