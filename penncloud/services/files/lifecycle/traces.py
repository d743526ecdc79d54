"""Purges the traces of permanently deleted files and folders, such as their names, from an owner's row.

An entry in the trash has a node, so one without a node is gone for good. Records of the logs only lose their
names: readers conclude from the number of records that none is missing.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Set
from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.locks import LOCK_LIST, Lock
from penncloud.services.base.records import Row, Span
from penncloud.services.base.rights import Manage
from penncloud.services.files.shares.shares import Shares
from penncloud.services.files.tree.cells import ASIDE, NODES
from penncloud.services.files.tree.changes import CHANGES, RECENT, Change, UploadedFile
from penncloud.services.files.tree.entries import is_team_folder_id
from penncloud.services.files.tree.temporary_names import is_temporary_folder, is_working_file
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.uploads import UPLOADED

_NO_NAME: Final = "…"


async def remove_traces(tree: Tree[Manage]) -> None:
    row = tree.writable_row()
    for uploads in (RECENT, UPLOADED):
        await _rewrite(row, uploads, lambda x: (y.record.id for y in x.with_earlier), _blank_upload)
    await _rewrite(row, CHANGES, lambda x: (y.entry_id for y in x), _blank_changes)
    await _rewrite(row, ASIDE, lambda x: [x.entry_id], lambda _, __: None)
    await row.update(LOCK_LIST, partial(_unexpired, tree.now()))
    await _end_shares(row, Shares(tree))


def _unexpired(now: float, locks: list[Lock] | None) -> list[Lock] | None:
    if locks is None or all(each.expires > now for each in locks):
        return locks
    return [each for each in locks if each.expires > now]


async def _end_shares(row: Row, shares: Shares[Manage]) -> None:
    """Delete the shares and public links of permanently deleted entries.

    They are traces: shares and links have notes, and the recipients' mounts have the entry's name.
    """
    grants, links = await shares.grants(), await shares.links()
    gone = await _gone(row, [*(x.entry_id for x in grants), *(x.entry_id for x in links)])
    for grant in grants:
        if grant.entry_id in gone:
            await shares.unshare(grant.entry_id, grant.user)
    for link in links:
        if link.entry_id in gone:
            await shares.delete_link(link.token)


@retry_on_conflict
async def _rewrite[V](
    row: Row,
    span: Span[Any, V],
    ids_in: Callable[[V], Iterable[str]],
    without: Callable[[V, Set[str]], V | None],
) -> None:
    """Remove references to permanently deleted files and folders from the values in a range of cells.

    `without` returns a value without the given ids.
    """
    async for page in row.pages(span):
        gone = await _gone(row, (each for value in page.values() for each in ids_in(value)))
        for record in page:
            old = record.value
            if not gone.isdisjoint(ids_in(old)) and (new := without(old, gone)) != old:
                await row.mutate(record.replace(new))


async def _gone(row: Row, entry_ids: Iterable[str]) -> set[str]:
    ids = sorted({each for each in entry_ids if not is_team_folder_id(each)})
    nodes = await row.get_many([NODES[each] for each in ids])
    return {each for each, node in zip(ids, nodes, strict=True) if node is None}


def _blank_upload(upload: UploadedFile, gone: Set[str]) -> UploadedFile:
    file = upload.record
    if file.id in gone:
        file = replace(file, name=_blank(file.name), checksum="", properties={}, renamed=None)
    earlier = tuple(_blank_upload(each, gone) for each in upload.earlier)
    return replace(upload, record=file, earlier=earlier)


def _blank_changes(changes: list[Change], gone: Set[str]) -> list[Change]:
    return [
        replace(x, name=_blank(x.name), old_name=_blank(x.old_name)) if x.entry_id in gone else x
        for x in changes
    ]


def _blank(name: str) -> str:
    """Return the placeholder for a purged name. A temporary name stays temporary, so activity hides it."""
    if is_temporary_folder(name):
        return ".TemporaryItems"
    return f"{_NO_NAME}.tmp" if is_working_file((), name) else name and _NO_NAME
