"""Answers who can open a file or folder, with which right, and through what.

A share or link of a folder covers everything in it, so the answer has those of all enclosing folders. The
shares only suggest candidates: `access_along` decides for each of them with `Grants`, which also checks
their requests. Likewise, `LinkKind.state` decides for links here and for their visitors.

Anybody can share with a group, but only its members may know who is in it. So `readers` leaves out the access
that comes from `unlisted_shares`.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final, Literal

from attrs import field, frozen

from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.concurrency import both, gather, gather_limited
from penncloud.services.base.rights import SYSTEM, Actor, Read, Right
from penncloud.services.files.shares.links import FILE_LINK, Link
from penncloud.services.files.shares.shares import Share, Shares
from penncloud.services.files.tree.entries import ROOT, Entry, Folder, stored_id
from penncloud.services.files.tree.rows import FILES
from penncloud.services.files.tree.tree import Tree
from penncloud.services.identity.accounts import find_account
from penncloud.services.identity.grants import Access, Grants
from penncloud.services.identity.groups import find_owner, group_members
from penncloud.services.identity.links.link import LinkState
from penncloud.services.identity.rows import Group, find_guest, is_guest

_USERS_AT_ONCE: Final = 16

LinkRole = Literal["view", "edit", "upload"]


@frozen
class Reader:
    """A user or guest who can open a file or folder. `shares` are all that give this user access."""

    user: str
    access: Access
    shares: Sequence[Share]

    @property
    def can_edit(self) -> bool:
        return self.access.right >= Right.EDIT

    @property
    def can_download(self) -> bool:
        return self.access.allows("download", Right.READ)


@frozen(kw_only=True)
class AccessList:
    """The shares and links of an entry and of its enclosing folders, including those that do not work.

    `viewer` has asked for it. `path` leads from the top to the entry, with the ids and names that they see.
    `group` is set in a team folder.
    """

    viewer: Actor
    entry: Entry
    path: Sequence[tuple[str, str]]
    group: Group | None
    shares: Sequence[Share]
    links: Sequence[tuple[Link, LinkState]]
    _tree: Tree[Read] = field(repr=False)

    @property
    def owner(self) -> str:
        return self._tree.user

    @property
    def working_shares(self) -> list[Share]:
        now = self._tree.now()
        return [x for x in self.shares if not x.is_paused and not x.terms.has_expired(now)]

    @property
    def working_links(self) -> list[Link]:
        """The links that open the entry. One that only accepts uploads shows nothing in its folder."""
        active = [link for link, state in self.links if state == "active"]
        return [x for x in active if not (x.can_upload and self.is_inherited(x))]

    @property
    def sources(self) -> list[str]:
        """Descriptions of the team folder, shares and links through which others can read the entry."""
        team = [describe_team(self.owner)] if self.group else []
        links = [each for each in self.working_links if not each.can_upload]
        return [*team, *map(self.describe, self.working_shares), *map(self.describe, links)]

    def is_inherited(self, given: Share | Link) -> bool:
        return given.entry_id != stored_id(self.entry.id)

    def path_of(self, given: Share | Link) -> Sequence[tuple[str, str]]:
        """Return the part of `path` that leads to the shared file or folder."""
        ids = [stored_id(entry_id) for entry_id, _ in self.path]
        return self.path[: ids.index(given.entry_id) + 1]

    def names_of(self, given: Share | Link) -> list[str]:
        return [name for _, name in self.path_of(given)]

    def role_of(self, link: Link) -> LinkRole:
        if link.can_upload:
            return "upload"
        return "edit" if link.lets_edit(self.entry) else "view"

    def describe(self, given: Share | Link) -> str:
        return describe_given(given, "/".join(self.names_of(given)))

    def sources_of(self, reader: Reader) -> list[str]:
        """Return through what a user has access, in words."""
        shares = list(map(self.describe, reader.shares))
        if not reader.access.inherent:
            return shares
        return [describe_team(self.owner) if self.group else tr("Owner"), *shares]

    async def readers(self, among: Collection[str] | None = None) -> list[Reader]:
        """Return the people who can open the entry after logging in, by name. Each takes a few reads."""
        unlisted = await self.unlisted_shares()
        shares = [each for each in self.shares if each not in unlisted]
        names = await self._people_of([x for x in self.working_shares if x not in unlisted])
        if among is not None:
            names.intersection_update(among)
        readers = (self._reader(name, shares) for name in sorted(names))
        return list(filter(None, await gather_limited(_USERS_AT_ONCE, readers)))

    async def unlisted_shares(self) -> list[Share]:
        """Return the working shares with groups, channels and events whose people `viewer` may not know."""
        return [each for each in self.working_shares if not await self._shows_users(each)]

    async def _shows_users(self, share: Share) -> bool:
        if self.viewer is SYSTEM or not share.is_group:
            return True
        if share.audience:
            audiences = self._tree.storage.grants.audiences
            return await audiences.shows_members(share.audience, self.viewer)
        return self.viewer in await self._users_of(share)

    async def candidates(self) -> set[str]:
        """Return the names of all `readers`, and possibly some more."""
        return await self._people_of(self.working_shares)

    async def _people_of(self, shares: Sequence[Share]) -> set[str]:
        """Return the owner or the team, and the recipients of some shares."""
        recipients = await gather_limited(_USERS_AT_ONCE, map(self._users_of, shares))
        return set(self.group.members if self.group else [self.owner]).union(*recipients)

    async def _users_of(self, share: Share) -> Collection[str]:
        if share.audience:
            return await self._tree.storage.grants.audiences.members(share.audience)
        return await group_members(self._tree.table, share.user) if share.is_group else [share.user]

    async def _reader(self, user: str, shares: Sequence[Share]) -> Reader | None:
        """Return a user's access as the owner, as a team member, or through some of `shares`."""
        ids = [stored_id(entry_id) for entry_id, _ in self.path] or [ROOT]
        access, can_log_in = await both(
            access_along(self._tree.storage.grants, self.owner, ids, user), self._can_log_in(user)
        )
        by_key = {(each.entry_id, each.user): each for each in shares}
        grants = {(x.item, x.grantee): x for x in access.grants if (x.item, x.grantee) in by_key}
        access = Access(access.inherent, tuple(grants.values()))
        if not access.right or not can_log_in:
            return None
        return Reader(user, access, [share for key, share in by_key.items() if key in grants])

    async def _can_log_in(self, user: str) -> bool:
        if is_guest(user):
            guest = await find_guest(self._tree.table, user)
            return guest is not None and not guest.has_ended(self._tree.now())
        account = await find_account(self._tree.table, user)
        return account is not None and not account.disabled


