"""Files attached to chat messages. They are blobs of the channel, readable by all who can read the channel.

An upload is the cell `unsent/ID` of the channel. The mutation that stores its message makes it `file/ID`, and
the one that deletes the message marks the blob as garbage.

Another row counts what a user has uploaded. A file is entered there after it is stored and before the user
learns its id, so a file that a crash has left uncounted is never sent, and expires. The mutation that deletes
a file writes `release/ID`, which stays until the file is no longer counted.

Attachments need free space in the quota of their uploader. They do not take space from files and mail: every
delivery would have to read another row, and files in a channel that one has left could make mail bounce.
The imported files of people without an account have the uploader "", and are not counted.
A guest has no quota, so a manager of the channel pays.

A file from a user's storage is copied, because a share would be a second list of readers. The uploader pays,
because a channel has no quota and a direct conversation no owner. Browsers revalidate a file at each use.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Collection, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Size, tr
from penncloud.platform.stored import Stored, keep_unknown
from penncloud.services.base.blobs import BlobDamaged, BlobRef, Blobs, UploadExpired
from penncloud.services.base.concurrency import both, retry_on_conflict
from penncloud.services.base.declarations import ExportedFile
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.records import (
    COUNTER,
    INTEGER,
    TEXT,
    Record,
    Row,
    RowKind,
    Slot,
    json_of,
)
from penncloud.services.base.references import BackupCell, Reference, ReferenceFinder
from penncloud.services.base.rights import SYSTEM, Edit, Read
from penncloud.services.chat.access import Access
from penncloud.services.chat.channels.membership import by_seniority
from penncloud.services.chat.model import CHANNEL_ROWS, Attachment, BadMessage, Channel, channel_row
from penncloud.services.common import Common
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.quotas import QuotaExceeded, Usage, add_to_used
from penncloud.services.identity.rows import is_guest
from penncloud.store.table import Conflict, LimitExceeded, SubOperation
from penncloud.store.wire.limits import MAX_COUNTER

COLLECTION: Final = JobKind(
    "chat-attachments", "Deletes a channel's files that were not sent, or whose message is deleted."
)
MAX_ATTACHMENT_BYTES: Final = 100_000_000
MAX_ATTACHMENTS: Final = 10
UNSENT_DAYS: Final = 7
# Otherwise the quota would not limit the number of tiny files.
MIN_COUNTED_BYTES: Final = 1000
_MAX_NAME_CHARACTERS: Final = 120
_ID: Final = re.compile(r"[0-9a-f]{32}")
_NOT_IN_NAMES: Final = re.compile(r"[\x00-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069\ud800-\udfff]")


class NoSuchAttachment(PennCloudError):
    def __init__(self) -> None:
        super().__init__(tr("This file does not exist, or its message has been deleted."))


class AttachmentTooLarge(PennCloudError):
    def __init__(self) -> None:
        super().__init__(
            tr(
                "Files in chat can be up to {limit}. Upload it to Files, and share it from there.",
                limit=Size(MAX_ATTACHMENT_BYTES),
            )
        )


class StoredFile(Stored, frozen=True, omit_defaults=True):
    attachment: Attachment
    blob: BlobRef
    uploader: str
    uploaded: float  # Unix seconds
    host: str = ""  # the user for whom it counts, if the uploader is a guest


_Found = Slot[StoredFile] | Record[str, StoredFile]

FILES: Final = CHANNEL_ROWS.columns("file/ID", json_of(StoredFile), "a file in a message")
UNSENT: Final = CHANNEL_ROWS.columns(
    "unsent/ID", json_of(StoredFile), "a file whose message is not sent yet"
)
_RELEASES: Final = CHANNEL_ROWS.columns(
    "release/ID", TEXT, "the uploader of a deleted file that may still be counted"
)

UPLOAD_ROWS: Final = RowKind("chat-uploads/{owner}", "The files that a user has attached in chat.")
_SIZES: Final = UPLOAD_ROWS.columns(
    "file/CHANNEL/ID", INTEGER, "its counted size", key=(TEXT, TEXT)
)
_USED: Final = UPLOAD_ROWS.column("used", COUNTER, "the sum of these sizes")


class Attachments:
    """Uploads, finds and deletes the attachments of all channels. The methods raise Unavailable."""

    def __init__(self, common: Common) -> None:
        self._table = common.table
        self._jobs = common.jobs
        self._quotas = common.quotas
        self._scanner = common.virus_scanner
        self._now = common.environment.now
        self.blobs = Blobs(common.table, common.environment)

    async def upload(
        self, access: Access[Read], name: str, content: AsyncIterable[bytes], size_bytes: int = 0
    ) -> StoredFile:
        """Store a file, which only its uploader can read until it is sent.

        `size_bytes` is the announced size, if there is one. Raises AttachmentTooLarge, QuotaExceeded,
        NotAllowed, UploadExpired, the errors of `content`, and for a guest those of `VirusScanner.check`.
        """
        editor = await access.require(Edit)
        if not is_guest(access.user):
            return await self._upload(editor, name, content, size_bytes, "")
        # The usual refusal would tell the guest what the host has stored.
        with suppress(QuotaExceeded):
            if hosts := await self._hosts(access.channel):
                return await self._upload(editor, name, content, size_bytes, hosts[0])
        raise QuotaExceeded(
            tr("There is no space for the files of guests. Tell a manager of this channel.")
        )

    async def _hosts(self, channel: Channel) -> Sequence[str]:
        """Return the users of a channel, beginning with the one whose quota the files of guests use."""
        if group := await find_group(self._table, channel.group):
            return group.managers or group.users
        return channel.managers or await by_seniority(self._table, channel)

    async def _upload(
        self,
        access: Access[Edit],
        name: str,
        content: AsyncIterable[bytes],
        size_bytes: int,
        host: str,
    ) -> StoredFile:
        channel, row = access.channel, access.writable_row()
        usage = None if access.actor is SYSTEM else await self._usage(host or access.user)
        _check_size(usage, size_bytes)
        await self._jobs.expect_change(COLLECTION, channel.id)
        writer = await self.blobs.create(row)
        try:
            async for piece in content:
                _check_size(usage, writer.size + len(piece))
                await writer.write(piece)
            blob = await writer.finish()
            attachment = Attachment(blob.id, attachment_name(name), blob.size)
            if self._scanner is not None and is_guest(access.user):
                stored = partial(self.blobs.read, blob)
                await self._scanner.check(
                    stored, blob.size, name=attachment.name, client=access.user
                )
            file = StoredFile(attachment, blob, access.user, self._now(), host)
            operations = [*writer.publish_operations(), UNSENT[blob.id].put(file)]
            await self._jobs.mutate(row, operations, COLLECTION, channel.id)
        except Conflict as conflict:
            raise UploadExpired from conflict
        except BaseException:
            await writer.abort()
            raise
        try:
            if usage is not None:
                await self._count(channel.id, file, usage.maximum("chat"))
        except LimitExceeded as error:  # Other uploads have taken the space meanwhile.
            await self.discard(access, blob.id)
            usage = await self._usage(host or access.user)
            raise usage.refusal(usage.labelled()) from error
        return file

    async def set_preview(
        self, access: Access[Read], id: str, width: int, height: int
    ) -> StoredFile:
        """Record the pixel size of an unsent file's preview. Raises NoSuchAttachment."""
        slot, file = await self._unsent(access, id)
        attachment = replace(file.attachment, width=width, height=height)
        file = replace(file, attachment=attachment)
        await (await access.require(Edit)).writable_row().mutate(slot.replace(file))
        return file

    @retry_on_conflict
    async def adopt(self, access: Access[Edit], id: str) -> None:
        """Make the user the uploader of a sent file that has none, even beyond the quota."""
        row = access.writable_row()
        slot = await row.read(FILES[id])
        if slot.value is not None and not slot.value.uploader:
            file = replace(slot.value, uploader=access.user)
            await row.mutate(slot.replace(file))
            await self._count(access.channel.id, file, MAX_COUNTER)

    async def find(self, access: Access[Read], id: str) -> StoredFile:
        """Return a sent file, or an unsent file of the same user. Raises NoSuchAttachment."""
        if _ID.fullmatch(id):
            sent, unsent = await self._row(access.channel.id).get_many([FILES[id], UNSENT[id]])
            if (file := sent or unsent) and (sent or file.uploader == access.user):
                return file
        raise NoSuchAttachment

    async def used_bytes(self, user: str) -> int:
        """Return the counted size of a user's files, which `Quotas.usage` leaves out."""
        return await UPLOAD_ROWS.open(self._table, user).get(_USED, 0)

    def read(self, file: StoredFile) -> AsyncGenerator[bytes]:
        return self.blobs.read(file.blob)

    @retry_on_conflict
    async def discard(self, access: Access[Read], id: str) -> None:
        """Delete one of the user's files that has not been sent yet. Raises NoSuchAttachment."""
        slot, _ = await self._unsent(access, id)
        await self._delete(access.channel.id, slot)
        await self.release(access.channel.id)

    # For `Messages`

    async def sending(
        self, access: Access[Edit], ids: Sequence[str]
    ) -> tuple[tuple[Attachment, ...], list[SubOperation]]:
        """Return the unsent files for a message, and the operations that mark them as sent with it.

        Raises BadMessage.
        """
        if len(ids) > MAX_ATTACHMENTS:
            raise BadMessage(tr("A message can have at most {limit} files.", limit=MAX_ATTACHMENTS))
        attachments = []
        operations: list[SubOperation] = []
        for id in dict.fromkeys(ids):
            try:
                slot, file = await self._unsent(access, id)
            except NoSuchAttachment as error:
                raise BadMessage(
                    tr("An attached file has expired or was already sent. Attach it again.")
                ) from error
            attachments.append(file.attachment)
            operations += [*slot.replace(None), FILES[id].put(file)]
        return tuple(attachments), operations

    async def deleting(
        self, channel_id: str, attachments: Sequence[Attachment]
    ) -> list[SubOperation]:
        """Return the operations that mark a message's files as deleted, to run with its deletion.

        Call `release` after that mutation.
        """
        if not attachments:
            return []
        await self._jobs.expect_change(COLLECTION, channel_id)
        slots = await self._row(channel_id).read_many([FILES[each.id] for each in attachments])
        return [each for slot in slots for each in self._deletion(slot)]

    async def release(self, channel_id: str) -> None:
        """Give the space of deleted files back to their uploaders."""
        row = self._row(channel_id)
        async for release in row.scan(_RELEASES):
            uploads = UPLOAD_ROWS.open(self._table, release.value)
            if size := await uploads.read(_SIZES[channel_id, release.key]):
                with suppress(Conflict):  # Another server has done it.
                    await uploads.mutate([*size.replace(None), *add_to_used(-size.value_or(0))])
            await row.delete(release.column)

    # For the feature

    async def collect(self, channel_id: str) -> float | None:
        """Run the `COLLECTION` job, which deletes a channel's expired and unused files."""
        row, times = self._row(channel_id), []
        async for each in row.scan(UNSENT):
            expires = each.value.uploaded + UNSENT_DAYS * 24 * 3600
            if expires > self._now():
                times.append(expires)
            else:
                with suppress(Conflict):  # It has just been sent.
                    await self._delete(channel_id, each)
        await self.release(channel_id)
        await self.blobs.collect(row)
        following = await self.blobs.next_collection(row)
        return min(times if following is None else [*times, following], default=None)

    async def copy_all(
        self, saved: Attachments, old_id: str, channel_id: str, uploaders: Collection[str]
    ) -> AsyncIterator[str]:
        """Copy the files of a channel from a backup, and yield the names of those that are damaged there.

        The files of people who are not among the `uploaders` count for nobody.
        """
        row = self._row(channel_id)
        async for each in saved._row(old_id).scan(FILES):
            old, writer = each.value, await self.blobs.create(row)
            try:
                async for piece in saved.read(old):
                    await writer.write(piece)
            except BlobDamaged:
                await writer.abort()
                yield old.attachment.name
                continue
            uploader = old.uploader if old.uploader in uploaders else ""
            file = StoredFile(old.attachment, await writer.finish(), uploader, old.uploaded)
            # The blob is a new one, so it gets none of the unknown fields.
            file = replace(keep_unknown(old, file), blob=file.blob)
            await row.mutate([*writer.publish_operations(), each.column.put(file)])
            if uploader:
                await self._count(channel_id, file, MAX_COUNTER)

    async def set_counted(self, channel_id: str, *, is_counted: bool) -> None:
        """Stop counting a trashed channel's files towards quotas, or count them again, even over quota."""
        for columns in (UNSENT, FILES):
            async for each in self._row(channel_id).scan(columns):
                size = max(each.value.blob.size, MIN_COUNTED_BYTES) if is_counted else 0
                await self._recount(channel_id, each.value, size)

    @retry_on_conflict
    async def _recount(self, channel_id: str, file: StoredFile, size: int) -> None:
        uploads = UPLOAD_ROWS.open(self._table, file.host or file.uploader)
        # Without an entry, the uploader is deleted, and the name may be somebody else's.
        entry = await uploads.read(_SIZES[channel_id, file.attachment.id])
        if entry.value is not None and entry.value != size:
            await uploads.mutate([*entry.replace(size), *add_to_used(size - entry.value)])

    async def delete_all(self, channel_id: str) -> None:
        """Delete all files of a channel, before its row is deleted."""
        row = self._row(channel_id)
        for columns in (UNSENT, FILES):
            async for each in row.scan(columns):
                with suppress(Conflict):
                    await self._delete(channel_id, each)
        await self.release(channel_id)
        await self.blobs.collect(row, grace_s=0, expire_s=0)

    async def delete_unsent(self, user: str) -> None:
        async for channel_id, _, unsent in self._uploads(user):
            if unsent:
                await self._delete(channel_id, unsent)

    async def export(self, user: str) -> AsyncIterator[ExportedFile]:
        async for _, sent, unsent in self._uploads(user):
            if (file := sent.value or unsent.value) and not file.host:
                yield self._exported(file)

    async def export_channel(self, channel_id: str) -> AsyncIterator[ExportedFile]:
        async for each in self._row(channel_id).scan(FILES):
            yield self._exported(each.value)

    def _exported(self, file: StoredFile) -> ExportedFile:
        path = exported_path(file.attachment)
        return ExportedFile(path, self.read(file), file.uploaded, file.blob.size)

    async def _uploads(
        self, user: str
    ) -> AsyncIterator[tuple[str, Slot[StoredFile], Slot[StoredFile]]]:
        """Yield for each file of a user the channel's id, and its cells as a sent and as an unsent file."""
        async for size in UPLOAD_ROWS.open(self._table, user).scan(_SIZES):
            channel_id, id = size.key
            sent, unsent = await self._row(channel_id).read_many((FILES[id], UNSENT[id]))
            yield channel_id, sent, unsent

    async def _unsent(self, access: Access[Read], id: str) -> tuple[Slot[StoredFile], StoredFile]:
        if _ID.fullmatch(id):
            slot = await self._row(access.channel.id).read(UNSENT[id])
            if slot.value is not None and slot.value.uploader == access.user:
                return slot, slot.value
        raise NoSuchAttachment

    async def _usage(self, user: str) -> Usage:
        """Return a user's storage usage, with the attachments added under "chat"."""
        usage, used = await both(self._quotas.room(user), self.used_bytes(user))
        parts = {**usage.parts, "chat": used}
        return Usage(parts, usage.quota, {**usage.labels, "chat": tr("files in chat")})

    async def _count(self, channel_id: str, file: StoredFile, maximum: int) -> None:
        size = max(file.blob.size, MIN_COUNTED_BYTES)
        operations = [_SIZES[channel_id, file.attachment.id].put(size), *add_to_used(size, maximum)]
        await UPLOAD_ROWS.open(self._table, file.host or file.uploader).mutate(operations)

    async def _delete(self, channel_id: str, found: _Found) -> None:
        await self._jobs.mutate(
            self._row(channel_id), self._deletion(found), COLLECTION, channel_id
        )

    def _deletion(self, found: _Found) -> list[SubOperation]:
        if (file := found.value) is None:
            return []
        release = _RELEASES[file.attachment.id].put(file.host or file.uploader)
        return [*found.replace(None), release, *self.blobs.delete_operations(file.blob)]

    def _row(self, channel_id: str) -> Row:
        return channel_row(self._table, channel_id)


