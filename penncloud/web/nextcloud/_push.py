"""`notify_push`: a WebSocket that tells a sync client when to sync, so that it need not poll.

The client sends its username and its password, or "" and a token from `pre_auth`. It syncs when it gets
"authenticated", and after each "notify_file". While it is connected it does not poll, so the socket is closed
if a change could go unnoticed. The desktop client ignores a close frame: only a broken connection makes it
poll at once, and connect again later.

After "listen notify_file_id", a server may name the changed files if it knows them. We do not.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Coroutine
from functools import partial
from typing import Any, Final

from twisted.internet.defer import Deferred
from twisted.logger import Logger
from twisted.python.failure import Failure
from wsproto.frame_protocol import CloseReason

from penncloud.platform.connections.connection_table import ConnectionTable
from penncloud.platform.connections.timeouts import Timeout
from penncloud.platform.errors import PennCloudError
from penncloud.platform.monitoring.saturation import report_connections
from penncloud.services.files.watches import HomeWatches
from penncloud.services.identity.accounts import Account, find_account
from penncloud.services.identity.logins.login_tokens import Delegation, LoginTokens, TokenEnded
from penncloud.services.identity.logins.login_watches import WatchedLogin
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.request import WebRequest
from penncloud.web.core.websocket import TextSocket
from penncloud.web.nextcloud._ocs import json_error

MAX_PER_ACCOUNT: Final = 64
# Time to send the credentials, and lifetime of a token.
LOGIN_S: Final = 15.0
# Time to check them and to begin watching, which is long if all clients connect at once.
_START_S: Final = 120.0
# Pause before a check of the login is repeated that got no answer.
_RETRY_S: Final = 5.0
_SOCKET_URL: Final = "/push/ws"
_PRE_AUTH_URL: Final = "/index.php/apps/notify_push/pre_auth"

# Returns the account while the login is valid.
_Check = Callable[[], Awaitable[Account | None]]
_log = Logger()


def push_capability(request: WebRequest) -> dict[str, Any]:
    url = request.base_url
    websocket = "ws" + url.removeprefix("http") + _SOCKET_URL
    return {
        "type": ["files"],
        "endpoints": {"websocket": websocket, "pre_auth": url + _PRE_AUTH_URL},
    }


class PushServer:
    """The `notify_push` routes, and the state that their sockets share in this process."""

    def __init__(self, context: WebContext) -> None:
        self.cloud = cloud = context.cloud
        self.homes = HomeWatches(cloud.files)
        # An office has one address. Sockets without a login make room for new ones.
        limit = min(context.environment.max_connections, context.environment.max_clients) // 2
        self.sockets: ConnectionTable[_PushSocket] = ConnectionTable(limit, limit)
        report_connections(context.registry, "sync_clients", self.sockets.usage)
        self._tokens = LoginTokens(cloud.authenticator, cloud.environment, "push")

    def mount(self, app: Application) -> None:
        app.route(_SOCKET_URL, access="open", error_body=json_error)(self.connect)
        app.route(_PRE_AUTH_URL, methods=["POST"], access="program", error_body=json_error)(
            self.pre_auth
        )

    def connect(self, request: WebRequest) -> None:
        _PushSocket(self, request.login_address).accept(request)

    async def pre_auth(self, request: WebRequest) -> str:
        assert request.password_login is not None
        request.setHeader("content-type", "text/plain")
        return await self._tokens.create(request.password_login, "", LOGIN_S)

    async def log_in(self, name: str, secret: str, address: str) -> tuple[str, _Check] | None:
        """Authenticate a push client. Return its username and a function to recheck the login, or None.

        Raises the errors of `log_in_program`.
        """
        if not name:
            try:
                delegation = await self._tokens.read(secret.strip())
            except TokenEnded:
                return None
            return delegation.user, partial(self._account_of, delegation)
        authenticator = self.cloud.authenticator
        user = self.cloud.renamed.parse_accepted(name.lower())
        login = await authenticator.log_in_program(user, secret, address)
        if login is None:
            return None
        return login.name, partial(authenticator.account_if_valid, login, address)

    async def _account_of(self, delegation: Delegation) -> Account | None:
        try:
            await self._tokens.confirm(delegation)
        except TokenEnded:
            return None
        return await find_account(self.cloud.table, delegation.user)


class _PushSocket(TextSocket):
    def __init__(self, server: PushServer, address: str) -> None:
        super().__init__(server.cloud.environment)
        self._server = server
        self._address = address
        self._logins = server.cloud.authenticator.login_watches
        self._name: str | None = None
        self._has_credentials = self._is_ready = False
        self._login: WatchedLogin | None = None
        self._deadline = Timeout(self._environment.reactor, self._time_out)
        self._next_check = Timeout(self._environment.reactor, self._check_again)

    def opened(self) -> None:
        self._deadline.start(LOGIN_S)
        if surplus := self._server.sockets.add(self, self._address):
            surplus.turn_away()

    def received(self, text: str) -> None:
        if self._name is None:
            self._name = text.strip()
        elif not self._has_credentials:
            self._has_credentials = True
            self._deadline.start(_START_S)
            self._run(self._log_in(self._name, text.rstrip("\r\n")))

    def closed(self) -> None:
        self._deadline.close()
        self._next_check.close()
        self._server.sockets.remove(self)
        if self._login is not None:
            self._logins.remove(self._login)
            self._server.homes.remove(self._login.name, self)

    def files_changed(self) -> None:
        self._run(self._notify())

    def watch_failed(self) -> None:
        self.turn_away()

    def turn_away(self) -> None:
        self.send("err: Try again later")
        self.disconnect()

    async def _log_in(self, name: str, secret: str) -> None:
        found = await self._server.log_in(name, secret, self._address)
        if found is None:
            self._refuse()
            return
        user, check = found
        login = WatchedLogin(user, partial(self._is_valid, check), self._refuse)
        self._logins.add(login)
        self._login = login
        if not self.is_open:  # The client has left, or the first check has failed at once.
            self._logins.remove(login)
        elif login not in self._logins or self._server.homes.count(user) >= MAX_PER_ACCOUNT:
            self.turn_away()
        else:
            self._server.sockets.set_silent(self, False)
            self._server.homes.add(user, self)

    async def _is_valid(self, check: _Check) -> bool:
        """Check the login. Schedule the next check, unless a change of the account would trigger it."""
        self._next_check.start(_RETRY_S)
        account = await check()
        self._next_check.stop()
        if account is not None and account.access_ends:
            self._next_check.start(max(0.0, account.access_ends - self._environment.now()))
        return account is not None

    def _check_again(self) -> None:
        if self._login is not None:
            self._login.check_again()

    async def _notify(self) -> None:
        if self._login is not None and await self._login.is_valid():
            self.send("notify_file" if self._is_ready else "authenticated")
            self._is_ready = True
            self._deadline.close()

    def _refuse(self) -> None:
        self.send("err: Invalid credentials")  # The desktop client looks for these words.
        self.close(CloseReason.POLICY_VIOLATION)

    def _time_out(self) -> None:
        self.send("Authentication timeout")
        self.disconnect()

    def _run(self, step: Coroutine[Any, Any, None]) -> None:
        Deferred.fromCoroutine(step).addErrback(self._failed)

    def _failed(self, failure: Failure) -> None:
        if not failure.check(PennCloudError):
            _log.failure("a socket for notify_push failed", failure)
        self.turn_away()
