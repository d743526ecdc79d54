"""Looks for the files and folders of an old system among an owner's files. It writes nothing."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import aclosing
from typing import Final

from penncloud.platform.i18n import Number, message_of, tr
from penncloud.services.base.blobs import CHUNK, CHUNK_ROWS, INLINE_CONTENTS, BlobRef
from penncloud.services.base.records import Row
from penncloud.services.common import Common
from penncloud.services.files.tree.cells import MAX_DEPTH, MAX_READ_DEPTH, NODES, TRASH
from penncloud.services.files.tree.entries import (
    ROOT,
    Entry,
    NameTaken,
    team_folder_id,
)
from penncloud.services.files.writing.uploads import find_uploaded
from penncloud.services.formats.ledger import Ledger, Tally
from penncloud.services.formats.sources import Skipped, Verdict
from penncloud.services.moving.marks import CONTAINERS, FILES, MovedFile, digest_of
from penncloud.services.moving.moved_files import (
    Content,
    Conventions,
    MovedFiles,
    OldFile,
    shown_path,
)

# Only reading a file tells whether another attempt can bring it. Once so many absent files have been
# readable, that attempt is needed anyway, and the others are not read.
_MAX_TRIED_FILES: Final = 10
_NOT_COPIED: Final = tr("it has not been copied")

_Path = tuple[str, ...]
_Absence = tuple[Verdict, str]


class CheckedFiles(MovedFiles):
    """Checks that an old system's files were imported: counts those present, and reports the others.

    An old file is read only if it is absent, or if its size and time leave a doubt. Of absent folders only
    the empty ones are named, because the others have their files named.
    """

    def __init__(
        self, common: Common, owner: str, ledger: Ledger, source: str, conventions: Conventions
    ) -> None:
        super().__init__(common, owner, ledger, source, conventions)
        self._folder_ids: dict[_Path, str] = {}
        self._filled: set[_Path] = set()
        self._absent_folders: list[_Path] = []
        self._tried_files = 0

    async def add_folder(self, path: Sequence[str], modified: float | None) -> None:
        if await self._begin():
            self._note_parents(path)
            if not await self._folder_at(tuple(path)):
                self._absent_folders.append(tuple(path))

    async def set_folder_times(self) -> None:
        """Report the empty folders that were not imported. Unlike an import, a check sets no times.

        Only at this point is it known which folders are empty.
        """
        for path in self._absent_folders:
            await self._pace.step()
            if path not in self._filled and (absence := await self._why_no_folder(path)):
                self._name(path, absence)
        self._absent_folders.clear()

    async def _team_folder(self) -> str:
        return team_folder_id(self._tree.user)

    async def _take(self, old: OldFile) -> Tally:
        self._note_parents(old.path)
        if absence := await self._why_no_file(old):
            self._name(old.path, absence)
            return Tally()
        return Tally(present=1, size=old.size)

    async def _why_no_file(self, old: OldFile) -> _Absence | None:
        mark = await self._marks.get(FILES[self._file_key(old)])
        at_path = await self._file_at(old)
        if at_path and await self._looks_equal(old, at_path, mark):
            return await self._why_damaged(at_path)
        copy_id = mark.id if mark else await self._uploaded_id(old)
        copy = await self._entry(copy_id) if copy_id else None
        if copy and mark is None:
            return await self._why_damaged(copy)
        if copy and mark and old.is_known_to(mark):
            return await self._why_not_as_marked(old, copy, mark)
        async with aclosing(Content(old, self._ledger)) as content:
            if copy:
                if await self._has_content(old, content, copy, mark):
                    return None
                await self._try_reading(content)
                return "missing", tr("the source has a newer version")
            if await self._has_content(old, content, at_path, None):
                return None
            if mark and await self._has_changed(old, content, mark):
                return "refused", tr("it has been deleted here, and has changed at the source")
            if copy_id:
                return await self._why_gone(copy_id)
            if refusal := await self._why_no_room(old.path):
                return refusal
            await self._try_reading(content)
            return "missing", _NOT_COPIED

    async def _why_not_as_marked(
        self, old: OldFile, copy: Entry, mark: MovedFile
    ) -> _Absence | None:
        """Return what is wrong with the local copy of a file that is recorded as imported, or None."""
        tells_only_size = old.modified is None and not old.has_version
        if old.is_current and tells_only_size:
            async with aclosing(Content(old, self._ledger)) as content:
                if await self._old_sha256(content) != mark.sha256:
                    return "refused", tr("the source has a newer version")
        if copy.blob.id != mark.blob or old.state != mark.states[0]:
            self._warn(old.path, tr("it has been replaced here since it was copied"))
        return await self._why_damaged(copy)

    async def _has_changed(self, old: OldFile, content: Content, mark: MovedFile) -> bool:
        return not old.is_known_to(mark) and await self._old_sha256(content) != mark.sha256

    async def _try_reading(self, content: Content) -> None:
        """Read an old file as a test. Raises Unreadable if no import could copy it."""
        if self._tried_files < _MAX_TRIED_FILES:
            await self._old_sha256(content)
            self._tried_files += 1

    async def _looks_equal(self, old: OldFile, file: Entry, mark: MovedFile | None) -> bool:
        """Return whether the size and time show that `file` is the copy of `old`."""
        if file.size != old.size or old.modified is None or abs(file.modified - old.modified) >= 1:
            return False
        if mark is None:
            # An import can have given this name to another file, whose own was taken or not allowed.
            return file.name == old.path[-1] and not await self._marks.has_any(FILES)
        return (mark.id, mark.blob, mark.states[0]) == (file.id, file.blob.id, old.state)

    async def _has_content(
        self, old: OldFile, content: Content, file: Entry | None, mark: MovedFile | None
    ) -> bool:
        """Return whether a file has the old content, or had it when it was copied."""
        if file is None or await self._why_damaged(file):
            return False
        is_replaced = mark is not None and mark.blob != file.blob.id
        if file.size != old.size and not is_replaced:
            return False
        sha256 = await self._old_sha256(content)
        if mark and mark.sha256 == sha256:
            return True
        return file.size == old.size and await self._own_sha256(file) == sha256

    async def _old_sha256(self, content: Content) -> str:
        while await content.next():
            await self._pace.step()
        return content.sha256.hexdigest()

    async def _uploaded_id(self, old: OldFile) -> str:
        """Return the id of a file that an interrupted import uploaded but did not record, or ""."""
        entry = await find_uploaded(self._tree, digest_of(self._file_key(old), old.state))
        return entry.id if entry else ""

    async def _file_at(self, old: OldFile) -> Entry | None:
        """Return the local file at the same path as a file of the old system, or None.

        If old files share a path, only the first has it.
        """
        folder_id = await self._folder_at(tuple(old.path[:-1]))
        if not folder_id or old.namesakes:
            return None
        entry = await self._tree.find(folder_id, self._name_here(old.path[-1]), "file")
        return entry if entry and entry.is_own_file else None

    async def _folder_at(self, path: _Path) -> str:
        """Return the id of the folder at an old path, or ""."""
        if not path:
            return self._top
        if path not in self._folder_ids:
            entry = None
            if parent_id := await self._folder_at(path[:-1]):
                entry = await self._tree.find(parent_id, self._name_here(path[-1]), "folder")
            self._folder_ids[path] = entry.id if entry and not entry.owner else ""
        return self._folder_ids[path]

    async def _why_no_folder(self, path: _Path) -> _Absence | None:
        mark = await self._marks.get(CONTAINERS[self._key(path)])
        if mark is None:
            return self._why_too_deep(path) or ("missing", _NOT_COPIED)
        return None if await self._entry(mark.id) else await self._why_gone(mark.id)

    async def _why_gone(self, entry_id: str) -> _Absence:
        for _ in range(MAX_READ_DEPTH):
            if (node := await self._tree.row.get(NODES[entry_id])) is None:
                break
            if node.parent == TRASH:
                return "expiring", tr("it is only in the trash here")
            entry_id = node.parent
        return "deleted", tr("it was copied, and has been deleted here since")

    async def _why_damaged(self, file: Entry) -> _Absence | None:
        if await self._is_complete(file.blob):
            return None
        return "refused", tr("the server has lost a part of it; upload it again")

    async def _is_complete(self, blob: BlobRef) -> bool:
        """Return whether all cells of a blob exist, without reading their values."""
        table = self._common.table
        places = [
            (CHUNK_ROWS.open(table, blob.content_id, str(x)), CHUNK) for x in range(blob.chunks)
        ]
        if blob.row and blob.size:
            places.append((Row(table, blob.row.encode()), INLINE_CONTENTS[blob.id]))
        for row, column in places:
            if not all(await row.read_many([column], max_value=0)):
                return False
        return True

    async def _why_no_room(self, path: Sequence[str]) -> _Absence | None:
        """Return why an import could not create a new file at a path."""
        if folder_id := await self._folder_at(tuple(path[:-1])):
            try:
                await self._tree.free_name(folder_id, self._name_here(path[-1]))
            except NameTaken as error:
                return "refused", message_of(error)
        return self._why_too_deep(path[:-1])

    def _why_too_deep(self, folder: Sequence[str]) -> _Absence | None:
        limit = MAX_DEPTH if self._top == ROOT else MAX_DEPTH - 1
        if len(folder) <= limit:
            return None
        return "refused", tr(
            "folders can be nested up to {limit} levels deep", limit=Number(MAX_DEPTH)
        )

    def _note_parents(self, path: Sequence[str]) -> None:
        self._filled.update(tuple(path[:end]) for end in range(len(path)))

    def _name(self, path: Sequence[str], absence: _Absence) -> None:
        verdict, problem = absence
        self._ledger.leave_out("files", Skipped(shown_path(path), problem, verdict=verdict))
