"""Resumable uploads with the protocol tus 1.0 (https://tus.io/protocols/resumable-upload).

    POST    /files/tus       create an upload, optionally with its first data
    HEAD    /files/tus/ID    ask how much is stored
    PATCH   /files/tus/ID    append data
    DELETE  /files/tus/ID    cancel the upload

When all data are stored, the file appears in its folder. The client can set these metadata:

    filename    name of the file, required
    folder      id of the folder; without it, `path` is used
    path        path of the folder; the default is the root
    replace     version of the existing file to overwrite
    modified    when the file was changed, in Unix seconds

If the name is taken by another version, or `replace` is missing, a number is added to the name.

A user's folder named "tus" has the same URLs. Requests for it have no `Tus-Resumable` header.
"""

from __future__ import annotations

from base64 import b64decode
from typing import Final

from twisted.web.http import datetimeToString

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Number, tr
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.partial_uploads import EXPIRE_S, PartialUpload, PartialUploads
from penncloud.services.files.home.upload_rights import find_destination
from penncloud.services.files.tree.entries import AlreadyStored, Changed, NameTaken, clean_name
from penncloud.services.files.writing.locked_files import FileLocked
from penncloud.services.files.writing.uploads import NewFile
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.core.forms import Form, parse_number
from penncloud.web.core.request import WebRequest
from penncloud.web.files._arguments import folder_at
from penncloud.web.files._entries import FilePages
from penncloud.web.files._folders import FolderPages
from penncloud.web.files._uploads import in_background, modified_time

_VERSION: Final = "1.0.0"
_EXTENSIONS: Final = "creation,creation-with-upload,expiration,termination"
_CONTENT_TYPE: Final = "application/offset+octet-stream"


