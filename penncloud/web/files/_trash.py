"""The page "Trash", and restoring deleted files and folders."""

from __future__ import annotations

from typing import Final
from urllib.parse import urlencode

from penncloud.services.files.entries import Entry, FilesError
from penncloud.web.core.application import json_response, see_other
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.files._arguments import read_arguments
from penncloud.web.files._entries import FilePages, describe_error, icon, url_of

_PAGE_ENTRIES: Final = 100


class TrashActions(FilePages):
    """Routes `/file/trash` and `/file/trash/...`."""

    async def page(self, request: WebRequest) -> bytes:
        home = self._home(request)
        cursor = request.query.text("from", "")
        listing = await home.trashed(cursor or None, _PAGE_ENTRIES)
        return self._context.page(
            request,
            "files/trash.html",
            path="/files",
            entries=[
                {
                    "id": each.id,
                    "name": each.entry.name,
                    "icon": icon(each.entry.name, each.entry.is_folder),
                    "path": each.path,
                    "deleted": each.deleted,
                    "size": each.entry.size,
                }
                for each in listing.entries
            ],
            cursor=listing.cursor or "",
            is_first_page=not cursor,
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
            raise WebError(400, "Select files or folders first.")
        if request.form().text("undo", ""):
            folder = await home.folder(restored[0].folder)
            return see_other(request, url_of(folder.names))
        return see_other(request, f"/file/trash?{urlencode({'restored': len(restored)})}")

    async def delete(self, request: WebRequest) -> bytes:
        """Delete some entries forever."""
        arguments = read_arguments(request)
        if not arguments.ids:
            raise WebError(400, "Select files or folders first.")
        await self._home(request).trash.delete_forever(arguments.ids)
        return see_other(request, f"/file/trash?{urlencode({'deleted': len(arguments.ids)})}")

    async def empty(self, request: WebRequest) -> bytes:
        await self._home(request).trash.empty()
        return see_other(request, "/file/trash")
