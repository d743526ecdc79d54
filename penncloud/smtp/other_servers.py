"""Sends mail through the SMTP server of a user's account at another provider (RFC 6409).

That server decides whether the user may use the address. So all recipients get the message through it, also
those in this cloud, and it has no signature of ours.
"""

from __future__ import annotations

from base64 import b64encode
from typing import Any, Final

from attrs import evolve, frozen
from twisted.internet.endpoints import (
    TCP4ClientEndpoint,
    TCP6ClientEndpoint,
    connectProtocol,
    wrapClientTLS,
)
from twisted.internet.error import ConnectError, TimeoutError

from penncloud.platform.dns.lookups import LookupFailed
from penncloud.platform.environment import Environment
from penncloud.platform.http.outside_http import AddressRefused, OutsideHttp
from penncloud.platform.i18n import message_of, tr
from penncloud.services.formats.sources import SourceError, TryLater
from penncloud.services.mail.imports.logins import LoginRefused, Password
from penncloud.services.mail.other_accounts.connections import ask_microsoft
from penncloud.services.mail.other_accounts.credentials import AccountLogin
from penncloud.services.mail.other_accounts.rows import AccountServers
from penncloud.services.mail.other_accounts.store import AccountStore
from penncloud.smtp.client import ClientSession, Reply, Timeouts, Transaction

# Connections to this port begin with TLS (RFC 8314), and all others need STARTTLS.
_SUBMISSIONS_PORT: Final = 465
_TIMEOUTS: Final = Timeouts(connect=15, greeting=30, command=60, data=60)
# A user waits for the result.
_PROBE_TIMEOUTS: Final = Timeouts(connect=10, greeting=15, command=15)
# "Unrecognized authentication type" (RFC 4954, 4)
_UNKNOWN_MECHANISM: Final = 504


class _AccountSession(ClientSession):
    """A session that sends nothing without a login, and tries a password only once.

    With a `token`, it logs in with XOAUTH2. `is_login_refused` tells that a new attempt is of no use.
    """

    token = b""
    is_login_refused = False

    def smtpState_from(self, code: int, resp: bytes) -> None:
        if "AUTH" in self._extensions:
            super().smtpState_from(code, resp)
        else:
            self._end(Reply(0, "4.7.8", "The server offers no login"))

    def authenticate(self, code: int, resp: bytes, items: Any) -> None:
        if not self.token:
            super().authenticate(code, resp, items)
            return
        self._challenges = 0
        self.on_expected = self.on_unexpected = self._token_challenge
        self.sendLine(b"AUTH XOAUTH2")

    def _token_challenge(self, code: int, resp: bytes) -> None:
        """Send the token, which is too long for a command. A second challenge has the error."""
        self._challenges += 1
        if code == 334 and self._challenges <= 2:
            self.sendLine(b64encode(self.token) if self._challenges == 1 else b"")
        elif code == 235:
            self.smtpState_from(code, resp)
        else:
            self._login_failed(code, resp)

    def esmtpState_challenge(self, code: int, resp: bytes) -> None:
        if code >= 500 and code != _UNKNOWN_MECHANISM:
            self._login_failed(code, resp)
        else:
            super().esmtpState_challenge(code, resp)

    def _login_failed(self, code: int, resp: bytes) -> None:
        self.is_login_refused = code >= 500
        self._refused(code, resp)


@frozen
class AccountClient:
    """Talks to the SMTP servers of accounts, only at the addresses that `guard` allows."""

    _environment: Environment
    _guard: OutsideHttp
    _hostname: str

    async def check(self, address: str, servers: AccountServers, login: AccountLogin) -> None:
        """Raise SourceError unless the server accepts the login, and mail from the address."""
        probe = evolve(Transaction.probe(address), sender=address)
        reply = (await self.send(servers, login, probe))[address]
        if reply.code == 0 and reply.text.startswith("Timeout"):
            raise TryLater(tr("{host} is not responding", host=str(servers.smtp)))
        if not reply.is_success:
            raise SourceError(
                tr(
                    "{host} does not send mail from {address}: {cause}",
                    host=servers.smtp.host,
                    address=address,
                    cause=reply.text,
                )
            )

    async def send(
        self, servers: AccountServers, login: AccountLogin, transaction: Transaction
    ) -> dict[str, Reply]:
        """Return the reply for each recipient. Raises LoginRefused, and SourceError without a connection."""
        host = servers.smtp.host
        session = await self._connect(servers, login, is_probe=transaction.is_probe)
        replies = (await session.send(transaction)).replies
        if session.is_login_refused:
            cause = next(iter(replies.values())).text
            raise LoginRefused(
                tr("{host} refuses the login for sending: {cause}", host=host, cause=cause)
            )
        return {recipient: evolve(reply, host=host) for recipient, reply in replies.items()}

    async def _connect(
        self, servers: AccountServers, login: AccountLogin, *, is_probe: bool
    ) -> _AccountSession:
        host, port = servers.smtp.host, servers.smtp.port
        try:
            # A second lookup of the name could give an unchecked address.
            addresses = await self._guard.allowed_addresses(host, True)
            tls = self._guard.verified_tls(host)
        except (AddressRefused, LookupFailed, ValueError) as error:
            raise SourceError(message_of(error)) from error
        timeouts = _PROBE_TIMEOUTS if is_probe else _TIMEOUTS
        password = login.password if isinstance(login, Password) else ""
        session = _AccountSession(
            self._environment, self._hostname, timeouts, tls, login=(servers.username, password)
        )
        if not isinstance(login, Password):
            from penncloud.services.mail.imports.oauth import sending_token

            token = await ask_microsoft(self._environment, self._guard, sending_token, login)
            session.token = f"user={servers.username}\1auth=Bearer {token}\1\1".encode()
        for address in addresses:
            kind = TCP4ClientEndpoint if address.version == 4 else TCP6ClientEndpoint
            endpoint: Any = kind(self._environment.reactor, str(address), port, timeouts.connect)
            if port == _SUBMISSIONS_PORT:
                endpoint = wrapClientTLS(tls, endpoint)
            try:
                await connectProtocol(endpoint, session)
            except ConnectError, TimeoutError, OSError:
                continue
            return session
        raise TryLater(tr("the cloud cannot connect to {server}", server=str(servers.smtp)))


async def send_through_account(
    store: AccountStore, client: AccountClient, user: str, transaction: Transaction
) -> dict[str, Reply]:
    """Send a queued message through the account of its sender. Raises Unavailable."""
    account = await store.for_sending(user, transaction.sender)
    if account is None:
        reply = Reply(550, "5.7.1", f"The account {transaction.sender} is no longer connected")
    elif account.is_refused:
        reply = Reply(535, "5.7.8", f"The account needs a new login: {account.problem_text}")
    else:
        try:
            login = await store.credentials.open(account)
            return await client.send(account.servers, login, transaction)
        except LoginRefused as error:
            await store.stop_refused(user, account, error)
            reply = Reply(535, "5.7.8", f"The account needs a new login: {error}")
        except SourceError as error:
            reply = Reply(0, "4.4.1", str(error))
    return dict.fromkeys(transaction.recipients, reply)
