"""Collects from all features what an action on a user or group will do. It writes nothing."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping

from msgspec.structs import replace

from penncloud.platform.i18n import Listed, Size, account_name, tr, translate
from penncloud.services.base.consequences import (
    Action,
    Consequence,
    OnFound,
    Preview,
    collect,
    ignore_found,
)
from penncloud.services.common import Common
from penncloud.services.identity.groups import find_group, find_owner
from penncloud.services.leaving.deletions import Deletions


class Previews:
    """Previews deleting users and groups, disabling and renaming users, and removing members."""

    def __init__(self, common: Common, deletions: Deletions) -> None:
        self._common = common
        self._deletions = deletions

    async def of(self, action: Action, *, actor: str, on_found: OnFound = ignore_found) -> Preview:
        """Return the consequences of an action. Raises Unavailable, and what the action would raise."""
        common = self._common
        sources: list[AsyncIterator[Consequence]] = []
        match action.verb:
            case "delete":
                await self._deletions.check(action.name, action.new_owner, is_group=action.is_group)
                deletion = await self._deletions.get(action.name)
                is_kept = deletion is not None and deletion.is_kept
                if is_kept or await find_owner(common.table, action.name) is None:
                    return Preview()  # Repeating a finished deletion is no error.
                sources.append(self._of_data(action))
            case "disable":
                await common.user_admin.check_disabling(actor, action.name)
            case "remove":
                members = await common.user_admin.guest_members.stored_names(action.members)
                action = replace(action, members=tuple(members))
                group = await common.groups.get(action.name)
                action = replace(action, members=action.leavers_of(group.name, group.members))
                if not action.members:
                    return Preview()
            case "rename":
                return await common.renaming.preview(action.name, action.new_name)
        sources += [feature.consequences(action) for feature in common.features]
        if guests := await common.guests.addresses(action.members):
            sources = [_with_addresses(each, guests) for each in sources]
        return Preview.of(await collect(sources, on_found))

    async def _of_data(self, action: Action) -> AsyncIterator[Consequence]:
        name, new_owner = action.name, action.new_owner
        if await self._deletions.has_data(name):
            size = Size((await self._common.quotas.usage(name)).total)
            if new_owner:
                text = tr(
                    "The data of {name} ({size}) goes to {new_owner}, except: {deleted}.",
                    name=account_name(name),
                    size=size,
                    new_owner=account_name(new_owner),
                    deleted=Listed.of(self._deletions.inheritance().deleted, "; "),
                )
            elif action.is_group:
                text = tr(
                    "The members of {name} lose everything it stores, such as the files in its "
                    "team folder, unless it is transferred to a user or another group.",
                    name=name,
                )
            else:
                text = tr(
                    "The data of {name} ({size}) is deleted.", name=account_name(name), size=size
                )
            yield Consequence("change" if new_owner else "loss", "data", account_name(name), text)
        if group := await find_group(self._common.table, new_owner):
            if group.has_mailbox:
                text = tr(
                    "All members of {new_owner} can then read the files of {name}, and the mail.",
                    new_owner=account_name(new_owner),
                    name=account_name(name),
                )
            else:
                text = tr(
                    "All members of {new_owner} can then read the files of {name}, and the mail once the"
                    " group has a shared mailbox.",
                    new_owner=account_name(new_owner),
                    name=account_name(name),
                )
            yield Consequence("change", "data", account_name(new_owner), text)
            if group.guests:
                text = tr(
                    "{new_owner} has guests, who can then read the files and calendars of {name}, too.",
                    name=account_name(name),
                    new_owner=account_name(new_owner),
                )
                yield Consequence("change", "data", account_name(new_owner), text)
            if group.has_address_book:
                text = tr(
                    "The members of {new_owner}, except guests, can then read the contacts of {name}.",
                    name=account_name(name),
                    new_owner=account_name(new_owner),
                )
                yield Consequence("change", "data", account_name(new_owner), text)
            if group.outside or group.guests or group.is_list:
                text = tr(
                    "New mail to {name} also goes to the external members and subscribers of {new_owner}.",
                    name=account_name(name),
                    new_owner=account_name(new_owner),
                )
                yield Consequence("change", "address", account_name(name), text)
            text = tr(
                "They can also read the calendars of {name}, and the responses to the forms.",
                name=account_name(name),
            )
            yield Consequence("change", "data", account_name(new_owner), text)
            text = tr(
                "Members cannot open the address books that a group gets: these are only in its export."
            )
            yield Consequence("change", "data", account_name(new_owner), text)


async def _with_addresses(
    consequences: AsyncIterator[Consequence], guests: Mapping[str, str]
) -> AsyncIterator[Consequence]:
    """Show guests by their addresses, because their names mean nothing to a reader."""
    async for each in consequences:
        text = translate(each.text)
        for guest, address in guests.items():
            text = text.replace(guest, address)
        yield replace(each, text=text)
