"""The dialog in which users of any page choose files or a folder. js/files/picker.js loads it."""

from __future__ import annotations

from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.files.home.addresses import address_of
from penncloud.services.files.home.searches import search_names
from penncloud.services.files.home.sorting import list_sorted
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.formats.media_types import media_type
from penncloud.web.core.request import WebRequest
from penncloud.web.files._entries import FilePages, describe_found

_MAX_SHOWN: Final = 200
_MAX_QUERY_CHARS: Final = 255


class FilePicker(FilePages):
    async def show(self, request: WebRequest) -> bytes:
        """Show a part of `folder`, or the entries below it whose names have the words of `q`."""
        home, query = self._home(request), request.query
        text = query.text("q", "").strip()[:_MAX_QUERY_CHARS]
        only_folders = bool(query.text("folders", ""))
        folder = await home.folder(query.text("folder", ROOT))
        place, cursor = await home.places.place(folder.id), None
        if text:
            found = await search_names(
                home, text, _MAX_SHOWN, with_hidden=False, folder_id=folder.id
            )
        else:
            start = query.text("from", "") or None
            listing = await list_sorted(home, folder.id, "name", cursor=start, limit=_MAX_SHOWN)
            found, cursor = [(folder, each) for each in listing.entries], listing.cursor
        is_cut = bool(text) and len(found) == _MAX_SHOWN
        if only_folders and not all(entry.is_folder for _, entry in found):
            found, cursor = [each for each in found if each[1].is_folder], None
        entries = [
            described | {"id": entry.id, "type": media_type(entry.name)}
            for (_, entry), described in zip(found, await describe_found(home, found), strict=True)
        ]
        return self._context.page(
            request,
            "files/picker.html",
            folder=folder,
            link="/files/" if folder.id == ROOT else address_of(place.tree.user, folder.id).url,
            can_add=place.can_edit and "add" not in place.denied,
            folders=((ROOT, tr("Files")), *folder.path),
            entries=entries,
            only_folders=only_folders,
            cursor=cursor,
            is_cut=is_cut,
            text=text,
        )
