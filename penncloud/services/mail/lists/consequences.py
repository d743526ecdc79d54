"""Previews the effects of an action on mailing lists."""

from __future__ import annotations

from collections.abc import AsyncIterator

from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.common import Common
from penncloud.services.mail.lists.rows import MailingList
from penncloud.services.mail.lists.subscriptions import Subscriptions


async def list_consequences(
    common: Common, subscriptions: Subscriptions, action: Action
) -> AsyncIterator[Consequence]:
    # Subscriptions have no index by user, and they do not need a membership.
    groups = (
        [await common.groups.get(action.name)] if action.is_group else await common.groups.all()
    )
    for group in (each for each in groups if each.is_list):
        if action.deletes(group.name):
            text = tr(
                "The subscribers and held posts of {name} are always deleted.", name=group.name
            )
            yield Consequence("loss", "list", group.name, text)
            continue
        roster = subscriptions.roster(MailingList(common, group))
        for user in action.members or (action.name,):
            subscriber = await roster.find(f"{user}@{common.cluster.domain}")
            if subscriber is None or subscriber.state != "active":
                continue
            if action.verb != "remove" or subscriber.source == "group":
                text = tr(
                    "{user} no longer gets the posts of the list {group}.",
                    user=account_name(user),
                    group=group.name,
                )
                yield Consequence("loss", "list", group.name, text)
