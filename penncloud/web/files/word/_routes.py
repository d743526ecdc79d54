"""The requests of the editor of Word files, which static/js/word/server.js sends."""

from __future__ import annotations

import re
from functools import partial
from typing import Any, Final

import msgspec

from penncloud.platform.i18n import tr
from penncloud.services.base.fair_queue import QueueFull
from penncloud.services.base.locks import Lock, TooManyLocks
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.documents.access import Document, User
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.shares.links import NoSuchLink
from penncloud.services.files.tree.entries import VISITOR, FilesError, NoSuchEntry, ReadOnly
from penncloud.services.files.word.locking import token_of
from penncloud.services.files.word.saving import Save, WouldLose
from penncloud.services.files.word.service import LockAction, Receipt
from penncloud.services.previews.renderer import RenderingFailed
from penncloud.services.word.protocol import MAX_FILE_BYTES
from penncloud.services.word.word_files import CannotOpen
from penncloud.web.core.application import FORM_BYTES, Application, json_response
from penncloud.web.core.body import MAX_WHOLE_BODIES, MAX_WHOLE_BODIES_PER_ACCOUNT, BodySlots
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.files._downloads import send_content
from penncloud.web.files._entries import url_of
from penncloud.web.files.documents import DOCUMENT_URL, confirm_login, open_document
from penncloud.web.files.word._page import new_document

_URL: Final = f"{DOCUMENT_URL}/word"
_ID: Final = re.compile(r"[0-9A-Za-z]{16,64}")
_ERRORS: Final = {
    NoSuchEntry: 404,
    NoSuchLink: 404,
    ReadOnly: 403,
    FilesError: 409,
    TooManyLocks: 409,
    CannotOpen: 422,
}


class _LockChange(msgspec.Struct):
    action: LockAction


