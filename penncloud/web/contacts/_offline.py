"""Contacts for offline reading. Each item's key is the key of an address book.

A device that has a book asks with `since` for only the rows that have changed. See js/offline/rows.js.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

from markupsafe import Markup

from penncloud.platform.cache import Cache
from penncloud.platform.i18n import Locale, reader_locale
from penncloud.platform.scheduling.long_work import chunks, paced
from penncloud.services.base.concurrency import KeyedLock
from penncloud.services.base.rights import Read
from penncloud.services.collections.collections import Changes, UnknownToken
from penncloud.services.contacts.books import AddressBook
from penncloud.services.contacts.fields import fields_of
from penncloud.services.contacts.finding import find_contacts
from penncloud.services.contacts.vcard import read_card
from penncloud.web.contacts._cards import phone_url
from penncloud.web.contacts._form import birthday_text, shown_label
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.offline import OfflineItem
from penncloud.web.core.request import WebRequest

MAX_BOOKS: Final = 10
MAX_IN_BOOK: Final = 2000
_MAX_CHANGES: Final = 200
_CARDS_AT_ONCE: Final = 20
_MAX_BOOK_CHARS: Final = 5_000_000
_DIRECTORIES_BYTES: Final = 8 * 1024 * 1024


class _WholeBook(NamedTuple):
    rows: str
    is_cut: bool


class ContactCopies(Pages):
    def __init__(self, context: WebContext) -> None:
        super().__init__(context)
        self._directories: Cache[Locale, _WholeBook] = Cache("offline_people", _DIRECTORIES_BYTES)
        self._rendering = KeyedLock(context.environment.reactor)

    async def items(self, request: WebRequest) -> list[OfflineItem]:
        books = await self._books(request)
        titles = [(each.key, each.title) for each in books]
        items = []
        for each in books:
            places = [f"/contacts/books/{each.key}", f"/contacts?book={each.key}"]
            if each is books[0]:
                places.append("/contacts")
            items.append(OfflineItem(each.key, (titles, each.collection.token), places))
        return items

    async def render(self, request: WebRequest, key: str) -> str:
        book = await self._cloud.address_books.open(request.login.name, key)
        page = partial(
            self._context.macro("contacts/offline.html", "book"),
            book,
            await self._books(request),
            limit=MAX_IN_BOOK,
        )
        if changes := await _changes(book, request.query.text("since", "")):
            names = [each.name for each in changes.entries]
            rows = await self._rows(book, await _positions(book, names))
            return page(list(rows.values()), changes.token, replaced=names)
        whole = await (self._directory(book) if book.people else self._whole(book))
        return page([whole.rows], book.collection.token, is_cut=whole.is_cut)

    async def _whole(self, book: AddressBook[Read]) -> _WholeBook:
        listing = await find_contacts([book], "", MAX_IN_BOOK)
        positions = {x.name: x.name if book.people else x.position for x in listing.contacts}
        rows = await self._rows(book, positions)
        return _WholeBook(
            Markup().join(rows[name] for name in positions if name in rows),
            is_cut=bool(listing.next) or len(rows) < len(positions),
        )

    async def _directory(self, book: AddressBook[Read]) -> _WholeBook:
        """Render the book of the cloud's people, once for all devices with the same locale."""
        locale = reader_locale.get()
        version = book.collection.token, self._cloud.renamed.version
        async with self._rendering.hold():
            whole = self._directories.get(locale, version)
            if whole is None:
                whole = await self._whole(book)
                self._directories.put(locale, whole, version, size_bytes=whole.rows.__sizeof__())
        return whole

    async def _rows(self, book: AddressBook[Read], positions: Mapping[str, str]) -> dict[str, str]:
        """Render contacts. `positions` has the sort key of each, by its name."""
        render = self._context.macro("contacts/offline.html", "contact")
        rows: dict[str, str] = {}
        for some in chunks(list(positions), _CARDS_AT_ONCE):
            async for each in paced(self._context.environment, await book.objects(some)):
                fields = fields_of(read_card(each.data))
                birthday = birthday_text(fields.birthday)
                position = positions[each.name].encode().hex()
                rows[each.name] = render(
                    book,
                    each.name,
                    fields,
                    birthday,
                    shown_label=shown_label,
                    phone_url=phone_url,
                    position=position,
                )
            if sum(map(len, rows.values())) > _MAX_BOOK_CHARS:
                break
        return rows

    async def _books(self, request: WebRequest) -> list[AddressBook[Read]]:
        *own, people = await self._cloud.address_books.of(request.login.name)
        return [*own[: MAX_BOOKS - 1], people]


async def _changes(book: AddressBook[Read], token: str) -> Changes | None:
    """Return all changes since a sync token, or None if the device needs the whole book."""
    if token:
        with suppress(UnknownToken):
            changes = await book.changes(token, _MAX_CHANGES)
            return None if changes.more else changes
    return None


async def _positions(book: AddressBook[Read], names: list[str]) -> dict[str, str]:
    if book.people:
        return {name: name for name in names}
    return {each.name: each.position for each in await book.summaries(names)}
