"""Reading a path with one request to the store, however deep it is.

`PathReader` follows a path through what has been read and, beyond that, through `path_hints`. It loads the
cells on the way into a `ReadAhead`, and repeats that until nothing is missing. With right hints that is one
request; each folder for which the process has none takes one more. Then the trees find their cells there.

Cells of other rows are guessed too, and read at the same time: the tree and account of the owner of a shared
folder, the counters for a quota, and a small content.

The cell `tree` is in the first request. So the condition that it is unchanged covers all that is read.
"""

from __future__ import annotations

from collections.abc import Coroutine, Sequence
from contextlib import suppress
from typing import Any, Final

from attrs import define, field, frozen

from penncloud.services.base.blobs import (
    CHUNK,
    CHUNK_ROWS,
    INLINE_CONTENTS,
)
from penncloud.services.base.concurrency import both, gather
from penncloud.services.base.locks import LOCK_LIST
from penncloud.services.base.read_ahead import ReadAhead
from penncloud.services.base.records import USED, Column, Row, Span
from penncloud.services.files.tree.cells import (
    ASIDE,
    ENTRIES,
    FEW_MOUNTS,
    MAX_DEPTH,
    MOUNTS,
    NODES,
    TRASH,
    TREE,
    VERSIONS,
    entry_column,
    is_id,
)
from penncloud.services.files.tree.document_marks import MARKS
from penncloud.services.files.tree.entries import ROOT, BadName, Folder, clean_name
from penncloud.services.files.tree.folder_sizes import ROOT_COLUMNS, SIZES, size_columns
from penncloud.services.files.tree.path_hints import Hint, OwnerHint, PathHints, UploadHint
from penncloud.services.files.tree.rows import FILE_ROWS, FILES
from penncloud.services.identity.accounts import ACCOUNT, find_account
from penncloud.services.identity.grants import Grants
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.quotas import Quotas
from penncloud.services.identity.rows import GROUP_ROW, USER_ROWS
from penncloud.store.table import StorageFailed
from penncloud.store.wire.limits import MAX_SCAN_CELLS

_MAX_REQUESTS: Final = 2 * MAX_DEPTH


@frozen
class PrefetchOptions:
    """Says what to prefetch for a request, besides the folders and the file along its path.

    is_file: the path is expected to lead to a file, or to nothing.
    is_change: something is written there.
    content: of a file that has it in its own row, and the file's mark.
    chunk: the content of any small file.
    members: this many entries of the folder are listed.
    spans: of additional cells in the user's own row.
    """

    is_file: bool = False
    is_change: bool = False
    content: bool = False
    chunk: bool = False
    members: int = 0
    spans: tuple[Span[Any, Any], ...] = ()


DOWNLOAD: Final = PrefetchOptions(is_file=True, content=True)
# A download without conditions always sends the content, so its first chunk is read ahead.
PLAIN_DOWNLOAD: Final = PrefetchOptions(is_file=True, content=True, chunk=True)
# An upload compares its content with the one that it replaces.
UPLOAD: Final = PrefetchOptions(is_file=True, is_change=True, chunk=True)
CHANGE: Final = PrefetchOptions(is_change=True)


