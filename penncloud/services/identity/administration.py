"""Administrators' actions on accounts and groups, shared by the web pages, the commands and the API.

Each change is recorded in the audit log. `actor` is the administrator's account, or the user of a command.
The managers of a group change its members through `OwnGroups`.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from datetime import datetime
from functools import partial
from typing import Any, Final
from urllib.parse import urlencode

import msgspec
from attrs import evolve, frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import account_name, tr
from penncloud.platform.scheduling.long_work import chunks
from penncloud.platform.text.sizes import quota_with_unit
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.base.consequences import MailChoice
from penncloud.services.base.edits import NO_BASE, Base, values_of
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.migrations import Migrations
from penncloud.services.base.records import AccountKey, RowCache
from penncloud.services.base.rights import SYSTEM, NotAllowed
from penncloud.services.formats.times import utc_time
from penncloud.services.identity.accounts import (
    ACCOUNT,
    ADMIN,
    Account,
    Accounts,
    BadName,
    NoSuchAccount,
    account_in,
    get_account,
    is_valid_name,
)
from penncloud.services.identity.cloud_settings import CloudSettings
from penncloud.services.identity.credentials import LAST_LOGIN
from penncloud.services.identity.groups import BadGroup, Groups, NoSuchGroup
from penncloud.services.identity.guests.members import GuestMembers
from penncloud.services.identity.guests.recipients import is_outsider
from penncloud.services.identity.invitations import Invitations
from penncloud.services.identity.logins.app_passwords import NewAppPassword
from penncloud.services.identity.logins.authentication import Authenticator
from penncloud.services.identity.logins.credential_issuer import CredentialIssuer
from penncloud.services.identity.logins.requesters import Requester, account_for
from penncloud.services.identity.logins.revocation import Revocations, Revoked
from penncloud.services.identity.people import People
from penncloud.services.identity.profiles import (
    PROFILE_FIELDS,
    Person,
    ProfileChange,
    check_typed_name,
)
from penncloud.services.identity.quotas import Quotas, Usage
from penncloud.services.identity.renamed_users import shown_name
from penncloud.services.identity.rows import GROUP_JSON_KEYS, TOGGLES, USER_ROWS, Group
from penncloud.store.table import Table

MAX_KEPT_BYTES: Final = 4 * 1024 * 1024
_CONCURRENT_READS: Final = 50
_NAMES_IN_ENTRY: Final = 50
_ROLES: Final = ("readers", "managers")


class OwnAccount(PennCloudError):
    """An administrator tried to lock themselves out, or to remove their own second factor.

    Removing it needs their password.
    """

    def __init__(self) -> None:
        super().__init__(tr("You cannot do this with your own account."))


class AlwaysAdministrator(PennCloudError):
    """The account `admin` is an administrator by its name, so it cannot lose that role."""


class LastAdministrator(PennCloudError):
    """Only a command can try this: on the pages and in the API, another administrator is acting."""

    def __init__(self) -> None:
        super().__init__(
            "The last administrator cannot lose the role. Make another user an administrator first."
        )


class SignUpClosed(PennCloudError):
    """An invitation link cannot be used, because only administrators can create accounts."""


class Storage(msgspec.Struct, frozen=True):
    """A user's storage use in bytes, in total and by feature. A limit of 0 means unlimited."""

    used_bytes: int
    limit_bytes: int
    used_bytes_by_feature: dict[str, int]


class User(msgspec.Struct, frozen=True):
    """An account. `quota_bytes` is null for the default of the cloud, and 0 for no limit.

    `full_name` and `time_zone` are empty if they are not set. An `invited` user has no password yet.
    `mail` is what happens to the mail of a disabled user, and `forward_to` where it is forwarded. They are
    null if they do not apply. Mail whose target was deleted is kept.
    """

    name: AccountKey
    full_name: str
    time_zone: str
    has_photo: bool
    created: datetime
    last_login: datetime | None
    enabled: bool
    mail: MailChoice | None
    forward_to: AccountKey | None
    invited: bool
    administrator: bool
    two_factor: bool
    groups: list[str]
    quota_bytes: int | None
    storage: Storage


_SETTINGS: Final[Any] = [*((each, bool) for each in TOGGLES), ("quota", int | None)]
_Settings: Any = msgspec.defstruct("Settings", _SETTINGS, kw_only=True, rename=GROUP_JSON_KEYS)


