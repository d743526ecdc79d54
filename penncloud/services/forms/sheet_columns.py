"""Chooses the headings under which a form's answers are written to its spreadsheet. No I/O.

The spreadsheet's columns are found by their headings, but titles change and can be equal. So the form stores
the heading of each question, and a new one differs from all that are in use.
"""

from __future__ import annotations

from collections.abc import Mapping, Set
from itertools import chain, count

from msgspec.structs import replace

from penncloud.services.formats.merge_fields import field_key
from penncloud.services.forms.rows import SheetColumn


def plan_columns(
    titles: Mapping[str, str], known: Mapping[str, SheetColumn], present: Mapping[str, bool]
) -> dict[str, SheetColumn]:
    """Return a column for each title, with the same IDs and order.

    known: the columns of the last run.
    present: whether each column of the spreadsheet has values, by the `field_key` of its heading.
    """
    kept = [known[each] for each in titles if each in known]
    taken = {field_key(x) for each in kept for x in (each.heading, each.former_heading)}
    taken |= {key for key, has_values in present.items() if has_values}
    columns = {}
    for id_, title in titles.items():
        old = known.get(id_)
        if old is None:
            column = SheetColumn(title, _unused(title, taken))
        elif field_key(title) == field_key(old.title):
            column = replace(old, title=title)
        else:
            # An earlier run may have ended before it had renamed the column.
            former = old.heading if field_key(old.heading) in present else old.former_heading
            column = SheetColumn(title, _unused(title, taken | present.keys()), former)
        columns[id_] = column
        taken.add(field_key(column.heading))
    return columns


def _unused(title: str, taken: Set[str]) -> str:
    numbered = (f"{title} {number}" for number in count(2))
    return next(each for each in chain([title], numbered) if field_key(each) not in taken)
