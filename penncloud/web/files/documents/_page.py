"""Opens a document for a user or a guest: for the page of the editor, and for its later requests.

A guest's requests have `link=TOKEN&guest=NAME` in their query.
"""

from __future__ import annotations

from typing import Any, Final

from penncloud.platform.i18n import Size, tr
from penncloud.services.base.rights import Read
from penncloud.services.cloud import Cloud
from penncloud.services.files.contents.text_formats import NotEditable
from penncloud.services.files.documents.access import Document, Guest, User
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.home.notes import MAX_NOTE_BYTES
from penncloud.services.files.shares.links import OpenLink
from penncloud.services.files.tree.document_marks import is_markdown
from penncloud.services.files.tree.entries import Entry
from penncloud.services.formats.readings import Reading
from penncloud.services.identity.profiles import BadProfile, check_full_name
from penncloud.services.sheets.model import Kind
from penncloud.services.sheets.spreadsheets import kind_of
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.links import is_unlocked
from penncloud.web.core.request import WebRequest
from penncloud.web.core.security import CONTENT_SECURITY_POLICY
from penncloud.web.files._entries import url_of

# The routes below it have `access="public"`.
DOCUMENT_URL: Final = "/file/document/<document_id>"


async def open_document(cloud: Cloud, request: WebRequest, document_id: str) -> Document[Read]:
    """Open a document for the logged-in user or a public link's visitor. Raises WebError, FilesError."""
    return await cloud.documents.open(await visitor_of(cloud, request), document_id)


async def visitor_of(cloud: Cloud, request: WebRequest) -> User | Guest:
    """Return the logged-in user, or the visitor of the link that a request names. Raises WebError."""
    if token := request.query.text("link", ""):
        return await _guest(cloud, request, token)
    session = request.session
    # A page names its user, because somebody else may have logged in since it was opened.
    if session is None or request.query.text("user", session.name) != session.name:
        raise WebError(401, tr("You are logged out. Log in again in another tab to continue."))
    return User(session.name)


async def confirm_login(cloud: Cloud, request: WebRequest) -> None:
    """Raise WebError if the session has ended. Public routes don't check that by themselves."""
    session = None if request.query.text("link", "") else request.session
    if session and not await cloud.sessions.exists(session):
        raise WebError(401, tr("Please log in."))


async def _guest(cloud: Cloud, request: WebRequest, token: str) -> Guest:
    link = (await cloud.files.open_link(token)).link
    if not await is_unlocked(cloud, request, link):
        raise WebError(403, tr("Reload the page, and enter the password for the link."))
    try:
        return Guest(token, link.password_hash, check_full_name(request.query.text("guest", "")))
    except BadProfile as error:
        raise WebError(422, sentence(error)) from error


async def _open_file(
    cloud: Cloud, visitor: User | Guest, address: Address, sheet_kind: Kind | None
) -> Document[Read]:
    if sheet_kind is None:
        return await cloud.documents.open_file(visitor, address)
    if not cloud.parts.is_on("spreadsheets"):
        raise NotEditable(tr("spreadsheets are turned off"))
    return await cloud.feature(FilesFeature).sheets.open_file(visitor, address)


async def user_editor(
    context: WebContext,
    request: WebRequest,
    address: Address,
    sheet_kind: Kind | None = None,
) -> bytes:
    """Render the document editor for a logged-in user. Raises FilesError.

    With `sheet_kind`, the page has a spreadsheet grid.
    """
    document = await _open_file(context.cloud, User(request.login.name), address, sheet_kind)
    return await _page(
        context,
        request,
        document,
        sheet_kind,
        token="",
        file_url=address.url,
        close_url=url_of(document.folder.names),
    )


async def guest_editor(
    context: WebContext, request: WebRequest, opened: OpenLink[Read], file: Entry, close_url: str
) -> bytes:
    """Render the editor for a public link's file, after its password was checked. Raises FilesError."""
    guest = Guest(opened.link.token, opened.link.password_hash)
    # `?edit=1` opens a CSV file as a text.
    sheet_kind = None if request.query.text("edit", "") else kind_of(file.name)
    try:
        document = await _open_file(
            context.cloud, guest, Address(opened.owner, file.id), sheet_kind
        )
    except NotEditable as error:
        raise WebError(409, sentence(error)) from error
    return await _page(
        context,
        request,
        document,
        sheet_kind,
        token=guest.token,
        file_url="",
        close_url=close_url,
    )


async def _readings(
    cloud: Cloud, document: Document[Read], sheet_kind: Kind | None
) -> list[Reading]:
    if sheet_kind is None:
        return await cloud.documents.readings(document)
    return (
        await cloud.feature(FilesFeature).sheets.readings(document) if sheet_kind == "csv" else []
    )


async def _page(
    context: WebContext,
    request: WebRequest,
    document: Document[Read],
    sheet_kind: Kind | None,
    **values: Any,
) -> bytes:
    # CodeMirror adds its styles at run time.
    nonce = context.environment.entropy(16).hex()
    # The grid also needs those of pasted tables, which have no nonce.
    styles = "'unsafe-inline'" if sheet_kind else f"'nonce-{nonce}'"
    policy = CONTENT_SECURITY_POLICY.replace("style-src 'self'", f"style-src 'self' {styles}")
    request.setHeader("content-security-policy", policy)
    return context.page(
        request,
        "files/sheet.html" if sheet_kind else "files/document.html",
        sheet_kind=sheet_kind,
        path="/files",
        document=document,
        can_edit=document.can_edit,
        is_markdown=is_markdown(document.file.name),
        readings=await _readings(context.cloud, document, sheet_kind),
        falls_back_to_viewer=bool(request.query.text("open", "")),
        nonce=nonce,
        max_bytes=MAX_NOTE_BYTES,
        limit=Size(MAX_NOTE_BYTES),
        **values,
    )
