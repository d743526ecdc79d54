"""Creating files, and replacing their contents.

`Uploads.start` refuses early what cannot succeed. `Upload.write` streams the content into a blob that nobody
sees. `Upload.finish` calls `Uploads.store`, which checks everything again and publishes the file with one
mutation. A small file goes there directly, see `create_file`. Further ones in the same folder need no read,
see `unread_uploads`.

An upload with the bytes that its file has already adds no version: the file keeps its blob and its ETag.

What a guest or a visitor sends is checked for viruses before it is published, see `Upload.scan`.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final, TypedDict, Unpack

import msgspec
from attrs import define, evolve, frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.blobs import (
    INLINE_BYTES,
    BlobRef,
    BlobWriter,
    NewBlob,
    UploadExpired,
)
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.idempotency import DAY_AND_ID, IdempotencyMarks, find_mark
from penncloud.services.base.records import json_of
from penncloud.services.base.rights import Edit, Read
from penncloud.services.base.virus_scanner import VirusScanner
from penncloud.services.files.contents.texts import has_words
from penncloud.services.files.history.versions import (
    retire_content,
    superseded_version,
)
from penncloud.services.files.tree.aside import SAVING_S, SetAsideFile, find_aside
from penncloud.services.files.tree.cells import (
    TREE,
    if_name_unchanged,
    new_file_id,
    new_id,
    put_entry,
)
from penncloud.services.files.tree.changes import RECENT, UploadedFile
from penncloud.services.files.tree.entries import (
    VISITOR,
    AlreadyStored,
    Backup,
    Changed,
    Entry,
    FilesError,
    NameTaken,
    NoSuchEntry,
    clean_name,
    with_unknown_of,
)
from penncloud.services.files.tree.folder_sizes import add_to_sizes
from penncloud.services.files.tree.index import is_media
from penncloud.services.files.tree.paths import UPLOAD
from penncloud.services.files.tree.rows import FILE_ROWS, FILES
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.locked_files import check_unlocked
from penncloud.services.files.writing.script_values import before_replacing
from penncloud.services.files.writing.space import Space, bytes_freed_by_replacing
from penncloud.services.identity.quotas import QuotaExceeded, add_to_used
from penncloud.services.identity.rows import is_guest
from penncloud.store.table import (
    Conflict,
    LimitExceeded,
    SubOperation,
)

# The errors of storing a file that can come from an earlier upload with its id.
_REFUSALS: Final = (Conflict, FilesError, UploadExpired, QuotaExceeded)
UPLOADED: Final = FILE_ROWS.columns(
    "uploaded/DAY/ID",
    json_of(UploadedFile),
    "the idempotency mark of an upload: the file that it created",
    key=DAY_AND_ID,
)


@frozen
class NewFile:
    """A file to create, or an existing one to give a new content.

    If the name is taken: `replace` is the version of the existing file that may be replaced; with `overwrite`
    it may have any version; with `keep_both` the new file gets a numbered name; otherwise NameTaken is
    raised. `modified` is a Unix time (None: now), and so is `created` (None: now, or that of the replaced
    file).
    """

    folder_id: str
    name: str
    replace: int | None = None
    overwrite: bool = False
    keep_both: bool = False
    modified: float | None = None
    checksum: str = ""
    created: float | None = None
    properties: dict[str, str] | None = None  # None: those of the replaced file
    backup: Backup | None = None
    started: float | None = None  # when the upload began; None: now
    counted_bytes: int = 0  # of the content, which count towards the quota already
    operations: Sequence[
        SubOperation
    ] = ()  # additional ones for the mutation that creates the file
    must_replace: bool = False  # raise NoSuchEntry if the name is free
    keeps_version: bool = True  # of the replaced content. Without room for both: QuotaExceeded
    guards_version: bool = False  # It is kept like a typed one.
    is_typed: bool = False  # see `Entry`
    # Without this, `replace` raises FileLocked for a locked file. `overwrite` is for WebDAV, which checks.
    has_checked_locks: bool = False
    copy_of: Entry | None = None  # The new file gets its unknown fields.


class FileOptions(TypedDict, total=False):
    """The fields of `NewFile` that callers set as keyword arguments."""

    replace: int | None
    overwrite: bool
    keep_both: bool
    modified: float | None
    checksum: str
    created: float | None
    properties: dict[str, str] | None
    backup: Backup | None
    operations: Sequence[SubOperation]
    must_replace: bool
    keeps_version: bool
    guards_version: bool
    is_typed: bool
    has_checked_locks: bool
    copy_of: Entry | None


# Has the arguments of `Uploads.store`.
Store = Callable[[NewFile, str, BlobRef, BlobWriter], Awaitable[Entry]]


def scanner_for(tree: Tree[Read]) -> VirusScanner | None:
    """Return the scanner that has to check the uploads of a tree's actor, if there is one."""
    is_outsider = tree.actor == VISITOR or is_guest(tree.actor)
    return tree.storage.common.virus_scanner if is_outsider else None


