"""The menus that filter the results of a search for files. Each choice is a link to a changed query."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple
from urllib.parse import urlencode

from penncloud.platform.i18n import tr, trc
from penncloud.services.base.parts import Parts
from penncloud.services.base.text_index.dates import DATE_FILTERS
from penncloud.services.base.text_index.query import SearchQuery, quoted, without_filters
from penncloud.services.files.search.filters import TYPES
from penncloud.services.files.word_search import Hits

_AGES: Final = {
    "on:today": tr("Today"),
    "newer_than:7d": tr("Last 7 days"),
    "newer_than:30d": tr("Last 30 days"),
}
_YEARS: Final = 4
_MAX_FOLDERS: Final = 12


class Choice(NamedTuple):
    label: str
    url: str
    is_chosen: bool


class Menu(NamedTuple):
    """The menu of one filter. `chosen` describes its value, and is "" if the query has none."""

    label: str
    chosen: str
    choices: list[Choice]


def filter_menus(query: SearchQuery, found: Hits, year: int, parts: Parts) -> list[Menu]:
    types = {f"is:{name}": label for name, label in TYPES.items()}
    if not parts.is_on("spreadsheets"):
        del types["is:spreadsheet"]
    years = {f"on:{each}": str(each) for each in range(year, year - _YEARS, -1)}
    return [
        _menu(query, trc("of a file", "Type"), tr("Any type"), ["is"], types),
        _menu(query, tr("Modified"), tr("Any time"), DATE_FILTERS, _AGES | years),
        _menu(query, tr("Folder"), tr("All files"), ["in"], _folders(found)),
    ]


def _folders(found: Hits) -> dict[str, str]:
    """Return the filters for the searched folder, those above it, and the subfolders with most results."""
    depth = len(found.folder)
    below = Counter(x.folder.names[: depth + 1] for x in found.hits if x.folder.depth > depth)
    paths = [found.folder[:count] for count in range(1, depth + 1)]
    paths += sorted(path for path, _ in below.most_common(_MAX_FOLDERS))
    return {f"in:{quoted('/'.join(path))}": " / ".join(path) for path in paths}


def _menu(
    query: SearchQuery, label: str, anything: str, names: Sequence[str], labels: Mapping[str, str]
) -> Menu:
    """Return the menu for the filters with these `names`. `labels` has the choices, by their query."""
    rest = without_filters(query.text, names).strip()
    present = " ".join(f"{name}:{quoted(x)}" for name in names for x in query.filters.get(name, ()))
    choices = [
        Choice(text, "/file/search?" + urlencode({"q": f"{each} {rest}".lstrip()}), each == present)
        for each, text in ({"": anything} | dict(labels)).items()
    ]
    return Menu(label, labels.get(present, present), choices)
