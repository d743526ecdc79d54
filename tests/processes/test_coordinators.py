from __future__ import annotations

import contextlib
import signal
import socket
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

import msgspec
from twisted.internet import reactor as real_reactor
from twisted.internet.defer import Deferred
from twisted.internet.task import deferLater
from twisted.trial.unittest import TestCase

from penncloud.platform.config import Cluster
from penncloud.platform.disks.real_disk import RealDisk
from penncloud.rpc.registration import Identity, Registration
from penncloud.store.client.directory import ClusterView, CoordinatorClient
from penncloud.store.coordinator.commands import Command, SetEnabled
from penncloud.store.coordinator.raft_store import PersistentState, inspect
from penncloud.store.coordinator.state_machine import StateMachine
from penncloud.store.table import Unavailable
from penncloud.store.wire.messages import Map, Tablets
from penncloud.store.wire.replies import ReplyDecoder
from penncloud.store.wire.requests import encode_request
from tests.disasters import disaster
from tests.harness.environment import environment
from tests.processes.ports import free_ports
from tests.processes.role_process import RoleProcess, start_role
from tests.tiers import second_tier

reactor: Any = real_reactor

FAULTS: Final = 10
SERVERS: Final = 8
# Changes that have to succeed after each fault.
CHANGES_PER_FAULT: Final = 20


class CoordinatorTests(TestCase):
    async def test_restart(self) -> None:
        """Each start is a new term, after SIGTERM and after SIGKILL."""
        port = free_ports(1)
        options = {
            "id": "coordinator-1",
            "port": port,
            "data-dir": Path(self.mktemp()).absolute(),
            "cluster-coordinators": f"127.0.0.1:{port}",
        }
        for term, end in ((1, signal.SIGTERM), (2, signal.SIGKILL), (3, signal.SIGKILL)):
            process = RoleProcess(reactor, "coordinator", options)
            self.addCleanup(process.signal, signal.SIGKILL)
            await process.wait_for_output("coordinator-1 is ready")
            self.assertIn(f"term {term}", process.output)
            self.assertEqual(self.read_map(port), Tablets(0, ()))
            # twistd ends with the signal that it has received, after an orderly shutdown.
            self.assertEqual(await process.signal(end), -end)
            self.assertEqual("Server Shut Down" in process.output, end == signal.SIGTERM)

    def read_map(self, port: int) -> Any:
        with contextlib.closing(socket.create_connection(("127.0.0.1", port), 10)) as client:
            client.sendall(encode_request(Map()))
            decoder = ReplyDecoder()
            while not (replies := decoder.feed(client.recv(4096))):
                pass
        return replies[0]


