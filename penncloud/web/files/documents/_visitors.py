"""For whom a request opens a document. A guest's requests have `link=TOKEN&guest=NAME` in their query."""

from __future__ import annotations

from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.base.rights import Read
from penncloud.services.cloud import Cloud
from penncloud.services.files.documents.access import Document, Guest, User
from penncloud.services.identity.profiles import BadProfile, check_full_name
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest
from penncloud.web.files._link_cookies import is_unlocked

# The routes below it have `access="public"`.
DOCUMENT_URL: Final = "/file/document/<document_id>"


async def open_document(cloud: Cloud, request: WebRequest, document_id: str) -> Document[Read]:
    """Raises WebError, FilesError."""
    if token := request.query.text("link", ""):
        return await cloud.documents.open(await _guest(cloud, request, token), document_id)
    session = request.session
    # A page names its user, because somebody else may have logged in since it was opened.
    if session is None or request.query.text("user", session.name) != session.name:
        raise WebError(401, tr("You are logged out. Log in again in another tab to go on."))
    return await cloud.documents.open(User(session.name), document_id)


async def _guest(cloud: Cloud, request: WebRequest, token: str) -> Guest:
    link = (await cloud.files.open_link(token)).link
    if not await is_unlocked(cloud, request, link):
        raise WebError(403, tr("Reload the page, and enter the password of the link."))
    try:
        return Guest(token, link.password_hash, check_full_name(request.query.text("guest", "")))
    except BadProfile as error:
        raise WebError(422, sentence(error)) from error
