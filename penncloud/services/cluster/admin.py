"""Cluster administration: the state of the servers, and actions on them.

The state comes from the coordinators. If they do not answer, the last known state is returned and marked as
stale. Before an action is executed, `describe_effect` tells the administrator what it will cause. All actions
are recorded in the audit log.
"""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Callable, Sequence
from typing import Final, Literal, Protocol

import msgspec
from attrs import define, field, frozen
from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Listed, tr, trn
from penncloud.rpc.endpoints import address_text
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.base.consequences import Preview
from penncloud.services.base.records import INTEGER, RowKind
from penncloud.services.cluster.removal_preview import nodes_named, preview_removal
from penncloud.store.client.directory import (
    ClusterView,
    CoordinatorInfo,
    NodeInfo,
    NoSuchNode,
    ServerDirectory,
    TabletInfo,
)
from penncloud.store.table import Table, Unavailable

Action = Literal["start", "stop", "restart", "enable", "disable"]
ACTIONS: Final[tuple[Action, ...]] = ("start", "stop", "restart", "enable", "disable")

# If an older state is known, wait this long for the coordinators, and this long before asking them again.
_TIMEOUT_S: Final = 2.0
_READ_TIMEOUT_S: Final = 0.5
_ROLES: Final = ("lb", "http", "smtp", "imap", "coordinator", "storage", "agent")
_ENTRANCES: Final = ("lb", "http")
_MAX_LISTED_TABLETS: Final = 8
_MAX_STOPPED: Final = 100

STOPPED_ROW: Final = RowKind("stopped-servers", "The servers that an administrator has stopped.")
_STOPPED: Final = STOPPED_ROW.columns("ID", INTEGER, "the incarnation that was stopped")


class ServerControl(Protocol):
    """Starts and stops servers through the agents of their hosts.

    The methods return when the server has started or stopped, and raise PennCloudError with the reason if it
    has not.
    """

    async def start(self, node_id: str) -> None: ...

    async def stop(self, node_id: str) -> None: ...

    async def restart(self, node_id: str) -> None: ...


class NotApplicable(PennCloudError):
    """The action is not possible for this server in its state. The message is shown to the user."""


class NotConfirmed(PennCloudError):
    """The action is destructive, and the administrator has not repeated the server's id."""


class ActionFailed(PennCloudError):
    """The agent or the coordinators have not executed the action."""


class Server(NodeInfo, frozen=True, kw_only=True):
    """A server with its address (host:port) and the actions that are possible now."""

    address: str
    actions: tuple[Action, ...]


@frozen
class Overview:
    """State of the cluster `age_s` seconds ago. `stale`: the coordinators do not answer now."""

    servers: list[Server]
    tablets: list[TabletInfo]
    age_s: float
    stale: bool
    coordinators: list[CoordinatorInfo]


@frozen
class Effect:
    """The consequences of an action on a server, as sentences. Destructive actions need a confirmation.

    `warning` is set if the action can make the admin console unreachable. It says how to undo the action.
    """

    lines: list[str]
    destructive: bool
    warning: str = ""


def list_servers(view: ClusterView, stale: bool = False) -> list[Server]:
    """Return all servers, sorted by role and number.

    A stale state does not tell which servers are running, so each can be started, stopped and restarted.
    """
    nodes = {
        one.id: NodeInfo(
            role="coordinator", id=one.id, host=one.host, port=one.port, pid=one.pid, state="live"
        )
        for one in view.coordinators
    }
    nodes |= {node.id: node for node in view.nodes}
    servers = []
    for node in nodes.values():
        fields = msgspec.structs.asdict(node)
        if stale and node.role == "coordinator":
            fields["state"] = "suspected"
        actions = _possible_actions(node, stale)
        servers.append(
            Server(**fields, address=address_text(node.host, node.port), actions=actions)
        )
    return sorted(servers, key=_sort_key)


def _sort_key(server: Server) -> tuple[int, str, int]:
    """Return a sort key by role, name and number, so that storage-10 follows storage-9."""
    role = _ROLES.index(server.role) if server.role in _ROLES else len(_ROLES)
    name, _, number = server.id.rpartition("-")
    return (role, name, int(number)) if number.isdecimal() else (role, server.id, 0)


