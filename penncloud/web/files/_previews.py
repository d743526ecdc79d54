"""Previews of files: thumbnails, and the viewer.

The viewer has the URL of the file with `?preview=1`. It is a page; scripts show it over the list of files
(`js/viewer/viewer.js`). With `&version=NUMBER`, it shows an earlier content of the file.
`?open=1` is the page of a document, and the viewer for a file that the editor cannot open.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Literal
from urllib.parse import quote, urlencode

from markupsafe import Markup

from penncloud.platform.i18n import Size, tr
from penncloud.services.base.rights import Read
from penncloud.services.files.contents.pictures import PictureKind, Pictures
from penncloud.services.files.documents.pasted_pictures import PastedPictures
from penncloud.services.files.home.addresses import Address, addresses_of
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.latest import codec_in_editors
from penncloud.services.files.tree.document_marks import is_markdown
from penncloud.services.files.tree.entries import Denied, Entry, FileVersion, share_of
from penncloud.services.files.tree.reading import Reader
from penncloud.services.files.tree.tree import Tree
from penncloud.services.previews import render_child
from penncloud.services.previews.libreoffice import component_for
from penncloud.services.previews.renderer import CannotRender
from penncloud.services.previews.text_charsets import split_readings, with_choice
from penncloud.services.sheets.spreadsheets import kind_of
from penncloud.services.word.word_files import is_word_file
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.files._entries import viewer_kind
from penncloud.web.files._notes import edit_url
from penncloud.web.files._office import OfficeView, ViewedContent


async def requested_preview(
    context: WebContext,
    request: WebRequest,
    home: Home | Tree[Read],
    entry: Entry,
    file: dict[str, Any],
    *,
    folder_url: str,
    token: str = "",
) -> bytes | None:
    """Return the thumbnail, picture or page that the query string names, or None if it names none.

    `file` is the description of `entry`, a file of `home`, and `folder_url` leads back to its folder.
    `token` is that of the link through which a visitor sees it.
    """
    if entry.hides_view:
        raise Denied("download")
    query = request.query
    if query.text("preview", "") or query.text("open", ""):
        if isinstance(home, Home):
            if shared := share_of(entry):
                request.rights.hold(partial(home.places.confirm_share, shared))
            return await _page_with_versions(
                context, request, home, entry, file, folder_url=folder_url
            )
        content = ViewedContent.of(context.table, home, entry)
        return await viewer_page(
            context,
            request,
            file,
            folder_url,
            content,
            editor=file.get("edit", ""),
            default_codec=partial(codec_in_editors, home, entry),
            pictures_url=await _pictures_url(context, home, entry, token),
        )
    kinds: tuple[Literal["thumbnail", "picture"], ...] = ("thumbnail", "picture")
    for kind in kinds:
        if blob_id := query.text(kind, ""):
            if isinstance(home, Home) and query.text("version", ""):
                entry = _requested_version(request, await home.versions(entry)).of(entry)
            if blob_id != entry.blob.id:
                raise WebError(404, tr("This file has been changed."))
            return await picture_response(context, request, home, entry, kind)
    return None


async def _page_with_versions(
    context: WebContext,
    request: WebRequest,
    home: Home,
    entry: Entry,
    file: dict[str, Any],
    *,
    folder_url: str,
) -> bytes:
    """Render the viewer page for a file in `home`, or for one of its versions.

    Visitors of public links see no versions.
    """
    versions = await home.versions(entry) if entry.has_versions else []
    version = _requested_version(request, versions) if request.query.text("version", "") else None
    authors = (entry.author, *(each.author for each in versions)) if versions else ()
    if version is not None:
        query = urlencode({"folder": entry.folder, "name": entry.name, "number": version.number})
        file = file | {
            "size": version.size,
            "size_text": str(Size(version.size)),
            "view": f"/file/version?{query}&view=1",
            "version_url": f"/file/version?{query}",
            "picture": f"{file['url']}?picture={version.blob.id}&version={version.number}",
        }
    shown = entry if version is None else version.of(entry)
    return await viewer_page(
        context,
        request,
        file,
        folder_url,
        ViewedContent.of(context.table, home, shown),
        editor="" if version else edit_url(entry.folder, entry.name),
        default_codec=None if version else partial(codec_in_editors, home, entry),
        pictures_url=await _pictures_url(context, home, entry),
        entry=entry,
        version=version,
        versions=versions[::-1],
        authors=await context.cloud.people.identify(authors),
    )


async def _pictures_url(
    context: WebContext, home: Home | Tree[Read], entry: Entry, token: str = ""
) -> str:
    """Return the URL from which the editor loads a file's pictures, if any were pasted."""
    if not is_markdown(entry.name):
        return ""
    if isinstance(home, Home):
        [address] = await addresses_of(home.places, [entry])
    else:
        address = Address(home.user, entry.id)
    document_id = await PastedPictures(context.cloud.documents).document_of(address)
    link = f"link={token}&" if token else ""
    return f"/file/document/{document_id}/picture?{link}path=" if document_id else ""


