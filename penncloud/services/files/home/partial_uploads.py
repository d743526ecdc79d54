"""Partial (resumable) uploads: large files that arrive in several requests, possibly at different servers.

The data are stored in numbered parts. At the end, the parts become one file without being copied. There are
two ways to send them:

- `write_part`: parts with any numbers, in any order and at the same time. An interrupted part is sent again.
- `append`: one request after the other continues the file. The number of a part is its position. Long
  requests are stored as several parts, so that little has to be sent again if a server fails.

A part counts in the quota of the user who uploads it, unless it is for another owner or does not fit. Then it
is a waiting part, which counts only when the file is created. All waiting parts together have to fit into the
space that the owner has or can free. Some clients name the destination only at the end; for them, any owner
is enough who lets the user edit something.

A part is stored only if `upload/ID` has the same version as when the part was started. `append` and `finish`
write this cell again, so that earlier requests can store nothing more. The mutation that creates the file
changes it too. One mutation cannot delete all parts, so that is done afterwards.

A file in a shared folder is created in the row of its owner, and no mutation can change both rows. So the
upload first gets the state "creating". The mutation that creates the file adds `received/BLOB`. If the server
fails meanwhile, this cell tells whether there is a file.

Each part is a blob, and the file is a joined blob that lists them. Waiting parts free no space, so an
abandoned upload deletes no versions.
"""

from __future__ import annotations

import contextlib
import math
import re
from collections.abc import Callable
from typing import Any, Final, Literal, Unpack

from attrs import define
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Number, tr
from penncloud.platform.stored import Stored
from penncloud.services.base.blobs import CHUNK_BYTES, BlobRef, BlobWriter
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import COUNTER, TEXT, digits, json_of
from penncloud.services.base.virus_scanner import ScanRefused
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.home.upload_rights import editable_trees
from penncloud.services.files.tree.entries import (
    AlreadyStored,
    BadName,
    Destination,
    Entry,
    FilesError,
)
from penncloud.services.files.tree.rows import FILE_ROWS, FILES
from penncloud.services.files.writing.space import SHARER_IS_FULL, Space
from penncloud.services.files.writing.uploads import FileOptions, find_uploaded
from penncloud.services.identity.quotas import QuotaExceeded, add_to_used
from penncloud.store.table import (
    Conflict,
    LimitExceeded,
    SubOperation,
)
from penncloud.store.wire.limits import MAX_COUNTER

# Partial uploads are deleted when no data have arrived for this long.
EXPIRE_S: Final = 7 * 86_400.0
MAX_PARTS: Final = 20_000
_DIGITS: Final = 16  # of the number in the column of a part
# Appended data become a part after this many bytes or seconds. Until then, a server failure loses them.
_APPENDED_BYTES: Final = 16 * 1024 * 1024
_APPENDED_S: Final = 5.0
# An appended part has at least this size, and this fraction of the file. That limits the number of parts.
_MIN_APPENDED_BYTES: Final = CHUNK_BYTES
_MIN_APPENDED_FRACTION: Final = 1 / 1024
# The cleanup assumes that a server has failed if a file in a shared folder is not created after this time.
_CREATION_S: Final = 600.0
# Parts that one mutation deletes. It may have 256 sub-operations.
_DELETED_AT_ONCE: Final = 60

_ID: Final = re.compile(r"[0-9A-Za-z._-]{1,128}")


class NoSuchUpload(FilesError):
    """The partial upload does not exist, or has been cancelled, or has expired."""

    def __init__(self) -> None:
        super().__init__(tr("this upload was canceled or has expired; please start again"))


class UploadExists(FilesError):
    """There is already a partial upload with this id."""


class ContinuedElsewhere(FilesError):
    """Another request has continued or finished the upload, so this one can store nothing more."""

    def __init__(self) -> None:
        super().__init__(tr("the upload was continued by another request"))


class WrongSize(FilesError):
    """The parts have another size than announced."""

    def __init__(self) -> None:
        super().__init__(tr("the size of the uploaded data differs from the declared size"))


