"""Keeps the deletion of a user or group canceled after a restore. A deletion can transfer all their data."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from penncloud.services.base.access_rules import AccessRule, Difference
from penncloud.services.base.consequences import Consequence
from penncloud.services.base.strictness import allows_more
from penncloud.services.identity.access_rules import was_deleted, was_group_deleted
from penncloud.services.identity.rows import DELETION_ROW, Deletion


def _may_be_canceled(saved: Deletion, present: Deletion) -> bool:
    # To choose another new owner, an administrator cancels the deletion and starts a new one.
    is_restarted = saved.can_cancel and not saved.is_paused and present.started != saved.started
    return is_restarted or allows_more(saved, present)


async def _deletion(cell: Difference[Deletion]) -> Deletion | None:
    saved, name, comparison = cell.saved, cell.key, cell.comparison
    if saved.finished is not None:
        return saved
    if cell.present is not None and _may_be_canceled(saved, cell.present):
        text = f"The deletion of {name} is paused, because it may have been canceled."
        return cell.choose(replace(saved, is_paused=True), "deletion", name, text, name)
    is_gone = await was_deleted(comparison, name) or await was_group_deleted(comparison, name)
    if cell.present is None and saved.can_cancel and not is_gone:
        return cell.choose(None, "deletion", name, f"The deletion of {name} stays canceled.", name)
    text = f"{name} is being deleted in the backup, and that deletion continues."
    if saved.new_owner:
        text += f" The data goes to {saved.new_owner}."
    comparison.report(Consequence("loss", "deletion", name, text), name, saved.new_owner)
    return saved


ACCESS_RULES: Final = (AccessRule(DELETION_ROW, "owner/NAME", _deletion),)