class WordRoutes(Pages):
    def __init__(self, context: WebContext) -> None:
        super().__init__(context)
        self._word = context.cloud.feature(FilesFeature).word
        self._bodies = BodySlots(MAX_WHOLE_BODIES, MAX_WHOLE_BODIES_PER_ACCOUNT)

    def mount(self, app: Application) -> None:
        route = partial(app.route, access="public", guests=True, errors=_ERRORS)
        route(_URL)(self.state)
        route(f"{_URL}/lock", methods=["POST"])(self.change_lock)
        route(f"{_URL}/inspection")(self.inspection)
        route(f"{_URL}/content")(self.content)
        limit = min(MAX_FILE_BYTES, self._context.config.max_upload_bytes)
        route(f"{_URL}/content", methods=["POST"], streamed=True, max_body_bytes=limit)(self.save)

    async def state(self, request: WebRequest, document_id: str) -> bytes:
        """Return the file's name and ETag, whether the tab may edit, and who has the lock."""
        document = await self._open(request, document_id)
        tab_id = _id(request, "tab")
        lock = await self._word.holder(document, tab_id)
        file = document.file
        # The page outlives its token if the user logs in again in another tab.
        request.setHeader("x-csrf-token", request.csrf)
        is_user = isinstance(document.visitor, User)
        state = {
            "name": file.name,
            "folder": file.folder,
            "folder_url": url_of(document.folder.names) if is_user else "",
            "address": document.address.id,
            "etag": file.etag,
            "is_typed": file.is_typed,
            "can_edit": document.can_edit,
            "lock": lock and await self._describe_lock(lock, document, token_of(tab_id)),
        }
        return json_response(request, state)

    async def change_lock(self, request: WebRequest, document_id: str) -> bytes:
        document = await self._open(request, document_id)
        action = request.json(_LockChange).action
        await self._word.change_lock(document, _id(request, "tab"), action)
        return await self.state(request, document_id)

    async def inspection(self, request: WebRequest, document_id: str) -> bytes:
        """Describe the file's present content, with the HTML of its notices and comments."""
        document = await self._open(request, document_id)
        try:
            opened = await self._word.inspect(document, _client(request))
        except (QueueFull, RenderingFailed) as error:
            raise WebError(503, tr("The server is busy.")) from error
        await self._confirm(request, document_id)
        inspection = opened.inspection
        comments = self._context.part("files/word-comments.html", comments=inspection.comments)
        described = {
            "etag": document.file.etag,
            "digest": opened.digest,
            "notices": [each.sentence for each in inspection.notices],
            "read_only_reason": inspection.read_only_reason,
            "can_override": inspection.can_override,
            "comment_count": len(inspection.comments),
            "comments_html": str(comments),
        }
        return json_response(request, described)

    async def content(self, request: WebRequest, document_id: str) -> bytes | None:
        """Send the content with the ETag of an inspection. For an empty file, that is a new document."""
        document = await self._open(request, document_id)
        if request.query.text("etag", document.file.etag) != document.file.etag:
            raise WebError(412, tr("This file has been changed."))
        tree = self._word.readable_tree(document)
        request.rights.hold(partial(self._confirm, request, document_id))
        if document.file.size:
            await send_content(request, tree, document.file, view=False)
            return None
        request.setHeader("content-type", "application/octet-stream")
        return new_document()

    async def save(self, request: WebRequest, document_id: str) -> bytes:
        document = (await self._open(request, document_id)).require(Edit)
        tab_id, session_id, base = (_id(request, each) for each in ("tab", "session", "base"))
        sequence = request.query.integer("sequence", 1, 1, 2**53)
        deleted = request.query.integer("deleted", -1, 0, 2**53)
        client = _client(request)
        # The route is streamed so that the right is checked first, but it holds the whole body.
        if request.body.length is None or request.body.length > FORM_BYTES:
            self._bodies.acquire(client, request.body)
        try:
            await request.load()
            await confirm_login(self._cloud, request)
            save = Save(
                tab_id=tab_id,
                session_id=session_id,
                sequence=sequence,
                base=base,
                content=request.data,
                deleted_letters=None if deleted < 0 else deleted,
                restored_characters=request.query.integer("restored", 0, 0, 2**53),
                accepted_loss=request.query.text("accepted_loss", ""),
            )
            receipt = await self._word.save(document, save, client)
        except WouldLose as error:
            request.setResponseCode(409)
            return json_response(request, {"error": str(error), "loss_id": error.loss_id})
        finally:
            self._bodies.release(client, request.body)
        return json_response(request, _describe_receipt(document, receipt))

    async def _open(self, request: WebRequest, document_id: str) -> Document[Read]:
        return await open_document(self._cloud, request, document_id)

    async def _confirm(self, request: WebRequest, document_id: str) -> None:
        await confirm_login(self._cloud, request)
        await self._open(request, document_id)

    async def _describe_lock(
        self, lock: Lock, document: Document[Read], token: str
    ) -> dict[str, Any]:
        visitor, editing = document.visitor, lock.editing
        me = visitor.name if isinstance(visitor, User) else VISITOR
        waiting = editing.waiting if editing else None
        if editing:
            holder = "this" if lock.token == token else "tab"
            name = editing.name
        else:
            holder = "app"
            name = (await self._cloud.people.get(lock.user)).label if lock.user else ""
        return {
            "holder": holder,
            "name": name,
            "is_own": lock.user == me,
            "can_unlock": await self._word.may_unlock(document, lock),
            "waiting": waiting
            and {
                "name": waiting.name,
                "is_this": waiting.token == token,
                "is_own": waiting.user == me,
            },
        }


def _describe_receipt(document: Document[Edit], receipt: Receipt) -> dict[str, Any]:
    session, copy, address = receipt.session, receipt.copy, document.address
    # Visitors of public links see no versions.
    has_version = receipt.kept_version and isinstance(document.visitor, User)
    version_url = f"{address.url}?preview=1&version={receipt.kept_version}" if has_version else ""
    damage = session.damage
    return {
        "sequence": session.sequence,
        "digest": session.digest,
        "etag": receipt.etag,
        "outcome": session.outcome,
        "copy_url": Address(address.owner, copy.id).url if copy else "",
        "is_unchecked": session.is_unchecked,
        "damage": damage and {"id": damage.etag, "sentences": damage.sentences, "url": version_url},
    }


def _id(request: WebRequest, name: str) -> str:
    text = request.query.text(name)
    if not _ID.fullmatch(text):
        raise WebError(400, tr("Invalid request."))
    return text


def _client(request: WebRequest) -> str:
    return request.session.name if request.session else request.client_address
