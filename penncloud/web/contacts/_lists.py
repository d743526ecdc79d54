"""The list of contacts: all, those of an address book or group, or those that a search finds."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Final
from urllib.parse import urlencode

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import both
from penncloud.services.base.records import RowCache
from penncloud.services.base.rights import Edit, Read
from penncloud.services.collections.collections import NoSuchCollection
from penncloud.services.contacts.books import AddressBook, contact_path
from penncloud.services.contacts.finding import Listing, all_groups, find_contacts
from penncloud.services.contacts.groups import group_titles, rename_group
from penncloud.services.contacts.index import MAX_LABEL_CHARS, group_id
from penncloud.services.formats.collation import alphabet_tag
from penncloud.web.core.application import see_other
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest

PAGE_CONTACTS: Final = 100
_KEPT_BYTES: Final = 8 * 1024 * 1024


@frozen
class Places:
    """The address books and groups in the sidebar."""

    books: Sequence[AddressBook[Read]]
    groups: tuple[str, ...]
    listed_books: tuple[tuple[str, str, str], ...]  # key, title and icon


async def places_of(books: Sequence[AddressBook[Read]]) -> Places:
    groups = await all_groups([each for each in books if not each.people])
    listed = [(each.key, each.shown_title, _icon(each)) for each in books]
    return Places(books, tuple(groups), tuple(listed))


def _icon(book: AddressBook[Read]) -> str:
    if book.people:
        return "account"
    return "people" if book.group else "archive"


def list_arguments(request: WebRequest) -> dict[str, str]:
    """Return the query parameters that identify a page of the contact list."""
    return {x: text for x in ("book", "group", "q", "after") if (text := request.query.text(x, ""))}


_Page = tuple[Places, Listing]


class ListPages(Pages):
    def __init__(self, context: WebContext) -> None:
        super().__init__(context)
        self._pages: RowCache[tuple[str, ...], _Page] = RowCache(
            "contact_pages", context.table, _KEPT_BYTES, context.environment.now
        )

    async def show(self, request: WebRequest) -> bytes:
        query = request.query
        key, group, after = (query.text(each, "") for each in ("book", "group", "after"))
        text = query.text("q", "").strip()
        group = "" if text else group
        asked = request.login.name, key, group, text, after
        places, listing = await self._pages.get(
            (*asked, alphabet_tag()), partial(self._read, *asked)
        )
        place = {name: x for name, x in {"book": key, "group": group, "q": text}.items() if x}
        deleted = query.text("deleted", ""), query.text("from", "")
        return await self._context.long_page(
            request,
            "contacts/list.html",
            places=places,
            list_query=urlencode(list_arguments(request)),
            book=next((each for each in places.books if each.key == key), None),
            group=group,
            text=text,
            listing=listing,
            first_url=f"/contacts?{urlencode(place)}" if after else "",
            next_url=f"/contacts?{urlencode(place | {'after': listing.next})}",
            undo_url=f"{contact_path(deleted[1], deleted[0])}/undo" if all(deleted) else "",
            max_label_chars=MAX_LABEL_CHARS,
        )

    async def _read(self, user: str, key: str, group: str, text: str, after: str) -> _Page:
        books = await self._cloud.address_books.of(user)
        with_cards = [each for each in books if not each.people]
        chosen = [each for each in books if each.key == key] if key else with_cards
        if not chosen:
            raise NoSuchCollection(tr("this address book does not exist"))
        return await both(
            places_of(books), find_contacts(chosen, after, PAGE_CONTACTS, text=text, group=group)
        )

    async def change_group(self, request: WebRequest) -> bytes:
        """Rename or delete a group of contacts."""
        form = request.form()
        is_deletion = bool(form.text("delete", ""))
        title = "" if is_deletion else " ".join(form.text("title").split())
        if not title and not is_deletion:
            raise WebError(422, tr("Enter a name for the group."))
        books = await self._books_to_change(request.login.name, form.text("group"))
        if title:
            await _check_group(books, form.text("group"), title)
        for book in books:
            await rename_group(book, form.text("group"), title)
        return see_other(
            request, f"/contacts?{urlencode({'group': title})}" if title else "/contacts"
        )

    async def _books_to_change(self, user: str, group: str) -> Sequence[AddressBook[Edit]]:
        """Return the user's own address books, unless only shared ones have a group. Raises NotAllowed.

        So nobody changes the group of their colleagues by tidying up a private one with the same name.
        """
        books = await self._cloud.address_books.with_cards(user)
        having = [x for x in books if group_id(group) in await group_titles(x)]
        if not having or any(each.group is None for each in having):
            return [each.require(Edit) for each in books if each.group is None]
        return [each.require(Edit) for each in [x for x in having if x.can_write] or having]


async def _check_group(books: Sequence[AddressBook[Read]], group: str, title: str) -> None:
    """Raise WebError if a group being renamed exists under neither its old nor its new name.

    A group has no other identifier.
    """
    present = set(map(group_id, await all_groups(books)))
    if group_id(group) not in present and group_id(title) not in present:
        problem = tr(
            "The group “{group}” was renamed or deleted elsewhere, so it was not renamed to “{title}”.",
            group=group[:MAX_LABEL_CHARS],
            title=title[:MAX_LABEL_CHARS],
        )
        raise WebError(409, problem)
