"""Authenticates logins for all protocols and login methods (`ways`), and limits password guessing.

Failed attempts are counted for the whole cluster:

- by account and by client address, against attackers with many addresses and against attackers who try many
  accounts;
- from known browsers, in which the account has logged in before, by device instead. So attackers cannot lock
  users out (OWASP, "Slow Down Online Guessing Attacks with Device Cookies").

A browser stores a token: the device id and, for each account that has logged in there, a MAC of id and
account. Apps cannot store one, so `known_clients` also lists networks. An attacker can be in such a network,
so it gets no attempts in addition: when the counters are full, it *borrows* a few from the next window.
Successful logins change no counter.

A known device still needs the second factor; a trusted device (see `two_factor`) does not.

Verification codes have only six digits, so wrong ones have a lower limit. Only clients that know the password
can try codes.

A new password ends a lockout: for one window, a *fresh* counter of the failures since then overrules the full
ones. These are not deleted, because others share them. Only an administrator gives codes a fresh counter;
otherwise whoever can read the recovery mails could go on guessing. `end_lockout` needs no new password.
"""

from __future__ import annotations

import hashlib
import hmac
import math
import re
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from functools import cached_property, partial
from typing import Any, Final, TypeVar, cast
from weakref import WeakValueDictionary

from attrs import evolve, field, frozen
from twisted.internet.defer import DeferredLock
from twisted.internet.defer import TimeoutError as DeferredTimeout

from penncloud.platform.addresses import is_loopback
from penncloud.platform.cache import ENTRY_BYTES
from penncloud.platform.connections.connection_table import client_key
from penncloud.platform.environment import Environment
from penncloud.platform.shared_cache import frontend_cache
from penncloud.services.base.concurrency import KeyedLock, exclude_other_workers
from penncloud.services.base.fair_queue import FairQueue
from penncloud.services.base.random_codes import is_random_code
from penncloud.services.base.signed_tokens import SignedTokens
from penncloud.services.base.throttle import Limit, Throttle, TooManyAttempts
from penncloud.services.formats import base64url
from penncloud.services.identity.accounts import (
    Account,
    Accounts,
    find_unrevoked,
    is_valid_name,
    revocation_id,
)
from penncloud.services.identity.credentials import PASSWORD_SET, PASSWORD_SET_BY_ADMINISTRATOR
from penncloud.services.identity.logins.app_passwords import AppPasswords, Verified
from penncloud.services.identity.logins.known_clients import RENEWAL_S, KnownClients, Recognition
from penncloud.services.identity.logins.login_log import LoginLog
from penncloud.services.identity.logins.login_watches import LoginWatches
from penncloud.services.identity.logins.published_passwords import refusal
from penncloud.services.identity.logins.two_factor import TwoFactor
from penncloud.services.identity.logins.typed_passwords import TypedPassword, TypedPasswords
from penncloud.services.identity.logins.ways import (
    Checker,
    Client,
    Credentials,
    LoginMethod,
    LoginRefused,
    Proof,
)
from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.table import Table, Unavailable

_WINDOW_S: Final = 900.0
_BY_DEVICE: Final = Limit("device", 10, _WINDOW_S)
_BY_ACCOUNT: Final = Limit("account", 10, _WINDOW_S)
# All computers of an office or a school may share one address.
_BY_ADDRESS: Final = Limit("address", 200, _WINDOW_S)
# After so many failures, the attempts of an address wait for each other. Until then, each process can have
# 32 in progress (see `Passwords`), which five processes can add without exceeding the limit.
_PARALLEL_FAILURES: Final = 40
# What known networks can borrow. It is less than a window has, so the debt is paid off.
_ACCOUNT_LOANS: Final = Limit("account-loan", 5, _WINDOW_S)
_ADDRESS_LOANS: Final = Limit("address-loan", 100, _WINDOW_S)
# Three of a million codes are valid at a time. So guessing for a year succeeds with a probability of 2 %.
_CODES: Final = Limit("code", 20, 86400.0)
# Mails for forgotten passwords.
_RECOVERIES: Final = Limit("recovery", 5, 86400.0)
_SIGN_UPS: Final = Limit("sign-up", 200, _WINDOW_S)
# Attempts for the same account wait for each other in each process, and in all workers of a frontend.
_MAX_WAITING: Final = 64
_MAX_WAIT_S: Final = 10.0
# Logins of programs that need a hash. Fewer run at a time than `Passwords` lets one client have waiting.
_CONCURRENT_LOGINS: Final = 16
MAX_WAITING_LOGINS: Final = 2048
MAX_WAITING_LOGINS_PER_CLIENT: Final = 1024
# Proofs in one device token. An account with two-factor authentication has two. An extra proof replaces the
# oldest.
_MAX_PROOFS: Final = 8
_CHECKED_BYTES: Final = 10_000 * ENTRY_BYTES
_PART: Final = "[A-Za-z0-9_-]{22}"
_TOKEN: Final = re.compile(rf"{_PART}(?:\.{_PART}){{1,{_MAX_PROOFS}}}")