def _possible_actions(node: NodeInfo, stale: bool) -> tuple[Action, ...]:
    if node.role == "agent":
        return ()
    if stale:
        return ("start", "restart", "stop")
    actions: tuple[Action, ...] = ("start",) if node.state == "dead" else ("restart", "stop")
    if node.role != "http":
        return actions
    return (*actions, "disable" if node.enabled else "enable")


def describe_effect(
    view: ClusterView, node_id: str, action: Action, own_id: str, stale: bool = False
) -> Effect:
    """Describe what an action on a server will cause. `own_id` is the frontend that shows the description.

    Raises NoSuchNode, NotApplicable.
    """
    servers = {server.id: server for server in list_servers(view, stale)}
    if node_id not in servers:
        raise NoSuchNode(tr("There is no service {server}.", server=node_id))
    server = servers[node_id]
    if action not in server.actions:
        raise NotApplicable(_why_not_applicable(server, action, stale))
    others = [
        other.id
        for other in servers.values()
        if other.role == server.role
        and other.id != node_id
        and other.state == "live"
        and other.enabled
    ]
    match action:
        case "start":
            return Effect([tr("{server} starts and resumes its work.", server=node_id)], False)
        case "enable":
            return Effect(
                [tr("The load balancer sends new users to {server} again.", server=node_id)], False
            )
        case "disable":
            lines: list[str] = [
                tr(
                    "{server} gets no new users. Its current users can continue to use it.",
                    server=node_id,
                )
            ]
            if others:
                lines.append(tr("New users are sent to {servers}.", servers=Listed.of(others)))
            return Effect(lines, not others, last_frontend_warning(view, node_id))
        case "restart" if server.workers:
            count = len({worker.number for worker in server.workers})
            text = (
                tr("Its worker is replaced.")
                if count == 1
                else trn(
                    "Its {count} worker is replaced one by one.",
                    "Its {count} workers are replaced one by one.",
                    count,
                )
            )
            return Effect([Listed.of((text, tr("No user is disconnected.")), " ")], False)
    lines = _effect_of_stop(view, server, others)
    warning = last_server_warning(view, node_id) if action == "stop" else ""
    if node_id == own_id and not warning:
        lines.append(
            tr("This page is served by it. Open PennCloud again through the load balancer.")
        )
    if action == "restart":
        lines.append(tr("It starts again immediately, which takes a few seconds."))
    else:
        lines.append(
            tr("No data is lost. {server} stays stopped until you start it.", server=node_id)
        )
    return Effect(lines, True, warning)


def last_frontend_warning(view: ClusterView, node_id: str) -> str:
    """Return a warning if disabling this frontend leaves none for new users, or ""."""
    others = (x for x in view.nodes if x.role == "http" and x.id != node_id)
    if any(each.state == "live" and each.enabled for each in others):
        return ""
    return tr(
        "No other frontend is live and enabled, so new users cannot log in. That includes you "
        "after you close your browser. To undo this, enable {server} in the admin console, or run "
        "“penncloud lb enable {server}” on a machine of the cloud.",
        server=node_id,
    )


def last_server_warning(view: ClusterView, node_id: str) -> str:
    """Return a warning if this is the last running load balancer or frontend, or ""."""
    node = next((each for each in view.nodes if each.id == node_id), None)
    if node is None or node.role not in _ENTRANCES or node.state == "dead":
        return ""
    others = [x for x in view.nodes if x.role == node.role and x.state == "live" and x != node]
    if any(each.enabled for each in others):
        return ""
    if node.role == "lb":
        last = tr("{server} is the last running load balancer.", server=node_id)
    elif others:
        last = tr("{server} is the last enabled frontend.", server=node_id)
    else:
        last = tr("{server} is the last running frontend.", server=node_id)
    effect = tr(
        "Without it, nobody can open PennCloud at its URL, not even the admin console. To "
        "start it again, run “penncloud node start {server}” on a machine of the cloud.",
        server=node_id,
    )
    return Listed.of((last, effect), " ")


def _why_not_applicable(server: Server, action: Action, stale: bool) -> str:
    if server.role == "agent":
        return tr(
            "{server} manages the other services on its machine and cannot be changed here.",
            server=server.id,
        )
    if action in ("enable", "disable"):
        if stale:
            return tr(
                "No coordinator is responding, so frontends cannot be enabled or disabled now."
            )
        if server.role != "http":
            return tr(
                "{server} is not a frontend. Only frontends can be enabled and disabled.",
                server=server.id,
            )
        return (
            tr("{server} is already enabled.", server=server.id)
            if server.enabled
            else tr("{server} is already disabled.", server=server.id)
        )
    return (
        tr("{server} is already running.", server=server.id)
        if action == "start"
        else tr("{server} is not running.", server=server.id)
    )


