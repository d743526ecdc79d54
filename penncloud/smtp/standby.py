"""Shares a host's SMTP ports between its mail server and the frontends that stand by for it.

The kernel decides who has a port. A frontend takes a free one, and gives it back when the mail server reports
that it waits.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final

from twisted.internet.defer import CancelledError, Deferred, maybeDeferred
from twisted.internet.interfaces import IListeningPort
from twisted.internet.task import LoopingCall, deferLater
from twisted.logger import Logger

from penncloud.platform.config import Smtp
from penncloud.platform.connections.listening import PortTaken, listen
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.rpc.endpoints import address_text
from penncloud.store.client.directory import ServerDirectory
from penncloud.store.coordinator.messages import NodeInfo

# Interval at which a standby process tries to take over the port.
TAKEOVER_INTERVAL_S: Final = 0.2
# Interval at which a frontend that has a port asks for the state of the mail server.
POLL_INTERVAL_S: Final = 1.0
# A frontend that starts leaves the ports to the mail server for this long.
HEAD_START_S: Final = 10.0
# After giving a port back, a frontend waits long enough for other frontends to give it back, too.
YIELD_S: Final = 3.0


class StandbyPort:
    """TCP port that one process of a host uses while others wait for it.

    The kernel frees the port when its process ends for any reason, so a waiting process soon takes
    it over.
    """

    log = Logger()

    def __init__(self, reactor: Any, host: str, port: int, factory: Any) -> None:
        self._listen = lambda: listen(reactor, host, port, factory)
        self._address = address_text(host, port)
        self._retry = LoopingCall(self._take_over)
        self._retry.clock = reactor
        self.listening: IListeningPort | None = None

    async def open(self, *, wait: bool) -> None:
        """Listen on the port. Raises ConfigurationError.

        With `wait`, a port that another process uses is no error: it is taken over in the
        background.
        """
        try:
            self.listening = await self._listen()
        except PortTaken:
            if not wait:
                raise
            self.log.info(
                "waiting for {address}, which another process uses", address=self._address
            )
            self.stand_by()

    def stand_by(self) -> None:
        """Take over the port as soon as it is free."""
        self._retry.start(TAKEOVER_INTERVAL_S, now=False)

    async def _take_over(self) -> None:
        try:
            self.listening = await self._listen()
        except PortTaken:
            return
        except ConfigurationError as error:
            self.log.error("{error}; will be retried", error=str(error))
            return
        self._retry.stop()
        self.log.info("took over {address}", address=self._address)

    async def close(self) -> None:
        if self._retry.running:
            self._retry.stop()
        listening, self.listening = self.listening, None
        if listening is not None:
            await maybeDeferred(listening.stopListening)


class Fallback:
    """Makes a frontend listen on the ports of its host's mail server only while that server is down."""

    log = Logger()

    def __init__(self, clock: Any, directory: ServerDirectory, mail_server: Smtp) -> None:
        self._clock = clock
        self._directory = directory
        self._address = mail_server.public_host, mail_server.port
        self._running: Deferred[None] | None = None

    def start(self, ports: Sequence[StandbyPort]) -> None:
        self._running = Deferred.fromCoroutine(self._run(ports))

    async def stop(self) -> None:
        if self._running is not None:
            self._running.cancel()
            with suppress(CancelledError):
                await self._running

    async def _run(self, ports: Sequence[StandbyPort]) -> None:
        await self._wait_for_mail_server()
        while True:
            for port in ports:
                port.stand_by()
            while not await self._is_in_the_way(ports):
                await deferLater(self._clock, POLL_INTERVAL_S)
            self.log.info("giving the mail ports back to the mail server")
            for port in ports:
                await port.close()
            await deferLater(self._clock, YIELD_S)

    async def _wait_for_mail_server(self) -> None:
        end_s = self._clock.seconds() + HEAD_START_S
        while self._clock.seconds() < end_s and await self._find_mail_server() is None:
            await deferLater(self._clock, POLL_INTERVAL_S)

    async def _is_in_the_way(self, ports: Sequence[StandbyPort]) -> bool:
        if not any(each.listening for each in ports):
            return False
        server = await self._find_mail_server()
        return server is not None and server.mail == "stands by for mail"

    async def _find_mail_server(self) -> NodeInfo | None:
        """Return the host's mail server if it is known to be running."""
        try:
            nodes = (await self._directory.view()).nodes
        except PennCloudError:
            return None
        for node in nodes:
            is_own = node.role == "smtp" and (node.host, node.port) == self._address
            if is_own and node.state == "live":
                return node
        return None
