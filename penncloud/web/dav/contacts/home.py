"""The CardDAV address book home: the collection of a user's address books."""

from __future__ import annotations

import re
import sys
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, Final

from penncloud.services.base.fair_queue import QueueFull
from penncloud.services.base.rights import Edit, Manage, NotAllowed, Read
from penncloud.services.collections.collections import Changes, Entry, StoredObject
from penncloud.services.collections.store import AppProperties
from penncloud.services.contacts.books import AddressBook
from penncloud.services.contacts.large_cards import MAX_SENT_BYTES
from penncloud.services.contacts.people_cards import PEOPLE_KEY
from penncloud.services.contacts.versions import as_version
from penncloud.services.previews.renderer import RenderingFailed
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.dav.contacts.reports import DEFAULT_VERSION, READER, REPORTS
from penncloud.web.dav.core.server import WebDav, reports
from penncloud.web.dav.core.xml import PropertyChange, escape
from penncloud.web.dav.homes.names import ADDRESS_BOOKS_URL, CARD
from penncloud.web.dav.homes.properties import DISPLAY_NAME, common_properties, of_folder, setting
from penncloud.web.dav.homes.reports import MAX_REPORT_ELEMENTS
from penncloud.web.dav.homes.tree import Folder, Home, Stored, make_collection

_DATA: Final = f"{CARD}address-data"
_DESCRIPTION: Final = f"{CARD}addressbook-description"
_ACCEPTS_4: Final = re.compile(r'\s*text/vcard[^,]*;\s*version="?4\.0')


class BookFolder(Folder):
    resource_type = "<card:addressbook/>"

    def __init__(self, user: str, book: AddressBook[Read]) -> None:
        self.book = book
        self.key, self.title = book.key, book.title
        self.owner = book.group.name if book.group else user
        self.token = book.collection.token
        stored = book.collection.properties
        self.properties = {name: xml for name, xml in stored.items() if name.startswith("{")}
        self.may_write = book.can_write
        self.may_configure = book.can_manage
        if book.people:  # Each page would read the whole directory.
            self.page_size = sys.maxsize

    async def objects(self, names: Sequence[str]) -> list[StoredObject]:
        return await self.book.objects(names)

    async def damaged_entry(self, name: str) -> Entry | None:
        return await self.book.stored().damaged_entry(name)

    async def changes(self, token: str, limit: int) -> Changes:
        return await self.book.changes(token, limit)

    async def put(self, name: str, data: bytes, etag: str | None) -> StoredObject:
        stored, _ = await self.book.require(Edit).put(
            name, data, partial(_check_etag, etag), source=self.source
        )
        return stored

    async def delete(self, name: str, etag: str | None) -> None:
        await self.book.require(Edit).delete(name, partial(_check_etag, etag))

    async def change_properties(self, changes: Sequence[PropertyChange]) -> None:
        await self.book.require(Manage).update(
            **_settings(changes, self.book.collection.properties)
        )

    async def remove(self) -> None:
        await self.book.require(Manage).remove()


def _check_etag(etag: str | None, present: StoredObject | Entry | None) -> None:
    if etag is not None and etag != (present.etag if present else ""):
        raise WebError(412, "The contact has been changed in the meantime.")


def _settings(changes: Sequence[PropertyChange], present: Mapping[str, str]) -> dict[str, Any]:
    """Convert WebDAV property changes to the arguments for `AddressBook.update`."""
    settings: dict[str, Any] = {}
    for change in changes:
        if change.name == DISPLAY_NAME:
            settings["title"] = change.text
        elif change.name == _DESCRIPTION:
            settings["description"] = change.text
        elif change.xml is None:
            settings.setdefault("properties", dict(present)).pop(change.name, None)
        else:
            settings.setdefault("properties", dict(present))[change.name] = change.xml
    return settings


class AddressBookHome(Home[BookFolder]):
    properties = {
        **common_properties(_DATA, REPORTS),
        _DESCRIPTION: setting(
            _DESCRIPTION,
            of_folder(lambda folder: escape(folder.book.collection.description) or None),
        ),
        f"{CARD}supported-address-data": of_folder(
            lambda _: (
                f'<card:address-data-type content-type="text/vcard" version="{DEFAULT_VERSION}"/>'
            )
        ),
        f"{CARD}max-resource-size": of_folder(lambda _: str(MAX_SENT_BYTES)),
        f"{CARD}supported-collation-set": of_folder(lambda _: READER.collations),
    }
    errors = {**Home.errors, NotAllowed: 403, RenderingFailed: 503, QueueFull: 503}
    prefix = "card"
    collection_type = f"{CARD}addressbook"
    data_property = _DATA
    invalid_data = "valid-address-data"
    media_type = "text/vcard"
    settings = frozenset((DISPLAY_NAME, _DESCRIPTION))
    max_sent_bytes = MAX_SENT_BYTES
    virtual_paths = frozenset(((), (PEOPLE_KEY,)))

    def app_properties(self) -> AppProperties:
        return self.cloud.address_books.collections.app_properties(self.user)

    async def folders(self) -> list[BookFolder]:
        return [
            BookFolder(self.user, book) for book in await self.cloud.address_books.of(self.user)
        ]

    async def folder(self, key: str) -> BookFolder:
        return BookFolder(self.user, await self.cloud.address_books.open(self.user, key))

    async def create(self, key: str, settings: Sequence[PropertyChange]) -> None:
        await self.cloud.address_books.create(self.user, key, **_settings(settings, {}))

    def content(self, stored: Stored) -> bytes:
        self.request.setHeader("vary", "Accept")
        wants_4 = _ACCEPTS_4.match((self.request.getHeader("accept") or "").lower())
        return as_version(stored.data, "4.0" if wants_4 else DEFAULT_VERSION)


def mount_address_books(app: Application, context: WebContext) -> None:
    WebDav(app, context, AddressBookHome).mount(
        f"{ADDRESS_BOOKS_URL}/<user>",
        REPORT=reports(REPORTS, MAX_REPORT_ELEMENTS),
        MKCOL=make_collection,
    )