def _failure_text(server: str, action: Action, error: Exception) -> str:
    return {
        "start": tr(
            "The service {server} could not be reached to start it: {reason}",
            server=server,
            reason=error,
        ),
        "stop": tr(
            "The service {server} could not be reached to stop it: {reason}",
            server=server,
            reason=error,
        ),
        "restart": tr(
            "The service {server} could not be reached to restart it: {reason}",
            server=server,
            reason=error,
        ),
        "enable": tr(
            "The service {server} could not be reached to enable it: {reason}",
            server=server,
            reason=error,
        ),
        "disable": tr(
            "The service {server} could not be reached to disable it: {reason}",
            server=server,
            reason=error,
        ),
    }[action]


def _effect_of_stop(view: ClusterView, server: Server, others: list[str]) -> list[str]:
    if server.role == "storage":
        return _effect_on_tablets(view, server)
    if server.role == "coordinator":
        return _effect_on_majority(view, server)
    if server.role == "http" and others:
        return [
            tr("Its users are moved to {servers}.", servers=Listed.of(others)),
            tr("Their current uploads and downloads are interrupted."),
        ]
    if server.role == "smtp":
        others = [*others, *_frontends_on_standby(view, server)]
    if others:
        return [tr("Its work is taken over by {servers}.", servers=Listed.of(others))]
    effects = {
        "http": tr(
            "No other frontend is live and enabled, so nobody can use PennCloud in a browser."
        ),
        "smtp": tr("No mail is received from or sent to other domains."),
        "imap": tr("Mail clients cannot connect."),
        "lb": tr("PennCloud cannot be reached at the address of the load balancer."),
    }
    return [effects.get(server.role, tr("No other service can take over its work."))]


def _frontends_on_standby(view: ClusterView, mail_server: Server) -> list[str]:
    """Return the frontends that take over the ports of a mail server when it stops."""
    return [
        each.id
        for each in list_servers(view)
        if each.role == "http" and each.state == "live"
        if each.mail and each.host == mail_server.host
    ]


def _effect_on_majority(view: ClusterView, server: Server) -> list[str]:
    coordinators = [each for each in list_servers(view) if each.role == "coordinator"]
    voters = set(view.voters) or {each.id for each in coordinators}
    live = {each.id for each in coordinators if each.state == "live"} - {server.id}
    count = len(voters & live)
    if 2 * count <= len(voters):
        return [
            trn(
                "{count} of {total} coordinators remains, which is not a majority.",
                "{count} of {total} coordinators remain, which is not a majority.",
                count,
                total=len(voters),
            ),
            tr(
                "Service status is not updated, and storage servers that start get no tablets. "
                "Running services are not affected."
            ),
            tr("A primary that fails is not replaced."),
        ]
    lines: list[str] = [
        trn(
            "{count} of {total} coordinators remains, which is a majority.",
            "{count} of {total} coordinators remain, which is a majority.",
            count,
            total=len(voters),
        )
    ]
    if any(each.id == server.id and each.role == "leader" for each in view.coordinators):
        lines.append(tr("They elect a new leader."))
    return lines


def _effect_on_tablets(view: ClusterView, server: Server) -> list[str]:
    live = {node.id for node in view.nodes if node.state == "live"} - {server.id}
    tablets = [tablet for tablet in view.tablets if server.id in tablet.members]
    replicas = {x.id: len(live.intersection(x.members).difference(x.unusable)) for x in tablets}
    lost = [tablet for tablet in tablets if not replicas[tablet.id]]
    remaining = [tablet for tablet in tablets if tablet not in lost]
    lines: list[str] = []
    if lost:
        lines.append(
            trn(
                "{count} tablet becomes unavailable: {tablets}. Their data cannot be read or written.",
                "{count} tablets become unavailable: {tablets}. Their data cannot be read or written.",
                len(lost),
                tablets=_list_tablets(lost, _name_with_range),
            )
        )
    elif remaining:
        lines.append(
            trn(
                "At least {count} replica of each of its tablets remains.",
                "At least {count} replicas of each of its tablets remain.",
                min(replicas.values()),
            )
        )
    if remaining:
        lines.append(
            trn(
                "{count} tablet loses one replica: {tablets}.",
                "{count} tablets lose one replica: {tablets}.",
                len(remaining),
                tablets=_list_tablets(remaining, lambda x: tr("tablet {number}", number=x.id)),
            )
        )
    if led := sum(tablet.primary == server.id for tablet in remaining):
        lines.append(
            trn("{count} tablet gets a new primary.", "{count} tablets get a new primary.", led)
        )
    return lines or [tr("It stores no tablets.")]


