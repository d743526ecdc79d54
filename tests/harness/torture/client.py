"""A client process of a torture run, with several concurrent users.

It uses the cluster through the production client, as web frontends do. Histories are ordered by the
machine's monotonic clock, which all processes share.
"""

from __future__ import annotations

import contextlib
import random
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

import msgspec
from attrs import define, evolve, field
from twisted.internet.defer import Deferred, gatherResults
from twisted.internet.task import deferLater
from twisted.logger import Logger
from twisted.protocols.basic import LineOnlyReceiver

from penncloud.platform import config
from penncloud.platform.environment import Environment
from penncloud.platform.tls import Credentials
from penncloud.rpc.registration import Registration, identity
from penncloud.services.base.migrations import DataVersion
from penncloud.store.client.cluster_table import ClusterTable
from penncloud.store.client.directory import CoordinatorClient
from penncloud.store.table import StorageFailed, Unavailable
from tests.harness.checkers import service_workloads, workloads
from tests.harness.checkers.calendar_workload import Calendars
from tests.harness.checkers.chat_workload import Chat
from tests.harness.checkers.delayed_mail_workload import DelayedMail
from tests.harness.checkers.deletion_workload import Deletions
from tests.harness.checkers.document_workload import Documents
from tests.harness.checkers.history import History
from tests.harness.checkers.job_workload import BackgroundJobs
from tests.harness.checkers.workload import Access, LivenessError, User, Workload
from tests.harness.clouds import cloud_on
from tests.harness.torture.client_protocol import (
    MAX_LINE_BYTES,
    CheckHistories,
    ClientConfig,
    ClientReport,
    Command,
    FinalReads,
    GetTablets,
    Reply,
    StartUsers,
    StopUsers,
    TabletStatus,
    WorkloadReport,
    WriteReport,
    frontend_of,
    to_record,
)
from tests.harness.torture.results import merge_histories, read_reports

WORKLOADS: Final[dict[str, type[Workload]]] = {
    kind.name: kind
    for kind in (
        workloads.Registers,
        workloads.Counters,
        workloads.Bank,
        workloads.Appends,
        workloads.Watched,
        workloads.Flags,
        service_workloads.Mail,
        service_workloads.Files,
        DelayedMail,
        Documents,
        Chat,
        Calendars,
        Deletions,
        BackgroundJobs,
    )
}
# Port under which the frontend of the workload `flags` registers. It does not listen.
FRONTEND_PORT: Final = 8081


@define
class TimedHistory(History):
    """A history ordered by time in nanoseconds, so that the histories of several processes can be merged."""

    clock: Callable[[], float] = field(kw_only=True)

    def tick(self) -> int:
        return int(self.clock() * 1e9)


def make_workloads(names: list[str], seed: str, prefix: str) -> list[Workload]:
    """Create the workloads. They depend only on the seed. Raises KeyError for an unknown name."""
    return [WORKLOADS[name](random.Random(f"{seed}/{name}"), prefix) for name in names]


