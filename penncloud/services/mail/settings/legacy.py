"""Translates filters to and from the format that 0.8 stores, which exports also have.

    {"field": "from", "text": "ann", "folder": "", "further": [{"field": "to", "text": "bob"}], "stars": true}

The first condition is inlined, some fields have other names, and defaults are left out. Fields that this
module does not name pass through, so a new one needs no change here. Those of the first condition are in
`first`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

import msgspec
from attrs import evolve

from penncloud.platform.stored import without_unknown
from penncloud.services.base.records import Codec
from penncloud.services.mail.settings.filters import NO_ACTIONS, FilterCondition, MailFilter

_Document = dict[str, Any]

_STORED_NAMES: Final = {"move_to": "folder", "mark_read": "marks_read", "star": "stars"}
_NAMES: Final = {stored: name for name, stored in _STORED_NAMES.items()}
_INLINED: Final = ("field", "text", "test", "of_envelope")
_FILTER_DEFAULTS: Final = msgspec.to_builtins(NO_ACTIONS) | {"labels": []}
_CONDITION_DEFAULTS: Final = msgspec.to_builtins(FilterCondition("from", ""))
# How the settings of most mailboxes begin.
_NO_FILTERS: Final = b'{"filters":[],'


def _changed(document: _Document, defaults: _Document) -> _Document:
    return {name: x for name, x in document.items() if x != defaults.get(name, msgspec.UNSET)}


def _condition_to_stored(condition: _Document) -> _Document:
    required = {"field": condition["field"], "text": condition["text"]}
    stored = required | _changed(condition, _CONDITION_DEFAULTS)
    if stored["field"] == "delivered_to":
        stored |= {"field": "to_or_cc", "of_envelope": True}
    return stored


def _condition_from_stored(stored: _Document) -> _Document:
    if stored.pop("of_envelope", False):
        stored["field"] = "delivered_to"
    return stored


def _to_stored(rule: _Document) -> _Document:
    stored = {
        _STORED_NAMES.get(name, name): x for name, x in _changed(rule, _FILTER_DEFAULTS).items()
    }
    stored.setdefault("folder", "")
    first, *further = map(_condition_to_stored, stored.pop("conditions"))
    stored |= {name: first.pop(name) for name in _INLINED if name in first}
    if first:
        stored["first"] = first
    if further:
        stored["further"] = further
    if stored.pop("match", "all") == "any":
        stored["needs_all"] = False
    return stored


def _from_stored(stored: Any) -> _Document:
    """Return the fields of a `MailFilter`, which still have to be validated."""
    if isinstance(stored, dict) and "conditions" in stored:
        return stored
    try:
        first = stored.pop("first", {})
        further = stored.pop("further", ())
        rule: _Document = {} if stored.pop("needs_all", True) else {"match": "any"}
        for name, value in stored.items():
            if name in _INLINED:
                first[name] = value
            else:
                rule[_NAMES.get(name, name)] = value
        rule["conditions"] = list(map(_condition_from_stored, (first, *further)))
    except (AttributeError, TypeError) as error:
        raise msgspec.ValidationError("a filter or condition is not an object") from error
    return rule


def with_old_filters[T](plain: Codec[T]) -> Codec[T]:
    """Wrap the JSON codec of a struct with `filters`. It then reads both formats, and writes the old one."""

    def convert(data: bytes, convert_filter: Callable[[_Document], _Document]) -> bytes:
        if data.startswith(_NO_FILTERS):
            return data
        document = msgspec.json.decode(data, type=_Document)
        filters = msgspec.convert(document.get("filters", []), list)
        document["filters"] = list(map(convert_filter, filters))
        return msgspec.json.encode(document)

    return evolve(
        plain,
        encode=lambda value: convert(plain.encode(value), _to_stored),
        decode=lambda data: plain.decode(convert(data, _from_stored)),
    )


def exported_filter(rule: MailFilter) -> _Document:
    return _to_stored(msgspec.to_builtins(without_unknown(rule)))