def _name_with_range(tablet: TabletInfo) -> str:
    return tr(
        "tablet {number} (row hashes {range})",
        number=tablet.id,
        range=hash_range(tablet.lo, tablet.hi),
    )


def _list_tablets(tablets: list[TabletInfo], name: Callable[[TabletInfo], str]) -> str:
    texts = [name(tablet) for tablet in tablets[:_MAX_LISTED_TABLETS]]
    if len(tablets) > len(texts):
        texts.append(trn("and {count} more", "and {count} more", len(tablets) - len(texts)))
    return Listed.of(texts, ", ")


def hash_range(lo: int, hi: int) -> str:
    """Return the range lo <= hash < hi as text, with both ends inclusive."""
    return f"{lo:08x}\N{EN DASH}{hi - 1:08x}"


class StoppedServers:
    """The servers that an administrator has stopped, so that they are not shown as failed.

    If the store is unavailable, nothing is recorded, and a stopped server is shown as offline.
    """

    def __init__(self, table: Table) -> None:
        self._row = STOPPED_ROW.open(table).with_deadline(_TIMEOUT_S)
        self._known: dict[str, int] = {}

    async def among(self, nodes: Sequence[NodeInfo]) -> set[str]:
        """Return the ids of the nodes that were stopped. If the store is down, use the last result."""
        if not nodes:
            return set()
        with contextlib.suppress(PennCloudError):
            page = await self._row.with_deadline(_READ_TIMEOUT_S).page(_STOPPED, _MAX_STOPPED)
            self._known = {each.key: each.value for each in page}
        return {node.id for node in nodes if self._known.get(node.id) == node.incarnation}

    async def add(self, node_id: str, incarnation: int) -> None:
        self._known[node_id] = incarnation
        with contextlib.suppress(PennCloudError):
            await self._row.put(_STOPPED[node_id], incarnation)

    @contextlib.asynccontextmanager
    async def stopping(self, view: ClusterView, node_id: str) -> AsyncIterator[None]:
        """Record that the body stops a server, unless it raises PennCloudError."""
        # Before the stop, because it can make the store unavailable.
        for node in view.nodes:
            if node.id == node_id:
                await self.add(node_id, node.incarnation)
        try:
            yield
        except PennCloudError:
            self._known.pop(node_id, None)
            with contextlib.suppress(PennCloudError):
                await self._row.delete(_STOPPED[node_id])
            raise


