"""Groups of contacts, in both forms that apps use.

Android and Thunderbird name the groups in the CATEGORIES of each contact. Apple's programs store a card that
lists the members. Pages show one group for both. A new group is a card if the address book has such cards.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec
from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import TEXT
from penncloud.services.base.rights import Edit, Read
from penncloud.services.collections.collections import BadObject, new_uid
from penncloud.services.contacts.books import MAX_GROUPS, AddressBook
from penncloud.services.contacts.fields import (
    bare_uid,
    fields_of,
    group_card,
    with_fields,
    with_member,
)
from penncloud.services.contacts.index import (
    GROUP_CARDS,
    GROUP_MEMBERS,
    MAX_LABEL_CHARS,
    group_id,
    group_prefix,
    put_of,
)
from penncloud.services.contacts.vcard import Card, read_card

_BATCH: Final = 100


@frozen
class CardGroups:
    """An address book's groups that are stored as cards (Apple's form): titles and members, by card name."""

    _book: AddressBook[Read]
    _titles: dict[str, str]
    _members: dict[str, str]

    @classmethod
    async def read(cls, book: AddressBook[Read]) -> CardGroups:
        titles = await _card_titles(book)
        members = await book.stored().index_values(TEXT, GROUP_MEMBERS, [*titles])
        return cls(book, titles, members)

    def of(self, uid: str) -> list[str]:
        """Return the titles of the groups that contain a contact."""
        return [title for name, title in self._titles.items() if self._has(name, uid)]

    def categories_for(self, wanted: Sequence[str], present: Sequence[str]) -> tuple[str, ...]:
        """Return the groups to write to a contact's CATEGORIES, whose current values are `present`."""
        known = self._book.categories().keys() - set(map(group_id, self._titles.values()))
        known |= set(map(group_id, present))
        return tuple(x for x in wanted if not self._titles or group_id(x) in known)

    async def set_memberships(
        self, book: AddressBook[Edit], uid: str, wanted: Sequence[str], categories: Sequence[str]
    ) -> None:
        """Make a contact a member of the `wanted` groups only. Missing cards are created."""
        ids = set(map(group_id, wanted))
        for name, title in self._titles.items():
            if (is_member := group_id(title) in ids) != self._has(name, uid):
                await _set_member(book, name, uid, is_member=is_member)
        existing = set(map(group_id, (*self._titles.values(), *categories)))
        for title in wanted:
            if group_id(title) not in existing:
                own_uid = new_uid(book.environment)
                card = with_member(group_card(own_uid, title), uid, is_member=True)
                await book.put(f"{own_uid}.vcf", card.encode())

    async def rejoin(self, book: AddressBook[Edit], uid: str, name: str, title: str) -> bool:
        """Add a contact to the card `name`, or else to one with its title. Return whether there is one."""
        namesakes = (x for x, each in self._titles.items() if group_id(each) == group_id(title))
        card = name if name in self._titles else next(namesakes, "")
        if card and not self._has(card, uid):
            await _set_member(book, card, uid, is_member=True)
        return bool(card)

    def _has(self, name: str, uid: str) -> bool:
        return f"\n{bare_uid(uid)}\n" in self._members.get(name, "")


async def group_titles(book: AddressBook[Read]) -> dict[str, str]:
    """Return the titles of all contact groups, whether group cards or CATEGORIES values, by `group_id`."""
    cards = {group_id(each): each for each in (await _card_titles(book)).values()}
    return {key: title for key, (title, _) in book.categories().items()} | cards


async def card_members(book: AddressBook[Read], group: str) -> list[str]:
    """Return the names of the contacts that the cards of a group list."""
    names = await _cards_of(book, group)
    lists = await book.stored().index_values(TEXT, GROUP_MEMBERS, names)
    uids = [uid for each in lists.values() for uid in each.split("\n") if uid]
    found = await book.stored().names_of(uids)
    as_urns = [f"urn:uuid:{each}" for each in uids if each not in found]
    return [*(found | await book.stored().names_of(as_urns)).values()]


async def rename_group(book: AddressBook[Edit], group: str, title: str) -> None:
    """Rename a group, or with an empty title delete it. Its contacts stay. Raises BadObject."""
    title = " ".join(title.split())
    if len(title) > MAX_LABEL_CHARS:
        raise BadObject(tr("a group name can have up to {limit} characters", limit=MAX_LABEL_CHARS))
    for name in await _cards_of(book, group):
        if title:
            await _rename_card(book, name, title)
        else:
            await book.delete(name)
    prefix, last = group_prefix(group), ""
    while page := await book.stored().index_after(prefix, last, _BATCH):
        for _, name, _ in page:
            await _rename_category(book, name, group, title)
        last = f"{page[-1][0]}\0{page[-1][1]}"


async def _card_titles(book: AddressBook[Read]) -> dict[str, str]:
    if not book.collection.count:
        return {}
    found = await book.stored().index_after(GROUP_CARDS, "", MAX_GROUPS)
    return {name: title for _, name, title in found}


async def _cards_of(book: AddressBook[Read], group: str) -> list[str]:
    return [
        name for name, x in (await _card_titles(book)).items() if group_id(x) == group_id(group)
    ]


async def _read(book: AddressBook[Edit], name: str) -> Card | None:
    """Read a card so that the next `change` fails if it has changed."""
    await book.refresh()
    return next((read_card(each.data) for each in await book.objects([name])), None)


@retry_on_conflict
async def _set_member(book: AddressBook[Edit], name: str, uid: str, *, is_member: bool) -> None:
    if card := await _read(book, name):
        data = with_member(card, uid, is_member=is_member).encode()
        await book.change([put_of(name, read_card(data), data)])


@retry_on_conflict
async def _rename_card(book: AddressBook[Edit], name: str, title: str) -> None:
    if card := await _read(book, name):
        card = with_fields(
            card, msgspec.structs.replace(fields_of(card), full_name=title, last_name=title)
        )
        await book.change([put_of(name, card, card.encode())])


@retry_on_conflict
async def _rename_category(book: AddressBook[Edit], name: str, group: str, title: str) -> None:
    if card := await _read(book, name):
        fields = fields_of(card)
        renamed = (title if group_id(each) == group_id(group) else each for each in fields.groups)
        groups = tuple(dict.fromkeys(filter(None, renamed)))
        card = with_fields(card, msgspec.structs.replace(fields, groups=groups))
        await book.change([put_of(name, card, card.encode())], await book.summaries([name]))
