"""Renames users. No data moves, see `renamed_users`.

1. The new name is added to the account's names. From then on nobody else can take it.
2. The name is checked again, because a user, group or alias may have got it at the same time.
3. It becomes the current name, and a job copies it to the profile and the directory.

After a crash before step 3, the name is an alias of the account, and renaming again completes the change.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial
from typing import Final

from attrs import field, frozen
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import account_name, tr, trc
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.consequences import Consequence, Preview
from penncloud.services.base.findings import Finding
from penncloud.services.base.jobs.queue import JobKind, Jobs
from penncloud.services.identity.accounts import (
    Account,
    AccountLeaving,
    Accounts,
    NameTaken,
    get_account,
)
from penncloud.services.identity.bindings import retire_name
from penncloud.services.identity.cloud_settings import (
    HAS_APPLICATIONS,
    RENAMED_USERS,
    SETTINGS_ROW,
    CloudSettings,
)
from penncloud.services.identity.people import People
from penncloud.services.identity.renamed_users import AccountNames
from penncloud.services.identity.rows import (
    DELETION_ROW,
    LAST_USERNAMES,
    USER_INDEX_ROW,
    USER_NAMES,
    LastUsername,
    find_name,
)
from penncloud.services.identity.user_names import user_name
from penncloud.store.table import Table

FOLLOW_RENAME: Final = JobKind(
    "rename", "Copies the new name of a user to the profile.", is_per_owner=True
)
# Every server keeps all of these names in memory, and reads them with the settings.
MAX_LATER_NAMES: Final = 2000
MAX_LATER_NAMES_PER_ACCOUNT: Final = 10
_MAX_LAST_USERNAMES: Final = 50


class TooManyNames(PennCloudError):
    """The account or the cloud has reached its limit of names from renames."""


@frozen
class Renaming:
    """Previews and performs renames. Every method raises Unavailable."""

    _table: Table
    _accounts: Accounts
    _people: People
    _settings: CloudSettings
    _jobs: Jobs
    _audit: AuditLog
    _domains: list[str]
    # They get an account's key and its new name, and yield further consequences.
    previewers: list[Callable[[str, str], AsyncIterator[Consequence]]] = field(factory=list)
    # They get an account's key and one of its names, before that is released.
    release_listeners: list[Callable[[str, str], Awaitable[None]]] = field(factory=list)

    async def preview(self, name: str, typed: str, *, hides_old: bool | None = None) -> Preview:
        """Return the consequences of `rename`, and raise its errors. Nothing is changed."""
        account, new = await self._check(name, typed)
        renamed = self._settings.renamed
        old, was_hiding = renamed.username(account.name), renamed.hides_old(account.name)
        old_names = [each for each in renamed.all_names(account.name) if each != new]
        if hides_old is None:
            hides_old = was_hiding
        logins = [_login(each, is_hidden=hides_old) for each in old_names]
        if new == old:
            return Preview.of(logins if hides_old != was_hiding else ())
        has_applications = await SETTINGS_ROW.open(self._table).get(HAS_APPLICATIONS, False)
        found = _consequences(account, old, new, self._domains[0]) + logins
        full_name = (await self._people.get(account.name)).full_name
        if full_name and not account.ldap_id:
            text = tr(
                "The full name stays “{full_name}”. You can change it in the profile.",
                full_name=full_name,
            )
            found.append(Consequence("change", "profile", new, text))
        if has_applications:
            found.append(_application_warning(old, new))
        for previewer in self.previewers:
            found += [each async for each in previewer(account.name, new)]
        return Preview.of(found)

    async def rename(
        self, actor: str, name: str, typed: str, *, hides_old: bool | None = None
    ) -> str:
        """Give the account that has or had `name` a new username, and return that.

        `hides_old` sets whether logins and searches refuse its other names, also if the username stays.
        Raises NoSuchAccount, AccountLeaving, BadName, NameTaken and TooManyNames.
        """
        account, new = await self._check(name, typed)
        key, renamed = account.name, self._settings.renamed
        old = renamed.username(key)
        if new != old:
            if new != key:
                await self._claim(key, new)
            await self._change(key, partial(_with_current, key, new))
            await self._audit.record(actor, "rename user", f"{old} to {new}")
        if hides_old not in (None, renamed.hides_old(key)) and len(renamed.all_names(key)) > 1:
            await self._change(key, lambda names: replace(names, hides_old=hides_old))
            await self._audit.record(
                actor, "refuse old names" if hides_old else "accept old names", key
            )
        await self.follow(key)
        return new

    async def follow(self, key: str) -> None:
        """Copy an account's current username to its profile."""
        while (account := await self._accounts.get(key)) and not account.is_leaving:
            username = (await self._settings.read_renamed()).username(key)
            # Checked again after a write, which may have overtaken that of a later rename.
            if (await self._people.get(key)).username == username:
                return
            await self._people.set_username(key, username)

    async def remember_username(self, key: str) -> None:
        """Keep the username of an account that is about to be erased, for what it leaves behind."""
        username = (await self._settings.read_renamed()).username(key)
        if username == key or (account := await self._accounts.get(key)) is None:
            return
        last = LastUsername(account.tag, account.created, username)

        def add(known: tuple[LastUsername, ...] | None) -> tuple[LastUsername, ...]:
            return tuple(dict.fromkeys((*(known or ()), last)))[-_MAX_LAST_USERNAMES:]

        await DELETION_ROW.open(self._table).update(LAST_USERNAMES[key], add)

    async def release(self, key: str) -> None:
        """Free the later names of a deleted account."""
        if key in await SETTINGS_ROW.open(self._table).get(RENAMED_USERS, {}):
            await self._change(key, lambda _: AccountNames(key, ()))

    async def release_unused(self, actor: str, name: str) -> bool:
        """Free a name that an existing account got in a rename, and no longer has as its username.

        Return False for any other name.
        """
        renamed = await self._settings.read_renamed()
        key = renamed.key(name)
        account = await self._accounts.get(key) if name in renamed.unused_names(key) else None
        if account is None or account.is_leaving:
            return False
        await retire_name(self._table, name)
        for listener in self.release_listeners:
            await listener(key, name)
        await self._change(key, partial(_without, name))
        await self._audit.record(actor, "release name", name)
        return True

    async def findings(self) -> list[Finding]:
        """Report later names that a group or alias has too, as a crash while creating it can leave them."""
        await self._settings.refresh()
        found = []
        for name, key in self._settings.renamed.keys_by_later_name.items():
            kind = await find_name(self._table, name, owner=key)
            # The aliases of a deleted account lead to its new owner.
            if kind and (account := await self._accounts.get(key)) and not account.is_leaving:
                found.append(_conflict(name, is_group=kind == "group"))
        return found

    async def _check(self, name: str, typed: str) -> tuple[Account, str]:
        """Return the account and its new name, or raise the errors of `rename`."""
        renamed = await self._settings.read_renamed()
        account = await get_account(self._table, renamed.key(name))
        if account.is_leaving:
            raise AccountLeaving(
                tr("The account {name} is being deleted.", name=account_name(account.name))
            )
        new = user_name(typed, self._domains)
        if new not in renamed.all_names(account.name):
            await self._accounts.check_name(new, owner=account.name)
            _check_limits(await SETTINGS_ROW.open(self._table).get(RENAMED_USERS, {}), account.name)
        return account, new

    async def _claim(self, key: str, new: str) -> None:
        """Add a name to those of an account. Raises NameTaken, TooManyNames."""
        await self._add_name(key, new)
        # A new user, group or alias is written before it looks at the claimed names.
        is_user = await USER_INDEX_ROW.open(self._table).read(USER_NAMES[new])
        if is_user or await find_name(self._table, new, owner=key):
            await self._change(key, partial(_without, new))
            raise NameTaken(tr("The username {name} is taken.", name=new))

    @retry_on_conflict
    async def _add_name(self, key: str, new: str) -> None:
        row = SETTINGS_ROW.open(self._table)
        slot = await row.read(RENAMED_USERS)
        accounts = slot.value_or({})
        names = accounts.get(key, AccountNames(key, ()))
        if new in names.later:
            return
        if any(new in each.later for each in accounts.values()):
            raise NameTaken(tr("The username {name} is taken.", name=new))
        _check_limits(accounts, key)
        await row.mutate(slot.replace({**accounts, key: replace(names, later=(*names.later, new))}))

    @retry_on_conflict
    async def _change(self, key: str, change: Callable[[AccountNames], AccountNames]) -> None:
        row = SETTINGS_ROW.open(self._table)
        slot = await row.read(RENAMED_USERS)
        accounts = dict(slot.value_or({}))
        names = change(accounts.pop(key, AccountNames(key, ())))
        if names.later:
            accounts[key] = names
        await self._jobs.mutate(row, slot.replace(accounts or None), FOLLOW_RENAME, key)
        await self._settings.read_renamed()


