"""Finds the settings of others that depend on an address, and ends them when its owner is deleted.

This reads the settings of all users, because nothing indexes them by address. Safety does not depend on it:
each of them checks its binding when it acts, see `identity.bindings`.
"""

from __future__ import annotations

import hashlib
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Sequence
from contextlib import suppress
from functools import partial

from attrs import frozen

from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.mail_causes import undelivered
from penncloud.services.common import Common
from penncloud.services.identity.accounts import Account, AccountLeaving
from penncloud.services.identity.bindings import Bindings, name_in
from penncloud.services.identity.rows import Group, read_all_groups
from penncloud.services.identity.skipped_items import skipping
from penncloud.services.mail.addresses.aliases import Alias, Aliases, after_deletion
from penncloud.services.mail.addresses.disabled_users import DisabledUsers
from penncloud.services.mail.later.scheduling import Scheduling
from penncloud.services.mail.mailbox.mailbox import OpenMailbox
from penncloud.services.mail.settings.ended_forwards import WHY_ENDED, end_forwards, stopped_title
from penncloud.services.mail.settings.mail_settings import read_settings
from penncloud.store.table import StorageFailed


@frozen
class Dependent:
    """A stored setting of `holder` that sends mail to a local address.

    kind, text: for the preview of its end. `end` removes it, and tells whom that concerns.
    """

    kind: str
    holder: str
    address: str
    text: str
    end: Callable[[], Awaitable[None]]
    bindings: Bindings = ()


@frozen
class Dependents:
    """Lists, previews and ends the settings that lead to local addresses. Methods raise Unavailable."""

    _common: Common
    _aliases: Aliases
    _disabled_users: DisabledUsers
    _scheduling: Scheduling
    _mailbox: OpenMailbox

    async def consequences(self, action: Action) -> list[Consequence]:
        if action.verb != "delete":
            return []
        found = []
        async for each, has_successor in self._leading_to(action.name, bool(action.new_owner)):
            if has_successor:
                text = tr(
                    "The mail that {name} passes to {address} goes to {new_owner}.",
                    name=account_name(each.holder),
                    address=each.address,
                    new_owner=account_name(action.new_owner),
                )
                found.append(Consequence("change", each.kind, each.address, text))
            else:
                found.append(Consequence("loss", each.kind, each.address, each.text))
        return found

    async def end(self, owner: str, *, is_transferred: bool = False) -> None:
        """End what leads to a deleted owner. Call this before the owner is removed from the aliases."""
        is_transferred |= any(each.local == owner for each in await self._aliases.all())
        async for each, has_successor in self._leading_to(owner, is_transferred):
            if not has_successor:
                async with skipping(self._common.table, owner, f"{each.kind} of {each.holder}"):
                    await each.end()

    async def _leading_to(
        self, owner: str, is_transferred: bool
    ) -> AsyncIterator[tuple[Dependent, bool]]:
        """Yield the dependents of an owner's addresses, each with whether a new owner takes its mail."""
        names = set((await self._common.settings.read_renamed()).all_names(owner))
        names |= _only_for(owner, await self._aliases.all())
        async for each in self._all():
            if name_in(each.address) in names and each.holder != owner:
                # The new owner could otherwise reset the password of the holder.
                yield each, is_transferred and each.kind != "recovery_address"

    async def _all(self) -> AsyncIterator[Dependent]:
        for each in await self.of_cloud():
            yield each
        async for found in self._common.accounts.read_each(self.of_user):
            for each in found:
                yield each

    async def of_user(self, user: str) -> list[Dependent]:
        """Return a user's forwards, scheduled messages and recovery address, as far as they are local."""
        found: list[Dependent] = []
        # One damaged row must not prevent every deletion.
        with suppress(StorageFailed):
            if account := await self._common.accounts.get(user):
                found += self._recovery_address(account)
                found += await self._forwards(user)
                found += await self._scheduled(user)
        return found

    def _recovery_address(self, account: Account) -> list[Dependent]:
        return [
            Dependent(
                kind="recovery_address",
                holder=account.name,
                address=address,
                text=tr(
                    "{name} loses the recovery email {address}.",
                    name=account_name(account.name),
                    address=address,
                ),
                end=partial(self._end_recovery_address, account),
                bindings=account.recovery_bindings,
            )
            for address in self._common.references.local([account.recovery_address])
        ]

    async def _forwards(self, user: str) -> list[Dependent]:
        mailbox = self._mailbox(user)
        settings = await read_settings(mailbox)
        return [
            _forward(user, x, partial(end_forwards, self._common, mailbox, [x]), settings.bindings)
            for x in self._common.references.local(sorted(settings.forwarding_targets))
        ]

    async def _scheduled(self, user: str) -> list[Dependent]:
        return [
            Dependent(
                kind="scheduled_mail",
                holder=user,
                address=address,
                text=tr("A scheduled message to {address} is not sent.", address=address),
                end=partial(self._scheduling.end_for, user, id_, address),
                bindings=bindings,
            )
            for id_, recipients, bindings in await self._scheduling.envelopes(user)
            for address in self._common.references.local(recipients)
        ]

    async def of_cloud(self) -> list[Dependent]:
        """Return the outside addresses of groups, aliases and disabled users that have become local."""

        def local(targets: Collection[str]) -> list[str]:
            return self._common.references.local(each for each in targets if "@" in each)

        found = []
        for group in await read_all_groups(self._common.table):
            for each in local(group.outside):
                found.append(_forward(group.name, each, partial(self._end_member, group, each)))
        for alias in await self._aliases.all():
            for each in local(alias.targets):
                found.append(
                    _forward(str(alias), each, partial(self._end_target, str(alias), each))
                )
        for user, target in (await self._disabled_users.targets()).items():
            for each in local([target]):
                found.append(_forward(user, each, partial(self._end_target, user, each)))
        return found

    async def _end_recovery_address(self, account: Account) -> None:
        address = account.recovery_address
        title = tr("Your recovery email {address} was removed", address=address)
        await self._tell([account.name], title, "/account")
        with suppress(AccountLeaving):
            await self._common.accounts.set_recovery_address(account.name, "")

    async def _end_member(self, group: Group, address: str) -> None:
        groups = self._common.groups
        await self._tell(group.managers, stopped_title(group.name, address), "/account/groups")
        outside = [each for each in (await groups.get(group.name)).outside if each != address]
        await groups.update(group.name, outside=outside)

    async def _end_target(self, holder: str, address: str) -> None:
        await self._tell((), stopped_title(holder, address), "/admin")
        await self._aliases.replace_target(address, [])
        await self._disabled_users.replace_target(address, "")

    async def _tell(self, users: Sequence[str], title: str, url: str) -> None:
        """Notify users, or else the administrators."""
        key = f"ended-{hashlib.sha256(title.encode()).hexdigest()[:32]}"
        for user in users or [each.name for each in await self._common.accounts.administrators()]:
            await self._common.notifications.add(user, undelivered(key, title, WHY_ENDED, url))


def _forward(
    holder: str, address: str, end: Callable[[], Awaitable[None]], bindings: Bindings = ()
) -> Dependent:
    text = stopped_title(holder, address)
    return Dependent(
        kind="forwarding", holder=holder, address=address, text=text, end=end, bindings=bindings
    )


def _only_for(owner: str, aliases: Sequence[Alias]) -> set[str]:
    """Return the names of the aliases that are deleted with an owner in all domains."""
    kept = {each.local for each in aliases if after_deletion(each.targets, owner, (), ())}
    return {each.local for each in aliases} - kept
