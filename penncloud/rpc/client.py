"""An RPC client that reconnects whenever its connection is lost."""

from __future__ import annotations

from typing import Any, Final, TypeVar

import msgspec
from twisted.internet.defer import CancelledError, Deferred
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import tr
from penncloud.platform.tls import Roles
from penncloud.rpc.backoff import LONGEST_S, Backoff
from penncloud.rpc.endpoints import SERVERS, address_text, connect, internal_endpoint
from penncloud.rpc.errors import Disconnected, RpcBusy
from penncloud.rpc.protocol import MAX_CALLS, Calls, Hooks, RpcProtocol

CONNECT_TIMEOUT_S: Final = 5.0
# A connection that was lost earlier than this does not reset the back-off.
STABLE_S: Final = 5.0

_T = TypeVar("_T")


class RpcClient:
    """Keeps a connection to host:port between `start` and `stop`.

    With TLS, the server's certificate must have one of `roles`. `calls` are those that the server can
    make over the connection. `hooks` are called whenever the connection is established or lost.
    """

    log = Logger()

    def __init__(
        self,
        environment: Environment,
        host: str,
        port: int,
        *,
        calls: Calls | None = None,
        hooks: Hooks | None = None,
        longest_pause_s: float = LONGEST_S,
        roles: Roles = SERVERS,
    ) -> None:
        self.address = address_text(host, port)
        # Why the last connection failed or ended.
        self.error = ""
        self._reactor = environment.reactor
        self._endpoint = internal_endpoint(environment, host, port, CONNECT_TIMEOUT_S, roles)
        self._calls = calls or Calls()
        self._hooks = hooks or Hooks()
        self._backoff = Backoff(environment.random, longest_s=longest_pause_s)
        self._is_running = False
        self._connecting: Deferred[None] | None = None
        self._reconnect_timer: Any = None
        self._connection: RpcProtocol | None = None
        self._opened_at = 0.0
        self._waiters: list[Deferred[RpcProtocol]] = []
        self._closed: Deferred[None] | None = None
        self._is_failure_logged = False

    @property
    def connection(self) -> RpcProtocol | None:
        """The connection, if it is established."""
        current = self._connection
        return current if current is not None and current.is_open else None

    def start(self) -> None:
        if not self._is_running:
            self._is_running = True
            self._backoff.reset()
            self._connect()

    async def stop(self) -> None:
        """Close the connection when everything written so far has been sent, and wait for its end."""
        if not self._is_running:
            return
        self._is_running = False
        if self._reconnect_timer is not None:
            self._reconnect_timer.cancel()
            self._reconnect_timer = None
        if self._connecting is not None:
            self._connecting.cancel()
        waiters, self._waiters = self._waiters, []
        for waiter in waiters:
            waiter.errback(Disconnected(f"the connection to {self.address} was stopped"))
        if self._connection is not None:
            self._closed = Deferred()
            self._connection.close()
            await self._closed

    async def call(self, message: msgspec.Struct, answer: type[_T], timeout_s: float) -> _T:
        """Make a call, if necessary after waiting for the connection; see `RpcProtocol.call`.

        `timeout_s` includes the waiting time.
        """
        deadline = self._reactor.seconds() + timeout_s
        connection = await self.when_connected(timeout_s)
        remaining_s = max(0.001, deadline - self._reactor.seconds())
        return await connection.call(message, answer, remaining_s)

    def when_connected(self, timeout_s: float) -> Deferred[RpcProtocol]:
        """Fire with the established connection. Fails with Disconnected after `timeout_s`, or RpcBusy."""
        result: Deferred[RpcProtocol] = Deferred(self._remove_waiter)
        if (current := self.connection) is not None:
            result.callback(current)
        elif not self._is_running:
            result.errback(Disconnected(f"the connection to {self.address} is not started"))
        elif len(self._waiters) >= MAX_CALLS:
            result.errback(RpcBusy(f"{MAX_CALLS} calls are waiting for {self.address}"))
        else:
            self._waiters.append(result)
            result.addTimeout(timeout_s, self._reactor, self._wait_timed_out)
        return result

    def _remove_waiter(self, waiter: Deferred[RpcProtocol]) -> None:
        if waiter in self._waiters:
            self._waiters.remove(waiter)

    def _wait_timed_out(self, value: Any, waited_s: float) -> Any:
        if isinstance(value, Failure) and value.check(CancelledError):
            raise Disconnected(
                tr(
                    "no connection to {address} within {seconds} s",
                    address=self.address,
                    seconds=f"{waited_s:g}",
                )
            )
        return value

    # -- connecting ------------------------------------------------------------------------------

    def _connect(self) -> None:
        self._reconnect_timer = None
        connecting = connect(self._endpoint, self._build_protocol)
        self._connecting = connecting.addCallbacks(self._connected, self._connect_failed)

    def _build_protocol(self) -> RpcProtocol:
        hooks = Hooks(self._connection_opened, self._connection_closed)
        return RpcProtocol(self._reactor, self._calls, "client", hooks=hooks)

    def _connected(self, connection: RpcProtocol) -> None:
        self._connecting = None
        self._connection = connection

    def _connect_failed(self, failure: Failure) -> None:
        self._connecting = None
        self._reconnect_later(failure.getErrorMessage())

    def _reconnect_later(self, reason: str) -> None:
        self.error = reason
        if not self._is_running:
            return
        if not self._is_failure_logged:  # once, not for every attempt
            self._is_failure_logged = True
            self.log.info("no connection to {address}: {why}", address=self.address, why=reason)
        self._reconnect_timer = self._reactor.callLater(self._backoff.next_s(), self._connect)

    def _connection_opened(self, connection: RpcProtocol) -> None:
        self._connection = connection
        self._is_failure_logged = False
        self._opened_at = self._reactor.seconds()
        self._hooks.opened(connection)
        waiters, self._waiters = self._waiters, []
        for waiter in waiters:
            waiter.callback(connection)

    def _connection_closed(self, connection: RpcProtocol, reason: Failure) -> None:
        self._connection = None
        if connection.was_open:
            if self._reactor.seconds() - self._opened_at >= STABLE_S:
                self._backoff.reset()
            self._hooks.closed(connection, reason)
        if self._closed is not None:
            closed, self._closed = self._closed, None
            closed.callback(None)
        self._reconnect_later(reason.getErrorMessage())