def _with_current(key: str, new: str, names: AccountNames) -> AccountNames:
    if new not in (key, *names.later):  # It was released since it was claimed.
        raise NameTaken(tr("The username {name} is taken.", name=new))
    return replace(names, current=new)


def _without(name: str, names: AccountNames) -> AccountNames:
    if name == names.current:  # It has become the username meanwhile.
        raise NameTaken(tr("The username {name} is taken.", name=name))
    return replace(names, later=tuple(each for each in names.later if each != name))


def _check_limits(accounts: dict[str, AccountNames], key: str) -> None:
    if key in accounts and len(accounts[key].later) >= MAX_LATER_NAMES_PER_ACCOUNT:
        raise TooManyNames(
            tr("This account has had too many names. Choose one of its earlier names.")
        )
    if sum(len(each.later) for each in accounts.values()) >= MAX_LATER_NAMES:
        raise TooManyNames(tr("This cloud has reached its limit of renamed users."))


def _conflict(name: str, *, is_group: bool) -> Finding:
    if is_group:
        text = tr(
            "for a renamed user goes to the group {group}, which has the same name", group=name
        )
        command = f"penncloud group delete {name}"
    else:
        text = tr(
            "for a renamed user goes to the alias {alias}, which has the same name", alias=name
        )
        command = f"penncloud alias remove {name}"
    advice = tr("run `{command}`", command=command)
    return Finding("bad", trc("what is checked", "mail"), text, advice, key=f"name-{name}")


