"""Previews the effects of an action on memberships, credentials, and the shares and links of any feature."""

from __future__ import annotations

from collections.abc import (
    AsyncIterator,
    Awaitable,
    Callable,
    Collection,
    Iterable,
    Mapping,
    Sequence,
)
from typing import Any

from attrs import frozen

from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.concurrency import gather_paced
from penncloud.services.base.consequences import Action, Consequence, Effect
from penncloud.services.base.records import name_of
from penncloud.services.identity.accounts import find_account
from penncloud.services.identity.grants import Access, Grant
from penncloud.services.identity.links.sources import LinkInfo, PublicLinks
from penncloud.services.identity.logins.api_tokens import ApiTokens
from penncloud.services.identity.rows import Group, find_guest, guest_names
from penncloud.services.identity.services import IdentityServices
from penncloud.store.table import Table

# Returns the titles of some items of an owner, without the items that no longer exist.
Titles = Callable[[str, Collection[str]], Awaitable[Mapping[str, str]]]
# Maps some items of an owner to themselves and the items that contain them, whose shares give access too.
Enclosing = Callable[[str, Collection[str]], Awaitable[Mapping[str, Sequence[str]]]]


async def affected_groups(services: IdentityServices, action: Action) -> list[Group]:
    """Return the group that an action is about, or the groups of the user whom it is about."""
    if action.is_group:
        return await services.groups.find_all([action.name])
    return await services.groups.joined(action.name)


async def identity_consequences(
    services: IdentityServices, tokens: ApiTokens, action: Action
) -> AsyncIterator[Consequence]:
    for group in await affected_groups(services, action):
        async for each in _of_group(services.table, group, action):
            yield each
    if not action.is_group:
        async for each in _of_account(services, tokens, action):
            yield each


async def _of_group(table: Table, group: Group, action: Action) -> AsyncIterator[Consequence]:
    name, leavers = group.name, action.leavers_of(group.name, group.members)
    if action.verb != "disable":
        for user in leavers:
            text = tr("{user} leaves the group {group}.", user=account_name(user), group=name)
            if (
                group.has_folder
                or group.has_mailbox
                or group.has_calendar
                or group.has_address_book
            ):
                text = tr(
                    "{user} leaves the group {group}, and loses access to what it stores.",
                    user=account_name(user),
                    group=name,
                )
            yield Consequence("loss", "membership", f"{name}/{account_name(user)}", text)
    if action.deletes(name):
        return
    if await _loses_all(table, group.members, leavers):
        text = tr("The group {group} is left without an active member.", group=name)
        yield Consequence("loss", "group", name, text)
    elif await _loses_all(table, group.managers, leavers):
        text = tr("The group {group} is left without an active manager.", group=name)
        yield Consequence("loss", "manager", name, text)


async def _loses_all(table: Table, users: Collection[str], leavers: Collection[str]) -> bool:
    """Return whether some of the users are enabled, and all of those leave."""
    staying = (each for each in users if each not in leavers)
    leaving = (each for each in leavers if each in users)
    return await _is_any_enabled(table, leaving) and not await _is_any_enabled(table, staying)


async def _is_any_enabled(table: Table, users: Iterable[str]) -> bool:
    for user in users:
        account = await find_account(table, user)
        if account is not None and not account.disabled:
            return True
    return False


async def _of_account(
    services: IdentityServices, tokens: ApiTokens, action: Action
) -> AsyncIterator[Consequence]:
    name, is_deleted = action.name, action.verb == "delete"
    account = await services.accounts.get(name)
    if account is None:
        return
    if not account.disabled:
        text = tr("{user} is logged out, and can no longer log in.", user=account_name(name))
        yield Consequence("loss", "login", account_name(name), text)
    for token in await tokens.all(name):
        text = tr("The API token “{label}” is revoked.", label=token.label)
        yield Consequence("loss", "token", token.id, text)
    if is_deleted or not account.disabled:
        for password in await services.authenticator.app_passwords.all(name):
            text = tr("The app password “{label}” stops working.", label=password.label)
            yield Consequence("loss", "app_password", password.label, text)
    if is_deleted or account.is_admin:
        for invitation in await services.invitations.all():
            if invitation.creator == name:
                text = tr("The invitation “{note}” is revoked.", note=invitation.note)
                yield Consequence("loss", "invitation", invitation.id, text)
    if not is_deleted and await services.accounts.is_last_administrator(account):
        text = tr(
            "No administrator is left, and alerts reach nobody. To appoint one, run "
            "`penncloud user admin NAME`."
        )
        yield Consequence("loss", "administrator", account_name(name), text)
    # Guests have no index by inviter.
    names = [each async for each in guest_names(services.table)]
    reads = (find_guest(services.table, each) for each in names)
    async for guest in gather_paced(services.environment, reads):
        is_invited = guest is not None and guest.inviter == account.identity
        if guest and is_invited and not guest.has_ended(services.environment.now()):
            text = tr(
                "The guest {address}, whom {user} invited, can still log in.",
                address=guest.address,
                user=account_name(name_of(guest.inviter)),
            )
            yield Consequence("change", "guest", guest.address, text)


