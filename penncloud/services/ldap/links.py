"""Applies the LDAP directory's changes to local accounts, aliases and groups. Each change is idempotent."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.common import Common
from penncloud.services.formats.addresses import BadAddress, parse_address
from penncloud.services.identity.accounts import Account, AccountChanged, AccountLeaving
from penncloud.services.identity.groups import MAX_DESCRIPTION
from penncloud.services.identity.rows import Group
from penncloud.services.ldap.entries import (
    LdapGroup,
    LdapPerson,
    comparable,
    has_new_password,
    is_of_password,
    may_have_new_password,
)
from penncloud.services.ldap.rows import (
    GROUPS,
    LDAP_ROW,
    LOGINS,
    PEOPLE,
    PRINCIPALS,
    SETUP,
    GroupLink,
    PersonLink,
)
from penncloud.services.mail.addresses.aliases import Aliases
from penncloud.store.table import Conflict

ACTOR: Final = "(directory)"
_MAX_FORMER_ALIASES: Final = 50


class Owner(NamedTuple):
    """The permanent id of a person or group that can have aliases."""

    id: str
    is_group: bool = False


class Links:
    """Links accounts and groups to LDAP entries, and applies the directory's changes to them.

    Every method raises Unavailable, and the errors of `Accounts`, `Groups` and `Aliases`.
    """

    def __init__(self, common: Common) -> None:
        self._common = common
        self._accounts = common.accounts
        self._audit = common.audit
        self._aliases = Aliases(common.table)
        self._row = LDAP_ROW.open(common.table)

    async def account_of(self, ldap_id: str) -> Account | None:
        link = await self._row.get(PEOPLE[ldap_id])
        account = await self._accounts.get(link.name) if link else None
        return account if account and account.ldap_id == ldap_id else None

    async def with_login(self, login: str) -> Account | None:
        """Return the account of the person who had this LDAP username at the last sync, or None.

        `login` can also be a `userPrincipalName`. Of an address in the cloud's domains, only the local part
        is left, which can be that of a `userPrincipalName` or of one of the person's addresses.
        """
        login = comparable(login)
        ldap_id, setup = await self._row.read_many((LOGINS[login], SETUP))
        if ldap_id.value:
            return await self.account_of(ldap_id.value)
        if not setup:
            return None
        return await self._with_principal_name(login) or await self._with_alias(login)

    async def _with_principal_name(self, login: str) -> Account | None:
        domains = self._common.cluster.domains
        names = [login] if "@" in login else [comparable(f"{login}@{each}") for each in domains]
        ids = set(filter(None, await self._row.get_many([PRINCIPALS[each] for each in names])))
        if len(ids) != 1:
            return None
        link = await self._row.get(PEOPLE[ldap_id := ids.pop()])
        return await self.account_of(ldap_id) if link and link.principal_name in names else None

    async def _with_alias(self, local: str) -> Account | None:
        """Return the single account that an alias points to, if the alias came from LDAP."""
        names: set[str] = set()
        for domain in self._common.cluster.domains:
            with suppress(BadAddress):
                names.update(await self._aliases.targets(parse_address(f"{local}@{domain}")))
        account = await self._accounts.get(names.pop()) if len(names) == 1 else None
        if account is None or not account.ldap_id:
            return None
        link = await self._row.get(PEOPLE[account.ldap_id])
        is_own = link and any(each.startswith(f"{local}@") for each in link.aliases)
        return account if is_own else None

    async def create_account(self, actor: str, name: str, person: LdapPerson) -> None:
        await self._accounts.check_name(name)
        await self._store(person.id, PersonLink(name, person.login))
        await self._accounts.create_from_ldap(name, person.id, person.stamp)
        await self._audit.record(actor, "create account", name)

    async def link_account(self, actor: str, account: Account, person: LdapPerson) -> None:
        # The next run removes those addresses of an earlier entry that the new one lacks.
        earlier = await self._row.get(PEOPLE[account.ldap_id]) if account.ldap_id else None
        aliases = earlier.aliases if earlier else ()
        await self._store(person.id, PersonLink(account.name, person.login, aliases=aliases))
        await self._accounts.link_to_ldap(account, person.id, person.stamp, end_sessions=True)
        await self._audit.record(actor, "link to directory", f"{account.name}: {person.dn}")

    @retry_on_conflict
    async def unlink(self, actor: str, ldap_id: str) -> None:
        if account := await self.account_of(ldap_id):
            try:
                with suppress(AccountLeaving):
                    await self._accounts.unlink_from_ldap(account)
            except AccountChanged as error:
                raise Conflict(0, None) from error
            await self._audit.record(actor, "unlink from directory", account.name)
        await self._store(ldap_id, None)

    async def follow_password(self, account: Account, person: LdapPerson) -> None:
        """Store a new stamp. Revoke all access after a new password, and log out after a possible one.

        `account` must have been read before `person`.
        """
        if is_of_password(person.stamp) and not is_of_password(account.ldap_stamp):
            await self._store_mark(person, "")
        # Somebody else may have stored a newer stamp. If not, the next run repeats this.
        with suppress(AccountChanged, AccountLeaving):
            if has_new_password(person, account.ldap_stamp):
                await self._common.revocations.follow_directory(ACTOR, account, person.stamp)
            else:
                is_possible = may_have_new_password(person, account.ldap_stamp)
                await self._accounts.link_to_ldap(
                    account, person.id, person.stamp, end_sessions=is_possible
                )

    async def follow_mark(self, account: Account, person: LdapPerson, mark: str) -> bool:
        """Store the mark of a password that the directory has accepted. Revoke all access if it differs.

        Return whether it did. Raises AccountChanged.
        """
        link = await self._row.get(PEOPLE[person.id])
        if link is None or link.password_mark == mark:
            return False
        if link.password_mark:
            await self._common.revocations.follow_directory(ACTOR, account, person.stamp)
        await self._store_mark(person, mark)
        return bool(link.password_mark)

    async def _store_mark(self, person: LdapPerson, mark: str) -> None:
        await self._row.update(PEOPLE[person.id], lambda x: x and replace(x, password_mark=mark))

    @retry_on_conflict
    async def set_enabled(self, ldap_id: str, enabled: bool) -> None:
        account = await self.account_of(ldap_id)
        if account is None or not needs_switch(account, enabled):
            return
        try:
            account = await self._accounts.set_enabled_by_ldap(account, enabled)
        except AccountChanged as error:
            raise Conflict(0, None) from error
        await self._common.user_admin.follow_switch(ACTOR, account)

    async def set_login(self, person: LdapPerson) -> None:
        if link := await self._row.get(PEOPLE[person.id]):
            await self._store(person.id, replace(link, login=person.login))

    async def set_full_name(self, ldap_id: str, full_name: str) -> None:
        if account := await self.account_of(ldap_id):
            await self._common.people.update(account.name, full_name=full_name)
            await self._row.update(PEOPLE[ldap_id], lambda x: x and replace(x, full_name=full_name))

    async def set_details(self, ldap_id: str, **details: Any) -> None:
        """Change those fields of a `PersonLink` that logins and applications read."""
        if link := await self._row.get(PEOPLE[ldap_id]):
            await self._store(ldap_id, replace(link, **details))

    async def add_alias(self, owner: Owner, address: str) -> None:
        found = await (
            self._row.get(GROUPS[owner.id]) if owner.is_group else self.account_of(owner.id)
        )
        if found:
            await self._change(
                owner, lambda x: replace(x, aliases=tuple(sorted({*x.aliases, address})))
            )
            await self._aliases.put(address, [found.name])
            await self._audit.record(ACTOR, "save alias", address)

    async def remove_alias(
        self, owner: Owner, address: str, *, deletes: bool, remembers: bool
    ) -> None:
        """Take an address from its owner. With `remembers`, it can return despite other claims."""

        def remember(link: Any) -> Any:
            former = {address: self._common.environment.now()} | link.former_aliases
            newest = sorted(former.items(), key=lambda each: each[1])[-_MAX_FORMER_ALIASES:]
            return replace(link, former_aliases=dict(newest))

        await (self._change(owner, remember) if remembers else self.forget_alias(owner, address))
        if deletes:
            await self._aliases.delete(address)
            await self._audit.record(ACTOR, "delete alias", address)
        await self._change(
            owner, lambda x: replace(x, aliases=tuple(sorted({*x.aliases} - {address})))
        )

    async def forget_alias(self, owner: Owner, address: str) -> None:
        def forget(link: Any) -> Any:
            former = {key: at for key, at in link.former_aliases.items() if key != address}
            return replace(link, former_aliases=former)

        await self._change(owner, forget)

    async def _change(self, owner: Owner, change: Callable[[Any], Any]) -> None:
        """Change a `PersonLink` or `GroupLink`, if it exists."""
        column: Any = GROUPS[owner.id] if owner.is_group else PEOPLE[owner.id]
        await self._row.update(column, lambda link: link and change(link))

    async def create_group(self, actor: str, name: str, source: LdapGroup) -> None:
        # Nobody here can shorten a directory's text, and its group must not be refused for that.
        group = await self._common.user_admin.create_group(
            actor, name, source.title[:MAX_DESCRIPTION]
        )
        await self._row.put(GROUPS[source.id], GroupLink(name, group.identity, source.title))

    async def link_group(self, actor: str, group: Group, source: LdapGroup) -> None:
        # The next run removes those addresses of an earlier entry that the new one lacks.
        earlier = [x for x in await self._row.values(GROUPS) if x.identity == group.identity]
        aliases = earlier[0].aliases if earlier else ()
        await self.forget_group(group.name)
        link = GroupLink(group.name, group.identity, source.title, aliases)
        await self._row.put(GROUPS[source.id], link)
        await self._audit.record(actor, "link to directory", f"{group.name}: {source.title}")

    async def set_title(self, source: LdapGroup) -> None:
        if link := await self._row.get(GROUPS[source.id]):
            await self._common.groups.update(link.name, description=source.title[:MAX_DESCRIPTION])
            await self._row.put(GROUPS[source.id], replace(link, title=source.title))

    async def add_members(self, group_id: str, people: Sequence[str]) -> None:
        """Add people to a group by LDAP id, because somebody else may have taken a planned username."""
        link = await self._row.get(GROUPS[group_id])
        names = [account.name for each in people if (account := await self.account_of(each))]
        if link and names:
            await self._common.user_admin.add_members(ACTOR, link.name, names, is_delegated=True)

    async def remove_members(self, group_id: str, names: Sequence[str]) -> None:
        if link := await self._row.get(GROUPS[group_id]):
            await self._common.user_admin.remove_members(ACTOR, link.name, names, is_delegated=True)

    async def restore_managers(self, group_id: str, names: Sequence[str]) -> None:
        if link := await self._row.get(GROUPS[group_id]):
            await self._common.groups.restore_managers(link.name, names)
            await self._audit.record(ACTOR, "change managers of group", link.name)

    async def forget_group(self, name: str) -> bool:
        """Delete a group's link to its LDAP entry. Return whether it had a link."""
        links = [each async for each in self._row.scan(GROUPS) if each.value.name == name]
        for each in links:
            await self._row.delete(each.column)
        return bool(links)

    async def forget(self, owner: str) -> None:
        """Delete the LDAP links of a deleted user or group."""
        async for each in self._row.scan(PEOPLE):
            if each.value.name == owner:
                await self._store(each.key, None)
        await self.forget_group(owner)

    @retry_on_conflict
    async def _store(self, ldap_id: str, link: PersonLink | None) -> None:
        """Write or delete an LDAP person's link to an account, and update the indexes by login name."""
        old = await self._row.read(PEOPLE[ldap_id])
        operations = old.replace(link)
        for index, field in ((LOGINS, "login"), (PRINCIPALS, "principal_name")):
            before, after = (comparable(getattr(each, field, "")) for each in (old.value, link))
            if before and before != after:
                entry = await self._row.read(index[before])
                if entry.value == ldap_id:
                    operations += entry.replace(None)
            if after:
                operations.append(index[after].put(ldap_id))
        await self._row.mutate(operations)


def needs_switch(account: Account, is_active: bool) -> bool:
    """Return whether a sync has to enable or disable an account. It enables only those it has disabled."""
    if account.is_leaving:
        return False
    return account.disabled and account.is_disabled_by_ldap if is_active else not account.disabled
