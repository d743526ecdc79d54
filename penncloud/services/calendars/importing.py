"""Imports iCalendar files, and zip archives of them such as Google's export. No invitations are sent.

An *object* is one event, task or journal entry with all its occurrences. Objects are matched by UID, so
repeating an import adds only what is missing. Failures and counts are reported to a `Ledger`.
"""

from __future__ import annotations

import re
import zipfile
import zlib
from collections.abc import AsyncIterable, AsyncIterator, Iterable, Sequence
from contextlib import suppress
from functools import partial
from io import BytesIO
from pathlib import PurePosixPath
from typing import Final

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Number, tr, translate
from penncloud.platform.scheduling.long_work import chunks, paced
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.rights import Edit, Manage, NotAllowed
from penncloud.services.calendars.calendars import MAX_TITLE_CHARACTERS, Calendars
from penncloud.services.calendars.ical.calendar_files import (
    MAX_FILE_BYTES,
    CalendarFile,
    Unreadable,
    describe,
)
from penncloud.services.calendars.ical.components import clean_text
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.view import COLOR, BusyTimes, CalendarView, name_for
from penncloud.services.collections.collections import (
    BadCollection,
    BadObject,
    Delete,
    Put,
    batches,
    check_put,
    etag_of,
)
from penncloud.services.formats.content_lines import in_utf8_if_wide, undeclared_text
from penncloud.services.formats.ledger import Ledger, Tally
from penncloud.services.formats.readings import Reading, readings_of
from penncloud.services.formats.sources import Skipped

MAX_ZIP_FILES: Final = 200
MAX_UNPACKED_BYTES: Final = 4 * MAX_FILE_BYTES
_SUFFIXES: Final = (".ics", ".ical", ".icalendar", ".ifb", ".vcs")
_STAMP: Final = re.compile(rb"\nDTSTAMP[;:].*")
_DIFFERS: Final = tr(
    "an event is left out, because the calendar has its UID with another time or title"
)
_MAX_NOTES: Final = 100
_AT_ONCE: Final = 200


class BadImport(PennCloudError):
    """The file has no calendar that can be read. The text gives the reason."""


async def import_file(
    calendars: Calendars,
    user: str,
    data: bytes,
    ledger: Ledger,
    target: CalendarView[BusyTimes] | None = None,
    *,
    codec: str = "",
) -> list[str]:
    """Import a file's objects, skipping existing UIDs. Return the titles of the target calendars.

    Without a `target`, a calendar with a name goes into the user's own of that name, which is created if
    necessary, and one without into the default calendar. It is left out if others can see the events there.

    Raises BadImport, NotAllowed, QuotaExceeded.
    """
    chosen = target.require(Edit) if target else None
    titles: list[str] = []
    noted = 0
    environment = calendars.collections.environment
    async for name, file in calendar_files(environment, data, ledger, codec=codec):
        title = title_of(name, file)
        try:
            view = chosen or await _private_calendar(calendars, user, title, file)
        except BadCollection as error:
            _fail(ledger, title, error)
            continue
        if (shown := translate(view.shown_title)) not in titles:
            titles.append(shown)
        objects = file.objects(partial(_stored, view), view.stored().names_of)
        async for puts, lines in _puts(view, objects, ledger, file):
            for batch in batches(puts):
                added, present = await add_missing(view, batch)
                async for uid in _differing(view, batch, present):
                    file.notes.add(lines[uid], _DIFFERS)
                ledger.count("events", Tally(added=added, present=len(batch) - added))
        notes = file.notes.sentences()
        if noted > _MAX_NOTES and notes:
            notes = [tr("More notes: {number}.", number=Number(len(notes)))]
        noted += len(notes)
        for note in notes:
            ledger.leave_out("events", Skipped(name[:200], note, is_failure=False, is_warning=True))
    return titles


async def _private_calendar(
    calendars: Calendars, owner: str, title: str, file: CalendarFile
) -> CalendarView[Manage]:
    """Return the calendar for a file whose user has chosen none. Raises BadCollection."""
    if other_titles := file.other_titles:
        own = await calendars.owned_by(owner)
        title = next(
            (x for x in (title, *other_titles) if x.strip() and find_titled(own, x)), title
        )
    view = await calendar_titled(calendars, owner, title, file.description, file.color)
    if await calendars.shows_events(view):
        raise BadCollection(
            tr(
                "others can see the events in “{title}”; to import into it, choose that calendar",
                title=view.shown_title,
            )
        )
    return view


