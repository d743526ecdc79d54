"""Starts `render_parent` when it is needed, lets it fork children, and connects to their pipes."""

from __future__ import annotations

import os
import socket
from collections.abc import AsyncGenerator, Sequence
from contextlib import ExitStack, aclosing, suppress
from pathlib import Path
from typing import Any, Final

from twisted.internet.defer import Deferred
from twisted.internet.error import ProcessExitedAlready
from twisted.internet.process import ProcessReader, ProcessWriter
from twisted.internet.protocol import ProcessProtocol

from penncloud.platform.flow_control import FlowControl
from penncloud.platform.i18n import NEUTRAL, Locale
from penncloud.platform.python_children import child_environment, python_command

LIFETIME_S: Final = 300.0
MAX_OUTPUT_BYTES: Final = 16 * 1024 * 1024
_MAX_ERROR_BYTES: Final = 2000
# A parent that takes longer to kill a child is killed itself, and its children with it.
KILL_S: Final = 30.0
_PARENT: Final = "penncloud.services.previews.render_parent"
# What Python needs to find its modules and temporary files. Other variables can contain secrets.
_VARIABLES: Final = ("HOME", "PYTHONHOME", "PYTHONPATH", "PYTHONUSERBASE", "TMPDIR")


class Forker:
    """Keeps the socket of the latest parent, which ends when this process does."""

    def __init__(self, reactor: Any, lifetime_s: float = LIFETIME_S) -> None:
        self._reactor = reactor
        self._lifetime_s = lifetime_s
        self._requests: socket.socket | None = None
        self._parent: Any = None

    def fork(self, kind: str, locale: Locale = NEUTRAL) -> Child:
        """Request a child. Its input can be sent at once. Raises OSError."""
        with ExitStack() as ours, ExitStack() as theirs:
            status, remote = socket.socketpair()
            ours.enter_context(status)
            kept, sent = [], [theirs.enter_context(remote).fileno()]
            for is_input in (True, False, False):
                own, other = reversed(os.pipe()) if is_input else os.pipe()
                ours.callback(os.close, own)
                theirs.callback(os.close, other)
                kept.append(own)
                sent.append(other)
            self._request(kind if locale == NEUTRAL else " ".join((kind, *locale)), sent)
            ours.pop_all()
        return Child(self._reactor, self._parent, status.detach(), kept)

    def _request(self, message: str, descriptors: Sequence[int]) -> None:
        if self._requests is not None:
            try:
                socket.send_fds(self._requests, [message.encode()], descriptors)
            except ConnectionError:  # The parent has died, or its lifetime is over.
                self._requests.close()
                self._requests = None
            else:
                return
        self._requests, remote = socket.socketpair(type=socket.SOCK_SEQPACKET)
        self._requests.setblocking(False)
        command = python_command(_PARENT, str(self._lifetime_s))
        variables = {name: os.environ[name] for name in _VARIABLES if name in os.environ}
        # It must not inherit our stderr, for whose end `up --detach` waits.
        with remote, Path(os.devnull).open("wb") as nowhere:
            self._parent = self._reactor.spawnProcess(
                ProcessProtocol(),
                command[0],
                command,
                env=child_environment(variables),
                childFDs={0: remote.fileno(), 1: remote.fileno(), 2: nowhere.fileno()},
            )
        socket.send_fds(self._requests, [message.encode()], descriptors)


class Child:
    """A forked process. It is killed if its `output` exceeds MAX_OUTPUT_BYTES."""

    def __init__(self, reactor: Any, parent: Any, status: int, pipes: Sequence[int]) -> None:
        self.output = bytearray()
        self.errors = b""
        self._reactor = reactor
        self._parent = parent
        self._code = b""
        self._ended: Deferred[None] = Deferred()
        self._parent_timeout: Any = None
        stdin, stdout, stderr = pipes
        self._stdin: Any = ProcessWriter(reactor, self, "stdin", stdin)
        readable = {"status": status, "stdout": stdout, "stderr": stderr}
        for name, descriptor in readable.items():
            ProcessReader(reactor, self, name, descriptor)
        self._open = {"stdin": stdin, **readable}

    async def send(self, head: bytes, content: AsyncGenerator[bytes, None]) -> None:
        """Write the child's whole input, unless it ends before."""
        flow_control = FlowControl()
        self._stdin.registerProducer(flow_control, True)
        self._stdin.write(head)
        async with aclosing(content) as pieces:
            async for piece in pieces:
                if "stdin" not in self._open:
                    return
                self._stdin.write(piece)
                await flow_control.wait()
        self._stdin.unregisterProducer()
        self._stdin.loseConnection()

    async def wait(self) -> int | None:
        """Return the exit code, which is negative for a signal, or None if the parent has failed."""
        if self._open:
            self._ended = Deferred()  # An earlier wait may have been cancelled.
            await self._ended
        return int(self._code) if self._code else None

    def kill(self) -> None:
        if "status" in self._open and self._parent_timeout is None:
            self._parent_timeout = self._reactor.callLater(KILL_S, self._kill_parent)
            with suppress(ConnectionError):
                os.write(self._open["status"], b"kill")

    def _kill_parent(self) -> None:
        with suppress(ProcessExitedAlready):
            self._parent.signalProcess("KILL")

    def childDataReceived(self, name: str, data: bytes) -> None:
        if name == "status":
            self._code += data
        elif name == "stderr":
            self.errors = (self.errors + data)[-_MAX_ERROR_BYTES:]
        elif len(self.output) <= MAX_OUTPUT_BYTES:
            self.output += data
        if len(self.output) > MAX_OUTPUT_BYTES:
            self.kill()

    def childConnectionLost(self, name: str, _reason: object) -> None:
        os.close(self._open.pop(name))
        if not self._open:
            if self._parent_timeout is not None and self._parent_timeout.active():
                self._parent_timeout.cancel()
            self._ended.callback(None)
