"""Imports one person's Google Takeout export: mail, Drive files, calendars, tasks and contacts.

The export is read twice, because the index page that says what its folders are can be its very last file:

1. `Contents` reads through all archives. It finds out which kind of data each folder has, which files share
   a path, where the large files belong, and which archives are corrupt.
2. `_Copy` reads the archives again, and passes each supported file to the `Destination`.

Terms:

- part: one of the archives into which Google splits an export, or an unpacked folder.
- member: a file or folder within a part.
- large file: a file that Google delivers next to the archives instead of inside them.
- product: a Google service, such as Mail or Drive. Each has its own folder in the export.
- position: the path of a part or large file itself. It identifies that file, and reports show it.
- place: an id for a member, derived from its part's name and its index in the part (`place_of`).
  `Contents.places` is something else: the path within the export at which each large file belongs.
- namesakes: different files with the same path, which Drive allows. Each is imported separately, and is
  told apart by the number of namesakes before it.
- marks: the stored records of earlier imports (see `moving.marks`). Here they cache the result of the first
  pass, and say which parts were fully imported, so that a repeated run can skip both.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from contextlib import closing
from typing import get_args

from attrs import evolve

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import tr
from penncloud.services.formats.archive_members import Garbled, Member
from penncloud.services.formats.ledger import MAX_KEPT, Kind, Ledger, Tally
from penncloud.services.formats.sources import Skipped, Unreadable
from penncloud.services.moving.destination import Destination
from penncloud.services.moving.failures import failure
from penncloud.services.moving.locations import Location, Node, Reading
from penncloud.services.moving.marks import FINISHED_PARTS, MOVED_ROWS, PRODUCTS, Product, key_of
from penncloud.services.moving.origin import Amount
from penncloud.services.moving.takeout.calendars_and_cards import calendar_batches, card_batches
from penncloud.services.moving.takeout.contents import (
    Contents,
    place_of,
    product_name,
    product_notes,
)
from penncloud.services.moving.takeout.mail import TakeoutMail
from penncloud.services.moving.takeout.parts import (
    Export,
    as_member,
    find_export,
    members_of,
    not_an_export,
    original_name,
)
from penncloud.services.moving.takeout.products import DATA, LITTER, ending
from penncloud.services.moving.takeout.tasks import task_batches

_Totals = dict[Kind, tuple[int, int]]


class TakeoutOrigin:
    """A migration source that reads mail, files, calendars, tasks and contacts from a Takeout export.

    With `labels`, Gmail's labels become labels instead of folders with copies.

    With a `person` of a Workspace, nobody else's data is read. Otherwise a single export is read whoever
    made it, and of a Workspace the folder that fits the user's `addresses`.
    """

    def __init__(
        self,
        environment: Environment,
        location: Location,
        *,
        labels: bool,
        person: str = "",
        addresses: Sequence[str] = (),
    ) -> None:
        self._environment = environment
        self._location = location
        self._labels = labels
        self._person = person
        self._addresses = addresses
        self._scanned: dict[str, Contents] = {}

    async def survey(self) -> Mapping[Kind, Amount]:
        with closing(Reading(self._environment)) as reading:
            contents = await self._contents(reading, await self._export(reading))
        amounts: dict[Kind, Amount] = {}
        for each in contents.products.values():
            if each.kind:
                old = amounts.get(each.kind, Amount())
                items = (old.items or 0) + each.files if each.kind == "files" else None
                amounts[each.kind] = Amount(items, old.size + each.size)
        return amounts

    async def copy_to(self, destination: Destination) -> None:
        with closing(Reading(self._environment)) as reading:
            export = await self._export(reading)
            products, garbled = await self._products(reading, export, destination)
            copy = _Copy(reading, destination, products, labels=self._labels)
            for part in export.parts:
                if not await copy.skip(part):
                    members = (member for _, member in members_of(part))
                    await copy.add_part(part, members, is_garbled=part.position in garbled)
            for file in export.large_files:
                if not await copy.skip(file):
                    places = (await self._contents(reading, export)).places
                    await copy.add_large_file(file, places.get(file.position))
            await destination.objects.finish()
            await destination.set_folder_times()
            # Report what was not imported last, so that these notes are still on the screen at the end.
            for kind, note in product_notes(products):
                destination.ledger.leave_out(kind, note)
            async for note in _in_thread(reading, export.notes()):
                destination.ledger.leave_out("files", note)

    async def _export(self, reading: Reading) -> Export:
        return await reading.thread(
            find_export, self._location, reading, self._person, self._addresses
        )

    def _key(self, export: Export) -> str:
        nodes = (*export.parts, *export.large_files)
        return key_of(self._person, *(each.position + each.version for each in nodes))

    async def _contents(self, reading: Reading, export: Export) -> Contents:
        if (key := self._key(export)) not in self._scanned:
            contents = await reading.thread(Contents, export, self._person)
            if export.parts and not (contents.products or contents.is_damaged or self._person):
                raise not_an_export(export.parts[0].position)
            self._scanned = {key: contents}
        return self._scanned[key]

    async def _products(
        self, reading: Reading, export: Export, destination: Destination
    ) -> tuple[Mapping[str, Product], set[str]]:
        """Return the first pass's findings: a summary of each product folder, and the corrupt archives.

        The summaries are cached in the store, to avoid decompressing all tgz files again.
        """
        marks = MOVED_ROWS.open(destination.common.table, destination.owner)
        column = PRODUCTS[self._key(export)]
        if destination.trusts_checkpoints and (stored := await marks.get(column)):
            return stored, set()
        contents = await self._contents(reading, export)
        can_change = contents.is_damaged or any(each.is_folder for each in export.parts)
        has_data = any(each.kind for each in contents.products.values())
        if has_data and not can_change and not destination.is_check:
            await marks.put(column, contents.products)
        return contents.products, contents.garbled


class _Copy:
    """The second pass through a Takeout export, which imports the data that the first pass identified."""

    def __init__(
        self,
        reading: Reading,
        destination: Destination,
        products: Mapping[str, Product],
        *,
        labels: bool,
    ) -> None:
        self._reading = reading
        self._ledger = destination.ledger
        self._destination = destination
        self._marks = MOVED_ROWS.open(destination.common.table, destination.owner)
        self._kinds = {name: each.kind for name, each in products.items() if each.kind}
        self._labels = labels
        self._namesakes = {x: n for each in products.values() for x, n in each.namesakes.items()}
        self._cards: set[bytes] = set()

    def _key(self, part: Node) -> str:
        """Return the key of the record that says an archive or large file was fully imported.

        It includes the recognized product folders and the namesakes. Adding an archive that was missing can
        change both, and then the other archives have to be read again.
        """
        return key_of(part.version, str(self._labels), *self._kinds, *self._namesakes)

    async def skip(self, part: Node) -> bool:
        """Return whether an archive or large file was already fully imported. If so, count its items."""
        if part.is_folder or not self._destination.trusts_checkpoints:
            return False
        totals = await self._marks.get(FINISHED_PARTS[self._key(part)])
        for kind, (items, size) in (totals or {}).items():
            self._ledger.count(kind, Tally(present=items, size=size))
        return totals is not None

    async def add_large_file(self, file: Node, path: tuple[str, ...] | None) -> None:
        if path is None:
            problem = tr("it is not a part of the export")
            self._ledger.leave_out("files", Skipped(file.position, problem, is_failure=False))
            return
        await self.add_part(file, iter([as_member(file, path)]))
        if self._kinds.get(path[0]) == "files" and path[-1] == file.name != original_name(file):
            problem = tr("the export does not tell its folder, so it is at the top of the files")
            note = Skipped(file.position, problem, is_failure=False, is_warning=True)
            self._ledger.leave_out("files", note)

    async def add_part(
        self, part: Node, members: Iterator[Member], *, is_garbled: bool = False
    ) -> None:
        before = _totals(self._ledger)
        reports = _reports(self._ledger)
        kinds: set[Kind] = set()
        guessed = ""
        try:
            async for number, kind, member in _in_thread(self._reading, self._wanted(members)):
                kinds.add(kind)
                if kind == "files":
                    if member.is_name_guessed and not guessed:
                        guessed = "/".join(member.path)
                    await self._add_to_files(member, place_of(part, number), is_garbled=is_garbled)
                else:
                    await self._add_data(kind, part, member)
        except Garbled:
            problem = tr(
                "the archive is damaged, and what was imported from it may be, too. Download it"
                " again, and repeat the import"
            )
            self._ledger.leave_out("files", Skipped(part.position, problem, verdict="refused"))
        except Unreadable as error:
            self._ledger.leave_out("files", failure(part.position, error))
        if guessed:
            problem = tr(
                "the archive does not tell the encoding of names such as “{name}”. If letters are"
                " wrong, unpack it where it was made, and import the folder",
                name=guessed[:200],
            )
            note = Skipped(part.position, problem, is_failure=False, is_warning=True)
            self._ledger.leave_out("files", note)
        if reports is not None and reports == _reports(self._ledger):
            await self._finish(part, kinds, before)

    async def _finish(self, part: Node, kinds: set[Kind], before: _Totals) -> None:
        """Record that an archive was imported without problems, so that later runs skip it."""
        if part.is_folder or not self._destination.trusts_checkpoints:
            return
        # Never skip events, tasks or contacts: a user who deletes a calendar and creates it again must get
        # its events from the next import.
        if not kinds <= {"mail", "files"}:
            return
        after = _totals(self._ledger)
        own = {x: (after[x][0] - before[x][0], after[x][1] - before[x][1]) for x in kinds}
        # No items of a kind can mean that the owner cannot have files. That failure is reported only for the
        # first part, so later parts would wrongly look complete.
        if all(items for items, _ in own.values()):
            await self._marks.put(FINISHED_PARTS[self._key(part)], own)

    def _wanted(self, members: Iterator[Member]) -> Iterator[tuple[int, Kind, Member]]:
        for number, each in enumerate(members):
            kind = self._kinds.get(product_name(each.path))
            name = each.path[-1]
            if kind is None or len(each.path) == 1:
                continue
            is_data = ending(name) in DATA.get(kind, ()) and not LITTER.fullmatch(name)
            if kind == "files" or (is_data and not each.is_folder):
                yield number, kind, each

    async def _add_to_files(self, member: Member, place: str, *, is_garbled: bool) -> None:
        def read() -> AsyncIterator[bytes]:
            return _in_thread(self._reading, member.read(0))

        path = member.path[1:]
        if member.is_folder:
            await self._destination.add_folder(path, member.modified)
            return
        # A file from a corrupt archive gets a special version, so that importing an intact archive later
        # counts as a change and replaces it.
        version = "garbled" if is_garbled else ""
        if place in self._namesakes:
            # If an archive was missing in an earlier run, another file with this path may have been
            # imported as this one. A new version makes the import read the content again.
            version += place
        namesakes = self._namesakes.get(place, 0)
        await self._destination.add_file(
            path, member.size, member.modified, read, version, namesakes=namesakes
        )

    async def _add_data(self, kind: Kind, part: Node, member: Member) -> None:
        reading, destination = self._reading, self._destination
        is_whole_part = member.version == part.version and not part.is_folder
        position = part.position if is_whole_part else "/".join((part.position, *member.path))
        try:
            if kind == "mail":
                id_ = key_of(member.version or part.version, str(member.size), str(self._labels))
                mail = TakeoutMail(id_, reading.thread, member, position, self._labels)
                await destination.add_mail(mail)
            elif kind == "contacts":
                async for cards in _in_thread(reading, card_batches(member, self._cards)):
                    await destination.objects.add_contacts("", cards, position, is_batch=True)
            else:
                batches: Iterator[tuple[str, bytes] | Skipped] = (
                    calendar_batches(member) if kind == "events" else task_batches(member, position)
                )
                async for batch in _in_thread(reading, batches):
                    if isinstance(batch, Skipped):
                        self._ledger.leave_out(kind, evolve(batch, verdict="refused"))
                    else:
                        await destination.add_calendar(*batch, position)
        except Unreadable as error:
            self._ledger.leave_out(kind, failure(position, error))


def _totals(ledger: Ledger) -> _Totals:
    """Return the number of items and bytes imported so far, for each kind of data."""
    tallies = {kind: ledger.tallies.get(kind, Tally()) for kind in get_args(Kind)}
    return {kind: (each.here, each.size) for kind, each in tallies.items()}


def _reports(ledger: Ledger) -> int | None:
    """Return how many failures and notes the import has reported, or None once notes are being dropped."""
    if len(ledger.notes) >= MAX_KEPT:
        return None
    return ledger.total.failed + len(ledger.notes)


async def _in_thread[T](reading: Reading, items: Iterator[T]) -> AsyncIterator[T]:
    """Advance a blocking iterator in the worker thread, and yield its items one by one.

    It does not read ahead, because an archive member is readable only until the next one.
    """
    while (item := await reading.thread(lambda: next(items, None))) is not None:
        yield item
