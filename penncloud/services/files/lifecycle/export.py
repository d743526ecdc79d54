"""Exports an owner's files, with this layout.

    home/PATH                     the owner's files and folders, without what others share with the owner
    trash/NUMBER/PATH             each deleted file or folder under its former path, the oldest first
    versions/PATH/NAME (NUMBER)   the earlier contents of a file in `home` or `trash`, the oldest first
    comments/PATH/comments.json   the comments on a file in `home` or `trash`
    shares.json, links.json, favourites.json

A text file includes the edits that its document has not yet written to it.

Links have neither their tokens nor their passwords, because they keep working for a new owner.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from typing import Final

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.declarations import ExportedFile, json_file, large_file, small_file
from penncloud.services.base.records import Row
from penncloud.services.base.rights import Read
from penncloud.services.files.documents.comments import exported_comments
from penncloud.services.files.documents.comments.quotes import threads_for_export
from penncloud.services.files.documents.unsaved import document_rows
from penncloud.services.files.history.past import visible_versions
from penncloud.services.files.history.trash import all_trashed
from penncloud.services.files.home.favourites import Favourites
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.searches import find_id_prefix
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.sheets.service import Sheets
from penncloud.services.files.tree.entries import ROOT, Entry, NoSuchEntry, is_shared, numbered_name
from penncloud.services.files.tree.tree import Tree

_LATEST_TIME: Final = 253_402_300_799  # the end of the year 9999


async def export_files(trees: Trees, sheets: Sheets, owner: str) -> AsyncIterator[ExportedFile]:
    tree, home = trees.as_owner(owner), Home(trees, owner)
    favourites = Favourites(tree)
    await favourites.load_all()
    favourite_paths, documents = [], await document_rows(tree)
    yield ExportedFile("home", None)
    async for names, entry in tree.descendants(ROOT):
        if favourites.includes(entry):
            favourite_paths.append("/".join(names))
        async for file in _with_versions(
            tree, sheets, documents, "/".join(("home", *names)), entry
        ):
            yield file
    async for file in _trash(tree, sheets, documents):
        yield file
    favourite_paths += await _shared_favourites(home, favourites)
    yield json_file("favourites.json", favourite_paths)
    yield json_file("shares.json", await _shares(trees, tree))
    links = [
        {
            "path": await _path(tree, link.entry_id),
            "created": _time(link.created),
            "expires": None if link.expires is None else _time(link.expires),
            "has_password": bool(link.password_hash),
            "can_upload": link.can_upload,
            **_chosen(
                can_add=link.can_add,
                can_edit=link.can_edit,
                can_edit_xlsx=link.can_edit_xlsx,
                can_edit_docx=link.can_edit_docx,
                can_edit_pdf=link.can_edit_pdf,
                hide_download=link.hides_download,
                note=link.note,
                label=link.label,
            ),
        }
        for link in await trees.shares(owner).links()
    ]
    yield json_file("links.json", links)


async def _trash(
    tree: Tree[Read], sheets: Sheets, documents: Mapping[str, Row]
) -> AsyncIterator[ExportedFile]:
    number = 0
    async for trashed in all_trashed(tree):
        top = trashed.entry
        if top.owner:
            continue
        number += 1
        path = "/".join(("trash", str(number), *trashed.path, top.name))
        async for file in _with_versions(tree, sheets, documents, path, top):
            yield file
        if top.is_folder:
            async for names, entry in tree.descendants(top.id):
                async for file in _with_versions(
                    tree, sheets, documents, "/".join((path, *names)), entry
                ):
                    yield file


async def _with_versions(
    tree: Tree[Read], sheets: Sheets, documents: Mapping[str, Row], path: str, entry: Entry
) -> AsyncIterator[ExportedFile]:
    if entry.is_folder:
        yield ExportedFile(path, None, entry.modified)
        return
    row = documents.get(entry.id)
    content = None
    try:
        content = await sheets.unsaved_content(tree, entry, row) if row else None
    except PennCloudError as error:
        yield _lost(f"{path} (unsaved edits)", error)
    if content is None:
        yield large_file(path, partial(tree.read, entry), entry.modified, entry.size)
    else:
        yield small_file(path, content)
    try:
        if row and (threads := await threads_for_export(tree, entry.id, row)):
            yield json_file(f"comments/{path}/comments.json", exported_comments(threads))
    except PennCloudError as error:
        yield _lost(f"comments/{path}/comments.json", error)
    for number, version in enumerate(await visible_versions(tree, entry), 1):
        version_path = f"versions/{path}/{numbered_name(entry.name, number)}"
        read = partial(tree.read, version.of(entry))
        yield large_file(version_path, read, version.modified, version.size)


def _lost(path: str, error: PennCloudError) -> ExportedFile:
    """Return a file whose content raises the error, so that the export goes on if data is lost."""

    async def content() -> AsyncIterator[bytes]:
        raise error
        yield b""  # type: ignore[unreachable]

    return ExportedFile(path, content())


async def _shared_favourites(home: Home, favourites: Favourites) -> list[str]:
    """Return the paths of the favourites that belong to other owners."""
    paths = []
    for entry_id in favourites.ids:
        with suppress(NoSuchEntry):
            folder, entry = await find_id_prefix(home, entry_id)
            if is_shared(entry):
                paths.append("/".join((*folder.names, entry.name)))
    return paths


async def _shares(trees: Trees, tree: Tree[Read]) -> dict[str, object]:
    shares = await trees.shares(tree.user).grants()
    addresses = await trees.storage.common.guests.addresses(each.user for each in shares)
    given = [
        {
            "path": await _path(tree, share.entry_id),
            "with": addresses.get(share.user, share.user),
            "is_group": share.is_group,
            "can_edit": share.can_edit,
            "created": _time(share.created),
            **_chosen(
                last_day=share.last_day and str(share.last_day),
                denied=share.terms.denied,
                note=share.terms.note,
                label=share.terms.label,
            ),
        }
        for share in shares
    ]
    received = [
        {"path": await _path(tree, entry_id), "owner": owner}
        for entry_id, owner in (await tree.mounts()).items()
    ]
    return {"given": given, "received": received}


def _chosen(**settings: object) -> dict[str, object]:
    return {name: value for name, value in settings.items() if value}


async def _path(tree: Tree[Read], entry_id: str) -> str | None:
    """Return the path of an entry in `home`, or None if it has been deleted."""
    with suppress(NoSuchEntry):
        folder, entry = await tree.find_id(entry_id)
        return "/".join((*folder.names, entry.name))
    return None


def _time(seconds: float) -> str:
    return datetime.fromtimestamp(min(seconds, _LATEST_TIME), UTC).isoformat(timespec="seconds")
