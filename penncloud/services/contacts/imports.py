"""Adds the contacts in a vCard or CSV file to an address book.

A card whose UID the address book has is left as it is. A card without a UID gets one that follows from its
content. So an import that is repeated, or continued after an interruption, adds only what is missing.
"""

from __future__ import annotations

import re
import uuid
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping
from datetime import UTC, datetime
from typing import Final, TypeAlias

import msgspec
from attrs import evolve

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr, translate
from penncloud.platform.scheduling.long_work import paced, threaded
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.fair_queue import QueueFull
from penncloud.services.base.rights import Edit, Read
from penncloud.services.collections.collections import (
    BadObject,
    Put,
    batches,
    check_put,
    etag_of,
    new_uid,
)
from penncloud.services.contacts import legacy
from penncloud.services.contacts.books import AddressBook
from penncloud.services.contacts.csv_reader import NoHeadings, read_table
from penncloud.services.contacts.dates import NO_DATE, clear_date, date_line, iso_date, read_date
from penncloud.services.contacts.fields import Fields, fields_of, with_fields
from penncloud.services.contacts.index import put_of
from penncloud.services.contacts.large_cards import is_large, read_fitting
from penncloud.services.contacts.regional import local_months, with_east_asian_order
from penncloud.services.contacts.vcard import Card, Line, read_card, split_cards
from penncloud.services.formats.charsets import guess_codec
from penncloud.services.formats.csv_tables import NotATable, decode_table
from penncloud.services.formats.import_notes import ImportNotes
from penncloud.services.previews.renderer import RenderingFailed

MAX_IMPORT_BYTES: Final = 50_000_000
MAX_TABLE_BYTES: Final = 10_000_000
MAX_PROBLEMS: Final = 100
_CHUNK_CARDS: Final = 100
# These change with each export.
_VOLATILE: Final = frozenset({"REV", "PRODID", "UID"})
_DATES: Final = frozenset({"BDAY", "ANNIVERSARY", "X-ANNIVERSARY", "X-ABDATE", "DEATHDATE"})
# "Year" in Ukrainian, Russian and Polish, and spaces in Chinese. In CSV files, this would change UIDs.
_DATE_FILLER: Final = re.compile(
    r" ?(?<=[0-9 ])(?:[\u0440\u0433r]\.?|року|года|roku)$| (?=[年月日])"
)
_WORD: Final = re.compile(rb"\w")
# The large cards of a file by their lines, or why they cannot be stored.
_LargeCards: TypeAlias = Mapping[int, Card | BadObject]


class BadImport(PennCloudError):
    """The file has no contacts that can be read. The text tells what to do."""


class ImportReport(msgspec.Struct):
    """`known` were there already. `problems` names the first that `failed`, and what was not understood."""

    added: int = 0
    known: int = 0
    failed: int = 0
    problems: list[str] = []

    def note(self, problem: str) -> None:
        if len(self.problems) < MAX_PROBLEMS:
            self.problems.append(translate(problem))


async def import_contacts(
    opened: AddressBook[Read], data: bytes, on_progress: Callable[[int], None] = lambda _: None
) -> ImportReport:
    """`on_progress` gets the number of cards so far.

    Raises BadImport, NoSuchCollection, NotAllowed and QuotaExceeded, after which a part is imported.
    """
    book = opened.require(Edit)
    await book.refresh()
    report = ImportReport()

    async def puts() -> AsyncIterator[Put]:
        async for put in read_puts(book, data, report):
            yield put
            on_progress(report.added + report.known)

    await add_missing(book, puts(), report)
    return report


async def read_puts(
    book: AddressBook[Edit], data: bytes, report: ImportReport, seen: dict[str, str] | None = None
) -> AsyncIterator[Put]:
    """Yield the cards in a file as an address book would store them. Raises BadImport.

    If the cards come in several parts, pass the same `seen` for each. It gets the UIDs that are taken.
    """
    year = datetime.fromtimestamp(book.environment.now(), UTC).year
    large = await _large_cards(book, data)
    is_table = len(data) <= MAX_TABLE_BYTES and not _has_cards(_with_codec(data)[0])
    earlier = await legacy.imported_uids(book, data, year, _uid_of) if is_table else {}
    steps = threaded if is_table else paced  # One row can be the whole table.
    puts = read_file(data, report, year, large, earlier, seen=seen)
    async for put in steps(book.environment, puts):
        if put is not None:
            yield put


