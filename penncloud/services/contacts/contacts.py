"""Shows, edits and deletes single contacts, for the pages and the API."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Final

import msgspec
from attrs import evolve, field, frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import both, gather
from penncloud.services.base.rights import Edit, Read
from penncloud.services.base.trash import NotInTrash
from penncloud.services.collections.collections import (
    DEFAULT,
    BadObject,
    Entry,
    Header,
    StoredObject,
    new_uid,
)
from penncloud.services.common import Common
from penncloud.services.contacts.books import BIRTHDAYS, AddressBook, AddressBooks
from penncloud.services.contacts.dates import iso_date
from penncloud.services.contacts.fields import (
    Fields,
    Labelled,
    PostalAddress,
    fields_of,
    is_group,
    with_fields,
    with_photo,
)
from penncloud.services.contacts.groups import CardGroups
from penncloud.services.contacts.index import (
    MAX_GROUPS_OF_CONTACT,
    MAX_LABEL_CHARS,
    group_id,
    mail_key,
)
from penncloud.services.contacts.people_cards import PEOPLE_KEY, renamed_card
from penncloud.services.contacts.regional import family_name_first, ordered_name
from penncloud.services.contacts.trash import ContactBin
from penncloud.services.contacts.vcard import Card, Line, read_card
from penncloud.store.table import Unavailable

MAX_ITEMS: Final = 100
_ADDRESS: Final = re.compile(r'(?:"[^"\n]++"|[^\s@<>,;"]++)@[^\s@<>,;"]++')


class NoSuchContact(PennCloudError):
    """The contact does not exist."""

    def __init__(self, text: str = "") -> None:
        super().__init__(text or tr("this contact does not exist"))


class StaleContact(PennCloudError):
    """The contact has changed since the user has read it."""

    def __init__(self) -> None:
        super().__init__(tr("this contact has been changed elsewhere in the meantime"))


@frozen
class Contact:
    """A card in an address book. The groups in `fields` include those that are cards."""

    book: AddressBook[Read]
    name: str
    etag: str
    card: Card
    fields: Fields
    header: Header | None = field(default=None, eq=False)  # for `Put.source`


@frozen
class Contacts:
    """Reads, adds, edits, moves and deletes single contacts.

    The methods raise Unavailable and NoSuchCollection; those that write also NotAllowed and QuotaExceeded.
    """

    _common: Common
    _books: AddressBooks

    async def get(self, user: str, key: str, name: str) -> Contact:
        """Return the contact with this name in an address book. Raises NoSuchContact."""
        book = await self._books.open(user, key)
        if key == PEOPLE_KEY:
            name = renamed_card(name, self._common.renamed.key)
        found, groups = await both(book.objects([name]), CardGroups.read(book))
        if not found or is_group(card := read_card(found[0].data)):
            raise NoSuchContact
        return _contact(book, found[0], card, groups)

    async def add(
        self, user: str, key: str, fields: Fields, photo: bytes = b"", uid: str = ""
    ) -> Contact:
        """Add a contact, or return the existing one with `uid`. Raises BadObject."""
        book = await self._books.open(user, key)
        card = Card("3.0", [Line("UID", uid or new_uid(book.environment))])
        name = f"{card.text('UID')}.vcf"
        try:
            return await self._save(Contact(book, name, "", card, Fields()), fields, photo)
        except StaleContact:
            return await self.get(user, key, name)

    async def edit(
        self, old: Contact, etag: str, fields: Fields, photo: bytes | None = None
    ) -> Contact:
        """Change a contact if it still has the given ETag. An empty `photo` removes it; None keeps it.

        Raises BadObject, StaleContact.
        """
        if etag != old.etag:
            raise StaleContact
        return await self._save(old, fields, photo)

    async def move(self, user: str, contact: Contact, key: str) -> Contact:
        """Move a contact to another address book, with its groups. Raises BadObject, StaleContact."""
        if key == contact.book.key:
            return contact
        source = contact.book.require(Edit)
        book, uid = await self._books.open(user, key), contact.card.text("UID")
        if await book.stored().names_of([uid]):
            raise BadObject(tr("“{title}” has this contact already", title=book.shown_title))
        name = f"{new_uid(book.environment)}.vcf"
        moved = await self._save(
            evolve(contact, book=book, name=name, etag=""), contact.fields, None
        )
        # For the other members of a group it is a deletion, which they can undo.
        is_final = source.group is None or source.collection.owner == book.collection.owner
        await source.delete(contact.name, partial(_check_etag, contact.etag), is_final=is_final)
        return moved

    async def delete(self, contact: Contact) -> None:
        """Move a contact to the trash. Raises StaleContact."""
        await contact.book.require(Edit).delete(contact.name, partial(_check_etag, contact.etag))

    async def delete_named(self, user: str, key: str, name: str) -> bool:
        """Delete a contact, and return whether the trash has it: not if it was damaged.

        Raises NoSuchContact, StaleContact.
        """
        book = await self._books.open(user, key)
        if damaged := await book.stored().damaged_entry(name):
            await book.require(Edit).delete(name, partial(_check_etag, damaged.etag))
        else:
            await self.delete(await self.get(user, key, name))
        return damaged is None

    async def undo(self, user: str, key: str, name: str) -> Contact:
        """Restore a contact that has just been deleted. Raises NoSuchContact, CannotRestore."""
        book = (await self._books.open(user, key)).require(Edit)
        if not await book.objects([name]):
            trash = self._books.collections.trash(book.collection.owner)
            if trashed := await trash.last_named(book.collection.id, name):
                with suppress(NotInTrash):
                    await ContactBin(self._books).restore(user, trashed.key)
        return await self.get(user, key, name)

    async def with_address(self, user: str, address: str) -> tuple[str, str] | None:
        """Return the key of the address book and the name of a contact with a mail address."""
        books, prefix = await self._books.with_cards(user), mail_key(address)
        pages = await gather(x.stored().index_after(prefix, "", 1) for x in books)
        return next(
            ((x.key, page[0][1]) for x, page in zip(books, pages, strict=True) if page), None
        )

    async def add_sender(self, user: str, full_name: str, address: str) -> Contact:
        """Return the contact with a mail address, adding one if there is none. Raises BadObject."""
        if known := await self.with_address(user, address):
            return await self.get(user, *known)
        full_name = " ".join(full_name[:MAX_LABEL_CHARS].strip("'\" ").split())
        if "@" in full_name:
            full_name = ""
        first, _, last = full_name.rpartition(" ")
        if "," in full_name:
            last, _, first = full_name.partition(",")
        first, last = (first, last) if first else (last, "")
        fields = Fields(full_name, last, first, emails=(Labelled(address),))
        return await self.add(user, DEFAULT, fields)

    async def _save(self, old: Contact, fields: Fields, photo: bytes | None) -> Contact:
        fields, book = _checked(fields, old.fields), old.book.require(Edit)
        groups, uid = await CardGroups.read(book), old.card.text("UID")
        categories = groups.categories_for(fields.groups, fields_of(old.card).groups)
        card = with_fields(old.card, msgspec.structs.replace(fields, groups=categories))
        if photo is not None:
            card = with_photo(card, photo)
        stored, _ = await book.put(
            old.name, card.encode(), partial(_check_etag, old.etag), source=old.header
        )
        await groups.set_memberships(book, uid, fields.groups, categories)
        if fields.birthday != old.fields.birthday:
            with suppress(Unavailable):  # This only makes it appear sooner.
                await self._common.jobs.schedule(BIRTHDAYS, book.collection.owner)
        return _contact(book, stored, card, await CardGroups.read(book))


def _contact(
    book: AddressBook[Read], stored: StoredObject, card: Card, groups: CardGroups
) -> Contact:
    fields = fields_of(card)
    names = {group_id(each): each for each in (*groups.of(stored.uid), *fields.groups)}
    fields = msgspec.structs.replace(fields, groups=tuple(names.values()))
    return Contact(
        book=book,
        name=stored.name,
        etag=stored.etag,
        card=card,
        fields=fields,
        header=stored.header,
    )


def _check_etag(etag: str, present: StoredObject | Entry | None) -> None:
    if etag != (present.etag if present else ""):
        raise StaleContact


def _checked(new: Fields, old: Fields) -> Fields:
    """Validate submitted fields, and drop extra spaces and empty items. Raises BadObject.

    What has not changed is accepted as it is, because apps store anything.
    """
    typed = msgspec.structs.asdict(new).items()
    new = msgspec.structs.replace(new, **{key: _text(x) for key, x in typed if isinstance(x, str)})
    if max(map(len, (new.emails, new.phones, new.addresses, new.websites))) > MAX_ITEMS:
        raise BadObject(tr("a contact can have up to {limit} entries of one type", limit=MAX_ITEMS))
    groups = {group_id(x): " ".join(x.split()) for x in new.groups if x.strip()}
    if len(groups) > max(MAX_GROUPS_OF_CONTACT, len(old.groups)):
        raise BadObject(tr("a contact can be in up to {limit} groups", limit=MAX_GROUPS_OF_CONTACT))
    if any(len(x) > MAX_LABEL_CHARS and x not in old.groups for x in groups.values()):
        raise BadObject(tr("a group name can have up to {limit} characters", limit=MAX_LABEL_CHARS))
    if new.birthday and not iso_date(new.birthday):
        raise BadObject(
            tr(
                "“{birthday}” is not a date such as 1980-03-22 or --03-22",
                birthday=new.birthday[:40],
            )
        )
    known = {each.value for each in old.emails}
    new = msgspec.structs.replace(
        new,
        emails=tuple(x if x.value in known else clean_email(x) for x in _items(new.emails)),
        phones=_items(new.phones),
        addresses=_items(new.addresses),
        websites=_items(new.websites),
        birthday=iso_date(new.birthday),
        groups=tuple(groups.values()),
    )
    has_new_parts = new.composed_name not in ("", old.composed_name)
    if has_new_parts and new.full_name == old.full_name:
        new = msgspec.structs.replace(new, full_name=_following_name(old, new))
    if not new.full_name and (name := ordered_name(new)) != new.composed_name:
        new = msgspec.structs.replace(new, full_name=name)
    if not new.full_name and not new.composed_name:
        raise BadObject(tr("enter a name, an organization, an email address or a phone number"))
    return new


def _following_name(old: Fields, new: Fields) -> str:
    """Return the display name for new parts of a name, or "" for the usual one.

    A display name that is not made of its parts stays.
    """
    plain = f"{old.first_name} {old.last_name}".strip()
    if old.full_name in (old.composed_name, family_name_first(old), plain):
        return ""
    for before, after in zip(_names_with_comma(old), _names_with_comma(new), strict=True):
        if before == old.full_name:
            return after
    return old.full_name


def _names_with_comma(fields: Fields) -> list[str]:
    """Return the forms of "Last, First" that Outlook, Thunderbird and directories write."""
    first, middle = fields.first_name, fields.middle_name
    forms = (
        (first, middle),
        (first,),
        (first, middle, fields.suffix),
        (fields.prefix, first, middle, fields.suffix),
    )
    given_names = (" ".join(filter(None, parts)) for parts in forms)
    return [", ".join(filter(None, (fields.last_name, given))) for given in given_names]


def _text(typed: str) -> str:
    return re.sub(r"\r\n?", "\n", typed).strip()


def _items[Item: (Labelled, PostalAddress)](items: Sequence[Item]) -> tuple[Item, ...]:
    cleaned = (type(each)(*map(_text, msgspec.structs.astuple(each))) for each in items)
    return tuple(x for x in cleaned if (x.value if isinstance(x, Labelled) else any(x.parts)))


def clean_email(item: Labelled) -> Labelled:
    """Extract the bare email address from pasted input, such as `Ada <ada@example.org>`.

    Raises BadObject.
    """
    text = re.sub("[\u200b-\u200f\u202a-\u202e\u2060\ufeff]", "", item.value[:1000])
    text = unicodedata.normalize("NFKC", text).rstrip(",;、 ")
    if text.endswith(">") and text.count("<") == 1:
        text = text[text.index("<") + 1 : -1].strip()
    text = re.sub(r"(?i)\Amailto:", "", text)
    if not _ADDRESS.fullmatch(text):
        raise BadObject(tr("“{value}” is not a single email address", value=item.value[:100]))
    return Labelled(text, item.label)