class Uploads:
    """Adds files to a tree."""

    def __init__(self, tree: Tree[Edit]) -> None:
        self._tree = tree
        self._space = Space(tree)
        self._marks = IdempotencyMarks(tree.writable_row(), UPLOADED, tree.now)

    async def start(
        self,
        folder_id: str,
        name: str,
        *,
        upload_id: str = "",
        size_bytes: int = 0,
        is_at_hand: bool = False,
        is_generated: bool = False,
        store: Store | None = None,
        **options: Unpack[FileOptions],
    ) -> Upload:
        """Start an upload. The file becomes visible with `Upload.finish`.

        `upload_id`, up to 64 letters and digits, is chosen by the client for this upload, so that repeating
        the upload does not create a second file. `size_bytes` is the size of the file, if it is known.
        `is_at_hand`: the caller has the whole content, so what was read ahead is still fresh at the end.
        `is_generated`: the cloud has made the content, so it is not scanned.
        `store` is called at the end, to check a right again before it calls the method.

        Raises AlreadyStored, BadName, NameTaken, Changed, NoSuchEntry, QuotaExceeded.
        """
        file = NewFile(folder_id, clean_name(name), started=self._tree.now(), **options)
        freed_bytes = await self._check_upload(file, upload_id)
        free_bytes = await self._space.check(size_bytes, freed_bytes)
        scanner = None if is_generated else scanner_for(self._tree)
        # A scanner reads the content from the store.
        writer = await self._tree.create_blob(held_bytes=0 if scanner else size_bytes)
        if not is_at_hand:
            self._tree.forget()
        return Upload(
            id=upload_id or new_id(self._tree.environment),
            writer=writer,
            file=file,
            free_bytes=free_bytes,
            freed_bytes=freed_bytes,
            tree=self._tree,
            store=store or self.store,
            scanner=scanner,
        )

    async def check(self, file: NewFile, size_bytes: int) -> None:
        """Refuse early what `store` would refuse. Raises the errors of `start`."""
        await self._space.check(size_bytes, await self._check_upload(file, ""))

    async def create_file(
        self,
        folder_id: str,
        name: str,
        content: bytes,
        *,
        upload_id: str = "",
        **options: Unpack[FileOptions],
    ) -> Entry:
        """Create a file of up to `INLINE_BYTES` with one mutation. It is not scanned, see `scanner_for`.

        The arguments, also `options`, and the errors are those of `start`. Doing it again with the same
        `upload_id` returns the first file.
        """
        file = NewFile(folder_id, clean_name(name), **options)
        blob = self._tree.blobs.create_inline(self._tree.writable_row(), content)
        return await self.store(file, upload_id, blob.ref, blob)

    async def write_file(
        self,
        folder_id: str,
        name: str,
        content: bytes,
        *,
        upload_id: str = "",
        **options: Unpack[FileOptions],
    ) -> Entry:
        """Like `create_file`, for a content of any size that the cloud has made."""
        if len(content) <= INLINE_BYTES:
            return await self.create_file(folder_id, name, content, upload_id=upload_id, **options)
        start = partial(
            self.start, folder_id, name, upload_id=upload_id, is_generated=True, **options
        )
        return await upload_whole(start, content)

    async def store(
        self, file: NewFile, upload_id: str, content: BlobRef, uploaded: NewBlob
    ) -> Entry:
        """Create a file, unless an upload with the same id has created it before, and return it.

        Raises NameTaken, Changed, NoSuchEntry, UploadExpired, QuotaExceeded.
        """
        if (file.overwrite or file.replace is not None) and not file.is_typed:
            await before_replacing(self._tree, file.folder_id, file.name)
        async with self._tree.storage.turns.hold(
            self._tree.user, file.folder_id, file.name
        ) as has_waited:
            if has_waited:
                self._tree.forget()
            return await self._store_unless_stored(file, upload_id, content, uploaded)

    @retry_on_conflict
    async def _store_unless_stored(
        self, file: NewFile, upload_id: str, content: BlobRef, uploaded: NewBlob
    ) -> Entry:
        try:
            await self._tree.read_ahead([file.name], UPLOAD, file.folder_id)
            entry = await self._publish(file, upload_id, content, uploaded)
        except _REFUSALS:
            # Repeated uploads are rare, so the mark is read only after a refusal.
            stored = await find_uploaded(self._tree, upload_id) if upload_id else None
            if stored is None:
                raise
            return stored
        finally:
            self._tree.forget()
        self._tree.remember(entry)
        return entry

    async def _publish(
        self, file: NewFile, upload_id: str, content: BlobRef, uploaded: NewBlob
    ) -> Entry:
        """Make one attempt of `store`. Also raises Conflict, for example if this upload is a repeat."""
        tree, added_bytes = self._tree, content.size - file.counted_bytes
        # Find what the file replaces.
        tree_version, reorganized = await tree.last_reorganized()
        folder = await tree.folder(file.folder_id)
        existing = await tree.find(file.folder_id, file.name)
        usage = await self._space.room_for(added_bytes)
        name, replaced = await self._choose_name(file, existing)
        aside = None if replaced else await self._find_aside(file, reorganized)
        if aside is not None and aside.entry.owner:
            raise NameTaken(aside.entry)  # `Home` stores it in the tree of the owner.
        now = tree.now()
        entry = await self.new_entry(file, name, content, replaced, now)
        is_unchanged = replaced is not None and await self._is_unchanged(
            file, replaced, content, uploaded
        )
        if is_unchanged:
            added_bytes = -file.counted_bytes

        # Make room, but delete no versions for a file that cannot be created.
        replaced_bytes = 0 if replaced is None else replaced.size
        is_counted = replaced is not None or file.counted_bytes > 0
        if added_bytes > usage.free or not (usage.free or is_counted):
            await self._check_not_stored(upload_id)
            await uploaded.check_not_expired()
            freed_bytes = await self._freed_bytes(file, replaced)
            usage = await self._space.make_room(usage, added_bytes, freed_bytes)

        # Keep the old content.
        operations: list[SubOperation] = []
        sizes = [(folder, content.size - replaced_bytes)]
        if replaced is not None and is_unchanged:
            entry = _with_content_of(replaced, entry)
            operations = tree.blobs.delete_operations(content)
        elif replaced is not None:
            keeps_version = file.keeps_version and replaced.size > 0
            retired = replaced
            if file.guards_version:
                retired = msgspec.structs.replace(replaced, is_typed=True)
            is_short = keeps_version and usage.free < added_bytes
            displaced = await superseded_version(tree, replaced) if is_short else None
            operations = await retire_content(
                tree, folder, retired, keeps_version, displaced=displaced
            )
            entry = msgspec.structs.replace(
                entry, has_versions=replaced.has_versions or keeps_version
            )
        elif aside is not None:
            entry, operations = aside.hand_over(entry, new_id(tree.environment), now)
            sizes.append((aside.folder, 0))

        # Publish the file.
        upload = UploadedFile.of(msgspec.structs.replace(entry, author=await tree.author()), now)
        operations += [
            TREE.if_version(tree_version),
            *uploaded.publish_operations(),
            *file.operations,
            *self.mark_operations(upload_id, upload),
            *if_name_unchanged(folder.id, name, replaced),
            *put_entry(entry, replaced),
            *add_to_sizes(*sizes, now=now),
            *add_to_used(added_bytes, usage.maximum(FILES)),
        ]
        if paths := tree.storage.paths:
            is_plain = existing is None and now - reorganized > SAVING_S
            await paths.note_upload(tree.user, folder, tree_version, now, is_plain=is_plain)
        try:
            return await self.save(entry, uploaded, operations, upload)
        except Conflict:
            await uploaded.check_not_expired()
            raise

    async def _is_unchanged(
        self, file: NewFile, replaced: Entry, content: BlobRef, uploaded: NewBlob
    ) -> bool:
        """Return whether an upload has the bytes that its file has already. Editors compare their own."""
        if file.is_typed or file.guards_version:
            return False
        return await self._tree.blobs.is_equal(replaced.blob, content, uploaded.content)

    def mark_operations(self, upload_id: str, upload: UploadedFile) -> list[SubOperation]:
        """Return the operations that record an upload with an id, and that fail for a repeated one."""
        return self._marks.put(upload_id, upload) if upload_id else []

    async def save(
        self, entry: Entry, blob: NewBlob, operations: Sequence[SubOperation], upload: UploadedFile
    ) -> Entry:
        """Execute the mutation that publishes a file, and request its indexing. Raises Conflict."""
        tree = self._tree
        await tree.expect_change()
        operations = [*operations, RECENT.append(upload)]
        try:
            # Unlike `Tree.mutate`, this keeps what the request has read ahead.
            version = (await tree.blobs.publish(tree.writable_row(), blob, operations)).version
        except LimitExceeded as error:
            # Another write has taken the space since the usage was read.
            raise Conflict(0, None) from error
        if has_words(entry) or is_media(entry.name):
            await tree.index_soon()
        return msgspec.structs.replace(entry, version=version)

    async def new_entry(
        self, file: NewFile, name: str, content: BlobRef, replaced: Entry | None, now: float
    ) -> Entry:
        created = now if replaced is None else replaced.created
        properties = {} if replaced is None else replaced.properties
        entry = Entry(
            id=new_file_id(self._tree.environment) if replaced is None else replaced.id,
            name=name,
            kind="file",
            modified=now if file.modified is None else file.modified,
            size=content.size,
            blob=content,
            folder=file.folder_id,
            checksum=file.checksum,
            created=created if file.created is None else file.created,
            uploaded=now,
            properties=properties if file.properties is None else file.properties,
            backup=file.backup,
            author=await self._tree.author(),
            is_typed=file.is_typed,
        )
        return with_unknown_of(replaced, with_unknown_of(file.copy_of, entry))

    async def delete_old_marks(self) -> float | None:
        """Forget the ids of old uploads. Return the Unix time when the next one expires, if any does."""
        await self._marks.delete_expired()
        return await self._marks.next_expiry()

    async def _check_upload(self, file: NewFile, upload_id: str) -> int:
        """Check that an upload is possible, and return the size it frees. Raises the errors of `start`."""
        await self._check_not_stored(upload_id)
        try:
            await self._tree.folder(file.folder_id)
            existing = await self._tree.find(file.folder_id, file.name)
            _, replaced = await self._choose_name(file, existing)
        except FilesError:
            # The name may be taken by the same upload, finished by another request since the first check.
            await self._check_not_stored(upload_id)
            raise
        return await self._freed_bytes(file, replaced)

    async def _freed_bytes(self, file: NewFile, replaced: Entry | None) -> int:
        return await bytes_freed_by_replacing(
            self._tree, replaced, keeps_version=file.keeps_version
        )

    async def _choose_name(self, file: NewFile, existing: Entry | None) -> tuple[str, Entry | None]:
        """Return the name for a new file, and the file that it replaces. Raises NameTaken, Changed."""
        if existing is None:
            if file.must_replace:
                raise NoSuchEntry(tr("“{name}” does not exist", name=file.name))
            return file.name, None
        if file.keep_both:
            return await self._tree.free_name(file.folder_id, file.name), None
        # A shared file is replaced in the tree of its owner, see `Home`.
        if not existing.is_own_file or (file.replace is None and not file.overwrite):
            raise NameTaken(existing)
        if not file.overwrite and file.replace != existing.version:
            raise Changed(existing)
        if not file.overwrite and not file.has_checked_locks:
            await check_unlocked(self._tree, existing.id)
        return file.name, existing

    async def _find_aside(self, file: NewFile, reorganized: float) -> SetAsideFile | None:
        started = self._tree.now() if file.started is None else file.started
        # Setting a file aside rewrites the cell `tree`, so most uploads need not look for a mark.
        if file.keep_both or started - reorganized > SAVING_S:
            return None
        return await find_aside(
            self._tree, file.folder_id, file.name, await self._tree.author(), started
        )

    async def _check_not_stored(self, upload_id: str) -> None:
        entry = await find_uploaded(self._tree, upload_id) if upload_id else None
        if entry is not None:
            raise AlreadyStored(entry)