async def _large_cards(book: AddressBook[Read], data: bytes) -> _LargeCards:
    """Read the cards whose photos may have to be reduced, which `read_file` cannot wait for."""
    found: dict[int, Card | BadObject] = {}
    if is_large(data) and len(data) <= MAX_IMPORT_BYTES:
        text, codec = _with_codec(data)
        async for line, own in paced(book.environment, split_cards(text)):
            try:
                if is_large(own):
                    found[line] = await read_fitting(
                        book.renderer, book.collection.owner, own, codec
                    )
            except BadObject as error:
                found[line] = error
            except (RenderingFailed, QueueFull):
                found[line] = BadObject(
                    tr("its photo cannot be reduced at the moment; import it again")
                )
    return found


def _uid_of(fields: Fields) -> str:
    return _completed(_card_of(fields), {}).text("UID")


async def add_missing(
    book: AddressBook[Edit],
    puts: AsyncIterator[Put],
    report: ImportReport,
    *,
    ignores_quota: bool = False,
) -> None:
    """Add the cards whose UIDs the address book does not have."""

    @retry_on_conflict
    async def add(batch: list[Put]) -> None:
        await book.refresh()
        known = await book.stored().names_of([each.uid for each in batch])
        new = {each.uid: each for each in batch if each.uid not in known}
        # An app can have stored another card under such a name.
        taken = {each.name for each in await book.objects([x.name for x in new.values()])}
        if changes := [
            evolve(x, name=f"{new_uid(book.environment)}.vcf") if x.name in taken else x
            for x in new.values()
        ]:
            await book.change(changes, ignores_quota=ignores_quota)
        report.added += len(new)
        report.known += len(batch) - len(new)

    waiting: list[Put] = []
    async for put in puts:
        waiting.append(put)
        if len(waiting) >= _CHUNK_CARDS:
            *full, waiting = batches(waiting)
            for batch in full:
                await add(batch)
    for batch in batches(waiting):
        await add(batch)


