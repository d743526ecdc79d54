"""Merges a submitted mail filter form with the changes that were saved elsewhere.

Filters have no ids. The merge base lists all filters that existed when the form was opened, so a filter that
was changed elsewhere is one of those that the base doesn't list.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec

from penncloud.platform.i18n import tr, translate, trc
from penncloud.platform.stored import known_fields, without_unknown
from penncloud.services.base.edits import Base, values_of
from penncloud.services.mail.mailbox.folder_labels import folder_label
from penncloud.services.mail.mailbox.labels import labels_among
from penncloud.services.mail.mailbox.mailbox import Overview
from penncloud.services.mail.settings.filters import ACTIONS, MailFilter
from penncloud.services.mail.settings.mail_settings import MAX_FILTERS, BadRule
from penncloud.web.core.edits import Shown

_EFFECTS: Final = (*ACTIONS, "continues")


class FilterGone(BadRule):
    def __init__(self) -> None:
        super().__init__(
            tr(
                "this filter was deleted or replaced elsewhere; save again to add yours as a new one"
            )
        )


def filter_json(rule: MailFilter) -> msgspec.Raw:
    """Return the JSON by which forms identify a filter."""
    return msgspec.Raw(msgspec.json.encode(without_unknown(rule)))


def base_of_filter(edited: MailFilter, filters: Sequence[MailFilter]) -> Base:
    existing = {str(index): filter_json(each) for index, each in enumerate(filters)}
    return Base.of(_values(edited) | existing)


def merge_filter(
    base: Base, filters: Sequence[MailFilter], old: MailFilter, new: MailFilter
) -> tuple[MailFilter, MailFilter]:
    """Merge an edit of a mail filter with concurrent changes. Raises EditConflict, FilterGone.

    Return the stored filter that `old` has become, and the filter to replace it with.
    """
    if not base or old in filters or new in filters:
        return old, new
    effects = values_of(old, _EFFECTS)
    successors = [
        each
        for each in filters
        if each.conditions == old.conditions or values_of(each, _EFFECTS) == effects
        if not _has_seen(base, each)
    ]
    if len(successors) != 1:
        raise FilterGone
    merged = _from_values(base.merge(_values(new), _values(successors[0])))
    if not merged.has_action:
        raise FilterGone
    return successors[0], merged


def filter_labels(overview: Overview, words: Any) -> dict[str, Shown]:
    """Return how to display a filter's fields in an edit conflict. `words` is filter_words.html."""
    folders = {each.folder.id: folder_label(each.folder) for each in overview.folders}

    def conditions_text(value: msgspec.Raw) -> str:
        rule = _from_values({"conditions": value})
        word = trc("mail filter", "and") if rule.match == "all" else trc("mail filter", "or")
        return f" {translate(word)} ".join(
            " ".join(
                (
                    translate(words.filter_fields[each.field]),
                    translate(words.filter_tests[each.test]),
                    each.text,
                )
            )
            for each in rule.conditions
        )

    def labels_text(keywords: Sequence[str]) -> str:
        return ", ".join(each.title for each in labels_among(overview.labels, keywords))

    return {
        "conditions": Shown(tr("Conditions to match"), conditions_text),
        "move_to": Shown(tr("Move it to"), lambda folder_id: folders.get(folder_id, "")),
        "labels": Shown(tr("Add labels"), labels_text),
        "forward_to": Shown(tr("Forward it to")),
        **{name: Shown(label) for name, label, _ in words.filter_switches},
    }


def _values(rule: MailFilter) -> dict[str, Any]:
    """Return a filter's fields as the values of a `Base`. `conditions` includes how many have to match."""
    values = known_fields(without_unknown(rule))
    values["conditions"] = msgspec.Raw(
        msgspec.json.encode([values["conditions"], values.pop("match")])
    )
    values["labels"] = rule.labels or []
    return values


def _from_values(values: Mapping[str, Any]) -> MailFilter:
    """Build a filter from the result of `_values`. Only `conditions` is required."""
    conditions, match = msgspec.json.decode(values["conditions"])
    rule = msgspec.convert({**values, "conditions": conditions, "match": match}, MailFilter)
    return rule.with_labels(rule.labels or ())


def _has_seen(base: Base, rule: MailFilter) -> bool:
    value = filter_json(rule)
    return any(base.has_seen(str(index), value) for index in range(MAX_FILTERS))