class UserGroup(_Settings, frozen=True):  # type: ignore[misc, call-arg]
    """A group of users, which is also a mail address.

    A member whose name begins with `_` is a guest.
    `readers` cannot change what the group owns, and `managers` add and remove members; both are members.
    `outside` are addresses that only get its mail. With `members_only`, it accepts mail only from members.
    `quota_bytes` is null for the default of the cloud, and 0 for no limit.
    """

    name: str
    description: str
    members: tuple[AccountKey, ...]
    readers: tuple[AccountKey, ...]
    managers: tuple[AccountKey, ...]
    outside: tuple[str, ...]


def public_group(group: Group) -> UserGroup:
    """Convert a group to the `UserGroup` that the API and `--json` output."""
    return UserGroup(**values_of(group, UserGroup.__struct_fields__))


@frozen
class UserDetails:
    """An account with its profile, groups and other details. `last_login` is in Unix seconds, or 0."""

    account: Account
    last_login: float
    groups: list[str]
    usage: Usage
    person: Person

    @property
    def public(self) -> User:
        """Convert to the `User` that the API and `--json` output."""
        account, usage = self.account, self.usage
        return User(
            name=account.name,
            full_name=self.person.full_name,
            time_zone=self.person.time_zone,
            has_photo=bool(self.person.photo),
            created=utc_time(account.created),
            last_login=utc_time(self.last_login) if self.last_login else None,
            enabled=not account.disabled,
            mail=account.mail if account.disabled else None,
            forward_to=None,  # see `DisabledUsers.public`
            invited=account.is_invited,
            administrator=account.is_admin,
            two_factor=account.two_factor,
            groups=self.groups,
            quota_bytes=account.quota,
            storage=Storage(usage.total, usage.quota, dict(usage.parts)),
        )