class FailoverTests(TestCase):
    def setUp(self) -> None:
        first = free_ports(3)
        self.cluster = Cluster(coordinators=[f"127.0.0.1:{first + n}" for n in range(3)])
        self.path = Path(self.mktemp()).absolute()
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        # By server: the value of the last confirmed change, and those of later changes without an answer.
        self.confirmed: dict[str, bool] = {}
        self.unconfirmed: dict[str, set[bool]] = {}
        self.changes = 0
        self.stopped = False

    def start(self, node_id: str) -> None:
        directory = self.path / node_id
        directory.mkdir(parents=True, exist_ok=True)
        number = int(node_id[-1])
        options = [
            f"--id={node_id}",
            f"--port={self.cluster.coordinators[number - 1].rpartition(':')[2]}",
            f"--data-dir={directory / 'data'}",
            f"--cluster-coordinators={','.join(self.cluster.coordinators)}",
        ]
        process = self.processes[node_id] = start_role("coordinator", options, directory)
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)

    async def stop_registration(self, registration: Registration) -> None:
        await registration.stop()

    async def wait_for_view(self, condition: Callable[[ClusterView], object]) -> ClusterView:
        while True:
            try:
                view = await self.directory.view()
            except Unavailable:
                continue
            if condition(view):
                return view
            await deferLater(reactor, 0.05)

    def is_complete(self, view: ClusterView) -> bool:
        """Return whether all processes are running, and one of them is the leader."""
        roles = sorted(one.role for one in view.coordinators)
        pids = {one.id: one.pid for one in view.coordinators}
        expected = {node_id: process.pid for node_id, process in self.processes.items()}
        return roles == ["follower", "follower", "leader"] and pids == expected

    async def change_servers(self) -> None:
        """Enable and disable servers, one change after the other, until `stopped`."""
        number = 0
        while not self.stopped:
            number += 1
            node_id = f"http-{number % SERVERS + 1}"
            enabled = (number // SERVERS) % 2 == 0
            self.unconfirmed.setdefault(node_id, set()).add(enabled)
            try:
                await self.directory.set_enabled(node_id, enabled)
            except Unavailable:
                continue
            self.confirmed[node_id] = enabled
            self.unconfirmed[node_id].clear()
            self.changes += 1

    @second_tier
    @disaster
    async def test_leader_fails_repeatedly(self) -> None:
        """When the leader is killed or paused, no confirmed change is lost, and new changes succeed.

        At the end all three logs are equal.
        """
        for number in (1, 2, 3):
            self.start(f"coordinator-{number}")
        self.directory = CoordinatorClient(environment(reactor, seed=3), self.cluster)
        self.directory.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(self.directory.stop()))
        for number in range(1, SERVERS + 1):
            info = Identity("http", f"http-{number}", "127.0.0.1", 7000 + number, 100 + number)
            registration = Registration(environment(reactor, seed=number), self.cluster, info)
            registration.start()
            self.addCleanup(self.stop_registration, registration)
        await self.wait_for_view(
            lambda view: (
                self.is_complete(view)
                and sum(node.role == "http" for node in view.nodes) == SERVERS
            )
        )
        changes = Deferred.fromCoroutine(self.change_servers())
        for fault in range(FAULTS):
            view = await self.wait_for_view(self.is_complete)
            [leader] = [one.id for one in view.coordinators if one.role == "leader"]
            process = self.processes[leader]
            goal = self.changes + CHANGES_PER_FAULT
            if fault % 2:
                process.send_signal(signal.SIGSTOP)
            else:
                process.kill()
                process.wait()
            while self.changes < goal:
                await deferLater(reactor, 0.01)
            if fault % 2:
                process.send_signal(signal.SIGCONT)
            else:
                self.start(leader)
        await self.wait_for_view(self.is_complete)
        self.stopped = True
        await changes
        view = await self.wait_for_view(lambda _: True)
        present = {node.id: node.enabled for node in view.nodes if node.role == "http"}
        for node_id, enabled in self.confirmed.items():
            self.assertIn(present[node_id], {enabled, *self.unconfirmed[node_id]}, node_id)
        await self.compare_logs()

    async def compare_logs(self) -> None:
        while True:
            logs = self.read_logs()
            if logs[0].entries == logs[1].entries == logs[2].entries:
                break
            await deferLater(reactor, 0.2)
        self.assertEqual({log.snapshot.index for log in logs}, {0})
        machine = StateMachine()
        changes = 0
        for entry in logs[0].entries:
            if entry.kind == "command":
                command: Command = msgspec.msgpack.decode(entry.data, type=Command)
                changes += isinstance(command, SetEnabled)
                machine.apply(command)
        self.assertGreaterEqual(changes, self.changes)
        # A paused leader may continue before the others elect a new one.
        self.assertGreater(machine.state.term, FAULTS // 2)

    def read_logs(self) -> list[PersistentState]:
        """Read the logs of all coordinators while they are paused."""
        for process in self.processes.values():
            process.send_signal(signal.SIGSTOP)
        logs: list[PersistentState] = []
        for node_id in self.processes:
            log, damages = inspect(RealDisk(str(self.path / node_id / "data"), None))
            assert log is not None
            self.assertEqual(damages, [])
            logs.append(log)
        for process in self.processes.values():
            process.send_signal(signal.SIGCONT)
        return logs
