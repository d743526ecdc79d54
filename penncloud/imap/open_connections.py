"""The open connections of an IMAP server: limits their number, and closes them when it stops."""

from __future__ import annotations

from typing import Any, Final, Protocol

from prometheus_client import CollectorRegistry, Gauge
from twisted.internet.task import deferLater

from penncloud.platform.config import Imap
from penncloud.platform.connection_table import ConnectionTable

# Time for running commands when the server stops.
_STOP_TIMEOUT_S: Final = 10.0


class Session(Protocol):
    client: str
    is_busy: bool
    transport: Any

    @property
    def is_idle(self) -> bool: ...

    def say_bye(self, reason: str) -> None: ...

    def __hash__(self) -> int: ...


class ImapConnections:
    """Open connections of all ports."""

    def __init__(self, reactor: Any, registry: CollectorRegistry, config: Imap) -> None:
        self._reactor = reactor
        self._sessions: set[Session] = set()
        self._is_stopping = False
        self._table: ConnectionTable[Session] = ConnectionTable(0)
        self.configure(config)
        Gauge("penncloud_imap_sessions", "Open connections.", registry=registry).set_function(
            lambda: len(self._sessions)
        )

    def configure(self, config: Imap) -> None:
        self._table.limit = config.max_connections
        self._table.limit_per_client = config.max_connections_per_client

    def add(self, session: Session) -> bool:
        """Return whether the connection can be used."""
        self._sessions.add(session)
        return not self._is_stopping and self._count(session, "")

    def add_login(self, session: Session, user: str) -> bool:
        """Count a connection for its user from now on, because all users of an office may have one address.

        Return whether it can still be used.
        """
        if session not in self._table:
            return False
        self._table.remove(session)
        return self._count(session, user)

    def _count(self, session: Session, user: str) -> bool:
        surplus = self._table.add(session, session.client, user)
        if surplus is not None and surplus is not session:
            surplus.say_bye("Too many connections")
        return surplus is not session

    def set_silent(self, session: Session, silent: bool) -> None:
        """Record whether the server waits for the client. If there are too many, such sessions are closed."""
        self._table.set_silent(session, silent)

    def remove(self, session: Session) -> None:
        self._sessions.discard(session)
        self._table.remove(session)

    async def stop(self) -> None:
        """Close all sessions. Running commands are completed first, within a time limit."""
        self._is_stopping = True
        deadline_s = self._reactor.seconds() + _STOP_TIMEOUT_S
        while self._sessions and self._reactor.seconds() < deadline_s:
            for session in list(self._sessions):
                if not session.is_busy or session.is_idle:
                    session.say_bye("The server is stopping. Please reconnect.")
            await deferLater(self._reactor, 0.05, lambda: None)
        for session in list(self._sessions):
            session.transport.abortConnection()
