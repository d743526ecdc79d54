"""Keeps memberships, shares, aliases and invitations revoked, and settings restricted, after a restore."""

from __future__ import annotations

from collections.abc import Collection
from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from penncloud.services.base.access_rules import AccessRule, Comparison, Difference
from penncloud.services.base.consequences import Consequence
from penncloud.services.base.strictness import intersection, stricter, strictness_of
from penncloud.services.identity.accounts import find_person_account
from penncloud.services.identity.cloud_settings import (
    DEFAULT_SETTINGS,
    SETTINGS_ROW,
    Settings,
    find_renamed,
)
from penncloud.services.identity.grants import GRANT_ROWS, Grant
from penncloud.services.identity.groups import find_group, find_owner
from penncloud.services.identity.invitations import INVITATION_ROW
from penncloud.services.identity.renamed_users import AccountNames
from penncloud.services.identity.rows import DELETION_ROW, DELETIONS, GROUP_ROW, Group

_SWITCHES: Final = {
    "has_folder": "folder",
    "has_mailbox": "mailbox",
    "has_channel": "channel",
    "has_calendar": "calendar",
    "has_address_book": "address book",
    "is_list": "list",
}


async def was_deleted(comparison: Comparison, name: str) -> bool:
    """Return whether a user or guest of the backup has been deleted since.

    Such a person returns without a login, so their shares and memberships can return, too.
    """
    saved = await find_person_account(comparison.saved, name)
    if saved is None:
        return False
    present = await find_person_account(comparison.present, name)
    if present is None or present.is_leaving:
        return True
    return (present.created, present.tag) != (saved.created, saved.tag)


async def was_group_deleted(comparison: Comparison, name: str) -> bool:
    """Return whether a group of the backup has been deleted since, and so returns without members."""
    saved = await find_group(comparison.saved, name)
    present = await find_group(comparison.present, name)
    return saved is not None and (present is None or present.tag != saved.tag)


async def remaining(
    comparison: Comparison, saved: Collection[str], present: Collection[str]
) -> tuple[str, ...]:
    """Return the saved people who are still present in a list, or have left it by their deletion."""
    return tuple([x for x in saved if x in present or await was_deleted(comparison, x)])


async def _group(cell: Difference[Group]) -> Group | None:
    saved, present, name = cell.saved, cell.present, cell.key
    if present is None or present.tag != saved.tag:
        empty = replace(saved, members=(), readers=(), managers=(), outside=(), is_list=False)
        members = ", ".join(saved.members) or "nobody"
        text = f"The deleted group {name} returns with its data, but without members ({members})."
        if saved.members:
            text += f" To add them: `penncloud group add {name} {' '.join(saved.members)}`."
        return cell.choose(empty, "group", name, text, *saved.members)
    group = await _with_present_roles(cell.comparison, name, saved, present)
    if ended := ", ".join(sorted(set(saved.outside) - set(present.outside))):
        text = f"Mail to {name} does not go to {ended}."
        if cell.comparison.keeps_closed("forwarding", name, text):
            group = stricter(group, present, "outside")
    texts = {field: f"The {x} of {name} stays switched off." for field, x in _SWITCHES.items()}
    texts["members_only"] = f"{name} still accepts mail only from members."
    settings = replace(present, outside=group.outside)
    return cell.comparison.restrict(group, settings, "setting", name, texts)


async def _with_present_roles(
    comparison: Comparison, name: str, saved: Group, present: Group
) -> Group:
    members, managers, readers = set(saved.members), set(saved.managers), set(saved.readers)
    for user in saved.members:
        if await was_deleted(comparison, user):
            continue
        if user not in present.members:
            if comparison.keeps_closed("membership", name, f"{user} stays out of {name}.", user):
                members.remove(user)
            continue
        if (
            user in managers
            and user not in present.managers
            and comparison.keeps_closed("membership", name, f"{user} does not manage {name}.", user)
        ):
            managers.remove(user)
        if (
            user in present.readers
            and user not in readers
            and comparison.keeps_closed(
                "membership", name, f"{user} can only read in {name}.", user
            )
        ):
            readers.add(user)
    managers &= members
    left = set(saved.members) - members
    absent_managers = set(intersection(present.absent_managers, left.intersection(saved.managers)))
    for user in saved.absent_managers:
        has_role = user in present.managers or user in present.absent_managers
        text = f"{user} does not become a manager of {name} again."
        if has_role or not comparison.keeps_closed("membership", name, text, user):
            absent_managers.add(user)
    return replace(
        saved,
        members=tuple(sorted(members)),
        managers=tuple(sorted(managers)),
        readers=tuple(sorted(readers & members)),
        former_readers=tuple(
            sorted({*saved.former_readers, *intersection(present.former_readers, left)})
        ),
        absent_readers=tuple(
            sorted({*saved.absent_readers, *intersection(present.absent_readers, left)})
        ),
        absent_managers=tuple(sorted(absent_managers)),
        former_managers=tuple(sorted({*saved.former_managers, *(set(saved.managers) - managers)})),
    )


async def _grant(cell: Difference[Grant]) -> Grant | None:
    return await carry_grant(cell, cell.key.partition("/")[0])


