"""Aliases: addresses whose mail goes to users, groups and addresses at other servers.

The local part `*` stands for all addresses that would not exist otherwise. The domain is empty for an alias
in all domains.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.records import MARK, RowKind, digest
from penncloud.services.formats.addresses import (
    Address,
    BadAddress,
    ascii_domain,
    lower_domain,
    parse_address,
)
from penncloud.services.identity.accounts import RESERVED, find_account, is_valid_name
from penncloud.services.identity.bindings import retire_name
from penncloud.services.identity.cloud_settings import find_renamed
from penncloud.services.identity.groups import Groups, find_group, find_owner
from penncloud.services.identity.rows import ALIAS_ROW, ALIASES, Group, is_reserved
from penncloud.store.table import Table

ENDED_ALIAS_ROW: Final = RowKind(
    "ended-aliases",
    "Aliases that were deleted with their last target. Deleting them once more is no error.",
)
_ENDED: Final = ENDED_ALIAS_ROW.columns(
    "DIGEST", MARK, "DIGEST is that of the column in `mail-aliases`", key=digest()
)
CATCH_ALL: Final = "*"


class BadAlias(PennCloudError):
    """The alias is invalid or does not exist. The message says why."""


class AliasDeleted(BadAlias):
    """The alias was deleted while somebody was editing it."""


@frozen
class Alias:
    """An alias in one domain, or in all if `domain` is empty."""

    local: str
    domain: str
    targets: tuple[str, ...]

    def __str__(self) -> str:
        return f"{self.local}@{self.domain}" if self.domain else self.local


class Aliases:
    """Reads and writes the cloud's mail aliases. Every method raises Unavailable."""

    def __init__(self, table: Table) -> None:
        self._table = table
        self._row = ALIAS_ROW.open(table)
        self._ended = ENDED_ALIAS_ROW.open(table)

    async def all(self) -> list[Alias]:
        """Return all aliases in alphabetical order."""
        return [Alias(*each.key, each.value) async for each in self._row.scan(ALIASES)]

    async def following(self, address: str, limit: int) -> list[Alias]:
        """Return a page of the aliases that sort after an address, which need not exist."""
        local, at, domain = address.rpartition("@")
        later = ALIASES.after((local, domain) if at else (address, ""))
        return [Alias(*each.key, each.value) for each in await self._row.take(later, limit)]

    async def find(self, text: str) -> tuple[str, ...]:
        """Return the targets of exactly this alias; empty if it does not exist. Raises BadAlias."""
        return await self._row.get(ALIASES[_parse(text)], ())

    @retry_on_conflict
    async def put(
        self,
        text: str,
        targets: Sequence[str],
        domains: Collection[str] | None = None,
        base: Base = NO_BASE,
    ) -> None:
        """Create or replace an alias. Raises BadAlias.

        `text` is LOCAL or LOCAL@DOMAIN, and DOMAIN has to be one of `domains` if they are known.
        """
        local, domain = _parse(text)
        column = ALIASES[local, domain]
        if domain and domains is not None and not _contains(domains, domain):
            raise BadAlias(
                tr(
                    "this cloud has no addresses in {domain}, only in {domains}. Add a domain to "
                    "other_domains in the configuration",
                    domain=domain,
                    domains=", ".join(domains),
                )
            )
        owner = await find_owner(self._table, local)
        # The alias that a transfer has left can be changed while its deleted owner is kept.
        is_taken = owner is not None and not owner.is_leaving
        if is_taken and isinstance(owner, Group):
            raise BadAlias(tr("there is already a group {name}", name=local))
        if is_taken or await find_renamed(self._table, local):
            raise BadAlias(tr("there is already a user {name}", name=local))
        stored = await self._row.read(column)
        if not stored and await is_reserved(self._table, local):
            raise BadAlias(
                tr("the name {name} is reserved, because its owner was deleted", name=local)
            )
        conditions = []
        if base:
            if stored.value is None:
                raise AliasDeleted(tr("“{name}” was deleted while you were editing it", name=text))
            targets = base.merge_members("targets", targets, stored.value)
            conditions.append(stored.if_unchanged())
        if not targets:
            raise BadAlias(tr("an alias needs at least one user, group or address"))
        for target in targets:
            await self._check_target(target)
        await self._row.mutate([*conditions, column.put(tuple(dict.fromkeys(targets)))])
        # A rename claims its name before it looks for aliases, so one of the two notices the other.
        if await find_renamed(self._table, local):
            await self._row.mutate([column.put(stored.value) if stored.value else column.delete()])
            raise BadAlias(tr("there is already a user {name}", name=local))

    async def _check_target(self, name: str) -> None:
        if "@" in name:
            try:
                outside_address(name)
            except BadAddress as error:
                raise BadAlias(
                    tr("“{name}” is not an email address: {error}", name=name, error=error)
                ) from error
            return
        if await find_account(self._table, name) is not None:
            return
        group = await find_group(self._table, name)
        if group is None or not (group.members or group.takes_mail_without_members):
            raise BadAlias(
                tr(
                    "there is no user {name}, and no group {name} with members",
                    name=account_name(name),
                )
            )

    async def delete(self, text: str) -> None:
        """Delete an alias. Raises BadAlias if it does not exist.

        An alias that was removed together with its last target is no error, because scripts delete both.
        """
        key = _parse(text)
        has_ended = await self._ended.delete(_ENDED["\0".join(key)])
        if await self._row.read(ALIASES[key]):
            await self._retire(key[0])
        if not (await self._row.delete(ALIASES[key]) or has_ended):
            raise BadAlias(tr("there is no alias {text}", text=text))

    async def hand_over(self, owner: str, new_owner: str, emptied: Collection[str] = ()) -> None:
        """Redirect a departing owner's address in all domains, and its aliases, to `new_owner`."""
        await self._row.put(ALIASES[_parse(owner)], (new_owner,))
        await self.replace_target(owner, [new_owner], emptied)

    @retry_on_conflict
    async def replace_target(
        self, name: str, successors: Sequence[str], emptied: Collection[str] = ()
    ) -> None:
        """Apply `after_deletion` to all aliases, and delete those that are left without a target."""
        async for alias in self._row.scan(ALIASES):
            new = after_deletion(alias.value, name, successors, emptied)
            if new != alias.value:
                if not new:
                    await self._ended.mark(_ENDED["\0".join(alias.key)])
                    await self._retire(alias.key[0])
                await self._row.mutate(alias.replace(new or None))

    async def _retire(self, name: str) -> None:
        """Keep what was meant for an alias from a user or group that gets its name later."""
        if await is_unowned(self._table, name):
            await retire_name(self._table, name)

    async def targets(self, address: Address) -> tuple[str, ...]:
        """Return the names and external addresses that an address is an alias for; empty if it is none."""
        aliases = self._row.scan(ALIASES.under(address.local.lower()))
        by_domain = {ascii_domain(each.key): each async for each in aliases}
        found = by_domain.get(ascii_domain(address.domain).lower()) or by_domain.get("")
        return () if found is None else found.value


