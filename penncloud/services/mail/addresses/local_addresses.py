"""The addresses of this cloud: where their mail goes, and who may send from them."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from copy import copy
from typing import Final, NamedTuple, Protocol, Self

from attrs import evolve

from penncloud.platform.i18n import Locale
from penncloud.platform.scheduling.long_work import chunks, paced
from penncloud.services.base.concurrency import both, gather
from penncloud.services.base.rights import Right
from penncloud.services.common import Common
from penncloud.services.formats.addresses import (
    Address,
    BadAddress,
    NamedAddress,
    ascii_domain,
    comparable,
    parse_address,
    parse_address_list,
    without_tag,
)
from penncloud.services.identity.accounts import RESERVED, Account, find_unrevoked, is_valid_name
from penncloud.services.identity.cloud_settings import find_renamed
from penncloud.services.identity.grants import member_right
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.guests.members import with_guest_addresses
from penncloud.services.identity.rows import Group
from penncloud.services.mail.addresses.aliases import CATCH_ALL, Alias, Aliases
from penncloud.services.mail.addresses.destinations import (
    Author,
    Destination,
    ListAddress,
    LocalRecipient,
    Resolved,
)
from penncloud.services.mail.addresses.disabled_users import DisabledUsers, redirect
from penncloud.services.mail.addresses.notice_causes import NoticeCauses
from penncloud.services.mail.addresses.old_system import OldSystem
from penncloud.services.mail.authentication.srs import ReturnAddresses, is_rewritten
from penncloud.services.mail.mailbox.cells import Entry
from penncloud.services.mail.message.login_links import REPLY_TAG

# Addresses that every domain has (RFC 5321 4.5.1, RFC 2142). Their mail goes to the administrators, unless
# there is an account, group or alias with this name.
ROLE_ADDRESSES: Final = RESERVED - {"mailer-daemon"}
# The tags of a list's address that are not for posts.
_LIST_COMMAND: Final = re.compile(r"(?:subscribe|unsubscribe|bounce)(?:-.*)?")
_ACCOUNTS_AT_ONCE: Final = 32
# Enough to tell whether a group reaches nobody, one user or several.
_OTHER_MEMBERS: Final = 2


class OtherAddresses(NamedTuple):
    """The address and the aliases of a user's account at another provider."""

    addresses: Sequence[str]
    can_send: bool


class OtherSenders(Protocol):
    """Tells users' addresses at other providers, and whether they can send through those providers."""

    async def addresses_of(self, user: str) -> list[OtherAddresses]: ...

    async def is_used_by(self, user: str, address: Address) -> bool: ...


