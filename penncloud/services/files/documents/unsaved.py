"""Reads the edits of a document that are not in its file yet. It never writes, so it works on backups too."""

from __future__ import annotations

from contextlib import suppress
from itertools import chain

from penncloud.platform.environment import Environment
from penncloud.platform.scheduling.long_work import paced
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import Row
from penncloud.services.base.rights import Read
from penncloud.services.files.contents.text_formats import NotEditable
from penncloud.services.files.documents.differences import compare
from penncloud.services.files.documents.replica import NoSuchDocument, Replica
from penncloud.services.files.documents.rows import DOCUMENT_ROWS, HEAD, LAST, read_snapshot
from penncloud.services.files.documents.saving import (
    decode_content,
    encode_text,
    read_content,
    read_text,
)
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.tree.document_marks import MARKS, MOVES
from penncloud.services.files.tree.entries import Entry, if_exists
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.files.tree.tree import Tree
from penncloud.store.table import Conflict


async def document_rows(tree: Tree[Read]) -> dict[str, Row]:
    """Return the rows of an owner's documents by the ids of their files."""
    rows = {}
    async for mark in tree.row.scan(MARKS):
        row = DOCUMENT_ROWS.open(tree.table, mark.value.document_id)
        if head := await row.get(HEAD):
            address, wanted = head.address, Address(tree.user, mark.key)
            while address != wanted:  # The document may not have followed a move yet.
                move = await FILE_ROWS.open(tree.table, address.owner).get(MOVES[address.entry_id])
                if move is None:
                    break
                address = Address(move.owner, move.file_id)
            else:
                rows[mark.key] = row
    return rows


@retry_on_conflict
async def unsaved_content(tree: Tree[Read], file: Entry, row: Row) -> bytes | None:
    """Return the content that a file will have when it is saved, or None if no edits wait."""
    head, last = await row.read_many((HEAD, LAST))
    if head.value and head.value.position != last.value:
        with suppress(NoSuchDocument, NotEditable):
            return await _content(tree, file, await Replica.load(tree.environment, row))
    return None


async def _content(tree: Tree[Read], file: Entry, replica: Replica) -> bytes:
    environment, head = tree.environment, replica.head
    mark = await tree.row.read(MARKS[file.id])
    if found := await if_exists(tree.find_id(file.id)):  # not in the trash
        file = found[1]
    if file.etag == head.etag:
        stored = decode_content(head, await read_content(tree, file))
    else:
        if await tree.row.get(MARKS[file.id]) != mark.value:
            raise Conflict(0, None)
        stored = await read_text(tree, file)
        if stored.codec != head.codec:
            stored = await environment.run_in_thread(
                stored.continuing, str(replica.text), head.codec
            )
        await _merge(environment, replica, mark.value.position if mark.value else 0, stored.text)
    _, content = await environment.run_in_thread(encode_text, stored, str(replica.text))
    return content


async def _merge(environment: Environment, replica: Replica, position: int, text: str) -> None:
    """Merge into a replica the outside changes to its file, which was last saved at log `position`."""
    base = await read_snapshot(environment, replica.row, replica.head.snapshot)
    written = replica.cut().unsaved[: max(0, position - replica.head.position)]
    async for change in paced(environment, chain.from_iterable(written)):
        await base.apply_paced(change.update)
    if str(base) != text:
        replica.text.apply(base.replace(await environment.run_in_thread(compare, str(base), text)))
