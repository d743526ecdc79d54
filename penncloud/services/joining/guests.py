"""Guest administration: listing, adding, expiring and removing guests, and turning them into users.

A removal marks the guest, which ends the access. The job `END_GUEST` does the rest.
"""

from __future__ import annotations

from datetime import UTC, date, datetime
from typing import Final, Literal

import msgspec
from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import gather_limited, retry_on_conflict
from penncloud.services.base.declarations import GuestItem
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.records import UNKNOWN, AccountKey, name_of
from penncloud.services.base.rights import SYSTEM
from penncloud.services.common import Common
from penncloud.services.formats.addresses import comparable
from penncloud.services.formats.times import day_ending_at, end_of_day, utc_time
from penncloud.services.identity.accounts import Account
from penncloud.services.identity.credentials import end_guest_logins
from penncloud.services.identity.profiles import (
    PROFILE_FIELDS,
    DeletedPerson,
    ProfileChange,
    check_typed_name,
    former_member,
)
from penncloud.services.identity.rows import GUEST, GUEST_INDEX_ROW, GUEST_NAMES, USER_ROWS, Guest
from penncloud.services.joining.imports import Imports
from penncloud.services.joining.plans import ImportedPerson, InvitedAddresses

END_GUEST: Final = JobKind(
    "guest-removal", "Removes a guest, or passes the guest's access on to a user."
)
_LATEST_DAY: Final = date(9998, 12, 31)  # Its end can be shown in every zone.
_AT_ONCE: Final = 8


class NoSuchGuest(PennCloudError):
    """There is no guest with this address or name."""


class GuestInfo(msgspec.Struct, frozen=True):
    """A guest. `name` is the guest's id in shares, channels and messages. `last_day` is in UTC."""

    name: str
    address: str
    full_name: str
    state: Literal["invited", "active", "expired", "leaving"]
    invited_by: AccountKey
    created: datetime
    last_login: datetime | None
    last_day: date | None
    reaches: list[GuestItem]

    @property
    def position(self) -> str:
        return comparable(self.address)


class Promotion(msgspec.Struct, frozen=True):
    """The user that a guest has become, and the mailed link for choosing a password, if one is needed."""

    username: AccountKey
    link: str


