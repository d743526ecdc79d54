"""Prepares, previews, starts, stops and deletes a user's mail merges. Nobody else has a right to them."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import AsyncGenerator, Callable, Collection, Sequence
from contextlib import suppress
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import Size, tr, translate
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.records import Row
from penncloud.services.base.rights import Read
from penncloud.services.common import Common
from penncloud.services.formats.addresses import BadAddress, parse_address, parse_address_list
from penncloud.services.formats.csv_tables import write_rows
from penncloud.services.identity.accounts import revocation_id
from penncloud.services.identity.logins.requesters import Requester, account_for
from penncloud.services.mail.feature import MailFeature
from penncloud.services.mail.mailbox.folders import DRAFTS
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.merge.messages import Messages, field_names
from penncloud.services.mail.merge.records import (
    ACCEPTABLE,
    CONTENTS,
    MERGE_JOB,
    MERGE_ROWS,
    MERGES,
    PIECES,
    ROWS,
    BadMerge,
    Merge,
    MergeContent,
    MergeFile,
    MergeRow,
    NoSuchMerge,
    Problem,
    State,
    Status,
)
from penncloud.services.mail.merge.tables import MergeTable
from penncloud.services.mail.message.headers import Headers
from penncloud.services.mail.sending.sending import InvalidMessage
from penncloud.services.mail.sending.templates import Template, known_signatures, read_template
from penncloud.services.mail.settings.signatures import Signature, read_with_signatures
from penncloud.store.table import SubOperation

MAX_MERGES: Final = 20
MAX_STORED_BYTES: Final = 40_000_000
MAX_FILES_BYTES: Final = 10_000_000
MAX_TEXT_BYTES: Final = 500_000
STATUS_LABELS: Final[dict[Status, str]] = {
    "waiting": tr("Not sent yet"),
    "sent": tr("Email sent"),
    "skipped": tr("Skipped"),
    "failed": tr("Failed"),
    "unknown": tr("Unknown"),
    "not_sent": tr("Not sent"),
}
_ID: Final = re.compile("[0-9a-f]{24}")
_PIECE_BYTES: Final = 256 * 1024
_CELLS_AT_ONCE: Final = 200
_PAGE: Final = 200


@frozen
class Source:
    """The draft or template of a merge, in the mailbox of `owner`."""

    owner: str
    folder_id: str
    uid: int


@frozen
class Merges:
    """Every method raises Unavailable, and those with a `merge_id` also NoSuchMerge."""

    _common: Common
    _mail: MailFeature
    messages: Messages

    def row(self, user: str) -> Row:
        return MERGE_ROWS.open(self._common.table, user)

    async def prepare(
        self,
        user: str,
        source: Source,
        table: MergeTable,
        sender: str = "",
        address_heading: str = "",
    ) -> Merge:
        """Store a snapshot of a message and a table, for a preview. This sends nothing.

        Raises BadMerge, InvalidMessage, NoSuchMailbox, UpgradePending, and the errors of `read_template`.
        """
        common, run_in_thread = self._common, self._common.environment.run_in_thread
        await common.migrations.require_finalized(NEW_FORMATS)
        mailbox = (await self._mail.shared.open(source.owner, user)).mailbox
        sender = sender or await self._usable_author(user, mailbox, source)
        sender = await self._mail.sending.checked_sender(user, sender)
        content, files = await self._read_message(user, mailbox, source, sender)
        columns = await run_in_thread(lambda: table.columns(field_names(content)))
        address_column = table.address_column(address_heading)
        is_local = self._mail.addresses.is_local
        rows = await run_in_thread(table.checked_rows, address_column, columns, is_local)
        now = common.environment.now()
        merge = Merge(
            id=common.environment.entropy(12).hex(),
            created_s=now,
            changed_s=now,
            state="incomplete",
            subject=content.subject,
            sender=sender,
            address_heading=table.headings[address_column],
            fields=tuple(table.headings[each] for each in columns),
            row_count=len(rows),
            size_bytes=sum(map(len, [CONTENTS.encode(content), *files, *map(ROWS.encode, rows)])),
            problems=dict(Counter(" ".join(each.problems) for each in rows if each.problems)),
            notes=tuple(table.notes),
        )
        await self._make_room(user, merge.size_bytes)
        # The state is first, so that the job finds what a crash leaves behind.
        await common.jobs.mutate(self.row(user), [MERGES[merge.id].put(merge)], MERGE_JOB, user)
        await self._store(user, merge, rows, files)
        slot, merge = await self.row(user).read(MERGES[merge.id]), replace(merge, state="preview")
        await self.row(user).mutate([*slot.replace(merge), CONTENTS[merge.id].put(content)])
        return merge

    async def _usable_author(self, user: str, mailbox: Mailbox[Read], source: Source) -> str:
        """Return the address in a message's From if the user may send from it, and otherwise ""."""
        entry = (await mailbox.get(source.folder_id, source.uid)).entry
        for each in parse_address_list(entry.sender, 1):
            with suppress(InvalidMessage):
                return await self._mail.sending.checked_sender(user, each.address)
        return ""

    async def _read_message(
        self, user: str, mailbox: Mailbox[Read], source: Source, sender: str
    ) -> tuple[MergeContent, list[bytes]]:
        own = self._mail.shared.own(user).mailbox
        if source.folder_id == DRAFTS:  # A draft has the signature that its author wants.
            template = await read_template(mailbox, DRAFTS, source.uid, None)
            signature = Signature()
        else:
            known = await known_signatures(mailbox, own)
            template = await read_template(mailbox, source.folder_id, source.uid, known)
            group = await self._mail.addresses.sending_group(user, sender)
            _, signatures = await read_with_signatures(self._mail.mailbox(group or user))
            signature = signatures.of(sender)
        return await self._common.environment.run_in_thread(_snapshot, template, signature)

    async def _make_room(self, user: str, size_bytes: int) -> None:
        """Delete the oldest previews, and then the oldest results, until another merge fits."""
        merges = await self.row(user).values(MERGES)
        spare = [each for each in merges if each.state in ("preview", "done", "ended")]
        spare.sort(key=lambda each: (each.state != "preview", each.created_s))
        deleted: list[Merge] = []
        while (
            len(merges) >= MAX_MERGES
            or sum(each.size_bytes for each in merges) + size_bytes > MAX_STORED_BYTES
        ):
            if not spare:
                raise BadMerge(tr("you have too many unfinished mail merges; delete one first"))
            deleted.append(spare.pop(0))
            merges.remove(deleted[-1])
        for each in deleted:
            await self.delete(user, each.id)

    async def _store(
        self, user: str, merge: Merge, rows: Sequence[MergeRow], files: Sequence[bytes]
    ) -> None:
        for number, data in enumerate(files):
            for index, start in enumerate(range(0, len(data), _PIECE_BYTES)):
                piece = data[start : start + _PIECE_BYTES]
                await self.row(user).put(PIECES[merge.id, number, index], piece)
        batch: list[SubOperation] = []
        size_bytes = 0
        for index, row in enumerate(rows):
            addresses = [] if "address" in row.problems else [row.address]
            bindings = await self._common.references.bind(addresses)
            written = ROWS[merge.id, index].put(replace(row, bindings=bindings))
            batch.append(written)
            size_bytes += len(written.value)
            if len(batch) == _CELLS_AT_ONCE or size_bytes > _PIECE_BYTES or index == len(rows) - 1:
                await self.row(user).mutate(batch)
                batch, size_bytes = [], 0

    async def all(self, user: str) -> list[Merge]:
        """Return the user's merges, the newest first."""
        merges = (x for x in await self.row(user).values(MERGES) if x.state != "incomplete")
        return sorted(merges, key=lambda each: each.created_s, reverse=True)

    async def get(self, user: str, merge_id: str) -> Merge:
        merge = await self.row(user).get(MERGES[merge_id]) if _ID.fullmatch(merge_id) else None
        if merge is None or merge.state == "incomplete":
            raise NoSuchMerge
        return merge

    async def rows(self, user: str, merge: Merge, start: int, limit: int) -> list[MergeRow]:
        """Return the rows from the index `start` on."""
        if not 0 <= start < merge.row_count:
            return []
        return (await self.row(user).take(ROWS.under(merge.id).since(start), limit)).values()

    async def rows_to_check(
        self, user: str, merge: Merge, start: int, limit: int
    ) -> dict[int, MergeRow]:
        """Return the rows from `start` on that have a problem or have failed, by their indexes."""
        found: dict[int, MergeRow] = {}
        async for each in self.row(user).scan(ROWS.under(merge.id).since(start)):
            if each.value.problems or each.value.result in ("failed", "unknown"):
                found[each.key] = each.value
            if len(found) == limit:
                break
        return found

    async def one_row(self, user: str, merge: Merge, index: int) -> MergeRow:
        for row in await self.rows(user, merge, index, 1):
            return row
        raise NoSuchMerge

    async def as_csv(self, user: str, merge: Merge) -> AsyncGenerator[bytes]:
        """Yield the result of each row as CSV, with the values that a second attempt needs."""
        used = [each for each in merge.fields if each != merge.address_heading]
        own = tr("Row"), tr("Status"), tr("Reason")
        yield write_rows([[merge.address_heading, *used, *map(translate, own)]])
        for start in range(0, merge.row_count, _PAGE):
            lines = []
            for row in await self.rows(user, merge, start, _PAGE):
                values = dict(zip(merge.fields, row.values, strict=True))
                status = translate(STATUS_LABELS[merge.status(row)])
                result = row.line, status, "; ".join(map(translate, reasons(merge, row)))
                lines.append([row.address, *(values[each] for each in used), *result])
            yield write_rows(lines, is_start=False)

    async def send_test(self, user: str, merge_id: str, index: int, token: str) -> str:
        """Send the message of a row to the user, and return that address. Raises as `Sending.send`."""
        merge, address = await self.get(user, merge_id), self._common.renamed.address(user)
        row = await self.one_row(user, merge, index)
        await self.messages.send(
            user, f"merge test {merge.id} {index} {token}", merge, row, address
        )
        return address

    async def start(
        self, user: str, merge_id: str, accepted: Collection[Problem], requester: Requester
    ) -> Merge:
        """Begin to send a merge, or resume it. Only its first start sets the `accepted` problems.

        Raises AccessChanged, BadMerge, InvalidMessage.
        """
        await self._mail.sending.checked_sender(user, (await self.get(user, merge_id)).sender)
        # In this order, a revocation either refuses the request, or stops the job.
        revocation = await revocation_id(self._common.table, user)
        await account_for(self._common.table, user, requester)

        def begin(merge: Merge) -> Merge:
            if merge.state in ("sending", "done"):
                return merge
            if merge.state == "ended":
                raise BadMerge(tr("this mail merge cannot be resumed"))
            if merge.state == "preview":
                merge = replace(merge, accepted=tuple(x for x in ACCEPTABLE if x in accepted))
            if not merge.wanted:
                raise BadMerge(tr("all rows are skipped, so there is nothing to send"))
            return replace(self.in_state(merge, "sending"), revocation=revocation)

        await self._common.jobs.expect_change(MERGE_JOB, user)
        merge = await self.change(user, merge_id, begin)
        await self._common.jobs.schedule(MERGE_JOB, user)
        return merge

    async def stop(self, user: str, merge_id: str, reason: str = "") -> Merge:
        """Stop a merge that is being sent. The one message that the job has begun may still leave."""
        await self.get(user, merge_id)
        return await self.change(
            user,
            merge_id,
            lambda x: self.in_state(x, "stopped", reason) if x.state == "sending" else x,
        )

    async def delete(self, user: str, merge_id: str) -> None:
        """Delete a merge with its results. Raises BadMerge while it is being sent."""

        def hide(merge: Merge) -> Merge:
            if merge.state == "sending":
                raise BadMerge(tr("stop this mail merge before you delete it"))
            return self.in_state(merge, "incomplete")

        await self.get(user, merge_id)
        await self._common.jobs.expect_change(MERGE_JOB, user)
        await self.change(user, merge_id, hide)
        await self.erase(user, merge_id)

    async def erase(self, user: str, merge_id: str) -> None:
        row = self.row(user)
        await row.delete(CONTENTS[merge_id])
        await row.delete_all(PIECES.under(merge_id))
        await row.delete_all(ROWS.under(merge_id))
        await row.delete(MERGES[merge_id])

    def in_state(self, merge: Merge, state: State, reason: str = "") -> Merge:
        return replace(
            merge,
            state=state,
            changed_s=self._common.environment.now(),
            waits_until_s=0.0,
            reason=reason,
        )

    @retry_on_conflict
    async def change(self, user: str, merge_id: str, apply: Callable[[Merge], Merge]) -> Merge:
        slot = await self.row(user).read(MERGES[merge_id])
        if slot.value is None or slot.value.state == "incomplete":
            raise NoSuchMerge
        if (changed := apply(slot.value)) != slot.value:
            await self.row(user).mutate(slot.replace(changed))
        return changed


