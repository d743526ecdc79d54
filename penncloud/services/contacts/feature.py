"""The `Feature` declaration of contacts, which builds their services."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Mapping, Sequence
from functools import partial
from itertools import islice
from typing import Final, Self

from penncloud.platform.i18n import speaking, tr, translate, trc
from penncloud.platform.scheduling.long_work import Pace
from penncloud.services.base.declarations import ExportedFile, Feature, Inheritance
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.parts import Part
from penncloud.services.base.records import RowCache
from penncloud.services.base.restoration import Restoration
from penncloud.services.base.rights import Manage, Read
from penncloud.services.base.search_results import Found, Result, ResultKind
from penncloud.services.base.text_index.query import SearchQuery
from penncloud.services.collections.collections import (
    DEFAULT,
    BadCollection,
    Collection,
    CollectionExists,
    Put,
    etag_of,
)
from penncloud.services.collections.contents import Contents
from penncloud.services.collections.damage import ObjectFinder, with_losses
from penncloud.services.common import Common
from penncloud.services.contacts.books import (
    BIRTHDAYS,
    CLEANUP,
    CONTACT_ROWS,
    MAX_TITLE_CHARS,
    AddressBook,
    AddressBooks,
    contact_path,
    shared_key,
)
from penncloud.services.contacts.contacts import Contacts
from penncloud.services.contacts.dates import split_date
from penncloud.services.contacts.exports import as_vcards
from penncloud.services.contacts.fields import NO_NAME
from penncloud.services.contacts.finding import MAX_CANDIDATES, Listing, search_contacts
from penncloud.services.contacts.imports import add_missing
from penncloud.services.contacts.index import (
    BIRTHDAY_CODEC,
    BY_BIRTHDAY,
    SUMMARY,
    SUMMARY_CODEC,
    Summary,
    put_of,
)
from penncloud.services.contacts.restoring import ContactRestore
from penncloud.services.contacts.trash import ContactBin
from penncloud.services.contacts.vcard import read_card
from penncloud.services.cooperation import BirthdayCalendar
from penncloud.services.formats.ledger import Ledger
from penncloud.services.identity.renamed_users import shown_name

CONTACT: Final = ResultKind("contact", tr("Contacts"), "account", page="/contacts")
_KEPT_BYTES: Final = 4 * 1024 * 1024


class ContactsFeature(Feature):
    """Address books."""

    name = "contacts"
    usage_label = trc("what takes space", "contacts")
    parts = (
        Part(
            name,
            tr("Contacts"),
            tr(
                "Apps cannot sync address books. Mail still suggests members and recent recipients."
            ),
        ),
    )
    left_in_backup = (("trash/ID/STAMP", "the trash of contacts"),)
    rows = (CONTACT_ROWS,)
    has_pages = True
    is_purged_by_owner = True
    result_kinds = (CONTACT,)

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self.books = AddressBooks(common)
        self.contacts = Contacts(common, self.books)
        self._bin = ContactBin(self.books)
        self._jobs = common.jobs
        self._job_runner = common.job_runner
        self._locales = common.locales
        self._groups = common.groups
        self._birthdays = list(common.all_offered(BirthdayCalendar))
        self._found: RowCache[tuple[str, str], Listing] = RowCache(
            "contact_search", common.table, _KEPT_BYTES, common.environment.now
        )

    def offers(self) -> Sequence[object]:
        return (ObjectFinder(self.books.collections, self._url_of, _label_of),)

    async def _url_of(self, book: Collection, name: str) -> str:
        is_of_group = await self._groups.find_all([book.owner])
        return contact_path(shared_key(book) if is_of_group else book.name, name)

    def jobs(self) -> Mapping[JobKind, Handler | None]:
        return {CLEANUP: self._clean_up, BIRTHDAYS: self.copy_birthdays}

    def trash(self) -> ContactBin:
        return self._bin

    async def _clean_up(self, owner: str) -> float | None:
        await self._bin.remove_moved(owner)
        return await self.books.collections.clean_up(owner)

    async def copy_birthdays(self, owner: str) -> None:
        if await self._groups.find_all([owner]):
            return  # A group has no calendar of birthdays.
        found = set[tuple[str, int, int, int]]()
        for book in await self.books.own(owner):
            entries = book.stored().index(BIRTHDAY_CODEC, BY_BIRTHDAY, f"{BY_BIRTHDAY}~")
            async for _, _, born in entries:
                found.add((born.label, *split_date(born.date)))
        for calendar in self._birthdays:
            await calendar.show(owner, found)

    async def search(
        self, user: str, query: SearchQuery, limit: int, kind: ResultKind, after: str
    ) -> Found:
        if query.filters or not query.words:
            return Found()
        text = " ".join(query.words)
        listing = await self._found.get((user, text), partial(self._find, user, text))
        wanted = (x for x in listing.contacts if not query.excludes(" ".join(x.words)))
        found = list(islice(wanted, limit + 1))
        return Found([_result(each) for each in found[:limit]], len(found) > limit)

    async def _find(self, user: str, text: str) -> Listing:
        return await search_contacts(await self.books.with_cards(user), text, MAX_CANDIDATES)

    async def export(self, owner: str) -> AsyncIterator[ExportedFile]:
        taken = set[str]()
        for book in await self.books.own(owner):
            if book.collection.count:
                stem = name = file_stem(book.title)
                if stem.casefold() in taken:
                    name = f"{stem} {book.collection.id}"
                taken.add(name.casefold())
                cards = with_losses(as_vcards(book), book.stored(), _label_of)
                yield ExportedFile(f"{name}.vcf", cards)

    def inheritance(self) -> Inheritance:
        return Inheritance(given=(trc("data of a deleted account", "contacts"),))

    async def hand_over(self, owner: str, new_owner: str) -> None:
        for book in await self.books.own(owner):
            if book.collection.count:
                key = etag_of(f"{owner}/{book.collection.id}".encode())[:16]
                with speaking(await self._locales.of(new_owner)):
                    title = translate(book.shown_title)
                suffix = f" ({shown_name(owner)})"
                title = title[: MAX_TITLE_CHARS - len(suffix)] + suffix
                try:
                    target = await self.books.create(
                        new_owner, key, title=title, source=book.collection
                    )
                except CollectionExists:
                    target = (await self.books.open(new_owner, key)).require(Manage)
                except BadCollection:  # The new owner has too many.
                    keys = {each.key: each for each in await self.books.own(new_owner)}
                    target = keys.get(key, keys[DEFAULT])
                await add_missing(target, _puts(book), Ledger(), ignores_quota=True)

    async def empty_trash(self, key: str) -> None:
        await self.books.collections.empty_trash(key)

    async def purge(self, key: str, *, is_urgent: bool) -> None:
        await self.books.collections.clean_up(key)
        if await self._jobs.find(BIRTHDAYS, key):
            await self._job_runner.run_now(BIRTHDAYS, key)

    async def restore(self, saved: Self, restoration: Restoration) -> None:
        if not restoration.folder:
            await ContactRestore(self._bin, saved.books.collections, restoration, self.books).run()

    async def repair_restored(self, row: bytes) -> None:
        await self.books.collections.repair_restored(row.decode().partition("/")[2])


def file_stem(title: str) -> str:
    """Return a file name, without extension, for an exported address book or contact."""
    return re.sub(r'[\0-\x1f/\\:*?"<>|]', "_", title[:50]).strip(". ") or "Contacts"


def _result(contact: Summary) -> Result:
    details = filter(None, (*contact.emails[:1], contact.phone, contact.organization))
    url = contact_path(contact.book, contact.name)
    title = tr("No name") if contact.label == NO_NAME else contact.label
    return Result(CONTACT.name, title, url, place=" · ".join(details))


async def _puts(book: AddressBook[Read]) -> AsyncIterator[Put]:
    pace = Pace(book.environment)
    async for each in book.all_objects():
        yield put_of(each.name, read_card(each.data), each.data, each.header)
        await pace.step()


async def _label_of(contents: Contents, name: str) -> str:
    summaries = await contents.index_values(SUMMARY_CODEC, SUMMARY, [name])
    return summaries[name].label if summaries else ""
