"""Tests that run at the same time get different ports."""

import json
import subprocess
import sys
import tarfile
from collections import Counter

from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.data_directory.topology import Options, plan_topology
from tests.compatibility.make_release_data import RELEASES
from tests.processes import ports
from tests.processes.cluster import program_environment

_OTHER_WORKER = """
from tests.processes import ports
ports.base_ports = lambda: [{}]
ports.free_base_port()
"""


def default_cloud(base_port):
    options = Options(base_port, base_port + ports.SMTP_OFFSET)
    return ports.ports_of(plan_topology(options, None, lambda _host, _port: True))


def saved_ports(release):
    with tarfile.open(release) as archive:
        member = next(one for one in archive if one.name.endswith("data/cluster.json"))
        found = set()

        def collect(entry):
            found.update(value for key, value in entry.items() if key.endswith("port"))

        json.load(archive.extractfile(member), object_hook=collect)
        return found - {0, None}


class PortsTests(SynchronousTestCase):
    def test_clouds_release_data_and_single_servers_share_no_port(self):
        users = [default_cloud(base) for base in ports.base_ports()]
        users += [saved_ports(release) for release in RELEASES.iterdir()]
        users.append(range(ports.BLOCKS.start, ports.BLOCKS[-1] + ports.BLOCKS.step))
        counts = Counter(port for user in users for port in user)
        shared = sorted(port for port, count in counts.items() if count > 1)
        self.assertEqual(shared, [], "is the base port of a release missing in ports.py?")

    def test_another_process_does_not_get_a_reserved_port(self):
        program = [sys.executable, "-c", _OTHER_WORKER.format(ports.free_base_port())]
        done = subprocess.run(
            program, capture_output=True, text=True, env=program_environment(), check=False
        )
        self.assertIn("no free ports", done.stderr)