class Client(LineOnlyReceiver):
    """Executes commands from stdin and writes replies to stdout. Exits when stdin is closed."""

    delimiter = b"\n"
    MAX_LENGTH = MAX_LINE_BYTES
    log = Logger()

    def __init__(self, environment: Environment, client_config: ClientConfig) -> None:
        self.ended: Deferred[None] = Deferred()
        self._environment = environment
        self._config = client_config
        self._cluster = config.Cluster(
            coordinators=client_config.coordinators, tls_dir=client_config.tls_dir
        )
        self._access = Access(
            environment,
            ClusterTable(environment, self._cluster),
            CoordinatorClient(environment, self._cluster),
        )
        self._registration: Registration | None = None
        self._parameters: StartUsers | None = None
        self._final_user: User | None = None
        self._workloads: list[Workload] = []
        self._stopping = False
        self._running_users: list[Deferred[None]] = []
        self._decoder = msgspec.json.Decoder(Command)

    # -- commands --------------------------------------------------------------------------------

    def connectionMade(self) -> None:
        self._access.table.start()
        self._access.directory.start()

    def connectionLost(self, reason: Any = None) -> None:
        if not self.ended.called:
            self.ended.callback(None)

    def lineReceived(self, line: bytes) -> None:
        command = self._decoder.decode(line)
        executing = Deferred.fromCoroutine(self._execute(command))
        executing.addErrback(lambda failure: self._command_failed(command.number, failure))

    def _command_failed(self, number: int, failure: Any) -> None:
        self.log.failure("command {number} failed", failure, number=number)
        text = f"internal error: {self._config.name}: {failure.getErrorMessage()}"
        self._answer(Reply(number, [text]))

    def _answer(self, answer: Reply) -> None:
        self.sendLine(msgspec.json.encode(answer))

    async def _execute(self, command: Any) -> None:
        answer = Reply(command.number)
        match command:
            case StartUsers():
                if self._config.node and self._parameters is None:
                    await self._migrate()
                self._start_users(command)
            case StopUsers():
                await self._stop_users()
            case FinalReads():
                answer = Reply(command.number, await self._run_final_reads())
            case WriteReport():
                for workload in self._workloads:
                    await workload.stop()
                self._write_report(command.file)
            case CheckHistories():
                answer = self._check_histories(command)
            case GetTablets():
                answer = Reply(command.number, tablets=await self._get_tablets())
        self._answer(answer)

    # -- using the cluster -----------------------------------------------------------------------

    async def _migrate(self) -> None:
        """Give the empty cloud the latest version, with which the services rely on their indexes."""
        migrations = cloud_on(self._access.table, self._environment).migrations
        latest = migrations.latest
        await migrations.advance(DataVersion(begun=latest, scheduled=latest, complete=latest))

    def _start_users(self, command: StartUsers) -> None:
        self._parameters, self._stopping = command, False
        self._workloads = make_workloads(command.workloads, command.seed, command.prefix)
        clock = self._environment.reactor.seconds
        for workload in self._workloads:
            workload.history = TimedHistory(clock=clock)
        if self._config.node:
            self._register(frontend_of(command.prefix))
        # Used for every FinalReads of the round, so that its values stay unique.
        self._final_user = self._user("settling")
        users = [
            self._user(f"{command.prefix}{n}") for n in range(command.writers + command.readers)
        ]
        if users:
            for workload in self._workloads:
                workload.start(users[0])
        self._running_users = []
        for number, user in enumerate(users):
            running = Deferred.fromCoroutine(self._run_user(user, number >= command.writers))
            running.addErrback(self._user_failed)
            self._running_users.append(running)

    def _register(self, node_id: str) -> None:
        role = config.Http(id=node_id, host="127.0.0.1", port=FRONTEND_PORT)
        identity_ = identity("http", role, FRONTEND_PORT, self._environment.pid)
        credentials = Credentials.at(self._config.tls_dir, node_id)
        environment = evolve(self._environment, credentials=credentials)
        leaving, self._registration = (
            self._registration,
            Registration(environment, self._cluster, identity_),
        )
        self._registration.start()
        if leaving is not None:
            Deferred.fromCoroutine(leaving.stop()).addErrback(self._user_failed)

    def _user(self, name: str) -> User:
        parameters = self._parameters
        assert parameters is not None
        name = f"{self._config.name}/{name}"
        clock, begun_s = self._environment.reactor.seconds, self._config.begun_s
        rng = random.Random(f"{parameters.seed}/{name}")
        return User(name, self._access, rng, lambda: clock() - begun_s, parameters.deadline_s)

    def _user_failed(self, failure: Any) -> None:
        self.log.failure("a user failed", failure)
        text = f"internal error: {self._config.name}: {failure.getErrorMessage()}"
        self._workloads[0].violations.append(text)

    async def _run_user(self, user: User, only_reads: bool) -> None:
        assert self._parameters is not None
        clock: Any = self._environment.reactor
        gap_s = self._parameters.gap_s
        while not self._stopping:
            await deferLater(clock, user.rng.uniform(0, gap_s))
            workload = user.rng.choice(self._workloads)
            if not self._stopping:
                await (workload.read(user) if only_reads else workload.step(user))

    async def _stop_users(self) -> None:
        self._stopping = True
        await gatherResults(self._running_users)

    async def _run_final_reads(self) -> list[str]:
        user = self._final_user
        assert user is not None
        violations = []
        for workload in self._workloads:
            try:
                await workload.settle(user)
            except LivenessError as error:
                violations.append(f"liveness: {self._config.name}: {workload.name}: {error}")
            except (Unavailable, StorageFailed) as error:
                violations.append(f"liveness: {self._config.name}: {workload.name}: {error}")
        if self._config.node:
            violations += await self._unrepaired_damage()
        return violations

    async def _unrepaired_damage(self) -> list[str]:
        damage = await self._access.table.list_damage()
        return [f"not repaired: {each}" for each in (*damage.cells, *damage.ranges)]

    def _write_report(self, file: str) -> None:
        reports = ClientReport(
            [
                WorkloadReport(
                    workload.name,
                    [to_record(operation) for operation in workload.history.operations],
                    workload.violations,
                )
                for workload in self._workloads
            ]
        )
        Path(file).write_bytes(msgspec.msgpack.encode(reports))
        self._workloads = []

    def _check_histories(self, command: CheckHistories) -> Reply:
        reports = read_reports(command.files)
        violations, undecided = [], []
        for workload in self._workloads:
            own = [one for one in reports if one.name == workload.name]
            workload.history = merge_histories(own)
            workload.violations = [text for one in own for text in one.violations]
            violations += workload.check()
            undecided += workload.undecided
        return Reply(command.number, violations, undecided)

    async def _get_tablets(self) -> list[TabletStatus] | None:
        with contextlib.suppress(Unavailable):
            view = await self._access.directory.view()
            return [
                TabletStatus(t.id, t.epoch, t.primary, len(t.members), t.state)
                for t in view.tablets
            ]
        return None

    async def close(self) -> None:
        """Close all connections."""
        if self._registration is not None:
            await self._registration.stop()
        self._access.table.stop()
        await self._access.directory.stop()
