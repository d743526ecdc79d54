"""Files in messages: uploads, downloads, previews and the viewer, for pages and in the API.

Every request checks the access to the channel. Browsers may keep a response, but have to ask before each use.
"""

from __future__ import annotations

from collections.abc import AsyncIterable
from contextlib import aclosing
from functools import partial
from typing import Annotated, Any, Final
from urllib.parse import quote

import msgspec
from msgspec import Meta

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Size, tr
from penncloud.services.base.blobs import UploadExpired
from penncloud.services.base.rights import NotAllowed, Read
from penncloud.services.chat.access import Access, open_channel
from penncloud.services.chat.model import Attachment, NoSuchChannel
from penncloud.services.chat.posting.attachments import (
    MAX_ATTACHMENT_BYTES,
    AttachmentTooLarge,
    NoSuchAttachment,
    StoredFile,
)
from penncloud.services.files.contents.pictures import Pictures, picture_size
from penncloud.services.files.home.latest import with_edits
from penncloud.services.files.tree.entries import Entry, FilesError
from penncloud.services.files.tree.reading import Contents
from penncloud.web.chat._pages import NO_SUCH_CHANNEL, NOT_ALLOWED, ChatPages
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.application import Application, ErrorStatuses, json_response
from penncloud.web.core.conditions import is_cached
from penncloud.web.core.context import WebContext
from penncloud.web.core.endpoints import FileBody, FileResponse, Refusal
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.files import (
    ViewedContent,
    has_thumbnail,
    icon,
    picture_response,
    send_content,
    viewer_page,
)

api = Endpoints("chat")

_ERRORS: Final[ErrorStatuses] = {
    NoSuchChannel: 404,
    NoSuchAttachment: 404,
    NotAllowed: 403,
    AttachmentTooLarge: 413,
    UploadExpired: 409,
}
_NO_SUCH_ATTACHMENT: Final = Refusal(404, "no_such_attachment", NoSuchAttachment)
_REVALIDATE: Final = "private, no-cache"
# The box into which previews fit, in CSS pixels.
_MAX_WIDTH: Final = 400
_MAX_HEIGHT: Final = 300
# Up to this size, a GIF file is its own preview, so that it moves.
_MAX_ANIMATION_BYTES: Final = 5_000_000
# The service refuses larger files with a better message than the server would.
_MAX_BODY_BYTES: Final = 2**40


class ChatAttachment(msgspec.Struct):
    """A file in a message. `size` is in bytes."""

    id: str
    name: str
    size: int


class _CloudFile(msgspec.Struct, forbid_unknown_fields=True):
    path: str  # FOLDER_ID/NAME


def public_attachment(attachment: Attachment) -> ChatAttachment:
    return ChatAttachment(attachment.id, attachment.name, attachment.size)


def _describe(attachment: Attachment, channel_id: str) -> dict[str, Any]:
    """Return an attachment's name, size, icon and URLs, for templates and scripts."""
    name, size = attachment.name, attachment.size
    url = f"/chat/c/{channel_id}/attachments/{attachment.id}/{quote(name, safe='')}"
    is_animation = name.lower().endswith(".gif") and size <= _MAX_ANIMATION_BYTES
    preview = f"{url}?view=1" if is_animation else f"{url}?inline=1"
    scale = min(1, _MAX_WIDTH / (attachment.width or 1), _MAX_HEIGHT / (attachment.height or 1))
    return {
        "id": attachment.id,
        "name": name,
        "size": size,
        "size_text": str(Size(size)),
        "icon": icon(name, is_folder=False),
        "url": url,
        "view": f"{url}?view=1",
        "picture": f"{url}?picture=1",
        "inline": preview if attachment.width else "",
        "width": max(1, round(attachment.width * scale)),
        "height": max(1, round(attachment.height * scale)),
    }


def _entry(file: StoredFile) -> Entry:
    blob = file.blob
    return Entry(
        id=blob.id,
        name=file.attachment.name,
        kind="file",
        modified=file.uploaded,
        size=blob.size,
        blob=blob,
    )


def _contents(context: WebContext) -> Contents:
    return Contents(context.cloud.chat.attachments.blobs, context.environment)


async def _store(
    context: WebContext,
    access: Access[Read],
    name: str,
    content: AsyncIterable[bytes],
    size_bytes: int,
) -> Attachment:
    """Store a file, and make its preview now, so that messages can reserve the space for it."""
    attachments = context.cloud.chat.attachments
    file = await attachments.upload(access, name, content, size_bytes)
    if not has_thumbnail(entry := _entry(file)):
        return file.attachment
    pictures = Pictures(context.table, context.renderer)
    try:
        picture = await pictures.get(access.user, _contents(context), entry, "inline")
    except PennCloudError:
        return file.attachment  # It is shown like any other file.
    return (await attachments.set_preview(access, entry.id, *picture_size(picture))).attachment


