"""Points a document to its file after the file has moved to another owner, see `writing.document_moves`.

The *head* is the document's root record, which names its file.
"""

from __future__ import annotations

from msgspec.structs import replace

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import Row
from penncloud.services.files.documents.rows import HEAD, Head
from penncloud.services.files.history.past import with_owner
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.tree.cells import TREE, if_unchanged
from penncloud.services.files.tree.document_marks import MARKS, MOVES
from penncloud.services.files.tree.entries import if_exists


@retry_on_conflict
async def follow(trees: Trees, row: Row) -> Head | None:
    """Point a document to its file if that has moved to another owner, or undo a move that failed.

    Return the document's `Head`.
    """
    while True:  # Each move leads to a newer file.
        slot = await row.read(HEAD)
        head = slot.value
        if head is None or (target := await _decide(trees, head.address)) is None:
            return head
        first_owner = await with_owner(trees.tree(head.owner), head.unknown_moment)
        await row.mutate(slot.replace(replace(pointed_to(head, target), first_owner=first_owner)))


def pointed_to(head: Head, file: Address) -> Head:
    """Return a document's main record, changed to refer to a copy of its file.

    The next save compares their texts.
    """
    return replace(head, owner=file.owner, file_id=file.entry_id, etag="", stretch_began=0.0)


async def _decide(trees: Trees, address: Address) -> Address | None:
    """Complete or roll back a file's pending move to another owner. Return its new address if it moved.

    Raises Conflict.
    """
    tree, file_id = trees.as_owner(address.owner), address.entry_id
    slot, state = await tree.row.read_many((MOVES[file_id], TREE))
    if (move := slot.value) is None:
        return None
    found = None if move.is_done else await if_exists(tree.find_id(file_id))
    if found is None:
        await tree.writable_row().mutate(slot.replace(replace(move, is_done=True)))
        return Address(move.owner, move.file_id)
    if move.until <= tree.now() or state.value == "closed":
        exists = state.if_unchanged(), if_unchanged(found[1])
        undoing = *slot.replace(None), MARKS[file_id].put(move.mark)
        await tree.writable_row().mutate([*exists, *undoing])
    return None
