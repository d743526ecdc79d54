"""The ports that the manual gives for `penncloud up`."""

import re
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.data_directory.topology import Options, plan_topology


class PortTests(SynchronousTestCase):
    def test_table_has_the_ports_that_follow_from_the_base_port(self):
        topology = plan_topology(Options(counts={"lb": 2}), None, lambda host, port: True)
        first, second = topology.of("lb")
        ports = [
            *(first.imap_port, first.submission_port, second.port, topology.agent_port),
            *(topology.of(role)[0].port for role in ("coordinator", "storage")),
            topology.of("imap")[0].proxy_port,
            min(each.metrics_port for each in topology.servers),
        ]
        manual = (Path(__file__).parents[2] / "docs/running/install.md").read_text()
        self.assertEqual(
            re.findall(r"\| \+(\d+) \| (\d+) \|", manual),
            [(str(port - first.port), str(port)) for port in sorted(ports)],
        )
