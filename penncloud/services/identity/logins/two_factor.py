"""Two-factor authentication: authenticator apps (TOTP, RFC 6238), recovery codes and trusted devices.

It is on while the account has an authenticator app or a passkey (see `passkeys.py`). Then
`Account.two_factor` is true, and programs need an app password.

Adding or removing a factor, or replacing the recovery codes, also changes the account, so that logins in
progress have to start again, and deletes `trusted-devices` and `pending-logins`.
"""

from __future__ import annotations

import base64
import hmac
import re
import unicodedata
from collections.abc import Callable
from typing import Final

import msgspec
from attrs import frozen
from pyotp import TOTP

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.wall_clock import is_ahead
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.random_codes import hash_random_code, is_random_code, new_random_code
from penncloud.services.base.records import Column, Row, json_of
from penncloud.services.formats import base64url
from penncloud.services.identity.accounts import Account, Accounts, is_valid_name
from penncloud.services.identity.credentials import PENDING_LOGINS, TRUSTED_DEVICES, hash_token
from penncloud.services.identity.logins.requesters import Requester, account_for
from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.table import SubOperation, Table

RECOVERY_CODES: Final = 10
TRUSTED_DEVICE_S: Final = 30 * 86400.0
# Time to enter the verification code.
PENDING_LOGIN_S: Final = 300.0
# Tokens of each kind in an account. An additional token replaces the oldest.
_MAX_TOKENS: Final = 20
_SECRET: Final = re.compile("[A-Z2-7]{32}")
# Codes of the previous and the next time step are accepted too, because clocks differ.
_MAX_STEP_DIFFERENCE: Final = 1


class WrongCode(PennCloudError):
    """The verification code is wrong, has expired or was used before."""


class Passkey(Stored, frozen=True, omit_defaults=True):
    id: str  # credential id in base64url
    label: str
    public_key: bytes  # COSE key (RFC 9052)
    created: float  # Unix seconds
    sign_count: int = 0
    used: float = 0.0  # time of the latest login; 0: never
    # A revocation sets this. Until its next use, the passkey is only a second factor.
    needs_password: bool = False


class SecondFactors(Stored, frozen=True, omit_defaults=True):
    """Second factors of an account."""

    app_secret: str = ""  # of the authenticator app, in base32; "": no app
    last_step: int = 0  # time step of the latest code that was used
    passkeys: tuple[Passkey, ...] = ()
    recovery_codes: tuple[str, ...] = ()  # hashes of the unused codes

    @property
    def is_on(self) -> bool:
        return bool(self.app_secret or self.passkeys)


_FACTORS: Final = USER_ROWS.column(
    "two-factor", json_of(SecondFactors), "authenticator app, passkeys and recovery codes"
)


