"""The filters of a search for files: `is:pdf`, `in:Board/2026`, `after:2026-01` and so on. No I/O."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Final

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.text_index.dates import DATE_FILTERS
from penncloud.services.files.tree.entries import Entry
from penncloud.services.formats.folding import fold
from penncloud.services.formats.media_types import extension_of, media_type

NAMES: Final = frozenset({"is", "in", *DATE_FILTERS})
# The values of `is:`, with their labels.
TYPES: Final = {
    "document": tr("Documents"),
    "spreadsheet": tr("Spreadsheets"),
    "presentation": tr("Presentations"),
    "pdf": tr("PDF files"),
    "image": tr("Images"),
    "video": tr("Videos"),
    "audio": tr("Audio"),
    "folder": tr("Folders"),
}
_SUFFIXES: Final = {
    "document": "md markdown txt doc docx docm dotx odt ott rtf pages",
    "spreadsheet": "csv tsv xls xlsx xlsm xltx ods ots numbers",
    "presentation": "ppt pptx pptm pps ppsx potx odp otp key",
    "pdf": "pdf",
}
_TYPES_BY_SUFFIX: Final = {x: name for name, text in _SUFFIXES.items() for x in text.split()}


@frozen
class FileFilter:
    """The conditions on a result besides its words. An empty `types` allows all."""

    types: frozenset[str] = frozenset()
    start_s: float = -math.inf  # of the last change, inclusive
    end_s: float = math.inf  # exclusive
    folder: tuple[str, ...] = ()  # as the user sees it

    def accepts(self, entry: Entry) -> bool:
        """Return whether an entry has a wanted type and time."""
        has_type = not self.types or type_of(entry) in self.types
        return has_type and self.start_s <= entry.modified < self.end_s

    def covers(self, folder: Sequence[str]) -> bool:
        """Return whether the folder with this path is searched."""
        return tuple(folder[: len(self.folder)]) == self.folder


def type_of(entry: Entry) -> str:
    """Return the type of an entry: a key of `TYPES`, or another string if no filter matches it."""
    if entry.is_folder:
        return "folder"
    top_level_type = media_type(entry.name).partition("/")[0]
    return _TYPES_BY_SUFFIX.get(extension_of(entry.name), top_level_type)


def parse_types(values: Sequence[str]) -> frozenset[str]:
    """Return the types that the values of `is:` name, also in the plural. Unknown ones are kept."""
    names = map(fold, values)
    return frozenset(each if each in TYPES else each.removesuffix("s") for each in names)
