"""Starts `render_parent` when it is needed, and lets it fork the decoders."""

from __future__ import annotations

import os
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress
from pathlib import Path
from typing import Any, Final

from penncloud.platform.children.child import Child
from penncloud.platform.children.commands import python_command
from penncloud.platform.children.fork_client import ForkClient
from penncloud.platform.flow_control import FlowControl
from penncloud.platform.i18n import NEUTRAL, Locale

LIFETIME_S: Final = 300.0
_PARENT: Final = "penncloud.services.previews.render_parent"
# What Python needs to find its modules and temporary files. Other variables can contain secrets.
_VARIABLES: Final = ("HOME", "PYTHONHOME", "PYTHONPATH", "PYTHONUSERBASE", "TMPDIR")


class Forker:
    """Keeps the socket of the latest parent, which ends when this process does."""

    def __init__(self, reactor: Any, lifetime_s: float = LIFETIME_S) -> None:
        self._reactor = reactor
        self._lifetime_s = lifetime_s
        self._client: ForkClient | None = None

    def fork(self, kind: str, locale: Locale = NEUTRAL) -> Decoder:
        """Request a child. Its input can be sent at once. Raises OSError."""
        child = Decoder(self._reactor)
        request = (kind if locale == NEUTRAL else " ".join((kind, *locale))).encode()
        if self._client is not None:
            with suppress(ConnectionError):  # The parent has died, or its lifetime is over.
                self._client.fork(child, request)
                return child
            self._client.close()
            self._client = None
        self._client = ForkClient(self._reactor, self._spawn_parent)
        self._client.fork(child, request)
        return child

    def _spawn_parent(self, channel: int) -> Child:
        parent = Child(self._reactor)
        command = python_command(_PARENT, str(self._lifetime_s))
        variables = {name: os.environ[name] for name in _VARIABLES if name in os.environ}
        # It must not inherit our stderr, for whose end `up --detach` waits.
        with Path(os.devnull).open("wb") as nowhere:
            descriptors = {0: channel, 1: channel, 2: nowhere.fileno()}
            parent.spawn(command, variables, descriptors=descriptors)
        return parent


class Decoder(Child):
    """A child that gets its input in pieces."""

    def connectionMade(self) -> None:
        self._is_reading = True

    def inConnectionLost(self) -> None:
        self._is_reading = False

    async def send(self, head: bytes, content: AsyncGenerator[bytes, None]) -> None:
        """Write the child's whole input, unless it ends before."""
        flow_control = FlowControl()
        self.transport.registerProducer(flow_control, True)
        self.transport.write(head)
        async with aclosing(content) as pieces:
            async for piece in pieces:
                if not self._is_reading:
                    return
                self.transport.write(piece)
                await flow_control.wait()
        self.transport.unregisterProducer()
        self.transport.closeStdin()