async def is_unowned(table: Table, name: str) -> bool:
    """Return whether anybody could sign up with a name if it were no alias."""
    if not is_valid_name(name) or name in RESERVED:
        return False
    return not (await find_owner(table, name) or await find_renamed(table, name))


async def emptied_groups(groups: Groups, user: str) -> set[str]:
    """Return the groups whose mail nobody gets once a user is deleted."""
    found = await groups.joined(user)
    return {x.name for x in found if x.members == (user,) and not x.takes_mail_without_members}


def after_deletion(
    targets: tuple[str, ...], name: str, successors: Sequence[str], emptied: Collection[str]
) -> tuple[str, ...]:
    """Return the targets of an alias after the deletion of an owner, whose place `successors` take.

    They are also added to an alias that leads only to the owner's `emptied_groups`.
    """
    new = [x for each in targets for x in (successors if each == name else [each])]
    if targets and all(each in emptied for each in targets):
        new += successors
    return targets if new == list(targets) else tuple(dict.fromkeys(new))


def outside_address(text: str) -> Address:
    """Return an address at another server to which mail can be forwarded. Raises BadAddress."""
    address = parse_address(text)
    if "." not in ascii_domain(address.domain):
        raise BadAddress(tr("the part after the @ is not a complete domain, such as example.org"))
    return address


def _contains(domains: Collection[str], domain: str) -> bool:
    """Return whether `domain` is one of `domains`. A non-ASCII domain can be written in several ways."""
    return ascii_domain(domain) in {ascii_domain(each).lower() for each in domains}


def _parse(text: str) -> tuple[str, str]:
    """Return the local part and the domain of an alias. Raises BadAlias."""
    local, at, domain = text.rpartition("@")
    local, domain = (local.lower(), lower_domain(domain)) if at else (text.lower(), "")
    try:
        # Checks the characters of both parts.
        parse_address(f"{'x' if local == CATCH_ALL else local}@{domain if at else 'x'}")
        ascii_domain(domain)
    except PennCloudError as error:
        raise BadAlias(tr("“{text}” is not an address: {error}", text=text, error=error)) from error
    return local, domain
