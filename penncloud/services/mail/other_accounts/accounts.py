"""The use cases of other accounts, for pages and the API."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import closing
from typing import Annotated, Final, Literal

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.dns.lookups import DnsClient, configured_resolver
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import message_of, tr
from penncloud.services.base.fields import Field, Fields, Text
from penncloud.services.base.jobs.queue import MARGIN_S
from penncloud.services.base.throttle import Limit
from penncloud.services.common import Common
from penncloud.services.formats.addresses import (
    Address,
    BadAddress,
    ascii_domain,
    parse_address,
    parse_address_list,
)
from penncloud.services.formats.sources import SourceError
from penncloud.services.identity.logins.requesters import Requester, account_for
from penncloud.services.mail.feature import MailFeature
from penncloud.services.mail.imports.logins import MicrosoftUser, Password, PendingConsent
from penncloud.services.mail.mailbox.labels import MAX_LABEL_CHARS, BadLabel
from penncloud.services.mail.other_accounts.connections import (
    RESPONSE_S,
    Connections,
    ask_microsoft,
    with_timeout,
)
from penncloud.services.mail.other_accounts.credentials import AccountLogin
from penncloud.services.mail.other_accounts.rows import (
    ACCOUNT_ROWS,
    ACCOUNTS,
    CONSENTS,
    KEYS_ROW,
    AccountServers,
    AccountSettings,
    FetchPosition,
    OtherAccount,
    account_id,
)
from penncloud.services.mail.other_accounts.servers import (
    IMAP_PORT,
    SUBMISSION_PORT,
    BadAccount,
    FoundServers,
    find_servers,
    typed_server,
)
from penncloud.services.mail.other_accounts.store import AccountStore, without_problem

MAX_ACCOUNTS: Final = 5
# Each makes the cloud log in somewhere, so this keeps users from guessing passwords through it.
ATTEMPTS: Final = Limit("other-account-attempts", 20, 3600.0)
_MAX_TEXT_CHARS: Final = 600

# Logs in at the SMTP server, and asks whether it takes mail from an address. Raises SourceError.
SendingCheck = Callable[[str, AccountServers, AccountLogin], Awaitable[None]]


class NoSuchOtherAccount(PennCloudError):
    def __init__(self) -> None:
        super().__init__(tr("this account is not connected"))


def _check_username(text: str) -> str:
    if not text.strip().isprintable():
        raise BadAccount(tr("the username contains invisible characters"))
    return text.strip()


class TypedAccount(AccountSettings, frozen=True, kw_only=True):
    """An account as a user has entered it. `login` is no declared field, so no page or response gets it."""

    imap_server: Annotated[
        str, Text(tr("Incoming server (IMAP)"), _MAX_TEXT_CHARS, help="`HOST` or `HOST:PORT`")
    ]
    smtp_server: Annotated[
        str, Text(tr("Outgoing server (SMTP)"), _MAX_TEXT_CHARS, help="`HOST` or `HOST:PORT`")
    ]
    username: Annotated[
        str, Field(tr("Username"), help="by default, the address", clean=_check_username)
    ] = ""
    login: AccountLogin


ACCOUNT_FIELDS: Final = Fields(TypedAccount, BadAccount)


class AccountStatus(AccountSettings, frozen=True, kw_only=True):
    """An account at another provider. `last_check` is the Unix time of the last successful check.

    The state is `failing` while the cloud keeps trying, and `needs_login` when it has stopped.
    """

    id: str
    username: str
    imap_server: str
    smtp_server: str
    uses_oauth: bool
    state: Literal["connected", "paused", "failing", "needs_login"]
    last_check: float
    problem: str


def status_of(account: OtherAccount) -> AccountStatus:
    status = AccountStatus(
        **account.settings,
        id=account.id,
        username=account.servers.username,
        imap_server=str(account.servers.imap),
        smtp_server=str(account.servers.smtp),
        uses_oauth=account.login is not None and account.login.is_oauth,
        state="failing" if account.problem else "connected",
        last_check=account.checked,
        problem=account.problem_text,
    )
    if account.is_refused:
        return replace(status, state="needs_login")
    return replace(status, state="paused") if account.is_paused else status


@frozen
class OtherAccounts:
    """One user's other accounts. The methods raise BadAccount, NoSuchOtherAccount and Unavailable.

    Those that contact a server also raise TooManyAttempts.
    """

    _common: Common
    _store: AccountStore
    _connections: Connections
    _user: str
    _requester: Requester
    _check_sending: SendingCheck

    async def all(self) -> list[AccountStatus]:
        return [status_of(each) for each in await self._store.all(self._user)]

    async def get(self, id_: str) -> AccountStatus:
        return status_of(await self._get(id_))

    async def find_servers(self, address: str) -> FoundServers:
        """Return the likely servers of an address. Only name servers are contacted."""
        domain = ascii_domain(self.checked_address(address).domain)
        common = self._common
        dns = common.outside.dns or DnsClient(configured_resolver(common.environment.reactor))
        return await find_servers(dns, domain)

    def checked_address(self, typed: str) -> Address:
        """Parse an address, which may be pasted with a name, and which must not be one of this cloud."""
        named = parse_address_list(typed[:_MAX_TEXT_CHARS], 2)
        try:
            address = parse_address(named[0].address if len(named) == 1 else "")
            ascii_domain(address.domain)
        except BadAddress as error:
            raise BadAccount(tr("enter one email address, like ada@example.com")) from error
        if self._common.feature(MailFeature).addresses.is_local(address):
            raise BadAccount(tr("{address} is an address of this cloud", address=str(address)))
        return address

    async def consent(
        self, tenant: str, client_id: str, user_code: str = ""
    ) -> MicrosoftUser | PendingConsent:
        """Start or poll Microsoft's device flow: return the code to enter, or the completed login."""
        from penncloud.services.mail.imports.oauth import poll_consent, request_consent

        if not (tenant.strip() and client_id.strip()) or len(tenant + client_id) > _MAX_TEXT_CHARS:
            raise BadAccount(tr("enter the application ID and the directory ID"))
        await self._begin_attempt()
        row, cell = KEYS_ROW.open(self._common.table), CONSENTS[self._user]
        network = self._common.environment, self._connections.guard
        old = await row.get(cell)
        try:
            if old and (old.tenant, old.client_id, old.user_code) == (tenant, client_id, user_code):
                if login := await ask_microsoft(*network, poll_consent, old):
                    await row.delete(cell)
                return login or old
            pending = await ask_microsoft(*network, request_consent, tenant, client_id, True)
        except SourceError as error:
            raise BadAccount(message_of(error)) from error
        await row.put(cell, pending)
        return pending

    async def connect(self, typed: TypedAccount) -> AccountStatus:
        """Check an account at both servers and store it. This also fixes one with the same address.

        Only the login that comes with the servers is used, so a stored one never reaches another host.
        """
        address = str(self.checked_address(typed.address))
        servers, id_ = _checked_servers(typed, address), account_id(address)
        await self._require_room(id_)
        await self._begin_attempt()
        position = await self._try(address, servers, typed.login)
        label = await self._label(address)
        await self._store.schedule_check(self._user, id_, MARGIN_S)  # in case this process dies
        login = await self._store.credentials.seal(servers, typed.login)
        entered = typed.settings | {
            "address": address,
            "servers": servers,
            "login": login,
            "label": label,
        }
        new = OtherAccount(**entered, position=position, checked=position.new_since)
        replaced: OtherAccount | None = None

        def connected(old: OtherAccount | None) -> OtherAccount:
            nonlocal replaced
            replaced = old
            if old is None:
                return new
            # Another mailbox can have the same UIDVALIDITY by chance, so it counts as renumbered.
            is_same = (old.servers.imap, old.servers.username) == (servers.imap, servers.username)
            kept = old.position if is_same else replace(old.position, validity=0)
            return replace(without_problem(old), **entered, position=kept)

        row = ACCOUNT_ROWS.open(self._common.table, self._user)
        stored = await row.update(ACCOUNTS[id_], connected) or new
        if replaced is not None:
            await self._end_login(replaced)
        try:
            # A revocation or another request may have run while the servers were checked.
            await account_for(self._common.table, self._user, self._requester)
            if replaced is None:
                await self._require_room(id_)
        except PennCloudError:
            await self._store.remove(self._user, stored)
            raise
        await self._store.schedule_check(self._user, id_)
        await self._record("connect other account", stored)
        return status_of(stored)

    async def test(self, id_: str) -> AccountStatus:
        """Log in at both servers with the stored login. If that works, a stopped account continues."""
        account = await self._get(id_)
        await self._begin_attempt()
        try:
            login = await self._store.credentials.open(account)
        except SourceError as error:
            raise BadAccount(message_of(error)) from error
        await self._try(account.address, account.servers, login)
        return await self._change(account, without_problem)

    async def pause(self, id_: str, *, is_paused: bool) -> AccountStatus:
        """Stop fetching, or continue with the mail that has arrived meanwhile. Sending is not affected."""
        account = await self._get(id_)
        self._disconnect(account)
        return await self._change(account, lambda old: replace(old, is_paused=is_paused))

    async def remove(self, id_: str) -> None:
        """Delete an account with its login. The mail that has been fetched stays."""
        account = await self._get(id_)
        await self._store.remove(self._user, account)
        self._disconnect(account)
        await self._record("remove other account", account)

    async def _get(self, id_: str) -> OtherAccount:
        for account in await self._store.all(self._user):
            if account.id == id_:
                return account
        raise NoSuchOtherAccount

    async def _change(
        self, account: OtherAccount, change: Callable[[OtherAccount], OtherAccount]
    ) -> AccountStatus:
        # The first request is for the case that this process dies before the second one.
        await self._store.schedule_check(self._user, account.id, MARGIN_S)
        await self._store.change(self._user, account, change)
        await self._store.schedule_check(self._user, account.id)
        return await self.get(account.id)

    async def _require_room(self, id_: str) -> None:
        if sum(each.id != id_ for each in await self._store.all(self._user)) >= MAX_ACCOUNTS:
            raise BadAccount(tr("you can connect up to {limit} accounts", limit=MAX_ACCOUNTS))

    async def _begin_attempt(self) -> None:
        await account_for(self._common.table, self._user, self._requester)
        await self._common.throttle.take(ATTEMPTS, self._user)

    async def _try(
        self, address: str, servers: AccountServers, login: AccountLogin
    ) -> FetchPosition:
        """Log in at both servers, and return the present end of the inbox."""
        environment = self._common.environment
        now = environment.now()
        try:
            with closing(self._connections.new(servers, login)) as client:
                opening = client.run_in_thread(client.inbox)
                inbox = await with_timeout(environment, opening, servers.imap.host, RESPONSE_S)
            await self._check_sending(address, servers, login)
        except SourceError as error:
            raise BadAccount(message_of(error)) from error
        return FetchPosition(inbox.validity, inbox.last_uid, now)

    async def _label(self, address: str) -> str:
        """Return the keyword of an account's label, which the user may have renamed. Create it if needed."""
        mailbox = self._common.feature(MailFeature).mailbox(self._user)
        old = await self._store.get(self._user, account_id(address))
        if old and any(each.keyword == old.label for each in await mailbox.labels()):
            return old.label
        try:
            return (await mailbox.label_list.create(address[:MAX_LABEL_CHARS])).keyword
        except BadLabel as error:
            raise BadAccount(message_of(error)) from error

    async def _end_login(self, account: OtherAccount) -> None:
        await self._store.credentials.delete(account.login)
        self._disconnect(account)

    def _disconnect(self, account: OtherAccount) -> None:
        if account.login is not None:
            self._connections.close(account.login.key_id)

    async def _record(self, action: str, account: OtherAccount) -> None:
        target = f"{account.address} at {account.servers.imap}"
        await self._common.audit.record(self._user, action, target)


def _checked_servers(typed: TypedAccount, address: str) -> AccountServers:
    username = typed.username or address
    password = typed.login.password if isinstance(typed.login, Password) else None
    if password == "":
        raise BadAccount(tr("enter the password of the account"))
    if max(len(username), len(password or "")) > _MAX_TEXT_CHARS:
        raise BadAccount(tr("the address or the credentials are too long"))
    return AccountServers(
        username,
        typed_server(typed.imap_server, IMAP_PORT),
        typed_server(typed.smtp_server, SUBMISSION_PORT),
    )
