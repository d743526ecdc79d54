"""Builds and sends the message of one row. The preview, the test mail and the job all use this."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import tr
from penncloud.services.base.records import Row
from penncloud.services.formats.addresses import NamedAddress, parse_address
from penncloud.services.formats.merge_fields import (
    BrokenField,
    Lookup,
    field_key,
    fill_html,
    fill_line,
    fill_text,
)
from penncloud.services.mail.merge.records import (
    CONTENTS,
    MERGE_ROWS,
    PIECES,
    BadMerge,
    Merge,
    MergeContent,
    MergeFile,
    MergeRow,
    NoSuchMerge,
)
from penncloud.services.mail.message import plain_text
from penncloud.services.mail.message.compose import (
    MAX_SUBJECT_CHARS,
    Attachment,
    OutgoingMessage,
    address_field,
)
from penncloud.services.mail.sending.sending import Recipients, Sending
from penncloud.store.table import Table


def broken_field(text: str) -> BadMerge:
    return BadMerge(tr("“{text}” has double braces that are not part of a field", text=text))


def field_names(content: MergeContent) -> list[str]:
    """Return the names of the fields in a message. Raises BadMerge."""
    names: list[str] = []

    def note(name: str) -> str:
        names.append(name)
        return ""

    try:
        _filled(content, note)
    except BrokenField as error:
        raise broken_field(error.args[0]) from error
    return names


def _filled(content: MergeContent, lookup: Lookup) -> MergeContent:
    subject = fill_line(content.subject, lookup)[:MAX_SUBJECT_CHARS]
    if not content.html:
        return replace(content, subject=subject, text=fill_text(content.text, lookup))
    html = fill_html(content.html, lookup)
    return replace(content, subject=subject, text=plain_text.from_html(html), html=html)


@frozen
class Messages:
    """Every method raises NoSuchMerge, Unavailable."""

    _table: Table
    _environment: Environment
    _sending: Sending

    async def filled(self, user: str, merge: Merge, row: MergeRow) -> MergeContent:
        content = await self._row(user).get(CONTENTS[merge.id])
        if content is None:
            raise NoSuchMerge
        values = dict(zip(map(field_key, merge.fields), row.values, strict=True))
        return await self._environment.run_in_thread(
            _filled, content, lambda name: values[field_key(name)]
        )

    async def pieces(self, user: str, merge: Merge, number: int) -> AsyncIterator[bytes]:
        """Yield the content of one of the message's files."""
        async for each in self._row(user).scan(PIECES.under(merge.id).under(number)):
            yield each.value
        # A deletion removes the message first, and must not cut an attachment that is being sent.
        if not await self._row(user).read(CONTENTS[merge.id]):
            raise NoSuchMerge

    async def send(self, user: str, token: str, merge: Merge, row: MergeRow, address: str) -> None:
        """Send the message of a row to an address, once for each token. Raises as `Sending.send`."""
        content = await self.filled(user, merge, row)
        numbered = list(enumerate(content.files))
        images = [each for each in numbered if each[1].content_id]
        attached = [each for each in numbered if not each[1].content_id]
        reply_to = [NamedAddress(*each) for each in content.reply_to]
        message = OutgoingMessage(
            sender=NamedAddress("", merge.sender),
            to=(),
            subject=content.subject,
            text=content.text,
            html=content.html,
            date=self._environment.now(),
            message_id="",
            kept_headers=address_field("Reply-To", reply_to) if reply_to else b"",
            images=self._attachments(user, merge, images) if images else None,
            attachments=self._attachments(user, merge, attached) if attached else None,
        )
        recipients = Recipients((NamedAddress("", address),), (), (), (parse_address(address),))
        await self._sending.send(user, token, merge.sender, recipients, message)

    async def _attachments(
        self, user: str, merge: Merge, files: Sequence[tuple[int, MergeFile]]
    ) -> AsyncIterator[Attachment]:
        for number, file in files:
            pieces = self.pieces(user, merge, number)
            yield Attachment(file.name, file.content_type, pieces, file.content_id)

    def _row(self, user: str) -> Row:
        return MERGE_ROWS.open(self._table, user)
