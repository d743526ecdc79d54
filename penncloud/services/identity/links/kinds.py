"""The rules of public links: when they work, and what their creation, change and revocation involve.

The link of a group works only while each of its *makers* may share there: its creator, and the members who
have widened or resumed it. Otherwise they would keep access through it after leaving. Another member can take
over such an *orphaned* link, which keeps its URL.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection
from typing import Any, Generic, Literal

from attrs import evolve, frozen
from msgspec.structs import replace

from penncloud.services.base.concurrency import gather
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.migrations import Migration
from penncloud.services.base.records import Column, Columns, Identity, RowKind, name_of
from penncloud.services.base.rights import Right
from penncloud.services.base.strictness import allows_more
from penncloud.services.identity.accounts import Account
from penncloud.services.identity.grants import has_lost_right, link_maker, member_right
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.links.link import AnyLink, Linked, LinkState, PublicLink
from penncloud.services.identity.renamed_users import shown_name
from penncloud.services.identity.rows import Group
from penncloud.services.identity.services import IdentityServices
from penncloud.store.table import Table

KindName = Literal["file", "calendar", "form", "booking"]


def is_editor(group: Group, user: str) -> bool:
    return member_right(group, user) >= Right.EDIT


def is_manager(group: Group, user: str) -> bool:
    return is_editor(group, user) and user in group.managers


@frozen(kw_only=True)
class LinkKind:
    """A feature's declaration of its public links. The methods that read the store raise Unavailable.

    `create` and `change` also raise UpgradePending.

    url, id, key: the formats of a link's path, of its id for administrators, and of its key in the index.
        They can have the fields `owner`, `item` and `token`. Only the path has the owner's current name.
    index, entries: the row that lists the links of all owners, and its columns `OWNER KEY`. With `is_dated`,
        these have the time of creation instead of a mark.
    new_token: makes a token from a source of random bytes.
    may_share: whether a member may make links for a group.
    is_offered: whether a group's links can work at all.
    needs_creator: a group's link without a creator is taken over like an orphaned one.
    limits_since: the migration before which links get no expiry or password, because the previous release
        would ignore them.
    """

    name: KindName
    url: str
    id: str = "{owner}~{token}"
    key: str = "{owner}~{token}"
    index: RowKind
    entries: Columns[str, Any]
    is_dated: bool = False
    new_token: Callable[[Callable[[int], bytes]], str] = lambda entropy: entropy(16).hex()
    may_share: Callable[[Group, str], bool] = is_editor
    is_offered: Callable[[Group], bool]
    needs_creator: bool = False
    limits_since: Migration | None = NEW_FORMATS

    def url_of(self, item: Linked[Any]) -> str:
        return _fill(self.url, item, shown_name(item.owner))

    def id_of(self, item: Linked[Any]) -> str:
        return _fill(self.id, item, item.owner)

    def key_of(self, item: Linked[Any]) -> str:
        return _fill(self.key, item, item.owner)

    async def state(
        self, table: Table, owner: Account | Group | None, link: PublicLink, now: float
    ) -> LinkState:
        """Return whether the link to an existing item works, or why not. See `find_owner` for `owner`."""
        if isinstance(owner, Group):
            is_off = not self.is_offered(owner) or await self.is_orphaned(table, owner, link, now)
        else:
            is_off = owner is None or owner.is_suspended(now)
        return link.state(now, is_suspended=is_off)

    async def is_orphaned(self, table: Table, group: Group, link: PublicLink, now: float) -> bool:
        """Return whether a maker of a group's link can no longer share there."""

        async def has_left(maker: Identity, made_s: float) -> bool:
            if not self.may_share(group, name_of(maker)):
                return True
            return await has_lost_right(table, group, maker, made_s or math.inf, now)

        makers = (link.creator, link.created), *link.opened_by
        # A command makes a link in the name of the group.
        members = [each for each in makers if each[0] not in ("", group.identity)]
        return any(await gather(has_left(*each) for each in members))

    def makers(self, group: Group | None, link: PublicLink) -> Collection[str]:
        """Return the names of the users on whom a link depends, see `is_orphaned`."""
        return {name_of(each) for each in (link.creator, *dict(link.opened_by)) if each}

    async def create(
        self, services: IdentityServices, user: str, item: Linked[AnyLink]
    ) -> LinkChange[AnyLink]:
        """Prepare a user's new link, with the settings of `item.link`. The caller checks the right."""
        await self._check_limits(services, item.link)
        environment = services.environment
        creator, now = await link_maker(services.table, user, environment.now())
        token = self.new_token(environment.entropy)
        item = evolve(item, link=replace(item.link, token=token, creator=creator, created=now))
        # The entry comes first, so that administrators miss no link.
        await self.enlist(services.table, item)
        return LinkChange(self, services, "create link", item)

    async def change(
        self,
        services: IdentityServices,
        user: str,
        old: Linked[AnyLink],
        link: AnyLink,
        *,
        takes_over: bool = False,
    ) -> LinkChange[AnyLink]:
        """Prepare a user's change of a link. With `takes_over`, an orphaned link becomes the user's."""
        await self._check_limits(services, link)
        table, now = services.table, services.environment.now()
        maker, made_s = await link_maker(table, user, now)
        group = await find_group(table, old.owner)
        action = "change link" if link != old.link else ""
        if allows_more(link, old.link):
            link = replace(link, widened=made_s)
            if group and maker not in (link.creator, group.identity):
                opened_by = dict(link.opened_by) | {maker: made_s}
                link = replace(link, opened_by=tuple(opened_by.items()))
        is_unclaimed = self.needs_creator and not old.link.creator
        if (
            takes_over
            and group
            and (is_unclaimed or await self.is_orphaned(table, group, old.link, now))
        ):
            link = replace(link, creator=maker, created=made_s, opened_by=())
            action = "take over link"
        return LinkChange(self, services, action, evolve(old, link=link))

    async def revoked(self, services: IdentityServices, actor: str, item: Linked[Any]) -> None:
        """Complete the revocation of a link that has been removed from its record.

        Without an `actor`, there is no audit entry.
        """
        # A key without a token is also that of the item's next link, which may be listed already.
        if item.is_trashed or "{token}" in self.key:
            await self.unlist(services.table, item)
        if actor:
            await LinkChange(self, services, "revoke link", item).record(actor)

    async def _check_limits(self, services: IdentityServices, link: PublicLink) -> None:
        if self.limits_since and (link.expires or link.password_hash):
            await services.migrations.require_finalized(self.limits_since)

    def entry_of(self, item: Linked[Any]) -> Column[Any]:
        return self.entries[f"{item.owner} {self.key_of(item)}"]

    async def enlist(self, table: Table, item: Linked[Any]) -> None:
        value = int(item.link.created) if self.is_dated else True
        await self.index.open(table).put(self.entry_of(item), value)

    async def is_listed(self, table: Table, item: Linked[Any]) -> bool:
        return bool(await self.index.open(table).read(self.entry_of(item)))

    async def unlist(self, table: Table, item: Linked[Any]) -> None:
        await self.index.open(table).delete(self.entry_of(item))

    async def unlist_all(self, table: Table, owner: str) -> None:
        await self.index.open(table).delete_all(self.entries.starting_with(f"{owner} "))


@frozen
class LinkChange(Generic[AnyLink]):
    """A new or changed link. The feature stores `link` in its record, and then calls `record`."""

    _kind: LinkKind
    _services: IdentityServices
    _action: str
    item: Linked[AnyLink]

    @property
    def link(self) -> AnyLink:
        return self.item.link

    async def record(self, actor: str) -> None:
        """Write the audit entry, if anything has changed. It has no title, because the log is permanent."""
        if self._action:
            target = f"{self.item.owner}: {self._kind.name} link {self.link.token[:4]}…"
            await self._services.audit.record(actor, self._action, target)


def _fill(template: str, item: Linked[Any], owner: str) -> str:
    return template.format(owner=owner, item=item.item_id, token=item.link.token)
