"""Presents files and folders (*entries*) in pages and JSON: URLs, media types, errors and warnings."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from functools import wraps
from itertools import groupby
from typing import Any, Final
from urllib.parse import quote, urlencode

from attrs import frozen

from penncloud.platform.cache import memoized
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Size, tr, translate, trc
from penncloud.services.base.blobs import UploadExpired
from penncloud.services.files.home.addresses import (
    DOCUMENT_QUERY,
    PREFIX,
    address_of,
    addresses_of,
    page_query,
)
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.partial_uploads import ContinuedElsewhere, NoSuchUpload
from penncloud.services.files.home.sorting import ListOrder
from penncloud.services.files.sharing import NotYours
from penncloud.services.files.tree.entries import (
    BadName,
    Changed,
    Denied,
    Entry,
    FilesError,
    Folder,
    IntoItself,
    Item,
    NameTaken,
    NoSuchEntry,
    TooDeep,
)
from penncloud.services.files.tree.lookups import find_twins
from penncloud.services.files.tree.tree import Listing
from penncloud.services.files.writing.locked_files import FileLocked
from penncloud.services.formats.media_types import extension_of, media_type
from penncloud.services.identity.renamed_users import shown_name
from penncloud.store.table import Unavailable
from penncloud.web.core.application import json_response
from penncloud.web.core.context import Pages
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.rendering import iso_time, time_text
from penncloud.web.core.request import WebRequest

_Route = Callable[..., Awaitable[bytes | None]]

_UPLOAD_ID: Final = re.compile(r"[0-9A-Za-z]{16,64}")

# Status, and the reason for scripts.
_ERRORS: Final[dict[type[PennCloudError], tuple[int, str]]] = {
    BadName: (400, "bad-name"),
    TooDeep: (400, "too-deep"),
    Denied: (403, "denied"),
    NotYours: (403, "denied"),
    NoSuchEntry: (404, "missing"),
    NameTaken: (409, "taken"),
    Changed: (409, "changed"),
    FileLocked: (423, "locked"),
    IntoItself: (409, "into-itself"),
    UploadExpired: (409, "expired"),
    NoSuchUpload: (404, "expired"),
    ContinuedElsewhere: (409, "continued"),
}

_IMAGES: Final = frozenset({"png", "jpeg", "gif", "webp", "avif", "bmp", "vnd.microsoft.icon"})
_MEDIA: Final = frozenset(
    {"audio/mpeg", "audio/ogg", "audio/mp4", "audio/flac", "audio/x-wav", "audio/aac"}
    | {"video/mp4", "video/webm", "video/ogg", "video/quicktime"}
)
_TEXTS: Final = frozenset(
    {"json", "javascript", "xml", "x-sh", "x-tex", "x-httpd-php", "xhtml+xml"}
)
# Images that browsers cannot decode, but the server can.
_CONVERTED_IMAGES: Final = frozenset({"heic", "heif", "tiff"})
_PHOTOS: Final = frozenset(f"image/{each}" for each in _IMAGES | _CONVERTED_IMAGES)
_VIDEOS: Final = frozenset(each for each in _MEDIA if each.startswith("video/"))
_ARCHIVES: Final = frozenset(
    {"zip", "gzip", "x-tar", "x-bzip2", "x-7z-compressed", "x-xz", "vnd.rar", "zstd"}
)

_ICONS_BY_SUFFIX: Final = {
    **dict.fromkeys(("md", "markdown", "doc", "docx", "odt", "rtf"), "prose"),
    **dict.fromkeys(("csv", "tsv", "xls", "xlsx", "xlsm", "ods"), "cells"),
}
_ORDERS: Final[dict[str, ListOrder]] = {
    "": "name",
    "name": "name",
    "size": "size",
    "modified": "modified",
    "taken": "taken",
}
ROOT_LABEL: Final = tr("Files")
# By category
_KINDS: Final = {
    "folder": tr("Folder"),
    "file": tr("File"),
    "text": tr("Text"),
    "pdf": tr("Document"),
    "image": tr("Image"),
    "audio": tr("Audio"),
    "video": tr("Video"),
    "archive": trc("kind of file", "Archive"),
}


class FilePages(Pages):
    def _home(self, request: WebRequest) -> Home:
        return self._cloud.files.for_request(request.login.account).home(request.login.name)


# Addresses


def url_of(names: Iterable[str]) -> str:
    """Return the URL of a file or folder."""
    return "/files/" + "/".join(quote(name, safe="") for name in names)


def names_of(path: str) -> list[str]:
    """Split an unquoted URL path into its names."""
    return path.rstrip("/").split("/") if path.strip("/") else []


def breadcrumbs(folder: Folder) -> list[tuple[str, str]]:
    """Return the name and URL of each folder from the root to this folder."""
    names = folder.names
    parents = [(name, url_of(names[: depth + 1])) for depth, name in enumerate(names)]
    return [(ROOT_LABEL, "/files/"), *parents]


def upload_id(request: WebRequest) -> str:
    """Return the upload id in the query string, or "". Raises WebError if it is invalid."""
    upload = request.query.text("upload", "")
    if upload and not _UPLOAD_ID.fullmatch(upload):
        raise WebError(400, tr("Invalid upload id."))
    return upload


def shows_hidden(request: WebRequest) -> bool:
    """Return whether to list the hidden files of macOS Finder. `?hidden=1` or `0` sets that for an hour."""
    chosen = request.query.text("hidden", "")
    if chosen in ("0", "1"):
        request.set_cookie("penncloud_hidden", chosen, 3600)
    return wants_hidden(request)


def wants_hidden(request: WebRequest) -> bool:
    """Return whether the query string or a cookie asks to list hidden files.

    Unlike `shows_hidden`, this does not remember the choice.
    """
    chosen = request.query.text("hidden", "")
    return (chosen if chosen in ("0", "1") else request.cookie("penncloud_hidden")) == "1"


# Views of a folder


def is_gallery(entries: Sequence[Entry]) -> bool:
    """Return whether a folder is a photo gallery.

    It is if it has several photos, and at least two thirds of its entries are photos or videos.
    """
    types = [media_type(each.name) for each in entries if each.kind == "file"]
    photos, videos = ([each for each in types if each in known] for known in (_PHOTOS, _VIDEOS))
    return len(photos) > 1 and 3 * len(photos + videos) >= 2 * len(entries)


async def list_in_requested_order(
    request: WebRequest, read: Callable[[ListOrder], Awaitable[Listing]], *, is_root: bool = False
) -> tuple[ListOrder, Listing]:
    """Return the order of a folder's page, and the page. Without `?sort=`, a gallery is by time taken."""
    requested = request.query.text("sort", "")
    if requested not in _ORDERS:
        raise WebError(400, tr("Files can be sorted by name, size, modified and taken."))
    listing = await read(_ORDERS[requested])
    is_continued = request.query.text("from", "") or request.query.text("cursor", "")
    if requested or is_continued or is_root or not is_gallery(listing.entries):
        return _ORDERS[requested], listing
    return "taken", await read("taken")


