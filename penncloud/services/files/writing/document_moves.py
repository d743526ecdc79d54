"""Deletes the original of a move to another owner, and lets its documents go to the copy.

Just before the deletion, each copy gets the mark of its original, and the original gets a `Move` instead. A
file without a mark is not saved, so later edits wait in the document's log.

The deletion decides. After it, `documents.following` points the document to the copy. If it has not happened
in time, that module puts the mark back.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import suppress

from attrs import define, field
from msgspec.structs import replace

from penncloud.platform.scheduling.long_work import chunks
from penncloud.services.base.rights import Edit
from penncloud.services.files.history.trash import TrashedEntry, move_to_trash
from penncloud.services.files.tree.cells import TREE, if_unchanged, put_tree
from penncloud.services.files.tree.changes import Change, record
from penncloud.services.files.tree.document_marks import MARKS, MOVES, MOVING_S, Move
from penncloud.services.files.tree.entries import Entry, Folder, if_exists
from penncloud.services.files.tree.folder_sizes import add_to_sizes
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.copying import Copier
from penncloud.services.identity.quotas import add_to_used
from penncloud.store.table import PAGE_CELLS, Conflict, SubOperation


@define
class DocumentMoves:
    """Keeps collaborative documents attached to the files that `_copier` has copied for a move."""

    _source: Tree[Edit]
    _copier: Copier
    _begun: dict[str, Move] = field(factory=dict)

    async def delete_original(
        self,
        folder: Folder,
        original: Entry,
        tree_version: int,
        more: Callable[[TrashedEntry], Sequence[SubOperation]] = lambda _: (),
    ) -> TrashedEntry:
        """Move the original to the trash. `more` returns further operations for that mutation.

        The arguments were read before the copy was made, a folder with its size. Raises Conflict if the
        original, or anything in it, has changed since.
        """
        source = self._source
        author, now = await source.author(), source.now()
        trashed, operations = move_to_trash(original, folder, now, author)
        operations += [
            TREE.if_version(tree_version),
            *add_to_sizes((folder, -original.size), now=now),
            *add_to_used(0),
            record([Change.of("deleted", original, author, now)]),
            *more(trashed),
        ]
        if original.is_folder:
            operations.append(put_tree(now))
        is_refused = False
        try:
            async for file_id in self._marked():
                await self._begin(file_id)
            await source.mutate(operations)
        except Conflict:
            is_refused = True
            raise
        finally:
            await self._end(is_refused)
        return trashed

    async def has_left_any(self) -> bool:
        """Return whether one of the originals still has a document."""
        for ids in chunks(list(self._copier.moved), PAGE_CELLS):
            if any(await self._source.row.get_many([MARKS[each] for each in ids])):
                return True
        return False

    async def _marked(self) -> AsyncIterator[str]:
        """Yield the ids of the originals that have a document, even if that is on its way."""
        for ids in chunks(list(self._copier.moved), PAGE_CELLS):
            marks = await self._source.row.get_many([MARKS[each] for each in ids])
            moves = await self._source.row.get_many([MOVES[each] for each in ids])
            for file_id, mark, move in zip(ids, marks, moves, strict=True):
                if mark or move:
                    yield file_id

    async def _begin(self, file_id: str) -> None:
        """Attach a file's document to its copy. Raises Conflict."""
        source, target, copy_id = self._source, self._copier.target, self._copier.moved[file_id]
        source.forget()
        found = await if_exists(source.find_id(file_id))
        if copy_id is None or found is None:
            return
        old, earlier = await source.row.read_many((MARKS[file_id], MOVES[file_id]))
        mark = old.value
        if mark is None and earlier.value and not earlier.value.is_done:
            if earlier.value.file_id != copy_id and earlier.value.until > source.now():
                raise Conflict(0, None)  # It is on its way to another copy.
            mark = earlier.value.mark
        new = await target.row.read(MARKS[copy_id])
        # Somebody may have opened the copy already.
        if mark is None or (new.value and new.value.document_id != mark.document_id):
            return
        move = Move(mark, target.user, copy_id, source.now() + MOVING_S)
        await target.mutate(new.replace(replace(mark, awaited_until=move.until)))
        await source.mutate([if_unchanged(found[1]), *old.replace(None), *earlier.replace(move)])
        self._begun[file_id] = move

    async def _end(self, is_refused: bool) -> None:
        self._source.forget()
        for file_id, move in self._begun.items():
            column = MOVES[file_id]
            with suppress(Conflict):  # The time was up.
                found = await if_exists(self._source.find_id(file_id))
                if is_refused or found:
                    mark = MARKS[file_id].put(move.mark)
                    await self._source.mutate([column.if_value(move), column.delete(), mark])
                else:
                    done = column.put(replace(move, is_done=True))
                    await self._source.mutate([column.if_value(move), done])