def title_of(name: str, file: CalendarFile) -> str:
    """Return the calendar title for a file from `calendar_files`; "" means the default calendar."""
    return file.title or PurePosixPath(name).stem


def _fail(ledger: Ledger, what: str, reason: object, line: int = 0, position: str = "") -> None:
    problem = (
        tr("{name}: {reason} (line {line})", name=what, reason=reason, line=line)
        if line
        else tr("{name}: {reason}", name=what, reason=reason)
    )
    ledger.leave_out("events", Skipped(position, problem, verdict="refused"))


@retry_on_conflict
async def add_missing(
    view: CalendarView[Edit], puts: Sequence[Put], *, ignores_quota: bool = False
) -> tuple[int, Iterable[str]]:
    """Store the objects of a batch whose UIDs and names are not in the calendar yet.

    Return how many were stored, and the names of the existing objects that have the other UIDs.
    """
    uids = await view.stored().names_of([put.uid for put in puts])
    if not (new := [put for put in puts if put.uid not in uids]):
        return 0, uids.values()
    taken = {x.name for x in await view.stored().objects([x.name for x in new])}
    if new := [put for put in new if put.name not in taken]:
        await view.write(new, ignores_quota=ignores_quota)
    return len(new), uids.values()


async def _stored(view: CalendarView[BusyTimes], uid: str) -> CalendarObject | None:
    item = await view.find(uid)
    return item.content if item else None


async def _differing(
    view: CalendarView[BusyTimes], puts: Sequence[Put], names: Iterable[str]
) -> AsyncIterator[str]:
    """Yield the UIDs of stored objects whose title or time differs from their version in a batch."""
    given = {put.uid: put.data for put in puts}
    async for item in paced(view.environment, await view.get_many(names)):
        if not item.is_masked and (data := given.get(item.uid, item.data)) != item.data:
            old, new = item.content, CalendarObject(data)
            if old.bounds != new.bounds or old.main.text("SUMMARY") != new.main.text("SUMMARY"):
                yield item.uid


async def mirror(
    view: CalendarView[Manage],
    objects: AsyncIterable[CalendarObject | Unreadable] | Iterable[CalendarObject],
) -> Ledger:
    """Make a calendar contain just these objects, and write only what differs. Raises QuotaExceeded.

    This fills a calendar with a `SOURCE`, which users cannot change.
    """
    ledger = Ledger()
    old = {each.name: each.etag async for each in view.stored().entries()}
    write = retry_on_conflict(view.write)
    if not isinstance(objects, AsyncIterable):
        objects = paced(view.environment, objects)
    async for puts, _ in _puts(view, objects, ledger):
        changed = [put for put in puts if old.get(put.name) != etag_of(put.data)]
        # Many servers write the time of the download into each event.
        names = [put.name for put in changed if put.name in old]
        stored = await view.stored().objects(names)
        before = {each.name: _STAMP.sub(b"", each.data) for each in stored}
        changed = [put for put in changed if before.get(put.name) != _STAMP.sub(b"", put.data)]
        ledger.count("events", Tally(added=len(changed), present=len(puts) - len(changed)))
        for batch in batches(put for put in changed if put.name not in old):
            await write(batch)
        # The index entries of old objects have to fit into the mutation, too.
        for some in chunks((put for put in changed if put.name in old), 1):
            await write(some)
        for put in puts:
            old.pop(put.name, None)
    for names in chunks(old, 2):
        await write([Delete(name) for name in names])
    return ledger


async def _puts(
    view: CalendarView[BusyTimes],
    objects: AsyncIterable[CalendarObject | Unreadable],
    ledger: Ledger,
    file: CalendarFile | None = None,
) -> AsyncIterator[tuple[list[Put], dict[str, int]]]:
    """Yield batches of validated objects to write, each with the objects' line numbers in `file` by UID."""
    puts, lines = dict[str, Put](), dict[str, int]()
    async for each in objects:
        if isinstance(each, Unreadable):
            _fail(ledger, each.what, each.reason, each.line)
            continue
        try:
            view.check(each)
            check_put(put := view.as_put(name_for(each.uid), each))
        except (BadObject, NotAllowed) as error:
            _fail(ledger, describe(each.components[0]), error, file.line if file else 0)
            continue
        puts[put.name], lines[put.uid] = put, file.line if file else 0
        if len(puts) == _AT_ONCE:
            yield list(puts.values()), lines
            puts, lines = {}, {}
    yield list(puts.values()), lines


