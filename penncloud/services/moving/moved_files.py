"""Imports the files and folders of an old system into an owner's files, each exactly once.

A mark leads from the old path to the id here, so the user can rename and move things between two imports. It
is written after its file. If an import ends between the two, the next one finds the file by the id of its
upload, and once that has expired, by its name and content.

- A file is replaced only if it is still as an import has left it. Otherwise both are kept.
- A file that has a mark and is gone was deleted here, and is not added again.
- An old file is read at most once in a run, because an archive can only be read in order.
"""

from __future__ import annotations

import hashlib
import unicodedata
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Sequence
from contextlib import aclosing
from typing import Final

from attrs import define, frozen
from msgspec.structs import replace
from twisted.internet.defer import DeferredLock

from penncloud.platform.i18n import message_of, tr
from penncloud.platform.scheduling.awaiting import next_or_none
from penncloud.platform.scheduling.long_work import Pace
from penncloud.platform.stored import keep_unknown
from penncloud.services.base.blobs import CHUNK_BYTES, INLINE_BYTES, BlobDamaged, UploadExpired
from penncloud.services.base.rights import Manage
from penncloud.services.common import Common
from penncloud.services.files.documents.comments.rows import THREADS
from penncloud.services.files.documents.rows import DOCUMENT_ROWS, LAST
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.home.team_folders import ensure_team_folder
from penncloud.services.files.tree.document_marks import MARKS, MOVES
from penncloud.services.files.tree.entries import (
    ROOT,
    AlreadyStored,
    Entry,
    FilesError,
    Item,
    if_exists,
    storable_name,
)
from penncloud.services.files.tree.path_hints import UploadHint
from penncloud.services.files.tree.paths import UPLOAD
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.editing import Editor
from penncloud.services.files.writing.unread_uploads import create_unread, read_hint
from penncloud.services.files.writing.uploads import FileOptions, Uploads, find_uploaded
from penncloud.services.formats.ledger import Ledger, Tally
from penncloud.services.formats.sources import Skipped, Unreadable
from penncloud.services.identity.groups import find_group
from penncloud.services.moving.failures import failure
from penncloud.services.moving.marks import (
    CONTAINERS,
    FILES,
    FOLDER_TIMES,
    MOVED_ROWS,
    SHARES,
    TAKEN,
    MovedContainer,
    MovedFile,
    digest_of,
    has_other_contents,
    key_of,
    put_container,
)

Reader = Callable[[], AsyncIterator[bytes]]

_KEPT_STATES: Final = 8
_RECENT_FOLDERS: Final = 256
_YEAR_1601_S: Final = -11_644_473_600
_YEAR_9999_S: Final = 253_370_764_800


@frozen
class Conventions:
    """How an old system writes names and times.

    `codec` decodes the names that are not UTF-8, which have their bytes as surrogate escapes. Marks are made
    from those bytes, so another codec in a later import adds nothing twice.

    Without `has_early_times`, a time up to the start of 1970 means that the time is unknown.
    """

    codec: str = ""
    has_early_times: bool = False

    def decoded(self, name: str) -> str:
        if not self.codec or is_utf8(name):
            return name
        return name.encode(errors="surrogateescape").decode(self.codec, "replace")

    def valid_time(self, modified: float | None) -> float | None:
        earliest = _YEAR_1601_S if self.has_early_times else 0
        if modified is None or not earliest < modified < _YEAR_9999_S:
            return None
        return float(modified)


USUAL_CONVENTIONS: Final = Conventions()


@define
class OldFile:
    """A file in the old system, as passed to `add_file`. `state` is a digest of size, time and version.

    `changed` is when its file system last saw a change of it, whatever `modified` says. None if unknown.
    `seen` is when this import has come to it.
    `counted_bytes` have been reported as progress, and are taken back when the file is done or fails.
    """

    path: Sequence[str]
    size: int
    modified: float | None
    read: Reader
    state: str
    namesakes: int
    is_current: bool
    has_version: bool
    changed: float | None
    seen: float
    counted_bytes: int = 0

    def is_known_to(self, mark: MovedFile) -> bool:
        """Return whether the import record `mark` shows that this version of the file was imported.

        It must be the latest recorded version or, for exports, any of them.
        """
        return self.state in (mark.states[:1] if self.is_current else mark.states)

    def is_namesake_of(self, mark: MovedFile) -> bool:
        """Return whether this is another file at the same path, as on another disk at one mount point.

        A new version of the recorded file would have been written after that was imported.
        """
        return self.changed is not None and mark.seen is not None and self.changed < mark.seen


