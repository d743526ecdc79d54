"""File versions: the earlier contents of files.

When the content of a file is replaced, the old one is kept as a version. Its number is the version of the
mutation that replaced it.

Versions stay with their file when it is renamed, moved, or in the trash. They count in the user's quota, so
fewer are kept the older they become, see `_INTERVALS`. A save thins out those of its file, and the cleanup
those of all files. The oldest also make room for new files, see `space`.
`past` decides who may see them.
"""

from __future__ import annotations

import math
from collections.abc import AsyncIterator, Sequence
from typing import Final, Protocol

import msgspec

from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.long_work import chunks
from penncloud.services.base.blobs import BlobRef, Blobs, NewBlob
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.jobs.retention import Timeline
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.records import Identity, json_of
from penncloud.services.base.rights import Edit, Manage, Read
from penncloud.services.files.history.past import visible_versions
from penncloud.services.files.tree.cells import TREE, VERSIONS, if_unchanged, put_entry
from penncloud.services.files.tree.changes import Change, record
from penncloud.services.files.tree.entries import (
    Entry,
    FileVersion,
    Folder,
    Item,
    Moment,
    NoSuchEntry,
)
from penncloud.services.files.tree.folder_sizes import add_to_sizes
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.files.tree.tree import Tree
from penncloud.services.identity.quotas import add_to_used
from penncloud.store.table import (
    AppendCell,
    SubOperation,
)

_MINUTE_S: Final = 60.0
_HOUR_S: Final = 60 * _MINUTE_S
_DAY_S: Final = 24 * _HOUR_S
_WEEK_S: Final = 7 * _DAY_S
_WEEKLY_S: Final = 90 * _DAY_S
# Up to this age, one version of each interval is kept. All older ones are in one endless interval.
_INTERVALS: Final = (
    (_HOUR_S, _MINUTE_S),
    (_DAY_S, _HOUR_S),
    (30 * _DAY_S, _DAY_S),
    (_WEEKLY_S, _WEEK_S),
    (365 * _DAY_S, 4 * _WEEK_S),
)
# The cleanup reads all versions at most this often. The sweep runs it for owners who change nothing.
_THINNING_S: Final = _DAY_S
# What people have typed together is on none of their computers, and an outdated upload can replace it at any
# moment. So the latest such versions are not thinned out for a while. Neither are as many of those that
# somebody other than their author has replaced.
GUARDED_VERSIONS: Final = 50
GUARDED_S: Final = 30 * _DAY_S
# Versions that one mutation deletes. It may have 256 sub-operations.
_DELETED_AT_ONCE: Final = 60
# Versions that are deleted when a file is replaced. The next replacement deletes the others.
_MAX_DELETED_VERSIONS: Final = 10

_THINNED: Final = FILE_ROWS.column(
    "thinned", json_of(float), "when the cleanup has last thinned out the versions, in Unix seconds"
)


class DocumentHistories(Protocol):
    """Deletes the editor's history of a file along with its versions, since both hold old text."""

    async def delete(self, tree: Tree[Manage], file_id: str) -> None: ...

    async def delete_all(self, tree: Tree[Manage]) -> None: ...


def append_version(
    replaced: Entry, now: float, folder: Folder | None = None, moment: Moment | None = None
) -> AppendCell:
    """Return the operation that keeps the content of a file in `folder` that is being replaced.

    `moment` is for a content that the file has lost earlier.
    """
    version = FileVersion(
        replaced.modified,
        now,
        replaced.size,
        replaced.blob,
        checksum=replaced.checksum,
        author=replaced.author,
        is_typed=replaced.is_typed,
        is_restored=replaced.is_restored,
        folders=folder.ids if folder and not moment else (),
        moment=moment,
    )
    return VERSIONS.under(replaced.id).append(version)


async def all_versions(tree: Tree[Read]) -> AsyncIterator[tuple[str, FileVersion]]:
    """Yield the versions of all files, each with the id of its file."""
    async for each in tree.row.scan(VERSIONS):
        yield each.key[0], each.value


async def superseded_version(tree: Tree[Read], replaced: Entry) -> FileVersion | None:
    """Return the version that may give its space to a replaced content: the previous one of its author."""
    own = [each for each in await tree.versions(replaced) if each.author == replaced.author]
    return own[-1] if own else None


