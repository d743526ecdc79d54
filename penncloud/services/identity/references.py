"""Tells whether the addresses in a stored record still mean whom they meant, see `bindings`."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from penncloud.services.formats.addresses import comparable
from penncloud.services.identity.accounts import Account
from penncloud.services.identity.bindings import Bindings, bind, name_in, reused_names
from penncloud.services.identity.groups import find_owner
from penncloud.services.identity.rows import find_name
from penncloud.store.table import Table


class References:
    """Binds addresses and checks their bindings. Every method raises Unavailable.

    An address can also be a name without a domain. Those of other domains cost no read, and never end.
    """

    def __init__(self, table: Table, domains: Sequence[str]) -> None:
        self._table = table
        self._endings = tuple(comparable(f"@{each}") for each in domains)

    def local(self, addresses: Iterable[str]) -> list[str]:
        """Return those of the addresses that belong to this cloud."""
        return [
            each
            for each in addresses
            if each and ("@" not in each or comparable(each).endswith(self._endings))
        ]

    async def bind(self, addresses: Iterable[str]) -> Bindings:
        return await bind(self._table, self.local(addresses))

    async def ended(
        self, addresses: Iterable[str], bindings: Bindings = (), made_s: float = 0.0
    ) -> set[str]:
        """Return the addresses whose names were released since they were bound.

        An alias continues a name, because only an administrator or a transfer can have made it.
        `made_s` is the Unix time of a record that may lack its bindings. It meant the owners of that time.
        """
        return (await self.rebind(addresses, (), bindings, made_s))[0]

    async def rebind(
        self, before: Iterable[str], after: Iterable[str], bindings: Bindings, made_s: float = 0.0
    ) -> tuple[set[str], Bindings]:
        """Follow an edit of a record's addresses. Return the `ended` ones of `before`, and the new bindings.

        An address that has ended stays so until it is removed and added again.
        """
        before, after = self.local(before), self.local(after)
        present = await reused_names(self._table, [*before, *after])
        doubtful = {name_in(x) for x in before} & {
            k for k, x in present.items() if x not in bindings
        }
        released = {name for name in sorted(doubtful) if not await self._continues(name, made_s)}
        ended = {each for each in before if name_in(each) in released}
        meant = {name_in(each) for each in after if each not in ended}
        return ended, tuple(identity for name, identity in present.items() if name in meant)

    async def without_ended(self, addresses: Collection[str]) -> list[str]:
        """Filter addresses that are meant to be outside the cloud, and therefore have no bindings.

        They become local when the cloud gets their domain.
        """
        ended = await self.ended(addresses)
        return [each for each in addresses if each not in ended]

    async def recovery_address(self, account: Account) -> str:
        """Return the address to which mail about an account may be sent, or ""."""
        address = account.recovery_address
        return "" if await self.ended([address], account.recovery_bindings) else address

    async def _continues(self, name: str, made_s: float) -> bool:
        if await find_name(self._table, name) == "alias":
            return True
        owner = await find_owner(self._table, name) if made_s else None
        return owner is not None and 0 < owner.created < made_s