def _consequences(account: Account, old: str, new: str, domain: str) -> list[Consequence]:
    old_address, new_address = f"{old}@{domain}", f"{new}@{domain}"
    renamed = tr(
        "The username {old} becomes {new}. All data, shares and groups stay.", old=old, new=new
    )
    sender = tr("New mail and invitations are sent from {address}.", address=new_address)
    alias = tr(
        "{address} stays an alias. Mail apps send from it until they are changed.",
        address=old_address,
    )
    found = [
        Consequence("change", "username", new, renamed),
        Consequence("change", "address", new_address, sender),
        Consequence("change", "address", old_address, alias),
    ]
    if account.ldap_id or account.link:
        text = tr("The name in the directory or at the identity provider does not change.")
        found.append(Consequence("change", "directory", old, text))
    return found


def _login(old: str, *, is_hidden: bool) -> Consequence:
    if is_hidden:
        text = tr(
            "Logins and searches no longer accept {old}. Apps that log in with it need the new name."
            " Links keep working.",
            old=old,
        )
        return Consequence("loss", "login", old, text)
    text = tr(
        "Connected apps and links keep working, and {old} still logs in. Nobody else can get "
        "that name.",
        old=old,
    )
    return Consequence("change", "login", old, text)


def _application_warning(old: str, new: str) -> Consequence:
    text = tr(
        "An application that recognizes people by username or email address may take {new} for a new "
        "person. Rename {old} there before the next login.",
        old=old,
        new=new,
    )
    return Consequence("unknown", "application", old, text)
