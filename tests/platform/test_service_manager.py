from __future__ import annotations

import os
import socket

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.monitoring.service_manager import ServiceManager


class ServiceManagerTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.address = f"penncloud-test-{os.getpid()}"
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.addCleanup(self.socket.close)
        self.socket.bind("\0" + self.address)

    def manager(self, **variables: str) -> ServiceManager:
        return ServiceManager(
            self.clock, "storage-1", {"NOTIFY_SOCKET": "@" + self.address, **variables}, pid=7
        )

    def received(self) -> list[str]:
        """Return the messages since the last call."""
        messages = []
        while True:
            try:
                messages.append(self.socket.recv(1000, socket.MSG_DONTWAIT).decode())
            except BlockingIOError:
                return messages

    def test_slow_start_extends_the_timeout(self) -> None:
        self.manager().starting()
        self.assertEqual(
            self.received(), ["STATUS=storage-1 starts", "EXTEND_TIMEOUT_USEC=30000000"]
        )
        self.clock.pump([10, 10])
        self.assertEqual(self.received(), ["EXTEND_TIMEOUT_USEC=30000000"] * 2)

    def test_watchdog(self) -> None:
        manager = self.manager(WATCHDOG_USEC="20000000")
        manager.starting()
        self.received()
        manager.ready()
        self.assertEqual(self.received(), ["READY=1\nSTATUS=storage-1 is ready", "WATCHDOG=1"])
        self.clock.pump([10, 10, 10])
        self.assertEqual(self.received(), ["WATCHDOG=1"] * 3)

    def test_no_watchdog(self) -> None:
        for variables in (
            {},
            {"WATCHDOG_USEC": "20000000", "WATCHDOG_PID": "8"},
            {"WATCHDOG_USEC": "soon"},
        ):
            with self.subTest(variables=variables):
                self.manager(**variables).ready()
                self.received()
                self.clock.pump([10] * 10)
                self.assertEqual(self.received(), [])

    def test_slow_stop(self) -> None:
        manager = self.manager(WATCHDOG_USEC="20000000")
        manager.ready()
        self.received()
        manager.stopping()
        self.assertEqual(
            self.received(),
            ["STOPPING=1\nSTATUS=storage-1 stops", "WATCHDOG=1\nEXTEND_TIMEOUT_USEC=30000000"],
        )
        self.clock.advance(10)
        self.assertEqual(self.received(), ["WATCHDOG=1\nEXTEND_TIMEOUT_USEC=30000000"])
        manager.stopped()
        self.clock.pump([10] * 3)
        self.assertEqual(self.received(), [])
        self.assertEqual(self.clock.getDelayedCalls(), [])

    def test_reload(self) -> None:
        self.clock.advance(2.5)
        self.manager().reloading()
        self.assertEqual(self.received(), ["RELOADING=1\nMONOTONIC_USEC=2500000"])

    def test_child_processes_do_not_inherit_the_variables(self) -> None:
        variables = {"NOTIFY_SOCKET": "/x", "WATCHDOG_USEC": "20", "WATCHDOG_PID": "1", "HOME": "/"}
        ServiceManager(self.clock, "storage-1", variables)
        self.assertEqual(variables, {"HOME": "/"})

    def test_without_service_manager(self) -> None:
        for variables in ({}, {"NOTIFY_SOCKET": "/does/not/exist"}):
            manager = ServiceManager(self.clock, "storage-1", dict(variables))
            manager.ready()
            manager.stopped()