@frozen
class ShareConsequences:
    """Finds the shares of one feature that an action ends, suspends or transfers.

    The subject of each is FEATURE/OWNER/ITEM/GRANTEE.
    """

    _services: IdentityServices
    _feature: str
    _titles: Titles
    _enclosing: Enclosing

    async def given(
        self, action: Action, is_transferred: Callable[[str], bool]
    ) -> AsyncIterator[Consequence]:
        """Yield what happens to the owner's shares. `is_transferred` tells if the new owner gets an item."""
        if action.verb == "remove":
            return
        grants = self._live(await self._services.grants.given(self._feature, action.name))
        titles = await self._titles(action.name, {each.item for each in grants})
        for grant in (each for each in grants if each.item in titles):
            title, who = titles[grant.item], await self._label(grant)
            effect: Effect = "loss"
            if action.verb == "disable":
                text = tr("The share of “{title}” with {who} is suspended.", title=title, who=who)
            elif action.new_owner and is_transferred(grant.item):
                effect = "change"
                text = tr(
                    "{who} keeps access to “{title}”, which then belongs to {new_owner}.",
                    who=who,
                    title=title,
                    new_owner=account_name(action.new_owner),
                )
            else:
                text = tr("The share of “{title}” with {who} ends.", title=title, who=who)
            yield Consequence(effect, "share", self._subject(grant, grant.grantee), text)

    async def received(self, action: Action) -> AsyncIterator[Consequence]:
        """Yield the shares of others that a deleted owner or a removed member loses."""
        if action.verb == "disable":
            return
        received = await self._services.grants.received(
            self._feature, action.name, is_group=action.is_group
        )
        grants = self._live([each for each in received if each.grantee == action.name])
        for owner in sorted({each.owner for each in grants}):
            of_owner = [each for each in grants if each.owner == owner]
            titles = await self._titles(owner, {each.item for each in of_owner})
            existing = [each for each in of_owner if each.item in titles]
            for grant, who in await self._losses(owner, existing, action):
                text = tr(
                    "{who} loses the share of “{title}” from {owner}.",
                    who=account_name(who),
                    title=titles[grant.item],
                    owner=account_name(owner),
                )
                yield Consequence("loss", "received_share", self._subject(grant, who), text)

    async def _losses(
        self, owner: str, grants: Sequence[Grant], action: Action
    ) -> list[tuple[Grant, str]]:
        """Return each grant of an owner with each user or group that loses the access which it gives."""
        if action.verb == "delete":
            return [(each, action.name) for each in grants]
        enclosing = await self._enclosing(owner, {each.item for each in grants})
        items = {owner: sorted({item for some in enclosing.values() for item in some})}
        accesses = {
            user: await self._services.grants.accesses(self._feature, items, user)
            for user in action.members
        }

        def keeps_access(grant: Grant, user: str) -> bool:
            ways = (accesses[user][owner, item] for item in enclosing.get(grant.item, ()))
            return any(_makes_up_for(each, grant) for each in ways)

        return [(x, user) for x in grants for user in action.members if not keeps_access(x, user)]

    def _live(self, grants: Collection[Grant]) -> list[Grant]:
        now = self._services.environment.now()
        return [each for each in grants if not each.terms.has_expired(now)]

    def _subject(self, grant: Grant, grantee: str) -> str:
        return f"{self._feature}/{account_name(grant.owner)}/{grant.item}/{account_name(grantee)}"

    async def _label(self, grant: Grant) -> str:
        if grant.audience:
            return grant.terms.label
        guest = await find_guest(self._services.table, grant.grantee)
        return guest.address if guest else account_name(grant.grantee)


def _makes_up_for(access: Access, grant: Grant) -> bool:
    """Return whether an access includes the right of a grant to a group also without that group."""
    others = (each for each in access.grants if each.grantee != grant.grantee)
    return access.inherent >= grant.right or any(each.right >= grant.right for each in others)


async def link_consequences(
    services: IdentityServices, source: PublicLinks[Any], action: Action, *, are_transferred: bool
) -> AsyncIterator[Consequence]:
    """Yield what happens to an owner's public links, and to those that leavers made or widened for groups."""
    if action.verb != "remove":
        async for link in source.every(action.name):
            if link.state in ("expired", "deleted"):
                continue
            if action.is_group and link.state != "active":
                continue  # It does not work now, and is not transferred if its creator has left.
            if action.new_owner and are_transferred:
                text = tr(
                    "The public link to “{title}” is paused until {new_owner} resumes it.",
                    title=link.path,
                    new_owner=account_name(action.new_owner),
                )
                effect: Effect = "loss" if link.state == "active" else "change"
                yield Consequence(effect, "link", link.address, text)
            elif link.state == "active" or action.verb == "delete":
                yield _ended_link(link)
    for group in await affected_groups(services, action):
        if not action.deletes(group.name):
            leavers = action.leavers_of(group.name, group.members)
            for link in await source.made_by(group, leavers):
                if link.state == "active":
                    yield _ended_link(link)


def _ended_link(link: LinkInfo) -> Consequence:
    text = tr(
        "The public link to “{title}” of {owner} stops working.",
        title=link.path,
        owner=account_name(link.owner),
    )
    return Consequence("loss", "link", link.address, text)