def shows_tiles(request: WebRequest, *, in_gallery: bool) -> bool:
    """Return whether to show a folder as tiles instead of a list.

    js/files/tiles.js stores one choice for galleries, and one for other folders.
    """
    cookie = request.cookie("penncloud_gallery" if in_gallery else "penncloud_tiles")
    chosen = request.query.text("tiles", "") or cookie
    return chosen == "1" if chosen else in_gallery


# Entries


def describe(
    entry: Entry,
    names: tuple[str, ...],
    url: str = "",
    *,
    is_shared: bool = False,
    is_starred: bool = False,
    stored_by: str = "",
) -> dict[str, Any]:
    """Describe a file or folder for templates and scripts. `names` is the path of its folder.

    `url` is its URL, if that is not below `/files/`. `is_shared` means that the user shares it with others.
    If `stored_by` names its owner, `link` is its permalink, and `page` also works for other users.
    """
    quoted, is_folder = quote(entry.name, safe=""), entry.is_folder
    folder_url, details_url = _addresses_in(entry.folder, names)
    url = url or folder_url + quoted
    query = page_query(entry)
    page = url + query
    key = stored_by and address_of(stored_by, entry.id).id
    return {
        "name": entry.name,
        "kind": entry.kind,
        "id": entry.id if is_folder else "",
        # Text, because numbers in JavaScript have 53 bits.
        "version": str(entry.version),
        "owner": entry.owner,
        "owner_name": shown_name(entry.owner),
        "is_team_folder": entry.is_team_folder,
        "is_shared": is_shared,
        "is_starred": is_starred,
        "icon": icon(entry.name, is_folder),
        "url": url,
        "link": key and PREFIX + key,
        "page": f"{page}{'?' if is_folder else '&'}id={key}" if key else page,
        "download": f"/file/zip?folder={quote(entry.id)}" if is_folder else url,
        "hides_download": not entry.can_download,
        "details": details_url + quoted.replace("%20", "+"),
        "view": f"{url}?view=1" if not is_folder and inline_type(entry.name) else "",
        "preview": "" if is_folder else f"{url}?preview=1",
        "is_document": query == DOCUMENT_QUERY,
        "denied": ("move", "delete") if entry.is_own_team else ("move",) if entry.owner else (),
        "thumbnail": f"{url}?thumbnail={entry.blob.id}" if has_thumbnail(entry) else "",
        "picture": f"{url}?picture={entry.blob.id}",
        "size": entry.size,
        "size_text": str(Size(entry.size)),
        "modified": iso_time(entry.modified),
        "modified_text": time_text(entry.modified),
    }


async def describe_found(home: Home, found: Sequence[tuple[Folder, Entry]]) -> list[dict[str, Any]]:
    """Return the template values for files from different folders, each with its folder's name and URL."""
    addresses = await addresses_of(home.places, [entry for _, entry in found])
    return [
        describe(entry, folder.names, stored_by=address.owner)
        | {
            "folder": folder.names[-1] if folder.names else ROOT_LABEL,
            "folder_id": folder.id,
            "folder_path": path_text(folder.names),
            "folder_url": url_of(folder.names),
        }
        for (folder, entry), address in zip(found, addresses, strict=True)
    ]


