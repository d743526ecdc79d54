"""Authentication of users by password and verification code, with limits on guessing, for all protocols.

Failed attempts are counted for the whole cluster:

- from unknown devices by account and by client address, against attackers with many addresses and against
  attackers who try many accounts;
- from known devices, on which the account has logged in before, by device. So attackers cannot lock users out
  of their accounts (OWASP, "Slow Down Online Guessing Attacks with Device Cookies").

A device stores a token: the device id and, for each account that has logged in there, a MAC of id and
account. Clients of some protocols cannot store a token and send none. Successful logins change no
counter.

A known device still needs the second factor; a trusted device (see `two_factor`) does not.

Verification codes have only six digits, so wrong ones have a lower limit. Only clients that know the password
can try codes.

A new password ends a lockout: for one window, a *fresh* counter of the failures since then overrules the full
ones. These are not deleted, because others share them. Only an administrator gives codes a fresh counter;
otherwise whoever can read the recovery mails could go on guessing.
"""

from __future__ import annotations

import hashlib
import hmac
import re
from collections.abc import Awaitable, Callable, Sequence
from typing import Final, TypeVar
from weakref import WeakValueDictionary

from attrs import evolve, field, frozen
from twisted.internet.defer import DeferredLock
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.logger import Logger

from penncloud.platform.addresses import is_loopback
from penncloud.platform.cache import ENTRY_BYTES, Cache
from penncloud.platform.connections.connection_table import client_key
from penncloud.platform.environment import Environment
from penncloud.services.base.fair_queue import FairQueue
from penncloud.services.base.random_codes import is_random_code
from penncloud.services.base.signed_tokens import SignedTokens
from penncloud.services.base.throttle import Limit, Throttle, TooManyAttempts
from penncloud.services.formats import base64url
from penncloud.services.identity.accounts import Account, Accounts, is_valid_name
from penncloud.services.identity.credentials import PASSWORD_SET, PASSWORD_SET_BY_ADMINISTRATOR
from penncloud.services.identity.logins.app_passwords import AppPasswords, Verified
from penncloud.services.identity.logins.login_log import LoginLog
from penncloud.services.identity.logins.login_watches import LoginWatches
from penncloud.services.identity.logins.two_factor import TwoFactor
from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.table import Table, Unavailable

_WINDOW_S: Final = 900.0
_BY_DEVICE: Final = Limit("device", 10, _WINDOW_S)
_BY_ACCOUNT: Final = Limit("account", 10, _WINDOW_S)
# All computers of an office or a school may share one address.
_BY_ADDRESS: Final = Limit("address", 200, _WINDOW_S)
# Three of a million codes are valid at a time. So guessing for a year succeeds with a probability of 2 %.
_CODES: Final = Limit("code", 20, 86400.0)
# Mails for forgotten passwords.
_RECOVERIES: Final = Limit("recovery", 5, 86400.0)
_SIGN_UPS: Final = Limit("sign-up", 200, _WINDOW_S)
# Attempts for the same account wait for each other in each process.
_MAX_WAITING: Final = 64
_MAX_WAIT_S: Final = 10.0
# Logins of programs that need a hash. Fewer run at a time than `Passwords` lets one client have waiting.
_CONCURRENT_LOGINS: Final = 16
MAX_WAITING_LOGINS: Final = 2048
MAX_WAITING_LOGINS_PER_CLIENT: Final = 1024
# Proofs in one device token. An account with two-factor authentication has two. A further one replaces the
# oldest.
_MAX_PROOFS: Final = 8
_CHECKED_BYTES: Final = 10_000 * ENTRY_BYTES
_PART: Final = "[A-Za-z0-9_-]{22}"
_TOKEN: Final = re.compile(rf"{_PART}(?:\.{_PART}){{1,{_MAX_PROOFS}}}")

_T = TypeVar("_T")


@frozen
class ConnectionLogin:
    """A program's credentials, with `account` and `revoked` as they were at its login."""

    account: Account = field(repr=False)
    app_password: str = field(repr=False)  # "" for the password of the account
    revoked: bytes

    @property
    def name(self) -> str:
        return self.account.name