async def retire_content(
    tree: Tree[Read],
    folder: Folder,
    replaced: Entry,
    keeps_version: bool,
    *,
    moment: Moment | None = None,
    displaced: FileVersion | None = None,
) -> list[SubOperation]:
    """Return operations that keep the content of a replaced file as a version, or delete it.

    Old versions that are superfluous are deleted too, and so is `displaced`.
    """
    now = tree.now()
    operations: list[SubOperation] = []
    versions = await tree.versions(replaced)
    deleted = []
    # Most saves delete nothing, and so need not read whether the clock was wrong.
    if superfluous_versions(versions, replaced.author, Timeline(now)):
        common = tree.storage.common
        timeline = await common.jobs.retention.timeline()
        deleted = superfluous_versions(versions, replaced.author, timeline)
        if not await common.migrations.is_finalized(NEW_FORMATS):
            # A rollback must find the weekly versions that the previous release keeps.
            deleted = [each for each in deleted if timeline.age_s(each.replaced) < _WEEKLY_S]
        if not keeps_version:
            deleted = [each for each in deleted if each is not versions[-1]]
        del deleted[_MAX_DELETED_VERSIONS:]
    if displaced and displaced not in deleted:
        deleted.append(displaced)
    for version in deleted:
        operations += delete_version(replaced.id, version, tree.blobs)
    if keeps_version:
        return [*operations, append_version(replaced, now, folder, moment)]
    return [
        *operations,
        *tree.blobs.delete_operations(replaced.blob),
        *add_to_used(-replaced.size),
    ]


@retry_on_conflict
async def restore_version(tree: Tree[Edit], item: Item, number: int) -> Entry:
    """Restore a file's version. The current content becomes a version. Raises NoSuchEntry, Changed."""
    tree_version = await tree.version()
    folder, entry = await tree.find_item(item)
    for version in await visible_versions(tree, entry):
        if version.number == number:
            break
    else:
        raise NoSuchEntry(tr("this version has been deleted"))
    now = tree.now()
    new = msgspec.structs.replace(
        version.of(entry),
        modified=now,
        uploaded=now,
        backup=None,
        author=await tree.author(),
        is_restored=True,
    )
    operations = [
        TREE.if_version(tree_version),
        *take_version(entry.id, version),
        append_version(entry, now, folder),
        record([Change.of("changed", new, await tree.author(), now)]),
        if_unchanged(entry),
        *put_entry(new, entry),
        *add_to_sizes((folder, new.size - entry.size), now=now),
        *add_to_used(0),
    ]
    result = await tree.mutate(operations)
    return msgspec.structs.replace(new, version=result.version)


async def add_typed_version(
    tree: Tree[Edit], file_id: str, content: bytes, operations: Sequence[SubOperation]
) -> None:
    """Store text typed in the editor as a version, even over quota. Raises NoSuchEntry, Conflict."""
    writer, now = await tree.create_blob(), tree.now()
    try:
        await writer.write(content)
        blob = await writer.finish()
        version = FileVersion(now, now, blob.size, blob, author=await tree.author(), is_typed=True)
        await publish_version(tree, file_id, version, blob, writer, more=operations)
    except BaseException:
        await writer.abort()
        raise


async def publish_version(
    tree: Tree[Edit],
    file_id: str,
    version: FileVersion,
    content: BlobRef,
    writer: NewBlob,
    *,
    more: Sequence[SubOperation] = (),
) -> None:
    """Add a version with a new content to a file, even over quota. Raises NoSuchEntry, Conflict."""
    tree_version = await tree.version()
    folder, file = await tree.find_id(file_id)
    old = msgspec.structs.replace(version.of(file), blob=content)
    operations = [
        TREE.if_version(tree_version),
        *writer.publish_operations(),
        append_version(old, version.replaced, folder, version.moment),
        if_unchanged(file),
        *put_entry(msgspec.structs.replace(file, has_versions=True), file),
        *add_to_sizes((folder, 0)),  # for a move that is copying the folder
        *add_to_used(version.size),
        *more,
    ]
    await tree.mutate(operations)


@retry_on_conflict
async def delete_file_versions(tree: Tree[Manage], item: Item, number: int | None = None) -> None:
    """Delete an earlier content of a file, or all (None). Raises NoSuchEntry, Changed."""
    _, entry = await tree.find_item(item)
    versions = await tree.versions(entry)
    chosen = [(entry.id, each) for each in versions if number in (None, each.number)]
    if chosen or number is None:
        await tree.storage.common.offered(DocumentHistories).delete(tree, entry.id)
    # A move to another owner that has taken the file meanwhile would keep its copies of the versions.
    tree.forget()
    tree_version = await tree.version()
    _, current = await tree.find_id(entry.id)  # Deleting the history may have saved the file.
    await delete_versions(tree, chosen, [TREE.if_version(tree_version), if_unchanged(current)])