async def calendar_titled(
    calendars: Calendars, owner: str, title: str, description: str = "", color: str = ""
) -> CalendarView[Manage]:
    """Return the owner's calendar with a title, or create it; for "", the default. Raises BadCollection."""
    if view := find_titled(await calendars.owned_by(owner), title):
        return view
    properties = {COLOR: color} if color else {}
    return await calendars.create(
        owner, _clean_title(title), description=description, properties=properties
    )


def find_titled(views: Iterable[CalendarView[Manage]], title: str) -> CalendarView[Manage] | None:
    wanted = _clean_title(title).casefold()
    return next((x for x in views if x.can_write and wanted in ("", x.title.casefold())), None)


def _clean_title(title: str) -> str:
    return " ".join(clean_text(title).split())[:MAX_TITLE_CHARACTERS].strip()


def calendar_readings(data: bytes) -> list[Reading]:
    """Return the readings of an iCalendar or zip file, or [] if it needs no choice of an encoding."""
    if not _is_zip(data):
        return readings_of(undeclared_text(in_utf8_if_wide(data)))
    undeclared = []
    # The import reports what cannot be read.
    with suppress(BadImport):
        archive, members = _open_zip(data)
        for member in members:
            with suppress(BadObject):
                undeclared.append(undeclared_text(in_utf8_if_wide(_unpacked(archive, member))))
    return readings_of(b"".join(undeclared))


async def calendar_files(
    environment: Environment, data: bytes, ledger: Ledger, position: str = "", codec: str = ""
) -> AsyncIterator[tuple[str, CalendarFile]]:
    """Yield each calendar with its name in the zip file, or with "". Raises BadImport."""
    if not _is_zip(data):
        try:
            file = await CalendarFile.read(environment, data, codec)
        except BadObject as error:
            raise _cannot_import(error) from None
        yield "", file
        return
    archive, members = _open_zip(data)
    for member in members:
        try:
            content = await environment.run_in_thread(_unpacked, archive, member)
            file = await CalendarFile.read(environment, content, codec)
        except BadObject as error:
            _fail(ledger, member.filename[:200], error, position=position)
        else:
            yield member.filename, file


def _is_zip(data: bytes) -> bool:
    return len(data) <= MAX_FILE_BYTES and data.startswith(b"PK")


def _cannot_import(reason: object) -> BadImport:
    return BadImport(tr("the file cannot be imported: {reason}", reason=reason))


def _open_zip(data: bytes) -> tuple[zipfile.ZipFile, list[zipfile.ZipInfo]]:
    """Return an archive and its calendars. Raises BadImport."""
    # Reading the directory of a zip file cannot yield to the reactor.
    if data.count(b"PK\1\2") > 50 * MAX_ZIP_FILES:
        raise _cannot_import(tr("it contains too many files; export only the calendars"))
    try:
        archive = zipfile.ZipFile(BytesIO(data))
    except zipfile.BadZipFile, ValueError, NotImplementedError:
        raise _cannot_import(tr("the zip file is damaged")) from None
    members = [
        each
        for each in archive.infolist()
        if each.filename.lower().endswith(_SUFFIXES) and "/._" not in "/" + each.filename
    ]
    if not members:
        raise BadImport(tr("the zip file contains no calendar: no name in it ends with .ics"))
    if len(members) > MAX_ZIP_FILES or sum(each.file_size for each in members) > MAX_UNPACKED_BYTES:
        raise BadImport(
            tr(
                "a zip file can contain {limit} calendars with {megabytes} MB",
                limit=MAX_ZIP_FILES,
                megabytes=MAX_UNPACKED_BYTES // 1000000,
            )
        )
    return archive, members


def _unpacked(archive: zipfile.ZipFile, member: zipfile.ZipInfo) -> bytes:
    # Other methods are unpacked without a limit on the size of a piece.
    if member.flag_bits & 1 or member.compress_type not in (
        zipfile.ZIP_STORED,
        zipfile.ZIP_DEFLATED,
    ):
        raise BadObject(tr("it is encrypted or compressed in an unusual way; extract it first"))
    try:
        with archive.open(member) as source:
            return source.read(MAX_FILE_BYTES + 1)
    except zipfile.BadZipFile, zlib.error, EOFError, ValueError, NotImplementedError:
        raise BadObject(tr("it is damaged")) from None
