"""Prepares a stored message for another server: converts it, DKIM-signs our mail, ARC-seals forwards."""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator, Callable, Collection, Sequence
from contextlib import aclosing
from functools import partial
from typing import Final

from attrs import define, field, frozen

from penncloud.platform.environment import Environment
from penncloud.platform.scheduling.long_bytes import join_pieces, stream_of
from penncloud.services.mail.authentication.dkim import (
    BodyDigest,
    BodyHash,
    Canonicalization,
    field_name,
    split_fields,
)
from penncloud.services.mail.delivery.forwarding import MAX_HOPS, old_server_field
from penncloud.services.mail.message.line_ends import LineEnds, with_crlf
from penncloud.services.mail.queue.items import Forward
from penncloud.services.mail.storage.bodies import Bodies
from penncloud.smtp.client import Content
from penncloud.smtp.commands import Refusal
from penncloud.smtp.conversion import MAX_LINE_BYTES, convert, has_long_line
from penncloud.smtp.signer import Signer

LOOP_STATUS: Final = "5.4.6"

_SIGNATURE: Final = re.compile(rb"(?im)^dkim-signature[ \t]*:")

_Read = Callable[[], AsyncGenerator[bytes]]


@frozen
class OutgoingContent:
    """The content of one message. It is held in memory only if it has to be converted."""

    _environment: Environment
    _bodies: Bodies
    _signer: Signer
    _message_id: str
    _sender: str
    _forward: Forward | None = None
    _old_address: str = ""  # the recipient, if the message is for the old server
    _list_fields: bytes = b""  # see `Item`
    _may_sign: bool = True

    async def prepare(self, extensions: Collection[str]) -> Content:
        """Return the content for a server with these extensions. Raises Refusal and errors of the store."""
        allows_8bit = "8BITMIME" in extensions
        allows_utf8 = allows_8bit and "SMTPUTF8" in extensions
        read: _Read = partial(self._bodies.read, self._message_id)
        if self._list_fields:
            start = (await self._bodies.read_all(self._message_id, 4096)).index(b"\n") + 1
            rest = partial(self._bodies.read, self._message_id, start)
            read = partial(_with_prefix, self._list_fields, rest)
        survey = original = await self._survey(read)
        is_foreign = self._forward is not None and not self._forward.is_own
        # A conversion would break the author's signature, so it is left out if the server can do without.
        stays_intact = is_foreign and survey.is_signed and not survey.has_nul
        if (survey.is_irregular and not stays_intact) or (survey.is_8bit and not allows_8bit):
            async with aclosing(read()) as pieces:
                stored = await join_pieces(pieces)
            converted = await self._environment.run_in_thread(
                lambda: convert(with_crlf(stored), allows_8bit=allows_8bit, allows_utf8=allows_utf8)
            )
            read = partial(stream_of, converted)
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
        prefix = self._trace_fields(original)
        if self._may_sign and not is_foreign:  # We do not vouch for what strangers have written.
            fields = split_fields(bytes(survey.header))
            prefix += await self._signer.sign(self._sender, fields, survey.body_hash.finish())
        if self._forward is not None:
            prefix = await self._seal(self._forward, original, prefix, survey) + prefix
        return Content(
            len(prefix) + survey.size_bytes,
            partial(_with_prefix, prefix, read),
            is_8bit=survey.is_8bit,
            has_utf8_header=not survey.header.isascii(),
        )

    def _trace_fields(self, stored: _Survey) -> bytes:
        """Return the loop detection headers. Raises Refusal if the old server has sent the message back."""
        via = self._forward.via if self._forward else ()
        mark = b""
        if self._old_address:
            mark, via = old_server_field(self._old_address), via[:-1]
            fields = split_fields(bytes(stored.header))
            is_back = mark.lower().split() in (each.lower().split() for each in fields)
            if is_back or sum(field_name(each) == "received" for each in fields) > MAX_HOPS:
                raise Refusal(554, LOOP_STATUS, "The old server has sent the message back")
        return mark + "".join(f"Delivered-To: {each}\r\n" for each in reversed(via)).encode()

    async def _seal(self, forward: Forward, stored: _Survey, prefix: bytes, sent: _Survey) -> bytes:
        """Return the ARC headers that seal a forwarded message, or b"" if it cannot be sealed.

        `prefix` has the headers that are sent in front of the message.
        """
        sealer = await self._signer.sealer(forward.via[-1])
        if sealer is None:
            return b""
        fields = split_fields(bytes(stored.header))
        results = b"" if forward.is_own else _own_results(fields)
        arrival = await sealer.check(fields, partial(self._hash_stored, stored), results)
        if arrival is None:
            return b""
        return await sealer.seal(
            arrival, split_fields(prefix + sent.header), sent.body_hash.finish()
        )

    async def _hash_stored(self, survey: _Survey, canonicalization: Canonicalization) -> BodyDigest:
        if canonicalization != "relaxed":
            survey = await self._survey(
                partial(self._bodies.read, self._message_id), canonicalization
            )
        return survey.body_hash.finish()

    async def _survey(self, read: _Read, canonicalization: Canonicalization = "relaxed") -> _Survey:
        survey, line_ends = _Survey(BodyHash(canonicalization)), LineEnds()
        async with aclosing(read()) as pieces:
            async for piece in pieces:
                await self._environment.run_in_thread(survey.feed, line_ends.convert(piece))
        return survey


@define
class _Survey:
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


def _own_results(fields: Sequence[bytes]) -> bytes:
    """Return the results of our checks of a received message, if it was checked.

    They are its first field. The sender's fields follow our Received, so none can take that place.
    """
    name, _, value = b"".join(fields[:1]).partition(b":")
    return value.strip() if name == b"Authentication-Results" else b""


async def _with_prefix(prefix: bytes, read: _Read) -> AsyncGenerator[bytes]:
    yield prefix
    async with aclosing(read()) as pieces:
        async for piece in pieces:
            yield piece
