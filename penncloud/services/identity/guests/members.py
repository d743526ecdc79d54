"""Guests as members of groups: adding them by their addresses, and finding the addresses for mail.

A guest's name is in `Group.members` like a user's. Nothing else is stored, so all access ends with it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import message_of
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.migrations import Migrations
from penncloud.services.base.rights import SYSTEM
from penncloud.services.identity.accounts import NoSuchAccount, check_not_foreign, get_account
from penncloud.services.identity.cloud_settings import find_admitted_guest
from penncloud.services.identity.guests.guests import CannotInvite, Guests
from penncloud.services.identity.guests.recipients import is_outsider, stored_name
from penncloud.services.identity.rows import Group, find_guest, is_guest
from penncloud.store.table import Table

_AT_ONCE: Final = 16


async def with_guest_addresses(table: Table, group: Group, now: float | None) -> Group:
    """Return a group as mail sees it: its guests are among the `outside` addresses. Never store the result.

    With `now`, the guests whose access has ended are left out. A group without guests costs no read.
    """
    if not group.guests:
        return group
    found = await gather_limited(_AT_ONCE, (find_guest(table, each) for each in group.guests))
    guests = [each for each in found if each and (now is None or not each.has_ended(now))]
    # Whether guests are turned off is the same for all of them.
    if guests and now is not None and not await find_admitted_guest(table, guests[0].name, now):
        return group
    addresses = [each.address for each in guests]
    return replace(group, outside=tuple(dict.fromkeys((*group.outside, *addresses))))


@frozen
class GuestMembers:
    """Turns the addresses that administrators type into guests for a group. Methods raise Unavailable."""

    _table: Table
    _guests: Guests
    _migrations: Migrations
    _audit: AuditLog

    async def invite(self, actor: str, names: Collection[str]) -> list[str]:
        """Return `names` with a guest's name for each outside address. Raises NoSuchAccount, UpgradePending.

        If any name is refused, no guest is created.
        """
        if not any(map(is_outsider, names)):
            return list(names)
        try:
            for name in names:
                if "@" in name:
                    await self._guests.check(SYSTEM, name)
                elif not is_guest(name):
                    await get_account(self._table, name)
        except CannotInvite as error:
            raise NoSuchAccount(message_of(error)) from error
        # The previous release would take a guest for a user, with the mailbox and the right to share.
        await self._migrations.require_finalized(NEW_FORMATS)
        return [await self._guest_of(actor, each) if "@" in each else each for each in names]

    async def welcome(self, old_members: Collection[str], group: Group) -> None:
        """Mail a login link to each guest who has just joined a group."""
        for name in group.guests:
            if name not in old_members:
                await self._guests.tell(SYSTEM, name, group.name, "/")

    async def stored_names(self, names: Iterable[str]) -> list[str]:
        """Return `names` with the names of existing guests in place of their addresses. Raises BadName."""
        found = [await stored_name(self._guests, each) for each in names]
        for each in found:
            check_not_foreign(each)
        return found

    async def logged_names(self, names: Collection[str]) -> list[str]:
        """Return `names` for the audit log, which knows guests by their addresses."""
        addresses = await self._guests.addresses(filter(is_guest, names))
        return [addresses.get(each, each) for each in names]

    async def _guest_of(self, actor: str, address: str) -> str:
        if guest := await self._guests.find(address):
            return guest.name
        guest = await self._guests.invite(SYSTEM, address)
        await self._audit.record(actor, "add guest", guest.address)
        return guest.name
