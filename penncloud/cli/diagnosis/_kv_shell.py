"""`penncloud kv shell`: a session of the key-value protocol, from a terminal or from stdin."""

from __future__ import annotations

import argparse
import os
import re
import select
import sys
from collections.abc import Callable
from typing import Any, Final

from attrs import frozen
from twisted.internet.task import deferLater

from penncloud.cli._cluster import add_cluster_options, get_cluster, run_connected
from penncloud.cli._command import DONE, FAILED, add_command
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.store.client.wire_session import WireSession
from penncloud.store.request_receiver import RequestReceiver
from penncloud.store.table import Unavailable
from penncloud.store.wire.messages import Error, Malformed, Reply, Request
from penncloud.store.wire.replies import encode_reply

_POLL_S: Final = 0.02
_READ_BYTES: Final = 64 * 1024
_LINES: Final = re.compile(rb"[^\n]*\n|[^\n]+")
# Stored values must not control the terminal.
_CONTROL: Final = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")
_GREETING: Final = """\
GET;row;col   PUTV;row;col;size;value   CPUT;row;col;size1;size2;old;new   DELE;row;col   WHERE;row;col   MAP
A size counts bytes, as in PUTV;greetings;en;5;Hello. Ctrl-D ends the session.
"""
# Hints that the shell prints after an error in a typed request, by error code.
_HINTS: Final = {
    "COMMAND": f"Commands are in upper case, with ; between their fields.\n{_GREETING}",
    "FRAMING": "A size counts bytes, including spaces at the end. In UTF-8, é has two.\n",
}


@frozen
class Console:
    """The shell's input and output. `read` returns None if nothing has arrived, and b"" at the end.

    `tell` shows text that is not a reply. `is_typed`: a person types the input.
    """

    read: Callable[[], bytes | None]
    write: Callable[[bytes], None]
    tell: Callable[[str], None]
    is_typed: bool


def add_shell(actions: Any) -> None:
    parser = add_command(
        actions,
        "shell",
        "send requests of the wire protocol from a terminal or stdin, and print the replies",
        _run,
        details="Requests such as GET;row;col and PUTV;row;col;size;value go to the row's primary.",
        example="penncloud kv shell",
    )
    add_cluster_options(parser)


def _run(arguments: argparse.Namespace) -> int:
    cluster = get_cluster(arguments)
    if cluster.store.url:
        raise ConfigurationError("this cloud stores its data in PostgreSQL: use `penncloud kv get`")
    console = Console(_read, _write, _tell, is_typed=sys.stdin.isatty())

    async def run(environment: Environment) -> int:
        return await Shell(environment, cluster.coordinators, arguments.timeout, console).run()

    return run_connected(arguments, run)


def _read() -> bytes | None:
    # Waiting here would stop the reactor, and with it notifications and Ctrl-C.
    is_readable, _, _ = select.select([sys.stdin], [], [], 0)
    return os.read(sys.stdin.fileno(), _READ_BYTES) if is_readable else None


def _write(data: bytes) -> None:
    sys.stdout.buffer.write(for_terminal(data) if sys.stdout.isatty() else data)
    sys.stdout.buffer.flush()


def _tell(text: str) -> None:
    print(text, end="", file=sys.stderr, flush=True)


def for_terminal(reply: bytes) -> bytes:
    """Return a reply with control characters and invalid UTF-8 as escapes."""
    text = reply.replace(b"\r\n", b"\n").decode("utf-8", "backslashreplace")
    return _CONTROL.sub(lambda match: f"\\x{ord(match[0]):02x}", text).encode()


class Shell:
    """Reads requests as a server does, so that a wrong size is noticed before anything is sent.

    `timeout_s` limits each request, and the wait for the rest of a value.
    """

    def __init__(
        self, environment: Environment, coordinators: list[str], timeout_s: float, console: Console
    ) -> None:
        self._clock = environment.reactor
        self._timeout_s = timeout_s
        self._console = console
        self._session = WireSession(environment, coordinators, timeout_s, self._print)
        self._receiver = RequestReceiver()
        self._is_line_open = False
        self._has_failed = False
        self._has_ended = False

    async def run(self) -> int:
        """Execute the input, and return the exit code. Raises Unavailable, unless the input is typed."""
        self._prompt(_GREETING)
        try:
            while not self._has_ended and (data := await self._next_input()):
                for line in _LINES.findall(data):
                    await self._take(line)
            await self._finish()
        finally:
            self._session.close()
        if self._console.is_typed:
            self._console.tell("\n")
            return DONE
        return FAILED if self._has_failed else DONE

    async def _next_input(self) -> bytes:
        """Return more input, or b"" at its end. A program that waits in the middle of a value ends it."""
        deadline = self._clock.seconds() + self._timeout_s
        while (data := self._console.read()) is None:
            is_in_value = self._receiver.partial is not None and not self._console.is_typed
            if is_in_value and self._clock.seconds() >= deadline:
                return b""
            await deferLater(self._clock, _POLL_S)
        return data

    async def _take(self, line: bytes) -> None:
        """Handle a line with its ending, or a part of one."""
        receiver = self._receiver
        is_blank = line in (b"\n", b"\r\n") and not self._is_line_open
        # A typed value ends with its line, so a blank line cannot belong to one.
        is_ignored = is_blank and (receiver.is_between_requests or self._console.is_typed)
        self._is_line_open = not line.endswith(b"\n")
        if not is_ignored:
            for request in receiver.feed(line):
                await self._execute(request)
        if self._console.is_typed and not self._is_line_open:
            if receiver.partial is not None:
                await self._refuse_short_value()
            self._prompt()

    async def _finish(self) -> None:
        """Handle a last line without an ending, and a request that is incomplete."""
        if self._is_line_open and not self._has_ended:
            await self._take(b"\n")
        if self._has_ended or self._receiver.is_between_requests:
            return
        if self._receiver.partial is not None:
            await self._refuse_short_value()
        else:
            await self._execute(Malformed("FRAMING", "MUTA lacks some operations", fatal=True))

    async def _refuse_short_value(self) -> None:
        assert self._receiver.partial is not None
        # The receiver has taken the last LF for a part of the value.
        excess = self._receiver.partial.missing_bytes + 1
        text = f"the size is {excess} more than the bytes of the value"
        await self._execute(Malformed("FRAMING", text, fatal=True))

    async def _execute(self, request: Request | Malformed) -> None:
        is_typed = self._console.is_typed
        if isinstance(request, Malformed) and request.fatal:
            if is_typed:
                self._receiver = RequestReceiver()
            else:
                self._has_ended = True
        try:
            reply = await self._session.execute(request)
        except Unavailable as error:
            if not is_typed:
                raise
            self._console.tell(f"penncloud: {error}\n")
            return
        if reply is not None:
            self._has_failed = self._has_failed or isinstance(reply, Error)
            self._print(reply)
        if is_typed and isinstance(reply, Error) and reply.code in _HINTS:
            self._console.tell(_HINTS[reply.code])

    def _print(self, reply: Reply) -> None:
        self._console.write(encode_reply(reply))

    def _prompt(self, before: str = "") -> None:
        if self._console.is_typed:
            self._console.tell(before + ("kv> " if self._receiver.is_between_requests else "... "))