class LocalAddresses:
    """Resolves local addresses. Users, groups and aliases exist in `domain` and in all `other_domains`."""

    def __init__(self, common: Common, aliases: Aliases) -> None:
        self.domain = common.cluster.domain
        self.other_domains: Sequence[str] = common.cluster.other_domains
        self.return_addresses = ReturnAddresses(common.table, common.environment, self.domain)
        self.notice_causes = NoticeCauses(common)
        self.old_system = OldSystem(common)
        self.disabled_users = DisabledUsers(common)
        self.renamed = common.renamed
        self.references = common.references
        self._common = common
        self._accounts = common.accounts
        self._aliases = aliases
        self._only_about: Collection[str] | None = None

    def about(self, *users: str) -> Self:
        """Return a view for questions about some users, whose cost does not depend on the size of groups.

        In its results, a group stands only for these users and its first two other enabled members. Never
        deliver with it.
        """
        view = copy(self)
        view._only_about = frozenset(users)
        return view

    def is_local(self, address: Address) -> bool:
        """Return whether the address belongs to one of our domains. It may not exist."""
        if address.domain in ("", self.domain):
            return True
        try:
            # A non-ASCII domain can be written in several ways.
            domains = {ascii_domain(each).lower() for each in (self.domain, *self.other_domains)}
            return ascii_domain(address.domain).lower() in domains
        except BadAddress:
            return False

    @property
    def domains(self) -> list[str]:
        return [self.domain, *self.other_domains]

    def user_name(self, typed: str) -> str:
        """Convert a typed name or mail address to the key of an account. See `renamed_users`."""
        return self.renamed.parse(typed)

    def author_of(self, proven_address: str) -> Author:
        """Return the `Author` for a verified `From` address, or an empty author if it is unverified."""
        local, _, domain = proven_address.rpartition("@")
        if domain and self.is_local(Address(local, domain)):
            return Author(user=self.renamed.key(without_tag(local.lower())))
        return Author(address=proven_address)

    async def locale_of(self, address: Address, writer: str = "") -> Locale:
        """Return the locale that all users behind an address have, or else the cloud's default.

        An address elsewhere has that of the user who writes to it.
        """
        locales = self._common.locales
        if writer and not self.is_local(address):
            return await locales.of(writer)
        owners = (await self.resolve(address)).recipients if self.is_local(address) else ()
        people = await self._common.people.get_many(each.user for each in owners)
        found = {await locales.of(people[each.user]) for each in owners}
        return found.pop() if len(found) == 1 else await locales.default()

    async def find_users(self, address: Address) -> Sequence[LocalRecipient]:
        """Return the owners that receive the mail for a local address. Raises Unavailable."""
        found = await self.resolve(address)
        return [*found.recipients, *(x for each in found.lists for x in each.behind.recipients)]

    async def route(self, address: Address, known: Resolved | None = None) -> Destination:
        """Return where mail to a local address goes now. Unlike in `resolve`, that can be the old system.

        Raises Unavailable.
        """
        if not await self.old_system.server() or is_rewritten(address.local):
            return await self.resolve(address, known)
        found = await self.resolve(address, known, catches_all=False)
        if found.is_empty:
            return evolve(found, old_addresses=[str(address)])
        return await self.divert(address, found)

    async def divert(self, address: Address, found: Destination) -> Destination:
        """Redirect the recipients who have not been migrated yet to their addresses on the old server.

        Raises Unavailable.
        """
        marks = await self.old_system.addresses(found.owners)
        return evolve(
            found,
            recipients=[each for each in found.recipients if each.user not in marks],
            not_moved=[each for each in found.recipients if each.user in marks],
            old_addresses=[str(self._old_address(x, marks[x], address)) for x in marks],
        )

    def _old_address(self, owner: str, marked: str, written: Address) -> Address:
        """Return an owner's address on the old system for mail that was sent to `written`.

        A plus tag is kept, because filters on the old system may need it. The tag of our notices is dropped.
        """
        is_own = without_tag(written.local.lower()) == owner
        old = Address(owner, written.domain if is_own else self.domain)
        with suppress(BadAddress):
            if "@" in marked and self.is_local(parsed := parse_address(marked)):
                old = parsed
        is_same = without_tag(written.local.lower()) == old.local.lower()
        keeps_tag = is_same and not written.local.lower().endswith(REPLY_TAG)
        return Address(written.local, old.domain) if keeps_tag else old

    async def administrators(self) -> Destination:
        return Destination(list(map(_recipient, await self._accounts.administrators())))

    async def resolve(
        self, address: Address, known: Resolved | None = None, *, catches_all: bool = True
    ) -> Destination:
        """Return who is behind a local address in this cloud. Raises Unavailable.

        An address can be that of a user, a group or an alias, also with a tag as in user+tag. Or it is the
        return address of a forwarded message. Calls that share `known` read a group once for all its tags.
        """
        if is_rewritten(address.local):
            original = await self.return_addresses.original(address.local)
            return Destination(outside=[str(original)] if original else [])
        name, resolved = address.local.lower(), {} if known is None else known

        async def find(local: str) -> Destination:
            key = local, address.domain.lower()
            destination = resolved.get(key) or await self._resolve(local, address.domain)
            if destination.groups:
                resolved[key] = destination
            return destination

        found = await find(name)
        if found.is_empty and without_tag(name) != name:
            found = await find(without_tag(name))
            if found.lists:
                found = await self._with_list_tag(found, name.partition("+")[2])
        if name in ROLE_ADDRESSES and (not found.is_active or found.is_only_kept):
            administrators = await self.administrators()
            if administrators.is_active or not found.is_active:
                found = administrators
        return await find(CATCH_ALL) if found.is_empty and catches_all else found

    async def _with_list_tag(self, found: Destination, tag: str) -> Destination:
        if tag == "owner":
            managers = await self._members(x for each in found.lists for x in each.group.managers)
            managers = managers if managers.is_active else await self.administrators()
            return evolve(managers, groups=found.groups)
        if _LIST_COMMAND.fullmatch(tag):
            return Destination(lists=[evolve(each, command=tag) for each in found.lists])
        return found

    async def without_tag(self, address: Address) -> Address:
        """Return an address without its +tag, in canonical form. Raises Unavailable."""
        name = without_tag(address.local.lower())
        has_tag = name != address.local.lower()
        if not has_tag or is_rewritten(address.local):
            return address
        return address if await self.is_alias(address) else Address(f"{name}+", address.domain)

    async def is_alias(self, address: Address) -> bool:
        """Return whether an alias has exactly this name, with any tag. Raises Unavailable."""
        return bool(await self._aliases.targets(Address(address.local.lower(), address.domain)))

    async def is_named_for(self, user: str, address: Address) -> bool:
        """Return whether an address has a name of the user, or is an alias for only that user.

        Raises Unavailable.
        """
        name = without_tag(address.local.lower())
        if name in self.renamed.all_names(user):
            return True
        targets = await self._aliases.targets(address)
        targets = targets or await self._aliases.targets(Address(name, address.domain))
        return targets == (user,)

    async def _resolve(self, name: str, domain: str) -> Destination:
        """Resolve the name of a user, group or alias.

        If it reaches nobody, its mail goes to the new owners, or where it was chosen for disabled users.
        """
        user = await self._account(name)
        # A deleted account is kept for a while, and a transfer has made its name an alias.
        if user is not None and not user.is_leaving:
            found = Destination([_recipient(user)])
        else:
            found = await self._members(await self._alias_targets(Address(name, domain)) or [name])
        if found.is_empty and not found.groups and (key := await self._renamed_key(name)):
            return await self._resolve(key, domain)
        if not found.is_active:
            new_owners = await self._members(
                each.new_owner for each in found.recipients if each.new_owner
            )
            if not new_owners.is_empty:
                return evolve(
                    new_owners, closed_groups=[*found.closed_groups, *new_owners.closed_groups]
                )
            return await redirect(found, self._forward_target, self._members)
        return found

    async def _renamed_key(self, name: str) -> str:
        # Read afresh, because a refusal is final.
        return await find_renamed(self._common.table, name) if is_valid_name(name) else ""

    # The preview of an action overrides these four reads.

    async def _account(self, name: str) -> Account | None:
        return await self._accounts.get(name)

    async def _group(self, name: str) -> Group | None:
        return await find_group(self._common.table, name)

    async def _alias_targets(self, address: Address) -> tuple[str, ...]:
        return await self._aliases.targets(address)

    async def _forward_target(self, user: str) -> str:
        return await self.disabled_users.target(user)

    async def _members(self, targets: Iterable[str]) -> Destination:
        """Resolve users, groups and outside addresses. A group without a mailbox stands for its members."""
        found: dict[str, LocalRecipient] = {}
        outside: list[str] = []
        groups: list[Group] = []
        lists: list[ListAddress] = []
        for name in targets:
            if "@" in name:
                outside += await self._common.references.without_ended([name])
                continue
            if group := await self._group(name):
                now = self._common.environment.now()
                group = await with_guest_addresses(self._common.table, group, now)
            if group is not None and group.is_list:
                archive = Destination([LocalRecipient(name, quota=group.quota, group=group)])
                behind = archive if group.has_mailbox else Destination(await self.members(group))
                is_on = await self._common.parts.is_on_now("lists")
                lists.append(ListAddress(group, behind, is_off=not is_on))
                groups.append(group)
                continue
            if group is not None:
                outside += await self._common.references.without_ended(group.outside)
                groups.append(group)
                if group.has_mailbox:
                    found[name] = LocalRecipient(name, quota=group.quota, group=group)
                    continue
                found |= {each.user: each for each in await self.members(group)}
            elif user := await self._account(name):
                found[name] = _recipient(user)
        closed = [each for each in groups if each.members_only and not each.is_list]
        return Destination(list(found.values()), outside, closed, groups=groups, lists=lists)

    async def members(self, group: Group) -> list[LocalRecipient]:
        """Return the members of a group, including the disabled ones. Raises Unavailable."""
        if self._only_about is not None:
            return await self._some_members(group, self._only_about)
        found: list[LocalRecipient] = []
        async for names in paced(self._common.environment, chunks(group.users, _ACCOUNTS_AT_ONCE)):
            found += map(_recipient, filter(None, await gather(map(self._account, names))))
        return found

    async def _some_members(self, group: Group, users: Collection[str]) -> list[LocalRecipient]:
        """Return the members among `users`, and other members until `_OTHER_MEMBERS` are enabled."""
        accounts = [await self._account(each) for each in sorted(users) if each in group.members]
        others = 0
        for name in group.members:
            if name not in users and (account := await self._account(name)):
                accounts.append(account)
                others += not account.disabled
                if others == _OTHER_MEMBERS:
                    break
        return list(map(_recipient, filter(None, accounts)))

    async def is_enabled(self, user: str) -> bool:
        """Return whether an account exists and is neither disabled nor leaving. Raises Unavailable."""
        account = await self._accounts.get(user)
        return account is not None and not account.disabled

    async def is_suspended(self, owner: str) -> bool:
        """Return whether the owner of a mailbox is a disabled or lapsed user. Raises Unavailable."""
        account = await self._accounts.get(owner)
        return account is not None and account.is_suspended(self._common.environment.now())

    async def can_forward(self, user: str) -> bool:
        """Return whether a user's mail may be forwarded: the account is not suspended or being revoked."""
        account = await find_unrevoked(self._common.table, user)
        return account is not None and not account.is_suspended(self._common.environment.now())

    async def can_send_from(self, user: str, address: Address) -> bool:
        """Return whether a user can use this address as the sender. Raises Unavailable."""
        if not self.is_local(address):
            others = next(self._common.all_offered(OtherSenders), None)
            return others is not None and await others.is_used_by(user, address)
        return any(each.is_used_by(user) for each in await self.about(user).find_users(address))

    async def sending_group(self, user: str, sender: str) -> str:
        """Return the group whose mailbox keeps what a user sends from this address, or ""."""
        if not sender or sender.rpartition("@")[0].lower() == user or self.is_elsewhere(sender):
            return ""
        owners = await self.about(user).find_users(parse_address(sender))
        found = [each for each in owners if each.is_used_by(user)]
        return found[0].user if found and all(each.group for each in found) else ""

    def is_elsewhere(self, sender: str) -> bool:
        """Return whether a sender is at another provider. The null sender is not."""
        return bool(sender) and not self.is_local(parse_address(sender))

    async def sender_addresses(self, user: str) -> list[str]:
        """Return the addresses from which a user can send, the main one first. Raises Unavailable."""
        local, elsewhere = await both(self.local_sender_addresses(user), self.other_addresses(user))
        return list(dict.fromkeys([*local, *elsewhere]))

    async def other_addresses(self, user: str) -> list[str]:
        """Return the `sender_addresses` of the user's accounts at other providers."""
        accounts = await self.other_accounts(user)
        found = [each for account in accounts if account.can_send for each in account.addresses]
        return list(filter(self.is_elsewhere, found))  # The cloud may have got their domain since.

    async def other_accounts(self, user: str) -> list[OtherAddresses]:
        """Return the addresses of each of a user's other accounts, also if it only receives mail."""
        others = next(self._common.all_offered(OtherSenders), None)
        return [] if others is None else await others.addresses_of(user)

    async def receives_elsewhere(self, user: str, address: str) -> bool:
        """Return whether an address belongs to one of the user's other accounts."""
        accounts = await self.other_accounts(user)
        return any(comparable(address) in map(comparable, each.addresses) for each in accounts)

    async def local_sender_addresses(self, user: str) -> list[str]:
        """Return the `sender_addresses` in our domains, which alone can send automatic mail."""
        domains = self.domains
        groups = await self._common.groups.find_all(await self._common.groups.candidates(user))
        names = [
            *self.renamed.all_names(user),
            *(each.name for each in groups if _sends_as(each, user)),
        ]
        found = [f"{name}@{domain}" for name in names for domain in domains]
        [by_target] = await self._common.reads.map(_aliases_by_target, [self._aliases])
        for _, alias in sorted({each for name in names for each in by_target.get(name, ())}):
            alias_domain = ascii_domain(alias.domain)
            found += [
                f"{alias.local}@{each}"
                for each in domains
                if alias_domain in ("", ascii_domain(each).lower())
            ]
        return list(dict.fromkeys(found))


