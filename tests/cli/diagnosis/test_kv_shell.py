"""`penncloud kv shell` on a simulated cluster."""

from __future__ import annotations

import re

from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli.diagnosis._kv_shell import Console, Shell, for_terminal
from penncloud.store.table import Unavailable
from tests.store.traced_cluster import TracedCluster


class ShellTests(SynchronousTestCase):
    def setUp(self):
        self.cloud = TracedCluster()

    def start(self, is_typed=False):
        self.input, self.output, self.told = [], [], []

        def read():
            return self.input.pop(0) if self.input else None

        console = Console(read, self.output.append, self.told.append, is_typed)
        coordinators = self.cloud.cluster.configuration.coordinators
        shell = Shell(self.cloud.reader.environment, coordinators, 5.0, console)
        self.ended = self.cloud.begin("auditor", shell.run())

    def ask(self, data):
        """Return the next reply, with N for a version."""
        self.input.append(data)
        self.cloud.until(lambda: self.output)
        return re.sub(rb"^(\+OK|\+VAL|-MISMATCH);\d+", rb"\1;N", self.output.pop(0))

    def run_all(self, *pieces):
        """Return the exit code and the output of a session with this input."""
        self.start()
        self.input += [*pieces, b""]
        self.cloud.until(lambda: self.ended)
        return self.ended[0], b"".join(self.output)

    def test_replies_are_those_of_the_wire(self):
        code, output = self.run_all(
            b"PUTV;r;c;4;\n\n;\r\n\nGET;r;c\r\nTRAC;t\nWHERE;r;c\nMUTA;r;2\nDEL;c\nADD;n;5\nGE",
            b"T;r;c",
        )
        address = f"{self.cloud.hosts[self.cloud.primary].address}:8700".encode()
        expected = b"+OK;3\r\n+VAL;3;4;\n\n;\r\r\n+AT;1;1;%b\r\n+OK;4;5\r\n-MISSING\r\n" % address
        self.assertEqual((code, output, self.told), (0, expected, []))

    def test_error_sets_the_exit_code(self):
        code, output = self.run_all(b"HELLO\nRQID;me;1\nGET;r;c\nGET;r;c\n")
        self.assertEqual(code, 1)
        self.assertRegex(output, rb"^-ERR;COMMAND;.*\n-ERR;RQID;.*\n-MISSING\r\n$")

    def test_own_request_id(self):
        output = self.run_all(b"RQID;me;1\nMUTA;r;1\nADD;n;1\n" * 2)[1]
        self.assertEqual(output, b"+OK;3;1\r\n" * 2)

    def test_wrong_size_ends_a_script(self):
        """What follows may be the rest of a value, so it is not executed."""
        for wrong in (b"PUTV;r;c;2;abc\n", b"PUTV;r;c;5;abc\n", b"PUTV;r;c;99;abc\n"):
            code, output = self.run_all(wrong + b"PUTV;r;d;1;x\n")
            self.assertEqual(code, 1)
            self.assertRegex(output, rb"^-ERR;FRAMING;.*size.*\n$")
        self.assertEqual(self.run_all(b"SCAN;r;;;9\n")[1], b"+CELLS;0;0\r\n")

    def test_wrong_size_from_a_program_that_waits(self):
        self.start()
        self.assertRegex(self.ask(b"PUTV;r;c;9;abc\n"), b"^-ERR;FRAMING;the size is 6 more")

    def test_wrong_size_in_a_terminal(self):
        self.start(is_typed=True)
        self.assertRegex(self.ask(b"PUTV;r;c;4;abc\n"), b"^-ERR;FRAMING;the size is 1 more")
        self.assertRegex(self.ask(b"PUTV;r;c;2;abc\n"), b"^-ERR;FRAMING;.*size")
        self.assertEqual(self.ask(b"PUTV;r;c;3;abc\n"), b"+OK;N\r\n")
        self.input.append(b"MUTA;r;1\n")
        self.assertEqual(self.ask(b"DEL;c\n"), b"+OK;N\r\n")
        self.assertEqual(self.told[-3:], ["kv> ", "... ", "kv> "])

    def test_unknown_command_in_a_terminal_lists_the_commands(self):
        self.start(is_typed=True)
        for line in (b"help\n", b"get;r;c\n", b"GET r c\n"):
            self.told.clear()
            self.assertRegex(self.ask(line), b"^-ERR;COMMAND;")
            self.assertRegex(self.told[-2], "(?s)upper case.*GET;row;col")

    def test_too_small_a_size_in_a_terminal_is_explained(self):
        self.start(is_typed=True)
        self.assertRegex(self.ask("PUTV;r;c;5;Grüße\n".encode()), b"^-ERR;FRAMING;")
        self.assertIn("counts bytes", "".join(self.told[1:]))

    def test_crlf_pasted_into_a_terminal(self):
        """A terminal turns CRLF into two line endings."""
        self.start(is_typed=True)
        self.assertEqual(self.ask(b"MUTA;r;2\n\nDEL;c\n\nDEL;d\n\n"), b"+OK;N\r\n")

    def test_follows_moved(self):
        self.start()
        self.assertEqual(self.ask(b"PUTV;r;c;1;x\n"), b"+OK;N\r\n")
        old = self.cloud.hosts[self.cloud.primary]
        old.process.execute(old.node.replicas.hand_over)
        self.cloud.until(lambda: self.cloud.primary != old.name)
        self.cloud.run(1)
        # Only the old primary's reply can name the new one.
        self.cloud.hosts["coordinator-1"].kill(power=False)
        self.assertEqual(self.ask(b"GET;r;c\n"), b"+VAL;N;1;x\r\n")

    def test_watch_and_failover(self):
        self.start()
        self.assertEqual(self.ask(b"WATCH;r\n"), b"+OK;N\r\n")
        version = self.cloud.put(b"r")
        self.cloud.run(0.1)
        self.cloud.hosts[self.cloud.primary].kill(power=False)
        self.assertEqual(self.ask(b"MUTA;r;1\nADD;n;1\n"), b"!CHANGED;r;%d\r\n" % version)
        self.cloud.run(3)
        self.assertRegex(b"".join(self.output), rb"^!CHANGED;r;0\r\n\+OK;\d+;1\r\n$")

    def test_cloud_that_is_down(self):
        for host in self.cloud.cluster.storages:
            host.kill(power=False)
        failure, _ = self.run_all(b"GET;r;c\n")
        self.assertIsInstance(failure.value, Unavailable)

    def test_values_do_not_control_a_terminal(self):
        shown = for_terminal("+VAL;1;9;é\x1b[2J\x9b".encode() + b"\xff\r\n")
        self.assertEqual(shown.decode(), "+VAL;1;9;é\\x1b[2J\\x9b\\xff\n")
