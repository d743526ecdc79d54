"""Removes the copies of values that a workbook no longer has, so that a saved file does not reveal them.

Each module compares one kind of copy with the present cells. So it also finds what earlier saves have left.
`strings` does the same for the shared strings.
"""

from __future__ import annotations

from collections.abc import Sequence

from penncloud.services.sheets.xlsx.leftovers import charts, filters, links, pictures, pivots
from penncloud.services.sheets.xlsx.leftovers.sources import Sources
from penncloud.services.sheets.xlsx.package import Package
from penncloud.services.sheets.xlsx.tables import Table


def remove_leftovers(
    package: Package, workbook_part: str, sources: Sources, tables: Sequence[Table]
) -> None:
    charts.refresh_caches(package, sources)
    pivots.clean_caches(package, sources)
    pictures.blank_unused(package, workbook_part, sources.sheets)
    links.empty_unused_workbooks(package, workbook_part, sources.sheets)
    for sheet in sources.sheets:
        filters.remove_missing_values(sheet)
        links.remove_from_empty_cells(sheet)
    for table in tables:
        table.forget_removed_cells()
    # The picture of the first page, and the tracked changes with the earlier values.
    package.unlink("", "thumbnail")
    package.unlink(workbook_part, "revisionHeaders", "usernames")
    _remove_old_titles(package, workbook_part)


def _remove_old_titles(package: Package, workbook_part: str) -> None:
    """Remove the list of sheets and names from the file's properties, if one of them is gone."""
    workbook = package.tree(workbook_part)
    named = [*workbook.iterfind("sheets/*"), *workbook.iterfind("definedNames/*")]
    names = {each.get("name", "").removeprefix("_xlnm.") for each in named}
    for root in map(package.tree, package.related("", "extended-properties")):
        titles = [each.text or "" for each in root.iterfind("TitlesOfParts/vector/*")]
        if any(x not in names and x.rpartition("!")[2] not in names for x in titles):
            root[:] = [x for x in root if x.tag not in ("TitlesOfParts", "HeadingPairs")]
