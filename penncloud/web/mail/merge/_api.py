"""The endpoints of the API for mail merges."""

from __future__ import annotations

from datetime import datetime
from typing import Annotated, Final, Literal
from urllib.parse import urlsplit

import msgspec

from penncloud.platform.scheduling.long_bytes import stream_of
from penncloud.services.base.rights import NotAllowed
from penncloud.services.formats.times import utc_time
from penncloud.services.mail.merge.feature import MailMergeFeature
from penncloud.services.mail.merge.merges import Merges, Source
from penncloud.services.mail.merge.records import (
    BadMerge,
    Merge,
    NoSuchMerge,
    Problem,
    State,
    Status,
)
from penncloud.services.mail.merge.tables import MergeTable
from penncloud.services.mail.sending.sending import REFUSALS, InvalidMessage
from penncloud.web.core.api import UPGRADE_PENDING, Call, Endpoints
from penncloud.web.core.encodings import Encoding
from penncloud.web.core.endpoints import Body, FileResponse, IdempotencyKey, Page, Paging, Refusal
from penncloud.web.core.forms import parse_number
from penncloud.web.core.request import WebRequest
from penncloud.web.core.security import disposition
from penncloud.web.mail.merge._sources import DOCX, Sources

api: Final = Endpoints("mail")

_MISSING: Final = Refusal(404, "no_such_merge", NoSuchMerge)
_BAD_MERGE: Final = Refusal(409, "bad_merge", (BadMerge, InvalidMessage))
_NO_SCOPE: Final = Refusal(403, "insufficient_scope", NotAllowed)
_Link = Annotated[str, msgspec.Meta(max_length=2000)]


class MergeSource(Body, frozen=True):
    """A table: the `link` of a spreadsheet or a form, or else `csv` text with a row of headings.

    A link also needs the scope `files` or `forms`. `sheet` is the name of a sheet in a workbook.
    """

    link: _Link = ""
    sheet: str = ""
    csv: str = ""
    encoding: Encoding = ""


class NewMailMerge(Body, frozen=True):
    """A table, and the draft or template with `uid` in the `folder` of your or a group's `mailbox`.

    `address_column` is the heading of the recipients' addresses. By default, that column is detected.
    `sender` defaults to that of the message if you may use it, and otherwise to your main address.
    """

    table: MergeSource
    folder: Annotated[str, msgspec.Meta(pattern=r"^[\w-]{1,64}\Z")]
    uid: int
    mailbox: str = ""
    sender: str = ""
    address_column: str = ""


class MergeStart(Body, frozen=True):
    """The problems despite which rows are sent. Rows with any other problem are skipped."""

    accept: list[Literal["duplicate", "empty"]] = []


class NewLetters(Body, frozen=True):
    """A table, and the link of a Word `document` with fields, which needs the scope `files`."""

    table: MergeSource
    document: _Link
    accept_empty: bool = False


class MailMerge(msgspec.Struct, frozen=True):
    """A mail merge. It waits for the daily limit of recipients until `waits_until`.

    `problems` counts the rows that have each problem. `notes` say what was skipped in reading the table.
    """

    id: str
    state: State
    subject: str
    sender: str
    created: datetime
    address_column: str
    rows: int
    problems: dict[Problem, int]
    notes: tuple[str, ...]
    sent: int
    failed: int
    waits_until: datetime | None
    reason: str


class MailMergeRow(msgspec.Struct, frozen=True):
    """A row of a mail merge. `index` counts from 0, and `line` is its number in the table."""

    index: int
    line: int
    address: str
    values: dict[str, str]
    problems: tuple[Problem, ...]
    status: Status
    reason: str


class MergedMessage(msgspec.Struct, frozen=True):
    """The message of one row. `html` is empty for plain text. `files` has the names of its files."""

    to: str
    subject: str
    text: str
    html: str
    files: list[str]


@api.route("GET", "/mail/merges")
async def list_mail_merges(call: Call) -> Page[MailMerge]:
    """List your mail merges, the newest first."""
    return Page(list(map(_public, await _merges(call).all(call.user))), "")


@api.route("POST", "/mail/merges", _BAD_MERGE, _NO_SCOPE, UPGRADE_PENDING, status=201)
async def create_mail_merge(call: Call, body: NewMailMerge) -> MailMerge:
    """Prepare a mail merge from a copy of a message and a table. This sends nothing."""
    sources = await _sources(call)
    source = Source(call.name(body.mailbox or call.user), body.folder, body.uid)
    table = await _table(call, sources, body.table)
    return _public(await sources.prepare(source, table, body.sender, body.address_column))


