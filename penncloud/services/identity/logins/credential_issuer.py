"""Adds credentials to an account, and notifies its user of each addition.

Examples are app passwords, API tokens and passkeys. `revocation` ends them.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Final, TypeVar

from attrs import field, frozen
from twisted.logger import Logger

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import tr
from penncloud.services.base.jobs.queue import MARGIN_S, JobKind, Jobs
from penncloud.services.base.notifications import (
    UNALERTED,
    Notification,
    Notifications,
    Settings,
    Source,
    SourceNotifications,
    shortened,
)
from penncloud.services.base.records import json_of
from penncloud.services.identity.accounts import Account, Accounts
from penncloud.services.identity.audiences import Audiences
from penncloud.services.identity.logins.requesters import Requester, account_for
from penncloud.services.identity.logins.sessions import Session
from penncloud.services.identity.logins.two_factor import TwoFactor
from penncloud.services.identity.logins.ways import Issuer
from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.table import StorageFailed, Table, Unavailable

_NOT_YOURS: Final = tr("Not you? Open this to remove it, and change your password.")
ANNOUNCE: Final = JobKind(
    "announcement",
    "Tells a user of access that was added while notifications were unavailable.",
    delay_s=2 * MARGIN_S,
)
_UNANNOUNCED: Final = USER_ROWS.columns(
    "unannounced/KEY",
    json_of(Notification),
    "a notification about a new way in, which a job has to add",
)
_MAX_UNANNOUNCED: Final = 100
_log: Final = Logger()
_ACCOUNT: Final = "account"
_FACTORS_PAGE: Final = "/account/two-factor"
_D = TypeVar("_D")
_T = TypeVar("_T")


@frozen
class AccessNotifications(Source):
    """The source of notifications about new credentials.

    They have no `Kind`, so an intruder cannot turn them off.
    """

    name = "identity"
    kinds = ()

    _audiences: Audiences

    async def current(
        self, user: str, stored: Sequence[Notification], settings: Settings
    ) -> SourceNotifications:
        names = sorted(set(map(_audience_of, stored)) - {""})
        left = {each for each in names if not await self._audiences.includes(each, user)}
        found = [each for each in stored if _audience_of(each) not in left]
        return SourceNotifications(found, len(found))


def _audience_of(notification: Notification) -> str:
    """Return the audience, such as a channel, to which the credential in a notification gives access.

    Return "" for a credential of the whole account.
    """
    match notification.key.split("/"):
        case [_, place, _] if place != _ACCOUNT:
            return f"{notification.url.split('/')[1]}:{place}"
    return ""


def announcement_prefix(place: str) -> str:
    """Return the key prefix of the "new credential" notifications for one scope, such as a channel."""
    return f"{AccessNotifications.name}/{place}/"


@frozen
class CredentialIssuer:
    """Adds credentials to an account and notifies the user.

    Methods raise Unavailable, AccessChanged, and the errors of the service that stores the credentials.
    """

    _table: Table
    _jobs: Jobs
    _environment: Environment
    _notifications: Notifications
    _accounts: Accounts
    _two_factor: TwoFactor
    # They get the account as it was before a change of its access, and must not raise.
    listeners: list[Callable[[Account], Awaitable[None]]] = field(factory=list, init=False)

    async def add(self, way: Issuer[_D, _T], user: str, details: _D, requester: Requester) -> _T:
        """Issue credentials and tell the user. A revocation during this call also ends them."""
        added = await way.issue(user, details, requester)
        if not way.notices_revocation:
            try:
                await account_for(self._table, user, requester)
            except Exception:
                await way.end(user, added.id)
                raise
        await self.announce(user, added.title, way.page)
        return added.result

    async def announce(
        self,
        user: str,
        title: str,
        page: str,
        text: str = _NOT_YOURS,
        *,
        place: str = _ACCOUNT,
        alerts: bool = True,
        tells_outside: bool = True,
    ) -> None:
        """Notify a user of new credentials. `page` is the path of the page that can revoke them.

        `place` is the key of an audience of that page's feature; leaving the audience removes the
        notification. An outage raises nothing, because the caller has already made its change and must return
        its secret.
        """
        key = announcement_prefix(place) + self._environment.entropy(8).hex()
        # Without a fragment, the page on which an intruder has just added it would clear the notification.
        url = page if "#" in page else f"{page}#top"
        kind = "access" if alerts else UNALERTED
        notification = shortened(
            Notification(key=key, kind=kind, title=title, text=text, url=url, actor=user)
        )
        for store in (self._notifications.add, self._postpone):
            try:
                await store(user, notification)
            except (Unavailable, StorageFailed) as error:
                _log.warn(
                    "cannot tell {user} of {title!r}: {error}",
                    user=user,
                    title=notification.title,
                    error=str(error),
                )
            else:
                break
        if alerts and tells_outside:
            with suppress(Unavailable):
                await self.tell_listeners(await self._accounts.get(user))

    async def tell_listeners(self, account: Account | None) -> None:
        """Report a change of access outside the account, where an intruder cannot remove the report."""
        if account is not None:
            for listener in self.listeners:
                await listener(account)

    async def _postpone(self, user: str, notification: Notification) -> None:
        """Store a notification in the user's account row, for a job to deliver later.

        This request has just reached that row.
        """
        row = USER_ROWS.open(self._table, user)
        if len(await row.page(_UNANNOUNCED, _MAX_UNANNOUNCED)) == _MAX_UNANNOUNCED:
            raise Unavailable("too many announcements are waiting")
        put = _UNANNOUNCED[notification.key].put(notification)
        await self._jobs.mutate(row, [put], ANNOUNCE, user)

    async def announce_postponed(self, user: str) -> None:
        """Deliver a user's queued notifications (the `ANNOUNCE` job).

        The sweep also does this, through `Revocations.finish`.
        """
        row = USER_ROWS.open(self._table, user)
        async for each in row.scan(_UNANNOUNCED):
            await self._notifications.add(user, each.value)
            await row.delete(each.column)

    async def set_recovery_address(self, account: Account, address: str) -> None:
        """Set or remove the recovery address of an account whose password was just verified.

        Raises AccountChanged.
        """
        await self._accounts.set_recovery_address(account.name, address, account.version)
        if address != account.recovery_address:
            await self.tell_listeners(account)
        if address not in ("", account.recovery_address):
            await self.announce(
                account.name,
                tr("New recovery email {address}", address=address),
                "/account#recovery",
                tells_outside=False,
            )

    async def set_up_app(self, session: Session, secret: str, code: str) -> list[str]:
        """Enable an authenticator app, and notify the user. See `TwoFactor.set_up_app`."""
        codes = await self._two_factor.set_up_app(session.name, secret, code, session)
        await self.announce(session.name, tr("New authenticator app"), _FACTORS_PAGE)
        return codes

    async def create_recovery_codes(self, session: Session) -> list[str]:
        """Replace the recovery codes, and notify the user. See `TwoFactor.create_recovery_codes`."""
        codes = await self._two_factor.create_recovery_codes(session.name, session)
        text = tr("Not you? Open this to replace them, and change your password.")
        await self.announce(session.name, tr("New recovery codes"), _FACTORS_PAGE, text)
        return codes
