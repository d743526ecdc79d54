"""Uploads of large files in chunks.

1. MKCOL of `/remote.php/dav/uploads/USER/ID` starts an upload. Newer clients already send the header
   Destination, which tells whose quota applies.
2. PUT of `ID/NAME` adds chunks, also several at the same time. NAME is 1, 2, 3..., the position in the file,
   or the first and last position (`000-999`). PROPFIND lists the chunks, so that an interrupted upload can
   continue.
3. MOVE of `ID/.file` to the address of the new file puts the chunks together.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Sequence
from contextlib import aclosing
from typing import Any, Final
from urllib.parse import unquote

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.blobs import UploadExpired
from penncloud.services.files import (
    AlreadyStored,
    ContinuedElsewhere,
    Destination,
    Entry,
    FilesError,
    NoSuchEntry,
    NoSuchUpload,
    Part,
    ReadOnly,
    UploadExists,
)
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import parse_number
from penncloud.web.core.request import WebRequest
from penncloud.web.dav import Checksum, Root, Target, error_body
from penncloud.web.nextcloud._files import SyncedFiles
from penncloud.web.nextcloud._listing import folder, list_entries

_URL: Final = "/remote.php/dav/uploads/<user>/<upload_id>"
# The client waits while the chunks are read for their checksum.
_MAX_CHECKED_BYTES: Final = 1024**3
_CHUNK_NAME: Final = re.compile(r"([0-9]{1,32})(-[0-9]{1,32})?")


class ChunkedUploads:
    def __init__(self, context: WebContext, synced: SyncedFiles) -> None:
        self._context = context
        self._files = context.cloud.files
        self._synced = synced

    def mount(self, app: Application) -> None:
        def route(path: str, method: str, function: Callable[..., Awaitable[bytes | None]]) -> None:
            async def respond(request: WebRequest, user: str, **values: str) -> bytes | None:
                if not self._synced.is_own_name(request, user):
                    raise WebError(403, "These are uploads of another user.")
                try:
                    return await function(request, **values)
                except (FilesError, UploadExpired) as error:
                    raise _web_error(error) from error

            is_chunk = method == "PUT"
            app.route(
                _URL + path,
                methods=[method],
                access="program",
                streamed=is_chunk,
                max_body_bytes=self._context.config.max_upload_bytes if is_chunk else None,
                error_body=error_body,
            )(respond)

        route("", "MKCOL", self._start)
        route("", "PROPFIND", self._list)
        route("", "DELETE", self._cancel)
        route("/<chunk>", "PUT", self._receive)
        route("/<chunk>", "DELETE", self._delete_chunk)
        route("/.file", "MOVE", self._finish)

    async def _start(self, request: WebRequest, upload_id: str) -> bytes:
        size = _total_length(request)
        uploads = self._files.partial_uploads(request.login.name)
        await uploads.create(upload_id, size=size, destination=await self._destination(request))
        request.setResponseCode(201)
        return b""

    async def _destination(self, request: WebRequest) -> Destination | None:
        """Return where the file will be stored, if the client has announced that."""
        try:
            path = self._root(request).destination(request)
        except WebError:
            return None  # Only the header of the final MOVE has to be valid.
        home = self._files.home(request.login.name)
        try:
            parent = await home.lookup(path[:-1])
        except NoSuchEntry:
            return None  # The client can create the folder later.
        return await home.destination(parent.id, path[-1]) if path and parent.is_folder else None

    async def _list(self, request: WebRequest, upload_id: str) -> None:
        uploads = self._files.partial_uploads(request.login.name)
        upload = await uploads.find(upload_id)
        chunks = map(_as_file, await uploads.parts(upload))
        await list_entries(request, folder(upload_id, upload.active), chunks)

    async def _cancel(self, request: WebRequest, upload_id: str) -> bytes:
        await self._files.partial_uploads(request.login.name).cancel(upload_id)
        request.setResponseCode(204)
        return b""

    async def _receive(self, request: WebRequest, upload_id: str, chunk: str) -> bytes:
        uploads = self._files.partial_uploads(request.login.name)
        part = await uploads.write_part(
            upload_id, _number(chunk), request.body.length or 0, name=chunk
        )
        is_finished = False
        try:
            async for piece in request.body:
                await part.write(piece)
            await part.finish()
            is_finished = True
        finally:
            if not is_finished:
                await part.abort()
        request.setResponseCode(201)
        return b""

    async def _delete_chunk(self, request: WebRequest, upload_id: str, chunk: str) -> bytes:
        uploads = self._files.partial_uploads(request.login.name)
        await uploads.delete_part(upload_id, _number(chunk))
        request.setResponseCode(204)
        return b""

    async def _finish(self, request: WebRequest, upload_id: str) -> bytes | None:
        """Create the file at the address in the header Destination."""
        uploads = self._files.partial_uploads(request.login.name)
        size = _total_length(request)

        async def join(target: Target, **options: Any) -> Entry:
            try:
                upload = await uploads.find(upload_id)
                parts = await uploads.parts(upload)
                if not _is_complete(parts, upload.size if size is None else size):
                    raise WebError(400, "Some chunks are missing.")
                await self._check_checksum(request, parts)
                return await uploads.finish(upload_id, target.folder.id, target.name, **options)
            except AlreadyStored as error:
                return error.entry
            except (ContinuedElsewhere, NoSuchUpload) as error:
                raise _web_error(error) from error

        root = self._root(request)
        destination = root.destination(request)
        return await self._synced.call(
            request, root, destination, lambda call: self._synced.store(call, join)
        )

    async def _check_checksum(self, request: WebRequest, parts: Sequence[Part]) -> None:
        """Raise WebError if the chunks have another checksum than the client has sent."""
        checksum = Checksum(request)
        if not checksum.text or sum(part.blob.size for part in parts) > _MAX_CHECKED_BYTES:
            return
        home = self._files.home(request.login.name)
        for part in parts:
            async with aclosing(home.read(_as_file(part))) as pieces:
                async for piece in pieces:
                    checksum.update(piece)
        checksum.check()

    def _root(self, request: WebRequest) -> Root:
        """Return the user's root, with the name spelled as in the address of the upload."""
        user = unquote(request.path.split(b"/")[4].decode(errors="replace"))
        return self._synced.root(request, "/remote.php/dav/files/<user>", user)


