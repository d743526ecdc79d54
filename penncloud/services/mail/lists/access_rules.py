"""Keeps mailing lists restricted, and those who have left them unsubscribed, after a restore."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from penncloud.services.base.access_rules import AccessRule, Difference
from penncloud.services.base.strictness import stricter
from penncloud.services.identity.groups import find_group
from penncloud.services.mail.lists.rows import LIST_ROWS, ListSettings, Subscriber


async def _subscriber(cell: Difference[Subscriber]) -> Subscriber | None:
    saved, present = cell.saved, cell.present
    if present is None and await find_group(cell.comparison.present, cell.owner) is None:
        return saved  # The list of a deleted group returns switched off.
    if present is not None and present.state != "left":
        return saved
    text = f"{saved.address} stays unsubscribed from {cell.owner}."
    kept = cell.choose(replace(saved, state="left"), "subscriber", cell.owner, text)
    if kept is not saved and saved.state == "active":
        cell.counts["active"] -= 1
    return kept


async def _settings(cell: Difference[ListSettings | None]) -> ListSettings | None:
    present, name, comparison = cell.present, cell.owner, cell.comparison
    if present is None or await find_group(comparison.saved, name) is None:
        return cell.saved
    saved = cell.saved or ListSettings()
    closed = stricter(saved, present)
    if closed == saved:
        return cell.saved
    text = f"The list {name} stays restricted to fewer posters or subscribers."
    return cell.choose(closed, "setting", name, text)


ACCESS_RULES: Final = (
    AccessRule(LIST_ROWS, "subscriber/ADDRESS", _subscriber),
    AccessRule(LIST_ROWS, "settings", _settings, sees_new=True),
    AccessRule(LIST_ROWS, "active"),
)
