"""Packs all names of a file tree into one text, one line each, and searches it. No I/O.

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
from itertools import accumulate, chain, islice
from typing import Final, NamedTuple

import msgspec

from penncloud.services.base.text_index.grams import grams_in
from penncloud.services.files.search.name_blocks import Block, joined, reusing
from penncloud.services.files.tree.entries import Kind
from penncloud.services.files.tree.temporary_names import is_finder_name
from penncloud.services.formats.folding import fold

# Memory for a folder besides its names.
_FOLDER_BYTES: Final = 300
# Names that contain one word, and are searched for the others. This takes about a second.
_MAX_COMPARED: Final = 200_000


class FolderNames(msgspec.Struct):
    """The packed name lines of one folder. `is_exact`: none of them is for a file that is gone."""

    id: str
    version: int = 0  # of the folder and everything below it
    lines: bytearray = msgspec.field(default_factory=bytearray)
    subfolders: dict[str, int] = {}  # versions by id
    is_exact: bool = True


class Match(NamedTuple):
    folder_id: str
    kind: Kind
    key: bytes


class _Span(msgspec.Struct):
    """The lines of file names that one search scans within one block of the name index.

    `offset` is where the block begins in the whole text.
    """

    block: Block
    offset: int
    start: int
    stop: int
    rarest: bytes = b""

    def candidates(self, words: Sequence[bytes], beginning: bytes) -> Iterator[tuple[int, bytes]]:
        """Yield the lines that may contain `words` and start with `beginning`, with their offsets."""
        lines, end = self.block.lines, self.stop
        if not self.rarest:
            self.rarest = min(words, key=self._count) if len(words) > 1 else words[0]
            # Both rounds begin at the first occurrence, so a missing word takes one pass.
            at = lines.find(self.rarest, self.start, end)
            self.start = end if at < 0 else lines.rfind(b"\n", 0, at)
        needle, position = self.rarest, self.start
        if beginning:
            needle = beginning if needle == words[0] else min(beginning, needle, key=self._count)
        while (position := lines.find(needle, position, end)) >= 0:
            start, stop = lines.rfind(b"\n", 0, position) + 1, lines.find(b"\n", position)
            position = end if stop < 0 else stop
            yield self.offset + start, lines[start:position]

    def _count(self, needle: bytes) -> int:
        return self.block.lines.count(needle, self.start, self.stop)


class PackedNames(msgspec.Struct, array_like=True, dict=True):
    """A compact, searchable index of all names in a tree.

    The lists have an item for each folder, except for `inexact`. Searches share it: do not change it.
    """

    ids: list[str] = []
    versions: list[int] = []
    line_bytes: list[int] = []
    subfolder_counts: list[int] = []
    inexact: list[str] = []
    blocks: list[Block] = []

    @property
    def version(self) -> int | None:
        return self.versions[0] if self.versions else None

    @property
    def memory_bytes(self) -> int:
        blocks = sum(each.size + len(each.compressed) + len(each.grams) for each in self.blocks)
        return blocks + _FOLDER_BYTES * len(self.ids)

    @cached_property
    def numbers(self) -> dict[str, int]:
        return dict(zip(self.ids, range(len(self.ids)), strict=True))

    @cached_property
    def _starts(self) -> list[int]:
        return list(accumulate(self.line_bytes, initial=0))

    @cached_property
    def _offsets(self) -> list[int]:
        return list(accumulate((each.size for each in self.blocks), initial=0))

    @cached_property
    def _first_subfolders(self) -> list[int]:
        return list(accumulate(self.subfolder_counts, initial=1))

    def subfolders(self, folders: range) -> range:
        return range(self._first_subfolders[folders.start], self._first_subfolders[folders.stop])

    def file_lines(self, number: int) -> bytearray:
        spans = self._spans(range(number, number + 1))
        lines = bytearray().join(each.block.lines[each.start : each.stop] for each in spans)
        start = lines.find(b"\nF/")
        del lines[: start if start >= 0 else None]
        return lines

    def paths_to_inexact(self) -> set[str]:
        """Return the ids of folders whose indexed names may include deleted files, and their ancestors."""
        found = set()
        for folder_id in self.inexact:
            number = self.numbers[folder_id]
            while number >= 0:
                found.add(self.ids[number])
                number = bisect_right(self._first_subfolders, number) - 1
        return found

    def rearranged(self, pieces: Iterable[FolderNames | range]) -> PackedNames:
        """Return a new index made of these folders. A range selects folders of this index by number."""
        new, inexact = PackedNames(), set(self.inexact)
        lines: list[Block | bytes] = []
        for each in pieces:
            if isinstance(each, range):
                part = slice(each.start, each.stop)
                new.ids += self.ids[part]
                new.versions += self.versions[part]
                new.line_bytes += self.line_bytes[part]
                new.subfolder_counts += self.subfolder_counts[part]
                new.inexact += sorted(inexact.intersection(self.ids[part]))
                lines += self._parts(each)
            else:
                new.ids.append(each.id)
                new.versions.append(each.version)
                new.line_bytes.append(len(each.lines))
                new.subfolder_counts.append(len(each.subfolders))
                new.inexact += [] if each.is_exact else [each.id]
                number = self.numbers.get(each.id)
                old = () if number is None else self._parts(range(number, number + 1))
                lines += reusing(old, bytes(each.lines))
        new.blocks = list(joined(lines))
        return new

    def find(
        self, folder_id: str, words: Sequence[bytes], limit: int, with_hidden: bool
    ) -> list[Match]:
        """Return entries below a folder whose names contain all words."""
        grams = {gram for word in words for gram in grams_in(word)}
        spans = [each for each in self._spans_below(folder_id) if each.block.may_have(grams)]
        found: dict[Match, None] = {}
        # First the names that start with the first word.
        for start in (b"/" + words[0], b""):
            further = grams_in(start) - grams
            likely = [x.candidates(words, start) for x in spans if x.block.may_have(further)]
            for position, line in islice(chain(*likely), _MAX_COMPARED):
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

    def folders_with(self, folder_ids: Sequence[str], words: Sequence[bytes]) -> list[str]:
        """Return those of some folders below which `find` has a result."""
        # One pass over a small index takes less time than a search in each folder.
        if len(self.blocks) <= len(folder_ids) and not any(
            all(word in block.lines for word in words) for block in self.blocks
        ):
            return []
        return [each for each in folder_ids if self.find(each, words, 1, with_hidden=True)]

    def _spans_below(self, folder_id: str) -> Iterator[_Span]:
        if (number := self.numbers.get(folder_id)) is not None:
            level = range(number, number + 1)
            while level:
                yield from self._spans(level)
                level = self.subfolders(level)

    def _spans(self, folders: range) -> Iterator[_Span]:
        start, stop = self._starts[folders.start], self._starts[folders.stop]
        number = bisect_right(self._offsets, start) - 1
        while start < stop:
            block, offset = self.blocks[number], self._offsets[number]
            yield _Span(block, offset, start - offset, min(stop - offset, block.size))
            start, number = offset + block.size, number + 1

    def _parts(self, folders: range) -> Iterator[Block | bytes]:
        """Yield the indexed names of some folders: whole blocks where possible, otherwise raw lines."""
        for each in self._spans(folders):
            is_whole = each.stop - each.start == each.block.size
            yield each.block if is_whole else each.block.lines[each.start : each.stop]


def line_for(kind: bytes, name: str, key: bytes) -> bytes:
    return b"\n%b/%b" % (kind, key if key.isascii() else b"%b\t%b" % (fold(name).encode(), key))


def lines_of(files: bytearray, key: bytes) -> slice:
    """Binary-search a folder's packed file names, and return the slice where those with `key` belong."""

    def column_at(position: int) -> bytes:
        start, stop = files.rfind(b"\n", 0, position + 1), files.find(b"\n", position + 1)
        line = files[start + len(b"\nF/") : stop if stop >= 0 else None]
        return bytes(line.rpartition(b"\t")[2]) + b"/"

    positions, column = range(len(files)), key + b"/"
    start = bisect_left(positions, column, key=column_at)
    return slice(start, bisect_right(positions, column, start, key=column_at))