class TooManyParts(FilesError):
    """The upload has more than `MAX_PARTS` parts."""

    def __init__(self) -> None:
        super().__init__(tr("an upload can have at most {limit} parts", limit=Number(MAX_PARTS)))


class PartialUpload(Stored, frozen=True, omit_defaults=True):
    """A partial upload as it was read."""

    key: str
    active: float  # Unix seconds of the creation or the latest request
    size: int | None = None  # of the complete file, if it is known
    metadata: str = ""  # chosen by the client; it has the name, so it ends with the upload
    state: Literal["open", "creating", "stored", "cancelled"] = "open"
    owner: str = ""  # of the shared folder in which the file is created
    blob: str = ""  # the id in the `received/BLOB` of the owner
    destination: Destination = Destination()
    id: str = ""
    version: int = 0


class Part(Stored, frozen=True):
    blob: BlobRef
    stored: float  # Unix seconds
    number: int = 0
    name: str = ""  # as the client wrote it
    is_waiting: bool = False


UPLOADS: Final = FILE_ROWS.columns(
    "upload/ID",
    json_of(PartialUpload, stored=lambda upload: replace(upload, id="", version=0)),
    "an upload in several requests",
    complete=lambda upload, upload_id, version: replace(upload, id=upload_id, version=version),
)
PARTS: Final = FILE_ROWS.columns(
    "part/KEY/NUMBER",
    json_of(Part),
    "a part of the upload with this key",
    key=(TEXT, digits(_DIGITS)),
    complete=lambda part, key, _: replace(part, number=key[1]),
)
_WAITING: Final = FILE_ROWS.columns(
    "waiting/OWNER", COUNTER, "the size of the parts for an owner that count in no quota yet"
)
_RECEIVED: Final = FILE_ROWS.columns(
    "received/BLOB", TEXT, "the user whose upload in parts has become a file here"
)


@define(eq=False)
class PartWriter:
    """Writes one part. Ends with `finish`, or with `abort` after an error."""

    upload: PartialUpload
    number: int
    writer: BlobWriter
    started: float  # Unix seconds
    _uploads: PartialUploads
    _free_bytes: int
    name: str = ""

    @property
    def size(self) -> int:
        """Number of bytes written so far."""
        return self.writer.size

    async def write(self, data: bytes) -> None:
        """Append data. Returns when there is room for more.

        Raises Unavailable, UploadExpired, QuotaExceeded.
        """
        if self.size + len(data) > self._free_bytes:
            destination = self.upload.destination
            self._free_bytes = await self._uploads.check_space(destination, self.size + len(data))
        await self.writer.write(data)

    async def finish(self) -> None:
        """Store the part, and delete an earlier one with the same number.

        Raises NoSuchUpload, AlreadyStored, ContinuedElsewhere, QuotaExceeded, UploadExpired, Unavailable.
        """
        await self._uploads.store_part(self, await self.writer.finish())

    async def abort(self) -> None:
        """Delete the data, unless the part has been stored. Never fails."""
        await self.writer.abort()


@define(eq=False)
class Appender:
    """Appends data to a partial upload. The methods raise the errors of `PartWriter`.

    Ends with `finish`, even if the client has not sent all data, or with `abort` after another error.
    """

    upload: PartialUpload
    offset: int  # position of the next byte
    _uploads: PartialUploads
    _now: Callable[[], float]
    _part: PartWriter | None = None

    async def write(self, data: bytes) -> None:
        """Append data. Returns when there is room for more. Raises WrongSize if there are too many."""
        if self.upload.size is not None and self.offset + len(data) > self.upload.size:
            raise WrongSize
        if self._part is None:
            self._part = await self._uploads.start_part(self.upload, self.offset)
        await self._part.write(data)
        self.offset += len(data)
        if self._is_large_enough(self._part):
            await self.finish()

    async def finish(self) -> None:
        """Store what was written."""
        if self._part is not None:
            await self._part.finish()
            self._part = None

    async def abort(self) -> None:
        """Delete the data since the latest part that was stored. Never fails."""
        if self._part is not None:
            await self._part.abort()

    def _is_large_enough(self, part: PartWriter) -> bool:
        if part.size < max(_MIN_APPENDED_BYTES, part.number * _MIN_APPENDED_FRACTION):
            return False
        return part.size >= _APPENDED_BYTES or self._now() - part.started >= _APPENDED_S