async def carry_grant(cell: Difference[Grant], feature: str) -> Grant | None:
    """Keep a share ended or limited. The rule is for all columns with a `Grant`."""
    saved, present, comparison = cell.saved, cell.present, cell.comparison
    *_, item, grantee = cell.key.split("/")
    if await was_deleted(comparison, cell.owner) or await was_deleted(comparison, grantee):
        return saved
    recipient = grantee.removeprefix("@")  # It marks a group.
    if recipient != grantee and await was_group_deleted(comparison, recipient):
        return saved
    namer = comparison.namers.get(feature)
    title = await namer(comparison, cell.owner, item) if namer else ""
    title = title or saved.terms.label or f"{feature} {item}"
    share = f"The share “{title}” of {cell.owner} with {saved.audience or recipient}"
    name = f"{cell.owner}/{item[:8]}"
    if present is None:
        return cell.choose(None, "share", name, f"{share} stays ended.", recipient)
    # A grant gives nothing to those who have saved it.
    more_makers = sorted(filter(None, present.makers - saved.makers))
    limited = replace(
        stricter(saved, present), earlier_makers=(*saved.earlier_makers, *more_makers)
    )
    return cell.choose(limited, "share", name, f"{share} keeps its present limits.", recipient)


async def carry_alias(cell: Difference[tuple[str, ...]]) -> tuple[str, ...] | None:
    address = cell.key.replace("\0", "@").removesuffix("@")
    kept = await remaining(cell.comparison, cell.saved, cell.present or ())
    reason = ""
    # An alias comes before a later name, so one that returns with a deleted user would take its mail.
    if owner := await _later_owner(cell.comparison, cell.key.partition("\0")[0]):
        kept = intersection(kept, [owner])
        reason = f" It is a name of {owner}."
    ended = [each for each in cell.saved if each not in kept]
    text = f"Mail to {address} does not go to {', '.join(ended)}.{reason}"
    return cell.choose(kept or None, "alias", address, text, *ended, owner)


async def _later_owner(comparison: Comparison, name: str) -> str:
    """Return the key of the backup's account that has got a name in a rename, or ""."""
    key = await find_renamed(comparison.present, name)
    return key if key and await _has_saved_account(comparison, key) else ""


async def _usernames(cell: Difference[dict[str, AccountNames]]) -> dict[str, AccountNames] | None:
    """Keep the usernames that the backup's accounts have got since, because mail and apps use them."""
    comparison = cell.comparison
    accounts = dict(cell.saved or {})
    for key, present in (cell.present or {}).items():
        if not await _has_saved_account(comparison, key):
            continue
        of_others = {x for other, names in accounts.items() if other != key for x in names.later}
        free = []
        for name in present.later:
            if name in of_others or await find_owner(comparison.saved, name):
                text = f"The name {name} returns to its owner in the backup, so {key} loses it."
                comparison.report(Consequence("loss", "username", name, text), key)
            else:
                free.append(name)
        if free:
            current = present.current if present.current in free else key
            accounts[key] = replace(present, current=current, later=tuple(free))
    return accounts or None


async def _has_saved_account(comparison: Comparison, key: str) -> bool:
    """Return whether a name still belongs to its account in the backup, or is reserved for it."""
    saved = await find_person_account(comparison.saved, key)
    if saved is None:
        return False
    deletion = await DELETION_ROW.open(comparison.present).get(DELETIONS[key])
    if deletion is not None:
        return deletion.account_created == saved.created
    return not await was_deleted(comparison, key)


async def _invitation(cell: Difference[Any]) -> Any:
    if cell.present is not None:
        return cell.saved
    creator = cell.saved.creator
    text = f"An invitation by {creator} ({cell.saved.note or cell.key[:8]}) stays used or revoked."
    return cell.choose(None, "invitation", creator, text, creator)


async def _sign_up(cell: Difference[Settings | None]) -> Settings | None:
    saved, present = cell.saved or DEFAULT_SETTINGS, cell.present or DEFAULT_SETTINGS
    texts = {"sign_up": "Signing up stays as limited as it is now."}
    is_closed = present.sign_up is None and cell.comparison.choices.configures_no_sign_up
    if is_closed and saved.sign_up == "invitation":
        present = replace(present, sign_up="closed")
    closed = cell.comparison.restrict(saved, present, "setting", "sign-up", texts)
    return cell.saved if closed == saved else closed


async def _guest_mode(cell: Difference[str]) -> str | None:
    closed = strictness_of(Settings)["guests"].merge(cell.saved, cell.present or "off")
    return cell.choose(closed, "setting", "guests", "Guests stay as limited as they are now.")


async def _parts(cell: Difference[dict[str, bool]]) -> dict[str, bool] | None:
    """Keep features switched off. A feature without an entry follows the configuration."""
    parts, present = dict(cell.saved or {}), cell.present or {}
    keeps_closed = partial(cell.comparison.keeps_closed, "setting")
    for part in sorted({*parts, *present}):
        if not parts.get(part, True) or present.get(part):
            continue
        if part not in present:
            if keeps_closed(part, f"“{part}” still follows the configuration."):
                del parts[part]
        elif keeps_closed(part, f"“{part}” stays switched off."):
            parts[part] = False
    return parts or None


SHARING_RULES: Final = (
    AccessRule(GROUP_ROW, "NAME", _group),
    AccessRule(GRANT_ROWS, "to/FEATURE/ITEM/GRANTEE", _grant),
    AccessRule(INVITATION_ROW, "HASH", _invitation),
    AccessRule(SETTINGS_ROW, "settings", _sign_up, sees_new=True),
    AccessRule(SETTINGS_ROW, "renamed-users", _usernames, sees_new=True),
    AccessRule(SETTINGS_ROW, "guests", _guest_mode),
    AccessRule(SETTINGS_ROW, "parts", _parts, sees_new=True),
)