async def delete_versions(
    tree: Tree[Edit],
    versions: Sequence[tuple[str, FileVersion]],
    conditions: Sequence[SubOperation] = (),
) -> None:
    """Delete versions, given with the ids of their files.

    Raises Conflict if the tree has changed, or one of the `conditions` fails.
    """
    for batch in chunks(versions, _DELETED_AT_ONCE):
        steps = [step for each in batch for step in delete_version(*each, tree.blobs)]
        # The versions of a closed tree can belong to a new owner.
        await tree.mutate([TREE.if_version(await tree.version()), *conditions, *steps])


@retry_on_conflict
async def thin_out(tree: Tree[Edit]) -> None:
    """Delete the superfluous versions of all files except their latest, unless that was done lately."""
    common, now = tree.storage.common, tree.now()
    last, state = await tree.row.read_many((_THINNED, TREE))
    if not await tree.row.has_any(VERSIONS):
        if last:
            await tree.writable_row().delete(_THINNED)
        return
    is_recent = 0 <= now - last.value_or(-math.inf) < _THINNING_S
    # A rollback must find all versions that the previous release keeps.
    if (
        is_recent
        or state.value == "closed"
        or not await common.migrations.is_finalized(NEW_FORMATS)
    ):
        return
    timeline = await common.jobs.retention.timeline()
    async for file_id, versions in _versions_by_file(tree):
        # The next author is not read here. The latest version is kept, whoever has replaced it.
        superfluous = superfluous_versions(versions, versions[-1].author, timeline)
        superfluous = [each for each in superfluous if each is not versions[-1]]
        await delete_versions(tree, [(file_id, each) for each in superfluous])
    await tree.writable_row().put(_THINNED, now)


async def _versions_by_file(tree: Tree[Read]) -> AsyncIterator[tuple[str, list[FileVersion]]]:
    current, versions = "", list[FileVersion]()
    async for file_id, version in all_versions(tree):
        if file_id != current and versions:
            yield current, versions
            versions = []
        current = file_id
        versions.append(version)
    if versions:
        yield current, versions


def delete_version(file_id: str, version: FileVersion, blobs: Blobs) -> list[SubOperation]:
    """Return operations that delete a version with its content, if it still exists."""
    return [
        *take_version(file_id, version),
        *blobs.delete_operations(version.blob),
        *add_to_used(-version.size),
    ]


def take_version(file_id: str, version: FileVersion) -> list[SubOperation]:
    """Return operations that remove a version, if it still exists, but not its content."""
    column = VERSIONS[file_id, version.number]
    return [column.if_version(version.cell_version), column.delete()]


def superfluous_versions(
    versions: Sequence[FileVersion], next_author: Identity, timeline: Timeline
) -> list[FileVersion]:
    """Return the versions of a file, given oldest first, that no longer need to be kept.

    `next_author` wrote the content that followed them. An interval keeps its first version, and of each
    author the last one that somebody else has replaced. The endless one does not keep its first.

    Intervals begin at fixed times. If they were counted back from now, a file that is saved every few
    seconds would lose each version before it gets old.
    """
    successors = [*(each.author for each in versions), next_author][1:]
    overwritten = [
        each
        for each, successor in zip(versions, successors, strict=True)
        if each.author != successor or each.is_restored
    ]
    typed = [each for each in versions if each.is_typed]
    guarded = *typed[-GUARDED_VERSIONS:], *overwritten[-GUARDED_VERSIONS:]
    firsts = {_interval(each, timeline): each.number for each in reversed(versions)}
    lasts = {(_interval(each, timeline), each.author): each.number for each in overwritten}
    kept = {number for (length_s, _), number in firsts.items() if length_s < math.inf}
    kept.update(lasts.values())
    kept.update(each.number for each in guarded if timeline.age_s(each.replaced) < GUARDED_S)
    return [each for each in versions if each.number not in kept]


def _interval(version: FileVersion, timeline: Timeline) -> tuple[float, float]:
    """Return the length in seconds and the number of the interval in which a version was replaced."""
    age_s = timeline.age_s(version.replaced)
    interval_s = next(
        (interval_s for max_age_s, interval_s in _INTERVALS if age_s < max_age_s),
        math.inf,
    )
    return interval_s, version.replaced // interval_s
