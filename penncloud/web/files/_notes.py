"""Opens text files in an editor, and provides their JSON API endpoints.

The plain editor has a Save button. It is the fallback for networks that block the WebSocket of the
collaborative editor (`documents`).
"""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import suppress
from typing import Annotated, Final
from urllib.parse import urlencode

import msgspec
from msgspec import Meta

from penncloud.platform.i18n import Size, tr
from penncloud.services.files.contents.text_formats import NotEditable, NotInCharset, StoredText
from penncloud.services.files.home.addresses import addresses_of, parse_address
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.notes import MAX_NOTE_BYTES, Notes, Outcome
from penncloud.services.files.tree.entries import (
    Denied,
    FilesError,
    Folder,
    NoSuchEntry,
    ReadOnly,
    clean_name,
    if_exists,
)
from penncloud.services.formats.readings import chosen_codec
from penncloud.services.previews.renderer import CannotRender
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.application import Application, json_response, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.encodings import UNKNOWN_ENCODING, Encoding
from penncloud.web.core.endpoints import Body, Refusal
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest
from penncloud.web.files._api import NO_SUCH_FILE
from penncloud.web.files._entries import FilePages, name_warning, url_of, with_error_responses
from penncloud.web.files.documents import user_editor

api = Endpoints("files")

# In JSON, a byte of a file can take six.
_MAX_BODY_BYTES: Final = 6 * MAX_NOTE_BYTES + 100_000
_FORMATTED: Final = (".md", ".markdown", ".csv", ".tsv")
_REFUSALS: Final = (NO_SUCH_FILE, Refusal(409, "not_editable", NotEditable))
_Path = Annotated[str, Meta(min_length=1, max_length=10_000, examples=["/notes.md"])]


def edit_url(folder_id: str, name: str) -> str:
    return f"/file/edit?{urlencode({'folder': folder_id, 'name': name})}"


class _Edit(msgspec.Struct):
    folder: str
    name: str
    text: str = ""
    etag: str = ""
    as_utf8: bool = False


class Editor(FilePages):
    """Handles `/file/note` and `/file/edit`, which open text files for editing."""

    def _notes(self, request: WebRequest, home: Home) -> Notes:
        return Notes(self._context.environment, home, request.login.name)

    async def create(self, request: WebRequest) -> bytes:
        edit = request.json(_Edit)
        entry = await self._notes(request, self._home(request)).create(edit.folder, edit.name)
        warning = await name_warning(self._home(request), [entry])
        return json_response(request, {"edit": edit_url(edit.folder, entry.name)} | warning.as_json)

    async def page(self, request: WebRequest) -> bytes:
        home = self._home(request)
        if address := parse_address(request.query.text("id", ""), self._cloud.renamed):
            found = await if_exists(home.find_address(address))
            if found is None:
                return see_other(request, address.url)  # There, the user can ask for access.
            folder, name = found[0], found[1].name
        else:
            folder = await home.folder(request.query.text("folder"))
            name = clean_name(request.query.text("name"))
        if not request.query.text("plain", "") and (file := await home.find(folder.id, name)):
            # The plain editor tells why a file cannot be edited. It also takes files that have no node yet.
            with suppress(NotEditable, NoSuchEntry):
                (address,) = await addresses_of(home.places, [file])
                return await user_editor(self._context, request, address)
        return await self._plain_page(request, home, folder, name)

    async def _plain_page(
        self, request: WebRequest, home: Home, folder: Folder, name: str
    ) -> bytes:
        # The browser may still have unsaved text of a file that somebody has deleted.
        note = await if_exists(self._notes(request, home).open(folder.id, name))
        chosen = request.query.text("charset", "")
        stored = note.content if note else StoredText()
        content, readings = await self._context.environment.run_in_thread(stored.read_as, chosen)
        return self._context.page(
            request,
            "files/editor.html",
            path="/files",
            folder=folder,
            folder_url=url_of(folder.names),
            name=name,
            etag=note.entry.etag if note else "",
            content=content,
            readings=readings,
            # The choice is not stored, so the next reader would get the guess again.
            converts=bool(chosen and readings),
            own_page=f"{edit_url(folder.id, name)}&plain=1",
            can_edit=note.entry.can_change
            if note
            else (await home.places.place(folder.id)).can_edit,
            has_preview=name.lower().endswith(_FORMATTED),
            limit=Size(MAX_NOTE_BYTES),
        )

    async def save(self, request: WebRequest) -> bytes:
        edit, home = request.json(_Edit), self._home(request)
        folder = await home.folder(edit.folder)
        try:
            saved = await self._notes(request, home).save(
                folder.id, edit.name, edit.text, edit.etag, as_utf8=edit.as_utf8
            )
        except NotInCharset as error:
            raise WebError(422, sentence(error)) from error
        answer = {
            "outcome": saved.outcome,
            "name": saved.entry.name,
            "etag": saved.entry.etag,
            "edit": edit_url(folder.id, saved.entry.name),
            "original": f"{url_of((*folder.names, edit.name))}?preview=1",
        }
        return json_response(request, answer)

    async def preview(self, request: WebRequest) -> bytes:
        """Render unsaved text as the viewer would show it."""
        edit = request.json(_Edit)
        folder = await self._home(request).folder(edit.folder)

        async def content() -> AsyncGenerator[bytes]:
            yield edit.text.encode("utf-8-sig")[:MAX_NOTE_BYTES]

        url = url_of((*folder.names, edit.name[-255:]))
        try:
            html = await self._context.renderer.render(request.login.name, "text", url, content())
        except CannotRender as error:
            raise WebError(422, tr("There is no preview: {reason}.", reason=error)) from error
        return json_response(request, {"html": html.decode()})


