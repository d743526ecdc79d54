"""Ends an open connection when its login is revoked or expires.

Ending a login always changes the row of its account. A server watches this row once for each connected user,
and checks the user's logins when it changes. Between changes, asking whether a login is valid takes no read.

Connections also call `check_again` at intervals, because a login can expire and a check can fail.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from twisted.internet.defer import Deferred, DeferredLock
from twisted.logger import Logger

from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.table import Subscription, Table, Unavailable

# It leaves most of `MAX_WATCHES` to mailboxes, files and topics.
MAX_WATCHED_USERS: Final = 10_000

_log = Logger()


class WatchedLogin:
    """Tracks whether the login of an open connection is still valid.

    check: reads whether the login is valid. While it raises Unavailable, the login stays valid.
    ended: is called once when it is not.
    """

    def __init__(
        self, name: str, check: Callable[[], Awaitable[bool]], ended: Callable[[], None]
    ) -> None:
        self.name = name
        self._check = check
        self._ended = ended
        self._has_ended = False
        self._is_due = False
        self._checking = DeferredLock()

    async def is_valid(self) -> bool:
        """Return whether the login is valid, after waiting for the checks that have been requested."""
        if self._is_due or self._checking.locked:
            async with self._checking:
                is_due, self._is_due = self._is_due, False
                if is_due and not self._has_ended and not await self._passes():
                    self._has_ended = True
                    self._ended()
        return not self._has_ended

    def check_again(self) -> None:
        """Recheck whether the login is valid. Calls during a running check share the next check."""
        if not self._is_due:
            self._is_due = True
            Deferred.fromCoroutine(self.is_valid()).addErrback(
                lambda failure: _log.failure("cannot check a login", failure)
            )

    async def _passes(self) -> bool:
        try:
            return await self._check()
        except Unavailable as error:
            _log.info("{name}: login not checked: {error}", name=self.name, error=str(error))
            return True


class LoginWatches:
    """Watches the accounts of one server's open connections, and rechecks their logins on a change."""

    def __init__(self, table: Table) -> None:
        self._table = table
        self._logins: dict[str, dict[WatchedLogin, None]] = {}
        self._watches: dict[str, Subscription] = {}

    def __contains__(self, login: WatchedLogin) -> bool:
        return login in self._logins.get(login.name, ())

    def add(self, login: WatchedLogin) -> None:
        """Check a login at each change of its account, unless `MAX_WATCHED_USERS` others are watched.

        A first check covers the changes since the caller has verified it.
        """
        name = login.name
        if name in self._logins:
            self._logins[name][login] = None
            login.check_again()
        elif len(self._logins) < MAX_WATCHED_USERS:
            self._logins[name] = {login: None}
            self._watches[name] = USER_ROWS.open(self._table, name).watch(
                partial(self._changed, name)
            )

    def remove(self, login: WatchedLogin) -> None:
        if login in self:
            del self._logins[login.name][login]
            if not self._logins[login.name]:
                del self._logins[login.name]
                self._watches.pop(login.name).stop()

    def _changed(self, name: str, version: int) -> None:
        for login in list(self._logins.get(name, ())):
            login.check_again()
