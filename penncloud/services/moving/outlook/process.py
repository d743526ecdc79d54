"""Runs the child process that reads one Outlook data file, and restarts it after a crash.

The reactor starts, kills and reaps the child. The thread of the `Reading` talks to it directly, because a
detour through the reactor for each item and block makes an import up to a third slower.
"""

from __future__ import annotations

import socket
from importlib.util import find_spec
from typing import Any, Final, TypeVar

import msgspec

from penncloud.platform.children.child import Child
from penncloud.platform.children.commands import python_command
from penncloud.platform.i18n import tr
from penncloud.services.formats.sources import SourceError, TryLater
from penncloud.services.moving.locations import Node, Reading
from penncloud.services.moving.outlook import wire
from penncloud.services.previews.renderer import harmless_variables

_T = TypeVar("_T", wire.FolderFacts, wire.Converted)

DAMAGED: Final = tr("it is damaged; repair the file with Outlook's SCANPST.EXE, or export it again")
CUT: Final = tr("the end of the file is missing; close Outlook, and copy the file again")
CRASHED: Final = tr("it is damaged, or reading it takes too much memory or time")
_CHILD: Final = "penncloud.services.moving.outlook.child"
# Timeout per response. The child's own limit is CPU time, which can take much longer on a busy machine.
_TIMEOUT_S: Final = 1800.0
_MAX_CRASHES: Final = 100
_MAX_READS_PER_BLOCK: Final = 100
_MAX_FACTS_BYTES: Final = 4096
_MAX_NOTES_BYTES: Final = 1_000_000
_DECODER: Final = msgspec.msgpack.Decoder(wire.Answer | wire.GetBlock)


class Process:
    """Controls the child process that reads one data file.

    `ask` blocks, and raises SourceError. `roles` are known after the first answer.
    """

    def __init__(self, reactor: Any, reading: Reading, file: Node) -> None:
        self._reactor = reactor
        self.file = file
        self.roles: dict[int, str] = {}
        self._reading = reading
        self._running: tuple[Child, socket.socket] | None = None
        self._crashes = 0
        self._remaining_s = 0.0

    def ask(self, request: wire.Request, expected: type[_T]) -> _T | wire.Failed:
        # An earlier item can be the cause of a crash, so a new child gets a second try.
        for _ in range(2 if self._running else 1):
            self._reading.check_open()
            answer = self._exchange(self._running[1] if self._running else self._start(), request)
            if isinstance(answer, (expected, wire.Failed)):
                return answer
            self.close()
            self._crashes += 1
        return wire.Failed("crash")

    def close(self) -> None:
        if self._running:
            (child, channel), self._running = self._running, None
            channel.close()
            self._reactor.callFromThread(child.kill)

    @property
    def is_cut(self) -> bool:
        """Whether the file is shorter than its header says (MS-PST, 2.2.2.5)."""
        head = self.file.read_at(0, 512)
        size = head[168:172] if head[10:11] in (b"\x0e", b"\x0f") else head[184:192]
        return self.file.size < max(512, int.from_bytes(size, "little"))

    def is_cache(self) -> bool:
        """Return whether the file is an OST file, Outlook's partial offline cache of a server mailbox."""
        return self.file.read_at(8, 2) == b"SO"

    def refusal(self, reason: str) -> SourceError:
        return SourceError(
            tr("“{path}” cannot be read: {reason}", path=self.file.position, reason=reason)
        )

    def _start(self) -> socket.socket:
        if self.file.is_folder or self.file.read_at(0, 4) != b"!BDN":
            raise self.refusal(
                tr("it is not a PST or OST file; if it is an archive, unpack it first")
            )
        if find_spec("pypff") is None:
            raise self.refusal(tr("the server lacks the Python package libpff-python"))
        if self._crashes >= _MAX_CRASHES:
            raise self.refusal(DAMAGED)
        channel = self._reading.thread.wait_for(self._spawn)
        answer = self._exchange(channel, wire.Open(self.file.size))
        if not isinstance(answer, wire.Opened):
            self.close()
            raise self.refusal(CUT if self.is_cut else DAMAGED if answer else CRASHED)
        self.roles = answer.roles
        return channel

    async def _spawn(self) -> socket.socket:
        child = Child(self._reactor)
        try:
            channel = child.spawn_with_socket(python_command(_CHILD), harmless_variables())
        except OSError as error:
            raise TryLater(tr("cannot start a process: {reason}", reason=error.strerror)) from error
        self._running = child, channel
        return channel

    def _exchange(self, channel: socket.socket, request: wire.Request) -> wire.Answer | None:
        """Send a request to the child, serve its block reads, and return its response.

        Return None if the child has ended, takes too long, or breaks the protocol.
        """
        limit = _MAX_FACTS_BYTES
        if isinstance(request, wire.GetItem):
            limit = request.max_bytes + _MAX_NOTES_BYTES
        data, self._remaining_s = msgspec.msgpack.encode(request), _TIMEOUT_S
        blocks = self.file.size // wire.BLOCK_BYTES + 1
        try:
            for _ in range(_MAX_READS_PER_BLOCK * blocks):
                channel.sendall(wire.LENGTH.pack(len(data)) + data)
                (size,) = wire.LENGTH.unpack(self._receive(channel, wire.LENGTH.size))
                if size > limit:
                    break
                answer: wire.Answer | wire.GetBlock = _DECODER.decode(self._receive(channel, size))
                if not isinstance(answer, wire.GetBlock):
                    return answer
                if not 0 <= answer.number < blocks:
                    break
                data = self.file.read_at(answer.number * wire.BLOCK_BYTES, wire.BLOCK_BYTES)
        except OSError, UnicodeError, RecursionError, msgspec.DecodeError:
            return None
        except SourceError:
            self.close()  # It still waits for the block.
            raise
        return None

    def _receive(self, channel: socket.socket, size: int) -> bytearray:
        data = bytearray()
        while len(data) < size:
            if self._remaining_s <= 0:
                raise TimeoutError
            began_s = self._reactor.seconds()
            channel.settimeout(self._remaining_s)
            if not (piece := channel.recv(min(size - len(data), 1 << 20))):
                raise ConnectionResetError
            self._remaining_s -= self._reactor.seconds() - began_s
            data += piece
        return data
