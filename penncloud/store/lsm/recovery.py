"""Recovery: finds the entries in the log that follow each tablet's checkpoint, and tablets that lost entries.

If a part of the log cannot be read, only the tablets that had entries there are damaged. A tablet has lost
nothing if one of these is true:

- Its checkpoint covers the damaged part.
- A later note in the log (see `entry`) names the tablet's last entry, and that entry was found.
- Its entries continue after the damaged part without a gap in their versions, and the first one follows the
  checkpoint or has the same epoch as the entry before. If the epoch has changed, entries may have been
  voided and replaced in the damaged part.

Notes also reveal losses without a gap: missing entries at the end, and missing `Void` records.

The entries that follow a loss are collected too. The server cannot use them, but `salvage` can.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Sequence

from attrs import define, field

from penncloud.store.lsm.entry import Entry, Note, Void, decode, decode_note
from penncloud.store.lsm.manifest import LostEntries, TabletState
from penncloud.store.lsm.tablet import Pending
from penncloud.store.lsm.wal import Damage


@define
class TabletTail:
    """Log entries of a tablet after its checkpoint. If some are missing, `damaged` is the reason."""

    state: TabletState
    entries: list[Pending] = field(factory=list)
    damaged: str = ""
    # Which entries are missing, unless a later record makes them void. The log may begin within void entries.
    missing: str = ""
    # Position of the last note that names the last entry; -1 if there is none.
    confirmed_at: int = -1
    # The entries after the first loss, by version.
    _later: dict[int, Entry] = field(factory=dict)
    # The last version that a record has named, and the position of that record.
    _last_version: int = 0
    _named_at: int = -1
    # Value of `confirmed_at` before each entry was added.
    _confirmed_before: list[int] = field(factory=list)

    @property
    def version(self) -> int:
        """Version of the last entry."""
        return self.entries[-1].entry.version if self.entries else self.state.version

    @property
    def entry_epoch(self) -> int:
        """Epoch of the last entry."""
        return self.entries[-1].entry.entry_epoch if self.entries else self.state.entry_epoch

    def add(self, entry: Entry, position: int) -> None:
        """Add the next entry in the log, unless it is a copy of an earlier one."""
        if not (self.missing or self.damaged):
            if entry.version == self.version + 1:
                self.entries.append(Pending(entry, position))
                self._confirmed_before.append(self.confirmed_at)
                return
            if entry.version <= self.version:
                self._check_copy(entry)
            else:
                self._set_missing(entry.version - 1)
        if self.missing or self.damaged:
            self._later[entry.version] = entry
            self._name(entry.version, position)

    def _name(self, version: int, position: int) -> None:
        self._last_version = max(self._last_version, version)
        self._named_at = position

    def _check_copy(self, entry: Entry) -> None:
        index = entry.version - self.state.version - 1
        if index >= 0 and self.entries[index].entry.entry_epoch != entry.entry_epoch:
            self.damaged = f"log: record that voids entry {entry.version} is missing"

    def _set_missing(self, last: int) -> None:
        self.missing = f"log: entries {self.version + 1} to {last} are missing"

    def void(self, version: int) -> None:
        """Remove the entries after `version`."""
        if version <= self.version:
            self.missing = ""
        self._later = {key: entry for key, entry in self._later.items() if key <= version}
        self._last_version = min(self._last_version, version)
        while self.entries and self.version > version:
            self.entries.pop()
            self._confirmed_before.pop()

    def check_last(self, version: int, entry_epoch: int, position: int) -> None:
        """Check that no entries are missing, given the last entry that a log record at `position` names."""
        self._name(version, position)
        if self.missing or self.damaged:
            return
        if (version, entry_epoch) == (self.version, self.entry_epoch):
            self.confirmed_at = position
        elif version > self.version:
            self._set_missing(version)
        elif version >= self.state.version:
            self.damaged = f"log: record that voids the entries after {version} is missing"

    def has_lost_nothing(self, damage: Damage) -> bool:
        """Return whether the tablet certainly had no entries in a damaged part of the log."""
        if damage.end <= self.state.log_position:
            return True
        following = bisect_left(self.entries, damage.end, key=lambda pending: pending.position)
        if following == len(self.entries):
            return self.confirmed_at >= damage.end
        if following == 0 or self._confirmed_before[following] >= damage.end:
            return True
        before, after = self.entries[following - 1].entry, self.entries[following].entry
        return before.entry_epoch == after.entry_epoch

    def intact_entries(self) -> list[Entry]:
        """Return all entries that were found, in order. After a loss, their versions have gaps."""
        found = {pending.entry.version: pending.entry for pending in self.entries} | self._later
        return [found[version] for version in sorted(found) if version > self.state.version]

    def lost_entries(self, damages: Sequence[Damage], log_from: int) -> LostEntries:
        """Return which entries may be lost, after `Replay.finish`. `log_from` is that of the manifest."""
        state = self.state
        if state.damaged and state.log_position < log_from << 32:
            # The log was not kept for this tablet.
            return LostEntries(state.version, None)
        if not self.damaged:
            return LostEntries(self.version, self.version)
        last_at = max([self.confirmed_at, self._named_at, *(x.position for x in self.entries[-1:])])
        if any(damage.end > max(last_at, state.log_position) for damage in damages):
            return LostEntries(self.version, None)
        until = last = max(self._last_version, self.version)
        while until in self._later:
            until -= 1
        if self.missing and until > self.version:
            return LostEntries(self.version, until)
        # No version is missing, but the lost part may have voided and replaced entries.
        return LostEntries(state.version, last)


class Replay:
    """Collects each tablet's entries after its last checkpoint while the write-ahead log is read at startup.

    Pass `read_record` and `read_note` to `WriteAheadLog.open`, and call `finish` afterwards.
    """

    def __init__(self, tablets: dict[int, TabletState]) -> None:
        self.tails = {tablet: TabletTail(state) for tablet, state in tablets.items()}
        # Tablets that the last note has confirmed, without a record since. Thousands of notes name each
        # tablet that is not written, so its `confirmed_at` is only set when it is needed.
        self._resting: Note = {}
        self._note_at = -1

    def read_record(self, position: int, data: bytes) -> None:
        """Process a record of the log. Raises StoreDamaged, NewerFormat."""
        record = decode(data)
        if isinstance(record, Void):
            tail = self._tail(record.tablet, position)
            if tail is not None:
                tail.void(record.version)
            return
        for entry in record.entries:
            tail = self._tail(entry.tablet, position)
            if tail is not None:
                tail.add(entry, position)

    def read_note(self, position: int, data: bytes) -> None:
        """Check the entries read so far against a log record that names each tablet's last entry.

        Raises StoreDamaged.
        """
        note, resting = decode_note(data), self._resting
        for tablet in {tablet for tablet, _ in resting.items() ^ note.items()}:
            tail = self._tail(tablet, position)
            if tail is not None and tablet in note:
                tail.check_last(*note[tablet], position)
                if tail.confirmed_at == position:
                    resting[tablet] = note[tablet]
        self._note_at = position

    def _tail(self, tablet: int, position: int) -> TabletTail | None:
        """Return the list of a tablet's recovered entries (`TabletTail`) that a record at `position` changes.

        Return None if the tablet was dropped, or has the record in its checkpoint.
        """
        if self._resting.pop(tablet, None):
            self.tails[tablet].confirmed_at = self._note_at
        tail = self.tails.get(tablet)
        if tail is None or position < tail.state.log_position:
            return None
        return tail

    def read(self, records: Iterable[tuple[int, bool, bytes]]) -> int:
        """Process the results of `LogReader.records`, and return the number of data records."""
        count = 0
        for position, is_note, content in records:
            if is_note:
                self.read_note(position, content)
            else:
                self.read_record(position, content)
                count += 1
        return count

    def finish(self, damages: Sequence[Damage]) -> None:
        """Mark the tablets that may have lost entries in damaged parts of the log."""
        for tablet in self._resting:
            self.tails[tablet].confirmed_at = self._note_at
        for tail in self.tails.values():
            tail.damaged = tail.damaged or tail.missing
            for damage in damages:
                if not tail.damaged and not tail.has_lost_nothing(damage):
                    tail.damaged = damage.reason
