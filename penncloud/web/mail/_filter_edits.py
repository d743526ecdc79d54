"""Merges the form of a filter with the changes that were saved elsewhere.

Filters have no ids. The base names all that existed, so a changed one is among the others.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from penncloud.platform.i18n import tr, translate, trc
from penncloud.services.base.edits import Base, values_of
from penncloud.services.mail.mailbox.folder_labels import folder_label
from penncloud.services.mail.mailbox.labels import labels_among
from penncloud.services.mail.mailbox.mailbox import Overview
from penncloud.services.mail.settings.filters import Condition, Filter
from penncloud.services.mail.settings.mail_settings import MAX_FILTERS
from penncloud.services.mail.settings.rules import BadRule
from penncloud.web.core.edits import Shown

_ACTIONS: Final = ("folder", "labels", "forward_to", "marks_read", "stars", "continues")


class FilterGone(BadRule):
    def __init__(self) -> None:
        super().__init__(
            tr(
                "this filter was deleted or replaced elsewhere; save again to add yours as a new one"
            )
        )


def base_of_filter(edited: Filter, filters: Sequence[Filter]) -> Base:
    return Base.of(_values(edited) | {str(index): each for index, each in enumerate(filters)})


def merge_filter(
    base: Base, filters: Sequence[Filter], old: Filter, new: Filter
) -> tuple[Filter, Filter]:
    """Return the filter that `old` has become, and its replacement. Raises EditConflict, FilterGone."""
    if not base or old in filters or new in filters:
        return old, new
    actions = values_of(old, _ACTIONS)
    successors = [
        each
        for each in filters
        if each.conditions == old.conditions or values_of(each, _ACTIONS) == actions
        if not any(base.has_seen(str(index), each) for index in range(MAX_FILTERS))
    ]
    if len(successors) != 1:
        raise FilterGone
    values = base.merge(_values(new), _values(successors[0]))
    (first, *further), needs_all = values.pop("conditions")
    values |= values_of(first, ("field", "text", "test", "of_envelope"))
    merged = Filter(**values, further=tuple(further), needs_all=needs_all)
    if not (merged.folder or merged.flags or merged.forward_to):
        raise FilterGone
    return successors[0], merged


def filter_labels(overview: Overview, words: Any) -> dict[str, Shown]:
    """Return how a question shows the fields. `words` is filter_words.html."""
    folders = {each.folder.id: folder_label(each.folder) for each in overview.folders}

    def conditions_text(value: tuple[Sequence[Condition], bool]) -> str:
        conditions, needs_all = value
        word = trc("mail filter", "and") if needs_all else trc("mail filter", "or")
        return f" {translate(word)} ".join(
            " ".join(
                (
                    translate(words.filter_fields[each.compared]),
                    translate(words.filter_tests[each.test]),
                    each.text,
                )
            )
            for each in conditions
        )

    def labels_text(keywords: tuple[str, ...]) -> str:
        return ", ".join(each.title for each in labels_among(overview.labels, keywords))

    return {
        "conditions": Shown(tr("Conditions that have to apply"), conditions_text),
        "folder": Shown(tr("Move it to"), lambda folder_id: folders.get(folder_id, "")),
        "labels": Shown(tr("Add labels"), labels_text),
        "forward_to": Shown(tr("Forward it to")),
        "marks_read": Shown(tr("Mark it as read")),
        "stars": Shown(tr("Star it")),
        "continues": Shown(tr("Also apply later filters")),
    }


def _values(each: Filter) -> dict[str, Any]:
    return values_of(each, _ACTIONS) | {"conditions": (each.conditions, each.needs_all)}
