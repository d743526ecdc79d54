"""Offline inspection of a storage server's directory: list its content, verify it, and find and print cells.

The directory is not changed. Damaged files are reported, and the other ones are still read.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

from attrs import define, field, frozen

from penncloud.platform.disks.disk import Disk
from penncloud.platform.errors import ConfigurationError, DiskError
from penncloud.store.lsm.block import reference_of, version_of
from penncloud.store.lsm.bloom import probe_of
from penncloud.store.lsm.cache import BlockCache
from penncloud.store.lsm.entry import PutReference
from penncloud.store.lsm.errors import NewerFormat, StoreDamaged, TableDamaged, TabletDamaged
from penncloud.store.lsm.keys import HASH_SPACE, hash_key, hash_of, pack, unpack
from penncloud.store.lsm.manifest import Manifest, TableRef, decode_manifest
from penncloud.store.lsm.memtable import Memtable, Slot, Tombstone
from penncloud.store.lsm.recovery import Replay, TabletTail
from penncloud.store.lsm.store import (
    LOG,
    MANIFEST,
    TABLES,
    VALUES,
    meta_path,
    read_blob,
    table_path,
)
from penncloud.store.lsm.table import Table
from penncloud.store.lsm.tablet import ScannedCell, Source, TabletStore, scan_cells
from penncloud.store.lsm.values import ValueReader
from penncloud.store.lsm.wal_reader import LogReader, Survey

# Size of the block cache. It must have space for the index and the filter of a table.
_CACHE_BYTES = 64 * 1024 * 1024


@frozen
class TabletSummary:
    """Result of `inspect` for one tablet. `tail` is the number of log entries after the checkpoint."""

    tablet: int
    lo: int
    hi: int
    checkpoint_no: int
    version: int
    entry_epoch: int
    tables: tuple[TableRef, ...]
    meta_bytes: int
    tail: int
    damaged: str


@frozen
class Inspection:
    """Result of `inspect`. The next start of the server removes `unused_files`."""

    tablets: tuple[TabletSummary, ...]
    segments: tuple[int, ...]
    log_bytes: int
    unused_files: tuple[str, ...]


@frozen
class ReadStep:
    """A place in which a read looks for a cell, and what it finds there."""

    tablet: int
    place: str
    result: str


@define
class Report:
    """Result of `verify`: numbers of verified objects, and descriptions of all problems."""

    tables: int = 0
    cells: int = 0
    records: int = 0
    problems: list[str] = field(factory=list)


@define
class _Log:
    survey: Survey
    replay: Replay
    records: int
    ends_damage: str


def _manifest(disk: Disk) -> Manifest:
    try:
        return decode_manifest(disk.read(MANIFEST), MANIFEST)
    except FileNotFoundError:
        raise ConfigurationError(
            f"{MANIFEST} is missing: not the data directory of a storage server"
        ) from None


def _read_log(disk: Disk, manifest: Manifest) -> _Log:
    """Read the log like a server that starts. Raises StoreDamaged, NewerFormat, DiskError."""
    reader = LogReader(disk, LOG)
    reader.open()
    survey = reader.survey(manifest.log_from)
    replay = Replay(manifest.tablets)
    records = replay.read(reader.records(survey))
    replay.finish(survey.damages)
    return _Log(survey, replay, records, reader.ends_damage)


def inspect(disk: Disk) -> Inspection:
    """List tablets and files. Raises ConfigurationError, StoreDamaged, NewerFormat, DiskError."""
    manifest = _manifest(disk)
    log = _read_log(disk, manifest)
    tablets = []
    for tablet, tail in sorted(log.replay.tails.items()):
        state = tail.state
        meta = disk.size_bytes(meta_path(state.meta)) if state.meta else 0
        tablets.append(
            TabletSummary(
                tablet=tablet,
                lo=state.lo,
                hi=state.hi,
                checkpoint_no=state.checkpoint_no,
                version=state.version,
                entry_epoch=state.entry_epoch,
                tables=state.tables,
                meta_bytes=meta,
                tail=len(tail.entries),
                damaged=state.damaged or tail.damaged or state.spoiled,
            )
        )
    segments = tuple(log.survey.segments)
    reader = LogReader(disk, LOG)
    size = sum(disk.size_bytes(reader.path(number)) for number in segments)
    return Inspection(tuple(tablets), segments, size, tuple(_unused_files(disk, manifest)))


def _unused_files(disk: Disk, manifest: Manifest) -> Iterator[str]:
    needed = {table_path(number) for number in manifest.tables()}
    needed |= {meta_path(number) for number in manifest.metas()}
    for name in disk.listdir(TABLES):
        if f"{TABLES}/{name}" not in needed:
            yield f"{TABLES}/{name}"


def verify(disk: Disk) -> Report:
    """Verify the checksums and invariants of all files. Raises ConfigurationError."""
    report = Report()
    try:
        manifest = _manifest(disk)
    except (StoreDamaged, NewerFormat, DiskError) as error:
        report.problems.append(str(error))
        return report
    try:
        log = _read_log(disk, manifest)
        report.records = log.records
        report.problems += filter(None, [log.ends_damage])
        report.problems += [damage.reason for damage in log.survey.damages]
        for tablet, tail in log.replay.tails.items():
            if tail.damaged:
                report.problems.append(f"tablet {tablet}: {tail.damaged}")
            _verify_logged_values(disk, tablet, tail, report)
    except (StoreDamaged, NewerFormat, DiskError) as error:
        report.problems.append(str(error))
    _verify_manifest(disk, manifest, report)
    # Tablets can share a table after a split. No cell is newer than the newest of their checkpoints.
    versions: dict[TableRef, int] = {}
    for state in manifest.tablets.values():
        for ref in state.tables:
            versions[ref] = max(versions.get(ref, 0), state.version)
    with closing(ValueReader(disk, VALUES)) as values:
        for ref, version in versions.items():
            _verify_table(disk, values, ref, version, report)
    return report


def _verify_logged_values(disk: Disk, tablet: int, tail: TabletTail, report: Report) -> None:
    """Verify the large values of the entries that are not yet in tables. Report each file once."""
    problems: dict[str, str] = {}
    with closing(ValueReader(disk, VALUES)) as values:
        for effect in (each for pending in tail.entries for each in pending.entry.effects):
            if isinstance(effect, PutReference):
                try:
                    values.read(effect.reference)
                except TableDamaged as error:
                    problems.setdefault(error.path, f"tablet {tablet}: {error}")
    report.problems += problems.values()


def _verify_manifest(disk: Disk, manifest: Manifest, report: Report) -> None:
    for tablet, state in manifest.tablets.items():
        for reason in filter(None, (state.damaged, state.spoiled)):
            report.problems.append(f"tablet {tablet}: marked as damaged: {reason}")
        if not 0 <= state.lo < state.hi <= HASH_SPACE:
            report.problems.append(f"tablet {tablet}: invalid range {state.lo}-{state.hi}")
        if len({ref.file for ref in state.tables}) != len(state.tables):
            report.problems.append(f"tablet {tablet}: duplicate table")
        try:
            read_blob(disk, state.meta)
        except TableDamaged as error:
            report.problems.append(f"tablet {tablet}: {error}")
    highest = max(manifest.tables() | manifest.metas(), default=0)
    if manifest.next_file <= highest:
        report.problems.append(
            f"{MANIFEST}: next_file is {manifest.next_file}, but file {highest} exists"
        )


def _verify_table(
    disk: Disk, values: ValueReader, ref: TableRef, version: int, report: Report
) -> None:
    """Verify a table. `version` is the highest valid version of its cells."""
    try:
        table = Table(disk, table_path(ref.file), ref.file, BlockCache(_CACHE_BYTES))
    except (TableDamaged, NewerFormat) as error:
        report.problems.append(str(error))
        return
    try:
        for cells in table.verified():
            for key, cell in cells:
                _verify_cell(table.path, key, version_of(cell), version)
                if (value := reference_of(cell)) is not None:
                    values.read(value)
        if (table.size_bytes, table.properties.cells) != (ref.bytes, ref.cells):
            report.problems.append(
                f"{table.path}: size or number of cells differs from the manifest"
            )
        report.tables += 1
        report.cells += table.properties.cells
    except (TableDamaged, DiskError) as error:
        report.problems.append(str(error))
    finally:
        table.release()


def _verify_cell(path: str, key: bytes, version: int, newest: int) -> None:
    try:
        packed = pack(*unpack(key))
    except ValueError:
        packed = b""
    if packed != key:
        raise TableDamaged(path, 0, f"invalid key {key!r}")
    if version > newest:
        raise TableDamaged(
            path, 0, f"cell of version {version} is newer than the checkpoint ({newest})"
        )


def find(disk: Disk, row: bytes, col: bytes) -> list[ReadStep]:
    """Return the steps of reading a cell: the memtable, and then the tables from the newest to the oldest.

    Raises ConfigurationError if the server lacks the row's tablet, StoreDamaged, NewerFormat, DiskError.
    """
    key = pack(row, col)
    tails = _read_log(disk, _manifest(disk)).replay.tails
    numbers = [n for n, each in tails.items() if each.state.lo <= hash_of(key) < each.state.hi]
    if not numbers:
        raise ConfigurationError("this server has no replica of the row's tablet")
    tablet = max(numbers)
    memtable = Memtable(0)
    memtable.apply(pending.entry for pending in tails[tablet].entries)
    slot = memtable.get(key)
    steps = [ReadStep(tablet, "memtable, from the log", _describe(slot))]
    for ref in tails[tablet].state.tables:
        if slot is not None:
            steps.append(ReadStep(tablet, table_path(ref.file), "not read, because it is older"))
            continue
        table = Table(disk, table_path(ref.file), ref.file, BlockCache(_CACHE_BYTES))
        try:
            slot, result = _look_up(table, key)
        finally:
            table.release()
        steps.append(ReadStep(tablet, table.path, result))
    return steps


def _look_up(table: Table, key: bytes) -> tuple[Slot | None, str]:
    if not table.properties.first_key <= key <= table.properties.last_key:
        return None, "skipped: outside its range of keys"
    if not table.block_bytes(key, probe_of(key)):
        return None, "skipped: the Bloom filter says no"
    slot = table.get(key, probe_of(key))
    return slot, f"the Bloom filter says maybe; {_describe(slot)}"


def _describe(slot: Slot | None) -> str:
    if slot is None:
        return "not found"
    if isinstance(slot, Tombstone):
        return f"deleted at version {slot.version}"
    return f"found version {slot.version}"


def dump(disk: Disk, tablet: int | None = None) -> Iterator[tuple[int, ScannedCell]]:
    """Return the cells of a tablet, or of all tablets, with the changes that are only in the log.

    Raises ConfigurationError if the tablet does not exist, TabletDamaged at the first cell that cannot be
    read, StoreDamaged, NewerFormat, DiskError.
    """
    manifest = _manifest(disk)
    if tablet is not None and tablet not in manifest.tablets:
        raise ConfigurationError(f"tablet {tablet} does not exist on this server")
    tails = _read_log(disk, manifest).replay.tails
    with closing(ValueReader(disk, VALUES)) as values:
        for number in sorted(tails) if tablet is None else [tablet]:
            yield from ((number, cell) for cell in _dump(disk, values, number, tails[number]))


def _dump(disk: Disk, values: ValueReader, tablet: int, tail: TabletTail) -> Iterator[ScannedCell]:
    store = TabletStore.from_checkpoint(tablet, tail.state, lambda _tablet, _reason: None, values)
    memtable = Memtable(0)
    memtable.apply(pending.entry for pending in tail.entries)
    cache = BlockCache(_CACHE_BYTES)
    tables: list[Table] = []
    try:
        for ref in tail.state.tables:
            tables.append(Table(disk, table_path(ref.file), ref.file, cache))
        sources: list[Source] = [memtable, *tables]
        low, high = hash_key(tail.state.lo), hash_key(tail.state.hi)
        yield from scan_cells(sources, low, high, False, store)
    except (TableDamaged, NewerFormat) as error:
        raise TabletDamaged(tablet, str(error)) from error
    finally:
        for table in tables:
            table.release()
