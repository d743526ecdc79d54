"""Reads all intact entries of a write-ahead log, also those after damage, and finds out which are lost."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress

from attrs import define, field

from penncloud.platform.disks.disk import Disk
from penncloud.platform.errors import DiskError
from penncloud.store.lsm.entry import Entry, Void, decode, decode_note
from penncloud.store.lsm.errors import StoreDamaged
from penncloud.store.lsm.manifest import TabletState
from penncloud.store.lsm.recovery import Replay
from penncloud.store.lsm.table_scan import read_around_errors
from penncloud.store.lsm.wal_reader import Damage, LogReader, Survey, segment_of


@define
class LoggedEntries:
    """The intact entries of one tablet, by version. They can have gaps."""

    entries: dict[int, Entry] = field(factory=dict)
    # The last version that the log mentions, and the position where it does.
    last_version: int = 0
    last_position: int = -1
    # Why entries after the tablet's checkpoint are lost. Empty if none is.
    damaged: str = ""

    def in_order(self, after: int = 0) -> list[Entry]:
        return [self.entries[version] for version in sorted(self.entries) if version > after]

    def void(self, version: int) -> None:
        self.entries = {key: entry for key, entry in self.entries.items() if key <= version}
        self.last_version = min(self.last_version, version)

    def add(self, entry: Entry, position: int) -> None:
        known = self.entries.get(entry.version)
        if known is not None and known.entry_epoch != entry.entry_epoch:
            self.void(entry.version - 1)
        self.entries[entry.version] = entry
        self.mention(entry.version, position)

    def mention(self, version: int, position: int) -> None:
        self.last_version = max(self.last_version, version)
        self.last_position = position

    def lost_versions(self, checkpoint: int, damages: Sequence[Damage]) -> tuple[int, int | None]:
        """Return bounds of the lost entries: after < version <= until. `until` is None if it is unknown."""
        after = checkpoint
        while after + 1 in self.entries:
            after += 1
        if any(damage.end > self.last_position for damage in damages):
            return after, None
        until = self.last_version
        while until > after and until in self.entries:
            until -= 1
        # Without a missing version, the lost part may have voided and replaced entries.
        return (after, until) if until > after else (checkpoint, self.last_version)


class _TolerantReader(LogReader):
    """A reader for which read errors are damage like any other."""

    unreadable: list[Damage]

    def read(self, number: int) -> bytes:
        path = self.path(number)
        try:
            return super().read(number)
        except DiskError as error:
            reason = str(error)
        data = b""
        with suppress(DiskError), closing(self._disk.open_read(path)) as file:
            data = read_around_errors(file, 0, file.size_bytes)
        self.unreadable.append(Damage(number << 32, number + 1 << 32, reason))
        return data


@define
class SalvagedLog:
    """What `read_log` has found. `end` is a position after all segments."""

    tablets: defaultdict[int, LoggedEntries]
    damages: list[Damage]
    end: int


def read_log(disk: Disk, directory: str, first: int, states: dict[int, TabletState]) -> SalvagedLog:
    """Read the log from segment `first` on (0: the oldest one), for tablets with the checkpoints `states`.

    The entries of other tablets are returned, too. Raises NewerFormat.
    """
    reader = _TolerantReader(disk, directory)
    reader.unreadable = []
    # Without `ends`, the ends of segments look like damage, and the notes show that nothing is lost there.
    with suppress(StoreDamaged, DiskError):
        reader.open()
    damages = []
    start = min((number for number in reader.present if number >= first), default=0)
    if first and start != first:
        end = start << 32 or 2**63
        damages.append(Damage(first << 32, end, f"{reader.path(first)}: missing"))
    survey = reader.survey(start) if start else Survey()
    damages += survey.damages
    # An unreadable end is not the incomplete end that a crash leaves.
    damages += [x for x in reader.unreadable if segment_of(x.start) >= segment_of(survey.end)]
    replay = Replay(states)
    tablets: defaultdict[int, LoggedEntries] = defaultdict(LoggedEntries)
    for position, is_note, data in reader.records(survey):
        if is_note:
            replay.read_note(position, data)
            for tablet, (version, _epoch) in decode_note(data).items():
                tablets[tablet].mention(version, position)
            continue
        replay.read_record(position, data)
        for change in _changes(data):
            state = states.get(change.tablet)
            if state is not None and position < state.log_position:
                continue
            if isinstance(change, Void):
                tablets[change.tablet].void(change.version)
            else:
                tablets[change.tablet].add(change, position)
    replay.finish(damages)
    for tablet, tail in replay.tails.items():
        tablets[tablet].damaged = tail.damaged
    return SalvagedLog(tablets, damages, max([first, *reader.present]) + 1 << 32)


def _changes(data: bytes) -> Iterator[Entry | Void]:
    record = decode(data)
    return iter([record] if isinstance(record, Void) else record.entries)
