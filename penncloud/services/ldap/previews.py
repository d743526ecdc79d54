"""Describes the large changes of an LDAP sync to the administrator who has to confirm them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from penncloud.platform.i18n import Listed, account_name, tr, trn
from penncloud.services.base.consequences import (
    MAX_OF_A_KIND,
    Action,
    Consequence,
    OnFound,
    Preview,
    collect,
    ignore_found,
)
from penncloud.services.common import Common
from penncloud.services.identity.rows import Group
from penncloud.services.ldap.steps import Plan, Step

# The features report these for each user. The lines of this module say the same.
_SUMMARIZED_KINDS: Final = ("login", "membership", "group")


async def preview_of(common: Common, plan: Plan, on_found: OnFound) -> Preview:
    """Return the consequences of a plan's large changes. Features add details for the first ones.

    `on_found` gets the consequences without those details.
    """
    names = [each.name for each in plan.large if each.members]
    groups = {each.name: each for each in await common.groups.find_all(names)} if names else {}
    found = [x for step in plan.large for x in _consequences(step, groups.get(step.name))]
    for each in found:
        on_found(each)
    details: list[Consequence] = []
    for action in list(filter(None, map(_action, plan.large)))[:MAX_OF_A_KIND]:
        details += await collect((x.consequences(action) for x in common.features), ignore_found)
    # Features judge each step alone, so they do not know that other steps end an address.
    ended = {f"{x.subject}@{common.cluster.domain}" for x in found if x.kind == "group-mail"}
    ended |= {x.subject for x in found if x.kind == "address"}
    for each in details:
        is_ended = each.kind == "address" and each.subject in ended
        if each.kind not in _SUMMARIZED_KINDS and not is_ended:
            found.append(each)
    return Preview.of(found)


def _action(step: Step) -> Action | None:
    if step.action == "disable":
        return Action("disable", step.name)
    if step.members:
        return Action.removal(step.name, step.members)
    return None


def _consequences(step: Step, group: Group | None) -> Iterator[Consequence]:
    name = step.name
    if step.action == "disable":
        text = tr("{name} is disabled and logged out everywhere.", name=account_name(name))
        yield Consequence("loss", "account", account_name(name), text)
    elif step.action == "remove-address":
        text = tr(
            "{name} loses the address {address}.", name=account_name(name), address=step.detail
        )
        yield Consequence("loss", "address", step.detail, text)
    elif step.action == "add-address":
        text = tr(
            "{name} gets the address {address}.", name=account_name(name), address=step.detail
        )
        yield Consequence("change", "address", step.detail, text)
    elif group is not None:
        yield from _of_removed_members(group, step.members)


def _of_removed_members(group: Group, members: tuple[str, ...]) -> Iterator[Consequence]:
    name = group.name
    text = trn(
        "The group {name} loses {count} member: {members}.",
        "The group {name} loses {count} members: {members}.",
        len(members),
        name=name,
        members=Listed.of(map(account_name, members), ", "),
    )
    yield Consequence("loss", "members", name, text)
    if group.has_folder or group.has_mailbox or group.has_calendar:
        text = tr("Those who leave the group {name} lose access to what it stores.", name=name)
        yield Consequence("loss", "members", name, text)
    for user in sorted({*group.managers}.intersection(members)):
        text = tr("{user} no longer manages the group {name}.", user=account_name(user), name=name)
        yield Consequence("loss", "manager", account_name(user), text)
    if {*group.members} <= {*members} and not group.takes_mail_without_members:
        text = tr("Mail to the group {name} bounces, because it has no members left.", name=name)
        yield Consequence("loss", "group-mail", name, text)
