"""The directory of servers in the table, for clouds that have no coordinators.

Row `servers` has the cells `server/ID`, which the server writes every `REPORT_INTERVAL_S`, and `disabled/ID`
for each frontend that gets no new clients. A server whose cell does not change any more is dead. The time is
measured with the reader's clock, because the clocks of the servers can differ.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final, cast

import msgspec
from attrs import define, field
from twisted.internet.defer import Deferred, maybeDeferred
from twisted.internet.task import LoopingCall
from twisted.logger import Logger

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.rpc.errors import CallFailed
from penncloud.rpc.registration import DATA_ROLES, Identity, MailStatus, Worker, new_incarnation
from penncloud.store.client.database_records import DatabaseRecords, RecordCells, RecordsKey
from penncloud.store.client.directory import (
    DEADLINE_S,
    Callback,
    CallbackList,
    ClusterView,
    NodeInfo,
    NodeState,
    NoSuchNode,
    OnCoordinators,
    ServerRegistration,
)
from penncloud.store.client.store_table import StoreTable
from penncloud.store.coordinator.state import Record
from penncloud.store.table import DeleteCell, Subscription, Table, scan_all

ROW: Final = b"servers"
_SERVER: Final = b"server/"
_DISABLED: Final = b"disabled/"
REPORT_INTERVAL_S: Final = 2.0
_SUSPECTED_AFTER_S: Final = 5.0
_DEAD_AFTER_S: Final = 8.0
# Time after which a dead server is no longer listed, unless it has an older release than others:
# migrations have to wait for it.
_FORGOTTEN_AFTER_S: Final = 24 * 3600.0
_POLL_INTERVAL_S: Final = 1.0
_MAX_CLOCK_DIFFERENCE_S: Final = 60.0


class _Report(msgspec.Struct, frozen=True):
    """Value of a server's cell, at Unix time `at`."""

    node: NodeInfo
    at: float


class TableRegistration:
    """Writes the state of a server periodically. Implements `ServerRegistration`."""

    log = Logger()

    def __init__(
        self,
        environment: Environment,
        table: Table,
        identity: Identity,
        incarnation: int,
        *,
        mail: Callable[[], MailStatus],
        workers: Callable[[], Sequence[Worker]],
    ) -> None:
        self._environment = environment
        self._table = table
        self._identity = identity
        self._incarnation = incarnation
        self._mail = mail
        self._workers = workers
        self._error = "not registered yet"
        self._reports = LoopingCall(self._report)
        self._reports.clock = environment.reactor
        self._ended: Deferred[LoopingCall] | None = None

    def start(self) -> None:
        self._ended = self._reports.start(REPORT_INTERVAL_S)

    async def stop(self) -> None:
        """Report that the server stops."""
        if self._ended is not None:
            self._reports.stop()
            # After a report in progress, which would overwrite the last one.
            await self._ended
        await self._report("dead")

    def readiness_error(self) -> str:
        return self._error

    async def _report(self, state: NodeState = "live") -> None:
        identity = msgspec.structs.asdict(self._identity)
        node = NodeInfo(
            **identity,
            state=state,
            incarnation=self._incarnation,
            mail=self._mail(),
            workers=tuple(self._workers()),
        )
        value = msgspec.json.encode(_Report(node, self._environment.now()))
        column = _SERVER + node.id.encode()
        try:
            await self._table.put(ROW, column, value, deadline_s=REPORT_INTERVAL_S)
        except PennCloudError as error:
            if not self._error:
                self.log.warn("cannot update the directory: {error}", error=str(error))
            self._error = f"the directory cannot be updated: {error}"
        else:
            self._error = ""