def _number(chunk: str) -> int:
    match = _CHUNK_NAME.fullmatch(chunk)
    if match is None:
        raise WebError(400, "The name of a chunk must be a number, or a range such as 0-999.")
    return int(match[1])


def _as_file(part: Part) -> Entry:
    name = part.name if "-" in part.name else f"{part.number:05}"
    return Entry("", name, "file", part.stored, size=part.blob.size, blob=part.blob)


def _is_complete(parts: Sequence[Part], size: int | None) -> bool:
    """Return whether the chunks have the announced size, and those with ranges leave no gap."""
    position = 0
    for part in parts:
        # The end of a range is not checked: some clients include it and others do not.
        if "-" in part.name and part.number != position:
            return False
        position += part.blob.size
    # Without any chunk, the client has probably ignored their refusals.
    return bool(parts) if size is None else size == position


def _total_length(request: WebRequest) -> int | None:
    """Return the size of the complete file, if the client has sent it."""
    return parse_number(request.getHeader("oc-total-length") or "")


def _web_error(error: PennCloudError) -> WebError:
    match error:
        case NoSuchUpload() | AlreadyStored():
            return WebError(404, sentence(NoSuchUpload()))
        case ReadOnly():
            return WebError(403, sentence(error))
        case UploadExists():
            return WebError(405, sentence(error))
        case ContinuedElsewhere() | UploadExpired():
            return WebError(409, sentence(error))
    return WebError(400, sentence(error))