class Tus(FilePages):
    """Implements the tus upload protocol at `/files/tus` and `/files/tus/ID`."""

    def __init__(self, context: WebContext, folders: FolderPages) -> None:
        super().__init__(context)
        self._folders = folders
        self._max_upload_bytes = context.config.max_upload_bytes

    def options(self, request: WebRequest) -> bytes:
        """Return which parts of the protocol are supported."""
        request.setHeader("tus-resumable", _VERSION)
        request.setHeader("tus-version", _VERSION)
        request.setHeader("tus-extension", _EXTENSIONS)
        request.setHeader("tus-max-size", str(self._max_upload_bytes))
        request.setResponseCode(204)
        return b""

    async def create(self, request: WebRequest) -> bytes:
        _check_version(request)
        size = _number(request, "upload-length")
        if size > self._max_upload_bytes:
            raise WebError(
                413,
                tr(
                    "The maximum is {limit} bytes.",
                    limit=Number(self._max_upload_bytes, has_commas=True),
                ),
            )
        uploads = self._uploads(request)
        metadata = request.getHeader("upload-metadata") or ""
        home = self._home(request)
        file = await _new_file(home, metadata)
        destination = await find_destination(
            home.places, file.folder_id, file.name if file.replace else ""
        )
        upload = await uploads.create(size=size, metadata=metadata, destination=destination)
        has_data = request.getHeader("content-type") == _CONTENT_TYPE
        try:
            if has_data or size == 0:
                await self._receive(request, upload, 0)
        except BaseException:
            # The client does not know the URL of the upload, so it cannot continue.
            in_background(uploads.cancel(upload.id))
            raise
        request.setResponseCode(201)
        request.setHeader("location", f"/files/tus/{upload.id}")
        return b""

    async def status(self, request: WebRequest, upload_id: str) -> bytes | None:
        if request.getHeader("tus-resumable") is None:
            return await self._folders.path(request, f"tus/{upload_id}")
        _check_version(request)
        uploads = self._uploads(request)
        try:
            upload = await uploads.find(upload_id)
            offset = await uploads.offset(upload)
            if offset == upload.size:
                # The server failed before it could create the file.
                await self._create_file(request, upload)
            length = upload.size or 0
            request.setHeader("upload-metadata", upload.metadata)
        except AlreadyStored as error:
            offset = length = error.entry.size
        except PennCloudError as error:
            if error.retryable:
                # After other errors, clients start again from the beginning.
                raise WebError(423, tr("The upload is temporarily unavailable.")) from error
            raise
        request.setHeader("upload-offset", str(offset))
        request.setHeader("upload-length", str(length))
        return b""

    async def append(self, request: WebRequest, upload_id: str) -> bytes:
        _check_version(request)
        # For clients that cannot send PATCH.
        if request.method == b"POST" and request.getHeader("x-http-method-override") != "PATCH":
            raise WebError(405, tr("This URL does not support that method."), {"allow": "PATCH"})
        if request.getHeader("content-type") != _CONTENT_TYPE:
            raise WebError(415, tr("The content type must be {type}.", type=_CONTENT_TYPE))
        offset = _number(request, "upload-offset")
        try:
            await self._receive(request, await self._uploads(request).find(upload_id), offset)
        except AlreadyStored as error:
            if offset != error.entry.size:
                raise
            request.setHeader("upload-offset", str(offset))
        request.setResponseCode(204)
        return b""

    async def cancel(self, request: WebRequest, upload_id: str) -> bytes:
        _check_version(request)
        await self._uploads(request).cancel(upload_id)
        request.setResponseCode(204)
        return b""

    async def _receive(self, request: WebRequest, upload: PartialUpload, offset: int) -> None:
        """Append the body of a request, and create the file if it is complete."""
        appender = await self._uploads(request).append(upload.id, offset)
        try:
            try:
                async for piece in request.body:
                    await appender.write(piece)
            finally:
                # After a lost connection, the client continues after this data.
                await appender.finish()
        except BaseException:
            in_background(appender.abort())
            raise
        if appender.offset == upload.size:
            await self._create_file(request, upload)
        request.setHeader("upload-offset", str(appender.offset))
        request.setHeader("upload-expires", datetimeToString(appender.upload.active + EXPIRE_S))

    async def _create_file(self, request: WebRequest, upload: PartialUpload) -> None:
        uploads = self._uploads(request)
        file = await _new_file(self._home(request), upload.metadata)
        place = upload.id, file.folder_id, file.name
        if file.replace is not None:
            try:
                await uploads.finish(*place, replace=file.replace, modified=file.modified)
                return
            except NameTaken, Changed, FileLocked:
                pass  # The file has been changed or locked during the upload, so both are kept.
        await uploads.finish(*place, keep_both=True, modified=file.modified)

    def _uploads(self, request: WebRequest) -> PartialUploads:
        return self._cloud.files.partial_uploads(request.login.name)


async def _new_file(home: Home, header: str) -> NewFile:
    """Parse the `Upload-Metadata` header into the file to create. Raises WebError, NoSuchEntry, BadName."""
    pairs = [pair.split() for pair in header.split(",") if pair.strip()]
    try:
        metadata = Form(
            {name: [b64decode("".join(value), validate=True).decode()] for name, *value in pairs}
        )
    except ValueError as error:
        raise WebError(400, tr("The Upload-Metadata header is invalid.")) from error
    name = clean_name(metadata.text("filename", ""))
    if folder_id := metadata.text("folder", ""):
        await home.folder(folder_id)
    else:
        folder_id = await folder_at(home, metadata.text("path", ""))
    return NewFile(
        folder_id,
        name,
        replace=metadata.integer("replace", 0, 0, 2**63 - 1) or None,
        modified=modified_time(metadata),
    )


def _check_version(request: WebRequest) -> None:
    request.setHeader("tus-resumable", _VERSION)
    if request.getHeader("tus-resumable") != _VERSION:
        headers = {"tus-version": _VERSION}
        raise WebError(
            412,
            tr("Only version {version} of the tus protocol is supported.", version=_VERSION),
            headers,
        )


def _number(request: WebRequest, header: str) -> int:
    number = parse_number(request.getHeader(header) or "")
    if number is None:
        raise WebError(400, tr("The {header} header must be a number.", header=header.title()))
    return number
