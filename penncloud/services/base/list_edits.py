"""Merges lists item by item, so that two authors can each add an attendee or a phone number.

This extends `edits` for fields whose value is a `list`. An item is named by its content. If both authors have
removed or changed the same item, the list is an ordinary field, about which the author is asked.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from typing import Any

import msgspec

from penncloud.services.base.edits import Base


def base_with_items(values: Mapping[str, object]) -> Base:
    """Like `Base.of`."""
    named = dict(values)
    for name, value in values.items():
        if isinstance(value, list):
            keys = _by_key(name, value)
            named |= dict.fromkeys(keys, True)
            named[f"{name}/count"] = len(keys)
    return Base.of(named)


def merge_with_items(
    base: Base, typed: Mapping[str, Any], stored: Mapping[str, Any]
) -> dict[str, Any]:
    """Like `Base.merge`, but the lists in the result are tuples. Raises EditConflict."""
    merged, whole = {}, {}
    for name, mine in typed.items():
        items = _combine(base, name, mine, stored[name]) if isinstance(mine, list) else None
        if items is None:
            whole[name] = mine
        else:
            merged[name] = items
    merged |= base.merge(whole, stored)
    return {name: tuple(x) if isinstance(x, list) else x for name, x in merged.items()}


def _combine(base: Base, name: str, typed: list[Any], stored: list[Any]) -> list[Any] | None:
    """Return None unless both authors have changed the list, in different items."""
    if base.has_seen(name, typed) or base.has_seen(name, stored):
        return None
    mine, theirs = _by_key(name, typed), _by_key(name, stored)
    items = mine | theirs
    seen = {key for key in items if base.has_seen(key, True)}
    if not base.has_seen(f"{name}/count", len(seen)):
        return None
    removed = seen - (mine.keys() & theirs.keys())
    return [item for key, item in items.items() if key not in removed]


def _by_key(name: str, items: list[Any]) -> dict[str, Any]:
    return {f"{name}/{hashlib.sha256(msgspec.json.encode(x)).hexdigest()[:16]}": x for x in items}