async def read_access_list(
    viewer: Actor, tree: Tree[Read], folder: Folder, entry: Entry
) -> AccessList:
    """Return who can open an entry of `tree`. It and its folder are as the owner or a member sees them."""
    path = () if entry.id == ROOT else (*folder.path, (entry.id, entry.name))
    depths = {stored_id(entry_id): depth for depth, (entry_id, _) in enumerate(path)}
    table, stored = tree.table, Shares(tree)
    (shares, links), owner = await both(
        both(stored.grants_of(depths), stored.links()), find_owner(table, tree.user)
    )
    links = [each for each in links if each.entry_id in depths]
    states = await gather(FILE_LINK.state(table, owner, x, tree.now()) for x in links)
    return AccessList(
        viewer=viewer,
        entry=entry,
        path=path,
        group=owner if isinstance(owner, Group) else None,
        shares=sorted(shares, key=lambda x: -depths[x.entry_id]),
        links=list(zip(links, states, strict=True)),
        tree=tree,
    )


async def access_along(grants: Grants, owner: str, ids: Sequence[str], user: str) -> Access:
    """Return a user's access to an entry, given its id after those of its enclosing folders."""
    accesses = (await grants.accesses(FILES, {owner: ids}, user)).values()
    inherent = max(each.inherent for each in accesses)
    return Access(inherent, tuple(grant for each in accesses for grant in each.grants))


def describe_team(group: str) -> str:
    return tr("The team folder of {group}", group=group)


def describe_given(given: Share | Link, path: str) -> str:
    """Name a share or link of the entry at `path`."""
    if isinstance(given, Link):
        if given.label:
            return tr("The link to “{path}” ({label})", path=path, label=given.label)
        return tr("The link to “{path}”", path=path)
    if given.audience:
        return tr(
            "The share of “{path}” with the people in “{channel_or_event}”",
            path=path,
            channel_or_event=given.terms.label,
        )
    if is_guest(given.user):
        return tr("The share of “{path}” with a guest", path=path)
    return tr("The share of “{path}” with {user}", path=path, user=account_name(given.user))