async def _send(
    context: WebContext, access: Access[Read], entry: Entry, request: WebRequest, *, view: bool
) -> None:
    request.rights.hold(partial(open_channel, context.table, access.user, access.channel.id))
    await send_content(request, _contents(context), entry, view)


class _AttachmentRoutes(ChatPages):
    async def upload(self, request: WebRequest, name: str) -> bytes:
        """Store the body as a file with the `name` in the query."""
        access, body = await self._open(request, name), request.body
        file_name = request.query.text("name")
        attachment = await _store(self._context, access, file_name, body, body.length or 0)
        return json_response(request, _describe(attachment, access.channel.id))

    async def copy(self, request: WebRequest, name: str) -> bytes:
        """Store a copy of one of the user's files, so that the message does not change with it."""
        access = await self._open(request, name)
        folder_id, _, file_name = request.json(_CloudFile).path.partition("/")
        home = self._cloud.files.home(access.user)
        try:
            entry = await home.find(folder_id, file_name)
            entry = entry and await with_edits(home, entry)
        except FilesError:
            entry = None
        if entry is None or entry.is_folder:
            raise WebError(404, tr("This file is not in Files any more."))
        if not entry.can_download:
            raise WebError(
                403, tr("This file is shared with you without permission to download it.")
            )
        async with aclosing(home.read(entry)) as content:
            attachment = await _store(self._context, access, entry.name, content, entry.size)
        return json_response(request, _describe(attachment, access.channel.id))

    async def discard(self, request: WebRequest, name: str, id: str) -> bytes:
        await self._cloud.chat.attachments.discard(await self._open(request, name), id)
        return json_response(request, {})

    async def show(self, request: WebRequest, name: str, id: str, **_: str) -> bytes | None:
        """Respond with a file, or with the `preview`, `inline` or `picture` that the query asks for."""
        access, query = await self._open(request, name), request.query
        file = await self._cloud.chat.attachments.find(access, id)
        context, contents, entry = self._context, _contents(self._context), _entry(file)
        if query.text("preview", ""):
            described = _describe(file.attachment, access.channel.id)
            content = ViewedContent.of(context.table, contents, entry)
            request.rights.hold(
                partial(open_channel, context.table, access.user, access.channel.id)
            )
            return await viewer_page(context, request, described, access.channel.url(), content)
        if not (query.text("inline", "") or query.text("picture", "")):
            await _send(context, access, entry, request, view=bool(query.text("view", "")))
            return None
        request.setHeader("etag", f'"{entry.etag}"')
        if is_cached(request, entry):
            request.setHeader("cache-control", _REVALIDATE)
            request.setResponseCode(304)
            return b""
        kind: Final = "inline" if query.text("inline", "") else "picture"
        return await picture_response(
            context, request, contents, entry, kind, cache_control=_REVALIDATE
        )


@api.route(
    "POST",
    "/chat/channels/{name}/attachments",
    NO_SUCH_CHANNEL,
    NOT_ALLOWED,
    Refusal(409, "upload_expired", UploadExpired),
    status=201,
    max_body_bytes=lambda _: MAX_ATTACHMENT_BYTES,
)
async def upload_chat_attachment(
    call: Call,
    name: str,
    file: FileBody,
    *,
    filename: Annotated[str, Meta(min_length=1, max_length=255)],
) -> ChatAttachment:
    """Upload a file. Name its `id` in the `attachments` of a message within a week."""
    access = await call.cloud.chat.channels.open(call.user, name)
    return public_attachment(await _store(call.context, access, filename, file.pieces, file.size))


@api.route("GET", "/chat/channels/{name}/attachments/{id}", NO_SUCH_CHANNEL, _NO_SUCH_ATTACHMENT)
async def download_chat_attachment(call: Call, name: str, id: str) -> FileResponse:
    """Download a message's attachment, or a part of it with the `Range` header."""
    access = await call.cloud.chat.channels.open(call.user, name)
    entry = _entry(await call.cloud.chat.attachments.find(access, id))
    return FileResponse(partial(_send, call.context, access, entry, view=False))


def mount(app: Application, context: WebContext) -> None:
    context.templates.filters["chat_attachment"] = _describe
    api.mount(app, context)
    routes, route = _AttachmentRoutes(context), partial(app.route, errors=_ERRORS, guests=True)
    url = "/chat/c/<name>/attachments"
    route(url, methods=["POST"], streamed=True, max_body_bytes=_MAX_BODY_BYTES)(routes.upload)
    route(f"{url}/copy", methods=["POST"])(routes.copy)
    route(f"{url}/<id>", methods=["DELETE"])(routes.discard)
    route(f"{url}/<id>/<file_name>")(routes.show)