class PartialUploads:
    """The partial uploads of one user, see `Files.partial_uploads`.

    Every method raises Unavailable when the store does not answer in time.
    """

    def __init__(self, trees: Trees, user: str) -> None:
        self._trees = trees
        self._user = user
        self._home = Home(trees, user)
        self._tree = trees.as_owner(user)
        self._row = self._tree.row
        self._environment = trees.environment
        self._blobs = trees.blobs

    @retry_on_conflict
    async def create(
        self,
        upload_id: str = "",
        *,
        size: int | None = None,
        metadata: str = "",
        destination: Destination | None = None,
    ) -> PartialUpload:
        """Start a partial upload. `upload_id` has letters, digits, and “.”, “_” or “-”; "" chooses one.

        Raises BadName, UploadExists, QuotaExceeded.
        """
        upload_id = upload_id or self._environment.entropy(16).hex()
        if not _ID.fullmatch(upload_id):
            raise BadName("this id is not allowed for uploads")
        existing = await self._read(upload_id)
        if existing is not None:
            if existing.state == "open":
                raise UploadExists(f"there is already an upload {upload_id}")
            await self._delete_parts(existing)
        destination = destination or Destination()
        await self.check_space(destination, size or 0)
        upload = PartialUpload(
            key=self._environment.entropy(12).hex(),
            active=self._environment.now(),
            size=size,
            metadata=metadata,
            destination=destination,
            id=upload_id,
            version=0 if existing is None else existing.version,
        )
        return await self._change(upload)

    @retry_on_conflict
    async def find(self, upload_id: str) -> PartialUpload:
        """Return an unfinished upload. Raises NoSuchUpload, or AlreadyStored if it has created a file."""
        upload = await self._read(upload_id)
        if upload is not None and upload.state == "open":
            return upload
        if upload is not None and upload.state == "stored":
            entry = await find_uploaded(self._trees.tree(upload.owner or self._user), upload.key)
            if entry is not None:
                raise AlreadyStored(entry)
        raise NoSuchUpload

    async def parts(self, upload: PartialUpload) -> list[Part]:
        """Return the stored parts, ordered by number. Raises TooManyParts."""
        parts: list[Part] = []
        async for each in self._row.scan(PARTS.under(upload.key)):
            if len(parts) == MAX_PARTS:
                raise TooManyParts
            parts.append(each.value)
        return parts

    async def offset(self, upload: PartialUpload) -> int:
        """Return the position at which `append` continues."""
        last = await self._row.last(PARTS.under(upload.key))
        return 0 if last is None else last.key + last.value.blob.size

    async def write_part(
        self, upload_id: str, number: int, size_bytes: int = 0, *, name: str = ""
    ) -> PartWriter:
        """Start a part. `number` has up to 16 digits. `size_bytes` is the size of the part, if it is known.

        Raises BadName, NoSuchUpload, AlreadyStored, QuotaExceeded.
        """
        if not 0 <= number < 10**_DIGITS:
            raise BadName(f"the number of a part can have at most {_DIGITS} digits")
        return await self.start_part(await self.find(upload_id), number, size_bytes, name)

    async def append(self, upload_id: str, offset: int) -> Appender:
        """Continue an upload at `offset`. Earlier requests can append nothing more.

        Raises NoSuchUpload, AlreadyStored, and ContinuedElsewhere if `offset` is not that of the upload.
        """
        upload = await self._exclude_others(upload_id)
        if offset != await self.offset(upload):
            raise ContinuedElsewhere
        return Appender(upload, offset, self, self._environment.now)

    async def finish(
        self, upload_id: str, folder_id: str, name: str, **options: Unpack[FileOptions]
    ) -> Entry:
        """Create the file from all parts and return it. Doing it again returns the same file.

        Raises the errors of `Home.upload` and `Upload.finish`, NoSuchUpload, ContinuedElsewhere, WrongSize,
        TooManyParts.
        """
        try:
            partial = await self._exclude_others(upload_id)
            parts = await self.parts(partial)
            size = sum(part.blob.size for part in parts)
            if partial.size not in (None, size):
                raise WrongSize
            # The space is checked when the file is stored, because some parts already count.
            upload = await self._home.upload(
                folder_id, name, upload_id=partial.key, size_bytes=-1, **options
            )
        except AlreadyStored as error:
            return error.entry
        entry = None
        try:
            content = await upload.writer.join([part.blob for part in parts])
            await upload.scan(content)
            if upload.tree.user == self._user:
                column, stored = UPLOADS[upload_id], replace(partial, state="stored", metadata="")
                counted_bytes = sum(part.blob.size for part in parts if not part.is_waiting)
                entry = await upload.finish_with(
                    content, [column.if_version(partial.version), column.put(stored)], counted_bytes
                )
            else:
                blob = upload.writer.id
                await self._change(partial, state="creating", owner=upload.tree.user, blob=blob)
                entry = await upload.finish_with(content, [_RECEIVED[blob].put(self._user)])
        except Conflict as conflict:
            raise ContinuedElsewhere from conflict
        except ScanRefused:
            await self._cancel_refused(partial)
            raise
        finally:
            if entry is None:
                await upload.abort()
        # If this fails, `clean_up` does it later.
        with contextlib.suppress(PennCloudError):
            ended = await self._read(upload_id)
            if ended is not None and ended.key == partial.key:
                await self._delete_parts(ended)
        return entry

    @retry_on_conflict
    async def delete_part(self, upload_id: str, number: int) -> None:
        """Delete a part of an unfinished upload, if it exists. Raises NoSuchUpload, AlreadyStored."""
        upload = await self.find(upload_id)
        slot = await self._row.read(PARTS[upload.key, number])
        if (part := slot.value) is not None:
            operations = [
                UPLOADS[upload_id].if_version(upload.version),
                *slot.replace(None),
                *self._blobs.delete_operations(part.blob),
                *_subtract(upload, part),
            ]
            await self._tree.mutate(operations)

    @retry_on_conflict
    async def cancel(self, upload_id: str) -> None:
        """Delete an unfinished upload. Raises NoSuchUpload, AlreadyStored."""
        await self._cancel(await self.find(upload_id))

    async def clean_up(self) -> float | None:
        """Delete expired uploads, and the parts of completed and cancelled uploads.

        Return the Unix time at which there is more to do, if any.
        """
        due: list[float | None] = []
        async for each in self._row.scan(UPLOADS):
            try:
                due.append(await self._clean_up(each.value))
            except Conflict:
                # The upload is being continued, or another server cleans up.
                due.append(self._environment.now())
        await self._delete_counters()
        return min(filter(None, due), default=None)

    @retry_on_conflict
    async def delete_all(self) -> None:
        """Delete all uploads, and the data of those that have not created a file."""
        await self.end_creations()
        async for each in self._row.scan(UPLOADS):
            upload = each.value
            if upload.state == "open":
                upload = await self._change(upload, state="cancelled")
            await self._delete_parts(replace(upload, active=-math.inf))

    @retry_on_conflict
    async def end_creations(self, owner: str = "") -> None:
        """Resolve uploads that were interrupted while creating their file, by recording if it exists.

        These are in the state "creating". With `owner`, only uploads to that owner are resolved.
        """
        async for each in self._row.scan(UPLOADS):
            upload = each.value
            if upload.state == "creating" and owner in ("", upload.owner):
                await self._end_creation(upload)

    # For the writers

    async def check_space(self, destination: Destination, size_bytes: int) -> int:
        """Return how many bytes, at least `size_bytes`, more parts may take, or raise QuotaExceeded."""
        if destination.owner in ("", self._user):
            usage = await Space(self._tree).usage()
            if usage.can_store(size_bytes):
                return usage.free
        waiting_bytes = await self._waiting_bytes(destination)
        return await self._max_waiting(destination, waiting_bytes + size_bytes) - waiting_bytes

    async def start_part(
        self, upload: PartialUpload, number: int, size_bytes: int = 0, name: str = ""
    ) -> PartWriter:
        free_bytes = await self.check_space(upload.destination, size_bytes)
        writer = await self._tree.create_blob()
        return PartWriter(
            upload,
            number,
            writer,
            self._environment.now(),
            uploads=self,
            free_bytes=free_bytes,
            name=name,
        )

    @retry_on_conflict
    async def store_part(self, part: PartWriter, blob: BlobRef) -> None:
        upload, existing = await self._row.read_many(
            (UPLOADS[part.upload.id], PARTS[part.upload.key, part.number])
        )
        if upload.version != part.upload.version:
            await self.find(part.upload.id)
            raise ContinuedElsewhere
        await part.writer.check_not_expired()
        replaced = existing.value
        is_waiting, count = await self._count(part.upload.destination, blob.size, replaced)
        stored = Part(blob, self._environment.now(), name=part.name, is_waiting=is_waiting)
        operations: list[SubOperation] = [
            *part.writer.publish_operations(),
            upload.if_unchanged(),
            *existing.replace(stored),
        ]
        if replaced is not None:
            operations += self._blobs.delete_operations(replaced.blob)
            operations += _subtract(part.upload, replaced)
        try:
            await self._tree.mutate([*operations, *count])
        except LimitExceeded as error:
            # Another write has taken the space since it was checked.
            raise Conflict(0, None) from error

    async def _count(
        self, destination: Destination, size_bytes: int, replaced: Part | None
    ) -> tuple[bool, list[SubOperation]]:
        """Return operations that charge an upload part to the quota, or else count it as not yet charged.

        Also return whether it is the latter, a waiting part. Raises QuotaExceeded.
        """
        freed = 0 if replaced is None else replaced.blob.size
        was_waiting = replaced is not None and replaced.is_waiting
        if destination.owner in ("", self._user):
            usage = await Space(self._tree).usage()
            if size_bytes <= usage.free + (0 if was_waiting else freed):
                return False, add_to_used(size_bytes, usage.maximum(FILES))
        total = await self._waiting_bytes(destination) + size_bytes - (freed if was_waiting else 0)
        maximum = min(await self._max_waiting(destination, total), MAX_COUNTER)
        return True, [_WAITING[destination.owner].add(size_bytes, maximum)]

    async def _waiting_bytes(self, destination: Destination) -> int:
        return max(0, await self._row.get(_WAITING[destination.owner], 0))

    async def _max_waiting(self, destination: Destination, size_bytes: int) -> int:
        """Return how many bytes of upload parts may be held before they are charged to a quota.

        The result is at least `size_bytes`. Otherwise this raises QuotaExceeded.
        """
        owner, replaced_bytes = destination.owner, destination.replaced_bytes
        if not owner:
            for _, tree in sorted((await editable_trees(self._home.places)).items()):
                with contextlib.suppress(QuotaExceeded):
                    return await Space(tree).check(size_bytes)
        if owner in ("", self._user):
            return await Space(self._tree).check(size_bytes, replaced_bytes)
        usage = await Space(self._trees.tree(owner)).room()
        if usage.can_store(size_bytes):
            return usage.free + replaced_bytes
        # Only who may still edit gets to free some of the owner's space.
        editable = (await editable_trees(self._home.places)).get(owner)
        if editable is None:
            raise QuotaExceeded(SHARER_IS_FULL)
        return await Space(editable).check(size_bytes, replaced_bytes)

    async def _delete_counters(self) -> None:
        """Delete the counters of uploaded bytes not yet charged to a quota, if no upload has parts left."""
        async for each in self._row.scan(_WAITING):
            if await self._row.has_any(PARTS):
                return
            # Conflict: a part has just been stored.
            with contextlib.suppress(Conflict):
                await self._tree.mutate(each.replace(None))

    async def _exclude_others(self, upload_id: str) -> PartialUpload:
        """Bump an upload's version so that earlier requests can no longer store parts. Return the upload."""
        upload = await self.find(upload_id)
        try:
            return await self._change(upload, active=self._environment.now())
        except Conflict as conflict:
            raise ContinuedElsewhere from conflict

    async def _read(self, upload_id: str) -> PartialUpload | None:
        """Return an upload in any state except "creating"."""
        if not _ID.fullmatch(upload_id):
            return None
        upload = await self._row.get(UPLOADS[upload_id])
        if upload is not None and upload.state == "creating":
            return await self._end_creation(upload)
        return upload

    async def _change(self, upload: PartialUpload, **changes: Any) -> PartialUpload:
        """Write an upload and return it. Raises Conflict if it has another version."""
        upload = replace(upload, **changes)
        column = UPLOADS[upload.id]
        operations = column.if_version(upload.version), column.put(upload)
        version = (await self._tree.mutate(operations)).version
        return replace(upload, version=version)

    async def _end_creation(self, upload: PartialUpload) -> PartialUpload:
        """Record whether an upload's file in a shared folder was created. If not, prevent its creation."""
        owner = FILE_ROWS.open(self._trees.table, upload.owner)
        await self._blobs.revoke(owner, upload.blob)
        if await owner.get(_RECEIVED[upload.blob]) is None:
            return await self._change(upload, state="open", owner="", blob="")
        return await self._change(upload, state="stored", metadata="")

    async def _clean_up(self, upload: PartialUpload) -> float | None:
        if upload.state == "creating":
            if self._environment.now() < upload.active + _CREATION_S:
                return upload.active + _CREATION_S
            upload = await self._end_creation(upload)
        active = upload.active
        if upload.state != "open":
            await self._delete_parts(upload)
        elif self._is_old(active):
            async for each in self._row.scan(PARTS.under(upload.key)):
                active = max(active, each.value.stored)
            if self._is_old(active):
                await self._cancel(upload)
        return None if upload.state == "cancelled" or self._is_old(active) else active + EXPIRE_S

    def _is_old(self, time: float) -> bool:
        return self._environment.now() - time >= EXPIRE_S

    async def _cancel_refused(self, upload: PartialUpload) -> None:
        """Delete an upload that can never become a file. If this fails, it expires."""
        with contextlib.suppress(PennCloudError):
            await self._cancel(upload)

    async def _cancel(self, upload: PartialUpload) -> None:
        cancelled = await self._change(upload, state="cancelled")
        # Conflict: another server deletes them.
        with contextlib.suppress(Conflict):
            await self._delete_parts(cancelled)

    async def _delete_parts(self, ended: PartialUpload) -> None:
        """Delete the parts of an upload that has ended, and the data if it was cancelled.

        Then delete the upload. If it has created a file, that is done some days later, because of `find`.
        """
        last: int | None = None
        more = True
        while more:
            page = await self._row.page(PARTS.under(ended.key).after(last), _DELETED_AT_ONCE)
            more = page.more
            operations: list[SubOperation] = []
            for each in page:
                last = each.key
                operations += each.replace(None)
                part = each.value
                if ended.state == "cancelled":
                    operations += self._blobs.delete_operations(part.blob)
                if ended.state == "cancelled" or ended.owner or part.is_waiting:
                    operations += _subtract(ended, part)
            if not more and (ended.state == "cancelled" or self._is_old(ended.active)):
                if ended.owner:
                    await FILE_ROWS.open(self._trees.table, ended.owner).delete(
                        _RECEIVED[ended.blob]
                    )
                column = UPLOADS[ended.id]
                operations += [column.if_version(ended.version), column.delete()]
            if operations:
                await self._tree.mutate(operations)


async def end_uploads_of_others(trees: Trees, owner: str) -> None:
    """Before deleting an owner, settle other users' pending uploads to it: record which created a file.

    Otherwise they would take the parts for their own, and delete them although a new owner has the file.
    """
    received = trees.tree(owner).row.scan(_RECEIVED)
    for user in sorted({each.value async for each in received if each.value}):
        await PartialUploads(trees, user).end_creations(owner)


def _subtract(upload: PartialUpload, part: Part) -> list[SubOperation]:
    """Return operations that subtract an upload part's size from the used quota or the uncharged bytes."""
    if part.is_waiting:
        return [_WAITING[upload.destination.owner].add(-part.blob.size)]
    return add_to_used(-part.blob.size)
