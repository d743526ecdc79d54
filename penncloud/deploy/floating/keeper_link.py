"""The connection to a keeper, the privileged process that runs keepalived.

Root starts the keeper as its child. For our services' user, systemd starts it.
"""

from __future__ import annotations

import os
from contextlib import suppress
from typing import Any, Final

import msgspec
from twisted.internet.defer import Deferred, DeferredQueue
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.endpoints import UNIXClientEndpoint
from twisted.internet.error import ConnectError
from twisted.internet.protocol import Protocol, connectionDone
from twisted.python.failure import Failure

from penncloud.deploy.agents.processes import ServerChild
from penncloud.deploy.floating.orders import Order, Status
from penncloud.deploy.systemd_units import KEEPER_SOCKET
from penncloud.platform import container
from penncloud.platform.children.commands import python_command
from penncloud.platform.i18n import tr, with_advice
from penncloud.platform.i18n.encoding import decode_worded
from penncloud.rpc.endpoints import connect

KEEPER_COMMAND: Final = tuple(python_command("penncloud.deploy.floating.keeper"))
# The first answer includes the start of Python, which is slow on a busy machine.
_START_TIMEOUT_S: Final = 90.0
_ANSWER_TIMEOUT_S: Final = 15.0
_END_TIMEOUT_S: Final = 5.0
_NO_RIGHTS: Final = with_advice(
    tr("only root can move an address"),
    tr("run PennCloud as root, or as a service with `penncloud install --data DIR --now`"),
)
_NO_SERVICE: Final = tr(
    "write COMPOSE_PROFILES=address into .env, and run `docker compose up --build --detach`"
)


class KeeperLink:
    """The agent's connection to the keeper, the privileged process that manages the floating IP.

    It starts the keeper on first use, and again after `close` or a failure.
    """

    def __init__(self, reactor: Any) -> None:
        self._reactor = reactor
        self._lines: _Lines | None = None

    async def give(self, order: Order) -> Status:
        """Send an instruction to the process that manages the floating IP, and return its status.

        Send one order at a time.
        Failures are in `Status.defect`.
        """
        timeout_s = _START_TIMEOUT_S if self._lines is None else _ANSWER_TIMEOUT_S
        if self._lines is None:
            try:
                self._lines = await self._connect()
            except ConnectError:
                return Status(_NO_SERVICE if container.is_inside() else _NO_RIGHTS)
        self._lines.transport.write(msgspec.json.encode(order) + b"\n")
        try:
            status = await self._lines.answers.get().addTimeout(timeout_s, self._reactor)
        except DeferredTimeout:
            status = Status(tr("the process that runs keepalived does not answer"))
        if status.defect:
            await self.close()
        return status

    async def close(self) -> None:
        """Stop the process that manages the floating IP, which releases the address."""
        lines, self._lines = self._lines, None
        if lines is not None:
            lines.transport.loseConnection()
            with suppress(DeferredTimeout):
                await lines.ended.addTimeout(_END_TIMEOUT_S, self._reactor)

    async def _connect(self) -> _Lines:
        if os.geteuid() != 0:
            return await connect(UNIXClientEndpoint(self._reactor, KEEPER_SOCKET), _Lines)
        child = _KeeperChild(self._reactor)
        child.spawn(KEEPER_COMMAND)
        return child.lines


class _Lines(Protocol):
    """Reads one `Status` per line. Twisted's LineReceiver does not work with a process transport."""

    transport: Any

    def __init__(self) -> None:
        self.answers: DeferredQueue[Status] = DeferredQueue()
        self.ended: Deferred[None] = Deferred()
        self._received = b""

    def dataReceived(self, data: bytes) -> None:
        *lines, self._received = (self._received + data).split(b"\n")
        for line in lines:
            self.answers.put(decode_worded(line, Status))

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self.ended.callback(None)
        self.answers.put(Status(tr("the process that runs keepalived has ended")))


class _KeeperChild(ServerChild):
    """The child process that manages the floating IP. `lines` is connected to its stdin and stdout."""

    def __init__(self, reactor: Any) -> None:
        self.lines = _Lines()
        super().__init__(reactor, "keeper", lambda _: self.lines.connectionLost())

    def connectionMade(self) -> None:
        self.lines.makeConnection(self.transport)

    def outReceived(self, data: bytes) -> None:
        self.lines.dataReceived(data)
