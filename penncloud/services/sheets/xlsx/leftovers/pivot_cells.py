"""Finds the cells of pivot tables that may show values which their source has lost.

We cannot calculate pivot tables. Excel and LibreOffice fill them again when they open the file.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from penncloud.services.sheets.model import SetCells, Value
from penncloud.services.sheets.references import parse_range
from penncloud.services.sheets.xlsx import markup
from penncloud.services.sheets.xlsx.leftovers.pivots import formula_of
from penncloud.services.sheets.xlsx.leftovers.sources import Sources
from penncloud.services.sheets.xlsx.package import Package

# The values in the source cells of each pivot cache, by the name of its part.
SourceValues = dict[str, Counter[Value]]


def source_values(package: Package, sources: Sources) -> SourceValues:
    """Count the values in the sources. A cache without a source in this workbook cannot be refreshed."""
    found: SourceValues = {}
    for sheet in sources.sheets:
        for table in package.related(sheet.part, "pivotTable"):
            for cache in package.related(table, "pivotCacheDefinition"):
                place = package.tree(cache).find("cacheSource/worksheetSource")
                if cache in found or place is None or markup.relationship_id(place):
                    continue
                if source := sources.find(formula_of(place)):
                    cells = source.sheet.within(source.area)
                    found[cache] = Counter(x.value for _, _, x in cells if x.value is not None)
    return found


def clearing_outdated(
    package: Package, sources: Sources, before: SourceValues
) -> Iterator[SetCells]:
    """Yield the operations that empty the pivot tables whose sources have lost a value since `before`.

    Their caches are marked for a refresh.
    """
    after = source_values(package, sources)
    outdated = {cache for cache, values in after.items() if before.get(cache, Counter()) - values}
    for cache in outdated:
        package.tree(cache).set("refreshOnLoad", "1")
    for sheet in sources.sheets:
        for table in package.related(sheet.part, "pivotTable"):
            location = package.tree(table).find("location")
            area = None if location is None else parse_range(location.get("ref", ""))
            if area and outdated.intersection(package.related(table, "pivotCacheDefinition")):
                yield SetCells(
                    sheet.id, [(row, column, None) for row, column, _ in sheet.within(area)]
                )
