"""User profiles, and the people directory: the search index in which users find each other.

A profile is in the row of its account, where it is read together with the session. The directory is one row
with a copy of each profile under its username and under each word of its names. So a page of names takes one
read, and so does a search. After each change, `follow` updates the directory. A job repeats that, in
case the process dies in between. Groups are in the directory, too.

No right depends on the directory; while it is unavailable, pages show usernames. Full names are not unique,
so whatever gives access shows the username too.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from contextlib import suppress
from typing import Any, Final

import msgspec
from attrs import frozen
from msgspec import UNSET

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Locale, account_name, tr
from penncloud.platform.i18n.locales import choose_locale
from penncloud.platform.stored import keep_unknown
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.edits import NO_BASE, Base, values_of
from penncloud.services.base.jobs.queue import JobKind, Jobs
from penncloud.services.base.records import BYTES, Column, Identity, Row, identity_of, name_of
from penncloud.services.formats.collation import name_order
from penncloud.services.formats.folding import fold
from penncloud.services.identity.accounts import (
    ACCOUNT,
    AccountLeaving,
    NoSuchAccount,
    is_person_name,
    is_valid_name,
)
from penncloud.services.identity.cloud_settings import CloudSettings
from penncloud.services.identity.profiles import (
    DIRECTORY_ROW,
    GUEST_PERSONS,
    GUEST_SUCCESSORS,
    PERSONS,
    PERSONS_BY_WORD,
    PROFILE,
    DeletedPerson,
    Person,
    Persons,
    Photo,
    ProfileChange,
    change_directory,
    directory_columns,
    former_member,
    is_match,
    person_of,
    words_of,
)
from penncloud.services.identity.renamed_users import RenamedUsers
from penncloud.services.identity.rows import (
    DELETION_ROW,
    GUEST,
    LAST_USERNAMES,
    USER_ROWS,
    LastUsername,
    is_guest,
    read_group,
)
from penncloud.store.table import SubOperation, Table, Unavailable

FOLLOW_PROFILE: Final = JobKind(
    "directory", "Copies the profile of a user to the directory.", is_per_owner=True
)
MAX_SUGGESTIONS: Final = 8
# Cells that a suggestion reads for each typed word. Some users are disabled, or lack one of the other words.
_CANDIDATES: Final = 40
_MAX_TYPED_WORDS: Final = 3
_MAX_TYPED_CHARS: Final = 100
_SMALL_PHOTO: Final = USER_ROWS.column("photo/small", BYTES, "PNG with 128 pixels a side")
_LARGE_PHOTO: Final = USER_ROWS.column("photo/large", BYTES, "JPEG with 512 pixels a side")
# Pages wait this long for the directory, and then fall back to usernames.
_NAMES_DEADLINE_S: Final = 2.0


@frozen
class StoredPhoto:
    id: str
    content_type: str
    content: bytes


@frozen
class Found:
    """The result of a people search.

    `is_incomplete` means that every word is so common that matches may be missing.
    """

    people: list[Person]
    is_incomplete: bool = False


@frozen
class People:
    """Reads, changes and searches user profiles. Every method raises Unavailable."""

    _table: Table
    _jobs: Jobs
    _renamed: RenamedUsers

    async def get(self, name: str) -> Person:
        """Return the profile of a user or guest. For any other name, it is empty."""
        if not is_person_name(name):
            return Person(name)
        profile = await USER_ROWS.open(self._table, name).get(PROFILE)
        return person_of(name, profile)

    async def get_many(
        self, names: Iterable[str], *, must_be_exact: bool = False, marks_deleted: bool = False
    ) -> Persons:
        """Return the profiles for many names, in one read. Any string is allowed, also repeated.

        While the directory is unavailable, they have only usernames, unless they `must_be_exact`.
        The name of a guest who has become a user gives that user.
        With `marks_deleted`, a name that nobody has gives a `DeletedPerson`.
        """
        users = [name for name in dict.fromkeys(names) if is_person_name(name)]
        if not users:
            return Persons()
        directory = self._directory.with_deadline(None if must_be_exact else _NAMES_DEADLINE_S)
        try:
            found = await directory.get_many(
                [(GUEST_PERSONS if is_guest(name) else PERSONS)[name] for name in users]
            )
            people = dict(zip(users, found, strict=True))
            if gone := [name for name in users if not people[name] and is_guest(name)]:
                people.update(await self._successors(directory, gone))
            if marks_deleted:
                return Persons({name: x or DeletedPerson(name) for name, x in people.items()})
        except Unavailable:
            if must_be_exact:
                raise
            return Persons()
        return Persons({name: x or Person(name) for name, x in people.items()})

    async def _successors(self, directory: Row, guests: list[str]) -> dict[str, Person]:
        found = await directory.get_many([GUEST_SUCCESSORS[each] for each in guests])
        users = await self.identify(filter(None, found))
        return {guest: users[each] for guest, each in zip(guests, found, strict=True) if each}

    async def identify(self, identities: Iterable[Identity]) -> Persons:
        """Return the profiles for `Identity` values, like `get_many`.

        A person whose name now has a new owner is returned as a `former_member`. So is a renamed one
        whose names were released, under the last username.
        """
        names = {each: name_of(each) for each in identities}
        present = await self.get_many(names.values(), marks_deleted=True)
        found, gone = Persons(), set()
        for identity, name in names.items():
            person = present[name]
            # Only a successor has a tag.
            is_replaced = (
                person.tag and person.name == name and identity_of(name, person.tag) != identity
            )
            found[identity] = Person(former_member(name)) if is_replaced else person
            # Until its release, a deleted account still has its names.
            if is_replaced or (
                isinstance(person, DeletedPerson) and self._renamed.username(name) == name
            ):
                gone.add(name)
        for name, last in await self.last_usernames(gone):
            if (identity := identity_of(name, last.tag)) in names:
                found[identity] = Person(former_member(last.username))
        return found

    async def last_usernames(self, names: Iterable[str]) -> list[tuple[str, LastUsername]]:
        """Return the deleted accounts that had one of these keys and were renamed, each with its key."""
        keys = sorted(filter(is_valid_name, names))
        row = DELETION_ROW.open(self._table)
        found = await row.get_many([LAST_USERNAMES[each] for each in keys]) if keys else []
        return [(key, each) for key, known in zip(keys, found, strict=True) for each in known or ()]

    async def photo(self, name: str, *, is_large: bool) -> StoredPhoto | None:
        """Return a user's photo, or None. The name can be any string."""
        if not is_valid_name(name):
            return None
        column, kind = (_LARGE_PHOTO, "image/jpeg") if is_large else (_SMALL_PHOTO, "image/png")
        profile, photo = await USER_ROWS.open(self._table, name).read_many((PROFILE, column))
        if photo.value is None:
            return None
        return StoredPhoto(person_of(name, profile.value).photo, kind, photo.value)

    async def update(self, name: str, **texts: str) -> Person:
        """Change some text fields (`PROFILE_FIELDS`) of a profile.

        Raises BadProfile, and the errors of `change`.
        """
        return await self.change(name, ProfileChange(photo=UNSET, **texts))

    async def change(
        self,
        name: str,
        change: ProfileChange,
        base: Base = NO_BASE,
        *,
        source: Person | None = None,
    ) -> Person:
        """Change a profile atomically. A copied profile also gets the unknown fields of its `source`.

        Raises EditConflict, NoSuchAccount and AccountLeaving.
        """
        fields = dict(change.texts)
        photo_cells: list[SubOperation] = []
        if isinstance(photo := change.photo, Photo):
            fields["photo"] = hashlib.sha256(photo.small + photo.large).hexdigest()[:16]
            photo_cells = [_SMALL_PHOTO.put(photo.small), _LARGE_PHOTO.put(photo.large)]
        elif photo is None:
            fields["photo"] = ""
            photo_cells = [_SMALL_PHOTO.delete(), _LARGE_PHOTO.delete()]
        return await self._change(name, fields, *photo_cells, base=base, source=source)

    async def set_username(self, name: str, username: str) -> None:
        """Store the copy of a renamed user's current name. Raises the errors of `change`."""
        await self._change(name, {"renamed_to": "" if username == name else username})

    async def note_browser(self, name: str, languages: str, zone: str) -> None:
        """Store the languages and time zone of a user's browser. Errors are ignored."""
        with suppress(PennCloudError):
            await self._change(name, {"browser_languages": languages, "browser_zone": zone})

    @retry_on_conflict
    async def _change(
        self,
        name: str,
        changes: dict[str, str],
        *photo_cells: SubOperation,
        base: Base = NO_BASE,
        source: Person | None = None,
    ) -> Person:
        """Change fields of a profile, and write the `photo_cells` unless another photo stays."""
        if not is_person_name(name):
            raise NoSuchAccount(tr("There is no account {name}.", name=account_name(name)))
        row = USER_ROWS.open(self._table, name)
        column: Column[Any] = GUEST if is_guest(name) else ACCOUNT
        stored, profile = await row.read_many((column, PROFILE))
        if (account := stored.value) is None:
            raise NoSuchAccount(tr("There is no account {name}.", name=account_name(name)))
        if account.is_leaving:
            raise AccountLeaving(
                tr("The account {name} is being deleted.", name=account_name(name))
            )
        old = person_of(name, profile.value)
        new = msgspec.structs.replace(old, **base.merge(changes, values_of(old, changes)))
        new = keep_unknown(source, new)
        if not _is_identical(new, old):
            operations = [stored.if_unchanged(), *profile.replace(new)]
            if new.photo == changes.get("photo"):
                operations += photo_cells
            await self._jobs.mutate(row, operations, FOLLOW_PROFILE, name)
            await self.try_to_follow(name)
        return new

    async def try_to_follow(self, name: str) -> None:
        """Update the directory after a profile change, ignoring an outage: the change is valid anyway."""
        with suppress(Unavailable):
            await self.follow(name)

    @retry_on_conflict
    async def follow(self, name: str) -> None:
        """Update a user's or group's entries in the people search index, or remove them if it is gone."""
        if is_guest(name):
            await self._follow_guest(name)
            return
        # The copy is read first. If a later state is copied meanwhile, the mutation fails.
        copy = await self._directory.read(PERSONS[name])
        old, new = copy.value, await self._present(name)
        if _is_identical(new, old):
            return
        copies = dict.fromkeys(directory_columns(name, new.searched_names), new) if new else {}
        gone = (
            [x for x in directory_columns(name, old.searched_names) if x not in copies]
            if old
            else []
        )
        changes: list[SubOperation] = [each.delete() for each in gone]
        changes += [each.put(person) for each, person in copies.items()]
        was_user = old is not None and not old.is_group
        is_user = new is not None and not new.is_group
        await change_directory(
            self._directory,
            [copy.if_unchanged(), *changes],
            name if is_user else "",
            is_removal=was_user and not is_user,
        )

    async def _follow_guest(self, name: str) -> None:
        copy = await self._directory.read(GUEST_PERSONS[name])
        guest, profile = await USER_ROWS.open(self._table, name).read_many((GUEST, PROFILE))
        is_present = guest.value is not None and not guest.value.is_leaving
        new = person_of(name, profile.value) if is_present else None
        if not _is_identical(new, copy.value):
            changes = copy.replace(new)
            if guest.value and guest.value.successor:
                changes.append(GUEST_SUCCESSORS[name].put(guest.value.successor))
            await change_directory(self._directory, changes)

    @property
    def _directory(self) -> Row:
        return DIRECTORY_ROW.open(self._table)

    async def _present(self, name: str) -> Person | None:
        account, profile = await USER_ROWS.open(self._table, name).read_many((ACCOUNT, PROFILE))
        if account.value is not None:
            person = person_of(name, profile.value)
            return msgspec.structs.replace(
                person, is_disabled=account.value.disabled, tag=account.value.tag
            )
        group = (await read_group(self._table, name)).value
        if group is None:
            return None
        return Person(
            name,
            is_group=True,
            is_disabled=group.is_leaving,
            tag=group.tag,
            has_guests=bool(group.guests),
        )

    async def search(self, text: str, limit: int) -> Found:
        """Search users and groups by name, sorted by label.

        Each typed word must be a prefix of a word in the names.

        It reads up to `limit` cells for each word, in one request. Disabled users are included.
        """
        text = text[:_MAX_TYPED_CHARS]
        typed = words_of(text)
        if not typed:
            return Found([])
        beginnings = dict.fromkeys(("".join(typed), *typed[:_MAX_TYPED_WORDS]))
        spans = [PERSONS_BY_WORD.starting_with(each) for each in beginnings]
        loaded = await self._directory.load([], [span.first(limit) for span in spans])
        pages = [loaded.page(span) for span in spans]
        copies = {each.key[1]: each for page in pages for each in page}
        people = Persons({name: person_of(name, each.value) for name, each in copies.items()})
        found = [each for each in people.values() if is_match(typed, *self._searched(each))]
        order = name_order(fold)
        found.sort(key=lambda each: (order(each.label), each.name))
        return Found(found, all(page.more for page in pages[1:] or pages))

    def _searched(self, person: Person) -> tuple[str, ...]:
        if self._renamed.hides_old(person.name):
            return person.username, person.full_name
        return person.name, person.searched_names

    async def suggest(self, text: str, *, with_groups: bool = False) -> list[Person]:
        """Return autocomplete suggestions for typed text: users, and optionally groups."""
        found = [
            each
            for each in (await self.search(text, _CANDIDATES)).people
            if not each.is_disabled and (with_groups or not each.is_group)
        ]
        typed = fold(text[:_MAX_TYPED_CHARS]).strip()
        found.sort(
            key=lambda each: (each.username != typed, not fold(each.label).startswith(typed))
        )
        return found[:MAX_SUGGESTIONS]

    async def named(self, full_name: str) -> list[Person]:
        """Return the enabled users with this full name, whatever its case, accents and order."""
        words = sorted(words_of(full_name))
        found = (await self.search(full_name, _CANDIDATES)).people
        return [x for x in found if not x.is_disabled and sorted(words_of(x.full_name)) == words]


def _is_identical(one: Person | None, other: Person | None) -> bool:
    """Return whether two profiles are equal, including the unknown fields that `==` ignores."""
    return msgspec.json.encode(one) == msgspec.json.encode(other)


@frozen
class Locales:
    """Chooses the language and region for text written outside a request, such as mail."""

    _people: People
    _settings: CloudSettings

    async def default(self) -> Locale:
        """Return the cloud's default locale, which is used for external recipients."""
        return choose_locale(await self._settings.language())

    async def of(self, user: str | Person, *, inviter: str = "") -> Locale:
        """Return a user's locale: their choice, else their last browser's, the inviter's or the default.

        Raises Unavailable.
        """
        person = await self._people.get(user) if isinstance(user, str) else user
        if inviter and not (person.language or person.browser_languages):
            return await self.of(inviter)
        accepted = person.browser_languages or await self._settings.language()
        return choose_locale(accepted, person.language, person.region)
