"""Address books and contacts in the JSON API."""

from __future__ import annotations

import re
from functools import partial
from typing import Annotated, Final, Literal

import msgspec
from msgspec import UNSET, Meta, UnsetType

from penncloud.services.base.rights import Manage, NotAllowed, Read
from penncloud.services.collections.collections import (
    BadCollection,
    BadObject,
    CollectionExists,
    NoSuchCollection,
)
from penncloud.services.collections.file_ledger import FileLedger
from penncloud.services.contacts.books import MAX_TITLE_CHARS, AddressBook
from penncloud.services.contacts.contacts import Contact, NoSuchContact, StaleContact
from penncloud.services.contacts.fields import Fields, Labelled, PostalAddress, photo_of, photo_type
from penncloud.services.contacts.finding import all_groups, find_contacts
from penncloud.services.contacts.imports import (
    MAX_IMPORT_BYTES,
    BadImport,
    import_contacts,
)
from penncloud.services.formats.csv_tables import NotATable
from penncloud.services.formats.readings import chosen_codec
from penncloud.services.formats.tables.columns import Choices
from penncloud.services.identity.profiles import BadProfile
from penncloud.services.previews.portraits import make_photo
from penncloud.services.sheets.imported_workbooks import without_workbook
from penncloud.web.contacts._books import send_book
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.encodings import UNKNOWN_ENCODING, Encoding
from penncloud.web.core.endpoints import (
    Base64,
    Body,
    FileBody,
    FileResponse,
    IdempotencyKey,
    Page,
    Paging,
    Refusal,
    matching,
)

api = Endpoints("contacts")

_BOOK: Final = "/contacts/books/{book}"
_CARD: Final = f"{_BOOK}/contacts/{{name}}"
_NO_BOOK: Final = Refusal(404, "no_such_address_book", NoSuchCollection)
_NO_CONTACT: Final = Refusal(404, "no_such_contact", NoSuchContact)
_READ_ONLY: Final = Refusal(403, "read_only", NotAllowed)
_BAD_BOOK: Final = Refusal(409, "bad_address_book", BadCollection)
_BAD_CONTACT: Final = Refusal(409, "bad_contact", (BadObject, BadProfile))
_STALE: Final = Refusal(409, "contact_changed", StaleContact)
# Base64 of a picture from a phone.
_MAX_BODY_BYTES: Final = 10_000_000


class PublicAddressBook(msgspec.Struct):
    """An address book. `contacts` is its number of cards, or null for the directory of the cloud's people."""

    key: str
    title: str
    can_write: bool
    contacts: int | None


class AddressBookSettings(Body, frozen=True):
    title: Annotated[str, Meta(min_length=1, max_length=MAX_TITLE_CHARS)]


class ListedContact(msgspec.Struct):
    book: str
    name: str
    label: str
    emails: tuple[str, ...]
    phone: str
    organization: str


class PublicContact(Fields, frozen=True, kw_only=True):
    """A contact.

    `name` identifies it in its `book`, `etag` changes with each edit, and `photo` is an image in Base64.
    """

    book: str
    name: str
    etag: str
    photo: Base64


class ContactChange(Body, frozen=True):
    """Changes to a contact.

    Omitted fields stay unchanged. `photo` is an image in Base64; an empty string removes it.
    """

    full_name: str | UnsetType = UNSET
    last_name: str | UnsetType = UNSET
    first_name: str | UnsetType = UNSET
    middle_name: str | UnsetType = UNSET
    prefix: str | UnsetType = UNSET
    suffix: str | UnsetType = UNSET
    nickname: str | UnsetType = UNSET
    organization: str | UnsetType = UNSET
    department: str | UnsetType = UNSET
    job_title: str | UnsetType = UNSET
    emails: tuple[Labelled, ...] | UnsetType = UNSET
    phones: tuple[Labelled, ...] | UnsetType = UNSET
    addresses: tuple[PostalAddress, ...] | UnsetType = UNSET
    websites: tuple[Labelled, ...] | UnsetType = UNSET
    birthday: str | UnsetType = UNSET
    note: str | UnsetType = UNSET
    groups: tuple[str, ...] | UnsetType = UNSET
    photo: Base64 | UnsetType = UNSET


