"""Routes that move, copy, delete and otherwise change files and folders. See `_arguments` for their input."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final
from urllib.parse import urlencode

from penncloud.platform.i18n import Number, tr, translate
from penncloud.services.files.home.addresses import addresses_of
from penncloud.services.files.home.sorting import list_sorted
from penncloud.services.files.home.transfer_records import StillRunning
from penncloud.services.files.tree.entries import ROOT, FilesError, Item
from penncloud.services.files.writing.editing import BatchResult
from penncloud.services.files.writing.uploads import find_uploaded
from penncloud.web.core.application import json_response, see_other
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest
from penncloud.web.files._arguments import Arguments, read_arguments
from penncloud.web.files._entries import (
    FilePages,
    NameWarning,
    breadcrumbs,
    describe,
    describe_error,
    name_warning,
    path_text,
    upload_id,
    url_of,
)
from penncloud.web.files._folders import PAGE_ENTRIES

# Deleted entries that can be restored with "Undo" on a page without scripts. Their ids are in its URL.
_MAX_UNDONE: Final = 50
# After this time, a copy or move goes on in the background, and the page shows its progress.
_WAIT_S: Final = 2.0


class Actions(FilePages):
    """Handles the file actions at `/file/...`, except uploads."""

    async def entry(self, request: WebRequest) -> bytes:
        """Return one file or folder as JSON, or null.

        In the response, `is_stored` says whether the upload with the id `upload` is complete, and `is_author`
        whether this user stored the file's content. `warning` is present if the upload's name would be
        confusable with an existing name.
        """
        home = self._home(request)
        upload = upload_id(request)
        folder = await home.folder(request.query.text("folder"))
        name = request.query.text("name")
        entry = await home.find(folder.id, name)
        is_stored = bool(upload) and await find_uploaded(home.own, upload) is not None
        is_author = entry is not None and entry.author == await home.own.author()
        described = entry and describe(entry, folder.names)
        is_new = upload and (entry is None or is_stored)
        warning = await name_warning(home, [Item(folder.id, name)] if is_new else [])
        return json_response(
            request,
            {"entry": described, "is_stored": is_stored, "is_author": is_author} | warning.as_json,
        )

    async def create_folder(self, request: WebRequest) -> bytes:
        arguments = read_arguments(request)
        home = self._home(request)
        folder = await home.folder(arguments.folder)
        entry = await home.create_folder(arguments.folder, arguments.name)
        warning = await name_warning(home, [entry])
        if request.wants_page:
            return see_other(request, warning.added_to(url_of(folder.names)))
        request.setResponseCode(201)
        return json_response(request, {"entry": describe(entry, folder.names)} | warning.as_json)

    async def rename(self, request: WebRequest) -> bytes:
        arguments = read_arguments(request)
        home = self._home(request)
        folder = await home.folder(arguments.folder)
        entry = await home.rename(arguments.single(), arguments.new_name)
        warning = await name_warning(home, [entry])
        if request.wants_page:
            return see_other(request, warning.added_to(url_of(folder.names)))
        [address] = await addresses_of(home.places, [entry])
        described = describe(entry, folder.names, stored_by=address.owner)
        return json_response(request, {"entry": described} | warning.as_json)

    async def move(self, request: WebRequest) -> bytes:
        """Move files and folders, and report the shares and links that the move has ended."""
        arguments = read_arguments(request)
        home = self._home(request)
        target = await arguments.target_folder(home)
        items = arguments.selected()
        endings = await self._cloud.sharing.ended_by_move(request.login.name, items, target)
        home.transfers.wait_at_most(_WAIT_S)
        result = await home.move(items, target)
        failed = {item.name for item, error in result.failed if not isinstance(error, StillRunning)}
        ended = [each.text for each in endings if each.item.name not in failed]
        warning = await name_warning(home, result.done)
        if ended and request.wants_page and not _running(result):
            return self._context.page(
                request,
                "files/moved.html",
                path="/files",
                ended=ended,
                problem=" ".join(translate(sentence(error)) for _, error in result.failed[:20]),
                problem_status=409,
                folder_url=warning.added_to(url_of((await home.folder(target)).names)),
            )
        return await self._report(request, arguments, result, warning, ended)

    async def copy(self, request: WebRequest) -> bytes:
        """Copy files and folders. Copies get a number if their names are taken."""
        arguments = read_arguments(request)
        home = self._home(request)
        home.transfers.wait_at_most(_WAIT_S)
        result = BatchResult()
        target = await arguments.target_folder(home)
        for item in arguments.selected():
            try:
                place = await home.places.place(target)
                name = await place.tree.free_name(place.folder_id, item.name)
                result.done.append(await home.copy(item, target, name))
            except FilesError as error:
                result.failed.append((item, error))
        return await self._report(request, arguments, result, await name_warning(home, result.done))

    async def delete(self, request: WebRequest) -> bytes:
        """Move files and folders to the trash."""
        arguments = read_arguments(request)
        result = await self._home(request).delete(arguments.selected())
        return await self._report(request, arguments, result, NameWarning())

    async def selection(self, request: WebRequest) -> bytes:
        """Return the page that asks for the details of an action, for browsers without scripts."""
        arguments = read_arguments(request)
        home = self._home(request)
        folder = await home.folder(arguments.folder)
        inside = await list_sorted(home, arguments.folder, "name", limit=PAGE_ENTRIES)
        if not arguments.items:
            raise WebError(400, tr("Select files or folders first."))
        action = request.form().text("do", "")
        if action not in {"share", "rename", "move", "copy"}:
            raise WebError(400, tr("Unknown action."))
        if action in {"share", "rename"} and len(arguments.items) > 1:
            raise WebError(400, tr("Select only one file or folder."))
        if action == "share":
            query = urlencode({"folder": arguments.folder, "name": arguments.items[0].name})
            return see_other(request, f"/file/share?{query}")
        chosen = {item.name for item in arguments.items}
        above = (ROOT, *folder.ids)
        targets = [
            {"id": each, "path": path_text(folder.names[:depth])}
            for depth, each in enumerate(above[:-1])
        ]
        targets += [
            {"id": entry.id, "path": path_text([*folder.names, entry.name])}
            for entry in inside.entries
            if entry.is_folder and entry.name not in chosen
        ]
        return self._context.page(
            request,
            "files/selection.html",
            path="/files",
            action=action,
            folder=folder,
            crumbs=breadcrumbs(folder),
            items=arguments.items,
            targets=targets,
        )

    async def _report(
        self,
        request: WebRequest,
        arguments: Arguments,
        result: BatchResult,
        warning: NameWarning,
        ended: Sequence[str] = (),
    ) -> bytes:
        running = _running(result)
        failed = [(item, error) for item, error in result.failed if item.name not in running]
        if not request.wants_page:
            response: dict[str, Any] = {
                "done": len(result.done),
                "refused": [{"name": item.name, **describe_error(error)} for item, error in failed],
                "trash_ids": result.trash_ids,
                **warning.as_json,
            }
            if ended:
                response["ended"] = ended
            if running:
                response["running"] = running
            return json_response(request, response)
        if running and not failed:
            return see_other(request, "/file/transfers")
        if failed:
            text = " ".join(translate(sentence(error)) for _, error in result.failed[:20])
            raise WebError(
                409,
                tr(
                    "{done} done, {failed} failed: {reasons}",
                    done=Number(len(result.done)),
                    failed=Number(len(failed)),
                    reasons=text,
                ),
            )
        folder = await self._home(request).folder(arguments.folder)
        undo = urlencode([("trashed", each) for each in result.trash_ids[:_MAX_UNDONE]])
        return see_other(request, warning.added_to(url_of(folder.names) + (undo and f"?{undo}")))


def _running(result: BatchResult) -> list[str]:
    """Return the names of the items that are being copied or moved in the background."""
    return [item.name for item, error in result.failed if isinstance(error, StillRunning)]