_T = TypeVar("_T")
_P = TypeVar("_P", bound=Proof)
_Counter = tuple[Limit, str]


@frozen
class _Credit:
    """The counters that let a known network try a password although the usual rate limits are reached."""

    own: (
        _Counter  # all failures of the network, so that it can borrow only what others have used up
    )
    account_loans: _Counter
    address_loans: _Counter


@frozen
class _Accepted:
    """A cached acceptance of the password that a client has logged in with."""

    mac: bytes
    at: float  # Unix seconds
    valid_s: float


@frozen
class _Rejected:
    """A cached rejection of a wrong password that a client has sent."""

    at: float  # Unix seconds
    valid_s: float


@frozen
class ConnectionLogin:
    """The login of a client connection, with `account` and `revoked` as they were at login time."""

    account: Account = field(repr=False)
    app_password: str = field(repr=False)  # "" for the password of the account
    revoked: bytes

    @property
    def name(self) -> str:
        return self.account.name


class Authenticator:
    """Checks credentials and verification codes, and limits the number of failed attempts, for all protocols.

    `offered` returns the ways of the features. Every method raises Unavailable when the store does not
    answer in time.
    """

    def __init__(
        self,
        table: Table,
        environment: Environment,
        accounts: Accounts,
        offered: Callable[[], Iterable[LoginMethod]] = tuple,
        *,
        is_private: bool = True,
    ) -> None:
        self.is_private = is_private  # whether the cloud is, see `exposure`
        self._offered = offered
        self._releases: deque[DeferredLock] = deque()
        self.login_watches = LoginWatches(table)
        self._table = table
        self._environment = environment
        self._clock = environment.reactor
        self._now = environment.now
        self._entropy = environment.entropy
        self._accounts = accounts
        self._throttle = Throttle(table, environment.now)
        self._locks: WeakValueDictionary[_Counter, DeferredLock] = WeakValueDictionary()
        self.tokens = SignedTokens(table, environment)
        self.logins = LoginLog(table, environment)
        self.app_passwords = AppPasswords(table, environment)
        self.two_factor = TwoFactor(table, environment, accounts)
        self._passwords = TypedPasswords(accounts, self.two_factor, offered)
        self._known = KnownClients(table, environment)
        # What programs have sent for a version of an account: by name and network, and by name and MAC.
        # Workers share them. Otherwise an old password would fail once in each, and lock the account.
        memory = environment.shared_memory
        self._accepted = frontend_cache(memory, "checked_passwords", _Accepted, _CHECKED_BYTES)
        self._rejected = frontend_cache(memory, "wrong_passwords", _Rejected, _CHECKED_BYTES)
        self._checked_key = environment.entropy(32) if memory is None else memory.key
        self._same_password = KeyedLock(environment.reactor)
        self._turns = FairQueue(
            _CONCURRENT_LOGINS, MAX_WAITING_LOGINS, MAX_WAITING_LOGINS_PER_CLIENT
        )

    @cached_property
    def ways(self) -> Sequence[LoginMethod]:
        """All login methods. Do not use this before all features are built."""
        return (self._passwords, self.app_passwords, *self._offered())

    @cached_property
    def _checkers(self) -> dict[type[Credentials[Any]], Checker[Any]]:
        return {each.credentials: each for each in self.ways if isinstance(each, Checker)}

    async def check(
        self, credentials: Credentials[_P], address: str, device: str = ""
    ) -> _P | None:
        """Check credentials. Return a `Proof` if they are valid for an enabled account, else None.

        A browser also gets a proof for a lapsed account, so that it can be told why no session starts. The
        other arguments are those of `log_in`. Raises the errors of `log_in`, and LoginRefused.
        """
        way, name = self._checkers[type(credentials)], credentials.user
        try:
            if way.is_guessable:
                proof = await self._ask_within_limits(way, credentials, address, device)
            else:
                proof = await self._ask(way, credentials, Client(address))
        except LoginRefused:
            self.logins.failed(name or "", address, way.logged_as)
            raise
        if proof is None and name is not None:
            self.logins.failed(name, address, way.logged_as)
        if proof is not None and way.is_for_programs:
            await self.logins.program_logged_in(proof.account.name, address, way.logged_as)
        return cast("_P | None", proof)

    async def _ask(
        self, way: Checker[Any], credentials: Credentials[Any], client: Client
    ) -> Proof | None:
        proof = await way.check(credentials, client)
        if proof is None or proof.account.disabled:
            return None
        if self._is_unprotected(proof.account, client.address):
            error = refusal(proof.account.name, client.address)
            if way.is_for_programs:
                return None
            raise error
        if way.is_for_programs and proof.account.has_lapsed(self._now()):
            return None
        if way.survives_revocation or way.notices_revocation:
            return proof
        return proof if await find_unrevoked(self._table, proof.account.name) else None

    def _is_unprotected(self, account: Account, address: str) -> bool:
        """Return whether an account has a published password, and the client may be a stranger."""
        return account.default_password and not (self.is_private and is_loopback(address))

    async def log_in(
        self, name: str, password: str, address: str, device: str = ""
    ) -> Account | None:
        """Return the account if it is enabled and this is its password, else None.

        If `Account.two_factor` is true, the client must prove a second factor too. A published password is
        accepted only from the machine of a private cloud.

        `address` is the client's network address, `device` its token from `device_token` or "".
        Raises TooManyAttempts, and QueueFull when the client has too many logins in progress.
        """
        try:
            proof = await self.check(TypedPassword(name, password), address, device)
        except LoginRefused:
            return None
        return proof.account if proof else None

    async def account_name(self, typed: str) -> str:
        """Resolve a typed login name, which may be an LDAP username, to the account's name."""
        if await self._accounts.exists(typed):
            return typed
        return await self._passwords.account_name(typed) or typed

    async def _ask_within_limits(
        self, way: Checker[Any], credentials: Credentials[Any], address: str, device: str
    ) -> Proof | None:
        name = credentials.user or ""
        known = await self._known.recognize(name, address, device.partition(".")[0])
        credit = None
        if await self._is_known_browser(device, name, known):
            client = name
            counters = [(_BY_DEVICE, f"{device.partition('.')[0]} {name}")]
        else:
            client = client_key(address)
            counters = [(_BY_ACCOUNT, name), (_BY_ADDRESS, client)]
            if known.network:
                credit = _Credit(
                    own=(_BY_DEVICE, known.network),
                    account_loans=(_ACCOUNT_LOANS, known.account),
                    address_loans=(_ADDRESS_LOANS, client),
                )
        attempt = partial(self._ask, way, credentials, Client(address, client))
        return await self._limit_failures(counters, attempt, name, credit)

    async def verify_code(self, name: str, code: str, address: str, device: str = "") -> bool:
        """Return whether this is a valid verification or recovery code. It is not accepted again.

        The arguments are those of `log_in`, which must have succeeded before. Raises TooManyAttempts.
        """
        if is_random_code(code):
            # Recovery codes cannot be guessed. So they work even after too many wrong verification codes.
            counters = [(_BY_ADDRESS, client_key(address))]
        elif await self._has_proof(device, _with_code(name)):
            counters = [(_CODES, f"{device.partition('.')[0]} {name}")]
        else:
            counters = [(_CODES, name)]
        is_right = await self._limit_failures(
            counters, lambda: self.two_factor.use_code(name, code), name
        )
        if not is_right:
            self.logins.failed(name, address, "verification code")
        return is_right

    async def count_recovery(self, name: str, address: str) -> None:
        """Count a password reset request against the rate limit. Raises TooManyAttempts."""

        async def attempt() -> bool:
            return False  # Every request counts.

        counters = [(_RECOVERIES, name), (_BY_ADDRESS, client_key(address))]
        await self._limit_failures(counters, attempt)

    async def refund_recovery(self, name: str, address: str) -> None:
        """Stop counting a password reset request, because its link has been used."""
        await self._throttle.refund(_RECOVERIES, name)
        await self._throttle.refund(_BY_ADDRESS, client_key(address))

    async def end_lockout(self, name: str) -> None:
        """Give an account's passwords and codes fresh counters, as an administrator's new password does."""
        await USER_ROWS.open(self._table, name).put(PASSWORD_SET_BY_ADMINISTRATOR, self._now())

    async def forget_failures(self, name: str) -> None:
        """Delete a deleted account's failed-login counters. Its devices' counters just expire."""
        for limit in (_BY_ACCOUNT, _CODES, _RECOVERIES):
            await self._throttle.forget(limit, name)

    async def _limit_failures(
        self,
        counters: Sequence[_Counter],
        attempt: Callable[[], Awaitable[_T]],
        name: str | None = None,
        credit: _Credit | None = None,
    ) -> _T:
        """Run `attempt` under the rate limit, and count a false result or LoginRefused as a failure.

        Raises TooManyAttempts.

        `name` is the account whose new password ends a lockout.
        """
        # Without the lock, parallel attempts would all pass the check before the first failure is counted.
        # Known networks have their own, because strangers can fill the queue of the other.
        async with AsyncExitStack() as locks:
            await locks.enter_async_context(
                self._alone(credit.account_loans if credit else counters[0])
            )
            loans, is_tight = await self._admit(counters, name, credit)
            address = next((each for each in counters[1:] if each[0] == _BY_ADDRESS), None)
            if is_tight and address:
                await locks.enter_async_context(self._alone(address))
                loans, _ = await self._admit(counters, name, credit)
            try:
                result = await attempt()
            except LoginRefused:
                await self._count_failure(counters, name, credit, loans)
                raise
            if not result:
                await self._count_failure(counters, name, credit, loans)
            return result

    @asynccontextmanager
    async def _alone(self, counter: _Counter) -> AsyncIterator[None]:
        """Wait for the earlier attempts under a counter, in all workers. Raises TooManyAttempts."""
        lock = self._locks.setdefault(counter, DeferredLock())
        if len(lock.waiting) >= _MAX_WAITING:
            raise TooManyAttempts(1.0)
        try:
            await lock.acquire().addTimeout(_MAX_WAIT_S, self._clock)
        except DeferredTimeout as error:
            raise Unavailable("earlier logins are still in progress") from error
        try:
            limit, key = counter
            async with exclude_other_workers(self._environment, "attempts", limit.name, key):
                yield
        finally:
            self._release(lock)

    def _release(self, lock: DeferredLock) -> None:
        """Release a lock without recursion. A release runs the next attempt, which may end at once."""
        self._releases.append(lock)
        if len(self._releases) == 1:
            while self._releases:
                self._releases[0].release()
                self._releases.popleft()

    async def _count_failure(
        self,
        counters: Sequence[_Counter],
        name: str | None,
        credit: _Credit | None,
        loans: Sequence[_Counter],
    ) -> None:
        count = self._throttle.borrow if loans else self._throttle.add
        for counter in counters:
            await count(*counter)
        if fresh := await self._fresh_counter(name, *counters[0]):
            await self._throttle.add(*fresh)
        if credit:
            for counter in (credit.own, *loans):
                await self._throttle.add(*counter)

    async def _admit(
        self, counters: Sequence[_Counter], name: str | None, credit: _Credit | None
    ) -> tuple[Sequence[_Counter], bool]:
        """Raise TooManyAttempts unless a login attempt is allowed.

        Return the loan counters if it is allowed only by borrowing from `credit`, and whether simultaneous
        attempts could exceed the limit of its address.
        """
        try:
            failures = await self._check_counters(counters, name)
        except TooManyAttempts:
            if credit is None:
                raise
            loans = credit.account_loans, credit.address_loans
            for counter in (credit.own, *loans):
                await self._throttle.check(*counter)
            return loans, True
        return (), failures >= _PARALLEL_FAILURES

    async def _check_counters(self, counters: Sequence[_Counter], name: str | None) -> int:
        """Return the highest count of failures, or 0 if a fresh counter applies. Raises TooManyAttempts."""
        try:
            return max([await self._throttle.check(*counter) for counter in counters])
        except TooManyAttempts:
            if (fresh := await self._fresh_counter(name, *counters[0])) is None:
                raise
            await self._throttle.check(*fresh)
            return 0

    async def _fresh_counter(self, name: str | None, limit: Limit, key: str) -> _Counter | None:
        """Return the counter of the failures since a recent new password or unlock, if there was one."""
        if name is None or not is_valid_name(name):
            return None
        columns = [PASSWORD_SET_BY_ADMINISTRATOR]
        if limit != _CODES:
            columns.append(PASSWORD_SET)
        times = await USER_ROWS.open(self._table, name).read_many(columns)
        changed = max(times, key=lambda each: each.version)
        if changed.value is None or abs(self._now() - changed.value) >= limit.window_s:
            return None
        return evolve(limit, name=f"fresh-{limit.name}"), f"{key} {name} {changed.version}"

    async def log_in_program(
        self, name: str, password: str, address: str
    ) -> ConnectionLogin | None:
        """Log in a client that sends its password with each request or connection, such as a mail client.

        It can use an app password, or the account password if two-factor authentication is off. One read
        checks both. The result can have a different name (see `account_name`). Raises TooManyAttempts,
        QueueFull.
        """
        verified = await self.app_passwords.verify(name, password, address)
        if verified.account is None and (meant := await self._passwords.account_name(name)):
            name = meant
            verified = await self.app_passwords.verify(name, password, address)
        if not self._needs_hash(verified, password, address):
            return await self._complete_login(verified, name, password, address)

        async def in_turn() -> ConnectionLogin | None:
            # The account may have changed meanwhile.
            verified = await self.app_passwords.verify(name, password, address)
            return await self._complete_login(verified, name, password, address)

        # After a restart, all programs log in at once, and a refusal makes them ask for the password. They
        # wait before failed attempts are checked, so that waiting does not allow more guesses.
        return await self._turns.run(client_key(address), name, in_turn)

    def _needs_hash(self, verified: Verified, password: str, address: str) -> bool:
        account = verified.account
        if account is None:
            return True
        if verified.is_app_password or account.two_factor:
            return False
        return self._recall(account, password, address) is None

    def _recall(self, account: Account, password: str, address: str) -> bool | None:
        """Return the cached result of a password check, or None if a rate-limited check is needed.

        A cached result bypasses the rate limits. So a correct password is cached only for the network that
        sent it, and only until that network sends a different password. Otherwise guessing could continue
        during a lockout.
        """
        mac, network = self._mac(password), (account.name, client_key(address))
        rejected = self._rejected.get((account.name, mac), account.version)
        if rejected and abs(self._now() - rejected.at) < rejected.valid_s:
            return False
        accepted = self._accepted.get(network, account.version)
        if accepted is None:
            return None
        if (
            hmac.compare_digest(accepted.mac, mac)
            and abs(self._now() - accepted.at) < accepted.valid_s
        ):
            return True
        self._accepted.discard(network)
        return None

    def _mac(self, password: str) -> bytes:
        return hashlib.blake2s(password.encode(), key=self._checked_key).digest()

    async def _complete_login(
        self, verified: Verified, name: str, password: str, address: str
    ) -> ConnectionLogin | None:
        account, is_app_password, revoked = verified
        if account is None:
            account = await self.log_in(name, password, address)
            return None if account is None else ConnectionLogin(account, "", revoked)
        if account.has_lapsed(self._now()):
            return None
        if is_app_password and self._is_unprotected(account, address):
            return None
        version = account.version
        if not is_app_password:
            account = await self._opened_by(account, password, address)
        if account is None:
            return None
        if account.version != version:  # The first login with a new LDAP password is a revocation.
            revoked = await revocation_id(self._table, name)
        way = self.app_passwords if is_app_password else self._passwords
        await self.logins.program_logged_in(name, address, way.logged_as)
        return ConnectionLogin(account, password if is_app_password else "", revoked)

    async def is_still_valid(self, login: ConnectionLogin, address: str) -> bool:
        """Return whether a connection's login is still valid.

        This hashes no password, and counts no failed attempt.
        """
        return await self.account_if_valid(login, address) is not None

    async def account_if_valid(self, login: ConnectionLogin, address: str) -> Account | None:
        """Return the current account if a connection's login is still valid, else None."""
        account, has_app_password, revoked = await self.app_passwords.verify(
            login.name, login.app_password, address
        )
        if account is None or account.disabled or account.has_lapsed(self._now()):
            return None
        if revoked != login.revoked:
            return None
        if login.app_password:
            return account if has_app_password else None
        is_same = account.password_hash == login.account.password_hash
        return account if is_same and not account.two_factor else None

    async def _opened_by(self, account: Account, password: str, address: str) -> Account | None:
        """Return the account if a non-browser client may log in with this account password, else None."""
        if account.two_factor:
            return None
        if (is_right := self._recall(account, password, address)) is not None:
            return account if is_right else None
        # Otherwise each of a program's parallel requests would count towards a lockout, also in a directory.
        key = account.name, self._mac(password)
        async with (
            self._same_password.hold(*key),
            exclude_other_workers(self._environment, "same password", *key),
        ):
            return await self._recall_or_check(account, password, address)

    async def _recall_or_check(
        self, account: Account, password: str, address: str
    ) -> Account | None:
        name = account.name
        # Hashing the password for each request would take too long. A wrong password counts only once, so
        # that a program with an old password does not keep others from logging in.
        if (is_right := self._recall(account, password, address)) is not None:
            return account if is_right else None
        opened = await self.log_in(name, password, address)
        # The default password is accepted only from this machine, so the address has to be checked each time.
        if account.default_password:
            return opened
        keeper, mac = self._passwords.keeper_of(account), self._mac(password)
        valid_s = keeper.remembered_s if keeper else math.inf
        if opened:
            accepted = _Accepted(mac, self._now(), min(valid_s, RENEWAL_S))
            self._accepted.put((name, client_key(address)), accepted, opened.version)
            self._rejected.discard((name, mac))
            await self._known.remember(name, address)
        else:
            if keeper and self._rejected.get((name, mac), account.version):
                valid_s = keeper.refused_again_s
            self._rejected.put((name, mac), _Rejected(self._now(), valid_s), account.version)
        return opened

    async def sign_up(
        self,
        name: str,
        password: str,
        address: str,
        *,
        creator_token: str = "",
        is_invited: bool = False,
    ) -> Account:
        """Create an account for a client with this network address. Invited people have no rate limit.

        Raises TooManyAttempts and the errors of `Accounts.create`, which also describes `creator_token`.
        """
        client = client_key(address)
        if not is_invited:
            await self._throttle.take(_SIGN_UPS, client)
        account = await self._accounts.create(
            name, password, creator_token=creator_token, client=client
        )
        await self.logins.signed_up(name, address)
        return account

    async def device_token(
        self, name: str, device: str = "", *, address: str = "", has_second_factor: bool = False
    ) -> str:
        """Remember a browser in which `name` has just logged in, and its network. Return its device token.

        `device` is the client's current token. Its accounts are included in the new one.
        `has_second_factor`: the login has also proved a second factor.
        """
        device = await self._add_proof(_listed(name), device)
        await self._known.remember(name, address, device.partition(".")[0])
        return await self._add_proof(_with_code(name), device) if has_second_factor else device

    async def _add_proof(self, name: str, device: str) -> str:
        if await self._has_proof(device, name):
            return device
        if not _TOKEN.fullmatch(device):
            device = base64url.encode(self._entropy(16))
        device_id, *proofs = device.split(".")
        proofs = [*proofs, await self._proof(device_id, name)][-_MAX_PROOFS:]
        return ".".join([device_id, *proofs])

    async def _is_known_browser(self, device: str, name: str, known: Recognition) -> bool:
        return known.is_known_browser and await self._has_proof(device, _listed(name))

    async def _has_proof(self, device: str, name: str) -> bool:
        if not _TOKEN.fullmatch(device):
            return False
        device_id, *proofs = device.split(".")
        expected = await self._proof(device_id, name)
        return any(hmac.compare_digest(proof, expected) for proof in proofs)

    async def _proof(self, device_id: str, name: str) -> str:
        return await self.tokens.sign(f"{device_id} {name}")


def _listed(name: str) -> str:
    """Return the name signed into a revocable device token, valid only while `known_clients` lists it."""
    return f"{name}+listed"


def _with_code(name: str) -> str:
    """Return the name signed into the token of a device that has logged in with a second factor.

    It cannot collide with a username, because no username has a +.
    """
    return f"{name}+code"
