"""Previews which users lose an application when they leave a group, or get a new name."""

from __future__ import annotations

from collections.abc import AsyncIterator

from attrs import evolve

from penncloud.platform.i18n import account_name, tr
from penncloud.services.applications.access import find_standing
from penncloud.services.applications.clients import Clients
from penncloud.services.applications.usernames import Usernames
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.common import Common


async def lost_applications(
    common: Common, clients: Clients, action: Action
) -> AsyncIterator[Consequence]:
    """Yield the applications that members can use only through the group that they leave."""
    group = await common.groups.get(action.name)
    limited = [each for each in await clients.all() if group.identity in each.groups]
    if not limited:
        return
    for user in action.leavers_of(group.name, group.users):
        if before := await find_standing(common, user):
            after = evolve(before, groups=[x for x in before.groups if x.name != group.name])
            for client in limited:
                if before.may_use(client) and not after.may_use(client):
                    text = tr(
                        "{user} can no longer log in to {application}.",
                        user=account_name(user),
                        application=client.name,
                    )
                    yield Consequence(
                        "loss", "application", f"{client.id}/{account_name(user)}", text
                    )


async def denied_logins(
    common: Common, clients: Clients, user: str, new_name: str
) -> AsyncIterator[Consequence]:
    """Yield the user's applications that know a previous owner of the new name."""
    if (standing := await find_standing(common, user)) is None:
        return
    for client in filter(standing.may_use, await clients.all()):
        if await Usernames(common).is_taken(client, standing, new_name):
            text = tr(
                "{application} knows somebody else as {new}. The user cannot log in there until you"
                " release that name on the application's page.",
                application=client.name,
                new=new_name,
            )
            yield Consequence("loss", "application", client.id, text)