class Authenticator:
    """Verifies passwords and verification codes, and limits the number of failed attempts, for all protocols.

    Every method raises Unavailable when the store does not answer in time.
    """

    log = Logger()

    def __init__(self, table: Table, environment: Environment, accounts: Accounts) -> None:
        self.login_watches = LoginWatches(table)
        self._table = table
        self._clock = environment.reactor
        self._now = environment.now
        self._entropy = environment.entropy
        self._accounts = accounts
        self._throttle = Throttle(table, environment.now)
        self._locks: WeakValueDictionary[tuple[Limit, str], DeferredLock] = WeakValueDictionary()
        self.tokens = SignedTokens(table, environment)
        self.logins = LoginLog(table, environment)
        self.app_passwords = AppPasswords(table, environment)
        self.two_factor = TwoFactor(table, environment, accounts)
        # Whether a program has sent the password of a version of the account, by name and MAC of the text.
        self._checked: Cache[tuple[str, bytes], bool] = Cache("checked_passwords", _CHECKED_BYTES)
        self._checked_key = environment.entropy(32)
        self._turns = FairQueue(
            _CONCURRENT_LOGINS, MAX_WAITING_LOGINS, MAX_WAITING_LOGINS_PER_CLIENT
        )

    async def log_in(
        self, name: str, password: str, address: str, device: str = ""
    ) -> Account | None:
        """Return the account if it is enabled and this is its password, else None.

        If `Account.two_factor` is true, the client must prove a second factor too. The default password is
        accepted only from this machine.

        `address` is the client's network address, `device` its token from `device_token` or "".
        Raises TooManyAttempts, and QueueFull when the client has too many logins in progress.
        """
        if await self._is_known(device, name):
            client = name
            counters = [(_BY_DEVICE, f"{device.partition('.')[0]} {name}")]
        else:
            client = client_key(address)
            counters = [(_BY_ACCOUNT, name), (_BY_ADDRESS, client)]

        async def verify() -> Account | None:
            account = await self._accounts.verify(name, password, client=client)
            if account is not None and account.default_password and not is_loopback(address):
                # The load balancer may have a public address although the frontend has none.
                self.log.warn(
                    "refused the default password of {name} from {address}; set another password with"
                    " `penncloud user passwd {name}`",
                    name=name,
                    address=address,
                )
                return None
            return account

        account = await self._limit_failures(counters, verify, name)
        if account is None:
            self.logins.failed(name, address, "password")
        return account

    async def verify_code(self, name: str, code: str, address: str, device: str = "") -> bool:
        """Return whether this is a valid verification or recovery code. It is not accepted again.

        The arguments are those of `log_in`, which must have succeeded before. Raises TooManyAttempts.
        """
        if is_random_code(code):
            # Recovery codes cannot be guessed. So they work even after too many wrong verification codes.
            counters = [(_BY_ADDRESS, client_key(address))]
        elif await self._is_known(device, _with_code(name)):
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
        """Count a request for a new password. Raises TooManyAttempts."""

        async def attempt() -> bool:
            return False  # Every request counts.

        counters = [(_RECOVERIES, name), (_BY_ADDRESS, client_key(address))]
        await self._limit_failures(counters, attempt)

    async def forget_failures(self, name: str) -> None:
        """Delete the counters of an account that is deleted. Those of its devices expire."""
        for limit in (_BY_ACCOUNT, _CODES, _RECOVERIES):
            await self._throttle.forget(limit, name)

    async def _limit_failures(
        self,
        counters: Sequence[tuple[Limit, str]],
        attempt: Callable[[], Awaitable[_T]],
        name: str | None = None,
    ) -> _T:
        """Return the result of `attempt`, and count a false one as a failure. Raises TooManyAttempts.

        `name` is the account whose new password ends a lockout.
        """
        # Without the lock, parallel attempts would all pass the check before the first failure is counted.
        lock = self._locks.setdefault(counters[0], DeferredLock())
        if len(lock.waiting) >= _MAX_WAITING:
            raise TooManyAttempts(1.0)
        try:
            await lock.acquire().addTimeout(_MAX_WAIT_S, self._clock)
        except DeferredTimeout as error:
            raise Unavailable("earlier logins to the same account are still in progress") from error
        try:
            try:
                for limit, key in counters:
                    await self._throttle.check(limit, key)
            except TooManyAttempts:
                if (fresh := await self._fresh_counter(name, *counters[0])) is None:
                    raise
                await self._throttle.check(*fresh)
            result = await attempt()
            if not result:
                for limit, key in counters:
                    await self._throttle.add(limit, key)
                if fresh := await self._fresh_counter(name, *counters[0]):
                    await self._throttle.add(*fresh)
            return result
        finally:
            lock.release()

    async def _fresh_counter(
        self, name: str | None, limit: Limit, key: str
    ) -> tuple[Limit, str] | None:
        """Return the counter of the failures since a recent change of the password, if there was one."""
        if name is None or not is_valid_name(name):
            return None
        column = PASSWORD_SET_BY_ADMINISTRATOR if limit == _CODES else PASSWORD_SET
        changed = await USER_ROWS.open(self._table, name).read(column)
        if changed.value is None or abs(self._now() - changed.value) >= limit.window_s:
            return None
        return evolve(limit, name=f"fresh-{limit.name}"), f"{key} {name} {changed.version}"

    async def log_in_program(
        self, name: str, password: str, address: str
    ) -> ConnectionLogin | None:
        """Log in a program that sends the password with each request or connection, such as a mail program.

        It can use an app password, or the account password if two-factor authentication is off. Raises
        TooManyAttempts, QueueFull.
        """
        verified = await self.app_passwords.verify(name, password, address)
        if not self._needs_hash(verified, password):
            return await self._complete_login(verified, name, password, address)

        async def in_turn() -> ConnectionLogin | None:
            # The account may have changed meanwhile.
            verified = await self.app_passwords.verify(name, password, address)
            return await self._complete_login(verified, name, password, address)

        # After a restart, all programs log in at once, and a refusal makes them ask for the password. They
        # wait before failed attempts are checked, so that waiting does not allow more guesses.
        return await self._turns.run(client_key(address), name, in_turn)

    def _needs_hash(self, verified: Verified, password: str) -> bool:
        account = verified.account
        if account is None:
            return True
        if verified.is_app_password or account.two_factor:
            return False
        return self._checked.get(self._key_of(account, password), account.version) is None

    def _key_of(self, account: Account, password: str) -> tuple[str, bytes]:
        return account.name, hashlib.blake2s(password.encode(), key=self._checked_key).digest()

    async def _complete_login(
        self, verified: Verified, name: str, password: str, address: str
    ) -> ConnectionLogin | None:
        account, is_app_password, revoked = verified
        if account is None:
            account = await self.log_in(name, password, address)
            return None if account is None else ConnectionLogin(account, "", revoked)
        if account.has_lapsed(self._now()):
            return None
        if not is_app_password and not await self._is_password_of(account, password, address):
            return None
        secret = "app password" if is_app_password else "password"
        await self.logins.program_logged_in(name, address, secret)
        return ConnectionLogin(account, password if is_app_password else "", revoked)

    async def is_still_valid(self, login: ConnectionLogin, address: str) -> bool:
        """Return whether a connection may go on. This hashes no password, and counts no failed attempt."""
        return await self.account_if_valid(login, address) is not None

    async def account_if_valid(self, login: ConnectionLogin, address: str) -> Account | None:
        """Return the present state of the account if the login `is_still_valid`."""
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

    async def _is_password_of(self, account: Account, password: str, address: str) -> bool:
        """Return whether a program may log in with this as the account's password."""
        name = account.name
        if account.two_factor:
            return False
        # Hashing the password for each request would take too long. A wrong password counts only once, so
        # that a program with an old password does not keep others from logging in.
        key = self._key_of(account, password)
        if (is_right := self._checked.get(key, account.version)) is not None:
            return is_right
        found = await self.log_in(name, password, address)
        # The default password is accepted only from this machine, so the address has to be checked each time.
        if not account.default_password:
            self._checked.put(key, found is not None, account.version)
        return found is not None

    async def sign_up(
        self, name: str, password: str, address: str, *, creator_token: str = ""
    ) -> Account:
        """Create an account for a client with this network address.

        Raises TooManyAttempts and the errors of `Accounts.create`, which also describes `creator_token`.
        """
        client = client_key(address)
        await self._throttle.check(_SIGN_UPS, client)
        await self._throttle.add(_SIGN_UPS, client)
        account = await self._accounts.create(
            name, password, creator_token=creator_token, client=client
        )
        await self.logins.signed_up(name, address)
        return account

    async def device_token(
        self, name: str, device: str = "", *, has_second_factor: bool = False
    ) -> str:
        """Return a device token for a client on which `name` has just logged in.

        `device` is the client's current token. Its accounts are included in the new one.
        `has_second_factor`: the login has also proved a second factor.
        """
        device = await self._add_proof(name, device)
        return await self._add_proof(_with_code(name), device) if has_second_factor else device

    async def _add_proof(self, name: str, device: str) -> str:
        if await self._is_known(device, name):
            return device
        if not _TOKEN.fullmatch(device):
            device = base64url.encode(self._entropy(16))
        device_id, *proofs = device.split(".")
        proofs = [*proofs, await self._proof(device_id, name)][-_MAX_PROOFS:]
        return ".".join([device_id, *proofs])

    async def _is_known(self, device: str, name: str) -> bool:
        if not _TOKEN.fullmatch(device):
            return False
        device_id, *proofs = device.split(".")
        expected = await self._proof(device_id, name)
        return any(hmac.compare_digest(proof, expected) for proof in proofs)

    async def _proof(self, device_id: str, name: str) -> str:
        return await self.tokens.sign(f"{device_id} {name}")


def _with_code(name: str) -> str:
    """Return the name for proofs of devices that have logged in with a second factor. No username has a +."""
    return f"{name}+code"
