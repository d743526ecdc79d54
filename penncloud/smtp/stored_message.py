"""Reads, examines and converts a stored message once for all the queue items that send it together."""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from functools import cached_property, partial
from typing import Final

from attrs import define, field, frozen
from twisted.internet.defer import DeferredLock

from penncloud.platform.environment import Environment
from penncloud.platform.scheduling.long_bytes import join_pieces, stream_of
from penncloud.services.base.blobs import BlobDamaged
from penncloud.services.mail.authentication.dkim import BodyHash, Canonicalization, split_fields
from penncloud.services.mail.message.line_ends import LineEnds, with_crlf
from penncloud.services.mail.message.summary import HEAD_BYTES
from penncloud.services.mail.storage.bodies import Bodies, NoSuchMessage
from penncloud.services.mail.trace.recorder import Traced
from penncloud.smtp.conversion import MAX_LINE_BYTES, convert, has_long_line

_SIGNATURE: Final = re.compile(rb"(?im)^dkim-signature[ \t]*:")
# Smaller pieces are examined in the reactor's thread, because changing the thread takes longer.
_MAX_DIRECT_BYTES: Final = 16 * 1024

Read = Callable[[], AsyncGenerator[bytes]]


@define
class Survey:
    """Collects the size, header section and body hash of a message with CRLF line ends."""

    body_hash: BodyHash
    size_bytes: int = 0
    is_8bit: bool = False
    has_nul: bool = False
    has_long_line: bool = False
    header: bytearray = field(factory=bytearray)
    _is_in_body: bool = False
    _last_line: bytes = b""  # incomplete

    @property
    def is_irregular(self) -> bool:
        """Whether the message must be converted regardless of the server's extensions."""
        return self.has_nul or self.has_long_line or not self.header.isascii()

    @property
    def is_signed(self) -> bool:
        return _SIGNATURE.search(self.header) is not None

    @cached_property
    def fields(self) -> list[bytes]:
        """The header fields, once the whole message has been fed."""
        return split_fields(bytes(self.header))

    def feed(self, data: bytes) -> None:
        self.size_bytes += len(data)
        self.is_8bit |= not data.isascii()
        self.has_nul |= b"\0" in data
        lines = self._last_line + data
        self.has_long_line |= has_long_line(lines)
        self._last_line = lines[-MAX_LINE_BYTES:].rpartition(b"\n")[2]
        if not self._is_in_body:
            self.header += data
            end = self.header.find(b"\r\n\r\n", max(0, len(self.header) - len(data) - 3))
            if end < 0:
                return
            self._is_in_body, data = True, bytes(self.header[end + 4 :])
            del self.header[end + 2 :]
        self.body_hash.feed(data)


@frozen(eq=False)
class Form:
    """A message as it is stored, or in another encoding."""

    read: Read
    survey: Survey


@define(eq=False)
class StoredMessage:
    """A message, which never changes. Only its first `HEAD_BYTES` and its conversions are held in memory.

    Methods raise the errors of `Bodies.read`.
    """

    _environment: Environment
    _bodies: Bodies
    id: str
    _head: bytes | None = field(default=None, init=False)
    _traced: Traced | None = field(default=None, init=False)
    _originals: dict[int, Form] = field(factory=dict, init=False)  # by offset
    _conversions: dict[tuple[Form, bool, bool], Form] = field(factory=dict, init=False)
    _lock: DeferredLock = field(factory=DeferredLock, init=False)

    async def identify(self) -> Traced | None:
        """Return what the mail log says about the message, without a sender. None: it is missing."""
        if self._traced is None:
            try:
                head = await self._read_head()
            except NoSuchMessage:
                return None
            except BlobDamaged:
                return Traced(self.id)  # The attempt reports it.
            self._traced = Traced.from_head(self.id, head, "")
        return self._traced

    async def original(self, *, skips_first_line: bool = False) -> Form:
        head = await self._read_head()
        offset = head.index(b"\n") + 1 if skips_first_line else 0
        async with self._lock:
            if offset not in self._originals:
                read: Read = partial(self._bodies.read, self.id, offset)
                if len(head) < HEAD_BYTES:
                    read = partial(stream_of, head[offset:])
                self._originals[offset] = Form(read, await self.survey(read))
        return self._originals[offset]

    async def converted(self, original: Form, *, allows_8bit: bool, allows_utf8: bool) -> Form:
        """Return the message for a server with or without 8BITMIME and SMTPUTF8."""
        key = original, allows_8bit, allows_utf8
        async with self._lock:
            if key not in self._conversions:
                async with aclosing(original.read()) as pieces:
                    stored = await join_pieces(pieces)
                content = await self._environment.run_in_thread(
                    lambda: convert(
                        with_crlf(stored), allows_8bit=allows_8bit, allows_utf8=allows_utf8
                    )
                )
                read = partial(stream_of, content)
                self._conversions[key] = Form(read, await self.survey(read))
        return self._conversions[key]

    async def survey(self, read: Read, canonicalization: Canonicalization = "relaxed") -> Survey:
        survey, line_ends = Survey(BodyHash(canonicalization)), LineEnds()
        async with aclosing(read()) as pieces:
            async for piece in pieces:
                if len(piece) <= _MAX_DIRECT_BYTES:
                    survey.feed(line_ends.convert(piece))
                else:
                    await self._environment.run_in_thread(survey.feed, line_ends.convert(piece))
        return survey

    async def _read_head(self) -> bytes:
        if self._head is None:
            self._head = await self._bodies.read_all(self.id, HEAD_BYTES)
        return self._head
