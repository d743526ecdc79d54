"""Deleted files and earlier versions of files, which the phone apps show and restore."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final

import msgspec

from penncloud.services.files import (
    Entry,
    Files,
    FilesError,
    FileTree,
    FileVersion,
    Item,
    NoSuchEntry,
    ReadOnly,
    TrashedEntry,
    list_all,
)
from penncloud.web.core.application import Application
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest
from penncloud.web.dav import Property, error_body
from penncloud.web.files import send_content
from penncloud.web.nextcloud._files import CLIENT_PROPERTIES, OC, SyncedFiles
from penncloud.web.nextcloud._ids import find_number
from penncloud.web.nextcloud._listing import folder, list_entries, nc_properties

_TRASH: Final = "/remote.php/dav/trashbin/<user>"
_VERSIONS: Final = "/remote.php/dav/versions/<user>"
# Deleted entries that a listing has at most. The phone apps show all of them on one page.
_MAX_ENTRIES: Final = 5000
# In the trash, the Android app expects a number without anything after it.
_PROPERTIES: Final[Mapping[str, Property]] = {
    **CLIENT_PROPERTIES,
    f"{OC}id": CLIENT_PROPERTIES[f"{OC}fileid"],
}
_Handler = Callable[..., Awaitable[bytes | None]]


class TrashAndVersions:
    def __init__(self, files: Files, synced: SyncedFiles) -> None:
        self._files = files
        self._synced = synced

    def mount(self, app: Application) -> None:
        def route(url: str, methods: Sequence[str], function: _Handler) -> None:
            async def respond(request: WebRequest, user: str, **values: str) -> bytes | None:
                if not self._synced.is_own_name(request, user):
                    raise WebError(403, "These are files of another user.")
                try:
                    return await function(request, **values)
                except FilesError as error:
                    status = 404 if isinstance(error, NoSuchEntry) else 409
                    status = 403 if isinstance(error, ReadOnly) else status
                    raise WebError(status, sentence(error)) from error

            app.route(url, methods=methods, access="program", error_body=error_body)(respond)

        route(f"{_TRASH}/trash", ["PROPFIND"], self._list_trash)
        route(f"{_TRASH}/trash", ["DELETE"], self._empty_trash)
        route(f"{_TRASH}/trash/<path:path>", ["PROPFIND"], self._list_deleted_folder)
        route(f"{_TRASH}/trash/<path:path>", ["DELETE"], self._delete_forever)
        route(f"{_TRASH}/trash/<path:path>", ["MOVE"], self._restore)
        version = f"{_VERSIONS}/versions/<number>/<version>"
        route(f"{_VERSIONS}/versions/<number>", ["PROPFIND"], self._list_versions)
        route(version, ["GET"], self._download_version)
        route(version, ["DELETE"], self._delete_version)
        route(version, ["MOVE", "COPY"], self._restore_version)

    def _tree(self, request: WebRequest) -> FileTree:
        return self._files.tree(request.login.name)

    # Trash. A deleted entry has its `trash_id` as name, with a hyphen instead of the slash.

    async def _list_trash(self, request: WebRequest) -> None:
        home = self._files.home(request.login.name)
        found: list[TrashedEntry] = []
        cursor: str | None = None
        while request.getHeader("depth") != "0" and len(found) < _MAX_ENTRIES:
            page = await home.trashed(cursor)
            found += page.entries
            cursor = page.cursor
            if cursor is None:
                break
        await self._respond(request, folder("trash"), [_deleted(trashed) for trashed in found])

    async def _list_deleted_folder(self, request: WebRequest, path: str) -> None:
        tree = self._tree(request)
        name, *names = path.strip("/").split("/")
        trashed = await tree.trash.find(_trash_id(name))
        _, found = await tree.walk(names, trashed.entry.id)
        parent = found or trashed.entry
        folder_path = "/".join((*trashed.path, trashed.entry.name, *names))
        entries: list[Entry] = []
        if parent.is_folder:
            async for entry in list_all(tree, parent.id):
                location = f"{folder_path}/{entry.name}"
                entries.append(_with_origin(entry, entry.name, entry.name, location, trashed))
                if len(entries) == _MAX_ENTRIES:
                    break
        await self._respond(request, parent, entries)

    async def _empty_trash(self, request: WebRequest) -> bytes:
        await self._tree(request).trash.empty()
        request.setResponseCode(204)
        return b""

    async def _delete_forever(self, request: WebRequest, path: str) -> bytes:
        await self._tree(request).trash.delete_forever([await self._separate(request, path)])
        request.setResponseCode(204)
        return b""

    async def _restore(self, request: WebRequest, path: str) -> bytes:
        if b"/restore/" not in (request.getHeader(b"destination") or b""):
            raise WebError(403, "Deleted files can only be restored.")
        await self._files.home(request.login.name).restore(await self._separate(request, path))
        request.setResponseCode(201)
        return b""

    async def _separate(self, request: WebRequest, path: str) -> str:
        """Return the `trash_id` of a deleted entry, which can be in a deleted folder."""
        name, *names = path.strip("/").split("/")
        return await self._tree(request).trash.separate(_trash_id(name), names)

    async def _respond(self, request: WebRequest, parent: Entry, entries: Sequence[Entry]) -> None:
        await list_entries(request, parent, entries, _PROPERTIES)

    # Versions of the file with a number, see `_ids`.

    async def _list_versions(self, request: WebRequest, number: str) -> None:
        _, file = await find_number(self._files, request.login.name, number)
        versions = [
            msgspec.structs.replace(version.of(file), name=str(version.number))
            for version in reversed(await self._files.home(request.login.name).versions(file))
        ]
        await self._respond(request, folder(number), versions)

    async def _download_version(self, request: WebRequest, number: str, version: str) -> None:
        file, found = await self._version(request, number, version)
        home = self._files.home(request.login.name)
        await send_content(request, home, found.of(file), view=False)

    async def _restore_version(self, request: WebRequest, number: str, version: str) -> bytes:
        if b"/restore/" not in (request.getHeader(b"destination") or b""):
            raise WebError(403, "Versions can only be restored.")
        file, found = await self._version(request, number, version)
        home = self._files.home(request.login.name)
        await home.restore_version(Item(file.folder, file.name), found.number)
        request.setResponseCode(201)
        return b""

    async def _delete_version(self, request: WebRequest, number: str, version: str) -> bytes:
        file, found = await self._version(request, number, version)
        home = self._files.home(request.login.name)
        await home.delete_versions(Item(file.folder, file.name), found.number)
        request.setResponseCode(204)
        return b""

    async def _version(
        self, request: WebRequest, number: str, version: str
    ) -> tuple[Entry, FileVersion]:
        _, file = await find_number(self._files, request.login.name, number)
        for each in await self._files.home(request.login.name).versions(file):
            if str(each.number) == version:
                return file, each
        raise NoSuchEntry("this version has been deleted")


def _trash_id(name: str) -> str:
    return name.replace("-", "/", 1)


def _deleted(trashed: TrashedEntry) -> Entry:
    name = trashed.id.replace("/", "-", 1)
    location = "/".join((*trashed.path, trashed.entry.name))
    return _with_origin(trashed.entry, name, trashed.entry.name, location, trashed)


def _with_origin(
    entry: Entry, name: str, original_name: str, location: str, trashed: TrashedEntry
) -> Entry:
    """Return a deleted entry with the properties that describe where it was."""
    properties = nc_properties(
        trashbin_filename=original_name,
        trashbin_original_location=location,
        trashbin_deletion_time=int(trashed.deleted),
    )
    return msgspec.structs.replace(entry, name=name, properties=properties)
