from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from twisted.trial.unittest import SkipTest, SynchronousTestCase

from tests.harness.torture.network import (
    LoopbackNetwork,
    NamespaceNetwork,
    NamespacesUnavailable,
    Network,
)
from tests.waiting import PATIENCE_S

# Prints the first datagram that arrives.
_LISTEN = """
import socket, sys
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind((sys.argv[1], 9000)); s.settimeout(float(sys.argv[2])); print("listening", flush=True)
print(s.recv(100).decode())
"""
_SEND = """
import socket, sys
socket.socket(socket.AF_INET, socket.SOCK_DGRAM).sendto(sys.argv[2].encode(), (sys.argv[1], 9000))
"""


class NamespacesTests(SynchronousTestCase):
    def setUp(self) -> None:
        try:
            self.network: Network = NamespaceNetwork()
        except NamespacesUnavailable as error:
            raise SkipTest(str(error)) from error
        self.addCleanup(self.network.remove)
        self.addresses = {host: self.network.add(host) for host in ("a", "b", "c")}

    def _first_received(self, target: str, *sources: str) -> str:
        """Send a packet from each source to `target`. Return the first source whose packet arrives.

        A dropped packet is so detected by the arrival of a later one, not by a timeout.
        """
        python = (sys.executable, "-c")
        listen = [
            *self.network.command_prefix(target),
            *python,
            _LISTEN,
            self.addresses[target],
            str(PATIENCE_S),
        ]
        with subprocess.Popen(listen, stdout=subprocess.PIPE, text=True) as listener:
            assert listener.stdout is not None
            self.assertEqual(listener.stdout.readline(), "listening\n")
            for source in sources:
                send = [
                    *self.network.command_prefix(source),
                    *python,
                    _SEND,
                    self.addresses[target],
                    source,
                ]
                subprocess.run(send, check=True, timeout=PATIENCE_S)
            return listener.stdout.read().strip()

    def test_a_cut_is_one_way_until_mended(self) -> None:
        self.network.cut("a", "b")
        self.assertEqual(self._first_received("b", "a", "c"), "c")
        self.assertEqual(self._first_received("a", "b"), "b")
        self.network.mend("a", "b")
        self.assertEqual(self._first_received("b", "a"), "a")

    def test_remove_deletes_namespaces(self) -> None:
        name = self.network.command_prefix("a")[-1]
        self.assertTrue((Path("/run/netns") / name).exists())
        self.network.remove()
        self.assertFalse((Path("/run/netns") / name).exists())


class LoopbackTests(SynchronousTestCase):
    def test_cannot_be_cut(self) -> None:
        network = LoopbackNetwork()
        self.assertEqual(
            [network.add("a"), network.add("b"), *network.command_prefix("a")], ["127.0.0.1"] * 2
        )
        self.assertRaises(NamespacesUnavailable, network.cut, "a", "b")
