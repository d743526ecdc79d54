"""Log entries for the split of a tablet.

Such an entry has no effects and no request id. Its `result` is b"S" and a msgpack array [at, left, right]:
rows with hash < `at` move to the tablet `left`, the others to `right`. Both start at the place of the
entry. It is the last entry of the tablet that can have been committed.

A fourth number in the array is a higher version at which both start instead. A log has no gaps, but the new
tablets have new logs, so this is how a restore sets a version.

Before that, the primary writes an entry with the result b"P" (prepare). All members then make a checkpoint,
so that little has to be flushed when the tablet is split.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import msgspec

from penncloud.store.lsm.entry import Entry
from penncloud.store.server.dedup import CorruptTable

_TAG: Final = b"S"
PREPARE: Final = b"P"


class Split(msgspec.Struct, frozen=True, array_like=True):
    """The division of a tablet into the tablets `left` and `right` at the row hash `at`.

    Its log entry is (version, entry_epoch). The new tablets start at `raised_version`, unless that is 0.
    """

    at: int
    left: int
    right: int
    version: int
    entry_epoch: int
    raised_version: int = 0

    def creates(self, tablet: int) -> bool:
        return tablet in (self.left, self.right)


class _Result(msgspec.Struct, array_like=True, forbid_unknown_fields=True):
    at: int
    left: int
    right: int
    raised_version: int = 0


_DECODER: Final = msgspec.msgpack.Decoder(_Result)


def split_entry(tablet: int, split: Split) -> Entry:
    """Return the log entry for a split."""
    numbers = [split.at, split.left, split.right]
    if split.raised_version:
        numbers.append(split.raised_version)
    return Entry(
        tablet=tablet,
        version=split.version,
        entry_epoch=split.entry_epoch,
        client=b"",
        seq=0,
        effects=(),
        result=_TAG + msgspec.msgpack.encode(numbers),
    )


def split_of(entry: Entry) -> Split | None:
    """Return the tablet split that a log entry records, or None. Raises CorruptTable."""
    if entry.client or entry.result[:1] != _TAG:
        return None
    try:
        result = _DECODER.decode(entry.result[1:])
    except msgspec.DecodeError as error:
        raise CorruptTable(f"invalid split: {error}") from error
    return Split(
        at=result.at,
        left=result.left,
        right=result.right,
        version=entry.version,
        entry_epoch=entry.entry_epoch,
        raised_version=result.raised_version,
    )


def last_split(entries: Iterable[Entry]) -> Split | None:
    """Return the last split in `entries`, or None."""
    found = None
    for entry in entries:
        found = split_of(entry) or found
    return found
