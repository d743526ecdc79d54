"""The details page of a file or folder, with its versions or activity, and the storage usage page."""

from __future__ import annotations

from typing import Any
from urllib.parse import urlencode

from attrs import evolve

from penncloud.platform.i18n import Number, tr
from penncloud.services.base.concurrency import gather
from penncloud.services.cloud import Cloud
from penncloud.services.files.home.home import Home
from penncloud.services.files.tree.entries import Changed, Entry, Folder, NoSuchEntry
from penncloud.web.core.application import see_other
from penncloud.web.core.request import WebRequest
from penncloud.web.files._arguments import read_arguments
from penncloud.web.files._downloads import send_content
from penncloud.web.files._entries import FilePages, describe, kind_text, shows_hidden, url_of


class Details(FilePages):
    """Handles `/file/details`, `/file/storage`, and the routes for file versions."""

    async def page(self, request: WebRequest) -> bytes:
        """Render the details page of the entry `name` in `folder`."""
        return await self._show(request, *await _find(request, self._home(request)))

    async def _show(
        self, request: WebRequest, folder: Folder, entry: Entry, problem: str = ""
    ) -> bytes:
        home = self._home(request)
        versions = await home.versions(entry)
        owner = (await home.lookup(folder.names[:1])).owner or entry.owner
        team = await home.teams.containing(folder.id)
        if entry.is_folder:
            values = await activity_values(self._cloud, request.login.name, entry.id)
        else:
            authors = entry.author, *(each.author for each in versions)
            values = {"authors": await self._cloud.people.identify(authors), "author": entry.author}
        return self._context.page(
            request,
            "files/details.html",
            problem,
            409,
            path="/files",
            folder=folder,
            folder_url=url_of(folder.names),
            entry=describe(entry, folder.names),
            kind=kind_text(entry),
            exact_size=Number(entry.size, has_commas=True),
            # The current content was stored when the latest version was replaced.
            versions=versions[::-1],
            is_owner=not owner,
            can_purge=team.can_purge if team else not owner,
            is_team=team is not None,
            can_edit=entry.can_change,
            deleted=bool(request.query.text("deleted", "")),
            restored=bool(request.query.text("restored", "")) and versions,
            **values,
        )

    async def version(self, request: WebRequest) -> bytes | None:
        """Send an earlier version of a file."""
        home = self._home(request)
        number = request.query.integer("number", 0, 1, 2**63 - 1)
        _, entry = await _find(request, home)
        for version in await home.versions(entry):
            if version.number == number:
                is_shown = bool(request.query.text("view", ""))
                await send_content(request, home, version.of(entry), is_shown)
                return None
        raise NoSuchEntry(tr("this version has been deleted"))

    async def restore(self, request: WebRequest) -> bytes:
        """Restore an earlier version, and return to the page."""
        arguments = read_arguments(request)
        number = request.form().integer("number", 0, 1, 2**63 - 1)
        try:
            await self._home(request).restore_version(arguments.single(), number)
        except Changed:
            if not request.wants_page:
                raise
            return await self._show_changed(request, arguments.folder, arguments.name)
        query = {"folder": arguments.folder, "name": arguments.name, "restored": "1"}
        return see_other(request, f"/file/details?{urlencode(query)}")

    async def delete(self, request: WebRequest) -> bytes:
        """Delete the earlier version `number` of a file, or "all", and return to the page."""
        arguments = read_arguments(request)
        form = request.form()
        number = None if form.text("number") == "all" else form.integer("number", 0, 1, 2**63 - 1)
        try:
            await self._home(request).delete_versions(arguments.single(), number)
        except Changed:
            if not request.wants_page:
                raise
            return await self._show_changed(request, arguments.folder, arguments.name)
        query = {"folder": arguments.folder, "name": arguments.name, "deleted": "1"}
        return see_other(request, f"/file/details?{urlencode(query)}")

    async def _show_changed(self, request: WebRequest, folder_id: str, name: str) -> bytes:
        """Reject a form from an outdated page, and show the current versions."""
        home = self._home(request)
        folder = await home.folder(folder_id)
        problem = tr(
            "Somebody has changed this file in the meantime. Check its versions, and try again."
        )
        return await self._show(request, folder, await home.lookup([*folder.names, name]), problem)

    async def storage(self, request: WebRequest) -> bytes:
        """Render the page that shows what uses the user's storage."""
        use = await self._cloud.files.home(request.login.name).space.use()
        use = evolve(use, usage=await self._cloud.space.added_to(use.usage))
        teams = await self._home(request).teams.all()
        usages = await self._cloud.files.usage_of_each([each.group.name for each in teams])
        usages = await gather(map(self._cloud.space.added_to, usages))
        return self._context.page(
            request,
            "files/storage.html",
            path="/files",
            use=use,
            shows_hidden=shows_hidden(request),
            chat_bytes=await self._chat_bytes(request.login.name),
            teams=list(zip(teams, usages, strict=True)),
            deleted=bool(request.query.text("deleted", "")),
        )

    async def delete_all(self, request: WebRequest) -> bytes:
        """Delete the earlier versions of all files of the user."""
        await self._cloud.files.home(request.login.name).space.delete_all_versions()
        return see_other(request, "/file/storage?deleted=1")


async def _find(request: WebRequest, home: Home) -> tuple[Folder, Entry]:
    folder = await home.folder(request.query.text("folder"))
    entry = await home.lookup([*folder.names, request.query.text("name")])
    return folder, entry


class ActivityPage(FilePages):
    """Shows a folder's activity at `/file/activity`."""

    async def show(self, request: WebRequest) -> bytes:
        folder = await self._home(request).folder(request.query.text("folder"))
        return self._context.page(
            request,
            "files/activity.html",
            path="/files",
            folder=folder,
            **await activity_values(self._cloud, request.login.name, folder.id),
        )


async def activity_values(cloud: Cloud, user: str, folder_id: str) -> dict[str, Any]:
    """Return what the template `activity-list.html` needs."""
    activities = await cloud.files.activity(user, folder_id)
    authors = await cloud.people.identify(each.actor for each in activities)
    return {"activities": activities, "authors": authors, "url_of": url_of}
