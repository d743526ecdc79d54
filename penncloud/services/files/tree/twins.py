"""Twins: names in one folder that differ only in case. Windows and macOS can store only one of them.

Names cannot differ only in their normalization, because `clean_name` composes them.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.long_work import chunks
from penncloud.services.base.rights import Read
from penncloud.services.files.tree.cells import KINDS, entries_of_kind
from penncloud.services.files.tree.entries import clean_name
from penncloud.services.files.tree.folder_sizes import sort_key
from penncloud.services.files.tree.tree import Tree
from penncloud.store.wire.limits import MAX_GET_RANGES

_NAMES_PER_READ: Final = MAX_GET_RANGES // len(KINDS)


class Twins(NamedTuple):
    name: str
    other: str

    @property
    def warning(self) -> str:
        return tr(
            "“{name}” and “{other}” differ only in upper and lower case. Windows and macOS cannot"
            " synchronize both. Rename one of them.",
            name=self.name,
            other=self.other,
        )


async def find_twins(tree: Tree[Read], folder_id: str, names: Sequence[str]) -> Twins | None:
    """Return the first of some names that has a twin. They need not exist. Raises BadName."""
    for some in chunks(map(clean_name, names), _NAMES_PER_READ):
        spans = [
            (name, entries_of_kind(folder_id, kind, sort_key(name).partition(b"/")[0]))
            for name in some
            for kind in KINDS
        ]
        loaded = await tree.row.load([], [span.first(2) for _, span in spans])
        for name, span in spans:
            for each in loaded.page(span).values():
                if each.name != name and each.name.casefold() == name.casefold():
                    return Twins(name, each.name)
    return None