def reasons(merge: Merge, row: MergeRow) -> list[str]:
    """Return the problems of a row in words, and why sending it has failed."""
    empty = [name for name, value in zip(merge.fields, row.values, strict=True) if not value]
    texts: dict[Problem, str] = {
        "address": tr("the cell does not have exactly one valid email address"),
        "misfit": tr("more cells than headings, so values may be in the wrong columns"),
        "duplicate": tr("another row has the same address"),
        "empty": tr("no value for {fields}", fields=", ".join(empty)),
    }
    failure = [row.reason] if row.reason else []
    return [*(texts[each] for each in row.problems), *failure]


def _reply_to(headers: Headers) -> tuple[tuple[str, str], ...]:
    """Return the names and addresses in a message's Reply-To. Raises BadMerge."""
    problem = tr("the Reply-To of the message must have valid addresses, and no fields")
    if "{{" in headers.text("reply-to"):
        raise BadMerge(problem)
    try:
        return tuple((x.name, str(parse_address(x.address))) for x in headers.addresses("reply-to"))
    except BadAddress as error:
        raise BadMerge(problem) from error


def _snapshot(template: Template, signature: Signature) -> tuple[MergeContent, list[bytes]]:
    """Return the message to store, and the contents of its files. Raises BadMerge."""
    if template.headers.addresses("cc") or template.headers.addresses("bcc"):
        raise BadMerge(tr("a mail merge sends no copies; remove Cc or Bcc from the message"))
    items = [*template.images, *template.attachments]
    if sum(each.size for each in items) > MAX_FILES_BYTES:
        limit = Size(MAX_FILES_BYTES)
        raise BadMerge(tr("the attachments of a mail merge can have at most {size}", size=limit))
    files = [MergeFile(x.part.download_name, x.part.content_type, "") for x in items]
    for index, image in enumerate(template.images):
        files[index] = replace(files[index], content_id=image.part.content_id)
    text, html = "", template.html
    if not html:
        text = f"{template.text.rstrip()}\n\n{signature.text}" if signature.text else template.text
    elif signature.html:
        html += f"<div><br></div>{signature.html}"
    content = MergeContent(template.subject, text, html, tuple(files), _reply_to(template.headers))
    if len(CONTENTS.encode(content)) > MAX_TEXT_BYTES:
        raise BadMerge(tr("the text of the message is too long"))
    return content, [each.content() for each in items]