class MovedFiles:
    """Imports the files and folders of one old system for an owner.

    `source` tells old systems apart, which can have different files at one path.

    Several calls can run at once. They raise QuotaExceeded, Unavailable, and the errors of `read` other than
    Unreadable.
    """

    def __init__(
        self,
        common: Common,
        owner: str,
        ledger: Ledger,
        source: str = "",
        conventions: Conventions = USUAL_CONVENTIONS,
    ) -> None:
        self._conventions = conventions
        self._common = common
        self._ledger = ledger
        self._source = source
        self._files = common.feature(FilesFeature).files
        self._tree = self._files.as_owner(owner)
        self._marks = MOVED_ROWS.open(common.table, owner)
        self._folder_times = FOLDER_TIMES.under(digest_of(source))
        self._pace = Pace(common.environment)
        self._folder_lock = DeferredLock()
        self._recent_folders: dict[tuple[str, ...], str] = {}  # their ids, by old path
        # The recent folders that no import had before this one, see `_add_unread`.
        self._new_folders: dict[tuple[str, ...], UploadHint] = {}
        self._is_refused: bool | None = None
        self._top = ROOT

    async def add_folder(self, path: Sequence[str], modified: float | None) -> None:
        try:
            if await self._begin() and not await self._marks.get(CONTAINERS[self._key(path)]):
                await self._folder(path, self._conventions.valid_time(modified))
        except FilesError as error:
            self._ledger.leave_out("files", Skipped(shown_path(path), message_of(error)))

    async def add_file(
        self,
        path: Sequence[str],
        size: int,
        modified: float | None,
        read: Reader,
        version: str = "",
        *,
        namesakes: int = 0,
        is_current: bool = False,
        changed: float | None = None,
    ) -> None:
        """Import a file. `read` is called at most once, and only if size, time or `version` are new.

        `namesakes` is the number of other files before it that have the same path in the old system.
        `is_current`: it comes from a server instead of an export, which can be older than the last one.
        `changed`: see `OldFile`.
        """
        modified = self._conventions.valid_time(modified)
        state = digest_of(str(size), f"{modified or 0:.3f}", version)[:16]
        old = OldFile(
            path=path,
            size=size,
            modified=modified,
            read=read,
            state=state,
            namesakes=namesakes,
            is_current=is_current,
            has_version=bool(version),
            changed=changed,
            seen=self._tree.now(),
        )
        try:
            if await self._begin():
                step = await self._take(old) + Tally(size=-old.counted_bytes)
                old.counted_bytes = 0
                self._ledger.count("files", step)
        except Unreadable as error:
            self._ledger.leave_out("files", failure(shown_path(path), error))
        except (FilesError, UploadExpired) as error:
            self._ledger.leave_out("files", Skipped(shown_path(path), message_of(error)))
        finally:
            if old.counted_bytes:
                self._ledger.count("files", Tally(size=-old.counted_bytes))

    async def set_folder_times(self) -> None:
        """Give the new folders their old times, which adding their contents has changed."""
        async for each in self._marks.scan(self._folder_times):
            await self._pace.step()
            if folder := await self._entry(each.key):
                item = Item(folder.folder, folder.name)
                await if_exists(Editor(self._tree).change(item, modified=each.value))
            await self._marks.delete(each.column)

    async def find(self, path: Sequence[str], *, is_folder: bool) -> tuple[Entry | None, bool]:
        """Return the local file or folder imported from a path, and whether other contents are mixed in."""
        if is_folder:
            folder = await self._marks.get(CONTAINERS[self._key(path)])
            if folder is None:
                return None, False
            return await self._entry(folder.id), await has_other_contents(self._marks, folder)
        file = await self._marks.get(FILES[self._key(path)])
        if file is None:
            return None, False
        return await self._entry(file.id), False

    async def is_as_copied(self, path: Sequence[str], entry: Entry) -> bool:
        """Return whether an imported file or folder has had nothing added, changed or renamed since.

        A share also shows the versions of a file, and the comments and history of its document.
        """
        if not entry.is_folder:
            return await self._is_copy(path, entry)
        async for names, each in self._tree.descendants(entry.id):
            await self._pace.step()
            if not await self._is_copy((*path, *names), each):
                return False
        return True

    async def _is_copy(self, path: Sequence[str], entry: Entry) -> bool:
        if entry.is_folder:
            folder = await self._marks.get(CONTAINERS[self._key(path)])
            return folder is not None and folder.id == entry.id
        file = await self._marks.get(FILES[self._key(path)])
        if file is None or (file.id, file.blob) != (entry.id, entry.blob.id):
            return False
        if any(each.blob.id not in file.versions for each in await self._tree.versions(entry)):
            return False
        return not await self._has_edits_or_comments(entry)

    async def _has_edits_or_comments(self, file: Entry) -> bool:
        slot, move = await self._tree.row.read_many((MARKS[file.id], MOVES[file.id]))
        mark = move.value.mark if move.value else slot.value
        if mark is None:
            return False
        row = DOCUMENT_ROWS.open(self._common.table, mark.document_id)
        return bool(await row.get(LAST)) or await row.has_any(THREADS)

    async def _begin(self) -> bool:
        """Let other tasks run, then return whether the owner can get files: a group needs a team folder."""
        await self._pace.step()
        if self._is_refused is not None:
            return not self._is_refused
        async with self._folder_lock:
            if self._is_refused is None:
                group = await find_group(self._common.table, self._tree.user)
                if group and group.has_folder:
                    self._top = await self._team_folder()
                elif group:
                    problem = tr("the group has no team folder; turn it on, and import again")
                    self._ledger.leave_out("files", Skipped(group.name, problem, verdict="refused"))
                self._is_refused = group is not None and not group.has_folder
        return not self._is_refused

    async def _team_folder(self) -> str:
        return (await ensure_team_folder(self._tree)).id

    async def _take(self, old: OldFile) -> Tally:
        async with aclosing(Content(old, self._ledger)) as content:
            if await self._add_unread(old, content) or await self._add(old, content):
                return Tally(added=1, size=old.size)
        return Tally(present=1, size=old.size)

    async def _add_unread(self, old: OldFile, content: Content) -> bool:
        """A fast path for a small file in a new folder, which has no marks or files yet that could be read.

        Return False, and change nothing, unless the file is added. Without it, an import of small files sends
        twice as many requests.
        """
        folder = tuple(old.path[:-1])
        hint = self._new_folders.get(folder)
        if hint is None or old.namesakes or old.size >= CHUNK_BYTES:
            return False
        if (whole := await content.peek(CHUNK_BYTES)) is None:
            return False
        key, name = self._file_key(old), self._name_here(old.path[-1])
        upload_id, time = digest_of(key, old.state), old.modified
        entry = await create_unread(
            self._tree, hint, name, whole, upload_id, modified=time, created=time
        )
        if entry is None:
            self._new_folders.pop(folder, None)
            return False
        self._report_name(old.path, entry.name)
        sha256 = content.sha256.hexdigest()
        mark = MovedFile(
            id=entry.id,
            blob=entry.blob.id,
            sha256=sha256,
            modified=time,
            states=(old.state,),
            seen=old.seen,
        )
        await self._marks.put(FILES[key], mark)
        return True

    async def _add(self, old: OldFile, content: Content) -> bool:
        """Import a new or changed file, and record that it was. Return whether content was stored."""
        key = self._file_key(old)
        mark = await self._marks.get(FILES[key])
        if mark and old.is_known_to(mark):
            return False
        earlier = None
        states: tuple[str, ...] = (old.state,)
        if mark:
            earlier = await self._entry(mark.id)
            if earlier is None and not old.is_namesake_of(mark):  # It has been deleted here.
                return False
            states = (old.state, *mark.states)[:_KEPT_STATES]
        upload_id = digest_of(key, *states)
        is_added = False
        if entry := await find_uploaded(self._tree, upload_id):
            # The last import has ended between the file and its mark.
            sha256 = await self._own_sha256(entry)
        else:
            entry, is_added = await self._copy(old, content, upload_id, mark, earlier)
            sha256 = content.sha256.hexdigest()
        if entry:
            copied = (mark.blob, *mark.versions) if mark else ()
            kept = tuple(x.blob.id for x in await self._tree.versions(entry) if x.blob.id in copied)
            new = MovedFile(
                id=entry.id,
                blob=entry.blob.id,
                sha256=sha256,
                modified=old.modified,
                states=states,
                versions=kept,
                seen=old.seen,
            )
            mark = keep_unknown(mark, new)
        assert mark is not None
        await self._marks.put(FILES[key], replace(mark, states=states))
        return is_added

    async def _own_sha256(self, file: Entry) -> str:
        """Return the SHA-256 of a local file's content, or "" if the content is gone."""
        sha256 = hashlib.sha256()
        try:
            async with aclosing(self._tree.read(file)) as pieces:
                async for piece in pieces:
                    sha256.update(piece)
                    await self._pace.step()
        except BlobDamaged:
            return ""
        return sha256.hexdigest()

    async def _copy(
        self,
        old: OldFile,
        content: Content,
        upload_id: str,
        mark: MovedFile | None,
        earlier: Entry | None,
    ) -> tuple[Entry | None, bool]:
        """Store a file's content unless it is already here. Return the file and whether it was written.

        The file is None if the content is the one that the mark records.
        """
        tree = self._tree
        existing: Entry | None
        if earlier:
            folder_id = earlier.folder
            name = earlier.name
            existing = earlier
        else:
            # Without reading ahead, a new file three folders deep takes 21 reads instead of 6.
            tree = self._files.for_request().as_owner(tree.user)
            name = self._name_here(old.path[-1])
            folder_id = await self._folder_for_file(tree, tuple(old.path[:-1]), name)
            existing = await tree.find(folder_id, name)
            if existing and existing.owner:
                existing = await self._claim_name(folder_id, name)
                tree.forget()
            if old.namesakes:  # The file with this name is the copy of the first of them.
                existing = None
        if existing and await self._is_equal(existing, old, content):
            return existing, False
        options = FileOptions(modified=old.modified, created=old.modified, keep_both=True)
        if mark and earlier and earlier.blob.id == mark.blob and _can_succeed(old, mark):
            options = FileOptions(modified=old.modified, replace=earlier.version)
        known = mark.sha256 if mark else ""
        entry = await self._store(
            folder_id,
            name,
            old.size,
            content,
            options,
            tree=tree,
            upload_id=upload_id,
            known_sha256=known,
        )
        if entry and earlier and entry.id != earlier.id:
            problem = tr(
                "the file here has other changes, so this one is added as “{name}”", name=entry.name
            )
            self._warn(old.path, problem)
        elif entry and not earlier:
            self._report_name(old.path, entry.name)
        return entry, entry is not None

    async def _is_equal(self, file: Entry, old: OldFile, content: Content) -> bool:
        if not file.is_own_file or file.size != old.size:
            return False
        return await content.equals(lambda length: self._tree.read(file, 0, length))

    async def _store(
        self,
        folder_id: str,
        name: str,
        size: int,
        content: Content,
        options: FileOptions,
        *,
        tree: Tree[Manage],
        upload_id: str,
        known_sha256: str,
    ) -> Entry | None:
        """Store content and return the new file. If it turns out to have the known hash, store nothing."""
        uploads = Uploads(tree)
        head = await content.head(INLINE_BYTES)
        if len(head) <= INLINE_BYTES:
            if content.sha256.hexdigest() == known_sha256:
                return None
            return await uploads.create_file(folder_id, name, head, upload_id=upload_id, **options)
        try:
            upload = await uploads.start(
                folder_id,
                name,
                upload_id=upload_id,
                size_bytes=size,
                is_at_hand=len(head) == size,
                **options,
            )
        except AlreadyStored as error:
            return error.entry
        try:
            await upload.write(head)
            while piece := await content.next():
                await upload.write(piece)
                await self._pace.step()
            if content.sha256.hexdigest() != known_sha256:
                return await upload.finish()
        except BaseException:
            await upload.abort()
            raise
        await upload.abort()
        return None

    async def _folder_for_file(self, tree: Tree[Manage], path: tuple[str, ...], name: str) -> str:
        """Return the id of a new file's folder, and let `tree` read ahead what storing the file needs."""
        if folder_id := self._recent_folders.get(path):
            await tree.read_ahead([name], UPLOAD, folder_id)
            if await if_exists(tree.folder(folder_id)):
                return folder_id
            tree.forget()
        folder_id = await self._folder(path)
        await tree.read_ahead([name], UPLOAD, folder_id)
        return folder_id

    async def _folder(self, path: Sequence[str], modified: float | None = None) -> str:
        """Return the id of the folder for an old path. One that was deleted here is created again."""
        async with self._folder_lock:
            # Find the deepest folder of the path that is here, and create the rest within it.
            depth = len(path)
            folder_id = self._top
            while depth:
                mark = await self._marks.get(CONTAINERS[self._key(path[:depth])])
                if mark and await if_exists(self._tree.folder(mark.id)) is not None:
                    folder_id = mark.id
                    break
                depth -= 1
            for end in range(depth + 1, len(path) + 1):
                folder_id = await self._subfolder(folder_id, path[:end], modified)
            if len(self._recent_folders) == _RECENT_FOLDERS:
                self._recent_folders.clear()
                self._new_folders.clear()
            self._recent_folders[tuple(path)] = folder_id
            return folder_id

    async def _subfolder(self, parent_id: str, path: Sequence[str], modified: float | None) -> str:
        name = self._name_here(path[-1])
        entry = await self._claim_name(parent_id, name)
        mark = await self._marks.get(CONTAINERS[self._key(path)])
        if entry and await self._can_merge(entry):
            is_merged = bool((await self._tree.list(entry.id, limit=1)).entries)
        else:
            if entry and mark and await self._entry(mark.id):  # Another run has just created it.
                return mark.id
            if entry:
                name = await self._tree.distinct_name(parent_id, name, "folder")
            entry = await Editor(self._tree).create_folder(
                parent_id, name, modified=modified, created=modified
            )
            is_merged = False
        operations = put_container(self._key(path), MovedContainer(entry.id, is_merged))
        operations.append(TAKEN[key_of(self._source, entry.id)].mark())
        if modified is not None and not is_merged:
            operations.append(self._folder_times[entry.id].put(modified))
        await self._marks.mutate(operations)
        self._report_name(path, entry.name)
        if not (mark or is_merged) and (hint := await if_exists(read_hint(self._tree, entry.id))):
            self._new_folders[tuple(path)] = hint
        return entry.id

    async def _claim_name(self, folder_id: str, name: str) -> Entry | None:
        """Return the file or folder that already has this name, or None. An imported share is renamed.

        So the names do not depend on who is copied first.

        The share gets a number, which frees the name.
        """
        entry = await self._tree.find(folder_id, name)
        if entry and entry.owner:
            async for share in MOVED_ROWS.open(self._common.table, entry.owner).scan(SHARES):
                if share.value.item == entry.id:
                    numbered = await self._tree.distinct_name(folder_id, name, entry.kind)
                    await Editor(self._tree).rename(Item(folder_id, entry.name), numbered)
                    return None
        return entry

    async def _can_merge(self, entry: Entry) -> bool:
        """Return whether an old folder may be merged into this existing entry.

        Private files must not get into a folder that others see, only because of its name.
        """
        if not entry.is_folder or entry.owner:
            return False
        if await self._marks.get(TAKEN[key_of(self._source, entry.id)]):
            return False
        shares = self._files.shares(self._tree.user)
        is_linked = any(each.entry_id == entry.id for each in await shares.links())
        return not is_linked and not await shares.grants(entry.id)

    async def _entry(self, entry_id: str) -> Entry | None:
        found = await if_exists(self._tree.find_id(entry_id))
        return found[1] if found and not found[1].owner else None

    def _name_here(self, old_name: str) -> str:
        return storable_name(self._conventions.decoded(old_name))

    def _key(self, path: Sequence[str]) -> str:
        return key_of("files", self._source, *path)

    def _file_key(self, old: OldFile) -> str:
        return self._key((*old.path, "", str(old.namesakes)) if old.namesakes else old.path)

    def _report_name(self, path: Sequence[str], name: str) -> None:
        if name != unicodedata.normalize("NFC", self._conventions.decoded(path[-1])):
            self._warn(
                path, tr("its name is taken or not allowed here, so it is “{name}”", name=name)
            )

    def _warn(self, path: Sequence[str], problem: str) -> None:
        skipped = Skipped(shown_path(path), problem, is_failure=False, is_warning=True)
        self._ledger.leave_out("files", skipped)


