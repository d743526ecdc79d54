"""User accounts: names, passwords and whether logging in is allowed.

Sessions are stored in the row of their account, so that changing the password and ending all sessions is one
atomic mutation.

Creating an account writes the index entry first, then `account` on the condition that it is missing. A crash
in between leaves an index entry without an account, which `Accounts.all` skips.
"""

from __future__ import annotations

import hashlib
import hmac
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Sequence
from contextlib import suppress
from typing import Any, Final

import msgspec
from argon2 import PasswordHasher
from attrs import frozen

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import account_name, tr
from penncloud.platform.stored import Stored, keep_unknown
from penncloud.services.base.concurrency import gather_paced, retry_on_conflict
from penncloud.services.base.consequences import MailChoice
from penncloud.services.base.edits import NO_BASE, Base, values_of
from penncloud.services.base.records import (
    AccountKey,
    Identity,
    Row,
    Slot,
    Span,
    identity_of,
    json_of,
    valid_until,
)
from penncloud.services.base.revocable import PENDING_WORK_KEY, revocable_key
from penncloud.services.base.rights import COMMAND_SUFFIX, SYSTEM, Actor
from penncloud.services.identity.bindings import Bindings, bind
from penncloud.services.identity.cloud_settings import find_renamed
from penncloud.services.identity.credentials import (
    API_TOKENS,
    APP_PASSWORDS,
    KEPT_BY_REVOCATION,
    KNOWN_CLIENTS,
    LAST_LOGIN,
    PASSWORD_SET,
    PASSWORD_SET_BY_ADMINISTRATOR,
    PAUSES_ALL,
    PENDING_LOGINS,
    RESET_LINK,
    REVOCATION_ID,
    REVOKING,
    SESSIONS,
    TRUSTED_DEVICES,
    ResetLink,
    StoredClients,
)
from penncloud.services.identity.passwords import Passwords, check_password
from penncloud.services.identity.profiles import add_to_directory
from penncloud.services.identity.rows import (
    DELETION_ROW,
    DELETIONS,
    TAGS,
    USER_INDEX_ROW,
    USER_NAMES,
    USER_ROWS,
    find_guest,
    find_name,
    is_guest,
    read_group,
    was_administrator_deleted,
)
from penncloud.store.table import Conflict, IfVersion, PutCell, SubOperation, Table

ADMIN: Final = "admin"
# Names with a special meaning (RFC 2142), which only administrators can create.
RESERVED: Final = frozenset(
    {ADMIN, "abuse", "hostmaster", "mailer-daemon", "postmaster", "root", "security", "webmaster"}
)
RESET_LINK_S: Final = 24 * 3600.0
# Placeholders stored in place of a password hash. No password matches them.
_NO_PASSWORD: Final = "!"
_INVITED: Final = "!invited"
# Followed by `ldap_id` and `ldap_stamp`.
_LDAP: Final = "!ldap "
# Every name is also the local part of a mail address, a dot-atom (RFC 5322, section 3.2.3).
_NAME: Final = re.compile(r"(?!.*\.\.)[a-z](?:[a-z0-9._-]{0,30}[a-z0-9_-])?")
# Limit per kind (sessions, app passwords, API tokens) in one mutation, which may have 256 sub-operations.
_MAX_DELETIONS: Final = 80
_ADMINISTRATORS_KEPT_S: Final = 60.0


class BadName(PennCloudError):
    """The text is not a valid user name. The message describes valid names."""


class NameTaken(PennCloudError):
    """The name is reserved, or belongs to an existing account, group or alias."""


class NoSuchAccount(PennCloudError):
    """There is no account with this name."""


class AccountChanged(PennCloudError):
    """The account has been changed since it was read, for example by an administrator."""


class AccountLeaving(PennCloudError):
    """The account is being deleted, so it cannot be changed."""


class ManagedByDirectory(PennCloudError):
    """The change would bypass the LDAP directory from which the account comes."""


class InvalidLink(PennCloudError):
    """A link for choosing a new password has expired, or was used or replaced."""


@frozen
class Revocation:
    """Options for revoking an account's credentials.

    `kept` has the key of each `Revocable` that the user has chosen to keep.
    `pauses_all`: it pauses the account's shares and links of any age, not only the recent ones.
    """

    kept: frozenset[str] = frozenset()
    is_by_administrator: bool = False
    keeps_recovery_address: bool = False
    pauses_all: bool = False

    def applied_to(self, account: Account) -> Account:
        """Return the account without the login methods that are stored in the account record itself.

        A revoked OIDC link keeps its deadline, and only an administrator can free the account for another
        subject. Otherwise users could keep their access after they have left the organisation.
        """
        link = account.link
        if link is not None and revocable_key("provider_links", link.subject) not in self.kept:
            link = ProviderLink(
                link.issuer,
                "",
                ends=link.ends,
                former_subject=link.subject or link.former_subject,
                is_replaceable=link.is_replaceable or self.is_by_administrator or not link.ends,
            )
            link = keep_unknown(account.link, link)
        key = revocable_key("recovery_addresses", account.recovery_address)
        is_kept = self.keeps_recovery_address or key in self.kept
        address = account.recovery_address if is_kept else ""
        return msgspec.structs.replace(account, link=link, recovery_address=address)


