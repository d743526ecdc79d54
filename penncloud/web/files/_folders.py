"""Serves `/files/PATH`: a folder's page or a file's content. Also lists a folder's entries for scripts."""

from __future__ import annotations

from collections.abc import Hashable
from contextlib import suppress
from functools import partial
from typing import Any, Final

import msgspec
from attrs import frozen
from markupsafe import Markup

from penncloud.platform.cache import Cache
from penncloud.platform.i18n import tr, translate
from penncloud.platform.scheduling.long_work import chunks, paced
from penncloud.services.base.concurrency import both
from penncloud.services.base.records import RowCache, name_of, valid_until
from penncloud.services.base.rights import Read
from penncloud.services.files.home.addresses import Address, address_of, addresses_of, parse_address
from penncloud.services.files.home.favourites import Favourites
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.latest import with_edits
from penncloud.services.files.home.sorting import ListOrder, list_sorted
from penncloud.services.files.pdf_forms import can_fill_in
from penncloud.services.files.shares.shares import Shares
from penncloud.services.files.tree.entries import (
    ROOT,
    VISITOR,
    Entry,
    FilesError,
    Folder,
    NoSuchEntry,
    TooDeep,
    Use,
    stored_id,
)
from penncloud.services.files.tree.paths import DOWNLOAD
from penncloud.services.files.tree.tree import Tree
from penncloud.services.sheets.spreadsheets import kind_of
from penncloud.services.word.word_files import is_word_file
from penncloud.web.core.application import json_response
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.languages import reader
from penncloud.web.core.request import WebRequest
from penncloud.web.files._addresses import Addresses
from penncloud.web.files._downloads import send_file
from penncloud.web.files._entries import (
    FilePages,
    breadcrumbs,
    describe,
    is_gallery,
    list_in_requested_order,
    names_of,
    requested_warning,
    shows_hidden,
    shows_tiles,
    url_of,
    wants_hidden,
)
from penncloud.web.files._pdf import pdf_page
from penncloud.web.files._previews import requested_preview
from penncloud.web.files.documents import user_editor
from penncloud.web.files.word import user_word_page

# Entries of a page. Scripts load more while the user scrolls.
PAGE_ENTRIES: Final = 200
# For the rendered rows of whole pages, and again for single ones. A row takes about 1 kB.
MAX_RENDERED_BYTES: Final = 8 * 1024 * 1024
_ROWS_PER_STEP: Final = 10


class _Item(msgspec.Struct, gc=False):
    """A file or folder, with everything else that its row in the list shows."""

    entry: Entry
    names: tuple[str, ...]  # the path of its folder
    is_shared: bool
    is_starred: bool
    stored_by: str
    owner_name: str = ""
    author_name: str = ""

    def described(self) -> dict[str, Any]:
        described = describe(
            self.entry,
            self.names,
            is_shared=self.is_shared,
            is_starred=self.is_starred,
            stored_by=self.stored_by,
        )
        if self.owner_name:
            described["owner_name"] = self.owner_name
        return described | {"author_name": self.author_name}


@frozen
class _Page:
    folder: Folder
    crumbs: list[dict[str, str]]
    can_edit: bool
    denied: tuple[Use, ...]
    rows: Markup
    cursor: str
    order: ListOrder
    is_gallery: bool