class TextFile(msgspec.Struct):
    """A text file.

    Lines of `text` end with a line feed, whatever the file uses. `etag` identifies this content.
    """

    text: str
    etag: str
    charset: str
    can_edit: bool


class NewText(Body, frozen=True):
    """The text to save.

    `etag` is the ETag of the version that was edited, or empty for a new file. `as_utf8` converts the file to
    UTF-8.
    """

    path: _Path
    text: str
    etag: str = ""
    as_utf8: bool = False
    encoding: Encoding = ""


class SavedText(msgspec.Struct):
    """The file in which the text was saved.

    After a `conflict` with another save, it is a copy beside the original.
    """

    outcome: Outcome
    path: str
    etag: str


@api.route("GET", "/text", *_REFUSALS, Refusal(403, "not_allowed", Denied), UNKNOWN_ENCODING)
async def get_text(call: Call, path: _Path, encoding: Encoding = "") -> TextFile:
    """Return the text of a file. If its share hides downloads, you need the right to change it."""
    notes = _notes_of(call)
    note = await notes.open(*await notes.locate(path), chosen_codec(encoding))
    entry, content = note.entry, note.content
    if not entry.can_download and not entry.can_change:
        raise Denied("download")
    return TextFile(content.text, entry.etag, content.charset, entry.can_change)


@api.route(
    "PUT",
    "/text",
    *_REFUSALS,
    Refusal(403, "read_only", ReadOnly),
    Refusal(409, "not_in_charset", NotInCharset),
    Refusal(409, "cannot_save", FilesError),
    UNKNOWN_ENCODING,
    max_body_bytes=lambda _: _MAX_BODY_BYTES,
)
async def save_text(call: Call, body: NewText) -> SavedText:
    """Create or change a text file. It keeps its charset, byte order mark and line ends."""
    notes = _notes_of(call)
    folder_id, name = await notes.locate(body.path)
    saved = await notes.save(
        folder_id,
        name,
        body.text,
        body.etag,
        as_utf8=body.as_utf8,
        codec=chosen_codec(body.encoding),
    )
    folder_path = f"/{body.path.strip('/')}".rpartition("/")[0]
    return SavedText(saved.outcome, f"{folder_path}/{saved.entry.name}", saved.entry.etag)


def _notes_of(call: Call) -> Notes:
    return Notes(call.cloud.environment, call.cloud.files.home(call.user), call.user)


def mount_notes(app: Application, context: WebContext) -> None:
    editor = Editor(context)
    app.route("/file/note", methods=["POST"], guests=True)(with_error_responses(editor.create))
    app.route("/file/edit", guests=True)(with_error_responses(editor.page))
    for url, function in (("/file/edit", editor.save), ("/file/edit/preview", editor.preview)):
        route = app.route(url, methods=["POST"], max_body_bytes=_MAX_BODY_BYTES, guests=True)
        route(with_error_responses(function))
    api.mount(app, context)
