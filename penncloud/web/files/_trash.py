"""The page "Trash", and restoring deleted files and folders."""

from __future__ import annotations

from typing import Final
from urllib.parse import urlencode

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import both
from penncloud.services.files.history.trash import Trash, TrashedEntry, TrashPage
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.sorting import is_shown
from penncloud.services.files.home.teams import Team
from penncloud.services.files.tree.entries import Entry, FilesError
from penncloud.web.core.application import json_response, see_other
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.files._arguments import read_arguments
from penncloud.web.files._entries import (
    FilePages,
    describe_error,
    icon,
    name_warning,
    requested_warning,
    url_of,
)

_PAGE_ENTRIES: Final = 100
_LATEST: Final = 2**63 - 1


class TrashActions(FilePages):
    """Handles `/file/trash` and `/file/trash/...`. With `?team=GROUP`, they use a team folder's trash."""

    async def page(self, request: WebRequest) -> bytes:
        home = self._home(request)
        cursor = request.query.text("from", "")
        team = await self._team(request)
        version = await Trash(team.place.tree if team else home.own).version()
        listing = await _shown_page(team or home, cursor or None)
        teams, own = await both(home.teams.all(), home.own.author())
        return self._context.page(
            request,
            "files/trash.html",
            path="/files",
            entries=[
                {
                    "id": team.place.seen_id(each.id) if team else each.id,
                    "name": each.entry.name,
                    "icon": icon(each.entry.name, each.entry.is_folder),
                    "path": each.path,
                    "deleted": each.deleted,
                    "size": each.entry.size,
                    # Of the user's own deletions, only those in a team folder need a name.
                    "actor": each.actor if team or each.actor != own else "",
                }
                for each in listing.entries
            ],
            authors=await self._cloud.people.identify(each.actor for each in listing.entries),
            teams=teams,
            team=team,
            version=version,
            cursor=listing.cursor or "",
            is_first_page=not cursor,
            warning=await requested_warning(request, self._home(request)),
            restored=request.query.integer("restored", 0, 0, 2**31),
            deleted=request.query.integer("deleted", 0, 0, 2**31),
        )

    async def restore(self, request: WebRequest) -> bytes:
        """Restore deleted entries, for example to undo their deletion.

        Scripts get the number of restored entries. Pages return to the trash, or to the folder if a single
        form field `undo` is sent.
        """
        arguments = read_arguments(request)
        home = self._home(request)
        restored: list[Entry] = []
        errors: list[FilesError] = []
        for trash_id in arguments.ids:
            try:
                restored.append(await home.restore(trash_id))
            except FilesError as error:
                errors.append(error)
        if not request.wants_page:
            refused = [describe_error(error) for error in errors]
            return json_response(request, {"done": len(restored), "refused": refused})
        if errors:
            raise errors[0]
        if not restored:
            raise WebError(400, tr("Select files or folders first."))
        if request.form().text("undo", ""):
            folder = await home.folder(restored[0].folder)
            return see_other(request, url_of(folder.names))
        warning = await name_warning(home, restored)
        return see_other(request, warning.added_to(_url(request, restored=len(restored))))

    async def delete(self, request: WebRequest) -> bytes:
        """Delete some entries forever."""
        arguments = read_arguments(request)
        if not arguments.ids:
            raise WebError(400, tr("Select files or folders first."))
        if team := await self._team(request):
            prefix = team.place.seen_id("")
            await team.delete_forever([each.removeprefix(prefix) for each in arguments.ids])
        else:
            await self._home(request).trash.delete_forever(arguments.ids)
        return see_other(request, _url(request, deleted=len(arguments.ids)))

    async def empty(self, request: WebRequest) -> bytes:
        """Delete what was in the trash when the page was loaded. Others can have added to it since."""
        team = await self._team(request)
        trash = Trash(team.tree_to_purge()) if team else self._home(request).trash
        await trash.empty(request.form().integer("trash_version", _LATEST, 0, _LATEST))
        return see_other(request, _url(request))

    async def _team(self, request: WebRequest) -> Team | None:
        group = request.query.text("team", "")
        return await self._home(request).teams.get(group) if group else None


async def _shown_page(trash: Home | Team, cursor: str | None) -> TrashPage:
    """Return a page of the trash without macOS Finder's hidden files, unless it has nothing else."""
    shown: list[TrashedEntry] = []
    while True:
        # One more tells whether another page follows.
        page = await trash.trashed(cursor, _PAGE_ENTRIES + 1)
        shown += [each for each in page.entries if is_shown(each.entry)]
        if len(shown) > _PAGE_ENTRIES:
            return TrashPage(tuple(shown[:_PAGE_ENTRIES]), shown[_PAGE_ENTRIES - 1].id)
        if page.cursor is None:
            return TrashPage(tuple(shown) or page.entries, None)
        cursor = page.cursor


def _url(request: WebRequest, **counts: int) -> str:
    """Return the URL of the trash that a request refers to."""
    team = request.query.text("team", "")
    query = urlencode({"team": team, **counts} if team else counts)
    return "/file/trash" + (query and f"?{query}")
