"""The names of a whole tree in one text, and the search in it. No I/O.

Folders are numbered level by level, from the root. So consecutive folders have consecutive lines and
consecutive subfolders, and loading, searching and copying them takes no step for each folder.

Each entry has a line `KIND/WORDS`, after a line break. KIND is F for a file or D for a folder, and WORDS is
the folded name. If `StoredName.key` is not ASCII, it follows after a tab. Names cannot contain slashes and
control characters.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from itertools import accumulate, islice
from typing import Final, NamedTuple

import msgspec

from penncloud.services.files.tree.entries import Kind
from penncloud.services.files.tree.temporary_names import is_finder_name
from penncloud.services.formats.folding import fold

# Memory for a folder besides its names.
_FOLDER_BYTES: Final = 300
# Names that contain one word, and are searched for the others. This takes about a second.
_MAX_COMPARED: Final = 200_000


class FolderNames(msgspec.Struct):
    """The lines of one folder. `is_exact`: it has no file that is gone."""

    id: str
    version: int = 0  # of the folder and everything below it
    lines: bytearray = msgspec.field(default_factory=bytearray)
    subfolders: dict[str, int] = {}  # versions by id
    is_exact: bool = True


class Match(NamedTuple):
    folder_id: str
    kind: Kind
    key: bytes


class PackedNames(msgspec.Struct, array_like=True, dict=True):
    """The lists have an item for each folder, except for `inexact`. Searches share it: do not change it."""

    ids: list[str] = []
    versions: list[int] = []
    line_bytes: list[int] = []
    subfolder_counts: list[int] = []
    inexact: list[str] = []
    lines: bytes = b""

    @property
    def version(self) -> int | None:
        return self.versions[0] if self.versions else None

    @property
    def memory_bytes(self) -> int:
        return len(self.lines) + _FOLDER_BYTES * len(self.ids)

    @cached_property
    def numbers(self) -> dict[str, int]:
        return dict(zip(self.ids, range(len(self.ids)), strict=True))

    @cached_property
    def _starts(self) -> list[int]:
        return list(accumulate(self.line_bytes, initial=0))

    @cached_property
    def _first_subfolders(self) -> list[int]:
        return list(accumulate(self.subfolder_counts, initial=1))

    def subfolders(self, folders: range) -> range:
        return range(self._first_subfolders[folders.start], self._first_subfolders[folders.stop])

    def file_lines(self, number: int) -> bytearray:
        stop = self._starts[number + 1]
        start = self.lines.find(b"\nF/", self._starts[number], stop)
        return bytearray(self.lines[start:stop] if start >= 0 else b"")

    def paths_to_inexact(self) -> set[str]:
        """Return the ids of the inexact folders, and of those above them."""
        found = set()
        for folder_id in self.inexact:
            number = self.numbers[folder_id]
            while number >= 0:
                found.add(self.ids[number])
                number = bisect_right(self._first_subfolders, number) - 1
        return found

    def rearranged(self, pieces: Iterable[FolderNames | range]) -> PackedNames:
        """Return the names of these folders. A range stands for folders of this object."""
        new, inexact = PackedNames(), set(self.inexact)
        lines: list[bytearray | memoryview] = []
        for each in pieces:
            if isinstance(each, range):
                part = slice(each.start, each.stop)
                new.ids += self.ids[part]
                new.versions += self.versions[part]
                new.line_bytes += self.line_bytes[part]
                new.subfolder_counts += self.subfolder_counts[part]
                new.inexact += sorted(inexact.intersection(self.ids[part]))
                start, stop = self._starts[each.start], self._starts[each.stop]
                lines.append(memoryview(self.lines)[start:stop])
            else:
                new.ids.append(each.id)
                new.versions.append(each.version)
                new.line_bytes.append(len(each.lines))
                new.subfolder_counts.append(len(each.subfolders))
                new.inexact += [] if each.is_exact else [each.id]
                lines.append(each.lines)
        new.lines = b"".join(lines)
        return new

    def find(
        self, folder_id: str, words: Sequence[bytes], limit: int, with_hidden: bool
    ) -> list[Match]:
        """Return entries below a folder whose names contain all words."""
        spans = list(self._spans_below(folder_id))

        def count(needle: bytes) -> int:
            return sum(self.lines.count(needle, *each) for each in spans)

        found: dict[Match, None] = {}
        rarest = min(words, key=count) if len(words) > 1 else words[0]
        # Both rounds begin at the first occurrence, so a missing word takes one pass.
        spans = [(at - 1, b) for a, b in spans if (at := self.lines.find(rarest, a, b)) >= 0]
        # First the names that start with the first word.
        for start in (b"/" + words[0], b""):
            needle = start if start and rarest == words[0] else rarest
            for position, line in islice(self._lines_with(needle, spans), _MAX_COMPARED):
                folded = line.partition(b"\t")[0]
                if start in folded and all(word in folded for word in words):
                    parent = self.ids[bisect_right(self._starts, position) - 1]
                    key = line[2:].rpartition(b"\t")[2]
                    if line.startswith(b"D"):
                        found[Match(parent, "folder", key)] = None
                    elif with_hidden or not is_finder_name(key.decode(errors="replace")):
                        found[Match(parent, "file", key)] = None
                    if len(found) == limit:
                        return list(found)
        return list(found)

    def _spans_below(self, folder_id: str) -> Iterator[tuple[int, int]]:
        """Yield where the lines of each level begin and end."""
        if folder_id in self.ids:
            number = self.ids.index(folder_id)
            level = range(number, number + 1)
            while level:
                yield self._starts[level.start], self._starts[level.stop]
                level = self.subfolders(level)

    def _lines_with(
        self, needle: bytes, spans: Iterable[tuple[int, int]]
    ) -> Iterator[tuple[int, bytes]]:
        lines = self.lines
        for first, end in spans:
            position = first
            while (position := lines.find(needle, position, end)) >= 0:
                start, stop = lines.rfind(b"\n", 0, position) + 1, lines.find(b"\n", position)
                position = end if stop < 0 else stop
                yield start, lines[start:position]


def line_for(kind: bytes, name: str, key: bytes) -> bytes:
    return b"\n%b/%b" % (kind, key if key.isascii() else b"%b\t%b" % (fold(name).encode(), key))


def lines_of(files: bytearray, key: bytes) -> slice:
    """Return where the lines with a key are or belong. They have the order of their cells."""

    def column_at(position: int) -> bytes:
        start, stop = files.rfind(b"\n", 0, position + 1), files.find(b"\n", position + 1)
        line = files[start + len(b"\nF/") : stop if stop >= 0 else None]
        return bytes(line.rpartition(b"\t")[2]) + b"/"

    positions, column = range(len(files)), key + b"/"
    start = bisect_left(positions, column, key=column_at)
    return slice(start, bisect_right(positions, column, start, key=column_at))