class _Leaving(Stored, frozen=True):
    new_owner: AccountKey = msgspec.field(name="heir")
    was_disabled: bool


class ProviderLink(Stored, frozen=True, omit_defaults=True):
    """The user's identity at an OpenID Connect provider, see `oidc.links`. Times are Unix seconds, or 0."""

    issuer: str
    subject: str  # empty after a revocation
    label: str = ""  # mail address or name there, only to be shown
    passed: float = 0.0  # the latest login there
    ends: float = 0.0  # see `Account.access_ends`
    former_subject: str = ""
    is_replaceable: bool = False  # the user may link another subject
    is_unvetted: bool = False  # see `oidc.claims.Identity`


class Account(Stored, frozen=True, omit_defaults=True):
    """A user account. `name` and `version` are not stored; they are derived from the account's cell."""

    password_hash: str = msgspec.field(name="password")  # argon2id
    created: float  # Unix seconds
    disabled: bool = False
    default_password: bool = False
    creator: str = ""  # hash of the creator's token
    administrator: bool = False
    recovery_address: str = ""  # receives a link for choosing a new password
    quota: int | None = None  # in bytes, see `quotas`; None: the default
    two_factor: bool = False  # the password alone is not enough to log in
    leaving: _Leaving | None = None  # see `Accounts.lock`
    link: ProviderLink | None = None
    name: str = ""
    version: int = 0
    tag: str = ""  # see `Identity`
    is_disabled_by_ldap: bool = False  # only the directory disabled it, and may enable it again
    mail: MailChoice = "refuse"  # while it is disabled, see `mail.addresses.disabled_users`
    recovery_bindings: Bindings = ()  # see `References.recovery_address`
    # Unused. The oldest accounts have it, and an unknown field would slow down each of their requests.
    maker: str | msgspec.UnsetType = msgspec.UNSET

    @property
    def identity(self) -> Identity:
        return identity_of(self.name, self.tag)

    @property
    def is_leaving(self) -> bool:
        """Whether the account is being deleted. It is then also disabled."""
        return self.leaving is not None

    @property
    def new_owner(self) -> str:
        """The user who gets the data and the mail of an account that is being deleted, or ""."""
        return self.leaving.new_owner if self.leaving else ""

    @property
    def is_admin(self) -> bool:
        return self.administrator or self.name == ADMIN

    @property
    def is_enabled_admin(self) -> bool:
        return self.is_admin and not self.disabled

    @property
    def has_password(self) -> bool:
        return self.password_hash not in (_NO_PASSWORD, _INVITED)

    @property
    def has_local_password(self) -> bool:
        """Whether the cloud itself checks the password, and not an LDAP directory."""
        return self.has_password and not self.ldap_id

    @property
    def ldap_id(self) -> str:
        """The person's permanent id in the LDAP directory, or ""."""
        return self.password_hash.split(" ")[1] if self.password_hash.startswith(_LDAP) else ""

    @property
    def ldap_stamp(self) -> str:
        """A string that changes when the password changes in the LDAP directory."""
        return self.password_hash.split(" ")[2] if self.ldap_id else ""

    def check_password_is_local(self) -> None:
        """Raise ManagedByDirectory if an LDAP directory manages this account's password."""
        if self.ldap_id:
            raise ManagedByDirectory(
                tr(
                    "The password of {name} can only be changed in the organization's directory.",
                    name=account_name(self.name),
                )
            )

    @property
    def is_linked(self) -> bool:
        """Whether the user can log in to this account through the OpenID Connect provider."""
        return self.link is not None and bool(self.link.subject)

    @property
    def awaits_first_password(self) -> bool:
        """Whether the account was created by an invitation, and has never had a password."""
        return self.password_hash == _INVITED

    @property
    def is_invited(self) -> bool:
        """Whether the user still has to choose a password."""
        return self.password_hash == _INVITED and self.link is None

    @property
    def access_ends(self) -> float:
        """The Unix time at which access lapses unless the user logs in at the OIDC provider, or 0.

        Administrators with a password never lapse, so that they can repair the provider's setup.
        """
        is_local = self.is_admin and self.has_password
        return 0.0 if self.link is None or is_local else self.link.ends

    def is_meant_by(self, identity: Identity, stored_s: float) -> bool:
        """Return whether `identity`, stored at the Unix time `stored_s`, refers to this account.

        For an account that has a reused name but no tag, only the time can tell.
        """
        return identity == self.identity and self.created <= stored_s

    def has_lapsed(self, now: float) -> bool:
        if (ends := self.access_ends) > now:
            valid_until(ends)
        return 0 < ends <= now

    def is_suspended(self, now: float) -> bool:
        """Return whether the account is disabled or has lapsed, which pauses whatever acts for it."""
        return self.disabled or self.has_lapsed(now)

    @property
    def if_unchanged(self) -> IfVersion:
        """Return the mutation condition that the account has not changed since it was read."""
        return ACCOUNT.if_version(self.version)

    @property
    def put(self) -> PutCell:
        """Return the mutation operation that stores this account."""
        return ACCOUNT.put(self)