@frozen
class UserAdministration:
    """Administers users and groups, and records each change in the audit log.

    Methods raise Unavailable, and the errors of the `Accounts` or `Groups` method that they call.
    """

    _table: Table
    _accounts: Accounts
    _authenticator: Authenticator
    _groups: Groups
    _invitations: Invitations
    _settings: CloudSettings
    _quotas: Quotas
    _audit: AuditLog
    _people: People
    _credential_issuer: CredentialIssuer
    _revocations: Revocations
    _migrations: Migrations
    guest_members: GuestMembers
    _kept: RowCache[tuple[str, int], UserDetails | None]  # by name and default quota

    async def user(self, name: str) -> UserDetails:
        """Return the details of a user. Raises NoSuchAccount."""
        found = await self._read(name, await self._quotas.default_quota())
        if found is None:
            raise NoSuchAccount(tr("There is no account {name}.", name=account_name(name)))
        return evolve(
            found, person=await self._people.get(name), groups=await self._groups.of(name)
        )

    async def users(self, names: Sequence[str]) -> list[UserDetails]:
        """Return the details of the named users, skipping accounts that don't exist."""
        groups_of = await self._groups.of_each(names)
        people = await self._people.get_many(names, must_be_exact=True)
        quota, found = await self._quotas.default_quota(), list[UserDetails]()
        for some in chunks(names, _CONCURRENT_READS):
            reads = {(name, quota): partial(self._read, name, quota) for name in some}
            for each in filter(None, await self._kept.get_many(reads)):
                name = each.account.name
                found.append(evolve(each, person=people[name], groups=groups_of[name]))
        return found

    async def _read(self, name: str, default_quota: int) -> UserDetails | None:
        """Read a user's account, last login and storage use, but not their groups and profile.

        Lists read those for all users together.
        """
        if not is_valid_name(name):
            return None
        stored, login = await USER_ROWS.open(self._table, name).read_many((ACCOUNT, LAST_LOGIN))
        if (account := account_in(name, stored)) is None:
            return None
        quota = default_quota if account.quota is None else account.quota
        usage = await self._quotas.usage_within(name, quota)
        return UserDetails(account, login.value_or(0.0), [], usage, Person(name))

    async def create_user(self, actor: str, name: str, password: str, full_name: str = "") -> None:
        """Create an account. Raises BadProfile."""
        full_name = check_typed_name(full_name)
        await self._accounts.create(name, password, reserved_names=True, client=actor)
        await self._audit.record(actor, "create account", name)
        if full_name:
            await self._people.update(name, full_name=full_name)

    async def change_profile(
        self, actor: str, name: str, change: ProfileChange, base: Base = NO_BASE
    ) -> Person:
        """Change a user's profile (see `People.change`).

        Users' changes to their own profiles are not audited, because the log is kept for ever.
        """
        if actor == name:
            return await self._people.change(name, change, base)
        old = await self._people.get(name)
        person = await self._people.change(name, change, base)
        changed = [x for x in (*PROFILE_FIELDS, "photo") if getattr(old, x) != getattr(person, x)]
        await self._audit.record(actor, "change profile", name, ", ".join(changed))
        return person

    async def set_password(self, actor: str, name: str, password: str) -> Revoked:
        """Set a user's password, revoke all other credentials, and return what was revoked."""
        revoked = await self._revocations.revoke(actor, name, password)
        await self._audit.record(actor, "change password", name)
        return revoked

    async def revoke(self, actor: str, name: str) -> Revoked:
        """Revoke a user's credentials, and pause all shares and links (see `Revocations.revoke`).

        Raises OwnAccount if the actor could not log in again.
        """
        if name == actor and not (await self.user(name)).account.has_password:
            raise OwnAccount
        return await self._revocations.revoke(actor, name, pauses_all=True)

    async def check_disabling(self, actor: str, name: str) -> None:
        """Raise the error with which `set_enabled` would refuse to disable an account."""
        if name == actor:
            raise OwnAccount
        await self._accounts.check_changeable(name)

    async def set_enabled(
        self, actor: str, name: str, enabled: bool, mail: MailChoice | None = None
    ) -> Account:
        """Enable or disable an account. Raises OwnAccount if the actor would disable their own.

        Without a choice for the `mail`, see `mail_after_disabling`.
        """
        if name == actor and not enabled:
            raise OwnAccount
        old = await get_account(self._table, name)
        if not enabled and not old.disabled:
            mail = mail or mail_after_disabling(old)
        account = await self._accounts.set_enabled(name, enabled, mail)
        await self.follow_switch(actor, account)
        return account

    async def follow_switch(self, actor: str, account: Account) -> None:
        """Record that an account was enabled or disabled, and tell the features."""
        action = "disable account" if account.disabled else "enable account"
        await self._audit.record(actor, action, account.name)
        await self._people.try_to_follow(account.name)
        if account.disabled:
            await self._revocations.follow_disabling(account)

    async def set_administrator(self, actor: str, name: str, administrator: bool) -> None:
        """Grant or remove administrator rights. Raises OwnAccount, AlwaysAdministrator, LastAdministrator."""
        if name == actor and not administrator:
            raise OwnAccount
        if name == ADMIN and not administrator:
            raise AlwaysAdministrator(
                tr("{admin} is always an administrator. You can disable the account.", admin=ADMIN)
            )
        account = await get_account(self._table, name)
        if not administrator and await self._accounts.is_last_administrator(account):
            raise LastAdministrator
        await self._accounts.set_administrator(name, administrator)
        action = f"{'grant' if administrator else 'remove'} administrator rights"
        await self._audit.record(actor, action, name)
        if not administrator:
            await self._revocations.follow_lost_role(name)

    async def set_quota(
        self, actor: str, name: str, quota: int | None, base: Base = NO_BASE
    ) -> None:
        account = await self._accounts.set_quota(name, quota, base)
        await self._audit.record(actor, "change quota", name, quota_with_unit(account.quota))

    async def turn_off_two_factor(self, actor: str, name: str) -> None:
        """Remove another user's second factors. Raises OwnAccount, NoSuchAccount."""
        if name == actor:
            raise OwnAccount
        await self._authenticator.two_factor.turn_off(name, SYSTEM)
        await self._audit.record(actor, "turn off two-factor authentication", name)

    async def end_lockout(self, actor: str, name: str) -> None:
        """Let another user log in again after too many failed attempts. Raises OwnAccount, NoSuchAccount."""
        # Otherwise a stolen session of an administrator would allow unlimited guesses of the password.
        if name == actor:
            raise OwnAccount
        await get_account(self._table, name)
        await self._authenticator.end_lockout(name)
        await self._audit.record(actor, "unlock account", name)

    async def create_app_password(self, actor: str, name: str, label: str) -> str:
        """Create and return an app password for a user. Raises NoSuchAccount, TooManyPasswords."""
        password = await self._credential_issuer.add(
            self._authenticator.app_passwords, name, NewAppPassword(label), SYSTEM
        )
        await self._audit.record(actor, "create app password", name, label)
        return password

    async def create_reset_link(
        self, actor: str, name: str, cloud_url: str, *, requester: Requester
    ) -> str:
        """Return a link with which a user can choose a new password.

        All other credentials end now, and again at its use, because the old password works until then.
        Administrators who reset their own password stay logged in, to see the link.
        """
        account = await get_account(self._table, name)
        account.check_password_is_local()
        if name != actor and not await self._revocations.is_unused(account):
            await self._revocations.revoke(actor, name)
        token = await self._accounts.create_reset_token(name, actor)
        await self._audit.record(actor, "reset password", name)
        await self._check_still_logged_in(requester)
        return reset_link(cloud_url, name, token)

    async def invite(self, actor: str, note: str, cloud_url: str, requester: Requester) -> str:
        """Return a link with which one person can create an account. Raises SignUpClosed."""
        if (await self._settings.stored()).sign_up == "closed":
            raise SignUpClosed(
                tr(
                    "Sign-up is closed, so the link would not work. First allow sign-up by invitation."
                )
            )
        token = await self._invitations.create(actor, note)
        await self._audit.record(actor, "invite", note)
        await self._check_still_logged_in(requester)
        return _link(cloud_url, "signup", invitation=token)

    async def revoke_invitation(self, actor: str, invitation_id: str) -> None:
        """End a link that `invite` has returned, if it is still valid."""
        for each in await self._invitations.all():
            if each.id == invitation_id:
                await self._invitations.revoke(each.id)
                await self._audit.record(
                    actor, "revoke invitation", each.note, f"of {each.creator}"
                )

    async def _check_still_logged_in(self, requester: Requester) -> None:
        """Raise AccessChanged if the actor's login has ended, so that no new link is returned to them."""
        if requester is not SYSTEM:
            await account_for(self._table, requester.name, requester)

    async def set_groups(
        self, actor: str, user: str, groups: Collection[str], base: Base = NO_BASE
    ) -> None:
        old = await self._groups.of(user)
        await self._groups.set_groups(user, groups, base)
        details = _difference(old, await self._groups.of(user))
        await self._audit.record(actor, "change groups", user, details)

    async def create_group(
        self, actor: str, name: str, description: str = "", members: Collection[str] = ()
    ) -> Group:
        members = await self.guest_members.invite(actor, members)
        group = await self._groups.create(name, description, members)
        await self._audit.record(actor, "create group", name, await self._members_change((), group))
        await self.guest_members.welcome((), group)
        return group

    async def update_group(
        self, actor: str, name: str, changes: Mapping[str, Any], base: Base = NO_BASE
    ) -> Group:
        """Change some settings of a group.

        The addresses in `outside` must have passed through `user_name`, so none is local.
        """
        for each in changes.get("outside", ()):
            if "@" not in each:
                raise BadGroup(
                    tr("“{text}” is not an email address outside this cloud.", text=each[:100])
                )
        old = await self._groups.get(name)
        if changes.get("has_address_book"):  # The previous release would tell apps that it is gone.
            await self._migrations.require_finalized(NEW_FORMATS)
        roles = {x: await self._role_holders(changes[x]) for x in _ROLES if x in changes}
        group = await self._groups.update(name, base, **{**changes, **roles})
        before, after = (msgspec.to_builtins(public_group(each)) for each in (old, group))
        if changed := [key for key in after if before[key] != after[key]]:
            details = "; ".join(
                f"{key}: {_setting(key, before[key], after[key])}" for key in changed
            )
            await self._audit.record(actor, f"change {', '.join(changed)} of group", name, details)
        return group

    async def set_members(self, actor: str, name: str, users: Collection[str]) -> Group:
        old = await self._groups.get(name)
        group = await self._groups.set_members(name, await self.guest_members.invite(actor, users))
        details = await self._members_change(old.members, group)
        await self._audit.record(actor, "save group", name, details)
        await self.guest_members.welcome(old.members, group)
        return group

    async def _members_change(self, old: Collection[str], group: Group) -> str:
        logged = self.guest_members.logged_names
        return _difference(await logged(old), await logged(group.members))

    async def _role_holders(self, names: Collection[str]) -> list[str]:
        try:
            return await self.guest_members.stored_names(names)
        except BadName:
            return list(names)  # `Groups.update` names the one who is not a member.

    async def add_members(
        self, actor: str, name: str, users: Sequence[str], *, is_delegated: bool = False
    ) -> Group:
        """Add users to a group. An administrator can also add guests, by their addresses.

        Raises UpgradePending for a guest.
        """
        old = await self._groups.get(name) if any(map(is_outsider, users)) else None
        if old and not is_delegated:
            users = await self.guest_members.invite(actor, users)
        elif old:
            # A guest gets the group's mail, and all that others have shared with the group.
            raise NoSuchAccount(tr("Only an administrator can add guests to a group."))
        group = await self._groups.add(name, *users, is_delegated=is_delegated)
        for some in chunks(await self.guest_members.logged_names(users), _NAMES_IN_ENTRY):
            await self._audit.record(actor, f"add {', '.join(some)} to group", name)
        if old:
            await self.guest_members.welcome(old.members, group)
        return group

    async def remove_members(
        self, actor: str, name: str, users: Sequence[str], *, is_delegated: bool = False
    ) -> Group:
        """Remove users or guests from a group. Raises BadName for an outside address that is no guest's."""
        users = await self.guest_members.stored_names(users)
        group = await self._groups.remove(name, *users, is_delegated=is_delegated)
        logged = await self.guest_members.logged_names(users)
        await self._audit.record(actor, f"remove {', '.join(logged)} from group", name)
        return group


