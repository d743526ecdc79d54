"""The activity of a folder: the recent changes in it and its subfolders, with their authors.

This filters the latest records of the owner, so it costs the same for any number of files. A busy folder
displaces the activity of the owner's other folders.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Final

import msgspec
from attrs import frozen

from penncloud.services.base.concurrency import both
from penncloud.services.base.records import Identity
from penncloud.services.base.rights import Read
from penncloud.services.files.history.past import access_began
from penncloud.services.files.history.recent import latest_saves
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.places import Place
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.tree.cells import MAX_READ_DEPTH
from penncloud.services.files.tree.changes import (
    CHANGES,
    KEPT_RECORDS,
    Action,
    Change,
    UploadedFile,
)
from penncloud.services.files.tree.entries import ROOT, Folder, Kind
from penncloud.services.files.tree.lookups import Locator
from penncloud.services.files.tree.rows import FILES
from penncloud.services.files.tree.temporary_names import is_temporary_folder, is_working_file
from penncloud.services.files.tree.tree import Tree

MAX_ACTIVITIES: Final = 50
_SAVES: Final = ("added", "changed")


@frozen
class Activity:
    """One change of a file or folder in the activity list: who did what and when, with the user's paths.

    `folder` is the path of the entry's folder afterwards, and None if it was moved to where the user does
    not look. `old_folder` and `old_name` tell in the same way where it was before a move or renaming.
    """

    action: Action
    actor: Identity  # "" if unknown
    time: float  # Unix seconds
    kind: Kind
    name: str
    folder: tuple[str, ...] | None
    old_folder: tuple[str, ...] | None = None
    old_name: str = ""


async def read_activity(trees: Trees, user: str, folder_id: str) -> list[Activity]:
    """Return the latest changes below a folder that a user sees, newest first. Raises NoSuchEntry.

    Those of the root leave out what others share.
    """
    home = Home(trees, user)
    place, top = await home.places.place(folder_id), await home.folder(folder_id)
    changes, complete_since = await _read_changes(place.tree, await _access_began(place, user))
    ids = {folder for each in changes for folder in (each.folder, each.old_folder) if folder}
    folders = await Locator(place.tree).folders(ids)
    if place.shared and await home.teams.at(place) is None:
        # The names of what the owner has removed before sharing are private.
        changes = [each for each in changes if each.time >= complete_since]
        changes = list(_while_inside(changes, folders.values(), place.shared))
    paths = {}
    for each, folder in folders.items():
        if folder.is_within(place.folder_id):
            paths[each] = top.names + folder.names[_depth(folder, place.folder_id) :]
    seen = [each for each in changes if each.folder in paths or each.old_folder in paths]
    found = _join_saves(_without_temporary(seen, paths))[:MAX_ACTIVITIES]
    return [_describe(each, paths) for each in found]


async def _access_began(place: Place[Read], user: str) -> float:
    if not place.shared:
        return 0
    owner = place.tree.user
    # `place.access` can lack a group's share that is older than the user's own.
    accesses = await place.tree.storage.grants.accesses(FILES, {owner: [place.shared]}, user)
    return access_began(accesses[owner, place.shared])


async def _read_changes(tree: Tree[Read], after: float) -> tuple[list[Change], float]:
    """Return an owner's recorded changes after a version of the row, newest first.

    Also return the time since which no move is missing.
    """
    saves, others = await both(
        latest_saves(tree),
        tree.row.page(CHANGES, KEPT_RECORDS, reverse=True),
    )
    uploads = [(save.version, each) for save in saves for each in save.value.with_earlier]
    oldest = {each.record.id: each for _, each in uploads}
    found = [(version, _saved(x, is_oldest=x is oldest[x.record.id])) for version, x in uploads]
    found += [(other.version, each) for other in others for each in other.value]
    complete_since = found[-1][1].time if others.more or len(others) == KEPT_RECORDS else 0.0
    found.sort(key=lambda each: (each[1].time, each[0]), reverse=True)
    return [change for version, change in found if version > after], complete_since


def _while_inside(
    changes: Iterable[Change], folders: Iterable[Folder], shared_id: str
) -> Iterator[Change]:
    """Hide from a share's recipient the folders in a change log that were outside the share at the time.

    Their ids become "". The changes are given newest first.
    """
    parents = {
        child: parent for folder in folders for parent, child in pairwise([ROOT, *folder.ids])
    }

    def if_inside(folder_id: str) -> str:
        above = folder_id
        for _ in range(MAX_READ_DEPTH):
            if above == shared_id or above not in parents:
                break
            above = parents[above]
        return folder_id if above == shared_id else ""

    for change in changes:
        folder, old_folder = if_inside(change.folder), if_inside(change.old_folder)
        yield msgspec.structs.replace(change, folder=folder, old_folder=old_folder)
        if change.kind == "folder" and change.action == "moved":
            parents[change.entry_id] = change.old_folder


def _saved(upload: UploadedFile, *, is_oldest: bool) -> Change:
    file = msgspec.structs.replace(upload.record, folder=upload.folder)
    is_new = is_oldest and not file.has_versions
    return Change.of("added" if is_new else "changed", file, file.author, upload.stored)


def _depth(folder: Folder, ancestor_id: str) -> int:
    return [ROOT, *folder.ids].index(ancestor_id)


def _without_temporary(
    changes: Iterable[Change], paths: Mapping[str, Sequence[str]]
) -> Iterator[Change]:
    """Leave out temporary files. A temporary file that is renamed to a normal name counts as added."""
    for change in changes:
        folders = paths.get(change.folder, ())
        if change.kind == "folder":
            if not any(map(is_temporary_folder, (*folders, change.name))):
                yield change
        elif not is_working_file(folders, change.name):
            was_temporary = change.action == "renamed" and is_working_file((), change.old_name)
            added = msgspec.structs.replace(change, action="added", old_folder="", old_name="")
            yield added if was_temporary else change


def _join_saves(changes: Iterable[Change]) -> list[Change]:
    """Merge one user's consecutive saves of a file into one change."""
    joined: list[Change] = []
    for change in changes:
        later = joined[-1] if joined else None
        if (
            later is not None
            and (later.entry_id, later.actor) == (change.entry_id, change.actor)
            and later.action in _SAVES
            and change.action in _SAVES
        ):
            joined[-1] = msgspec.structs.replace(later, action=change.action)
        else:
            joined.append(change)
    return joined


def _describe(change: Change, paths: Mapping[str, tuple[str, ...]]) -> Activity:
    folder, old_folder = paths.get(change.folder), paths.get(change.old_folder)
    # A name outside of the folder can be private.
    name = change.old_name if folder is None else change.name
    old_name = "" if old_folder is None else change.old_name
    return Activity(
        action=change.action,
        actor=change.actor,
        time=change.time,
        kind=change.kind,
        name=name,
        folder=folder,
        old_folder=old_folder,
        old_name=old_name,
    )
