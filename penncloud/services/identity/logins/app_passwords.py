"""App passwords: a separate random password for each mail client and sync client of a user.

A user can revoke one without changing the others, and a stolen one does not allow changing the account. They
have 80 random bits, so a SHA-256 is enough to protect them, and checking one takes no time.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from functools import partial
from typing import Final, NamedTuple

import msgspec
from attrs import field, frozen

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr, trc
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.random_codes import hash_random_code, is_random_code, new_random_code
from penncloud.services.base.records import Row, Slot
from penncloud.services.base.revocable import Revocable
from penncloud.services.base.secrets import Secret, StoredSecret
from penncloud.services.identity.accounts import ACCOUNT, Account, account_in, is_valid_name
from penncloud.services.identity.credentials import (
    APP_PASSWORDS,
    REVOCATION_ID,
    REVOKING,
    StoredAppPassword,
)
from penncloud.services.identity.logins.requesters import Requester, account_for
from penncloud.services.identity.logins.ways import (
    Added,
    Checker,
    Client,
    Credentials,
    Issuer,
    Proof,
    Theft,
)
from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.table import Conflict, StorageFull, Table

MAX_PER_ACCOUNT: Final = 100
MAX_LABEL_CHARACTERS: Final = 100
# Time after which a use is stored again, to save writes.
_USE_INTERVAL_S: Final = 3600.0
# The same interval for a use from a different IP address.
_NEW_ADDRESS_INTERVAL_S: Final = 60.0


class TooManyPasswords(PennCloudError):
    """The account already has the maximum number of app passwords, `MAX_PER_ACCOUNT`."""


class Verified(NamedTuple):
    account: Account | None
    is_app_password: bool  # False for a disabled account
    revoked: bytes  # changes with each revocation


@frozen
class AppPassword:
    """Description of an app password. `id` may be displayed; it does not reveal the password."""

    id: str
    label: str
    created: float
    used: float
    address: str


@frozen
class SentAppPassword(Credentials[Proof]):
    name: str
    password: str = field(repr=False)

    @property
    def user(self) -> str:
        return self.name


@frozen
class NewAppPassword:
    """The arguments for a new app password. See `AppPasswords.create`."""

    label: str
    password: str = field(default="", repr=False)


class AppPasswords(Checker[SentAppPassword], Issuer[NewAppPassword, str]):
    """Creates, verifies and revokes app passwords. Every method raises Unavailable."""

    name = "app_passwords"
    label = trc("ended", "app passwords")
    page = "/account#app-passwords"
    credentials = SentAppPassword
    logged_as = "app password"
    is_guessable = False
    is_for_programs = True
    notices_revocation = True

    def __init__(self, table: Table, environment: Environment) -> None:
        self._table = table
        self._environment = environment

    async def check(self, credentials: SentAppPassword, client: Client) -> Proof | None:
        found = await self.verify(credentials.name, credentials.password, client.address)
        return Proof(found.account) if found.account and found.is_app_password else None

    async def issue(self, user: str, details: NewAppPassword, requester: Requester) -> Added[str]:
        password = await self.create(user, details.label, details.password, requester=requester)
        title = tr("New app password “{label}”", label=details.label)
        return Added(hash_random_code(password), password, title)

    async def held(self, user: str) -> Sequence[str]:
        return await self._row(user).keys(APP_PASSWORDS)

    async def revocable(self, user: str) -> Sequence[Revocable]:
        return [
            Revocable(self.name, each.id, tr("App password “{label}”", label=each.label))
            for each in await self.all(user)
        ]

    async def end(self, user: str, id_: str) -> None:
        await self.revoke(user, id_)

    def secrets(self, theft: Theft) -> Sequence[Secret]:
        """List all app passwords: any may have been derived from the signing key by `app_logins`."""

        async def end(held: StoredSecret) -> None:
            if record := await self._row(held.holder).get(APP_PASSWORDS[held.value]):
                title = tr("App password deleted: {name}", name=record.label)
                await theft.tell(held.holder, title, self.page)
                await self.end(held.holder, held.value)

        find = partial(self._held_by, theft.users)
        effect = (
            "App passwords are deleted. Mail programs and sync apps that use one need a new one."
        )
        return [Secret("app-passwords", tr("app passwords"), find, end, effect)]

    @retry_on_conflict
    async def create(
        self, name: str, label: str, password: str = "", *, requester: Requester
    ) -> str:
        """Create an app password for an existing account and return it. It cannot be shown again.

        `password` is a random code, or "" to choose one.
        Raises NoSuchAccount, AccessChanged, TooManyPasswords.
        """
        account = await account_for(self._table, name, requester)
        if len(await self.all(name)) >= MAX_PER_ACCOUNT:
            raise TooManyPasswords(tr("Please delete an app password that you no longer use."))
        password = password or new_random_code(self._environment.entropy)
        record = StoredAppPassword(label.strip()[:MAX_LABEL_CHARACTERS], self._environment.now())
        put = APP_PASSWORDS[hash_random_code(password)].put(record)
        await self._row(name).mutate([account.if_unchanged, put])
        return password

    async def all(self, name: str) -> list[AppPassword]:
        """Return the app passwords of an account, the latest first."""
        found = []
        async for each in self._row(name).scan(APP_PASSWORDS):
            id_, record = each.key, each.value
            found.append(
                AppPassword(id_, record.label, record.created, record.used, record.address)
            )
        return sorted(found, key=lambda each: -each.created)

    async def revoke(self, name: str, id_: str) -> bool:
        """Delete an app password. Return whether it existed."""
        return await self._row(name).delete(APP_PASSWORDS[id_])

    async def revoke_used(self, name: str, password: str) -> bool:
        """Delete the app password that a client logged in with. Return False if it used no app password."""
        return is_random_code(password) and await self.revoke(name, hash_random_code(password))

    async def verify(self, name: str, password: str, address: str) -> Verified:
        """Check a password against an account's app passwords, and record its use. This takes one read.

        Spaces, hyphens and case do not matter.
        """
        id_ = hash_random_code(password) if is_random_code(password) else ""
        verified, slot = await self._read(name, id_)
        if slot is None or (record := slot.value) is None:
            return verified
        now = self._environment.now()
        is_known = address == record.address
        if abs(now - record.used) >= (_USE_INTERVAL_S if is_known else _NEW_ADDRESS_INTERVAL_S):
            changed = msgspec.structs.replace(record, used=now, address=address)
            # Conflict: another server has stored a use, or the password was revoked at the same time.
            # StorageFull: a program must still be able to read and to make room.
            with contextlib.suppress(Conflict, StorageFull):
                await self._row(name).put_if_version(slot.column, slot.version, changed)
        return verified

    async def find(self, name: str, id_: str) -> Verified:
        """Look up an app password by id ("" for none), like `verify` but without recording a use."""
        return (await self._read(name, id_))[0]

    async def _read(self, name: str, id_: str) -> tuple[Verified, Slot[StoredAppPassword] | None]:
        if not is_valid_name(name):
            return Verified(None, False, b""), None
        row = self._row(name)
        if not id_:
            stored, mark = await row.read_many((ACCOUNT, REVOCATION_ID))
            return Verified(account_in(name, stored), False, mark.value_or(b"")), None
        stored, mark, slot, revoking = await row.read_many(
            (ACCOUNT, REVOCATION_ID, APP_PASSWORDS[id_], REVOKING)
        )
        account, revoked = account_in(name, stored), mark.value_or(b"")
        if account is None or account.disabled or not slot or revoking:
            return Verified(account, False, revoked), None
        return Verified(account, True, revoked), slot

    def _row(self, name: str) -> Row:
        return USER_ROWS.open(self._table, name)
