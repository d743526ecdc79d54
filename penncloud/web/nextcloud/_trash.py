"""Deleted files and earlier versions of files, which the phone apps show and restore."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Final

import msgspec

from penncloud.services.files.entries import Entry, FilesError, NoSuchEntry, ReadOnly
from penncloud.services.files.file_tree import Item
from penncloud.services.files.home import list_all
from penncloud.services.files.trash import TrashedEntry
from penncloud.services.files.versions import FileVersion
from penncloud.web.core.application import ErrorStatuses
from penncloud.web.core.errors import WebError
from penncloud.web.dav.core.call import respond
from penncloud.web.dav.core.resources import Property
from penncloud.web.dav.core.server import WebDav
from penncloud.web.files import send_content
from penncloud.web.nextcloud._files import CLIENT_PROPERTIES, OC, SyncedFiles
from penncloud.web.nextcloud._ids import find_number
from penncloud.web.nextcloud._listing import add_route, folder, list_entries, nc_properties

_TRASH: Final = "/remote.php/dav/trashbin/<user>"
_VERSIONS: Final = "/remote.php/dav/versions/<user>"
# Deleted entries that a listing has at most. The phone apps show all of them on one page.
_MAX_ENTRIES: Final = 5000
# In the trash, the Android app expects a number without anything after it.
_PROPERTIES: Final[Mapping[str, Property]] = {
    **CLIENT_PROPERTIES,
    f"{OC}id": CLIENT_PROPERTIES[f"{OC}fileid"],
}
_ERRORS: Final[ErrorStatuses] = {NoSuchEntry: 404, ReadOnly: 403, FilesError: 409}


def mount_trash(dav: WebDav[SyncedFiles]) -> None:
    route = partial(add_route, dav, _ERRORS)
    route(f"{_TRASH}/trash", ["PROPFIND"], _list_trash)
    route(f"{_TRASH}/trash", ["DELETE"], _empty_trash)
    route(f"{_TRASH}/trash/<path:path>", ["PROPFIND"], _list_deleted_folder)
    route(f"{_TRASH}/trash/<path:path>", ["DELETE"], _delete_forever)
    route(f"{_TRASH}/trash/<path:path>", ["MOVE"], _restore)
    version = f"{_VERSIONS}/versions/<number>/<version>"
    route(f"{_VERSIONS}/versions/<number>", ["PROPFIND"], _list_versions)
    route(version, ["GET"], _download_version)
    route(version, ["DELETE"], _delete_version)
    route(version, ["MOVE", "COPY"], _restore_version)


# Trash. A deleted entry has its `trash_id` as name, with a hyphen instead of the slash.


async def _list_trash(files: SyncedFiles) -> None:
    found: list[TrashedEntry] = []
    cursor: str | None = None
    while files.request.getHeader("depth") != "0" and len(found) < _MAX_ENTRIES:
        page = await files.home.trashed(cursor)
        found += page.entries
        cursor = page.cursor
        if cursor is None:
            break
    await list_entries(
        files, folder("trash"), [_deleted(trashed) for trashed in found], _PROPERTIES
    )


async def _list_deleted_folder(files: SyncedFiles, path: str) -> None:
    tree = files.cloud.files.tree(files.user)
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
    await list_entries(files, parent, entries, _PROPERTIES)


async def _empty_trash(files: SyncedFiles) -> bytes:
    await files.home.trash.empty()
    return respond(files.request, 204)


async def _delete_forever(files: SyncedFiles, path: str) -> bytes:
    await files.home.trash.delete_forever([await _separate(files, path)])
    return respond(files.request, 204)


async def _restore(files: SyncedFiles, path: str) -> bytes:
    if b"/restore/" not in (files.request.getHeader(b"destination") or b""):
        raise WebError(403, "Deleted files can only be restored.")
    await files.home.restore(await _separate(files, path))
    return respond(files.request, 201)


async def _separate(files: SyncedFiles, path: str) -> str:
    """Return the `trash_id` of a deleted entry, which can be in a deleted folder."""
    name, *names = path.strip("/").split("/")
    return await files.home.trash.separate(_trash_id(name), names)


# Versions of the file with a number, see `_ids`.


async def _list_versions(files: SyncedFiles, number: str) -> None:
    _, file = await find_number(files.cloud.files, files.user, number)
    versions = [
        msgspec.structs.replace(version.of(file), name=str(version.number))
        for version in reversed(await files.home.versions(file))
    ]
    await list_entries(files, folder(number), versions, _PROPERTIES)


async def _download_version(files: SyncedFiles, number: str, version: str) -> None:
    file, found = await _version(files, number, version)
    await send_content(files.request, files.home, found.of(file), view=False)


async def _restore_version(files: SyncedFiles, number: str, version: str) -> bytes:
    if b"/restore/" not in (files.request.getHeader(b"destination") or b""):
        raise WebError(403, "Versions can only be restored.")
    file, found = await _version(files, number, version)
    await files.home.restore_version(Item(file.folder, file.name), found.number)
    return respond(files.request, 201)


async def _delete_version(files: SyncedFiles, number: str, version: str) -> bytes:
    file, found = await _version(files, number, version)
    await files.home.delete_versions(Item(file.folder, file.name), found.number)
    return respond(files.request, 204)


async def _version(files: SyncedFiles, number: str, version: str) -> tuple[Entry, FileVersion]:
    _, file = await find_number(files.cloud.files, files.user, number)
    for each in await files.home.versions(file):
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