class FolderPages(FilePages):
    """Handles `/files/...` and `/file/list`."""

    def __init__(self, context: WebContext) -> None:
        super().__init__(context)
        self._pages: RowCache[Hashable, _Page | Entry] = RowCache(
            "folder_pages",
            self._cloud.table,
            MAX_RENDERED_BYTES,
            context.environment.now,
            _size_bytes,
        )
        # Not among the fragments of templates, because an `Entry` has no hash. It is the version here.
        self._rows: Cache[Hashable, str] = Cache("folder_rows", MAX_RENDERED_BYTES)
        self._addresses = Addresses(context)

    async def path(self, request: WebRequest, path: str = "") -> bytes | None:
        home = self._home(request)
        key = (
            request.login.name,
            request.uri,
            wants_hidden(request),
            reader(),
            self._cloud.renamed.version,
        )
        address = parse_address(request.query.text("id", ""), self._cloud.renamed)
        try:
            found = await self._pages.get(key, partial(self._find, request, home, path, address))
        except (NoSuchEntry, TooDeep) as error:
            if address is None:
                raise WebError(404, sentence(error)) from error
            return await self._addresses.follow(request, address, has_viewer=False)
        if isinstance(found, _Page):
            return self._respond(request, found, await requested_warning(request, home))
        if path.endswith("/"):
            raise WebError(404, tr("There is no such folder."))
        if not request.query.text("thumbnail", ""):
            found = await with_edits(home, found)
        folder = tuple(names_of(path)[:-1])
        [address] = await addresses_of(home.places, [found])
        file = describe(found, folder, stored_by=address.owner)
        if can_fill_in(found):
            file["fill"] = f"{file['url']}?edit=1"
            if request.query.text("edit", ""):
                return pdf_page(self._context, request, found, address, file_url=file["url"])
        # Programs get the viewer, whose page has the text.
        is_browser = "text/html" in (request.getHeader("accept") or "")
        if file["is_document"] and is_browser and request.query.text("open", ""):
            with suppress(FilesError):  # The viewer also takes what is too long, or no text.
                if is_word_file(found.name):
                    return await user_word_page(self._context, request, address)
                return await user_editor(self._context, request, address, kind_of(found.name))
        preview = await requested_preview(
            self._context, request, home, found, file, folder_url=url_of(folder)
        )
        if preview is not None:
            return preview
        await send_file(request, home, found, bool(request.query.text("view", "")))
        return None

    async def _find(
        self, request: WebRequest, home: Home, path: str, address: Address | None
    ) -> _Page | Entry:
        await home.own.read_ahead(names_of(path), DOWNLOAD)
        found = await home.resolve(names_of(path))
        if address is not None and address != address_of(address.owner, found.id):
            raise NoSuchEntry(tr("this path leads to something else"))
        if isinstance(found, Entry):
            valid_until(0)  # Reading a file with its content is as fast as asking for stamps.
            return found
        place = await home.places.place(found.id)
        owner, start = place.tree.user, request.query.text("from", "")
        items, cursor, order = await self._list(request, home, found, owner, start)
        crumbs, rows = _crumbs(found, owner), await self._render(items)
        return _Page(
            folder=found,
            crumbs=crumbs,
            can_edit=place.can_edit,
            denied=place.denied,
            rows=rows,
            cursor=cursor,
            order=order,
            is_gallery=_is_gallery(found, items),
        )

    async def _render(self, items: list[_Item]) -> Markup:
        macros: Any = self._context.templates.get_template("files/parts.html").module
        shown_for, rows = reader(), []
        async for some in paced(self._context.environment, chunks(items, _ROWS_PER_STEP)):
            for item in some:
                key = item.entry.folder, item.entry.id, shown_for
                row = self._rows.get(key, item)
                if row is None:
                    row = macros.row(item.described())
                    # The entry stays in memory too, and its properties can be large.
                    size_bytes = row.__sizeof__() + 3 * len(msgspec.msgpack.encode(item.entry))
                    self._rows.put(key, row, item, size_bytes=size_bytes)
                rows.append(row)
        return Markup("".join(rows))

    def _respond(self, request: WebRequest, page: _Page, warning: str) -> bytes:
        shows_hidden(request)  # sets the cookie
        return self._context.page(
            request,
            "files/folder.html",
            folder=page.folder,
            is_read_only=not page.can_edit,
            denied=page.denied,
            crumbs=page.crumbs,
            rows=page.rows,
            warning=warning,
            cursor=page.cursor,
            is_gallery=page.is_gallery,
            shows_tiles=shows_tiles(request, in_gallery=page.is_gallery),
            first_page=not request.query.text("from", ""),
            order=page.order,
            is_order_chosen=bool(request.query.text("sort", "")),
            is_descending=_is_descending(request),
            # An id for each deleted entry, after a form without scripts.
            trashed=request.query.all("trashed"),
            max_upload_bytes=self._context.config.max_upload_bytes,
            # An id for the plain form, so that its files are stored once if it is sent twice.
            upload=self._context.environment.entropy(16).hex(),
        )

    async def _list(
        self,
        request: WebRequest,
        home: Home,
        folder: Folder,
        owner: str,
        cursor: str,
        *,
        limit: int = PAGE_ENTRIES,
    ) -> tuple[list[_Item], str, ListOrder]:
        """Return entries of a folder, the cursor for the next ones or "", and their order."""
        stars = Favourites(home.own)
        read = partial(
            list_sorted,
            home,
            folder.id,
            descending=_is_descending(request),
            cursor=cursor or None,
            limit=limit,
            with_hidden=wants_hidden(request),
        )
        (order, listing), (shared_ids, _) = await both(
            list_in_requested_order(request, read, is_root=folder.id == ROOT),
            both(self._shared_ids(home, folder.id), stars.load(())),
        )
        await stars.load(listing.entries)
        names = folder.names
        items = [
            _Item(
                each,
                names,
                stored_id(each.id) in shared_ids,
                stars.includes(each),
                each.owner or owner,
            )
            for each in listing.entries
        ]
        shared = [each for each in items if each.entry.owner and not each.entry.is_team_folder]
        people = await self._cloud.people.get_many(each.entry.owner for each in shared)
        for each in shared:
            each.owner_name = people[each.entry.owner].label
        await self._name_authors(request, items)
        return items, listing.cursor or "", order

    async def _name_authors(self, request: WebRequest, items: list[_Item]) -> None:
        """Name who has last changed each file, unless that was the user."""
        authors = {each.entry.author for each in items if each.entry.author}
        me = request.login.name
        if all(name_of(each) == me for each in authors):
            return
        people = await self._cloud.people.identify(authors - {VISITOR})
        labels = {key: each.label for key, each in people.items() if each.name != me}
        labels[VISITOR] = translate(tr("a visitor"))
        for each in items:
            each.author_name = labels.get(each.entry.author, "")

    async def _shared_ids(self, home: Home, folder_id: str) -> frozenset[str]:
        """Return the ids of the user's shared files and folders, or the team's inside a team folder."""
        team = await home.teams.containing(folder_id)
        tree = team.place.tree if team else home.own
        return await self._cloud.files.share_summaries.get(tree, _read_shared_ids)

    async def listing(self, request: WebRequest) -> bytes:
        """Return one page of a folder's entries as JSON."""
        home = self._home(request)
        query = request.query
        limit = query.integer("limit", 200, 1, 500)
        folder = await home.folder(query.text("folder"))
        shows_hidden(request)  # sets the cookie
        place = await home.places.place(folder.id)
        owner, start = place.tree.user, query.text("cursor", "")
        items, cursor, order = await self._list(request, home, folder, owner, start, limit=limit)
        return json_response(
            request,
            {
                "folder": folder.id,
                "is_read_only": not place.can_edit,
                "denied": place.denied,
                "crumbs": _crumbs(folder, owner),
                "entries": [each.described() async for each in paced(request.environment, items)],
                "cursor": cursor,
                "sort": order,
                "is_gallery": _is_gallery(folder, items),
            },
        )


async def _read_shared_ids(tree: Tree[Read]) -> frozenset[str]:
    return await Shares(tree).shared_ids()


def _is_gallery(folder: Folder, items: list[_Item]) -> bool:
    return folder.id != ROOT and is_gallery([each.entry for each in items])


def _crumbs(folder: Folder, owner: str) -> list[dict[str, str]]:
    """Return the breadcrumb links from the root folder to this one.

    `page` is as in `describe`.
    """
    ids = ROOT, *folder.ids
    return [
        {
            "name": name,
            "url": url,
            "id": each,
            "page": url if each == ROOT else f"{url}?id={address_of(owner, each).id}",
        }
        for (name, url), each in zip(breadcrumbs(folder), ids, strict=True)
    ]


def _size_bytes(found: _Page | Entry) -> int:
    if isinstance(found, Entry):
        return 0
    texts = [found.rows, *(text for each in found.crumbs for text in each.values())]
    return sum(each.__sizeof__() for each in texts) + 500 * found.folder.depth


def _is_descending(request: WebRequest) -> bool:
    return request.query.text("order", "") == "descending"
