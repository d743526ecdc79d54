"""Prepares a stored message for another server: converts it, DKIM-signs our mail, ARC-seals forwards."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Collection, Sequence
from contextlib import aclosing
from functools import partial
from typing import Final

from attrs import frozen

from penncloud.services.mail.authentication.dkim import (
    BodyDigest,
    Canonicalization,
    field_name,
    split_fields,
)
from penncloud.services.mail.delivery.forwarding import MAX_HOPS, old_server_field
from penncloud.services.mail.queue.items import Forward
from penncloud.smtp.client import Content
from penncloud.smtp.commands import Refusal
from penncloud.smtp.conversion import convert, has_long_line
from penncloud.smtp.signer import Signer
from penncloud.smtp.stored_message import Form, Read, StoredMessage, Survey

LOOP_STATUS: Final = "5.4.6"


@frozen
class OutgoingContent:
    """The content that one queue item sends: its own header fields, followed by the stored message."""

    _message: StoredMessage
    _signer: Signer
    _sender: str
    _forward: Forward | None = None
    _old_address: str = ""  # the recipient, if the message is for the old server
    _list_fields: bytes = b""  # see `Item`
    _may_sign: bool = True

    async def prepare(self, extensions: Collection[str]) -> Content:
        """Return the content for a server with these extensions. Raises Refusal and errors of the store."""
        allows_8bit = "8BITMIME" in extensions
        allows_utf8 = allows_8bit and "SMTPUTF8" in extensions
        form = original = await self._message.original(skips_first_line=bool(self._list_fields))
        survey = form.survey
        is_foreign = self._forward is not None and not self._forward.is_own
        # A conversion would break the author's signature, so it is left out if the server can do without.
        stays_intact = is_foreign and survey.is_signed and not survey.has_nul
        if (survey.is_irregular and not stays_intact) or (survey.is_8bit and not allows_8bit):
            form = await self._message.converted(
                original, allows_8bit=allows_8bit, allows_utf8=allows_utf8
            )
            survey = form.survey
        # A remaining long line is sent, because most servers take it.
        if survey.has_nul or (survey.is_8bit and not allows_8bit):
            kind = "binary data" if survey.has_nul else "8-bit text (8BITMIME)"
            raise Refusal(
                554,
                "5.6.3",
                f"The server does not accept {kind}, and the message cannot be converted"
                " because it is signed or malformed",
            )
        prefix = self._trace_fields(original.survey)
        list_fields = _regular_fields(self._list_fields)
        if self._may_sign and not is_foreign:  # We do not vouch for what strangers have written.
            fields = [*split_fields(list_fields), *survey.fields]
            prefix += await self._signer.sign(self._sender, fields, survey.body_hash.finish())
        prefix += list_fields
        if self._forward is not None:
            prefix = await self._seal(self._forward, original, prefix, survey) + prefix
        return Content(
            len(prefix) + survey.size_bytes,
            partial(_with_prefix, prefix, form.read),
            is_8bit=survey.is_8bit,
            has_utf8_header=not survey.header.isascii(),
        )

    def _trace_fields(self, stored: Survey) -> bytes:
        """Return the loop detection headers. Raises Refusal if the old server has sent the message back."""
        via = self._forward.via if self._forward else ()
        mark = b""
        if self._old_address:
            mark, via = old_server_field(self._old_address), via[:-1]
            fields = stored.fields
            is_back = mark.lower().split() in (each.lower().split() for each in fields)
            if is_back or sum(field_name(each) == "received" for each in fields) > MAX_HOPS:
                raise Refusal(554, LOOP_STATUS, "The old server has sent the message back")
        return mark + "".join(f"Delivered-To: {each}\r\n" for each in reversed(via)).encode()

    async def _seal(self, forward: Forward, stored: Form, prefix: bytes, sent: Survey) -> bytes:
        """Return the ARC headers that seal a forwarded message, or b"" if it cannot be sealed.

        `prefix` has the headers that are sent in front of the message.
        """
        sealer = await self._signer.sealer(forward.via[-1])
        if sealer is None:
            return b""
        fields = stored.survey.fields
        results = b"" if forward.is_own else _own_results(fields)
        arrival = await sealer.check(fields, partial(self._hash_stored, stored), results)
        if arrival is None:
            return b""
        return await sealer.seal(
            arrival, split_fields(prefix + sent.header), sent.body_hash.finish()
        )

    async def _hash_stored(self, stored: Form, canonicalization: Canonicalization) -> BodyDigest:
        survey = stored.survey
        if canonicalization != "relaxed":
            survey = await self._message.survey(stored.read, canonicalization)
        return survey.body_hash.finish()


def _regular_fields(fields: bytes) -> bytes:
    """Return header fields without addresses in a form that every server accepts."""
    if fields.isascii() and not has_long_line(fields):
        return fields
    return convert(fields + b"\r\n", allows_8bit=False, allows_utf8=False).removesuffix(b"\r\n")


def _own_results(fields: Sequence[bytes]) -> bytes:
    """Return the results of our checks of a received message, if it was checked.

    They are its first field. The sender's fields follow our Received, so none can take that place.
    """
    name, _, value = b"".join(fields[:1]).partition(b":")
    return value.strip() if name == b"Authentication-Results" else b""


async def _with_prefix(prefix: bytes, read: Read) -> AsyncGenerator[bytes]:
    yield prefix
    async with aclosing(read()) as pieces:
        async for piece in pieces:
            yield piece
