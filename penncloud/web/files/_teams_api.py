"""Endpoints of the JSON API for team folders, and for the activity in any folder."""

from __future__ import annotations

from datetime import datetime
from typing import Final

import msgspec

from penncloud.services.base.concurrency import gather
from penncloud.services.base.times import utc_time
from penncloud.services.files.activity import read_activity
from penncloud.services.files.changes import Action
from penncloud.services.files.entries import Folder, Kind, NoSuchEntry, ReadOnly
from penncloud.services.files.teams import Team
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Name, Page, Paging, Refusal
from penncloud.web.files._api import NO_SUCH_FILE, FilePath, names_in, path_text

api = Endpoints("files")

_NOT_ALLOWED: Final = Refusal(403, "not_allowed", ReadOnly)


class TeamFolder(msgspec.Struct):
    """The folder of a group. Its quota is that of the group, or null if there is none."""

    group: str
    path: str
    can_edit: bool
    can_delete_forever: bool
    used_bytes: int
    quota_bytes: int | None


class Deleted(msgspec.Struct):
    """A file or folder in the trash, and the `path` that it had."""

    id: str
    path: str
    kind: Kind
    size_bytes: int
    deleted: datetime
    deleted_by: str | None


class Restored(msgspec.Struct):
    path: str


class Activity(msgspec.Struct):
    """A change. `old_path` is set for a move or renaming; a path outside of the folder is null.

    `actor` is `*` for the visitor of a link.
    """

    action: Action
    actor: str | None
    time: datetime
    kind: Kind
    path: str | None
    old_path: str | None


class Activities(msgspec.Struct):
    activity: list[Activity]


@api.route("GET", "/team-folders", items="team_folders")
async def list_team_folders(call: Call, paging: Paging) -> Page[TeamFolder]:
    """List the folders of your groups. Read and write their files with WebDAV."""
    teams = await call.cloud.files.home(call.user).teams.all()
    page = paging.cut(teams, lambda each: each.group.name)
    return Page(await gather(map(_team_folder, page.items)), page.after)


@api.route("GET", "/team-folders/{group}/trash", NO_SUCH_FILE, items="trash")
async def list_team_trash(call: Call, group: Name, paging: Paging) -> Page[Deleted]:
    """List the trash of a team folder, the latest first."""
    page = await (await _team(call, group)).trashed(paging.after or None, paging.limit)
    entries = [
        Deleted(
            each.id.replace("/", "-"),
            path_text((*each.path, each.entry.name)),
            each.entry.kind,
            each.entry.size,
            utc_time(each.deleted),
            each.actor or None,
        )
        for each in page.entries
    ]
    return Page(entries, page.cursor or "")


@api.route("POST", "/team-folders/{group}/trash/{id}/restore", NO_SUCH_FILE, _NOT_ALLOWED)
async def restore_from_team_trash(call: Call, group: Name, id: Name) -> Restored:
    """Put a deleted file or folder back. It gets a number if its name is taken."""
    entry = await (await _team(call, group)).restore(id.replace("-", "/"))
    folder = await call.cloud.files.home(call.user).folder(entry.folder)
    return Restored(path_text((*folder.names, entry.name)))


@api.route("DELETE", "/team-folders/{group}/trash/{id}", NO_SUCH_FILE, _NOT_ALLOWED)
async def delete_from_team_trash(call: Call, group: Name, id: Name) -> None:
    """Delete a file or folder forever. If the group has managers, only they can."""
    team = await _team(call, group)
    await team.delete_forever([(await team.find_trashed(id.replace("-", "/"))).id])


@api.route("GET", "/activity", NO_SUCH_FILE)
async def get_activity(call: Call, path: FilePath = "/") -> Activities:
    """Return the latest changes in a folder and below it, newest first.

    Those of `/` leave out team folders and what others share.
    """
    folder = await call.cloud.files.home(call.user).resolve(names_in(path))
    if not isinstance(folder, Folder):
        raise NoSuchEntry(f"“{folder.name}” is not a folder")
    found = [
        Activity(
            each.action,
            each.actor or None,
            utc_time(each.time),
            each.kind,
            None if each.folder is None else path_text((*each.folder, each.name)),
            None if each.old_folder is None else path_text((*each.old_folder, each.old_name)),
        )
        for each in await read_activity(call.cloud.files, call.user, folder.id)
    ]
    return Activities(found)


async def _team(call: Call, group: str) -> Team:
    return await call.cloud.files.home(call.user).teams.get(call.name(group))


async def _team_folder(team: Team) -> TeamFolder:
    usage = await team.place.tree.space.usage()
    return TeamFolder(
        team.group.name,
        path_text([team.name]),
        team.can_edit,
        team.can_purge,
        usage.total,
        usage.quota or None,
    )
