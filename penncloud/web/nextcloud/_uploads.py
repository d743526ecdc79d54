"""Nextcloud's chunked upload protocol for large files.

1. MKCOL of `/remote.php/dav/uploads/USER/ID` starts an upload. Newer clients already send the header
   Destination, which tells whose quota applies.
2. PUT of `ID/NAME` adds chunks, also several at the same time. NAME is 1, 2, 3..., the position in the file,
   or the first and last position (`000-999`). PROPFIND lists the chunks, so that an interrupted upload can
   continue.
3. MOVE of `ID/.file` to the address of the new file puts the chunks together.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import aclosing
from functools import partial
from typing import Final, Unpack

from penncloud.services.files.home.partial_uploads import (
    ContinuedElsewhere,
    NoSuchUpload,
    Part,
    PartialUploads,
    UploadExists,
)
from penncloud.services.files.home.upload_rights import find_destination
from penncloud.services.files.tree.entries import AlreadyStored, Destination, Entry, NoSuchEntry
from penncloud.services.files.writing.uploads import FileOptions
from penncloud.web.core.application import ErrorStatuses
from penncloud.web.core.errors import WebError
from penncloud.web.core.forms import parse_number
from penncloud.web.core.request import WebRequest
from penncloud.web.dav.core.call import Call, respond, run
from penncloud.web.dav.core.changes import store
from penncloud.web.dav.core.server import WebDav
from penncloud.web.dav.files.metadata import Checksum
from penncloud.web.nextcloud._files import SyncedFiles
from penncloud.web.nextcloud._listing import add_route, folder, list_entries

_URL: Final = "/remote.php/dav/uploads/<user>/<upload_id>"
# The client waits while the chunks are read for their checksum.
_MAX_CHECKED_BYTES: Final = 1024**3
_CHUNK_NAME: Final = re.compile(r"([0-9]{1,32})(-[0-9]{1,32})?")
_ERRORS: Final[ErrorStatuses] = {
    NoSuchUpload: 404,
    AlreadyStored: 404,
    UploadExists: 405,
    ContinuedElsewhere: 409,
    **SyncedFiles.errors,
}


def mount_uploads(dav: WebDav[SyncedFiles]) -> None:
    route = partial(add_route, dav, _ERRORS)
    route(_URL, ["MKCOL"], _start)
    route(_URL, ["PROPFIND"], _list)
    route(_URL, ["DELETE"], _cancel)
    route(f"{_URL}/<chunk>", ["PUT"], _receive)
    route(f"{_URL}/<chunk>", ["DELETE"], _delete_chunk)
    route(f"{_URL}/.file", ["MOVE"], _finish)


async def _start(files: SyncedFiles, upload_id: str) -> bytes:
    size = _total_length(files.request)
    await _uploads(files).create(upload_id, size=size, destination=await _destination(files))
    return respond(files.request, 201)


async def _destination(files: SyncedFiles) -> Destination | None:
    """Return where the file will be stored, if the client has announced that."""
    try:
        path = files.root.destination(files.request)
    except WebError:
        return None  # Only the header of the final MOVE has to be valid.
    try:
        parent = await files.home.lookup(path[:-1])
    except NoSuchEntry:
        return None  # The client can create the folder later.
    return (
        await find_destination(files.home.places, parent.id, path[-1])
        if path and parent.is_folder
        else None
    )


async def _list(files: SyncedFiles, upload_id: str) -> None:
    uploads = _uploads(files)
    upload = await uploads.find(upload_id)
    chunks = map(_as_file, await uploads.parts(upload))
    await list_entries(files, folder(upload_id, upload.active), chunks)


async def _cancel(files: SyncedFiles, upload_id: str) -> bytes:
    await _uploads(files).cancel(upload_id)
    return respond(files.request, 204)


async def _receive(files: SyncedFiles, upload_id: str, chunk: str) -> bytes:
    body = files.request.body
    part = await _uploads(files).write_part(upload_id, _number(chunk), body.length or 0, name=chunk)
    try:
        async for piece in body:
            await part.write(piece)
        await part.finish()
    except BaseException:
        await part.abort()
        raise
    return respond(files.request, 201)


async def _delete_chunk(files: SyncedFiles, upload_id: str, chunk: str) -> bytes:
    await _uploads(files).delete_part(upload_id, _number(chunk))
    return respond(files.request, 204)


async def _finish(files: SyncedFiles, upload_id: str) -> bytes | None:
    """Assemble the chunks into the file at the URL in the `Destination` header."""
    uploads = _uploads(files)
    size = _total_length(files.request)
    checksum = Checksum(files.request.getHeader("oc-checksum"))

    async def join(folder_id: str, name: str, **options: Unpack[FileOptions]) -> Entry:
        try:
            upload = await uploads.find(upload_id)
            parts = await uploads.parts(upload)
            if not _is_complete(parts, upload.size if size is None else size):
                raise WebError(400, "Some chunks are missing.")
            if sum(part.blob.size for part in parts) <= _MAX_CHECKED_BYTES:
                await _check_checksum(files, checksum, parts)
            else:
                # Clients would take it for the checksum of what has arrived.
                options["checksum"] = ""
            return await uploads.finish(upload_id, folder_id, name, **options)
        except AlreadyStored as error:
            return error.entry

    async def finish(call: Call) -> bytes:
        await files.create_parents(call.path)
        return await store(call, partial(files.write_with, join, checksum))

    return await run(finish, files, files.root.destination(files.request))


async def _check_checksum(files: SyncedFiles, checksum: Checksum, parts: Sequence[Part]) -> None:
    """Raise WebError if the chunks don't match the checksum that the client sent."""
    if not checksum.text:
        return
    for part in parts:
        async with aclosing(files.home.read(_as_file(part))) as pieces:
            async for piece in pieces:
                checksum.update(piece)
    checksum.check()


def _uploads(files: SyncedFiles) -> PartialUploads:
    return files.cloud.files.partial_uploads(files.user)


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