@api.route("POST", "/mail/letters", _BAD_MERGE, _NO_SCOPE)
async def download_letters(call: Call, body: NewLetters) -> FileResponse:
    """Download one Word file with a letter for each row of a table."""
    sources = await _sources(call)
    _check_scope(call, body.document)
    table = await _table(call, sources, body.table)
    letters = await sources.letters(body.document, table, allows_empty=body.accept_empty)

    async def send(request: WebRequest) -> None:
        request.setHeader("content-type", DOCX)
        request.setHeader("content-disposition", disposition("attachment", "Letters.docx"))
        await request.send_all(stream_of(letters))

    return FileResponse(send)


@api.route("GET", "/mail/merges/{merge}", _MISSING)
async def get_mail_merge(call: Call, merge: str) -> MailMerge:
    """Return a mail merge with its progress."""
    return _public(await _merges(call).get(call.user, merge))


@api.route("GET", "/mail/merges/{merge}/rows", _MISSING)
async def list_mail_merge_rows(call: Call, merge: str, paging: Paging) -> Page[MailMergeRow]:
    """List the rows of a mail merge, with their problems and results."""
    found, start = await _merges(call).get(call.user, merge), parse_number(paging.after) or 0
    rows = [
        MailMergeRow(
            index=index,
            line=row.line,
            address=row.address,
            values=dict(zip(found.fields, row.values, strict=True)),
            problems=row.problems,
            status=found.status(row),
            reason=row.reason,
        )
        for index, row in enumerate(
            await _merges(call).rows(call.user, found, start, paging.limit), start
        )
    ]
    end = start + paging.limit
    return Page(rows, str(end) if end < found.row_count else "")


@api.route("GET", "/mail/merges/{merge}/rows/{index}", _MISSING)
async def preview_mail_merge_row(call: Call, merge: str, index: int) -> MergedMessage:
    """Return the message that a row gets."""
    merges = _merges(call)
    found = await merges.get(call.user, merge)
    row = await merges.one_row(call.user, found, index)
    message = await merges.messages.filled(call.user, found, row)
    names = [each.name for each in message.files]
    return MergedMessage(row.address, message.subject, message.text, message.html, names)


@api.route(
    "POST", "/mail/merges/{merge}/rows/{index}/test", _MISSING, Refusal(409, "not_sent", REFUSALS)
)
async def send_mail_merge_test(
    call: Call, merge: str, index: int, idempotency_key: IdempotencyKey = ""
) -> None:
    """Send the message of a row to your own address, only once for each Idempotency-Key."""
    token = call.uid(idempotency_key) or call.context.environment.entropy(16).hex()
    await _merges(call).send_test(call.user, merge, index, token)


@api.route("POST", "/mail/merges/{merge}/send", _MISSING, _BAD_MERGE)
async def send_mail_merge(call: Call, merge: str, body: MergeStart) -> MailMerge:
    """Begin to send a mail merge in the background, or resume it. No row is sent twice."""
    return _public(await _merges(call).start(call.user, merge, body.accept, call.rights.account))


@api.route("POST", "/mail/merges/{merge}/stop", _MISSING)
async def stop_mail_merge(call: Call, merge: str) -> MailMerge:
    """Stop sending a mail merge. The message that is being sent may still leave."""
    return _public(await _merges(call).stop(call.user, merge))


@api.route("DELETE", "/mail/merges/{merge}", _MISSING, _BAD_MERGE)
async def delete_mail_merge(call: Call, merge: str) -> None:
    """Delete a mail merge that is not being sent, with its results."""
    await _merges(call).delete(call.user, merge)


def _merges(call: Call) -> Merges:
    return call.cloud.feature(MailMergeFeature).merges


async def _sources(call: Call) -> Sources:
    return Sources(call.context, call.user, (await call.cloud.people.get(call.user)).zone)


async def _table(call: Call, sources: Sources, table: MergeSource) -> MergeTable:
    if table.link:
        _check_scope(call, table.link)
    return await sources.table(
        await sources.file(table.link, table.encoding, table.csv), table.sheet
    )


def _check_scope(call: Call, link: str) -> None:
    """Raise NotAllowed unless the caller has the scope of each feature to which a link may lead."""
    try:
        parts = urlsplit(link)
    except ValueError as error:
        raise BadMerge("This is not a valid link.") from error
    needed = {"forms"} if parts.path.startswith("/forms/") else {"files"}
    if parts.query:  # It can name a file, whatever the path is.
        needed.add("files")
    if missing := needed.difference(call.rights.scopes):
        raise NotAllowed(f"This link also needs the scope “{min(missing)}”.")


def _public(merge: Merge) -> MailMerge:
    problems: tuple[Problem, ...] = ("address", "misfit", "duplicate", "empty")
    return MailMerge(
        id=merge.id,
        state=merge.state,
        subject=merge.subject,
        sender=merge.sender,
        created=utc_time(merge.created_s),
        address_column=merge.address_heading,
        rows=merge.row_count,
        problems={each: merge.count(each) for each in problems},
        notes=merge.notes,
        sent=merge.sent,
        failed=merge.failed,
        waits_until=utc_time(merge.waits_until_s) if merge.waits_until_s else None,
        reason=merge.reason,
    )