@frozen(eq=False)
class TwoFactor:
    """Manages accounts' second factors and trusted devices. Every method raises Unavailable.

    The number of attempts is not limited: use `Authenticator.verify_code` for codes from the network.
    """

    _table: Table
    _environment: Environment
    _accounts: Accounts

    async def get(self, name: str) -> SecondFactors:
        factors, _ = await self._read(name)
        return factors

    def new_app_secret(self) -> str:
        """Return a secret for an authenticator app. It is not stored before `set_up_app`."""
        return base64.b32encode(self._environment.entropy(20)).decode()

    async def set_up_app(
        self, name: str, secret: str, code: str, requester: Requester
    ) -> list[str]:
        """Enable an authenticator app for an account, replacing any earlier app.

        `code` proves that the app has the secret. Return new recovery codes if two-factor authentication was
        off, else an empty list. Raises WrongCode, NoSuchAccount.
        """
        step = self._find_step(secret, code, 0)
        if step is None:
            raise WrongCode(tr("This code is wrong or has expired. Please enter the current one."))
        return await self.change(
            name,
            lambda old: msgspec.structs.replace(old, app_secret=secret, last_step=step),
            requester,
        )

    async def remove_app(self, name: str, requester: Requester) -> None:
        await self.change(name, lambda old: msgspec.structs.replace(old, app_secret=""), requester)

    async def remove_passkey(self, name: str, id_: str, requester: Requester) -> None:
        def remove(old: SecondFactors) -> SecondFactors:
            kept = tuple(each for each in old.passkeys if each.id != id_)
            return msgspec.structs.replace(old, passkeys=kept)

        await self.change(name, remove, requester)

    async def turn_off(self, name: str, requester: Requester) -> None:
        """Delete all second factors. Raises NoSuchAccount."""
        await self.change(name, lambda _: SecondFactors(), requester)

    async def create_recovery_codes(self, name: str, requester: Requester) -> list[str]:
        """Replace the recovery codes and return the new ones. They cannot be shown again."""
        codes = self._new_recovery_codes()
        await self.change(
            name,
            lambda old: msgspec.structs.replace(old, recovery_codes=_hash_all(codes)),
            requester,
        )
        return codes

    @retry_on_conflict
    async def change(
        self,
        name: str,
        change: Callable[[SecondFactors], SecondFactors],
        requester: Requester,
    ) -> list[str]:
        """Store changed second factors, and forget the trusted devices. Raises NoSuchAccount.

        Return new recovery codes if this turns two-factor authentication on, else an empty list.
        """
        account = await account_for(self._table, name, requester)
        old, version = await self._read(name)
        new = change(old)
        codes = self._new_recovery_codes() if new.is_on and not old.is_on else []
        if codes:
            new = msgspec.structs.replace(new, recovery_codes=_hash_all(codes))
        operations: list[SubOperation] = [
            account.if_unchanged,
            _FACTORS.if_version(version),
            msgspec.structs.replace(account, two_factor=new.is_on).put,
            _FACTORS.put(new) if new.is_on else _FACTORS.delete(),
            TRUSTED_DEVICES.delete(),
            PENDING_LOGINS.delete(),
        ]
        await self._row(name).mutate(operations)
        return codes

    @retry_on_conflict
    async def use_code(self, name: str, code: str) -> bool:
        """Return whether this is a valid verification or recovery code. It is not accepted again."""
        factors, version = await self._read(name)
        if is_random_code(code):
            hashed = hash_random_code(code)
            if hashed not in factors.recovery_codes:
                return False
            unused = tuple(each for each in factors.recovery_codes if each != hashed)
            factors = msgspec.structs.replace(factors, recovery_codes=unused)
        else:
            step = self._find_step(factors.app_secret, code, factors.last_step)
            if step is None:
                return False
            factors = msgspec.structs.replace(factors, last_step=step)
        await self._row(name).put_if_version(_FACTORS, version, factors)
        return True

    @retry_on_conflict
    async def update_passkey(self, name: str, old: Passkey, new: Passkey) -> bool:
        """Store a passkey after its use. Return False if it was used or deleted at the same time."""
        factors, version = await self._read(name)
        if old not in factors.passkeys:
            return False
        passkeys = tuple(new if each == old else each for each in factors.passkeys)
        factors = msgspec.structs.replace(factors, passkeys=passkeys)
        await self._row(name).put_if_version(_FACTORS, version, factors)
        return True

    @retry_on_conflict
    async def restrict_passkey(self, name: str, id_: str) -> None:
        """Make a passkey work only after the password, until it has been used in that way."""
        factors, version = await self._read(name)
        passkeys = tuple(
            msgspec.structs.replace(each, needs_password=True) if each.id == id_ else each
            for each in factors.passkeys
        )
        if passkeys != factors.passkeys:
            restricted = msgspec.structs.replace(factors, passkeys=passkeys)
            await self._row(name).put_if_version(_FACTORS, version, restricted)

    async def trust_device(self, account: Account) -> str:
        """Return a secret token with which a device needs no second factor for `TRUSTED_DEVICE_S`.

        Return "" if the account has been changed since it was read.
        """
        return await self._create_token(account, TRUSTED_DEVICES, TRUSTED_DEVICE_S)

    async def is_trusted_device(self, name: str, token: str) -> bool:
        return await self._is_valid(name, TRUSTED_DEVICES, token)

    async def create_pending_login(self, account: Account) -> str:
        """Return a secret token that proves for `PENDING_LOGIN_S` that the client knows the password.

        Return "" if the account has been changed since it was read.
        """
        return await self._create_token(account, PENDING_LOGINS, PENDING_LOGIN_S)

    async def is_pending_login(self, name: str, token: str) -> bool:
        return await self._is_valid(name, PENDING_LOGINS, token)

    @retry_on_conflict
    async def _create_token(
        self, account: Account, column: Column[dict[str, float]], lifetime_s: float
    ) -> str:
        current = await self._accounts.get(account.name)
        if current is None or current.version != account.version:
            return ""
        row = self._row(account.name)
        old = await row.read(column)
        token = base64url.encode(self._environment.entropy(32))
        expiries = {**(old.value or {}), hash_token(token): self._environment.now() + lifetime_s}
        latest = dict(sorted(expiries.items(), key=lambda item: item[1])[-_MAX_TOKENS:])
        await row.mutate([account.if_unchanged, *old.replace(latest)])
        return token

    async def _is_valid(self, name: str, column: Column[dict[str, float]], token: str) -> bool:
        if not token or not is_valid_name(name):
            return False
        expiries = await self._row(name).get(column, {})
        return self._environment.now() < expiries.get(hash_token(token), 0.0)

    async def _read(self, name: str) -> tuple[SecondFactors, int]:
        slot = await self._row(name).read(_FACTORS)
        return slot.value_or(SecondFactors()), slot.version

    def _row(self, name: str) -> Row:
        return USER_ROWS.open(self._table, name)

    def _new_recovery_codes(self) -> list[str]:
        return [new_random_code(self._environment.entropy) for _ in range(RECOVERY_CODES)]

    def _find_step(self, secret: str, code: str, last_step: int) -> int | None:
        """Return the time step of a valid code after `last_step`, or None."""
        if not _SECRET.fullmatch(secret):
            return None
        totp = TOTP(secret)
        typed = "".join(unicodedata.normalize("NFKC", code).split()).encode()
        current = int(self._environment.now()) // totp.interval
        if is_ahead(last_step * totp.interval, self._environment.now()):
            last_step = 0
        for step in range(current - _MAX_STEP_DIFFERENCE, current + _MAX_STEP_DIFFERENCE + 1):
            if step > last_step and hmac.compare_digest(totp.generate_otp(step).encode(), typed):
                return step
        return None


def _hash_all(codes: list[str]) -> tuple[str, ...]:
    return tuple(map(hash_random_code, codes))