@frozen
class OwnGroups:
    """Lets a user view their own groups, and change the members of the groups they manage.

    Methods raise Unavailable, and NoSuchGroup unless the user is a member.
    """

    _groups: Groups
    _admin: UserAdministration
    _user: str

    async def all(self) -> list[Group]:
        return await self._groups.joined(self._user)

    async def get(self, name: str) -> Group:
        for group in await self._groups.find_all([name] if is_valid_name(name) else []):
            if self._user in group.members:
                return group
        raise NoSuchGroup(tr("You are not in a group {name}.", name=name))

    async def add_members(self, name: str, users: Sequence[str]) -> Group:
        """Add members to a group that the user manages. Raises NotAllowed, NoSuchAccount."""
        await self._managed(name)
        return await self._admin.add_members(self._user, name, users, is_delegated=True)

    async def check_removal(self, name: str, user: str) -> Group:
        """Return the group if the user may remove a member from it. Raises NotAllowed, BadName."""
        group = await self._managed(name)
        await self._admin.guest_members.stored_names([user])
        if user in group.managers:
            raise NotAllowed(tr("Only an administrator can remove a manager."))
        return group

    async def remove_member(self, name: str, user: str) -> Group:
        """Remove a member from a group that the user manages. Raises NotAllowed, BadName."""
        group = await self.check_removal(name, user)
        [user] = await self._admin.guest_members.stored_names([user])
        if user not in group.members:
            return group  # `user` can be any string, which must not reach the audit log.
        return await self._admin.remove_members(self._user, name, [user], is_delegated=True)

    async def _managed(self, name: str) -> Group:
        group = await self.get(name)
        if self._user not in group.managers:
            raise NotAllowed(tr("Only the managers of {name} can change its members.", name=name))
        return group


def _difference(old: Collection[str], new: Collection[str]) -> str:
    """Describe the change of a list of names for the audit log."""
    changes = {"added": set(new) - set(old), "removed": set(old) - set(new)}
    return ", ".join(
        f"{verb} {' '.join(sorted(names))}" for verb, names in changes.items() if names
    )


def _setting(key: str, old: Any, new: Any) -> str:
    """Describe the new value of a field of `UserGroup` for the audit log."""
    if key == "quota_bytes":
        return quota_with_unit(new)
    if isinstance(new, bool):
        return "on" if new else "off"
    return _difference(old, new) if isinstance(new, tuple) else str(new)


def mail_after_disabling(account: Account) -> MailChoice:
    """Return what happens to a user's mail if nobody chooses: it is kept, or an earlier choice stays."""
    return account.mail if account.disabled else "keep"


def reset_link(cloud_url: str, name: str, token: str) -> str:
    return _link(cloud_url, "reset", name=shown_name(name), token=token)


def _link(cloud_url: str, page: str, **fields: str) -> str:
    return f"{cloud_url.rstrip('/')}/{page}?{urlencode(fields)}"