def _requested_version(request: WebRequest, versions: Sequence[FileVersion]) -> FileVersion:
    number = request.query.integer("version", 0, 1, 2**63 - 1)
    for version in versions:
        if version.number == number:
            return version
    raise WebError(404, tr("This version has been deleted or restored."))


async def picture_response(
    context: WebContext,
    request: WebRequest,
    home: Reader,
    entry: Entry,
    kind: PictureKind,
    *,
    cache_control: str = "private, max-age=31536000, immutable",
) -> bytes:
    """Respond with a picture of a file, see `Pictures`.

    The URL has to contain the id of the content, so that the response never changes.
    """
    caching = {"cache-control": cache_control}
    pictures = Pictures(context.table, context.renderer)
    try:
        picture = await pictures.get(_client(request), home, entry, kind)
    except CannotRender as error:
        raise WebError(404, tr("There is no preview: {reason}.", reason=error), caching) from error
    request.setHeader("cache-control", caching["cache-control"])
    request.setHeader("content-type", "image/webp")
    return picture


async def viewer_page(
    context: WebContext,
    request: WebRequest,
    file: dict[str, Any],
    folder_url: str,
    content: ViewedContent,
    *,
    editor: str = "",
    default_codec: Callable[[], Awaitable[str]] | None = None,
    pictures_url: str = "",
    **stored: Any,
) -> bytes:
    """Render a file's viewer page, or with `?preview=pdf`, an office file as PDF.

    `editor` is the URL at which the user can edit or follow a text file. `stored` has the additional template
    values for a file in Files. For `pictures_url`, see `texts.render`. `default_codec` replaces the
    detection for a text that is not Unicode.
    """
    values: dict[str, Any] = {"kind": viewer_kind(file["name"])}
    if component_for(file["name"]) and file["size"]:
        view = OfficeView(context.renderer, request, _client(request), file, content)
        if request.query.text("preview", "") == "pdf":
            return await view.pdf_response()
        values = await view.page_values()
    is_notebook = render_child.is_notebook(file["name"])
    max_bytes = render_child.max_text_bytes(file["name"])
    is_cut = file["size"] > max_bytes
    # Programs also export plain texts under the names of office files.
    if values["kind"] in ("text", "") and "text" not in values and not (is_notebook and is_cut):
        values["kind"] = ""
        # The name tells the format, but the URL of a mail's attachment does not end with it.
        path = f"{file['url'].rpartition('/')[0]}/{quote(file['name'], safe='')}"
        path += f"#{pictures_url}" if pictures_url else ""
        codec = request.query.text("charset", "")
        if default_codec and not codec:
            codec = await default_codec()
        path = with_choice(path, codec)
        with suppress(CannotRender):  # It is not a text.
            html = await context.renderer.render(
                _client(request), "text", path, content.read(max_bytes)
            )
            readings, text = split_readings(html.decode())
            values |= {"kind": "text", "text": Markup(text), "readings": readings}
    return context.page(
        request,
        "files/preview.html",
        file=file,
        folder_url=folder_url,
        editor=editor,
        is_sheet=bool(editor and kind_of(file["name"])),
        is_word=bool(editor and is_word_file(file["name"])),
        is_cut=is_cut,
        is_notebook=is_notebook,
        **{
            "entry": None,
            "version": None,
            "versions": (),
            "office": "",
            "reason": "",
            "readings": (),
        }
        | values
        | stored,
    )


def _client(request: WebRequest) -> str:
    """Return the username, or an anonymous visitor's IP address."""
    return request.client_address if request.session is None else request.session.name