@define
class _Plan:
    """The cells to prefetch from one owner's row in order to resolve a file path.

    They are guessed from the cells already loaded and from the cached hints.
    """

    _owner: str
    _table: ReadAhead
    _row: Row
    _hints: PathHints
    _needs: PrefetchOptions
    columns: list[Column[Any]]
    spans: list[Span[Any, Any]]
    listed: str = ""  # id of the folder whose entries are needed
    shared: str = ""  # id of the entry at which the path leaves this tree
    last: tuple[str, str] | None = None  # the id of its last folder, and the name in it
    blob: str = ""  # whose first chunk is the content of the file

    @property
    def limits(self) -> dict[Span[Any, Any], int]:
        """The maximum number of cells to prefetch from each range of columns."""
        members: dict[Span[Any, Any], int] = (
            {ENTRIES.under(self.listed): self._needs.members} if self.listed else {}
        )
        if not self.spans:
            return members
        each = (MAX_SCAN_CELLS - self._needs.members) // len(self.spans)
        limits = dict.fromkeys(self.spans, each)
        if MOUNTS in limits and not self._needs.members:
            limits[MOUNTS] = FEW_MOUNTS + 1  # More are cached, see `Places.sharers`.
        return limits | members

    def ascend(self, entry_id: str) -> tuple[str, str] | None:
        """Plan to prefetch an entry's ancestors up to the root. Return its folder and name, if known."""
        places: list[tuple[str, str]] = []
        while entry_id not in (ROOT, TRASH) and len(places) <= MAX_DEPTH:
            column = NODES[entry_id]
            self.columns.append(column)
            if (known := self._table.slot(self._row, column)) is not None:
                node = known.value
                place = None if node is None else (node.parent, node.name)
                self._hints.set_place(self._owner, entry_id, place)
            else:
                place = self._hints.place(self._owner, entry_id)
            if place is None:
                break
            places.append(place)
            entry_id = place[0]
        return places[0] if places else None

    def descend(self, folder_id: str, names: Sequence[str], *, needs_nodes: bool) -> None:
        """Plan to prefetch each folder along a path, and what the request needs of its last component."""
        if folder_id == ROOT and not names and not self._needs.is_file:
            self.columns += ROOT_COLUMNS
            self.spans.append(MOUNTS)
            self._add_members(ROOT)
        for position, name in enumerate(names[: MAX_DEPTH + 1], 1):
            is_last = position == len(names)
            hint = self._add_entry(folder_id, name, is_last)
            if hint is not None and hint.owner:
                self.shared = hint.id
                self.columns += MOUNTS[hint.id], entry_column(ROOT, "file", name)
                return
            if is_last:
                self._add_last(folder_id, name, hint)
            elif hint is None:
                return
            else:
                folder_id = hint.id
                if needs_nodes:
                    self.columns.append(NODES[folder_id])

    def add_size(self, folder_id: str, name: str) -> None:
        if not self._needs.is_file:
            self.columns += size_columns(folder_id, name)

    def _add_entry(self, folder_id: str, name: str, is_last: bool) -> Hint | None:
        columns = [entry_column(folder_id, "folder", name)]
        if is_last:
            columns.append(entry_column(folder_id, "file", name))
        self.columns += columns
        known = self._table.slot(self._row, columns[-1])
        if known is None:
            return self._hints.entry(self._owner, folder_id, name)
        entry = ((is_last and self._table.slot(self._row, columns[0])) or known).value
        hint = None if entry is None else Hint.of(entry)
        self._hints.set_entry(self._owner, folder_id, name, hint)
        return hint

    def _add_last(self, folder_id: str, name: str, hint: Hint | None) -> None:
        needs, self.last = self._needs, (folder_id, name)
        self.add_size(folder_id, name)
        if needs.is_change:
            self.columns.append(ASIDE[folder_id, name])
        if hint is None:
            return
        if needs.is_change and hint.has_versions:
            self.spans.append(VERSIONS.under(hint.id))
        if needs.content and hint.kind == "file":
            self.columns.append(MARKS[hint.id])
        if (needs.content or needs.chunk) and hint.is_inline:
            self.columns.append(INLINE_CONTENTS[hint.small_blob])
        elif needs.chunk and hint.small_blob:
            self.blob = hint.small_blob
        if hint.kind == "folder" and needs.members:
            self.columns.append(NODES[hint.id])
            self._add_members(hint.id)

    def _add_members(self, folder_id: str) -> None:
        if self._needs.members:
            self.listed = folder_id
            self.spans.append(SIZES.under(folder_id))


