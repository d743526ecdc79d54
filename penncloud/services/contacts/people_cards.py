"""Presents the directory of the cloud's users as a read-only address book. Its cards are not stored.

The sync token has the versions of the directory's two marks. The changes after a token are the copies with a
later version, where a disabled user counts as deleted. A removed user leaves no copy, so clients start over.
"""

from __future__ import annotations

import re
import uuid
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from typing import Final, NamedTuple

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.long_work import chunks, paced
from penncloud.services.base.records import ReadOnlyRow
from penncloud.services.collections.collections import (
    Changes,
    Collection,
    Entry,
    StoredObject,
    UnknownToken,
    etag_of,
)
from penncloud.services.contacts.index import Summary
from penncloud.services.contacts.people_index import CardTexts, PeopleIndex
from penncloud.services.contacts.vcard import Card, Line, escape
from penncloud.services.identity.accounts import is_valid_name
from penncloud.services.identity.people import People
from penncloud.services.identity.profiles import (
    LAST_CHANGE,
    LAST_REMOVAL,
    PERSONS,
    Person,
    changed_since,
)

PEOPLE_KEY: Final = "people"
_SUFFIX: Final = ".vcf"
_MAX_FOUND: Final = 200
_VERSION: Final = "3.0"
_READ_AT_ONCE: Final = 50


def renamed_card(name: str, convert: Callable[[str], str]) -> str:
    """Convert the user in a card's name, which has the key for apps, and the username in a page's URL."""
    return convert(name.removesuffix(_SUFFIX)) + _SUFFIX if name.endswith(_SUFFIX) else name


class _Copy(NamedTuple):
    """A user in the directory, with the version of the cell."""

    version: int
    person: Person


class PeopleCards:
    def __init__(
        self, directory: ReadOnlyRow, people: People, environment: Environment, domain: str
    ) -> None:
        self.domain = domain
        self._directory = directory
        self._environment = environment
        self._people = people
        self._index = PeopleIndex(directory, environment, self._values_of)

    async def collection(self) -> Collection:
        marks = await self._directory.read_many([LAST_CHANGE, LAST_REMOVAL])
        changed, removed = (each.version for each in marks)
        return Collection(
            PEOPLE_KEY,
            f"People at {self.domain}",
            sequence=changed,
            epoch=etag_of(f"{self.domain} {removed}".encode())[:12],
            name=PEOPLE_KEY,
        )

    async def all_objects(self) -> AsyncIterator[StoredObject]:
        async for record in self._directory.scan(PERSONS):
            if _is_listed(person := record.value):
                yield self._object(person)

    async def objects(self, names: Sequence[str]) -> list[StoredObject]:
        users = [each.removesuffix(_SUFFIX) for each in names if each.endswith(_SUFFIX)]
        found = await self._directory.get_many([PERSONS[x] for x in users if is_valid_name(x)])
        return [self._object(each) for each in found if each and _is_listed(each)]

    async def texts(self, collection: Collection) -> CardTexts:
        """Return the texts of the cards, for finding those that may match a search."""
        return await self._index.texts(collection.sequence)

    async def objects_of(self, users: Iterable[str]) -> AsyncIterator[StoredObject]:
        """Yield the cards of some users, in the order of `all_objects`."""
        for some in chunks(sorted(users), _READ_AT_ONCE):
            for card in await self.objects([each + _SUFFIX for each in some]):
                yield card

    async def listing(self, text: str, last: str, limit: int) -> tuple[list[Summary], str]:
        """Return a page of the users after `last` that match a search, and the next cursor or ""."""
        if text:
            found = await self._people.search(text.partition("@")[0], _MAX_FOUND)
            people = sorted((x for x in found.people if x.name > last), key=lambda x: x.name)
        else:
            following = PERSONS.after(last.encode("utf-8", "replace").decode())
            people = (await self._directory.take(following, limit + 1)).values()
        summaries = [
            Summary(
                each.label,
                (f"{each.username}@{self.domain}",),
                photo=each.photo,
                book=PEOPLE_KEY,
                name=each.name + _SUFFIX,
            )
            for each in filter(_is_listed, people[:limit])
        ]
        return summaries, people[limit - 1].name if len(people) > limit else ""

    async def changes(self, collection: Collection, token: str, limit: int) -> Changes:
        found = re.fullmatch(rf"{collection.epoch}-([0-9]{{1,19}})", token)
        if token and (found is None or int(found[1]) > collection.sequence):
            raise UnknownToken(tr("the sync token is unknown or too old"))
        if token == collection.token:
            return Changes((), token, more=False)
        records = await self._changed_after(int(found[1]) if found else 0)
        records.sort(key=lambda each: each.version)
        # Cells can have the same version, and a token cannot divide those.
        reached = records[limit - 1].version if len(records) > limit > 0 else None
        more = reached is not None and reached < min(records[-1].version, collection.sequence)
        entries = []
        async for record in paced(self._environment, records):
            if more and reached is not None and record.version > reached:
                break
            if _is_listed(person := record.person):
                card = self._object(person)
                entries.append(Entry(card.name, card.etag, len(card.data), card.modified))
            elif token and not person.is_group:
                entries.append(Entry(person.name + _SUFFIX, "", 0, 0))
        return Changes(entries, f"{collection.epoch}-{reached}" if more else collection.token, more)

    async def _changed_after(self, version: int) -> list[_Copy]:
        users = await changed_since(self._directory, version) if version else None
        if users is None:
            records = self._directory.scan(PERSONS)
            return [_Copy(x.version, x.value) async for x in records if x.version > version]
        slots = await self._directory.read_many([PERSONS[each] for each in users])
        return [_Copy(each.version, each.value) for each in slots if each.value]

    def _lines(self, person: Person) -> list[Line]:
        uid = uuid.uuid5(uuid.NAMESPACE_URL, f"mailto:{person.name}@{self.domain}")
        first, _, last = person.label.rpartition(" ")
        return [
            Line("UID", str(uid)),
            Line("FN", escape(person.label)),
            Line("N", f"{escape(last)};{escape(first)};;;"),
            Line("EMAIL", escape(f"{person.username}@{self.domain}"), {"TYPE": ["WORK"]}),
        ]

    def _values_of(self, person: Person) -> dict[str, str]:
        if not _is_listed(person):
            return {}
        return {"VERSION": _VERSION} | {each.name: each.text for each in self._lines(person)}

    def _object(self, person: Person) -> StoredObject:
        card = Card(_VERSION, self._lines(person))
        uid, data = card.text("UID"), card.encode()
        return StoredObject(
            name=person.name + _SUFFIX, uid=uid, etag=etag_of(data), modified=0, data=data, notes={}
        )


def _is_listed(person: Person) -> bool:
    return not person.is_group and not person.is_disabled