@memoized(16)
def _addresses_in(folder_id: str, names: tuple[str, ...]) -> tuple[str, str]:
    """Return the URL prefixes for a folder's entries and for their details pages."""
    return url_of((*names, "")), "/file/details?" + urlencode({"folder": folder_id, "name": ""})


def inline_type(name: str) -> str | None:
    """Return the content type with which browsers may display a file, or None if they have to download it.

    Files must not run as pages of this site. So only types without scripts are displayed, and all text,
    also the source of HTML and SVG, as plain text.
    """
    kind = media_type(name)
    family, _, detail = kind.partition("/")
    if (
        family == "text"
        or (family == "application" and detail in _TEXTS)
        or kind == "image/svg+xml"
    ):
        return "text/plain; charset=utf-8"
    if kind in _MEDIA or (family == "image" and detail in _IMAGES):
        return kind
    return None


def viewer_kind(name: str) -> str:
    """Return how the viewer shows a file: image, picture (converted), pdf, audio, video, text or ""."""
    family, _, detail = media_type(name).partition("/")
    if detail == "pdf":
        return "pdf"
    if family == "image" and detail in _CONVERTED_IMAGES:
        return "picture"
    return (inline_type(name) or "").partition("/")[0]


def has_thumbnail(entry: Entry) -> bool:
    return entry.size > 0 and viewer_kind(entry.name) in ("image", "picture", "pdf")


def icon(name: str, is_folder: bool) -> str:
    """Return the name of an entry's icon."""
    suffix = extension_of(name)
    if not is_folder and suffix in _ICONS_BY_SUFFIX:
        return _ICONS_BY_SUFFIX[suffix]
    return category(name, is_folder)


def category(name: str, is_folder: bool) -> str:
    """Return an entry's category: folder, pdf, archive, text, image, audio, video or file."""
    if is_folder:
        return "folder"
    family, _, detail = media_type(name).partition("/")
    if detail == "pdf":
        return "pdf"
    if detail in _ARCHIVES:
        return "archive"
    if detail in _TEXTS:
        return "text"
    return family if family in ("image", "audio", "video", "text") else "file"


def path_text(names: Sequence[str]) -> str:
    return " / ".join((translate(ROOT_LABEL), *names))


def kind_text(entry: Entry) -> str:
    """Describe an entry's type in words, for example "Image (JPG)"."""
    kind = translate(_KINDS[category(entry.name, entry.is_folder)])
    _, dot, extension = entry.name.rpartition(".")
    return f"{kind} ({extension.upper()})" if dot and not entry.is_folder else kind


# Errors


def describe_error(error: PennCloudError) -> dict[str, Any]:
    """Describe a failed file action as JSON data, including the conflicting file if there is one."""
    _, reason = _ERRORS.get(type(error), (400, "failed"))
    described: dict[str, Any] = {"error": sentence(error), "reason": reason}
    if isinstance(error, NameTaken | Changed):
        described["kind"] = error.entry.kind
        described["id"] = error.entry.id if error.entry.is_folder else ""
        described["version"] = str(error.entry.version)
    return described


def with_error_responses(function: _Route) -> _Route:
    """Wrap a route so that service errors become JSON for scripts, or else an error page."""

    @wraps(function)
    async def respond(request: WebRequest, **values: str) -> bytes | None:
        try:
            return await function(request, **values)
        except (FilesError, UploadExpired) as error:
            status, _ = _ERRORS.get(type(error), (400, "failed"))
            if request.wants_page or request.startedWriting:
                raise WebError(status, sentence(error)) from error
            request.setResponseCode(status)
            return json_response(request, describe_error(error))

    return respond


# Warnings


@frozen
class NameWarning:
    """A warning that a new name is confusable with an existing one, like `photos` and `Photos`.

    An empty `text` means no warning. Scripts get it as `warning` in the response. A plain form redirects to a
    URL that names the entry.
    """

    text: str = ""
    _query: str = ""

    @property
    def as_json(self) -> dict[str, str]:
        return {"warning": translate(self.text)} if self.text else {}

    def added_to(self, url: str) -> str:
        """Add this warning to the query string of `url`, where `requested_warning` reads it."""
        return f"{url}{'&' if '?' in url else '?'}{self._query}" if self.text else url


async def name_warning(home: Home, entries: Sequence[Entry | Item]) -> NameWarning:
    """Return a warning for the first entry whose name clashes with another, like `photos` and `Photos`."""
    # The change has been made, and must not be reported as failed.
    with suppress(FilesError, Unavailable):
        for folder_id, some in groupby(entries, lambda each: each.folder):
            place = await home.places.place(folder_id)
            if twins := await find_twins(place.tree, place.folder_id, [x.name for x in some]):
                return NameWarning(twins.warning, urlencode({"twin": f"{folder_id}/{twins.name}"}))
    return NameWarning()


async def requested_warning(request: WebRequest, home: Home) -> str:
    folder_id, _, name = request.query.text("twin", "").partition("/")
    return (await name_warning(home, [Item(folder_id, name)])).text if name else ""