ACCOUNT: Final = USER_ROWS.column(
    "account",
    json_of(Account, stored=lambda account: msgspec.structs.replace(account, name="", version=0)),
    "password hash, rights, quota, recovery address, link to a provider",
)


def is_valid_name(name: str) -> bool:
    return _NAME.fullmatch(name) is not None


def is_person_name(name: str) -> bool:
    """Return whether a string has the form of a username or of a guest's name."""
    return _NAME.fullmatch(name) is not None or is_guest(name)


def check_not_foreign(name: str, error: type[PennCloudError] = BadName) -> None:
    """Raise `error` if `name`, as returned by `user_names.user_name`, is an external mail address."""
    if "@" in name:
        raise error(tr("“{name}” is not an address in a domain of this cloud.", name=name[:100]))


async def check_not_reserved(table: Table, name: str) -> str:
    """Return the tag that distinguishes the next account or group with this name from deleted ones.

    Raises NameTaken if the name is still reserved for a deleted user or group, or is that of a renamed user.
    """
    if await find_renamed(table, name):
        raise NameTaken(tr("The username {name} is taken.", name=name))
    deletion, tag = await DELETION_ROW.open(table).read_many((DELETIONS[name], TAGS[name]))
    if deletion:
        raise NameTaken(
            tr("The name {name} was in use before. An administrator can release it.", name=name)
        )
    return tag.value_or("")


async def find_account(table: Table, name: str) -> Account | None:
    """Return the account with this name, or None."""
    if not is_valid_name(name):
        return None
    return account_in(name, await USER_ROWS.open(table, name).read(ACCOUNT))


async def find_person_account(table: Table, name: str) -> Account | None:
    """Return the account of a user, or a stand-in `Account` for a guest, or None.

    A guest's stand-in must not be stored. It is disabled during the guest's removal. Whether a guest may log
    in is checked with the session.
    """
    if (guest := await find_guest(table, name)) is None:
        return await find_account(table, name)
    leaving = _Leaving("", False) if guest.is_leaving else None
    return Account(_NO_PASSWORD, guest.created, guest.is_leaving, leaving=leaving, name=name)


async def find_identity(table: Table, name: str) -> Identity:
    """Return the identity of the user or group with this name, or else the name unchanged."""
    if not is_valid_name(name):
        return Identity(name)
    account = await USER_ROWS.open(table, name).get(ACCOUNT)
    if account is not None:
        return identity_of(name, account.tag)
    group = (await read_group(table, name)).value
    return group.identity if group else Identity(name)


def account_in(name: str, slot: Slot[Account]) -> Account | None:
    """Return the account that was read from the row of a user, with its name and version."""
    account = slot.value
    return account and msgspec.structs.replace(account, name=name, version=slot.version)


async def get_account(table: Table, name: str) -> Account:
    """Return the account with this name. Raises NoSuchAccount."""
    account = await find_account(table, name)
    if account is None:
        raise NoSuchAccount(tr("There is no account {name}.", name=account_name(name)))
    return account


async def find_unrevoked(table: Table, name: str) -> Account | None:
    """Return an account, or None if it is missing or its credentials are being revoked.

    This takes one read.
    """
    stored, revoking = await USER_ROWS.open(table, name).read_many((ACCOUNT, REVOKING))
    return None if revoking else account_in(name, stored)


async def revocation_id(table: Table, name: str) -> bytes:
    """Return a value that changes each time an account's credentials are revoked."""
    return await USER_ROWS.open(table, name).get(REVOCATION_ID, b"")


async def authority_of(table: Table, actor: Actor, now: float) -> str | None:
    """Return a stamp that changes when an administrator's credentials are revoked or the account is deleted.

    It is "" for `SYSTEM` and for command-line users, and None for anybody who is not an administrator.
    """
    if actor is SYSTEM or actor.endswith(COMMAND_SUFFIX):
        return ""
    if not is_valid_name(actor):
        return None
    row = USER_ROWS.open(table, actor)
    stored, revoked, revoking = await row.read_many((ACCOUNT, REVOCATION_ID, REVOKING))
    account = account_in(actor, stored)
    if account is None:
        return None
    if not account.is_admin or account.disabled or account.has_lapsed(now) or revoking:
        return None
    return f"{account.created} {revoked.value_or(b'').hex()}"