class ContactGroup(msgspec.Struct):
    title: str


@api.route("GET", "/contacts", _NO_BOOK)
async def list_contacts(
    call: Call, paging: Paging, q: str = "", group: str = "", book: str = ""
) -> Page[ListedContact]:
    """List your contacts by name, optionally filtered by `book`, `group` or the search text `q`."""
    books = call.cloud.address_books
    chosen = [await books.open(call.user, book)] if book else await books.with_cards(call.user)
    listing = await find_contacts(chosen, paging.after, paging.limit, text=q, group=group)
    found = [
        ListedContact(
            book=x.book,
            name=x.name,
            label=x.label,
            emails=x.emails,
            phone=x.phone,
            organization=x.organization,
        )
        for x in listing.contacts
    ]
    return Page(found, listing.next)


@api.route("GET", "/contacts/groups")
async def list_contact_groups(call: Call, paging: Paging) -> Page[ContactGroup]:
    """List the groups of your contacts."""
    titles = await all_groups(await call.cloud.address_books.with_cards(call.user))
    return paging.cut(map(ContactGroup, titles), lambda each: each.title)


@api.route("GET", "/contacts/books")
async def list_address_books(call: Call, paging: Paging) -> Page[PublicAddressBook]:
    """List your address books, those of your groups, and the directory of the cloud's people."""
    return paging.cut(map(_book, await call.cloud.address_books.of(call.user)), lambda x: x.key)


@api.route("POST", "/contacts/books", _BAD_BOOK, status=201)
async def create_address_book(
    call: Call, body: AddressBookSettings, idempotency_key: IdempotencyKey = ""
) -> PublicAddressBook:
    """Create an address book, only once for each Idempotency-Key."""
    books, key = call.cloud.address_books, call.uid(idempotency_key)
    try:
        return _book(await books.create(call.user, key, title=body.title))
    except CollectionExists:
        return _book(await books.open(call.user, key))


@api.route("PATCH", _BOOK, _NO_BOOK, _READ_ONLY, _BAD_BOOK)
async def rename_address_book(
    call: Call, book: str, body: AddressBookSettings
) -> PublicAddressBook:
    """Rename an address book."""
    opened = await call.cloud.address_books.open(call.user, book)
    await opened.require(Manage).update(title=body.title)
    return _book(opened)


@api.route("DELETE", _BOOK, _NO_BOOK, _READ_ONLY, _BAD_BOOK)
async def delete_address_book(call: Call, book: str) -> None:
    """Move an address book with its contacts to the trash."""
    await (await call.cloud.address_books.open(call.user, book)).require(Manage).remove()


@api.route("GET", f"{_BOOK}/export", _NO_BOOK)
async def export_contacts(
    call: Call,
    book: str,
    format: Literal["vcard3", "vcard4", "csv"] = "vcard3",
) -> FileResponse:
    """Download an address book."""
    opened = await call.cloud.address_books.open(call.user, book)
    return FileResponse(partial(send_book, book=opened, kind=format))


class ContactImport(msgspec.Struct):
    """The result of a contact import.

    `known` counts the contacts that already existed. `problems` describes the first that `failed`, and what
    was not understood.
    """

    added: int = 0
    known: int = 0
    failed: int = 0
    problems: list[str] = []


_CHOSEN_COLUMN: Final = "([^=]+)=([a-z_]+)"
_Columns = Annotated[
    str,
    matching(
        f"({_CHOSEN_COLUMN}(,|$))*",
        "pairs of HEADING=FIELD, separated by commas",
        max_length=2000,
        examples=["Who=name,3=ignore"],
    ),
]


