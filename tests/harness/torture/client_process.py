"""Starts client processes and sends them commands."""

from __future__ import annotations

import os
import sys
from collections.abc import Sequence
from typing import Any, Final

import msgspec
from attrs import define, field
from twisted.internet.defer import Deferred
from twisted.internet.error import ProcessExitedAlready
from twisted.internet.protocol import ProcessProtocol
from twisted.logger import Logger

from penncloud.platform.children.commands import child_environment
from penncloud.platform.errors import PennCloudError
from tests.harness.torture.client_protocol import MAX_LINE_BYTES, ClientConfig, Command, Reply

# A client that does not reply within this time hangs: all operations have shorter deadlines.
COMMAND_TIMEOUT_S: Final = 300.0
_STDERR_BYTES: Final = 4096


class ClientFailed(PennCloudError):
    """A client process exited or does not reply. The message contains the end of its stderr."""


@define(eq=False)
class ClientProcess(ProcessProtocol):
    """A running client process."""

    name: str
    _reactor: Any
    ended: Deferred[None] = field(factory=Deferred)
    _numbers: int = 0
    _waiting: dict[int, Deferred[Reply]] = field(factory=dict)
    _line: bytes = b""
    _stderr: bytes = b""
    _has_ended: bool = False

    log = Logger()

    def start(self, client_config: ClientConfig, command_prefix: Sequence[str]) -> None:
        """Start the process. `command_prefix` makes it run on another host."""
        text = msgspec.json.encode(client_config).decode()
        command = [sys.executable, "-m", "tests.harness.torture", "--client", text]
        arguments = [*command_prefix, *command]
        environment = child_environment(os.environ)
        self._reactor.spawnProcess(self, arguments[0], arguments, env=environment)

    def call(self, command: type[Any], **fields: Any) -> Deferred[Reply]:
        """Send a command. Fires with the reply, or fails with ClientFailed."""
        self._numbers += 1
        answered: Deferred[Reply] = Deferred()
        if self._has_ended or self.transport is None:
            answered.errback(ClientFailed(self._error_message("has exited")))
            return answered
        self._waiting[self._numbers] = answered
        message: Command = command(number=self._numbers, **fields)
        self.transport.write(msgspec.json.encode(message) + b"\n")
        return answered.addTimeout(COMMAND_TIMEOUT_S, self._reactor, self._too_late)

    def _too_late(self, _: Any, timeout_s: float) -> Any:
        raise ClientFailed(self._error_message(f"did not reply within {timeout_s:g} s"))

    def kill(self) -> None:
        if self.transport is not None and not self._has_ended:
            try:
                self.transport.signalProcess("KILL")
            except ProcessExitedAlready:
                return

    # -- IProcessProtocol ------------------------------------------------------------------------

    def outReceived(self, data: bytes) -> None:
        *lines, self._line = (self._line + data).split(b"\n")
        for line in lines:
            answer = msgspec.json.decode(line, type=Reply)
            waiting = self._waiting.pop(answer.number, None)
            if waiting is not None and not waiting.called:
                waiting.callback(answer)
        if len(self._line) > MAX_LINE_BYTES:
            self.kill()

    def errReceived(self, data: bytes) -> None:
        self._stderr = (self._stderr + data)[-_STDERR_BYTES:]

    def processEnded(self, reason: Any) -> None:
        self._has_ended = True
        waiting, self._waiting = self._waiting, {}
        for answered in waiting.values():
            if not answered.called:
                answered.errback(ClientFailed(self._error_message("has exited")))
        self.ended.callback(None)

    def _error_message(self, what: str) -> str:
        stderr = self._stderr.decode("utf-8", "replace").strip()
        return f"{self.name} {what}" + (f": {stderr}" if stderr else "")
