"""The trash of contacts, their groups and address books. Those who can edit an address book see it."""

from __future__ import annotations

from collections.abc import Collection as Keys
from collections.abc import Sequence
from typing import Final
from urllib.parse import urlencode

from attrs import evolve

from penncloud.platform.i18n import tr
from penncloud.services.base.rights import Edit
from penncloud.services.base.trash import Restored, TrashItem
from penncloud.services.collections.bins import CollectionBin, Place, Places
from penncloud.services.collections.collections import BadObject, Collection
from penncloud.services.collections.trash import HOME, Trashed
from penncloud.services.contacts.books import (
    BIRTHDAYS,
    IN_GROUP,
    AddressBook,
    AddressBooks,
    contact_path,
    shared_key,
)
from penncloud.services.contacts.fields import NO_NAME, fields_of, is_group
from penncloud.services.contacts.groups import CardGroups, group_titles
from penncloud.services.contacts.index import group_id, put_of
from penncloud.services.contacts.vcard import read_card
from penncloud.services.identity.grants import may_purge
from penncloud.services.identity.quotas import QuotaExceeded

_KINDS: Final = {
    "contact": (tr("Contact"), "account"),
    "contact-group": (tr("Contact group"), "label"),
    "address-book": (tr("Address book"), "archive"),
}


class ContactBin(CollectionBin):
    def __init__(self, books: AddressBooks) -> None:
        super().__init__(books.collections, books.reads)
        self._books = books

    async def places(self, user: str) -> list[Place]:
        books = [each for each in await self._books.with_cards(user) if each.can_write]
        managed = dict.fromkeys(each.collection.owner for each in books if each.can_manage)
        places = [Place(owner, HOME) for owner in managed]
        for book in books:
            can_remove = book.group is None or may_purge(book.group, user)
            owner, title = book.collection.owner, book.shown_title
            places.append(Place(owner, book.collection.id, title, can_remove=can_remove))
        return places

    async def describe(
        self, user: str, places: Places, entries: Sequence[Trashed]
    ) -> list[TrashItem]:
        return [self._item(places[each.owner, each.place], each) for each in entries]

    def _item(self, place: Place, trashed: Trashed) -> TrashItem:
        kind = trashed.label.kind
        title = tr("No name") if trashed.label.title == NO_NAME else trashed.label.title
        label, icon = _KINDS[kind]
        return TrashItem(
            key=trashed.key,
            kind=kind,
            label=label,
            icon=icon,
            title=title,
            deleted_at=trashed.deleted_at,
            place=place.title,
        )

    async def restore_object(self, user: str, collection: Collection, trashed: Trashed) -> Restored:
        """Restore a contact with its groups, or a group, from the trash."""
        stored = await self.restorable(collection, trashed)
        card = read_card(stored.data)
        book = self._books.as_owner(collection)
        put = evolve(
            put_of(stored.name, card, stored.data, stored.header), modified=stored.modified
        )
        existing = await group_titles(book)
        await book.change([put], (), trashed.take_operations())
        if is_group(card):
            return Restored(_book_path(user, collection))
        remarks = [
            tr("The group “{group}” no longer existed, and was created again.", group=each)
            for each in fields_of(card).groups
            if group_id(each) not in existing
        ]
        rejoined = await _rejoin_groups(book, trashed)
        return Restored(
            contact_path(_key_for(user, collection), stored.name), (*remarks, *rejoined)
        )

    async def restore_collection(
        self, user: str, trashed: Trashed, access: Keys[str] = ()
    ) -> Restored:
        await self.collections.jobs.expect_change(BIRTHDAYS, trashed.owner)
        return Restored(_book_path(user, await self.collections.restore(trashed)))


async def _rejoin_groups(book: AddressBook[Edit], trashed: Trashed) -> list[str]:
    """Add a restored contact to the group cards from which an app has removed it. Return remarks."""
    notes = trashed.label.notes
    cards = {key.removeprefix(IN_GROUP): x for key, x in notes.items() if key.startswith(IN_GROUP)}
    if not cards:
        return []
    groups = await CardGroups.read(book)
    remarks: list[str] = []
    for name, title in cards.items():
        try:
            if not await groups.rejoin(book, trashed.entry.uid, name, title):
                remarks.append(
                    tr(
                        "Not added back to the group “{group}”, which has been deleted.",
                        group=title,
                    )
                )
        except BadObject, QuotaExceeded:
            remarks.append(
                tr("Not added back to the group “{group}”, because there is no room.", group=title)
            )
    return remarks


def _key_for(user: str, collection: Collection) -> str:
    return collection.name if collection.owner == user else shared_key(collection)


def _book_path(user: str, collection: Collection) -> str:
    return f"/contacts?{urlencode({'book': _key_for(user, collection)})}"
