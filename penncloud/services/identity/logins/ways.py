"""The interface of a login method (a "way"), modelled on the checkers of `twisted.cred`.

A feature returns its login methods from `Feature.offers`. A login method only checks, stores and deletes its
credentials. Shared code does the rest:

- `Authenticator.check` limits guessing, refuses closed accounts and writes the login log.
- `CredentialIssuer.add` notifies the user of new credentials.
- `Revocations` revokes them, and so does `--stolen`.

The defaults are the safe choices. Every method may raise Unavailable, which does not count as a failed login.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from functools import partial
from typing import Any, ClassVar

from attrs import field, frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.revocable import Revocable
from penncloud.services.base.secrets import Secret, StoredSecret
from penncloud.services.identity.accounts import Account
from penncloud.services.identity.logins.requesters import Requester
from penncloud.store.table import Unavailable


class LoginRefused(PennCloudError):
    """The credentials are wrong, and the message tells the user why."""


class KeeperUnavailable(Unavailable):
    """A `PasswordKeeper` cannot check a password. The message is for administrators."""

    for_users: ClassVar[str] = tr(
        "Your password cannot be checked, because your organization's directory is temporarily "
        "unavailable. Please try again later."
    )


@frozen
class Proof:
    """The result of a successful credential check: the authenticated account.

    A login method can add fields, such as the scopes of a token.
    """

    account: Account
    has_second_factor: bool = field(default=False, kw_only=True)


class Credentials[P: Proof]:
    """The base class of the data with which a client logs in. The subclass selects the login method."""

    @property
    def user(self) -> str | None:
        """The username that a failure is counted and logged for. None if only the check can find it."""
        return None


@frozen
class Client:
    """The client that sent the credentials. Clients with the same `key` share a queue for slow checks."""

    address: str
    key: str = ""


@frozen
class Theft:
    """The callbacks with which `LoginMethod.secrets` lists and notifies users after the theft of a disk.

    Call `tell(user, title, page)` before a secret is revoked.
    """

    users: Callable[[], AsyncIterator[str]]
    tell: Callable[[str, str, str], Awaitable[None]]


class LoginMethod:
    """The base class of login methods. Each is also a `Checker` or a `PasswordKeeper`."""

    name: ClassVar[str]  # a plural, such as "app_passwords": its key in the result of a revocation
    label: ClassVar[str]  # the same for people
    page: ClassVar[str] = "/account"  # the page on which users revoke their credentials
    survives_revocation: ClassVar[bool] = False
    # The title and text of a notification for a user who has lost credentials by a revocation.
    revocation_notice: ClassVar[tuple[str, str] | None] = None
    # Its own reads and writes notice a revocation in progress (see `requesters`), which saves a read.
    notices_revocation: ClassVar[bool] = False

    async def held(self, user: str) -> Sequence[str]:
        """Return the ids of a user's credentials that a revocation or a theft must end.

        Ids are never reused.
        """
        return ()

    async def revocable(self, user: str) -> Sequence[Revocable]:
        """Describe those of `held` that the user may keep at a change of the password."""
        return ()

    async def end(self, user: str, id_: str) -> None:
        """Delete a credential by its id from `held`. It may be gone already."""

    def secrets(self, theft: Theft) -> Sequence[Secret]:
        """Return the secrets that a stolen disk would reveal.

        By default, these are all `held` credentials.
        """

        async def end(held: StoredSecret) -> None:
            await theft.tell(held.holder, tr("Ended: {things}.", things=self.label), self.page)
            await self.end(held.holder, held.value)

        find = partial(self._held_by, theft.users)
        effect = f"Users need new {self.label}."
        return [Secret(self.name.replace("_", "-"), self.label, find, end, effect)]

    async def _held_by(
        self, users: Callable[[], AsyncIterator[str]]
    ) -> AsyncIterator[StoredSecret]:
        async for user in users():
            for id_ in await self.held(user):
                yield StoredSecret(id_, user)


class Checker[C: Credentials[Any]](LoginMethod, ABC):
    """A login method that checks its own class of credentials."""

    credentials: ClassVar[type[Credentials[Any]]]
    logged_as: ClassVar[str]  # a singular for the login log, such as "app password"
    # False for long random secrets and signatures. They have no limit, so strangers cannot lock them out.
    is_guessable: ClassVar[bool] = True
    is_for_programs: ClassVar[bool] = (
        False  # It is checked with each request, and starts no session.
    )

    @abstractmethod
    async def check(self, credentials: C, client: Client) -> Proof | None:
        """Check credentials and return a `Proof`. If they are wrong, return None or raise LoginRefused."""


class PasswordKeeper(LoginMethod, ABC):
    """A login method, such as LDAP, that checks some accounts' passwords in place of the stored hashes."""

    survives_revocation = True
    # Programs send the password with each request. This is how long a result is cached for them.
    remembered_s: ClassVar[float] = 300.0
    # The same for a second refusal. Directories lock an account unless its failures have long pauses.
    refused_again_s: ClassVar[float] = 3600.0

    @abstractmethod
    def keeps_password_of(self, account: Account) -> bool:
        """Return whether only this login method checks the password of an account."""

    @abstractmethod
    async def check_password(
        self, account: Account, password: str, client: Client
    ) -> Account | None:
        """Check a password. Return the account, updated if the check changed it, or None if it is wrong.

        The password is not empty, and the account is enabled.
        """

    async def account_name(self, typed: str) -> str:
        """Resolve a login name that no account has to an account name, or "". No rate limit applies."""
        return ""

    def secrets(self, theft: Theft) -> Sequence[Secret]:
        return ()


@frozen
class Added[T]:
    """Newly issued credentials: their id, the result for the caller, and the user notification's title."""

    id: str
    result: T
    title: str


class Issuer[D, T](LoginMethod, ABC):
    """A login method whose credentials users create themselves, such as app passwords or passkeys.

    They do so through `CredentialIssuer.add`.
    """

    @abstractmethod
    async def issue(self, user: str, details: D, requester: Requester) -> Added[T]:
        """Store new credentials."""
