"""`penncloud node stop` warns before it stops the last load balancer or frontend, and is audited."""

import io
import sys
from types import SimpleNamespace

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.audit.log import AuditLog
from penncloud.services.cluster.admin import StoppedServers
from penncloud.store.client.directory import NodeInfo
from tests.harness.environment import environment
from tests.harness.memory_connector import MemoryConnector


class Terminal(io.StringIO):
    def isatty(self):
        return True


class LastServerTests(SynchronousTestCase):
    def setUp(self):
        self.connector = MemoryConnector()
        self.table = self.connector.table

    def stop(self, line, stdin):
        """Return the exit code, the stopped servers, and what is printed."""
        stopped, directory = [], self.connector.directory
        ids = ("lb-1", "http-1", "http-2")
        directory.set(*(NodeInfo(each[:-2], each, "127.0.0.1", 1, 1, "live") for each in ids))

        async def stop(node_id):
            stopped.append(node_id)

        self.connector.control = SimpleNamespace(start=None, stop=stop, restart=None)
        self.patch(sys, "stdin", stdin)
        self.patch(sys, "stderr", Terminal())
        return self.connector.call("node", "stop", *line.split()), stopped, sys.stderr.getvalue()

    def test_a_terminal_is_asked(self):
        for answer, outcome in (("\n", (1, [])), ("", (1, [])), (" Yes\n", (0, ["lb-1"]))):
            *found, printed = self.stop("lb-1", Terminal(answer))
            self.assertEqual(tuple(found), outcome)
            self.assertRegex(printed, r"(?s)lb-1 is the last running load balancer.*Stop lb-1\?")

    def test_a_script_is_only_warned(self):
        for line, stdin in (("lb-1", io.StringIO("n\n")), ("lb-1 --yes", Terminal("n\n"))):
            code, stopped, printed = self.stop(line, stdin)
            self.assertEqual((code, stopped, stdin.read()), (0, ["lb-1"], "n\n"))
            self.assertIn("Warning", printed)

    def test_one_of_two_frontends_stops_without_a_word(self):
        self.assertEqual(self.stop("http-1", Terminal()), (0, ["http-1"], ""))

    def test_it_has_the_audit_entry_of_the_console(self):
        self.stop("http-1", Terminal())
        [entry] = self.successResultOf(AuditLog(self.table, environment(Clock())).page()).entries
        self.assertEqual(entry.row[2:], ("stop", "http-1", "done", ""))

    def test_the_server_counts_as_stopped_on_purpose(self):
        self.stop("http-1", Terminal())
        nodes = self.connector.directory.current.nodes
        self.assertEqual(self.successResultOf(StoppedServers(self.table).among(nodes)), {"http-1"})

    def test_disabling_the_last_frontend_names_the_way_back(self):
        self.stop("http-1", Terminal())
        self.assertEqual(self.connector.call("lb", "disable", "http-1"), 0)
        self.assertEqual(sys.stderr.getvalue(), "")
        self.assertEqual(self.connector.call("lb", "disable", "http-2"), 0)
        self.assertIn("penncloud lb enable http-2", sys.stderr.getvalue())

    def test_it_works_without_the_store(self):
        self.table.unavailable = True
        self.assertEqual(self.stop("http-1", Terminal())[:2], (0, ["http-1"]))
