"""IMAP server: a factory of sessions."""

from __future__ import annotations

from typing import Any

from twisted.internet.protocol import ServerFactory

from penncloud.imap.context import ImapContext
from penncloud.imap.open_connections import ImapConnections
from penncloud.imap.session import ImapSession


class ImapServer(ServerFactory):
    """Creates a session for each connection. `is_encrypted`: connections begin with TLS."""

    noisy = False

    def __init__(
        self, context: ImapContext, connections: ImapConnections, *, is_encrypted: bool
    ) -> None:
        self._context = context
        self._connections = connections
        self._is_encrypted = is_encrypted

    def buildProtocol(self, addr: Any) -> ImapSession:
        return ImapSession(self._context, self._connections, is_encrypted=self._is_encrypted)
