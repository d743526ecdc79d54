"""Remembers whom an application knows under each username, also after the application is removed.

Many applications find their accounts by name or address instead of the subject, so the next owner of a name
would get the previous owner's data. An application that is registered again still has those accounts.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from attrs import frozen

from penncloud.services.applications.access import CurrentUser, username_of
from penncloud.services.applications.redirects import site_of
from penncloud.services.applications.rows import (
    CLIENT_ROWS,
    CLIENTS,
    FORMER_CLIENTS,
    KNOWN_USERS,
    PROVIDER_ROW,
    Client,
    FormerClient,
    KnownUser,
)
from penncloud.services.base.records import Column, Row
from penncloud.services.common import Common

MAX_FORMER_CLIENTS: Final = 500


def as_former(client: Client, removed: float) -> FormerClient:
    """Return what identifies a removed application when it is registered again."""
    sites = tuple(sorted(set(map(site_of, client.settings.redirect_uris))))
    return FormerClient(client.name.casefold(), sites, removed)


@frozen
class Usernames:
    """Reserves and releases usernames in applications. Methods raise Unavailable."""

    _common: Common

    async def claim(self, client: Client, user: CurrentUser) -> bool:
        """Reserve a username in an application. Return False if it belongs to another account there."""
        own = KnownUser(user.subject, user.person.name)

        def is_own(known: KnownUser) -> bool:
            # A guest who is deleted and invited again has the same subject.
            return known.subject == own.subject and bool(known.name or not user.person.is_guest)

        return await self._claim(client, user.username, own, is_own)

    async def claim_address(self, client: Client, user: CurrentUser, address: str) -> bool:
        """Reserve an address in an application, as `claim` does. An administrator can always release it."""
        own = KnownUser(user.subject)
        return await self._claim(client, address, own, lambda known: known.subject == own.subject)

    async def is_taken(self, client: Client, user: CurrentUser, username: str) -> bool:
        """Return whether an application knows another person under a name. This reserves nothing."""
        column = self._column(username)
        if known := await self._row(client.id).get(column):
            return known.subject != user.subject
        return await self._is_taken_elsewhere(client, column, user.subject)

    async def forget(self, client: Client, user: str, names: Sequence[str]) -> None:
        """Keep only digests of names that a user no longer has.

        If the application knows one of them, all are reserved: its account may have been renamed too.
        """
        row = self._row(client.id)
        columns = [self._column(username_of(each)) for each in names]
        own = [each for each in await row.get_many(columns) if each and each.name == user]
        if not own:
            return

        def without_name(old: KnownUser | None) -> KnownUser:
            # Unknown fields are deleted too, because they could be personal data.
            return old if old and old.name != user else KnownUser(own[0].subject)

        for column in columns:
            await row.update(column, without_name)

    async def release(self, client: Client, username: str) -> bool:
        """Forget the previous owner of a username or address. Return False if the application knows none."""
        column, is_released = self._column(username), False
        for row in (self._row(client.id), *await self._other_registrations(client)):
            known = await row.get(column)
            if known is not None and not known.name:
                await row.delete(column)
                is_released = True
        return is_released

    async def keep_after_removal(self, client: Client) -> None:
        """Keep only digests of a removed application's usernames, for its next registration."""
        row, provider = self._row(client.id), PROVIDER_ROW.open(self._common.table)
        if not await row.has_any(KNOWN_USERS):
            return
        async for each in row.scan(KNOWN_USERS):
            await row.put(each.column, KnownUser(each.value.subject))
        await provider.put(FORMER_CLIENTS[client.id], self._as_former(client))
        former = [each async for each in provider.scan(FORMER_CLIENTS)]
        former.sort(key=lambda each: each.value.removed, reverse=True)
        for oldest in former[MAX_FORMER_CLIENTS:]:
            await self._row(oldest.key).delete_all()
            await provider.delete(oldest.column)

    async def _claim(
        self, client: Client, name: str, own: KnownUser, is_own: Callable[[KnownUser], bool]
    ) -> bool:
        row, column = self._row(client.id), self._column(name)
        if known := await row.get(column):
            if is_own(known) and own.name and not known.name:
                await row.put(column, own)  # The user's address has become the username.
            return is_own(known)
        if await self._is_taken_elsewhere(client, column, own.subject):
            return False
        known = await row.update(column, lambda old: old or own)
        return known is not None and is_own(known)

    async def _is_taken_elsewhere(
        self, client: Client, column: Column[KnownUser], subject: str
    ) -> bool:
        for other in await self._other_registrations(client):
            if (known := await other.get(column)) and known.subject != subject:
                return True
        return False

    def _column(self, name: str) -> Column[KnownUser]:
        """Return the column of a username or an address. A username also stands for its address."""
        return KNOWN_USERS[name.lower().removesuffix(f"@{self._common.cluster.domain.lower()}")]

    async def _other_registrations(self, client: Client) -> list[Row]:
        """Return the rows of the clients that are probably the same program as `client`.

        These are removed clients with its name or site, and present ones with one of its redirect URIs.
        """
        provider, own = PROVIDER_ROW.open(self._common.table), self._as_former(client)
        # A removal writes the former client first, so this order of reads misses none.
        clients = await provider.values(CLIENTS)
        former = {each.key: each.value async for each in provider.scan(FORMER_CLIENTS)}
        former |= {each.id: self._as_former(each) for each in clients if each.is_removed}
        ids = {key for key, x in former.items() if x.name == own.name or {*x.sites} & {*own.sites}}
        uris = set(client.settings.redirect_uris)
        ids |= {each.id for each in clients if uris.intersection(each.settings.redirect_uris)}
        return [self._row(each) for each in sorted(ids - {client.id})]

    def _as_former(self, client: Client) -> FormerClient:
        return as_former(client, self._common.environment.now())

    def _row(self, client_id: str) -> Row:
        return CLIENT_ROWS.open(self._common.table, client_id)