async def _aliases_by_target(aliases: Aliases) -> dict[str, list[tuple[int, Alias]]]:
    """Return the aliases from which each target can send, with their positions among all aliases."""
    found: dict[str, list[tuple[int, Alias]]] = {}
    for position, alias in enumerate(await aliases.all()):
        if alias.local != CATCH_ALL:
            for target in alias.targets:
                found.setdefault(target, []).append((position, alias))
    return found


def _recipient(user: Account) -> LocalRecipient:
    mail = "refuse" if user.is_leaving else user.mail
    return LocalRecipient(user.name, user.disabled, user.quota, new_owner=user.new_owner, mail=mail)


def _sends_as(group: Group, user: str) -> bool:
    """Return whether a user may send as a group. Read-only members of its mailbox cannot write to Sent."""
    return member_right(group, user) >= (Right.EDIT if group.has_mailbox else Right.READ)


def claimed_local_sender(
    entry: Entry, senders: Sequence[NamedAddress] = (), *, domains: Sequence[str]
) -> str:
    """Return the address of a local user that another mail server claims as the sender, or "".

    `senders` are those of the message, if they are known; the entry has only the first one.
    """
    if not entry.is_external:
        return ""
    claimed = (each.address or each.name for each in senders or parse_address_list(entry.sender, 1))
    endings = tuple(comparable(f"@{each}") for each in domains)
    return next((text for text in claimed if comparable(text.rstrip(".")).endswith(endings)), "")
