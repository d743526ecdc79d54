"""Lists and ends users' logins to applications (OAuth clients).

An invalid login loses its access without this module, but its application must still be notified.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.services.applications.access import find_standing
from penncloud.services.applications.clients import Clients
from penncloud.services.applications.logouts import Logouts
from penncloud.services.applications.rows import (
    CLIENT_ROWS,
    CLIENTS,
    FAILURES,
    KNOWN_USERS,
    LAST_USES,
    LOGIN_ROWS,
    LOGINS,
    PROVIDER_ROW,
    REVIEW_LOGINS,
    Client,
)
from penncloud.services.applications.usernames import Usernames
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import Row
from penncloud.services.common import Common
from penncloud.services.identity.logins.sessions import Session
from penncloud.store.table import Conflict

_CLEANUP_S: Final = 86400.0


@frozen
class Use:
    client: Client
    last_login: float  # Unix seconds
    is_logged_in: bool


@frozen
class Logins:
    """Lists, reviews and ends users' logins to applications. Methods raise Unavailable."""

    _common: Common
    _clients: Clients
    _logouts: Logouts

    async def open_to(self, user: str) -> list[Client]:
        """Return the applications that a user may use, and that have a site to link to."""
        standing = await find_standing(self._common, user)
        clients = await self._clients.all()
        linked = [x for x in clients if x.url and not self._clients.shared_host(x.settings)]
        return [each for each in linked if standing and standing.may_use(each)]

    async def used_by(self, user: str) -> list[Use]:
        row, now = self._row(user), self._common.environment.now()
        times = {each.key: each.value async for each in row.scan(LAST_USES)}
        if not times:
            return []
        records = [each async for each in row.scan(LOGINS) if each.value.is_redeemed]
        standing = await find_standing(self._common, user, (x.value.session_id for x in records))

        def is_logged_in(client: Client) -> bool:
            logins = (each.value for each in records if each.key[0] == client.id)
            return standing is not None and any(standing.upholds(x, client, now) for x in logins)

        used = [each for each in await self._clients.all() if each.id in times]
        return [Use(each, times[each.id], is_logged_in(each)) for each in used]

    async def has_sid(self, session: Session, client: Client, sid: str) -> bool:
        """Return whether `sid` is the session id claim that an application was given for this session."""
        logins = await self._row(session.name).values(LOGINS.under(client.id))
        return any(each.sid == sid and each.session_id == session.id for each in logins)

    @retry_on_conflict
    async def replace_session(self, old: Session, new: Session) -> None:
        """Move application logins to the new session when a user logs in again in the same browser.

        Its logout then reaches the earlier applications too. If the user differs, end the old session
        instead.
        """
        if old.name != new.name:
            await self._common.sessions.end(old)
            return
        row = self._row(new.name)
        async for each in row.scan(LOGINS):
            if each.value.session_id == old.id:
                await row.mutate(each.replace(replace(each.value, session_id=new.id)))

    @retry_on_conflict
    async def end(self, user: str, client: Client) -> None:
        """Log a user out of an application on all devices."""
        row = self._row(user)
        async for each in row.scan(LOGINS.under(client.id)):
            await self._logouts.add(client, each.value)
            await row.mutate(each.replace(None))

    @retry_on_conflict
    async def review(self, user: str) -> int:
        """Delete a user's invalid logins, and queue logouts for their applications.

        Return the number deleted.
        """
        row, now = self._row(user), self._common.environment.now()
        records = [each async for each in row.scan(LOGINS)]
        if not records:
            return 0
        clients = {each.id: each for each in await self._provider_row.values(CLIENTS)}
        standing = await find_standing(self._common, user, (x.value.session_id for x in records))
        ended = 0
        for each in records:
            login, client = each.value, clients.get(each.key[0])
            if client is None:
                await row.delete(each.column)
            elif standing is None or not standing.upholds(login, client, now):
                await self._logouts.add(client, login)
                await row.mutate(each.replace(None))
                ended += 1
            elif login.session_id and login.session_id not in standing.sessions:
                # Offline tokens outlast the logout (Back-Channel Logout, 2.7).
                await self._logouts.add(client, login)
                await row.mutate(each.replace(replace(login, session_id="")))
        return ended

    async def follow_user(self, user: str) -> float | None:
        """Delete a user's invalid logins, and return the time of the next run (the `REVIEW_LOGINS` job).

        This catches logins that end without an event, for example by expiring.
        """
        await self.review(user)
        used = {client_id for client_id, _ in await self._row(user).keys(LOGINS)}
        if not used:
            return None
        told = {x.id for x in await self._clients.all() if x.settings.backchannel_logout_uri}
        pause_s = REVIEW_LOGINS.delay_s if used & told else _CLEANUP_S
        return self._common.environment.now() + pause_s

    async def follow_client(self, client_id: str) -> float | None:
        """Run the `TELL_CLIENT` job: recheck a changed application's logins, and send it queued logouts."""
        slot = await self._provider_row.read(CLIENTS[client_id])
        client = slot.value
        if client is None or not self._common.settings.seems_to_have_applications:
            await self._clients.update_presence()
        if client is None:
            return None
        if client.needs_review:
            await self._review_users(client)
            with suppress(Conflict):  # A later change has already requested another run.
                await self._provider_row.mutate(slot.replace(replace(client, needs_review=False)))
        again = await self._logouts.send(client)
        if again is None and client.is_removed:
            await Usernames(self._common).keep_after_removal(client)
            await self._provider_row.mutate(
                [CLIENTS[client_id].delete(), FAILURES[client_id].delete()]
            )
            await self._clients.update_presence()
        return again

    async def _review_users(self, client: Client) -> None:
        async for each in CLIENT_ROWS.open(self._common.table, client.id).scan(KNOWN_USERS):
            if user := each.value.name:
                await self.review(user)
                if client.is_removed:
                    await self._row(user).delete(LAST_USES[client.id])

    async def forget(self, user: str) -> None:
        """End the logins of a deleted user. Only a digest of the name stays, to recognize its next owner."""
        for client in await self._provider_row.values(CLIENTS):
            await self.end(user, client)
            await Usernames(self._common).forget(client, user, self._common.renamed.all_names(user))
        await self._common.jobs.cancel(REVIEW_LOGINS, user)

    async def forget_name(self, user: str, name: str) -> None:
        """Treat a name that a renamed user gives up like that of a deleted user."""
        for client in await self._provider_row.values(CLIENTS):
            await Usernames(self._common).forget(client, user, [name])

    @property
    def _provider_row(self) -> Row:
        return PROVIDER_ROW.open(self._common.table)

    def _row(self, user: str) -> Row:
        return LOGIN_ROWS.open(self._common.table, user)
