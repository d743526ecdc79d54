"""`penncloud kv trace` on a simulated cluster."""

from __future__ import annotations

import json

from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._main import parser
from penncloud.cli.diagnosis._kv_trace import print_trace
from penncloud.platform.errors import ConfigurationError
from tests.store.traced_cluster import TracedCluster


class TraceCommandTests(SynchronousTestCase):
    def setUp(self):
        self.cloud = TracedCluster()
        self.lines = []
        self.is_closed = False

    def write(self, text):
        if self.is_closed:
            raise BrokenPipeError
        self.lines += text.splitlines()

    def trace(self, *options):
        arguments = parser("kv").parse_args(["kv", "trace", *options])
        reader = self.cloud.reader
        command = print_trace(reader.environment, reader.directory, arguments, self.write)
        ended = self.cloud.begin("auditor", command)
        self.cloud.until(lambda: self.lines or ended)
        return ended

    def test_lines_of_a_row(self):
        self.trace("--row", "my%20row", "--encoded")
        self.cloud.put(b"other")
        version = self.cloud.put(b"my row")
        self.cloud.run(2)
        self.assertRegex(self.lines[0], r"^\d\d:\d\d:\d\d\.\d{3} - +NOTE +tracing 4 of 4 servers$")
        expected = rf" storage-\d +PREP +tablet 1  epoch 1  version {version}  to storage-\d$"
        self.assertRegex(self.lines[1], expected)
        self.assertEqual(len(self.lines), 8)

    def test_json(self):
        self.trace("--json", "--tablet", "1")
        version = self.cloud.put(b"row")
        self.cloud.run(2)
        event = json.loads(self.lines[-1])
        keys = ["time", "server", "kind", "tablet", "epoch", "version", "peer", "detail"]
        self.assertEqual(list(event), keys)
        self.assertEqual((event["kind"], event["version"]), ("COMMIT", version))

    def test_ends_with_the_reader_of_its_pipe(self):
        ended = self.trace()
        self.is_closed = True
        self.cloud.put(b"row")
        self.cloud.run(2)
        self.assertEqual((ended, self.cloud.traced_servers()), ([None], []))

    def test_unknown_tablet(self):
        (failure,) = self.trace("--tablet", "9")
        self.assertIsInstance(failure.value, ConfigurationError)