@define
class Administration:
    """Shows the state of the cluster and executes actions. `own_id` is the id of this frontend."""

    environment: Environment
    directory: ServerDirectory
    control: ServerControl
    audit: AuditLog
    stopped: StoppedServers
    own_id: str
    _view: ClusterView | None = None
    _viewed_at_s: float = 0.0
    _retry_at_s: float = 0.0
    _busy: set[str] = field(factory=set)
    _log = Logger()

    async def overview(self) -> Overview:
        """Return the current or the last known state. Raises Unavailable if no state is known yet."""
        view, stale = await self._current_view()
        age_s = self.environment.reactor.seconds() - self._viewed_at_s
        stopped = await self.stopped.among([node for node in view.nodes if node.state == "dead"])
        servers = [
            msgspec.structs.replace(server, state="stopped") if server.id in stopped else server
            for server in list_servers(view, stale)
        ]
        return Overview(servers, view.tablets, age_s, stale, view.coordinators)

    async def server_ids(self) -> dict[str, str]:
        """Return the ids of the known servers by address (host:port)."""
        try:
            view, _ = await self._current_view()
        except Unavailable:
            return {}
        return {server.address: server.id for server in list_servers(view)}

    async def describe_effect(self, node_id: str, action: Action) -> Effect:
        """Describe what an action will cause. Raises NoSuchNode, NotApplicable, Unavailable."""
        view, stale = await self._current_view()
        return describe_effect(view, node_id, action, self.own_id, stale)

    async def preview_removal(self, name: str, backups: tuple[str, str] | None) -> Preview:
        """Describe the removal of a machine or service. Raises NoSuchNode, Unavailable."""
        view, _ = await self._current_view()
        if not nodes_named(view, name):
            raise NoSuchNode(tr("There is no service {server}.", server=name))
        return preview_removal(view, name, backups)

    async def request(self, actor: str, node_id: str, action: Action, confirmation: str) -> bool:
        """Execute an action as `execute` does. If it is destructive, `confirmation` has to be `node_id`.

        Return False without waiting if the action ends this frontend, so that it can still respond.
        Raises NoSuchNode, NotApplicable, NotConfirmed, ActionFailed, Unavailable.
        """
        effect = await self.describe_effect(node_id, action)
        if effect.destructive and confirmation.strip() != node_id:
            lines = [effect.warning, *effect.lines, f"Confirm this with the id {node_id}."]
            raise NotConfirmed(" ".join(filter(None, lines)))
        if node_id == self.own_id and action in ("stop", "restart"):
            self._leave(actor, action)
            return False
        try:
            await self.execute(actor, node_id, action)
        except NotApplicable:
            raise
        except PennCloudError as error:
            raise ActionFailed(_failure_text(node_id, action, error)) from error
        return True

    def _leave(self, actor: str, action: Action) -> None:
        def log_failure(failure: Failure) -> None:
            if not failure.check(CancelledError):
                self._log.failure("{action} {node_id}", failure, action=action, node_id=self.own_id)

        doing = Deferred.fromCoroutine(self.execute(actor, self.own_id, action))
        doing.addErrback(log_failure)
        # The agent responds after the end of this process, so the lost connection is not a failure.
        self.environment.reactor.addSystemEventTrigger("before", "shutdown", doing.cancel)

    async def execute(self, actor: str, node_id: str, action: Action) -> None:
        """Execute an action and record it in the audit log. `actor` is the administrator's account.

        Raises NoSuchNode, NotApplicable (also during another action on the same server), and PennCloudError
        with the agent's message if the action fails.
        """
        await self.describe_effect(node_id, action)
        if node_id in self._busy:
            raise NotApplicable(
                tr("Another action on {server} is still in progress.", server=node_id)
            )
        self._busy.add(node_id)
        try:
            async with audited_action(self.audit, actor, action, node_id):
                match action:
                    case "start":
                        await self.control.start(node_id)
                    case "stop":
                        await self._stop(node_id)
                    case "restart":
                        await self.control.restart(node_id)
                    case "enable" | "disable":
                        await self.directory.set_enabled(node_id, action == "enable")
        finally:
            self._busy.discard(node_id)
            self._retry_at_s = 0.0

    async def _stop(self, node_id: str) -> None:
        view, _ = await self._current_view()
        async with self.stopped.stopping(view, node_id):
            await self.control.stop(node_id)

    async def _current_view(self) -> tuple[ClusterView, bool]:
        """Return the state of the cluster and whether it is stale.

        If an older state is known, do not wait long for the coordinators: an administrator needs these pages
        to repair the cluster.
        """
        clock = self.environment.reactor
        if self._view is None:
            self._view = await self.directory.view()
        elif clock.seconds() < self._retry_at_s:
            return self._view, True
        else:
            request = Deferred.fromCoroutine(self.directory.view())
            try:
                self._view = await request.addTimeout(_TIMEOUT_S, clock)
            except Unavailable, DeferredTimeout:
                self._retry_at_s = clock.seconds() + _TIMEOUT_S
                return self._view, True
        self._viewed_at_s = clock.seconds()
        return self._view, False


@contextlib.asynccontextmanager
async def audited_action(
    audit: AuditLog, actor: str, action: Action, node_id: str
) -> AsyncIterator[None]:
    """Record the start and the outcome of an action on a server, for pages, the API and commands."""
    entry = await audit.start(actor, action, node_id)
    try:
        yield
    except PennCloudError as error:
        await audit.finish(entry, f"failed: {error}")
        raise
    await audit.finish(entry, "done")
