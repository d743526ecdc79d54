"""Previews the effects of an action on mail addresses, by resolving each one before and after it."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Iterable
from itertools import filterfalse

from msgspec.structs import replace

from penncloud.platform.i18n import Listed, account_name, tr
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.common import Common
from penncloud.services.formats.addresses import Address
from penncloud.services.identity.accounts import ADMIN, Account
from penncloud.services.identity.administration import mail_after_disabling
from penncloud.services.identity.renamed_users import RenamedUsers
from penncloud.services.identity.rows import Group
from penncloud.services.mail.addresses.aliases import Aliases, after_deletion, emptied_groups
from penncloud.services.mail.addresses.destinations import Destination
from penncloud.services.mail.addresses.local_addresses import ROLE_ADDRESSES, LocalAddresses


class _AddressesAfter(LocalAddresses):
    """Resolves addresses as if an action had been done."""

    def __init__(
        self, common: Common, aliases: Aliases, action: Action, emptied: Collection[str]
    ) -> None:
        super().__init__(common, aliases)
        self._action = action
        self._emptied = emptied

    async def administrators(self) -> Destination:
        found = await super().administrators()
        return Destination([each for each in found.recipients if each.user != self._action.name])

    async def loses_last_administrator(self) -> bool:
        """Return whether the action ends the last administrator. Only then all accounts may be read."""
        account = await self._accounts.get(self._action.name)
        if account is None or not account.is_admin:
            return False
        first = await self._account(ADMIN)
        if first is not None and first.is_admin and not first.disabled:
            return False
        return not (await self.administrators()).is_active

    async def _account(self, name: str) -> Account | None:
        account, action = await super()._account(name), self._action
        if account is None or name != action.name:
            return account
        if action.verb == "delete":
            return None
        return replace(account, disabled=True, mail=action.mail or mail_after_disabling(account))

    async def _group(self, name: str) -> Group | None:
        group, action = await super()._group(name), self._action
        if group is None or action.deletes(name):
            return None
        if action.verb == "disable":
            return group
        leavers = frozenset(action.leavers_of(name, group.members))
        return replace(group, members=tuple(filterfalse(leavers.__contains__, group.members)))

    async def _alias_targets(self, address: Address) -> tuple[str, ...]:
        action = self._action
        if action.deletes(address.local) and action.new_owner:
            return (action.new_owner,)
        targets = await super()._alias_targets(address)
        if action.verb != "delete":
            return targets
        successors = [action.new_owner] if action.new_owner else []
        after = after_deletion(targets, action.name, successors, self._emptied)
        if targets and not after and address.domain:
            # An alias for all domains takes the place of the deleted one.
            return await self._alias_targets(Address(address.local, ""))
        return after

    async def _forward_target(self, user: str) -> str:
        action = self._action
        if user == action.name and action.forward_to:
            return action.forward_to
        target = await super()._forward_target(user)
        return action.new_owner if action.deletes(target) else target


async def address_consequences(
    common: Common, aliases: Aliases, addresses: LocalAddresses, action: Action
) -> AsyncIterator[Consequence]:
    """Yield each address whose mail goes elsewhere after an action. Raises the errors of the mail choice."""
    await addresses.disabled_users.check(action)
    emptied = await emptied_groups(common.groups, action.name)
    after = _AddressesAfter(common, aliases, action, emptied)
    candidates = await _leading_to(common, aliases, addresses, action.name)
    if await after.loses_last_administrator():
        candidates += [Address(name, addresses.domain) for name in sorted(ROLE_ADDRESSES)]
    users = action.name, *action.members
    for address in candidates:
        old = await addresses.about(*users).resolve(address)
        new = await after.about(*users).resolve(address)
        if not _loses_only(users, old, new):  # Then the text can name all members of a group.
            old, new = await addresses.resolve(address), await after.resolve(address)
        if consequence := _difference(str(address), old, new, common.renamed):
            yield consequence


def _loses_only(users: Collection[str], old: Destination, new: Destination) -> bool:
    """Return whether an address has the same recipients as before, except that it may lose `users`."""

    def others(found: Destination) -> tuple[object, ...]:
        groups = {each.name for each in found.groups}
        return groups, {*found.outside}, {*found.owners} - {*users}

    return others(old) == others(new) and {*new.owners} <= {*old.owners}


async def _leading_to(
    common: Common, aliases: Aliases, addresses: LocalAddresses, owner: str
) -> list[Address]:
    """Return the addresses that can lead to an owner, also through groups, aliases and forwards."""
    forwards = await addresses.disabled_users.targets()
    names: list[str] = []
    new = [owner]
    while new:
        groups = await common.groups.of_each(new)
        names = list(dict.fromkeys([*names, *new, *(x for each in groups.values() for x in each)]))
        new = [user for user, target in forwards.items() if target in names and user not in names]
    renamed = await common.settings.read_renamed()
    found = [Address(x, addresses.domain) for name in names for x in renamed.all_names(name)]
    for alias in await aliases.all():
        if not set(alias.targets).isdisjoint(names):
            domains = [alias.domain] if alias.domain else addresses.domains
            found += [Address(alias.local, domain) for domain in domains]
    return found


def _difference(
    address: str, old: Destination, new: Destination, renamed: RenamedUsers
) -> Consequence | None:
    before, after = _receivers(old, renamed), _receivers(new, renamed)
    if before == after and old.is_only_kept == new.is_only_kept:
        return None
    if not after:
        text = tr("Mail to {address} is rejected.", address=address)
        return Consequence("loss", "address", address, text)
    if new.is_only_kept:
        text = tr(
            "Mail to {address} is kept in the mailbox of {names}, where nobody reads it.",
            address=address,
            names=_listed(after),
        )
    elif after - before:
        text = tr("Mail to {address} goes to {names}.", address=address, names=_listed(after))
    else:
        text = tr(
            "Mail to {address} no longer reaches {names}, but still reaches others.",
            address=address,
            names=_listed(before - after),
        )
    return Consequence("change", "address", address, text)


def _receivers(found: Destination, renamed: RenamedUsers) -> set[str]:
    owners = map(renamed.username, found.owners)
    return {*owners, *found.outside, *(each.group.name for each in found.lists)}


def _listed(owners: Iterable[str]) -> str:
    return Listed.of(map(account_name, sorted(owners)))
