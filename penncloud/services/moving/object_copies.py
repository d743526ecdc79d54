"""Looks up the local copies of an old system's events, tasks and contacts, and their import marks."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Final, Literal, TypeAlias

from attrs import evolve, frozen

from penncloud.platform.environment import Environment
from penncloud.platform.scheduling.long_work import Pace, chunks
from penncloud.services.base.records import Row
from penncloud.services.base.rights import Manage
from penncloud.services.calendars.view import CalendarView
from penncloud.services.collections.collections import StoredObject
from penncloud.services.contacts.books import AddressBook
from penncloud.services.contacts.earlier import CONTENT_UID
from penncloud.services.contacts.vcard import read_card
from penncloud.services.moving.marks import HREFS, OBJECTS, OTHER_UIDS, key_of
from penncloud.services.moving.old_objects import Person, content_digest

# An object has up to three marks, and a mutation can have 256 operations.
AT_ONCE: Final = 80
# Comparing takes the square of the number of objects with one UID or name.
MAX_COMPARED: Final = 20
# The mark of an object that was left out, because a different one with its UID was here before.
NEVER_COPIED: Final = "none"

Opened: TypeAlias = CalendarView[Manage] | AddressBook[Manage]


@frozen
class Target:
    """The local calendar or address book into which one from the old system is imported.

    `opened` is None if it does not exist. `others` are the owner's other ones. For `beside`, see
    `MovedContainer`.

    `id` is its id in the import marks.
    """

    kind: Literal["calendar", "book"]
    title: str
    id: str
    opened: Opened | None
    others: Sequence[Opened]
    beside: str = ""

    @property
    def is_deleted(self) -> bool:
        return self.opened is None and bool(self.id)

    def key(self, uid: str) -> str:
        return key_of(self.kind, self.id, uid)


@frozen
class Copy:
    """What is known locally about an imported event or contact: its import record and stored object.

    `href` is that of the old object on a DAV server, or "" if unknown.

    `mark` is the digest of what was imported, and `home` the collection that has the object.
    """

    mark: str | None = None
    href: str = ""
    stored: StoredObject | None = None
    home: Opened | None = None
    is_replaceable: bool = True

    @property
    def is_known(self) -> bool:
        return self.mark is not None or self.stored is not None

    @property
    def digest(self) -> str:
        return content_digest(self.stored.data) if self.stored else ""

    @property
    def is_as_copied(self) -> bool:
        return self.digest == self.mark

    def has_had(self, data: bytes) -> bool:
        """Return whether the copy has this content now, or had it when it was imported."""
        return content_digest(data) in (self.mark, self.digest)


class EarlierCards:
    """The previously imported contacts that had no UID, keyed by the UIDs assigned to them here."""

    def __init__(self, people: Mapping[str, Person]) -> None:
        self.people = people
        self._by_name: defaultdict[str, list[str]] = defaultdict(list)
        self._by_details: defaultdict[frozenset[str], list[str]] = defaultdict(list)
        for uid, person in people.items():
            self._by_name[person.name].append(uid)
            if person.details:
                self._by_details[person.details].append(uid)

    def related_to(self, person: Person) -> dict[str, Person]:
        """Return the earlier contacts with the same name or the same details as a person, by UID."""
        groups = self._by_name.get(person.name, []), self._by_details.get(person.details, [])
        return {
            uid: self.people[uid] for uids in groups if len(uids) <= MAX_COMPARED for uid in uids
        }


@frozen
class Copies:
    """Finds the objects already imported into a calendar or address book. Methods raise Unavailable."""

    target: Target
    _marks: Row | None

    async def find(self, uids: Sequence[str]) -> dict[str, Copy]:
        """Look up the earlier imported event or contact for each UID, even in another collection.

        Its user may have moved it out of the target calendar or address book.
        """
        target = self.target
        copies = await self._read_marks(target, uids)
        if target.opened:
            for each in await stored_in(target.opened, uids):
                copies[each.uid] = evolve(copies[each.uid], stored=each, home=target.opened)
        for other in target.others:
            is_beside = other.collection.id == target.beside
            absent = [
                uid for uid, copy in copies.items() if not copy.stored and (copy.mark or is_beside)
            ]
            found = await stored_in(other, absent)
            # An object with a mark there is the copy of another old one.
            there = evolve(target, id=other.collection.id)
            marked = await self._read_marks(there, [each.uid for each in found])
            for each in found:
                if is_beside or marked[each.uid].mark is None:
                    copies[each.uid] = evolve(
                        copies[each.uid], stored=each, home=other, is_replaceable=not is_beside
                    )
        return copies

    async def other_uids(self, uids: Sequence[str]) -> dict[str, list[str]]:
        """Return, for each old UID, the additional UIDs under which objects with that UID were stored."""
        if self._marks is None or not uids:
            return {uid: [] for uid in uids}
        found = await self._marks.get_many([OTHER_UIDS[self.target.key(uid)] for uid in uids])
        return {uid: each or [] for uid, each in zip(uids, found, strict=True)}

    async def earlier_cards(self, environment: Environment) -> EarlierCards:
        """Scan all address books for imported contacts whose UIDs were derived from their content."""
        if self._marks is None:
            return EarlierCards({})
        people: dict[str, Person] = {}
        pace = Pace(environment)
        books = [self.target.opened] if self.target.opened else []
        for book in (*books, *self.target.others):
            async for each in book.stored().all_objects():
                await pace.step()
                if CONTENT_UID.fullmatch(each.uid):
                    people.setdefault(each.uid, Person.of(read_card(each.data)))
        imported: dict[str, Person] = {}
        for uids in chunks(people, AT_ONCE):
            copies = await self._read_marks(self.target, uids)
            imported |= {uid: people[uid] for uid in uids if copies[uid].mark}
        return EarlierCards(imported)

    async def _read_marks(self, target: Target, uids: Sequence[str]) -> dict[str, Copy]:
        if self._marks is None or not uids:
            return dict.fromkeys(uids, Copy())
        keys = [target.key(uid) for uid in uids]
        marks = await self._marks.get_many([OBJECTS[key] for key in keys])
        hrefs = await self._marks.get_many([HREFS[key] for key in keys])
        found = zip(uids, marks, hrefs, strict=True)
        return {uid: Copy(mark, href or "") for uid, mark, href in found}


async def stored_in(opened: Opened, uids: Sequence[str]) -> list[StoredObject]:
    if not uids:
        return []
    names = await opened.stored().names_of(uids)
    return await opened.stored().objects([*names.values()]) if names else []
