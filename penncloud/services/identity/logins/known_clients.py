"""Remembers the browsers and networks from which an account has logged in.

`authentication` uses them to keep attackers from locking the user out.

A browser is recognized by the id in its device token. Apps store no token, and count by their network.

A client is stored as a *mark*: a hash of the client, the password's hash and the id of the latest revocation.
So no mark matches after a new password or a revocation, whichever server makes that change.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.connections.connection_table import client_key
from penncloud.platform.environment import Environment
from penncloud.platform.stored import keep_unknown
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.identity.accounts import ACCOUNT, Account, account_in, is_valid_name
from penncloud.services.identity.credentials import (
    KNOWN_CLIENTS,
    REVOCATION_ID,
    KnownClient,
    StoredClients,
    hash_token,
)
from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.table import Conflict, StorageFailed, StorageFull, Table, Unavailable

# The most browsers that are remembered per account. Networks have the same limit.
MAX_KNOWN: Final = 32
# Time after which a login of the same client is stored again.
RENEWAL_S: Final = 86_400.0
NETWORK_LIFETIME_S: Final = 90 * 86_400.0
# Browsers keep no cookie for longer.
BROWSER_LIFETIME_S: Final = 400 * 86_400.0
_MARK_CHARACTERS: Final = 16


@frozen
class Recognition:
    """Whether a browser or network is known for an account.

    `network` and `account` are secret keys for the rate limit counters.
    """

    is_known_browser: bool = False
    network: str = ""  # its mark; "" if it is unknown
    account: str = ""


@frozen
class KnownClients:
    """Remembers and recognizes the browsers and networks from which accounts have logged in.

    `address` is the client's network address, and `device_id` the id of a browser. Both can be "".
    """

    _table: Table
    _environment: Environment

    async def recognize(self, name: str, address: str, device_id: str) -> Recognition:
        """Return whether an account has logged in from this browser or network before.

        This takes one read, also for an account that does not exist. Raises Unavailable.
        """
        if not is_valid_name(name):
            return Recognition()
        row = USER_ROWS.open(self._table, name)
        stored, revoked, slot = await row.read_many((ACCOUNT, REVOCATION_ID, KNOWN_CLIENTS))
        if (account := account_in(name, stored)) is None:
            return Recognition()
        stamp = _stamp(account, revoked.value_or(b""))
        clients = self._unexpired(slot.value_or(StoredClients()))
        network = _mark(stamp, client_key(address))
        return Recognition(
            is_known_browser=_mark(stamp, device_id) in clients.browsers,
            network=network if network in clients.networks else "",
            account=stamp,
        )

    async def remember(self, name: str, address: str, device_id: str = "") -> None:
        """Record the browser and network of a completed login. A failure to store them is ignored."""
        if is_valid_name(name):
            with suppress(Conflict, StorageFailed, StorageFull, Unavailable):
                await self._store(name, address, device_id)

    @retry_on_conflict
    async def _store(self, name: str, address: str, device_id: str) -> None:
        row = USER_ROWS.open(self._table, name)
        stored, revoked, slot = await row.read_many((ACCOUNT, REVOCATION_ID, KNOWN_CLIENTS))
        if (account := account_in(name, stored)) is None:
            return
        stamp, now = _stamp(account, revoked.value_or(b"")), self._environment.now()
        old = slot.value_or(StoredClients())
        new = self._unexpired(old)
        if address:
            network = _mark(stamp, client_key(address))
            new = replace(new, networks=_with_login(new.networks, network, now))
        if device_id:
            new = replace(new, browsers=_with_login(new.browsers, _mark(stamp, device_id), now))
        if new != old:
            await row.mutate([account.if_unchanged, *slot.replace(new)])

    def _unexpired(self, clients: StoredClients) -> StoredClients:
        now = self._environment.now()
        return replace(
            clients,
            browsers=_seen_since(clients.browsers, now - BROWSER_LIFETIME_S),
            networks=_seen_since(clients.networks, now - NETWORK_LIFETIME_S),
        )


def _stamp(account: Account, revoked: bytes) -> str:
    return hash_token(f"{account.name} {account.password_hash} {revoked.hex()}")


def _mark(stamp: str, client: str) -> str:
    return hash_token(f"{stamp} {client}")[:_MARK_CHARACTERS]


def _seen_since(clients: Mapping[str, KnownClient], oldest: float) -> dict[str, KnownClient]:
    return {mark: each for mark, each in clients.items() if each.seen > oldest}


def _with_login(clients: dict[str, KnownClient], mark: str, now: float) -> dict[str, KnownClient]:
    earlier = clients.get(mark)
    if earlier is not None and abs(now - earlier.seen) < RENEWAL_S:
        return clients
    others = {key: each for key, each in clients.items() if key != mark}
    if len(others) >= MAX_KNOWN:
        # A travelling phone has many addresses once. They must not push out the office.
        del others[min(others, key=lambda key: (others[key].has_returned, others[key].seen))]
    client = KnownClient(int(now), has_returned=earlier is not None)
    return others | {mark: keep_unknown(earlier, client)}