class AttachmentReferences(ReferenceFinder):
    referring = (FILES, UNSENT)
    remembered = ()

    def find(self, cell: BackupCell) -> Reference | None:
        file = (cell.value(FILES) or cell.value(UNSENT)) if cell.row_of(CHANNEL_ROWS) else None
        if file is None:
            return None
        name = file.attachment.name
        return Reference(f"{file.uploader}: file in chat {name!r} (blob {file.blob.id})", file.blob)


def exported_path(attachment: Attachment) -> str:
    return f"attachments/{attachment.id}/{attachment.name}"


def _check_size(usage: Usage | None, size_bytes: int) -> None:
    if size_bytes > MAX_ATTACHMENT_BYTES:
        raise AttachmentTooLarge
    if usage is not None:
        usage.check(max(size_bytes, MIN_COUNTED_BYTES))


def attachment_name(typed: str) -> str:
    """Return a name without folders and invisible marks. A long one is shortened before its extension."""
    name = unicodedata.normalize(
        "NFC", _NOT_IN_NAMES.sub("", re.split(r"[/\\]", typed)[-1])
    ).strip()
    if len(name) > _MAX_NAME_CHARACTERS:
        name = f"{name[: _MAX_NAME_CHARACTERS - 21]}…{name[-20:]}"
    return name if name.strip(".") else "file"