class Accounts:
    """Creates, finds, changes and deletes user accounts.

    Every method raises Unavailable when the store does not answer in time. `client` identifies the client
    that causes a password to be hashed, see `Passwords`.
    """

    def __init__(
        self, table: Table, environment: Environment, hasher: PasswordHasher | None = None
    ) -> None:
        self._table = table
        self._index = USER_INDEX_ROW.open(table)
        self._environment = environment
        self.passwords = Passwords(environment.hash_in_thread, hasher)
        # They get the name of an account whose change has ended its sessions. Revocations have a hook.
        self.logout_listeners: list[Callable[[str], Awaitable[None]]] = []
        # They get the name of an account that is still disabled. If one fails, it is not enabled.
        self.before_enabling: list[Callable[[str], Awaitable[object]]] = []
        self._administrators: list[Account] = []
        self._administrators_expire_s = 0.0
        self._administrator_changes = 0
        # Only hints for `has_administrator`: they may have lost the role.
        self._seen_administrators = {ADMIN}

    async def create(
        self,
        name: str,
        password: str,
        *,
        reserved_names: bool = False,
        default_password: bool = False,
        may_be_common: bool = False,
        administrator: bool = False,
        creator_token: str = "",
        client: str = "",
    ) -> Account:
        """Create and return an account. Raises BadName, NameTaken, BadPassword.

        `reserved_names` allows reserved names. `default_password` marks a password that the user has to
        change, and skips the check of its strength; for `may_be_common`, see `check_password`. A client that
        gives a secret `creator_token` can ask `was_created_with` after a lost response whether the account is
        its own.
        """
        tag = await self.check_name(name, reserved_names=reserved_names)
        if not default_password:
            check_password(name, password, may_be_common=may_be_common)
        account = Account(
            password_hash=await self.passwords.hash(password, client=client, account=name),
            created=self._environment.now(),
            default_password=default_password,
            administrator=administrator,
            creator=_hash_token(creator_token) if creator_token else "",
        )
        return await self._add(name, tag, account)

    async def create_without_password(self, name: str, link: ProviderLink | None = None) -> Account:
        """Create and return an account that has no password. Raises BadName, NameTaken."""
        tag = await self.check_name(name)
        return await self._add(name, tag, Account(_NO_PASSWORD, self._environment.now(), link=link))

    async def create_invited(
        self, name: str, recovery_address: str, *, disabled: bool = False
    ) -> Account:
        """Create an account whose user chooses the password with a reset link. Raises BadName, NameTaken."""
        tag = await self.check_name(name)
        account = Account(
            _INVITED,
            self._environment.now(),
            disabled=disabled,
            recovery_address=recovery_address,
            recovery_bindings=await bind(self._table, [recovery_address]),
        )
        return await self._add(name, tag, account)

    async def create_from_ldap(self, name: str, ldap_id: str, stamp: str) -> Account:
        """Create an account whose password an LDAP directory checks. Raises BadName, NameTaken."""
        tag = await self.check_name(name)
        account = Account(f"{_LDAP}{ldap_id} {stamp}", self._environment.now())
        return await self._add(name, tag, account)

    async def link_to_ldap(
        self,
        account: Account,
        ldap_id: str,
        stamp: str,
        *,
        end_sessions: bool,
        revocation: Revocation | None = None,
    ) -> Account:
        """Make an account use its LDAP password, or record that this has changed. Raises AccountChanged."""
        return await self._change(
            account.name,
            account.version,
            [PASSWORD_SET.put(self._environment.now())] if end_sessions else [],
            end_sessions=end_sessions,
            revocation=revocation,
            password_hash=f"{_LDAP}{ldap_id} {stamp}",
            default_password=False,
        )

    async def unlink_from_ldap(self, account: Account) -> Account:
        """Turn an LDAP account into a local account without a password.

        A disabled account stays disabled. Raises AccountChanged.
        """
        return await self._change(
            account.name,
            account.version,
            [PASSWORD_SET.put(self._environment.now())],
            end_sessions=True,
            password_hash=_NO_PASSWORD,
            is_disabled_by_ldap=False,
        )

    async def set_enabled_by_ldap(self, account: Account, enabled: bool) -> Account:
        """Enable or disable an account on behalf of the LDAP directory. Raises AccountChanged."""
        return await self._change(
            account.name,
            account.version,
            end_sessions=not enabled,
            disabled=not enabled,
            is_disabled_by_ldap=not enabled,
            mail="refuse" if enabled else "keep",
        )

    async def _add(self, name: str, tag: str, account: Account) -> Account:
        account = msgspec.structs.replace(account, tag=tag)
        await self._index.mark(USER_NAMES[name])
        # A rename claims its name before it reads the index, so one of the two notices the other.
        if await find_renamed(self._table, name):
            await self._index.delete(USER_NAMES[name])
            raise NameTaken(tr("The username {name} is taken.", name=name))
        await add_to_directory(self._table, name, tag)
        try:
            version = await self._row(name).put_if_version(ACCOUNT, 0, account)
        except Conflict as conflict:
            raise NameTaken(tr("The username {name} is taken.", name=name)) from conflict
        return msgspec.structs.replace(account, name=name, version=version)

    async def check_new(self, name: str, password: str) -> None:
        """Validate a sign-up without storing anything. Raises the errors that creating it would raise."""
        await self.check_name(name)
        check_password(name, password)

    async def check_name(self, name: str, *, reserved_names: bool = False, owner: str = "") -> str:
        """Raise BadName or NameTaken unless a new account, or the renamed `owner`, can have this name.

        Return the identity tag, which tells the new account from earlier owners of the name.
        """
        check_not_foreign(name)
        if not is_valid_name(name):
            raise BadName(
                tr(
                    "Usernames have 1 to 32 characters: lowercase letters, digits, '.', '_' and '-'. They"
                    " start with a letter, do not end with a dot and do not contain two dots in a row."
                )
            )
        if (name in RESERVED and not reserved_names) or await self.exists(name):
            raise NameTaken(tr("The username {name} is taken.", name=name))
        # The user would get the mail for this address.
        if kind := await find_name(self._table, name, owner=owner):
            raise NameTaken(
                tr("The email address {name} already exists (group).", name=name)
                if kind == "group"
                else tr("The email address {name} already exists (alias).", name=name)
            )
        return await check_not_reserved(self._table, name)

    async def exists(self, name: str) -> bool:
        """Return whether the account exists, disabled or not."""
        return await self.get(name) is not None

    async def was_created_with(self, name: str, creator_token: str) -> bool:
        """Return whether the account exists and was created with this token.

        This does not authenticate the user: the password still has to be verified.
        """
        account = await self.get(name)
        if account is None or not creator_token:
            return False
        return hmac.compare_digest(account.creator, _hash_token(creator_token))

    async def get(self, name: str) -> Account | None:
        return await find_account(self._table, name)

    async def verify(self, name: str, password: str, *, client: str = "") -> Account | None:
        """Return the account if it is enabled and this is its password, else None.

        The time taken does not depend on whether the account exists. The number of attempts is not limited:
        use `Authenticator` for passwords that come from the network.
        """
        account = await self.get(name)
        stored = account.password_hash if account and account.has_local_password else None
        matches = await self.passwords.verify(stored, password, client=client, account=name)
        return account if account and matches and not account.disabled else None

    async def change_password(
        self, account: Account, new: str, *, client: str = "", revocation: Revocation | None = None
    ) -> Account:
        """Set a new password and end all sessions, if the account is unchanged since it was verified.

        Raises BadPassword, AccountChanged.
        """
        return await self._set_password(
            account.name, new, account.version, client, revocation=revocation
        )

    async def set_password(
        self,
        name: str,
        new: str,
        *,
        may_be_common: bool = False,
        revocation: Revocation | None = None,
    ) -> Account:
        """Set a new password as an administrator, and end all sessions. Raises BadPassword, NoSuchAccount."""
        return await self._set_password(
            name, new, may_be_common=may_be_common, revocation=revocation, is_by_administrator=True
        )

    async def revoke(self, name: str, revocation: Revocation) -> Account:
        """Start revoking an account's credentials; `Revocations` must finish the work.

        Raises NoSuchAccount, AccountLeaving.
        """
        return await self._change(name, None, end_sessions=True, revocation=revocation)

    async def create_reset_token(self, name: str, creator: Actor, *, sent_to: str = "") -> str:
        """Return a secret token with which the user can choose a new password within `RESET_LINK_S`.

        It replaces an earlier one, see `ResetLink`. Raises NoSuchAccount, AccountLeaving, and AccountChanged
        if it is to be `sent_to` another address than the recovery address.
        """
        token = self._environment.entropy(24).hex()
        await self.put_reset_token(name, token, RESET_LINK_S, creator, sent_to=sent_to)
        return token

    @retry_on_conflict
    async def put_reset_token(
        self,
        name: str,
        token: str,
        valid_s: float,
        creator: Actor,
        *,
        sent_to: str = "",
        is_mailed: bool = False,
    ) -> None:
        """Store a password reset token that the caller has generated. See `create_reset_token`."""
        account, now = await self._changeable(name), self._environment.now()
        account.check_password_is_local()
        if sent_to not in ("", account.recovery_address):
            raise AccountChanged(tr("The recovery email has been changed in the meantime."))
        authority = await authority_of(self._table, creator, now)
        made_by = "" if creator is SYSTEM else creator
        reset = ResetLink(
            token_hash=_hash_token(token),
            expires=now + valid_s,
            creator=made_by,
            authority=authority,
            revokes=account.has_password,
            is_mailed=is_mailed,
        )
        await self._row(name).mutate([account.if_unchanged, RESET_LINK.put(reset)])

    async def links_made_by(self, creator: str) -> AsyncIterator[tuple[Account, ResetLink]]:
        """Yield the reset links of a present or former administrator that are neither expired nor revoked."""
        revoked = (await revocation_id(self._table, creator)).hex()

        async def read(name: str) -> tuple[Account | None, ResetLink | None]:
            stored, slot = await self._row(name).read_many((ACCOUNT, RESET_LINK))
            return account_in(name, stored), slot.value

        async for account, link in self.read_each(read):
            if account is None or link is None or link.creator != creator:
                continue
            is_revoked = not (link.authority or "").endswith(f" {revoked}")
            if not is_revoked and self._environment.now() < link.expires:
                yield account, link

    async def has_valid_reset_token(self, name: str) -> bool:
        found = await self._find_reset(name)
        return found is not None and self._environment.now() < found[0].expires

    async def has_reset_token(self, name: str) -> bool:
        """Return whether an account has an unused password reset token, expired or not.

        A token doesn't count once its creator is no longer an administrator.
        """
        return await self._find_reset(name) is not None

    async def reset_password(
        self,
        name: str,
        token: str,
        new: str,
        *,
        client: str = "",
        kept: frozenset[str] = frozenset(),
    ) -> Account:
        """Set a new password with a token of `create_reset_token`. Raises InvalidLink, BadPassword.

        This begins a revocation, which leaves what is `kept`.
        """
        reset, _ = await self.check_reset_token(name, token)
        revocation = Revocation(
            kept,
            is_by_administrator=bool(reset.creator),
            keeps_recovery_address=not reset.creator,
        )
        return await self._set_password(
            name,
            new,
            client=client,
            reset_token=token,
            revocation=revocation,
            is_by_administrator=bool(reset.creator),
        )

    async def check_reset_token(self, name: str, token: str) -> tuple[ResetLink, IfVersion]:
        """Return a token's `ResetLink`, and the mutation condition that it still exists.

        Raises InvalidLink.
        """
        if found := await self._find_reset(name):
            is_right = hmac.compare_digest(found[0].token_hash, _hash_token(token))
            if is_right and self._environment.now() < found[0].expires:
                return found
        raise InvalidLink(tr("This link has expired or was already used."))

    async def _find_reset(self, name: str) -> tuple[ResetLink, IfVersion] | None:
        slot = await self._row(name).read(RESET_LINK) if is_valid_name(name) else None
        if slot is None or (reset := slot.value) is None:
            return None
        authority = await authority_of(
            self._table, reset.creator or SYSTEM, self._environment.now()
        )
        if authority is None or authority != reset.authority:
            return None
        return reset, slot.if_unchanged()

    async def _set_password(
        self,
        name: str,
        new: str,
        version: int | None = None,
        client: str = "",
        *,
        reset_token: str = "",
        revocation: Revocation | None = None,
        may_be_common: bool = False,
        is_by_administrator: bool = False,
    ) -> Account:
        check_password(name, new, may_be_common=may_be_common)
        password_hash = await self.passwords.hash(new, client=client, account=name)
        times = [PASSWORD_SET, *[PASSWORD_SET_BY_ADMINISTRATOR] * is_by_administrator]
        return await self._change(
            name,
            version,
            [each.put(self._environment.now()) for each in times],
            reset_token=reset_token,
            revocation=revocation,
            check=Account.check_password_is_local,
            end_sessions=True,
            password_hash=password_hash,
            default_password=False,
        )

    async def set_administrator(self, name: str, administrator: bool) -> Account:
        """Give a user administrator rights, or take them away. Ends all sessions. Raises NoSuchAccount."""
        return await self._change(name, None, end_sessions=True, administrator=administrator)

    async def set_recovery_address(
        self, name: str, address: str, version: int | None = None
    ) -> Account:
        """Set the address for forgotten passwords ("": none). Raises NoSuchAccount, AccountChanged."""
        # A link that was sent to the earlier address must not work any more.
        forget_link = [RESET_LINK.delete()]
        return await self._change(
            name,
            version,
            forget_link,
            end_sessions=False,
            recovery_address=address,
            recovery_bindings=await bind(self._table, [address]),
        )

    async def set_quota(self, name: str, quota: int | None, base: Base = NO_BASE) -> Account:
        """Set how many bytes a user may store (0: no limit, None: the default). Raises NoSuchAccount."""
        return await self._change(name, None, end_sessions=False, base=base, quota=quota)

    async def set_link(
        self, name: str, link: ProviderLink | None, version: int | None = None
    ) -> Account:
        """Set or remove an account's link to the OIDC provider, and end all its sessions.

        Raises NoSuchAccount, AccountChanged.
        """
        return await self._change(name, version, end_sessions=True, link=link)

    async def renew_link(self, account: Account, link: ProviderLink) -> Account:
        """Update the times in an account's link after an OIDC login. Raises AccountChanged."""
        return await self._change(account.name, account.version, end_sessions=False, link=link)

    async def last_login(self, name: str) -> float:
        """Return the time of the latest login in Unix seconds, or 0."""
        return await self._row(name).get(LAST_LOGIN, 0.0)

    async def set_enabled(
        self, name: str, enabled: bool, mail: MailChoice | None = None
    ) -> Account:
        """Allow or forbid logging in; forbidding ends all sessions and API tokens.

        Enabling ends the choice for the `mail`. A choice for an account that the directory has disabled
        leaves the directory in charge. Raises NoSuchAccount, ManagedByDirectory.
        """
        changes: dict[str, Any] = {"mail": mail} if mail else {"is_disabled_by_ldap": False}
        if enabled:
            changes = {"mail": "refuse", "is_disabled_by_ldap": False}
        return await self._change(
            name,
            None,
            check=_check_not_disabled_by_ldap if enabled else None,
            end_sessions=not enabled,
            disabled=not enabled,
            **changes,
        )

    @retry_on_conflict
    async def lock(self, name: str, new_owner: str) -> None:
        """Disable an account for its deletion, if it exists. It cannot be changed until `unlock`."""
        account = await self.get(name)
        if account is None or (
            account.is_leaving and account.disabled and account.new_owner == new_owner
        ):
            return
        was_disabled = account.leaving.was_disabled if account.leaving else account.disabled
        locked = msgspec.structs.replace(
            account,
            disabled=True,
            leaving=keep_unknown(account.leaving, _Leaving(new_owner, was_disabled)),
        )
        operations = [account.if_unchanged, locked.put, *await self._end_sessions(name)]
        operations += await self._deletions(name, API_TOKENS)
        await self._row(name).mutate(operations)
        await self._announce_logout(name)

    @retry_on_conflict
    async def unlock(self, name: str) -> None:
        """Undo `lock`, if the account is locked. Its sessions and API tokens stay ended."""
        account = await self.get(name)
        if account is not None and account.leaving is not None:
            unlocked = msgspec.structs.replace(
                account, disabled=account.leaving.was_disabled, leaving=None
            )
            await self._prepare_enabling(account, unlocked)
            await self._row(name).mutate([account.if_unchanged, unlocked.put])

    @retry_on_conflict
    async def close_locked(self, name: str) -> bool:
        """Make a locked account stay disabled after `unlock`, without its password and admin access.

        Return whether there is such an account.
        """
        account = await self.get(name)
        if account is None or account.leaving is None:
            return False
        closed = msgspec.structs.replace(
            account,
            leaving=msgspec.structs.replace(account.leaving, was_disabled=True),
            is_disabled_by_ldap=False,
            mail=account.mail if account.leaving.was_disabled else "keep",
            administrator=False,
            password_hash=_NO_PASSWORD if account.has_local_password else account.password_hash,
        )
        await self._row(name).mutate([account.if_unchanged, closed.put])
        return True

    async def delete(self, name: str) -> None:
        """Delete the row of an account. `leaving.deletions` does this after deleting its data."""
        await self._row(name).delete_all()
        await self._index.delete(USER_NAMES[name])

    async def names(self) -> AsyncIterator[str]:
        """Yield all names in alphabetical order, possibly including some whose account was never created.

        Only the index is read, so this works while single accounts are unavailable.
        """
        async for each in self._index.scan(USER_NAMES):
            yield each.key

    async def count(self, limit: int, deadline_s: float) -> int:
        """Return the number of account names, up to `limit`, see `names`."""
        return len((await self._index.with_deadline(deadline_s).take(USER_NAMES, limit)).keys())

    async def find_names(self, prefix: str, limit: int, following: str = "") -> list[str]:
        """Return the first names with this prefix that are greater than `following`, see `names`."""
        span = USER_NAMES.starting_with(prefix).after(following)
        return (await self._index.page(span, limit)).keys()

    async def all(self) -> AsyncIterator[Account]:
        """Yield all accounts in the order of their names."""
        async for account in self.read_each(self.get):
            if account is not None:
                yield account

    async def read_each[T](self, read: Callable[[str], Coroutine[Any, Any, T]]) -> AsyncIterator[T]:
        """Yield the result of a short read for each of `names`. Several run at once, see `gather_paced`."""
        async for page in self._index.pages(USER_NAMES):
            async for result in gather_paced(self._environment, map(read, page.keys())):
                yield result

    async def has_administrator(self, is_wanted: Callable[[Account], bool]) -> bool:
        """Return whether an enabled administrator passes a test. Mostly, only that account is read."""

        def is_match(account: Account | None) -> bool:
            return account is not None and account.is_enabled_admin and is_wanted(account)

        for name in sorted(self._seen_administrators):
            if is_match(await self.get(name)):
                return True
        async for account in self.all():
            if is_match(account):
                self._seen_administrators.add(account.name)
                return True
        return False

    async def is_last_administrator(self, account: Account) -> bool:
        if not account.is_enabled_admin:
            return False
        return not await self.has_administrator(lambda each: each.name != account.name)

    async def needs_first_administrator(self, name: str) -> bool:
        """Return whether the initial administrator account `name` must be created.

        That is so if there is neither an administrator nor an account `name`, and none was deleted.
        """
        if await self.exists(name) or await was_administrator_deleted(self._table):
            return False
        # The administrators in a restored backup can have other names.
        async for account in self.all():
            if account.is_admin:
                return False
        return True

    async def mark_default_password(self, account: Account) -> None:
        """Record that everybody knows an account's password, and end its sessions, unless it has changed."""
        with suppress(AccountChanged, AccountLeaving, NoSuchAccount, Conflict):
            await self._change(
                account.name, account.version, end_sessions=True, default_password=True
            )

    async def has_default_password(self, name: str) -> bool:
        """Return whether the account exists and still has the well-known default password."""
        account = await self.get(name)
        return account is not None and account.default_password

    async def administrators(self) -> list[Account]:
        """Return all enabled administrators. Changes by other processes can take a minute to show."""
        # This reads all accounts, and other mail servers can cause it by mail to `postmaster`.
        valid_until(0)
        now_s = self._environment.reactor.seconds()
        if now_s < self._administrators_expire_s:
            return self._administrators
        changes = self._administrator_changes
        found = [each async for each in self.all() if each.is_enabled_admin]
        if changes == self._administrator_changes:
            self._administrators = found
            self._administrators_expire_s = now_s + _ADMINISTRATORS_KEPT_S
        return found

    @retry_on_conflict
    async def _change(
        self,
        name: str,
        version: int | None,
        more: Sequence[SubOperation] = (),
        *,
        end_sessions: bool,
        reset_token: str = "",
        revocation: Revocation | None = None,
        base: Base = NO_BASE,
        check: Callable[[Account], None] | None = None,
        **changes: str | bool | int | ProviderLink | Bindings | None,
    ) -> Account:
        """Change fields of an account, and execute `more` operations in the same mutation.

        Raise AccountChanged if the account does not have the given version, and InvalidLink if a given
        `reset_token` is not valid. `check` can refuse the change by raising an error.
        """
        account = await self._changeable(name)
        if version not in (None, account.version):
            raise AccountChanged(
                tr("The account has been changed in the meantime. Please try again.")
            )
        if check is not None:
            check(account)
        kept = revocation.applied_to(account) if revocation else account
        changed = msgspec.structs.replace(kept, **base.merge(changes, values_of(kept, changes)))
        operations: list[SubOperation] = [account.if_unchanged, changed.put, *more]
        if reset_token:
            operations.append((await self.check_reset_token(name, reset_token))[1])
        if revocation:
            operations.extend(await self._begin_revocation(name, revocation))
        if revocation or changed.password_hash != account.password_hash:
            operations.append(KNOWN_CLIENTS.put(StoredClients(was_reset=True)))
        if changed.disabled or (revocation and not revocation.kept):
            operations.extend(await self._deletions(name, API_TOKENS))
        if end_sessions:
            operations.extend(await self._end_sessions(name))
        await self._prepare_enabling(account, changed)
        result = await self._row(name).mutate(operations)
        if account.is_admin or changed.is_admin:
            self._administrators_expire_s = 0.0
            self._administrator_changes += 1
        if end_sessions and not revocation:
            await self._announce_logout(name)
        return msgspec.structs.replace(changed, version=result.version)

    async def _announce_logout(self, name: str) -> None:
        for listener in self.logout_listeners:
            await listener(name)

    async def _prepare_enabling(self, account: Account, changed: Account) -> None:
        if account.disabled and not changed.disabled:
            for prepare in self.before_enabling:
                await prepare(account.name)

    async def check_changeable(self, name: str) -> None:
        """Raise NoSuchAccount or AccountLeaving unless an account can be changed."""
        await self._changeable(name)

    async def _changeable(self, name: str) -> Account:
        account = await get_account(self._table, name)
        if account.is_leaving:
            raise AccountLeaving(
                tr("The account {name} is being deleted.", name=account_name(name))
            )
        return account

    async def _begin_revocation(self, name: str, revocation: Revocation) -> Sequence[SubOperation]:
        operations: list[SubOperation] = [REVOKING.put(True)]
        if revocation.pauses_all:
            operations.append(PAUSES_ALL.put(True))
        # What an unfinished revocation has to end cannot be kept.
        kept = frozenset[str]() if await self._row(name).read(REVOKING) else revocation.kept
        if kept:
            operations.append(KEPT_BY_REVOCATION.put(sorted(kept)))
        else:
            operations.extend(await self._deletions(name, APP_PASSWORDS))
        if PENDING_WORK_KEY not in kept:
            operations.append(REVOCATION_ID.put(self._environment.entropy(8).hex().encode()))
        return operations

    async def _end_sessions(self, name: str) -> Sequence[SubOperation]:
        """Return operations that delete all sessions, and fail if a session is started in the meantime."""
        last_login = await self._row(name).read(LAST_LOGIN)
        deletions = await self._deletions(name, SESSIONS)
        others = TRUSTED_DEVICES.delete(), PENDING_LOGINS.delete(), RESET_LINK.delete()
        return [last_login.if_unchanged(), *deletions, *others]

    async def _deletions(self, name: str, span: Span[str, Any]) -> Sequence[SubOperation]:
        """Return operations that delete a range of an account's cells. If there are many, delete some now."""
        row = self._row(name)
        while True:
            page = await row.page(span, _MAX_DELETIONS)
            deletions = [each.delete() for each in page]
            if not page.more:
                return deletions
            await row.mutate(deletions)

    def _row(self, name: str) -> Row:
        return USER_ROWS.open(self._table, name)


def _check_not_disabled_by_ldap(account: Account) -> None:
    if account.disabled and account.is_disabled_by_ldap:
        raise ManagedByDirectory(
            tr(
                "{name} is disabled or missing in the organization's directory.",
                name=account_name(account.name),
            )
        )


def _hash_token(token: str) -> str:
    return hashlib.sha256(b"creator\0" + token.encode()).hexdigest()
