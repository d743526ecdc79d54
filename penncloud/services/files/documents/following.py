"""Points a document to its file after the file has moved to another owner, see `writing.document_moves`.

The *head* is the document's root record, which names its file.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace
from twisted.internet.task import deferLater

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import Row
from penncloud.services.base.rights import Read
from penncloud.services.files.documents.rows import HEAD, Head
from penncloud.services.files.history.past import with_owner
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.home.transfer_records import TRANSFERS
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.tree.cells import MAX_READ_DEPTH, NODES, TREE, if_unchanged
from penncloud.services.files.tree.document_marks import MARKS, MOVES
from penncloud.services.files.tree.entries import if_exists
from penncloud.services.files.tree.tree import Tree
from penncloud.store.table import Unavailable

_POLL_S: Final = 0.2
_MAX_POLLS: Final = 100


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


async def wait_for_copy(trees: Trees, address: Address) -> bool:
    """Wait while a move has deleted a document's file, and is about to show the copy at this address.

    Return whether it is worth looking for the file again. Raises Unavailable if that takes too long.
    """
    tree = trees.direct.tree(address.owner)
    mark = await tree.row.get(MARKS[address.entry_id])
    if mark is None or mark.awaited_until <= tree.now():
        return False
    for _ in range(_MAX_POLLS):
        if not await _is_staged(tree, address.entry_id):
            trees.tree(address.owner).forget()
            return True
        await deferLater(trees.environment.reactor, _POLL_S)
    raise Unavailable("the file is being moved")


async def _is_staged(tree: Tree[Read], file_id: str) -> bool:
    top_id = file_id
    for _ in range(MAX_READ_DEPTH):
        if (node := await tree.row.get(NODES[top_id])) is None:
            break
        top_id = node.parent
    return any(
        x.stage_id == top_id and x.state == "taking" for x in await tree.row.values(TRANSFERS)
    )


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
