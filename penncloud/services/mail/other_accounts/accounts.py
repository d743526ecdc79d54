"""The use cases of other accounts, for pages and the API."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from contextlib import closing
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.dns.lookups import DnsClient, configured_resolver
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import message_of, tr
from penncloud.services.base.jobs.queue import MARGIN_S
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.migrations import UpgradePending
from penncloud.services.base.throttle import Limit
from penncloud.services.common import Common
from penncloud.services.formats.addresses import (
    Address,
    BadAddress,
    ascii_domain,
    comparable,
    parse_address,
    parse_address_list,
)
from penncloud.services.formats.sources import SourceError
from penncloud.services.identity.logins.requesters import Requester, account_for
from penncloud.services.mail.feature import MailFeature
from penncloud.services.mail.imports.blocking_network import call_blocking
from penncloud.services.mail.imports.logins import MicrosoftUser, PendingConsent
from penncloud.services.mail.imports.oauth import poll_consent, request_consent
from penncloud.services.mail.mailbox.labels import MAX_LABEL_CHARS, BadLabel
from penncloud.services.mail.other_accounts.connections import (
    RESPONSE_S,
    Connections,
    with_timeout,
)
from penncloud.services.mail.other_accounts.credentials import AccountLogin
from penncloud.services.mail.other_accounts.fields import (
    MAX_TEXT_CHARS,
    AccountStatus,
    TypedAccount,
    checked_servers,
    status_of,
)
from penncloud.services.mail.other_accounts.rows import (
    ACCOUNT_ROWS,
    ACCOUNTS,
    CONSENTS,
    KEYS_ROW,
    AccountServers,
    FetchPosition,
    OtherAccount,
    account_id,
)
from penncloud.services.mail.other_accounts.sending import (
    AccountSending,
    SendingOff,
    problem_of,
    smtp_servers,
)
from penncloud.services.mail.other_accounts.servers import (
    BadAccount,
    FoundServers,
    find_servers,
)
from penncloud.services.mail.other_accounts.store import AccountStore, without_problem

MAX_ACCOUNTS: Final = 5
MAX_ALIASES: Final = 10
# Each makes the cloud log in somewhere, so this keeps users from guessing passwords through it.
ATTEMPTS: Final = Limit("other-account-attempts", 20, 3600.0)

# Logs in at the SMTP server, and asks whether it takes mail from an address. Raises SourceError.
SendingCheck = Callable[[str, AccountServers, AccountLogin], Awaitable[None]]


class NoSuchOtherAccount(PennCloudError):
    def __init__(self) -> None:
        super().__init__(tr("this account is not connected"))


class CannotSend(BadAccount):
    """The check at the SMTP server has failed with `error`."""

    def __init__(self, error: SourceError) -> None:
        super().__init__(message_of(error))
        self.error = error


@frozen
class OtherAccounts:
    """One user's other accounts. The methods raise BadAccount, NoSuchOtherAccount and Unavailable.

    Those that contact a server also raise TooManyAttempts and UpgradePending.
    """

    _common: Common
    _store: AccountStore
    _sending: AccountSending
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
        named = parse_address_list(typed[:MAX_TEXT_CHARS], 2)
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
        if not (tenant.strip() and client_id.strip()) or len(tenant + client_id) > MAX_TEXT_CHARS:
            raise BadAccount(tr("enter the application ID and the directory ID"))
        await self._begin_attempt()
        row, cell = KEYS_ROW.open(self._common.table), CONSENTS[self._user]
        reactor, guard = self._common.environment.reactor, self._connections.guard
        old = await row.get(cell)
        try:
            if old and (old.tenant, old.client_id, old.user_code) == (tenant, client_id, user_code):
                if login := await call_blocking(reactor, guard, poll_consent, old):
                    await row.delete(cell)
                return login or old
            pending = await call_blocking(reactor, guard, request_consent, tenant, client_id, True)
        except SourceError as error:
            raise BadAccount(message_of(error)) from error
        await row.put(cell, pending)
        return pending

    async def connect(self, typed: TypedAccount) -> AccountStatus:
        """Check an account at both servers and store it. This also fixes one with the same address.

        Only the login that comes with the servers is used, so a stored one never reaches another host.
        If the provider has turned sending off, the account only receives mail.
        """
        address = str(self.checked_address(typed.address))
        servers, id_ = checked_servers(typed, address), account_id(address)
        await self._require_room(id_)
        smtp_username = await self._smtp_username(typed, servers, id_)
        if typed.receive_only or smtp_username:
            await self._require_finalized()
        await self._begin_attempt()
        for_smtp = smtp_servers(servers, smtp_username)
        outgoing = None if typed.receive_only else (for_smtp, typed.smtp_login or typed.login)
        refusal: SourceError | None = None
        try:
            position = await self._try(address, servers, typed.login, outgoing)
        except CannotSend as failure:
            if not isinstance(failure.error, SendingOff):
                raise
            await self._require_finalized(failure)
            position, refusal = await self._try(address, servers, typed.login, None), failure.error
        label = await self._label(address)
        await self._store.schedule_check(self._user, id_, MARGIN_S)  # in case this process dies
        login = await self._store.credentials.seal(servers, typed.login)
        smtp_login = None
        if smtp_username and typed.smtp_login:
            seal_with = self._store.credentials.seal_with
            smtp_login = await seal_with(login.key_id, for_smtp, typed.smtp_login)
        entered = typed.settings | {
            "smtp_username": smtp_username,
            "smtp_login": smtp_login,
            "sending": refusal and problem_of(refusal, login.key_id, position.new_since),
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
        await self._refund_attempt()
        if replaced is not None:
            await self._send_waiting(replaced)
        return status_of(stored)

    async def test(self, id_: str) -> AccountStatus:
        """Try the stored logins. Fetching and sending each continue if their server agrees."""
        account = await self._get(id_)
        await self._begin_attempt()
        try:
            login = await self._store.credentials.open(account)
            outgoing = None if account.receive_only else await self._sending.login(account)
        except SourceError as error:
            raise BadAccount(message_of(error)) from error
        try:
            await self._try(account.address, account.servers, login, outgoing)
        except CannotSend as failure:
            await self._sending.note_failure(self._user, account, failure.error)
            await self._change(account, without_problem)
            if not isinstance(failure.error, SendingOff):
                raise
        else:
            await self._change(account, lambda old: replace(without_problem(old), sending=None))
        await self._refund_attempt()
        await self._send_waiting(account)
        return await self.get(id_)

    async def set_aliases(self, id_: str, typed: Sequence[str]) -> AccountStatus:
        """Replace an account's aliases, after checking each new one at its SMTP server."""
        account = await self._get(id_)
        aliases = self._checked_aliases(account, typed)
        known = set(map(comparable, account.aliases))
        if added := [each for each in aliases if comparable(each) not in known]:
            await self._require_finalized()
            await self._begin_attempt()
            await self._try_aliases(account, added)
            await self._refund_attempt()
        await self._store.change(self._user, account, lambda old: replace(old, aliases=aliases))
        await self._record("change aliases of other account", account)
        return await self.get(id_)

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
        await self._send_waiting(account)  # The queue returns it.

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

    async def _send_waiting(self, account: OtherAccount) -> None:
        if account.sending is not None:
            await self._sending.retry(account.sending.waiting)

    async def _smtp_username(self, typed: TypedAccount, servers: AccountServers, id_: str) -> str:
        """Return the username for SMTP, or "" if that has no login of its own."""
        if typed.receive_only:
            return ""
        if typed.smtp_login is not None:
            return typed.smtp_username or servers.username
        old = await self._store.get(self._user, id_)
        # That server may be another provider's, which must not get the password for IMAP by an oversight.
        if old and old.smtp_login and typed.smtp_username:
            raise BadAccount(
                tr("enter the password for sending, or empty the username for sending")
            )
        return typed.smtp_username

    def _checked_aliases(self, account: OtherAccount, typed: Sequence[str]) -> tuple[str, ...]:
        aliases: dict[str, str] = {}
        for each in filter(str.strip, typed):
            alias = str(self.checked_address(each))
            if comparable(alias) != comparable(account.address):
                aliases.setdefault(comparable(alias), alias)
            if len(aliases) > MAX_ALIASES:
                raise BadAccount(tr("an account can have up to {limit} aliases", limit=MAX_ALIASES))
        return tuple(aliases.values())

    async def _try_aliases(self, account: OtherAccount, aliases: Sequence[str]) -> None:
        if account.is_sending_off:
            return
        if account.sending_refusal:
            raise BadAccount(account.sending_refusal)
        try:
            outgoing = await self._sending.login(account)
            for each in aliases:
                await self._check_sending(each, *outgoing)
        except SourceError as error:
            raise BadAccount(message_of(error)) from error

    async def _require_finalized(self, cause: CannotSend | None = None) -> None:
        """Refuse the settings that the previous release ignores. It would send with the login for IMAP."""
        try:
            await self._common.migrations.require_finalized(NEW_FORMATS)
        except UpgradePending as error:
            if cause is None:
                raise
            text = tr(
                "{cause}. You can connect it for receiving when the cloud's upgrade is finalized",
                cause=message_of(cause),
            )
            raise BadAccount(text) from error

    async def _require_room(self, id_: str) -> None:
        if sum(each.id != id_ for each in await self._store.all(self._user)) >= MAX_ACCOUNTS:
            raise BadAccount(tr("you can connect up to {limit} accounts", limit=MAX_ACCOUNTS))

    async def _begin_attempt(self) -> None:
        await account_for(self._common.table, self._user, self._requester)
        await self._common.throttle.take(ATTEMPTS, self._user)

    async def _refund_attempt(self) -> None:
        """Stop counting an attempt whose login has succeeded, and so was no guess."""
        await self._common.throttle.refund(ATTEMPTS, self._user)

    async def _try(
        self,
        address: str,
        servers: AccountServers,
        login: AccountLogin,
        outgoing: tuple[AccountServers, AccountLogin] | None,
    ) -> FetchPosition:
        """Log in for IMAP, then with `outgoing` for SMTP, and return the present end of the inbox."""
        environment = self._common.environment
        now = environment.now()
        try:
            with closing(self._connections.new(servers, login)) as client:
                opening = client.run_in_thread(client.inbox)
                inbox = await with_timeout(environment, opening, servers.imap.host, RESPONSE_S)
        except SourceError as error:
            raise BadAccount(message_of(error)) from error
        try:
            if outgoing is not None:
                await self._check_sending(address, *outgoing)
        except SourceError as error:
            raise CannotSend(error) from error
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