class Content:
    """The content of an old file, which can be read only once. `sha256` is of what has been read."""

    def __init__(self, old: OldFile, ledger: Ledger) -> None:
        self._old = old
        self._pieces: AsyncIterator[bytes] | None = None
        self._ledger = ledger
        self._repeated: AsyncGenerator[bytes] | None = None
        self.sha256 = hashlib.sha256()

    async def next(self) -> bytes:
        """Return the next piece, which is empty at the end."""
        if self._repeated and (piece := await next_or_none(self._repeated)):
            return piece
        if self._pieces is None:
            self._pieces = self._old.read()
        async for piece in self._pieces:
            if piece:
                # A migration aborts a run that reports no progress for hours.
                self._ledger.count("files", Tally(size=len(piece)))
                self._old.counted_bytes += len(piece)
                self.sha256.update(piece)
                return piece
        return b""

    async def peek(self, max_bytes: int) -> bytes | None:
        """Return the whole content, or None if it is larger. `next` then starts over."""
        head = await self.head(max_bytes)

        async def again() -> AsyncGenerator[bytes]:
            yield head

        self._repeated = again()
        return head if len(head) <= max_bytes else None

    async def head(self, min_bytes: int) -> bytes:
        """Return more than so many bytes, or all that are left."""
        pieces, size = [], 0
        while size <= min_bytes and (piece := await self.next()):
            pieces.append(piece)
            size += len(piece)
        return b"".join(pieces)

    async def equals(self, read: Callable[[int | None], AsyncGenerator[bytes]]) -> bool:
        """Compare the content with a local file, without storing it. `read(n)` yields that file's bytes.

        After a difference, `next` starts over, and takes the equal beginning from that file.
        """
        equal_bytes = 0
        ahead = b""  # read from the file here, and not compared yet
        async with aclosing(read(None)) as stored:
            while True:
                piece = await self.next()
                while len(ahead) <= len(piece) and (more := await next_or_none(stored)):
                    ahead += more
                if not piece or not ahead.startswith(piece):
                    break
                equal_bytes += len(piece)
                ahead = ahead[len(piece) :]

        async def again() -> AsyncGenerator[bytes]:
            if equal_bytes:
                async with aclosing(read(equal_bytes)) as beginning:
                    async for each in beginning:
                        yield each
            yield piece

        self._repeated = again()
        return not piece and not ahead

    async def aclose(self) -> None:
        for each in (self._repeated, self._pieces):
            if isinstance(each, AsyncGenerator):
                await each.aclose()


def _can_succeed(old: OldFile, mark: MovedFile) -> bool:
    """Return whether a source file can be a newer version of the file that was imported earlier."""
    if old.is_namesake_of(mark):
        return False
    return old.modified is None or mark.modified is None or old.modified >= mark.modified


def is_utf8(name: str) -> bool:
    """Return whether a name has no surrogate escapes."""
    return name.encode(errors="replace").decode() == name


def shown_path(path: Sequence[str]) -> str:
    return "/".join(path).encode(errors="replace").decode()