@api.route(
    "POST",
    f"{_BOOK}/import",
    _NO_BOOK,
    _READ_ONLY,
    Refusal(409, "bad_file", (BadImport, NotATable)),
    UNKNOWN_ENCODING,
    max_body_bytes=lambda _: MAX_IMPORT_BYTES,
)
async def import_contact_file(
    call: Call, book: str, file: FileBody, encoding: Encoding = "", columns: _Columns = ""
) -> ContactImport:
    """Add the contacts in a vCard, CSV or xlsx file. Repeating it adds nothing."""
    opened = await call.cloud.address_books.open(call.user, book)
    codec, ledger = chosen_codec(encoding), FileLedger()
    data = b"".join([piece async for piece in file.pieces])
    read = await without_workbook(call.context.environment, call.context.renderer, call.user, data)
    choices = Choices(dict(re.findall(f"{_CHOSEN_COLUMN}(?:,|$)", columns)))
    await import_contacts(opened, read.data, ledger, codec, choices)
    remarks = [*ledger.remarks, str(read.remark)] if read.remark else ledger.remarks
    total = ledger.total
    return ContactImport(total.added, total.present, total.failed, ledger.problems + remarks)


@api.route(
    "POST",
    f"{_BOOK}/contacts",
    _NO_BOOK,
    _READ_ONLY,
    _BAD_CONTACT,
    status=201,
    max_body_bytes=lambda _: _MAX_BODY_BYTES,
)
async def add_contact(
    call: Call, book: str, body: ContactChange, idempotency_key: IdempotencyKey = ""
) -> PublicContact:
    """Add a contact, only once for each Idempotency-Key."""
    fields, photo = _changed(Fields(), body), await _photo(call, body)
    uid = call.uid(idempotency_key)
    return _contact(await call.cloud.contacts.add(call.user, book, fields, photo or b"", uid))


@api.route("GET", _CARD, _NO_BOOK, _NO_CONTACT)
async def get_contact(call: Call, book: str, name: str) -> PublicContact:
    """Return a contact."""
    return _contact(await call.cloud.contacts.get(call.user, book, name))


@api.route(
    "PATCH",
    _CARD,
    *(_NO_BOOK, _NO_CONTACT, _READ_ONLY, _BAD_CONTACT, _STALE),
    max_body_bytes=lambda _: _MAX_BODY_BYTES,
)
async def change_contact(
    call: Call, book: str, name: str, body: ContactChange, etag: str = ""
) -> PublicContact:
    """Change a contact.

    With `etag`, only if the contact still has that ETag. Other vCard properties are kept.
    """
    photo = await _photo(call, body)
    old = await call.cloud.contacts.get(call.user, book, name)
    fields = _changed(old.fields, body)
    return _contact(await call.cloud.contacts.edit(old, etag or old.etag, fields, photo))


@api.route("DELETE", _CARD, _NO_BOOK, _NO_CONTACT, _READ_ONLY, _STALE)
async def delete_contact(call: Call, book: str, name: str) -> None:
    """Move a contact to the trash."""
    await call.cloud.contacts.delete_named(call.user, book, name)


def _book(book: AddressBook[Read]) -> PublicAddressBook:
    count = None if book.people else book.collection.count
    return PublicAddressBook(book.key, book.title, book.can_write, count)


def _contact(contact: Contact) -> PublicContact:
    photo = photo_of(contact.card)
    return PublicContact(
        **msgspec.structs.asdict(contact.fields),
        book=contact.book.key,
        name=contact.name,
        etag=contact.etag,
        photo=photo if photo_type(photo) else b"",
    )


def _changed(old: Fields, change: ContactChange) -> Fields:
    given = msgspec.structs.asdict(change).items()
    return msgspec.structs.replace(
        old, **{k: x for k, x in given if x is not UNSET and k != "photo"}
    )


async def _photo(call: Call, change: ContactChange) -> bytes | None:
    if change.photo is UNSET:
        return None
    return change.photo and (await make_photo(call.context.renderer, call.user, change.photo)).large
