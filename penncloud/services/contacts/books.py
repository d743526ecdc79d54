"""Opens address books with a user's rights. Pages, the API, CardDAV and imports all go through here.

A group owns address books like a user. Its members, except guests, open them under the key `GROUP~NAME`.
A view has the collection as it was when the view was opened or last changed something.
"""

from __future__ import annotations

import uuid
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import suppress
from typing import Any, Final, Generic, cast
from urllib.parse import quote

import msgspec
from attrs import define

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import tr, translate
from penncloud.platform.scheduling.long_work import paced
from penncloud.services.base.concurrency import both, retry_on_conflict
from penncloud.services.base.edits import Base
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.records import TEXT, RowKind
from penncloud.services.base.rights import Checked, Edit, Level, Manage, Read, Right, check_right
from penncloud.services.collections.cells import COLLECTION_CELLS
from penncloud.services.collections.collections import (
    DEFAULT,
    BadCollection,
    BadObject,
    Changes,
    Collection,
    CollectionExists,
    Delete,
    Entry,
    Header,
    Label,
    NoSuchCollection,
    Put,
    StoredObject,
    etag_of,
)
from penncloud.services.collections.contents import Contents
from penncloud.services.collections.store import Collections
from penncloud.services.common import Common
from penncloud.services.contacts.fields import bare_uid, fields_of, is_group
from penncloud.services.contacts.index import (
    GROUP_CARDS,
    GROUP_MEMBERS,
    MAX_LABEL_CHARS,
    SUMMARY,
    SUMMARY_CODEC,
    Summary,
    group_id,
    put_of,
)
from penncloud.services.contacts.large_cards import read_fitting
from penncloud.services.contacts.people_cards import PEOPLE_KEY, PeopleCards, renamed_card
from penncloud.services.contacts.vcard import Line, read_card
from penncloud.services.formats.collation import name_order
from penncloud.services.formats.folding import fold
from penncloud.services.identity.grants import member_right
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.profiles import DIRECTORY_ROW
from penncloud.services.identity.renamed_users import shown_name
from penncloud.services.identity.rows import Group
from penncloud.services.previews.renderer import Renderer
from penncloud.store.table import SubOperation

CONTACT_ROWS: Final = RowKind(
    "contacts/{owner}",
    "The address books of a user or group.",
    includes=[COLLECTION_CELLS],
    is_counted=True,
)
CLEANUP: Final = JobKind(
    "contacts-cleanup", "Removes deleted address books and contacts.", is_per_owner=True
)
BIRTHDAYS: Final = JobKind(
    "contacts-birthdays",
    "Copies the birthdays of contacts to a calendar.",
    delay_s=120.0,
    is_per_owner=True,
)
MAX_TITLE_CHARS: Final = 100
MAX_GROUPS: Final = 200
_SEPARATOR: Final = "~"
_DEFAULT_TITLE: Final = "Contacts"
# The property of a collection with the name and size of each group in CATEGORIES, by `group_id`.
_CATEGORIES: Final = "categories"
# Begins the keys of `Label.notes` that have the title of a group card, and ends with its name.
IN_GROUP: Final = "group/"

# Gets the current object (its entry if it is damaged) or None, and raises an error to prevent the change.
Condition = Callable[[StoredObject | Entry | None], object]


