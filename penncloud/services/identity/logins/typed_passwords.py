"""Checks logins with the password of an account, and lists the login secrets that a stolen disk exposes.

`TypedPasswords.secrets` declares those secrets, which are password hashes and the secrets of authenticator
apps, and the response to their theft. Users are asked to change their passwords, and their authenticator apps
are removed. Its `Theft` argument has the callback that notifies them.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from functools import cached_property, partial

from attrs import field, frozen
from msgspec.structs import replace

from penncloud.platform.i18n import tr, trc
from penncloud.services.base.rights import SYSTEM
from penncloud.services.base.secrets import Secret, StoredSecret
from penncloud.services.identity.accounts import Account, Accounts
from penncloud.services.identity.logins.published_passwords import is_published
from penncloud.services.identity.logins.two_factor import TwoFactor
from penncloud.services.identity.logins.ways import (
    Checker,
    Client,
    Credentials,
    LoginMethod,
    PasswordKeeper,
    Proof,
    Theft,
)


@frozen
class TypedPassword(Credentials[Proof]):
    name: str
    password: str = field(repr=False)

    @property
    def user(self) -> str:
        return self.name


class TypedPasswords(Checker[TypedPassword]):
    """Checks a password against the stored hash, or with the account's `PasswordKeeper` among `ways`."""

    name = "passwords"
    label = trc("ended", "passwords")
    page = "/account#password"
    credentials = TypedPassword
    logged_as = "password"
    survives_revocation = True

    def __init__(
        self, accounts: Accounts, two_factor: TwoFactor, ways: Callable[[], Iterable[LoginMethod]]
    ) -> None:
        self._accounts = accounts
        self._two_factor = two_factor
        self._ways = ways

    @cached_property
    def _keepers(self) -> Sequence[PasswordKeeper]:
        return [each for each in self._ways() if isinstance(each, PasswordKeeper)]

    def keeper_of(self, account: Account) -> PasswordKeeper | None:
        return next((each for each in self._keepers if each.keeps_password_of(account)), None)

    async def account_name(self, typed: str) -> str:
        """Resolve a typed login name to an account name, or "". See `PasswordKeeper.account_name`."""
        for keeper in self._keepers:
            if name := await keeper.account_name(typed):
                return name
        return ""

    async def check(self, credentials: TypedPassword, client: Client) -> Proof | None:
        name, password = credentials.name, credentials.password
        account = await self._accounts.get(name)
        keeper = self.keeper_of(account) if account else None
        # An LDAP server takes an empty password for an anonymous login (RFC 4513, section 5.1.2).
        if account and keeper and password and not account.disabled:
            account = await keeper.check_password(account, password, client)
            return Proof(account) if account else None
        stored = None
        if account and account.has_local_password and keeper is None:
            stored = account.password_hash
        # Without a hash this takes as long, so that the time does not tell whether the account exists.
        is_right = await self._accounts.passwords.verify(
            stored, password, client=client.key, account=name
        )
        if account is None or not is_right:
            return None
        if is_published(account, password):
            account = replace(account, default_password=True)
        return Proof(account)

    def secrets(self, theft: Theft) -> Sequence[Secret]:
        return [
            # The first one can be in the configuration, as `admin_password`.
            Secret(
                "admin-passwords",
                tr("the passwords of administrators, or their hashes"),
                partial(self._hashes, of_administrators=True),
                remedy=tr("each of them has to choose a new password"),
            ),
            Secret(
                "passwords",
                tr("the hashes of passwords"),
                partial(self._hashes, of_administrators=False),
                lambda held: theft.tell(held.holder, tr("Please change your password"), self.page),
                effect="Users are asked to change their passwords, which work until then.",
                remedy=tr("each of them has to choose a new password"),
            ),
            # Their codes complete a login with a password.
            Secret(
                "authenticators",
                tr("the secrets of authenticator apps"),
                self._apps,
                partial(self._remove_app, theft),
                effect="Users have to set up their apps again. Until then, those without a passkey log in"
                " with the password alone.",
            ),
        ]

    async def _hashes(self, *, of_administrators: bool) -> AsyncIterator[StoredSecret]:
        async for account in self._accounts.all():
            if account.has_local_password and (account.is_admin or not of_administrators):
                yield StoredSecret(account.password_hash, account.name)

    async def _apps(self) -> AsyncIterator[StoredSecret]:
        async for name in self._accounts.names():
            if secret := (await self._two_factor.get(name)).app_secret:
                yield StoredSecret(secret, name)

    async def _remove_app(self, theft: Theft, held: StoredSecret) -> None:
        title = tr("Please set up your authenticator app again")
        await theft.tell(held.holder, title, "/account/two-factor")
        await self._two_factor.remove_app(held.holder, SYSTEM)