def _with_content_of(replaced: Entry, entry: Entry) -> Entry:
    """Return an uploaded file that keeps the equal content which it had before, with its author."""
    return msgspec.structs.replace(
        entry,
        blob=replaced.blob,
        checksum=entry.checksum or replaced.checksum,
        has_versions=replaced.has_versions,
        author=replaced.author,
        is_typed=replaced.is_typed,
        is_restored=replaced.is_restored,
    )


@define(eq=False)
class Upload:
    """A file that is being uploaded. Ends with `finish`, or with `abort` after an error.

    Only one file is created by all uploads with the same id, also at other servers.
    """

    id: str
    writer: BlobWriter
    file: NewFile
    # The size up to which the quota has been checked.
    free_bytes: int
    freed_bytes: int
    tree: Tree[Edit]
    _store: Store
    _scanner: VirusScanner | None  # None once the content has passed

    @property
    def size(self) -> int:
        """Number of bytes written so far."""
        return self.writer.size

    async def write(self, data: bytes) -> None:
        """Append data. Returns when there is room for more.

        Raises Unavailable, UploadExpired, QuotaExceeded.
        """
        if self.size + len(data) > self.free_bytes:
            size_bytes = self.size + len(data)
            self.free_bytes = await Space(self.tree).check(size_bytes, self.freed_bytes)
        await self.writer.write(data)

    async def scan(self, joined: BlobRef | None = None) -> None:
        """Check what was written, or a content that `writer` has joined, for viruses if that is needed.

        That can take long, so call it before the last check of a right. Otherwise `finish` does it.
        Raises ScanRefused, ScannerUnavailable, UploadExpired, Unavailable.
        """
        if self._scanner is None:
            return
        tree, ref = self.tree, joined or await self.writer.finish()
        content, client = partial(tree.blobs.read, ref), f"{tree.actor} for {tree.user}"
        await self._scanner.check(content, ref.size, name=self.file.name, client=client)
        self._scanner = None
        tree.forget()

    async def finish(self, upload_id: str = "") -> Entry:
        """Make the file visible and return it, or the file of an earlier upload with the same id.

        `upload_id` replaces `id`, for a caller who computes it from the content.
        Raises NameTaken, Changed, NoSuchEntry, UploadExpired, Unavailable, and the errors of `scan`.
        """
        ref = await self.writer.finish()
        await self.scan()
        entry = await self._store(self.file, upload_id or self.id, ref, self.writer)
        if entry.blob.id != ref.id:
            await self.writer.abort()
        return entry

    async def finish_with(
        self, ref: BlobRef, operations: Sequence[SubOperation], counted_bytes: int = 0
    ) -> Entry:
        """Finish an upload whose content `writer` has already assembled from parts, and return the file.

        See `finish`, and `NewFile` for the other arguments.
        """
        await self.scan(ref)
        file = evolve(self.file, operations=operations, counted_bytes=counted_bytes)
        return await self._store(file, self.id, ref, self.writer)

    async def abort(self) -> None:
        """Delete the uploaded data, unless the file has become visible. Never fails."""
        await self.writer.abort()


async def upload_whole(start: Callable[..., Awaitable[Upload]], content: bytes) -> Entry:
    """Store a content that is in memory. `start` takes options of `Uploads.start`."""
    try:
        upload = await start(size_bytes=len(content), is_at_hand=True)
    except AlreadyStored as error:
        return error.entry
    try:
        await upload.write(content)
        return await upload.finish()
    except BaseException:
        await upload.abort()
        raise


async def find_uploaded(tree: Tree[Read], upload_id: str) -> Entry | None:
    """Return the file that an upload created in the last days, as it was then, or None."""
    mark = await find_mark(tree.row, UPLOADED, upload_id, tree.now())
    if mark is None or (upload := mark.value) is None:
        return None
    return msgspec.structs.replace(upload.record, folder=upload.folder, version=mark.version)
