"""Files in the browser.

- `_folders.py`, `_downloads.py`: `/files/PATH`, a folder's page or a file's content
- `_entries.py`: files and folders in pages and JSON
- `_addresses.py`: `/f/OWNER/ID`, the permalink for everybody with access, and access requests
- `_actions.py`, `_arguments.py`: the actions at `/file/...`
- `_previews.py`, `_office.py`: thumbnails and the viewer
- `documents`: the collaborative editor
- `word`: the editor of Word files
- `_notes.py`: the plain editor for text files, and their endpoints in the JSON API
- `_live.py`: live updates of shared folders
- `_uploads.py`: uploads in one request
- `_tus.py`: resumable uploads
- `_shares.py`, `_api.py`: sharing with others, also in the JSON API, and the public pages of links
- `_link_cookies.py`: the proof that a link's password was entered
- `_shared_by_me.py`, `_shared_with_me.py`: the lists of what a user shares, and of what others do
- `_teams_api.py`: activity and team folders in the JSON API
- `_zip.py`: downloads of folders and selections
- `_trash.py`, `_search.py`: the pages "Trash", "Recent", "Starred", search results, and the file picker
- `_details.py`: details of a file or folder, its versions or activity, and the page "Storage"
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from penncloud.platform.i18n import tr
from penncloud.services.files.tree.entries import FilesError, stored_id
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.topics import RowHint
from penncloud.web.files._actions import Actions
from penncloud.web.files._addresses import Addresses, RequestPages
from penncloud.web.files._api import api
from penncloud.web.files._details import ActivityPage, Details
from penncloud.web.files._downloads import send_content
from penncloud.web.files._entries import (
    describe,
    has_thumbnail,
    icon,
    name_warning,
    url_of,
    with_error_responses,
)
from penncloud.web.files._folders import FolderPages
from penncloud.web.files._home_card import home_card
from penncloud.web.files._live import ShareTopic
from penncloud.web.files._notes import mount_notes
from penncloud.web.files._office import ViewedContent
from penncloud.web.files._offline import FileCopies
from penncloud.web.files._pdf import mount_pdf
from penncloud.web.files._previews import picture_response, viewer_page
from penncloud.web.files._search import FilePicker, SearchPages, Stars
from penncloud.web.files._shared_by_me import SharedByMe
from penncloud.web.files._shared_with_me import SharedWithMe
from penncloud.web.files._shares import LinkPages, ShareDialog
from penncloud.web.files._sheets import mount_sheets
from penncloud.web.files._teams_api import api as teams_api
from penncloud.web.files._templates import mount_templates
from penncloud.web.files._transfers import TransferPages
from penncloud.web.files._trash import TrashActions
from penncloud.web.files._tus import Tus
from penncloud.web.files._uploads import Uploads, aborted_on_error
from penncloud.web.files._zip import ZipDownloads
from penncloud.web.files.documents import mount_documents
from penncloud.web.files.word import mount_word

__all__ = [
    "ViewedContent",
    "aborted_on_error",
    "describe",
    "has_thumbnail",
    "icon",
    "mount",
    "name_warning",
    "picture_response",
    "send_content",
    "url_of",
    "viewer_page",
]


def mount(app: Application, context: WebContext) -> None:
    context.offline.add("files", FileCopies(context))
    context.home_cards.add(home_card(context))
    context.navigation.add(tr("Files"), "/files", icon="files", guests=True)
    # Pages reload the list of files after changes by other tabs and devices.
    context.events.add("files", RowHint(lambda session: FILE_ROWS.row(session.name)), guests=True)
    context.events.add("share", ShareTopic(context.cloud.files), guests=True)
    api.mount(app, context)
    teams_api.mount(app, context)
    mount_notes(app, context)
    mount_templates(app, context)
    with context.gates.of("spreadsheets"):
        mount_sheets(app, context)
    with context.gates.of("word"):
        mount_word(app, context)
    mount_documents(app, context)
    mount_pdf(app, context)
    context.templates.filters["stored_id"] = stored_id
    _mount_pages(app, context)
    _mount_addresses(app, context)
    transfers = TransferPages(context)
    app.route("/file/transfers", guests=True)(transfers.show)
    app.route("/file/transfers", methods=["POST"], guests=True)(transfers.dismiss)


def _mount_addresses(app: Application, context: WebContext) -> None:
    addresses, requests = Addresses(context), RequestPages(context)
    for prefix in ("/f/", "/files/", "/file/edit"):
        context.link_previews.add(prefix, addresses.describe_link)
    app.route("/f/<owner>/<entry_id>", methods=["GET"], guests=True)(
        with_error_responses(addresses.show)
    )
    for method, url, function in (
        ("GET", "/file/ask", requests.asked),
        ("POST", "/file/ask", requests.ask),
        ("GET", "/file/request", requests.show),
        ("POST", "/file/request", requests.answer),
    ):
        app.route(url, methods=[method])(with_error_responses(function))


def _mount_pages(app: Application, context: WebContext) -> None:
    def route(url: str, function: Callable[..., Awaitable[bytes | None]], **options: Any) -> None:
        app.route(url, **options)(with_error_responses(function))

    folders, actions = FolderPages(context), Actions(context)
    route("/files/", folders.path, guests=True)
    route("/files/<path:path>", folders.path, guests=True)
    route("/file/list", folders.listing, guests=True)
    route("/file/entry", actions.entry, guests=True)
    route("/file/picker", FilePicker(context).show, guests=True)
    route("/mail/files", FilePicker(context).show)
    stars = Stars(context)
    route("/file/starred", stars.page, guests=True)
    search = SearchPages(context)
    route("/file/search", search.search, guests=True)
    route("/file/recent", search.recent)
    details = Details(context)
    route("/file/details", details.page, guests=True)
    route("/file/version", details.version, guests=True)
    route("/file/storage", details.storage)
    route("/file/activity", ActivityPage(context).show, guests=True)
    shared = SharedByMe(context)
    route("/file/shared", shared.show)
    route("/file/shared-with-me", SharedWithMe(context).show, guests=True)
    trash = TrashActions(context)
    route("/file/trash", trash.page)
    zips = ZipDownloads(context)
    route("/file/zip", zips.folder, guests=True)
    for name, action in (
        ("folder", actions.create_folder),
        ("rename", actions.rename),
        ("move", actions.move),
        ("copy", actions.copy),
        ("delete", actions.delete),
        ("selection", actions.selection),
        ("restore-version", details.restore),
        ("trash/restore", trash.restore),
        ("zip", zips.selection),
        ("star", stars.add),
        ("unstar", stars.remove),
    ):
        route(f"/file/{name}", action, methods=["POST"], guests=True)
    for name, action in (
        ("delete-version", details.delete),
        ("storage/delete-versions", details.delete_all),
        ("trash/delete", trash.delete),
        ("trash/empty", trash.empty),
        ("shared", shared.remove),
    ):
        route(f"/file/{name}", action, methods=["POST"])

    sharing_route = partial(app.route, errors={FilesError: 404})
    dialog = ShareDialog(context)
    sharing_route("/file/share")(dialog.show)
    sharing_route("/file/share", methods=["POST"])(dialog.change)
    route("/file/endings", dialog.endings, methods=["POST"], guests=True)
    links = LinkPages(context)
    sharing_route("/s/<token>", access="public", guests=True)(links.path)
    sharing_route("/s/<token>/<path:path>", access="public", guests=True)(links.path)
    sharing_route("/s/<token>/unlock", methods=["POST"], access="public", guests=True)(links.unlock)

    uploads = Uploads(context)
    data: dict[str, Any] = {
        "streamed": True,
        "max_body_bytes": context.config.max_upload_bytes,
        "guests": True,
    }
    route("/file/content", uploads.put, methods=["PUT"], **data)
    form: dict[str, Any] = {"methods": ["POST"], "csrf_in_body": True, **data}
    route("/file/upload", uploads.form, **form)
    app.route("/file/upload-panel", guests=True)(uploads.panel)
    sharing_route("/s/<token>/upload", access="public", **form)(links.upload)

    tus = Tus(context, folders)
    app.route("/files/tus", methods=["OPTIONS"], programs=True)(tus.options)
    route("/files/tus/<upload_id>", tus.status, methods=["HEAD"], guests=True, programs=True)
    route("/files/tus/<upload_id>", tus.cancel, methods=["DELETE"], guests=True, programs=True)
    route("/files/tus", tus.create, methods=["POST"], programs=True, **data)
    route("/files/tus/<upload_id>", tus.append, methods=["PATCH", "POST"], programs=True, **data)
