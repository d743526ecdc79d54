"""Prepares a stored message for another server: converts it if necessary, and signs our own."""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator, Callable, Collection
from contextlib import aclosing
from functools import partial
from typing import Final

from attrs import define, field, frozen

from penncloud.platform.environment import Environment
from penncloud.services.mail.bodies import Bodies
from penncloud.services.mail.dkim import BodyHash, split_fields
from penncloud.services.mail.line_ends import LineEnds, with_crlf
from penncloud.services.mail.queue import Forward
from penncloud.smtp.client import Content
from penncloud.smtp.commands import Refusal
from penncloud.smtp.conversion import MAX_LINE_BYTES, convert, has_long_line
from penncloud.smtp.signer import Signer

_PIECE_BYTES: Final = 256 * 1024
_SIGNATURE: Final = re.compile(rb"(?im)^dkim-signature[ \t]*:")

_Read = Callable[[], AsyncGenerator[bytes, None]]


@frozen
class OutgoingContent:
    """The content of one message. It is held in memory only if it has to be converted."""

    _environment: Environment
    _bodies: Bodies
    _signer: Signer
    _message_id: str
    _sender: str
    _forward: Forward | None = None

    async def prepare(self, extensions: Collection[str]) -> Content:
        """Return the content for a server with these extensions. Raises Refusal and errors of the store."""
        allows_8bit = "8BITMIME" in extensions
        allows_utf8 = allows_8bit and "SMTPUTF8" in extensions
        read: _Read = partial(self._bodies.read, self._message_id)
        survey = await self._survey(read)
        is_foreign = self._forward is not None and not self._forward.is_own
        # A conversion would break the author's signature, so it is left out if the server can do without.
        stays_intact = is_foreign and survey.is_signed and not survey.has_nul
        if (survey.is_irregular and not stays_intact) or (survey.is_8bit and not allows_8bit):
            stored = await self._bodies.read_all(self._message_id, survey.size_bytes)
            converted = await self._environment.run_in_thread(
                lambda: convert(with_crlf(stored), allows_8bit=allows_8bit, allows_utf8=allows_utf8)
            )
            read = partial(_pieces, converted)
            survey = await self._survey(read)
        # A remaining long line is sent, because most servers take it.
        if survey.has_nul or (survey.is_8bit and not allows_8bit):
            kind = "binary data" if survey.has_nul else "8-bit text (8BITMIME)"
            raise Refusal(
                554,
                "5.6.3",
                f"The server does not accept {kind}, and the message cannot be converted"
                " because it is signed or malformed",
            )
        via = reversed(self._forward.via) if self._forward else ()
        prefix = "".join(f"Delivered-To: {each}\r\n" for each in via).encode()
        if not is_foreign:  # We do not vouch for what strangers have written.
            fields = split_fields(bytes(survey.header))
            prefix += await self._signer.sign(self._sender, fields, survey.body_hash.finish())
        return Content(
            len(prefix) + survey.size_bytes,
            partial(_with_prefix, prefix, read),
            is_8bit=survey.is_8bit,
            has_utf8_header=not survey.header.isascii(),
        )

    async def _survey(self, read: _Read) -> _Survey:
        survey, line_ends = _Survey(), LineEnds()
        async with aclosing(read()) as pieces:
            async for piece in pieces:
                await self._environment.run_in_thread(survey.feed, line_ends.convert(piece))
        return survey


@define
class _Survey:
    """Collects the size, header section and body hash of a message with CRLF line ends."""

    size_bytes: int = 0
    is_8bit: bool = False
    has_nul: bool = False
    has_long_line: bool = False
    header: bytearray = field(factory=bytearray)
    body_hash: BodyHash = field(factory=lambda: BodyHash("relaxed"))
    _is_in_body: bool = False
    _last_line: bytes = b""  # incomplete

    @property
    def is_irregular(self) -> bool:
        """Whether the message is converted for every server."""
        return self.has_nul or self.has_long_line or not self.header.isascii()

    @property
    def is_signed(self) -> bool:
        return _SIGNATURE.search(self.header) is not None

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


async def _pieces(data: bytes) -> AsyncGenerator[bytes, None]:
    for at in range(0, len(data), _PIECE_BYTES):
        yield data[at : at + _PIECE_BYTES]


async def _with_prefix(prefix: bytes, read: _Read) -> AsyncGenerator[bytes, None]:
    yield prefix
    async with aclosing(read()) as pieces:
        async for piece in pieces:
            yield piece