def read_file(
    data: bytes,
    report: ImportReport,
    year: int,
    large: _LargeCards | None = None,
    earlier: Mapping[int, str] | None = None,
    *,
    seen: dict[str, str] | None = None,
) -> Iterator[Put | None]:
    """Yield each card in a file, and None after other steps of the work. `year` is the present one.

    `earlier` has the UIDs that some lines have got before. Raises BadImport.
    """
    if len(data) > MAX_IMPORT_BYTES:
        raise BadImport(
            tr("a file can have up to {limit} MB; divide it", limit=MAX_IMPORT_BYTES // 10**6)
        )
    seen = {} if seen is None else seen
    notes, uids = ImportNotes(), set[str]()
    for line, read, own in _cards(data, report, notes, year, large or {}):
        if read is None:
            yield None
            continue
        card = _completed(read, seen)
        if earlier and line in earlier:
            card = card.replacing("UID", Line("UID", earlier[line]))
        if not own or not read.text("FN"):
            card = with_east_asian_order(card)  # It has its UID, so all readers get the same.
        card = _with_standard_dates(card, line, notes)
        if read.text("UID") not in ("", card.text("UID")):
            notes.add(line, tr("a contact with the UID of another gets one of its own"))
        if card.text("UID") in uids:
            notes.add(line, tr("the same contact as earlier in the file, which is imported once"))
        uids.add(card.text("UID"))
        name = f"{uuid.uuid5(uuid.NAMESPACE_URL, card.text('UID'))}.vcf"
        put = put_of(name, card, own + b"\r\n" if card.is_clean else card.encode())
        try:
            check_put(put)
        except BadObject as error:
            _fail(report, line, fields_of(card).label, error)
        else:
            yield put
    report.problems += map(translate, notes.sentences())


def _completed(card: Card, seen: dict[str, str]) -> Card:
    """Return a card with a UID and a name. `seen` has a hash of the content for each UID so far."""
    kept = (each.encode() for each in card.lines if each.name not in _VOLATILE)
    content, uid = etag_of(b"".join(kept)), card.text("UID")
    # Some programs give different contacts the same UID.
    if not uid or seen.setdefault(uid, content) != content:
        card = card.replacing("UID", Line("UID", str(uuid.UUID(content, version=5))))
    if not card.text("FN") or (card.version == "3.0" and not card.all("N")):
        card = with_fields(card, fields_of(card))
    return card


def _with_standard_dates(card: Card, line: int, notes: ImportNotes) -> Card:
    """Rewrite dates such as 25.12.1985, which apps cannot read, and note those that are unclear."""
    lines = list(card.lines)
    for index, each in enumerate(card.lines):
        text = each.text.strip() if each.name in _DATES else ""
        if not text or iso_date(text) or NO_DATE.fullmatch(text):
            continue
        if day := read_date(each) or clear_date(_DATE_FILLER.sub("", text), local_months()):
            lines[index] = evolve(date_line(each.name, day, card.version), group=each.group)
        else:
            notes.add(
                line,
                tr(
                    "the date “{text}” is unclear, and is kept but not shown; a clear form is 1985-12-25",
                    text=text[:40],
                ),
            )
    return card if lines == list(card.lines) else card.with_lines(lines)


def _cards(
    data: bytes, report: ImportReport, notes: ImportNotes, year: int, large: _LargeCards
) -> Iterable[tuple[int, Card | None, bytes]]:
    """Return the line number of each card, the card unless it cannot be read, and its bytes."""
    text, codec = _with_codec(data)
    if _has_cards(text):
        return _vcards(text, codec, report, notes, large)
    if len(data) > MAX_TABLE_BYTES:
        raise BadImport(
            tr("a CSV file can have up to {limit} MB; divide it", limit=MAX_TABLE_BYTES // 10**6)
        )
    return _rows(data, report, notes, year)


def _has_cards(text: bytes) -> bool:
    start = text[:100_000].replace(b"\r", b"\n")
    return bool(re.search(rb"(?im)^(\xef\xbb\xbf)?[ \t]*+BEGIN: ?VCARD", start))


def _with_codec(data: bytes) -> tuple[bytes, str]:
    """Return a file of vCards in a form that `split_cards` reads, and the codec for `read_card`."""
    codec = guess_codec(data[:1_000_000], is_cut=len(data) > 1_000_000)
    if codec.startswith(("utf-16", "utf-32")):
        data = data.decode(codec, "replace").encode()
    return data, "" if codec == "utf-8" else codec


def _cards_and_gaps(data: bytes, notes: ImportNotes) -> Iterator[tuple[int, bytes]]:
    """Yield what `split_cards` yields, and note any text between the cards."""
    end, end_line = 0, 1
    newline = b"\n" if b"\n" in data else b"\r"

    def note_gap(stop: int) -> None:
        if word := _WORD.search(data, end, stop):
            line = end_line + data.count(newline, end, word.start())
            notes.add(line, tr("text outside of the cards is left out"))

    for line, own in split_cards(data):
        note_gap(start := data.index(own, end))
        end, end_line = start + len(own), line + own.count(newline)
        yield line, own
    note_gap(len(data))


def _vcards(
    data: bytes, codec: str, report: ImportReport, notes: ImportNotes, large: _LargeCards
) -> Iterator[tuple[int, Card | None, bytes]]:
    for line, own in _cards_and_gaps(data, notes):
        try:
            if isinstance(card := large.get(line) or read_card(own, codec), BadObject):
                raise card
            for offset, repair in card.repairs:
                notes.add(line + offset, repair)
            if not card.first("FN", "N", "ORG", "EMAIL", "TEL"):
                notes.add(line, tr("a card has no name, mail address or phone number"))
            yield line, card, own
        except BadObject as error:
            name = re.search(rb"[\r\n]FN:([^\r\n]{1,100})", own[:10_000])
            _fail(report, line, name[1].decode(errors="replace") if name else "", error)
            yield line, None, b""


def _rows(
    data: bytes, report: ImportReport, notes: ImportNotes, year: int
) -> Iterator[tuple[int, Card | None, bytes]]:
    if data.startswith(b"PK\x03\x04"):
        raise BadImport(tr("this is an archive or a workbook; unpack it, or save it as CSV"))
    try:
        for line, fields in read_table(decode_table(data, notes), year, notes):
            card = None
            if fields is not None:
                try:
                    card = _card_of(fields)
                except BadObject as error:
                    _fail(report, line, fields.label, error)
            yield line, card, b""
    except (NotATable, NoHeadings) as error:
        raise BadImport(
            tr("{error}; choose a vCard file (.vcf) or a CSV file of contacts", error=error)
        ) from error


def _card_of(fields: Fields) -> Card:
    return read_card(with_fields(Card("3.0", []), fields).encode())


def _fail(report: ImportReport, line: int, label: str, error: BadObject) -> None:
    report.failed += 1
    report.note(
        tr(
            "Line {line} ({name}) is not imported: {reason}.",
            line=line,
            name=label[:100],
            reason=error,
        )
        if label
        else tr("Line {line} is not imported: {reason}.", line=line, reason=error)
    )