@define
class TableDirectory:
    """Implements `ServerDirectory`, and with the `key` also `Records`. It starts and stops the table, too."""

    log = Logger()

    _environment: Environment
    _table: StoreTable
    _machine: str = field(default="", kw_only=True)
    _key: RecordsKey | None = field(default=None, kw_only=True)
    _deadline_s: float = field(default=DEADLINE_S, kw_only=True)
    _callbacks: CallbackList = field(factory=CallbackList)
    _nodes: Sequence[NodeInfo] | None = None
    # Version of each server's cell, and when it was read first.
    _changes: dict[bytes, tuple[int, float]] = field(factory=dict)
    _poll: LoopingCall = field(init=False)

    def __attrs_post_init__(self) -> None:
        self._poll = LoopingCall(self._update)
        self._poll.clock = self._environment.reactor

    def start(self) -> None:
        self._table.start()

    async def stop(self) -> None:
        if self._poll.running:
            self._poll.stop()
        await maybeDeferred(self._table.stop)

    def use_coordinators(self, addresses: Sequence[str]) -> None:
        """Do nothing: there are no coordinators."""

    def register(
        self,
        identity: Identity,
        *,
        incarnation: int | None = None,
        on_coordinators: OnCoordinators | None = None,
        mail: Callable[[], MailStatus] = lambda: "",
        workers: Callable[[], Sequence[Worker]] = tuple,
    ) -> ServerRegistration:
        number = new_incarnation(self._environment) if incarnation is None else incarnation
        identity = msgspec.structs.replace(identity, machine=self._machine)
        return TableRegistration(
            self._environment, self._table, identity, number, mail=mail, workers=workers
        )

    async def view(self) -> ClusterView:
        nodes = [msgspec.structs.replace(node, proxy_token="") for node in await self._read()]
        return ClusterView(nodes, [], [])

    async def read_records(self, prefix: str) -> dict[str, Record]:
        return await self._records.read_records(prefix)

    async def write_record(self, name: str, value: bytes, expected_version: int) -> None:
        await self._records.write_record(name, value, expected_version)

    @property
    def _records(self) -> DatabaseRecords:
        cells = cast(RecordCells, self._table)  # Only clouds in PostgreSQL have this directory.
        return DatabaseRecords(self._environment, cells, self._key, self._deadline_s)

    async def set_enabled(self, node_id: str, enabled: bool) -> None:
        roles = {node.id: node.role for node in await self._read()}
        if node_id not in roles:
            raise NoSuchNode(f"there is no server {node_id}")
        if roles[node_id] != "http":
            raise CallFailed("WRONG_ROLE", f"{node_id} is not a frontend")
        column = _DISABLED + node_id.encode()
        if enabled:
            await self._table.delete(ROW, column)
        else:
            await self._table.put(ROW, column, b"")

    async def remove_server(self, node_id: str) -> None:
        states = {node.id: node.state for node in await self._read()}
        if node_id not in states:
            raise CallFailed("NO_SUCH_NODE", f"there is no server {node_id}")
        if states[node_id] != "dead":
            raise CallFailed("STILL_RUNS", f"{node_id} is running or has just stopped: stop it")
        columns = (prefix + node_id.encode() for prefix in (_SERVER, _DISABLED))
        await self._table.mutate(ROW, [DeleteCell(column) for column in columns])

    def subscribe(self, callback: Callback) -> Subscription:
        subscription = self._callbacks.add(callback)
        if self._nodes is not None:
            callback(self._nodes)
        if not self._poll.running:
            self._poll.start(_POLL_INTERVAL_S)
        return subscription

    async def _update(self) -> None:
        try:
            nodes = await self._read()
        except PennCloudError as error:
            self.log.warn("cannot read the directory: {error}", error=str(error))
            return
        if self._nodes is None or _without_time(nodes) != _without_time(self._nodes):
            self._nodes = nodes
            self._callbacks.call(nodes)

    async def _read(self) -> list[NodeInfo]:
        """Return all servers, with the tokens that only load balancers need."""
        now, wall_clock = self._environment.reactor.seconds(), self._environment.now()
        cells = {cell.col: cell async for cell in scan_all(self._table, ROW)}
        nodes = []
        for col, cell in cells.items():
            if not col.startswith(_SERVER):
                continue
            try:
                report = msgspec.json.decode(cell.value, type=_Report)
            except msgspec.MsgspecError as error:
                self.log.warn("cannot read the report of {id}: {error}", id=col, error=str(error))
                continue
            version, changed_at = self._changes.get(col, (0, 0.0))
            if not version:
                # Shorter ages can be a difference of the clocks.
                age_s = wall_clock - report.at
                changed_at = now - age_s if age_s > _MAX_CLOCK_DIFFERENCE_S else now
            elif version != cell.version:
                changed_at = now
            self._changes[col] = cell.version, changed_at
            age_s = now - changed_at
            changes: dict[str, Any] = {
                "state": _state(report.node.state, age_s),
                "enabled": _DISABLED + report.node.id.encode() not in cells,
                "seen_s": age_s,
            }
            nodes.append(msgspec.structs.replace(report.node, **changes))
        return [node for node in nodes if not _is_forgotten(node, nodes)]


def _is_forgotten(node: NodeInfo, nodes: Sequence[NodeInfo]) -> bool:
    return node.seen_s >= _FORGOTTEN_AFTER_S and not (
        node.role in DATA_ROLES and any(node.data_version < other.data_version for other in nodes)
    )


def _state(reported: NodeState, age_s: float) -> NodeState:
    if reported != "live" or age_s >= _DEAD_AFTER_S:
        return "dead"
    return "suspected" if age_s >= _SUSPECTED_AFTER_S else "live"


def _without_time(nodes: Sequence[NodeInfo]) -> list[NodeInfo]:
    return [msgspec.structs.replace(node, seen_s=0.0) for node in nodes]