@define
class AddressBook(Generic[Checked]):
    """An address book of the user or of a `group`, or the read-only directory of all users (`people`).

    The methods raise Unavailable, and those that write also NoSuchCollection.
    """

    _collections: Collections
    collection: Collection
    renderer: Renderer
    people: PeopleCards | None = None
    group: Group | None = None
    right: Right = Right.MANAGE

    @property
    def key(self) -> str:
        return shared_key(self.collection) if self.group else self.collection.name

    @property
    def title(self) -> str:
        if self.group and (self.collection.name, self.collection.title) == (
            DEFAULT,
            _DEFAULT_TITLE,
        ):
            return self.group.name
        return self.collection.title or self.key

    @property
    def shown_title(self) -> str:
        """The `title` for pages. A default title is a translatable message."""
        if self.key == PEOPLE_KEY:
            return tr("People at {domain}", domain=self.title.rpartition(" ")[2])
        return tr("Contacts") if (self.key, self.title) == (DEFAULT, _DEFAULT_TITLE) else self.title

    @property
    def can_manage(self) -> bool:
        return self.right >= Right.MANAGE

    @property
    def can_write(self) -> bool:
        return self.right >= Right.EDIT

    @property
    def environment(self) -> Environment:
        return self._collections.environment

    def require(self, level: type[Level]) -> AddressBook[Level]:
        """Check the user's permission level, and return `self` typed with that level. Raises NotAllowed."""
        refusal = tr("this address book lists the people of the cloud, and cannot be changed")
        if self.group and self.can_write:
            refusal = tr("only the managers of {group} can do this", group=self.group.name)
        elif self.group:
            refusal = tr("you can only read this address book")
        check_right(self.right, level, refusal)
        return cast("AddressBook[Level]", self)

    def stored(self) -> Contents:
        """Return the stored cards with their index. The book of the people has none."""
        return self._collections.contents(self.collection)

    async def objects(self, names: Sequence[str]) -> list[StoredObject]:
        return await (self.people or self.stored()).objects(names)

    def all_objects(self) -> AsyncIterator[StoredObject]:
        return (self.people or self.stored()).all_objects()

    async def changes(self, token: str, limit: int) -> Changes:
        """Return up to `limit` changes since a sync token. Raises UnknownToken."""
        if self.people:
            return await self.people.changes(self.collection, token, limit)
        return await self.stored().changes(token, limit)

    async def summaries(self, names: Sequence[str]) -> list[Summary]:
        """Return the summaries of the cards with these names, skipping missing cards and groups."""
        key, found = self.key, await self.stored().index_values(SUMMARY_CODEC, SUMMARY, names)
        return [msgspec.structs.replace(each, book=key, name=name) for name, each in found.items()]

    async def first_summaries(self, limit: int) -> list[Summary]:
        found = await self.stored().index_after(SUMMARY, "", limit)
        return [
            msgspec.structs.replace(SUMMARY_CODEC.decode(value.encode()), book=self.key, name=name)
            async for _, name, value in paced(self.environment, found)
        ]

    async def put(
        self: AddressBook[Edit],
        name: str,
        data: bytes,
        condition: Condition | None = None,
        *,
        source: Header | None = None,
    ) -> tuple[StoredObject, bool]:
        """Store a card, and return it and whether it is new.

        Its bytes are kept, unless it is of 2.1, is damaged, too large or has no UID.
        Raises QuotaExceeded, and what `read_fitting` does.
        """
        card = await read_fitting(self.renderer, self.collection.owner, data)
        if not card.text("UID"):
            uid = uuid.uuid5(uuid.NAMESPACE_URL, f"{self.collection.id}/{name}")
            card = card.replacing("UID", Line("UID", str(uid)))
        put = put_of(name, card, data if card.is_clean else card.encode(), source)
        old = await self.replace(put, condition)
        now = self.environment.now()
        return StoredObject(
            name=name,
            uid=put.uid,
            etag=etag_of(put.data),
            modified=now,
            data=put.data,
            notes={},
            header=source,
        ), old is None

    async def delete(
        self: AddressBook[Edit],
        name: str,
        condition: Condition | None = None,
        *,
        is_final: bool = False,
    ) -> bool:
        """Move a card to the trash, and return whether it existed. `is_final`: keep nothing.

        A damaged card is always deleted for good.
        """
        return await self.replace(Delete(name), condition, is_final=is_final) is not None

    @retry_on_conflict
    async def replace(
        self: AddressBook[Edit],
        change: Put | Delete,
        condition: Condition | None = None,
        *,
        is_final: bool = False,
    ) -> StoredObject | Entry | None:
        """Store or delete one card, and return its previous version, if any. See `Contents.find`."""
        await self.refresh()
        old, summaries = await both(self.stored().find(change.name), self.summaries([change.name]))
        if condition is not None:
            condition(old)
        if isinstance(old, StoredObject) and isinstance(change, Delete) and not is_final:
            change = Delete(change.name, _label(old, await self._group_cards(old.uid)))
        if old is not None or isinstance(change, Put):
            await self.change([change], summaries)
        return old

    async def _group_cards(self, uid: str) -> dict[str, str]:
        """Return the titles of the group cards that list a contact, by the cards' names."""
        cards = await self.stored().index_after(GROUP_CARDS, "", MAX_GROUPS)
        if not cards:
            return {}
        members = await self.stored().index_values(TEXT, GROUP_MEMBERS, [x for _, x, _ in cards])
        line = f"\n{bare_uid(uid)}\n"
        return {name: title for _, name, title in cards if line in members.get(name, "")}

    async def change(
        self: AddressBook[Edit],
        changes: Sequence[Put | Delete],
        replaced: Sequence[Summary] = (),
        operations: Sequence[SubOperation] = (),
        *,
        ignores_quota: bool = False,
    ) -> None:
        """Apply changes with `Collections.change`. `replaced` has the summaries of the affected old cards."""
        stored = (each.index.get(SUMMARY) for each in changes if isinstance(each, Put))
        added = [SUMMARY_CODEC.decode(each) for each in stored if each]
        if _birthdays(added) != _birthdays(replaced):
            await self._collections.jobs.expect_change(BIRTHDAYS, self.collection.owner)
        collection = _counted(self.collection, replaced, added)
        self.collection = await self._collections.change(
            collection, changes, operations, ignores_quota=ignores_quota
        )

    def categories(self) -> dict[str, tuple[str, int]]:
        """Return the name and size of each group in CATEGORIES, by its `group_id`."""
        return _categories(self.collection)

    @property
    def base(self) -> Base:
        return Base.of({"title": translate(self.shown_title)})

    @retry_on_conflict
    async def rename(self: AddressBook[Manage], title: str, base: Base) -> None:
        """Change the `shown_title`. Raises BadCollection and EditConflict."""
        await self.refresh()
        stored = {"title": translate(self.shown_title)}
        if (merged := base.merge({"title": title}, stored)) != stored:
            self.collection = await self._collections.update(self.collection, **_checked(merged))

    @retry_on_conflict
    async def update(self: AddressBook[Manage], **settings: Any) -> None:
        """Set `title`, `description` or all `properties` that apps store. Raises BadCollection."""
        await self.refresh()
        if "properties" in settings:
            counted = self.collection.properties.get(_CATEGORIES, "[]")
            settings["properties"] = {**settings["properties"], _CATEGORIES: counted}
        self.collection = await self._collections.update(self.collection, **_checked(settings))

    async def remove(self: AddressBook[Manage]) -> str:
        """Move the address book to the trash, and return its key there. Raises BadCollection."""
        await self._collections.jobs.expect_change(BIRTHDAYS, self.collection.owner)
        return await self._collections.delete(self.collection, Label("address-book", self.title))

    async def refresh(self: AddressBook[Edit]) -> None:
        self.collection = await self._collections.refreshed(self.collection)


