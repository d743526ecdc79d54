"""Keeps channels private, and their members, managers and webhooks removed, after a restore."""

from __future__ import annotations

from typing import Any, Final

from msgspec.structs import replace

from penncloud.services.base.access_rules import AccessRule, Comparison, Difference
from penncloud.services.base.strictness import stricter
from penncloud.services.chat.channels.lists import LIST_ROWS
from penncloud.services.chat.channels.membership import StoredWebhook
from penncloud.services.chat.model import CHANNEL_ROWS, INFO, MEMBERS, TRASHED, Channel
from penncloud.services.identity.access_rules import remaining, was_deleted
from penncloud.store.table import Table


async def _find(table: Table, row_id: str) -> Channel | None:
    row = CHANNEL_ROWS.open(table, row_id)
    trashed = await row.get(TRASHED)
    return trashed.channel if trashed else await row.get(INFO)


async def _channel(cell: Difference[Channel]) -> Channel | None:
    saved, comparison = cell.saved, cell.comparison
    present = await _find(comparison.present, cell.owner)
    if saved.is_direct:
        return saved
    if present is None:
        text = (
            f"The deleted channel #{saved.name} returns with the members that it had. Check them."
        )
        comparison.cannot_tell("channel", saved.name, text)
        return saved
    managers = await remaining(comparison, saved.managers, present.managers)
    closed = stricter(saved, replace(present, managers=managers))
    text = f"#{saved.name} stays private or archived, or without its former managers."
    return cell.choose(closed, "channel", saved.name, text)


async def _left_channel(comparison: Comparison, row_id: str, user: str) -> Channel | None:
    """Return a channel of the backup if a user has left it since. A group's channel follows its group."""
    channel = await _find(comparison.saved, row_id)
    if channel is None or channel.is_direct or channel.group:
        return None
    if await _find(comparison.present, row_id) is None or await was_deleted(comparison, user):
        return None
    is_member = await CHANNEL_ROWS.open(comparison.present, row_id).read(MEMBERS[user])
    return None if is_member else channel


async def _member(cell: Difference[bool]) -> bool | None:
    channel = await _left_channel(cell.comparison, cell.owner, cell.key)
    if channel is None:
        return cell.saved
    text = f"{cell.key} stays out of #{channel.name}."
    kept = cell.choose(None, "channel", channel.name, text, cell.key)
    if kept is None:
        cell.counts.update(members=-1, removals=1)
    return kept


async def _list_cell(cell: Difference[Any]) -> Any:
    """Keep a channel out of a user's list if `_member` keeps the user out of the channel."""
    channel = await _left_channel(cell.comparison, cell.key, cell.owner)
    if channel is None or cell.comparison.choices.reopening("channel", channel.name):
        return cell.saved
    was_member = await CHANNEL_ROWS.open(cell.comparison.saved, cell.key).read(MEMBERS[cell.owner])
    return cell.present if was_member else cell.saved


async def _follower(cell: Difference[bool]) -> bool | None:
    channel = await _left_channel(cell.comparison, cell.owner, cell.key)
    if channel is None or cell.comparison.choices.reopening("channel", channel.name):
        return cell.saved
    cell.counts["followers"] -= 1
    return None


async def _webhook(cell: Difference[StoredWebhook]) -> StoredWebhook | None:
    saved = cell.saved
    if cell.present is not None and cell.present.secret_hash == saved.secret_hash:
        return saved
    text = f"The webhook “{saved.name}” of {saved.creator} stays revoked."
    return cell.choose(None, "webhook", saved.creator, text, saved.creator)


ACCESS_RULES: Final = (
    AccessRule(CHANNEL_ROWS, "info", _channel),
    AccessRule(CHANNEL_ROWS, "member/USER", _member),
    AccessRule(CHANNEL_ROWS, "webhook/ID", _webhook),
    AccessRule(LIST_ROWS, "in/CHANNEL", _list_cell),
    AccessRule(LIST_ROWS, "was/CHANNEL", _list_cell, sees_new=True),
    AccessRule(CHANNEL_ROWS, "follower/USER", _follower),
    AccessRule(CHANNEL_ROWS, "followers"),
    AccessRule(CHANNEL_ROWS, "trashed"),
    AccessRule(CHANNEL_ROWS, "members"),
    AccessRule(CHANNEL_ROWS, "removals"),
)