@define
class PathReader:
    """Prefetches what one request needs to resolve file paths, in few round trips to the store.

    `grants` and `quotas` read through `table`.
    """

    _table: ReadAhead
    hints: PathHints
    _grants: Grants
    _quotas: Quotas
    # The arguments of `read` for what is loaded, and the generation of the table in which it was.
    _loaded: dict[tuple[object, ...], int] = field(factory=dict)

    async def read(
        self,
        user: str,
        folder_id: str,
        names: Sequence[str],
        needs: PrefetchOptions,
        shared: str = "",
    ) -> None:
        """Prefetch the stored data needed to resolve a file path, so that later reads need no request.

        The path begins in a folder of the user, or in one below another owner's entry `shared`.
        This checks nothing. If the path or the right to it is missing, the operation that follows finds that.
        """
        key = user, folder_id, tuple(names), needs, shared
        if self._loaded.get(key) == self._table.generation:
            return
        self._loaded[key] = self._table.generation
        try:
            names = [clean_name(name) for name in names]
        except BadName:
            return
        if not is_id(folder_id) or (shared and not is_id(shared)):
            return
        row, guess = FILE_ROWS.open(self._table, user), None
        if shared:
            await self._table.load(row, [TREE, MOUNTS[shared]], {})
        else:
            if folder_id == ROOT and names:
                guess = self.hints.entry(user, ROOT, names[0])
            own = self._read(user, folder_id, names, needs)
            folder_id, names = "", names[1:]
            if guess is not None and guess.owner:
                other = self.read_shared(user, guess.owner, guess.id, names, needs, folder_id="")
                shared, _ = await both(own, other)
            elif needs == UPLOAD:
                shared = await self._with_owner(user, own)
            else:
                shared = await own
        mount = self._table.slot(row, MOUNTS[shared]) if shared else None
        owner = mount.value if mount else None
        if owner and (guess is None or (guess.owner, guess.id) != (owner, shared)):
            await self.read_shared(user, owner, shared, names, needs, folder_id=folder_id)

    def forget(self) -> None:
        """Discard the prefetched data, because it may be outdated after a wait."""
        self._table.forget()

    async def note_upload(
        self, owner: str, folder: Folder, tree_version: int, now: float, *, is_plain: bool
    ) -> None:
        """After an upload, cache what lets the next upload to this folder skip reading the store.

        `is_plain`: the name was free, and no file is set aside.
        """
        self.hints.discard_upload(owner, folder)
        row = FILE_ROWS.open(self._table, owner)
        if not is_plain or self._table.slot(row, LOCK_LIST) is None:
            return
        locks = await row.read(LOCK_LIST)
        if all(each.expires <= now for each in locks.value or ()):
            conditions = [TREE.if_version(tree_version), locks.if_unchanged()]
            if folder.path:
                # Both other cells can be missing now, and again in a new account with the same name.
                node = await row.read(NODES[folder.id])
                if not node:
                    return
                conditions.append(node.if_unchanged())
            self.hints.set_upload(owner, UploadHint(folder, tuple(conditions)))

    async def _with_owner(self, user: str, path: Coroutine[Any, Any, str]) -> str:
        """Prefetch an upload's path and its owner's account, concurrently only if both need a request."""
        has_account = self._table.slot(USER_ROWS.open(self._table, user), ACCOUNT)
        if not has_account or self.hints.owner(user).has_quota:
            return (await both(path, self._read_owner(user, UPLOAD)))[0]
        shared = await path
        await self._read_owner(user, UPLOAD)
        return shared

    async def read_shared(
        self,
        user: str,
        owner: str,
        shared: str,
        names: Sequence[str],
        needs: PrefetchOptions,
        *,
        folder_id: str,
    ) -> None:
        """Prefetch a path inside another owner's shared folder, and the data for the permission check."""
        grant = self._grants.cells_of_right(FILES, shared, user)
        await both(
            self._read_owner(owner, needs),
            self._read(owner, folder_id, names, needs, (shared, *grant)),
        )

    async def _read_owner(self, owner: str, needs: PrefetchOptions) -> None:
        """Load the account or group of an owner, and for an upload what its other features use."""
        table, hint = self._table, self.hints.owner(owner)
        table.keep(USER_ROWS.open(table, owner))
        table.keep(GROUP_ROW.open(table))
        reads: list[Coroutine[Any, Any, object]] = [find_account(table, owner)]
        if hint.is_group:
            reads.append(find_group(table, owner))
        if hint.has_quota and needs == UPLOAD:
            rows = set(self._quotas.counted_rows(owner)) - {FILE_ROWS.row(owner)}
            reads += (table.load(Row(table, row), [USED], {}) for row in sorted(rows))
        account, *_ = await gather(reads)
        has_quota = await self._quotas.quota(owner) > 0 if needs.is_change else hint.has_quota
        self.hints.set_owner(owner, OwnerHint(account is None, has_quota))

    async def _read_chunk(self, blob_id: str) -> None:
        row = CHUNK_ROWS.open(self._table, blob_id, "0")
        self._table.keep(row)
        # If the guess is right, the download reads it again and reports the damage.
        with suppress(StorageFailed):
            await row.read(CHUNK)

    async def _read(
        self,
        owner: str,
        folder_id: str,
        names: Sequence[str],
        needs: PrefetchOptions,
        share: tuple[str, list[Column[Any]], Span[Any, Any]] | None = None,
    ) -> str:
        """Prefetch the stored data needed to resolve a path within the files of one owner.

        The path begins at the shared entry if `folder_id` is empty.
        share: in another owner's tree, the id of that entry, and the columns and span of its grants.
        Return the id of the shared entry at which it leaves the tree, if any.
        """
        row = FILE_ROWS.open(self._table, owner)
        columns: list[Column[Any]] = [TREE] if needs.content else [TREE, LOCK_LIST, USED]
        shared, spans = "", needs.spans
        if share is not None:
            shared, columns, spans = share[0], columns + share[1], (share[2],)
        generation = self._table.generation
        for attempt in range(_MAX_REQUESTS):
            plan = _Plan(
                owner=owner,
                table=self._table,
                row=row,
                hints=self.hints,
                needs=needs,
                columns=[*columns],
                spans=[*spans],
            )
            needs_nodes = needs.is_change or bool(shared)
            place = plan.ascend(folder_id or shared)
            if folder_id:
                plan.descend(folder_id, names, needs_nodes=needs_nodes)
            elif place is not None:
                # Listings tell the owner of the shared entry, which they look up with its size.
                plan.add_size(*place)
                plan.descend(place[0], [place[1], *names], needs_nodes=needs_nodes)
            load = self._table.load(row, plan.columns, plan.limits)
            if plan.blob and not attempt:
                await both(load, self._read_chunk(plan.blob))
            elif not await load:
                break
        if plan.last is not None:
            # A tree asks for the same by the id of the folder.
            last_id, name = plan.last
            self._loaded[owner, last_id, (name,), needs, ""] = generation
        members = self._table.page(row, ENTRIES.under(plan.listed)) if plan.listed else None
        self.hints.remember_listed(owner, (each.value for each in members or ()))
        return plan.shared