class AddressBooks:
    """Lists, opens and creates users' address books. The methods raise Unavailable."""

    def __init__(self, common: Common) -> None:
        self.collections = Collections(
            table=common.table,
            environment=common.environment,
            quotas=common.quotas,
            jobs=common.jobs,
            feature="contacts",
            rows=CONTACT_ROWS,
            cleanup=CLEANUP,
            default_title=_DEFAULT_TITLE,
            uncount=self._uncount,
        )
        self._table = common.table
        self._groups = common.groups
        self.reads = common.reads
        self._renderer = Renderer(common.environment.reactor)
        self._people = PeopleCards(
            DIRECTORY_ROW.open(common.table),
            common.people,
            common.environment,
            common.cluster.domain,
        )

    async def _uncount(self, contents: Contents, name: str) -> Collection:
        """Take a lost card out of the categories and the birthdays of its address book."""
        summaries = await self.as_owner(contents.collection).summaries([name])
        if _birthdays(summaries):
            await self.collections.jobs.expect_change(BIRTHDAYS, contents.collection.owner)
        return _counted(contents.collection, summaries, ())

    async def of(self, user: str) -> list[AddressBook[Read]]:
        """Return the address books of `with_cards`, followed by the directory of the cloud's users."""
        books, people = await both(self.with_cards(user), self.open(user, PEOPLE_KEY))
        return [*books, people]

    async def with_cards(self, user: str) -> list[AddressBook[Read]]:
        """Return the user's own address books, followed by those of the user's groups."""
        own, joined = await both(self.own(user), self._groups.joined(user))
        groups = [each for each in joined if _right_in(each, user)]
        found = await self.reads.map(self.collections.all, [each.name for each in groups])
        shared = [
            self._of_group(group, each, user)
            for group, collections in zip(groups, found, strict=True)
            for each in collections
        ]
        taken = {each.key for each in own}
        return [*own, *(each for each in shared if each.key not in taken)]

    def _of_group(self, group: Group, collection: Collection, user: str) -> AddressBook[Read]:
        right = _right_in(group, user)
        return AddressBook(self.collections, collection, self._renderer, group=group, right=right)

    async def own(self, user: str) -> list[AddressBook[Manage]]:
        """Return the default address book, and then the others by their titles."""
        default, *others = (
            AddressBook[Manage](self.collections, x, self._renderer)
            for x in await self.collections.all(user)
        )
        return [default, *sorted(others, key=lambda each: name_order(fold)(each.title))]

    def as_owner(self, collection: Collection) -> AddressBook[Manage]:
        return AddressBook(self.collections, collection, self._renderer)

    async def open(self, user: str, key: str) -> AddressBook[Read]:
        """Return the address book that a user sees under this key. Raises NoSuchCollection."""
        if key == PEOPLE_KEY:
            people = await self._people.collection()
            return AddressBook(
                self.collections, people, self._renderer, self._people, right=Right.READ
            )
        # A user's own key can have the separator too, if an app has chosen it.
        with suppress(NoSuchCollection):
            return AddressBook(
                self.collections, await self.collections.get(user, key), self._renderer
            )
        group = await self._group_in(key)
        if group is None or not _right_in(group, user):
            raise NoSuchCollection(tr("“{name}” does not exist", name=key))
        name = key.partition(_SEPARATOR)[2]
        return self._of_group(group, await self.collections.get(group.name, name), user)

    async def _group_in(self, key: str) -> Group | None:
        owner, separator, _ = key.partition(_SEPARATOR)
        return await find_group(self._table, owner) if separator else None

    async def create(self, user: str, key: str = "", **settings: Any) -> AddressBook[Manage]:
        """Create an address book, see `AddressBook.update`. Raises BadCollection."""
        # The app of a former member must not create a private copy that hides the group's book later.
        if key == PEOPLE_KEY or await self._group_in(key):
            raise CollectionExists(tr("“{key}” exists already", key=key))
        settings["properties"] = without_categories(settings.get("properties", {}))
        created = await self.collections.create(user, key, **_checked(settings))
        return AddressBook(self.collections, created, self._renderer)