@frozen
class GuestAdministration:
    """Lists, adds, limits, removes and promotes guests for administrators.

    `who` is an address or a guest's name. The methods raise NoSuchGuest and Unavailable.
    """

    _common: Common
    _imports: Imports

    async def following(self, after: str, limit: int, start: str = "") -> list[GuestInfo]:
        """Return a page of the guests whose addresses begin with `start` and sort after `after`."""
        span = GUEST_NAMES.starting_with(start.strip().lower()[:254]).after(after[:254])
        guests = []
        async for each in GUEST_INDEX_ROW.open(self._common.table).scan(span):
            if guest := await self._common.guests.get(each.value):
                guests.append(guest)
            if len(guests) == limit:
                break
        return list(await gather_limited(_AT_ONCE, map(self._describe, guests)))

    async def get(self, who: str) -> GuestInfo:
        return await self._describe(await self._find(who))

    async def add(self, actor: str, address: str, full_name: str = "") -> GuestInfo:
        """Add a guest with whom all users can share. Raises CannotInvite, BadProfile."""
        guest = await self._common.guests.invite(SYSTEM, address, check_typed_name(full_name))
        await self._common.audit.record(actor, "add guest", guest.address)
        return await self._describe(guest)

    async def set_last_day(
        self, actor: str, who: str, day: date | None, base: Base = NO_BASE
    ) -> GuestInfo:
        """Set the last day (in UTC) of a guest's access, or remove the limit.

        A past day suspends the guest.
        """
        guest = await self._find(who)

        def limited(old: Guest) -> Guest:
            last = base.merge({"last_day": day}, {"last_day": _last_day(old)})["last_day"]
            return replace(old, expires=end_of_day(min(last, _LATEST_DAY), UTC) if last else None)

        row = USER_ROWS.open(self._common.table, guest.name)
        new = await row.update(GUEST, lambda old: old and limited(old)) or guest
        now = self._common.environment.now()
        if guest.has_ended(now) or new.has_ended(now):
            await end_guest_logins(self._common.table, guest.name)
        await self._common.audit.record(
            actor, "limit guest", f"{guest.address}: {_last_day(new) or 'never'}"
        )
        return await self.get(guest.name)

    async def remove(self, actor: str, who: str) -> None:
        guest = await self._find(who)
        await self._mark(guest.name, None)
        await self._common.audit.record(actor, "remove guest", guest.address)
        await self._common.job_runner.run_now(END_GUEST, guest.name)

    async def promote(self, actor: str, who: str, username: str, cloud_url: str) -> Promotion:
        """Turn a guest into a new user, or into the user who was invited at the same address.

        Raises BadName, NameTaken.
        """
        common, guest = self._common, await self._find(who)
        if guest.is_leaving:
            raise NoSuchGuest(tr("There is no guest {address}.", address=guest.address))
        account = await self._account_for(guest, common.renamed.parse(username))
        old = await common.people.get(guest.name)
        person = ImportedPerson(
            line=0,
            action="create",
            username=account.name,
            full_name=old.full_name,
            email=guest.address,
            groups=[],
            mailed=True,
        )
        if account.is_invited:
            await InvitedAddresses(common.table).set(account.name, guest.address)
            texts = {name: text for name, text in PROFILE_FIELDS.read(old).items() if text}
            await common.people.change(account.name, ProfileChange(**texts), source=old)
            await common.people.note_browser(account.name, old.browser_languages, old.browser_zone)
            await self._imports.invite(actor, person, cloud_url.rstrip("/"))
        await self._mark(guest.name, account)
        await common.audit.record(actor, "promote guest", f"{guest.address}: {account.name}")
        await common.job_runner.run_now(END_GUEST, guest.name)
        return Promotion(account.name, person.link)

    async def finish(self, name: str) -> None:
        """Delete a leaving guest's data, or transfer it to the promoted user (the `END_GUEST` job)."""
        common, guest = self._common, await self._common.guests.get(name)
        if guest is None or not guest.is_leaving:
            return
        user = await common.accounts.get(name_of(guest.successor))
        await common.people.follow(name)
        for feature in reversed(common.features):
            if user and user.identity == guest.successor and not user.is_leaving:
                await feature.promote_guest(name, user.name)
            else:
                await feature.delete(name)
        await GUEST_INDEX_ROW.open(common.table).update(
            GUEST_NAMES[comparable(guest.address)], lambda old: None if old == name else old
        )
        row = USER_ROWS.open(common.table, name)
        await row.delete_all_but(GUEST)
        await row.delete(GUEST)

    async def _account_for(self, guest: Guest, name: str) -> Account:
        accounts = self._common.accounts
        if (account := await accounts.get(name)) and not account.is_leaving:
            # Only until the first login is the recovery address certain to come from an administrator.
            address = await InvitedAddresses(self._common.table).address_of(name)
            address = account.recovery_address if account.is_invited else address
            if comparable(address) == comparable(guest.address):
                return account
        return await accounts.create_invited(name, guest.address)

    @retry_on_conflict
    async def _mark(self, name: str, successor: Account | None) -> None:
        row = USER_ROWS.open(self._common.table, name)
        slot = await row.read(GUEST)
        if slot.value and not slot.value.is_leaving:
            marked = replace(
                slot.value, is_leaving=True, successor=successor.identity if successor else UNKNOWN
            )
            await self._common.jobs.mutate(row, slot.replace(marked), END_GUEST, name)

    async def _find(self, who: str) -> Guest:
        guest = await self._common.guests.get(who) or await self._common.guests.find(who)
        if guest is None:
            raise NoSuchGuest(tr("There is no guest {address}.", address=who[:100]))
        return guest

    async def _describe(self, guest: Guest) -> GuestInfo:
        common = self._common
        login = await common.accounts.last_login(guest.name)
        inviter = (await common.people.identify([guest.inviter]))[guest.inviter]
        info = GuestInfo(
            name=guest.name,
            address=guest.address,
            full_name=(await common.people.get(guest.name)).full_name,
            state="active" if login else "invited",
            invited_by=former_member(inviter.name)
            if isinstance(inviter, DeletedPerson)
            else inviter.name,
            created=utc_time(guest.created),
            last_login=utc_time(login) if login else None,
            last_day=_last_day(guest),
            reaches=await common.guests.reached(guest.name),
        )
        if guest.has_ended(common.environment.now()):
            return replace(info, state="leaving" if guest.is_leaving else "expired")
        return info


def _last_day(guest: Guest) -> date | None:
    return None if guest.expires is None else day_ending_at(guest.expires, UTC)