def _right_in(group: Group, user: str) -> Right:
    """Return a user's right to the address books of a group. Guests have none."""
    if not group.has_address_book:
        return Right.NONE
    return Right.MANAGE if user in group.editing_managers else member_right(group, user)


def shared_key(book: Collection) -> str:
    """Return the key under which the members of a group see one of its address books."""
    return f"{book.owner}{_SEPARATOR}{book.name}"


def _categories(book: Collection) -> dict[str, tuple[str, int]]:
    text = book.properties.get(_CATEGORIES, "[]")
    return {group_id(x[0]): x for x in msgspec.json.decode(text, type=list[tuple[str, int]])}


def _counted(book: Collection, removed: Sequence[Summary], added: Sequence[Summary]) -> Collection:
    """Return an address book with the sizes that its categories have after a change."""
    sizes = _categories(book)
    for step, summaries in (-1, removed), (1, added):
        for group in (group for each in summaries for group in each.groups):
            title, size = sizes.pop(group_id(group), (group, 0))
            if size + step > 0 and len(sizes) < MAX_GROUPS:
                sizes[group_id(group)] = title, size + step
    counted = {_CATEGORIES: msgspec.json.encode(list(sizes.values())).decode()}
    return msgspec.structs.replace(book, properties=book.properties | counted)


def without_categories(properties: dict[str, str]) -> dict[str, str]:
    """Return `properties` with an empty category list, for an address book that has no cards yet."""
    return {**properties, _CATEGORIES: "[]"}


def contact_path(key: str, name: str) -> str:
    if key == PEOPLE_KEY:
        name = renamed_card(name, shown_name)
    return f"/contacts/books/{quote(key, safe='')}/cards/{quote(name, safe='')}"


def _label(stored: StoredObject, groups: dict[str, str]) -> Label:
    try:
        card = read_card(stored.data)
    except BadObject:  # An unreadable card can be deleted, too.
        return Label("contact", stored.name)
    kind = "contact-group" if is_group(card) else "contact"
    notes = {IN_GROUP + name: title for name, title in groups.items()}
    return Label(kind, fields_of(card).label[:MAX_LABEL_CHARS], notes)


def _birthdays(contacts: Sequence[Summary]) -> set[tuple[str, str]]:
    return {(each.label, each.birthday) for each in contacts if each.birthday}


def _checked(settings: dict[str, Any]) -> dict[str, Any]:
    if len(settings.get("title", "")) > MAX_TITLE_CHARS:
        raise BadCollection(
            tr("an address book name can have up to {limit} characters", limit=MAX_TITLE_CHARS)
        )
    if settings.get("title", "").isspace():
        raise BadCollection(tr("a name cannot consist only of spaces"))
    if "title" in settings:
        settings["title"] = "".join(filter(str.isprintable, " ".join(settings["title"].split())))
    return settings
