"""Grants: the sharing permissions of all features, which say who may read or edit an owner's items.

An *owner* is a user or a group. An *item* is something that can be shared, identified by any string that its
feature chooses. Features call `Grants.right` on each request, so access ends as soon as the grant or the
membership does, even in a `RowCache`.

A grant is one cell in a row of its owner, so one mutation revokes it. A group is written as `@NAME` there,
which lets one scan find all groups of an item. The grantee has an index cell, which is written first. It
gives no access and only helps to find the grant.

The *makers* of a grant are the members who created or saved it on behalf of a group. The grant gives them
nothing, not even through another group; otherwise they would keep access after leaving. It stays valid for
everybody else.

An item can have one grant to an audience (see `audiences`), which has no index cell. It counts only while
the owner belongs to the audience, who would otherwise read what the others write after leaving. An expired
grant gives no access, even if its cell has not been deleted yet. Nor does a paused one (see `given_access`).
"""

from __future__ import annotations

import hashlib
import math
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import compress
from typing import Annotated, Any, Final

import msgspec
from attrs import evolve, frozen

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr, trn
from penncloud.platform.scheduling.long_work import chunks
from penncloud.platform.stored import Stored, keep_unknown, unknown_fields
from penncloud.services.base.concurrency import both, gather, gather_limited, retry_on_conflict
from penncloud.services.base.declarations import Feature
from penncloud.services.base.records import (
    MARK,
    TEXT,
    UNKNOWN,
    CachedReads,
    Column,
    Columns,
    Identity,
    Layout,
    Row,
    RowKind,
    Span,
    json_of,
    name_of,
    valid_until,
)
from penncloud.services.base.rights import Right
from penncloud.services.base.strictness import BOTH, EARLIEST, EITHER, NESTED, UNION, allows_more
from penncloud.services.identity.accounts import (
    Accounts,
    find_account,
    find_identity,
    is_person_name,
)
from penncloud.services.identity.audiences import AUDIENCE, Audiences
from penncloud.services.identity.group_changes import AccessStamp, read_group_states
from penncloud.services.identity.groups import Groups, find_group, group_members
from penncloud.services.identity.rows import Group, find_guest, is_guest
from penncloud.store.table import Conflict, SubOperation, Table, Unavailable
from penncloud.store.wire.limits import MAX_GET_RANGES, MAX_SCAN_CELLS

MAX_GRANTS: Final = 1000
GRANT_ROWS: Final = RowKind(
    "grants/{owner}",
    "The rights that an owner has given, and an index of those that it has received.",
)
_GROUP: Final = "@"
_AT_ONCE: Final = 16
# For more items, all grants of their owner are read, of which there are at most `MAX_GRANTS`.
_MAX_LOOKED_UP: Final = 4 * MAX_GET_RANGES


class CannotGrant(PennCloudError):
    """The grant is not possible. The message gives the reason to the user."""


def member_right(group: Group | None, user: str) -> Right:
    """Return the access level that group membership gives a user to the group's items.

    It is `NONE` for guests, so that they get nothing by default. Their rights come only from `Grants`.
    """
    return Right.NONE if is_guest(user) else _role_right(group, user)


def _role_right(group: Group | None, user: str) -> Right:
    if group is None or user not in group.members:
        return Right.NONE
    return Right.READ if user in group.readers else Right.EDIT


def may_purge(group: Group | None, user: str) -> bool:
    """Return whether a user may delete a group's items forever: a manager, or any editor if it has none."""
    if group is not None and group.editing_managers:
        return user in group.editing_managers
    return member_right(group, user) >= Right.EDIT


async def link_maker(table: Table, name: str, now: float) -> tuple[Identity, float]:
    """Return the creator's identity and the creation time that a link stores for `has_lost_right`.

    The time is never before the account's creation, because the clock may have been ahead at the sign-up.
    """
    if account := await find_account(table, name):
        return account.identity, max(now, account.created)
    return await find_identity(table, name), now


async def has_lost_right(
    table: Table, group: Group | None, maker: Identity, made_s: float, now: float
) -> bool:
    """Return whether the member who created a group's link can no longer edit the group's items.

    The link's creation time is given in Unix seconds.
    """
    if member_right(group, name_of(maker)) < Right.EDIT:
        return True
    account = await find_account(table, name_of(maker))
    return account is None or account.is_suspended(now) or not account.is_meant_by(maker, made_s)


class Terms(Stored, frozen=True, omit_defaults=True):
    """A grant's optional expiry, denied actions, note and label."""

    expires: Annotated[float | None, EARLIEST] = None  # Unix seconds
    denied: Annotated[
        tuple[str, ...], UNION
    ] = ()  # actions that the right would include; the feature names them
    note: str = ""  # for the grantee
    label: str = ""  # for the owner

    def has_expired(self, now: float) -> bool:
        if self.expires is not None and self.expires > now:
            valid_until(self.expires)
        return self.expires is not None and self.expires <= now


NO_TERMS: Final = Terms()


class Grant(Stored, frozen=True, omit_defaults=True):
    """A user's or group's permission on an item. Its column name identifies the item and the grantee."""

    created: float  # Unix seconds
    can_edit: Annotated[bool, BOTH] = False
    owner: str = ""
    item: str = ""
    grantee: str = ""
    is_group: bool = False
    maker: Identity = UNKNOWN  # a member of the owner, or the owner
    earlier_makers: tuple[Identity, ...] = ()  # have saved it before `maker`
    terms: Annotated[Terms, NESTED] = NO_TERMS
    audience: str = ""  # its name, if the grantee is `AUDIENCE`
    # In `INLINE_GRANTS`: the version of the owner's row since which it has existed without a gap.
    since: int = 0
    is_paused: Annotated[bool, EITHER] = False
    # The Unix time at which a limit was last lifted, or the grant was resumed or put back.
    widened: float = 0.0

    @property
    def opened(self) -> float:
        """The Unix time at which the grantee last got more access."""
        return max(self.created, self.widened)

    def is_in_effect(self, now: float) -> bool:
        return not self.is_paused and not self.terms.has_expired(now)

    @property
    def makers(self) -> set[Identity]:
        return {self.maker, *self.earlier_makers}

    @property
    def right(self) -> Right:
        return Right.EDIT if self.can_edit else Right.READ


def _as_stored(grant: Grant) -> Grant:
    # Only the default object itself is left out.
    is_empty = grant.terms == NO_TERMS and not unknown_fields(grant.terms)
    terms = NO_TERMS if is_empty else grant.terms
    return msgspec.structs.replace(
        grant, owner="", item="", grantee="", is_group=False, terms=terms
    )


_GRANT: Final = json_of(Grant, stored=_as_stored)
_MEANING: Final = "the right, terms and makers of a grant to a user, or to a group as `@NAME`"
GIVEN_GRANTS: Final = GRANT_ROWS.columns(
    "to/FEATURE/ITEM/GRANTEE", _GRANT, _MEANING, key=(TEXT, TEXT, TEXT), longest="ITEM"
)
_RECEIVED: Final = GRANT_ROWS.columns(
    "from/FEATURE/OWNER/ITEM", MARK, "OWNER may have given a right to ITEM", key=(TEXT, TEXT, TEXT)
)
# Instead of `GIVEN_GRANTS`, in the `grant_rows` of a feature.
GRANT_CELLS: Final = Layout()
INLINE_GRANTS: Final = GRANT_CELLS.columns(
    "grant/ITEM/GRANTEE",
    _GRANT,
    _MEANING,
    key=(TEXT, TEXT),
    longest="ITEM",
    complete=lambda grant, _, version: msgspec.structs.replace(grant, since=grant.since or version),
)


@frozen
class Access:
    """A user's access to an item: the level as owner or group member, plus the applicable grants."""

    inherent: Right = Right.NONE
    grants: tuple[Grant, ...] = ()

    @property
    def right(self) -> Right:
        return max([self.inherent, *(each.right for each in self.grants)])

    @property
    def next_expiry(self) -> float:
        """The Unix time at which the first of the grants expires, or infinity."""
        return min((each.terms.expires or math.inf for each in self.grants), default=math.inf)

    def allows(self, action: str, needed: Right) -> bool:
        return self.inherent >= needed or any(
            each.right >= needed and action not in each.terms.denied for each in self.grants
        )


@frozen(eq=False)
class Grants:
    """Manages sharing permissions (grants), which say who may read or edit another owner's items.

    `feature` is a feature's name. Every method raises Unavailable.
    The methods that change grants do not check who asks: that needs `Right.MANAGE`.
    """

    _table: Table
    _environment: Environment
    _accounts: Accounts
    _groups: Groups
    _features: Sequence[Feature]
    _reads: CachedReads

    @property
    def audiences(self) -> Audiences:
        return Audiences(self._features)

    def through(self, table: Table) -> Grants:
        """Return a `Grants` that reads and writes through another view of the table."""
        return evolve(self, table=table)

    def cells_of_right(
        self, feature: str, item: str, user: str
    ) -> tuple[list[Column[Any]], Span[str, Grant]]:
        """Return the columns and the column range that are read to check a user's access to an item.

        `right` reads them in the owner's row of grants.
        """
        of_item = self._open(feature, "")[1].under(item)
        return [of_item[user]], of_item.starting_with(_GROUP)

    async def right(self, feature: str, owner: str, item: str, user: str) -> Right:
        """Return a user's access level for an item. The user's own items need no read.

        Members, including guests, can edit what a group owns, unless they are its readers. Grants do not
        apply while their owner is suspended, or is a group that has the feature switched off.
        """
        return (await self.access(feature, owner, item, user)).right

    async def access(self, feature: str, owner: str, item: str, user: str) -> Access:
        """Return a user's `Access` to an item: the access level and the grants behind it.

        A feature whose grants can deny actions must use this instead of `right`.
        """
        if user == owner:
            return Access(Right.MANAGE)
        grants, account = await both(
            self._applying(feature, owner, item, user),
            find_account(self._table, owner),
        )
        if account is not None:
            return (
                Access() if account.is_suspended(self._environment.now()) else Access(grants=grants)
            )
        group = await find_group(self._table, owner)
        if self._is_switched_off(feature, group):
            return Access()
        return Access(_role_right(group, user), grants)

    async def has_grants(self, feature: str, owner: str, item: str) -> bool:
        row, given = self._open(feature, owner)
        return await row.has_any(given.under(item))

    async def owning_group(self, feature: str, owner: str) -> Group | None:
        """Return an owner that is a group with the feature. Its members have `member_right` to its items."""
        if await find_account(self._table, owner) is not None:
            return None
        group = await find_group(self._table, owner)
        return None if self._is_switched_off(feature, group) else group

    async def accesses(
        self, feature: str, items: Mapping[str, Sequence[str]], user: str
    ) -> dict[tuple[str, str], Access]:
        """Return a user's access to many items, keyed by (owner, item). It mostly takes two reads per owner.

        `items` has the items of each owner. The results are those of `access`.
        """
        without_account: set[str] = set()

        async def read(owner: str) -> list[Grant]:
            found, account = await both(
                self._to_user_or_groups(feature, owner, items[owner], user),
                find_account(self._table, owner),
            )
            if account is None:
                without_account.add(owner)
            elif account.is_suspended(self._environment.now()):
                return []
            return found

        grants = [grant for each in await gather(map(read, items)) for grant in each]
        asked = [each for each in grants if each.audience]
        answers = await gather_limited(_AT_ONCE, (self._is_member(each, user) for each in asked))
        included = list(compress(asked, answers))
        decisive = {x.grantee for x in grants if x.is_group and not x.audience} | without_account
        found = {each.name: each for each in await self._groups.find_all(sorted(decisive))}
        joined = {name: each for name, each in found.items() if user in each.members}
        rights: dict[tuple[str, str], Access] = {}
        for owner in items:
            right = Right.MANAGE if owner == user else _role_right(joined.get(owner), user)
            rights |= {(owner, item): Access(right) for item in items[owner]}
        for grant in grants:
            applies = not grant.is_group or grant.grantee in joined or grant in included
            if applies and await self._counts(grant, user):
                key = grant.owner, grant.item
                rights[key] = Access(rights[key].inherent, (*rights[key].grants, grant))
        off = {name for name, group in found.items() if self._is_switched_off(feature, group)}
        return {key: Access() if key[0] in off else each for key, each in rights.items()}

    async def _to_user_or_groups(
        self, feature: str, owner: str, items: Sequence[str], user: str
    ) -> list[Grant]:
        """Return the grants of some items to a user, to any group and to audiences, with the user's first."""
        wanted = dict.fromkeys(items)
        if len(wanted) > _MAX_LOOKED_UP:
            found = await self._scan(feature, owner, "")
        else:
            reads = (self._load(feature, owner, x, user) for x in chunks(wanted, MAX_GET_RANGES))
            found = [grant for some in await gather(reads) for grant in some]
        grants = [x for x in found if x.item in wanted and (x.is_group or x.grantee == user)]
        return sorted(grants, key=lambda each: (each.is_group, bool(each.audience)))

    async def _load(self, feature: str, owner: str, items: Sequence[str], user: str) -> list[Grant]:
        """Return the grants of a few items to a user and to all groups, mostly with one read."""
        row, given = self._open(feature, owner)
        spans = {item: given.starting_with(f"{item}/{_GROUP}") for item in items}
        loaded = await row.load(
            [given[item, user] for item in items],
            [span.first(MAX_SCAN_CELLS // len(items)) for span in spans.values()],
        )
        found = []
        for item, span in spans.items():
            if own := loaded[given[item, user]].value:
                found.append(_grant(owner, (item, user), own))
            if (page := loaded.page(span)).more:
                of_groups = await self._scan(feature, owner, f"{item}/{_GROUP}")
            else:
                of_groups = [_grant(owner, each.key, each.value) for each in page]
            found += [each for each in of_groups if each.item == item and each.is_group]
        return found

    async def granted(self, feature: str, owner: str, item: str, user: str) -> Right:
        """Return the highest level granted to a user or the user's groups for an item.

        Use `right`, not this method, to check access.
        """
        return Access(grants=await self._applying(feature, owner, item, user)).right

    async def _applying(self, feature: str, owner: str, item: str, user: str) -> tuple[Grant, ...]:
        """Return an item's grant to a user, plus the grants to the user's groups that give more access."""
        own = await self._find(feature, owner, item, user)
        found, complete = [], Right.NONE
        if own and await self._counts(own, user):
            is_limited = own.terms.denied or own.terms.expires
            found, complete = [own], Right.NONE if is_limited else own.right
        if complete < Right.EDIT:
            grants = await self._scan(feature, owner, f"{item}/{_GROUP}")
            better = [each for each in grants if each.item == item and each.right > complete]
            answers = await gather(self._is_member(each, user) for each in better)
            found += [each for each in compress(better, answers) if await self._counts(each, user)]
        return tuple(found)

    async def _is_member(self, grant: Grant, user: str) -> bool:
        """Return whether a user belongs to the group or audience of a grant."""
        if grant.audience:
            includes = partial(self.audiences.includes, grant.audience)
            return await includes(user) and await includes(grant.owner)
        return user in await group_members(self._table, grant.grantee)

    async def is_made_by(self, grant: Grant, name: str) -> bool:
        """Return whether the current owner of a name is among the creators (`makers`) of a grant."""
        makers = grant.makers
        if name not in map(name_of, makers):
            return False
        return await find_identity(self._table, name) in makers

    async def _counts(self, grant: Grant, user: str) -> bool:
        """Return whether a grant to a user, or to one of the user's groups, is currently in effect."""
        return grant.is_in_effect(self._environment.now()) and not await self.is_made_by(
            grant, user
        )

    async def given(self, feature: str, owner: str, item: str = "") -> list[Grant]:
        """Return the grants that an owner has given, optionally for one item, including expired grants."""
        grants = await self._scan(feature, owner, item and f"{item}/")
        return [each for each in grants if each.item == item] if item else grants

    async def given_for(self, feature: str, owner: str, items: Iterable[str]) -> list[Grant]:
        """Like `given` for each of some items, such as the folders of a path. It mostly takes one read."""
        row, given = self._open(feature, owner)
        found = []
        for some in chunks(sorted(set(items)), MAX_GET_RANGES):
            spans = {item: given.starting_with(f"{item}/") for item in some}
            loaded = await row.load(
                [], [x.first(MAX_SCAN_CELLS // len(some)) for x in spans.values()]
            )
            for item, span in spans.items():
                if (page := loaded.page(span)).more:
                    found += await self.given(feature, owner, item)
                else:
                    found += [_grant(owner, x.key, x.value) for x in page if x.key[0] == item]
        return found

    async def received(self, feature: str, name: str, *, is_group: bool = False) -> list[Grant]:
        """List the grants that a user has received, directly or through groups.

        With `is_group`, list the grants that the group `name` has received. Use `right`, not this list, to
        check access.
        """
        groups = [name] if is_group else await self._groups.of(name)
        grantees = ([] if is_group else [name]) + [_GROUP + group for group in groups]
        indexes = await self._indexes(feature, [each.removeprefix(_GROUP) for each in grantees])
        keys = [
            (owner, (item, grantee))
            for grantee, index in zip(grantees, indexes, strict=True)
            for owner, item in index
        ]
        by_owner = defaultdict(list)
        for owner, key in keys:
            by_owner[owner].append(key)
        found: dict[tuple[str, tuple[str, str]], Grant] = {}
        for grants in await gather(self._find_many(feature, *each) for each in by_owner.items()):
            found |= {(x.owner, (x.item, _stored_name(x))): x for x in grants}
        return [found[each] for each in keys if each in found]

    async def sources_of_received(self, feature: str, user: str) -> tuple[set[bytes], set[str]]:
        """Return the store rows and the groups to watch for changes in what is shared with a user.

        They cover the result of `received`, and include a grant that is being written. Some of the names
        can be those of users.
        """
        names = [user, *await self._groups.of(user)]
        indexes = await self._indexes(feature, names)
        owners = {owner for index in indexes for owner, _ in index}
        rows = {self.watched_row(feature, owner) for owner in owners}
        return {*rows, *map(GRANT_ROWS.row, names)}, {*names, *owners}

    async def give(
        self,
        feature: str,
        owner: str,
        item: str,
        grantee: str,
        *,
        can_edit: bool,
        maker: str = "",
        replaces: str = "",
        terms: Terms = NO_TERMS,
        conditions: Sequence[SubOperation] = (),
    ) -> bool:
        """Create or change a grant to a user, guest or group. Return whether it is new. Raises CannotGrant.

        `replaces` is another item, whose grant ends and passes on its makers. An expired or paused grant
        counts as new. Raises Conflict unless the `conditions` from `if_unchanged` hold.
        """
        if grantee == owner:
            raise CannotGrant(tr("the owner has all permissions"))
        is_group = not (
            await self._accounts.exists(grantee) or await find_guest(self._table, grantee)
        )
        if is_group and await find_group(self._table, grantee) is None:
            raise CannotGrant(tr("there is no user or group “{grantee}”", grantee=grantee[:100]))
        made_by = await find_identity(self._table, maker)
        grant = Grant(
            created=self._environment.now(),
            can_edit=can_edit,
            owner=owner,
            item=item,
            grantee=grantee,
            is_group=is_group,
            maker=made_by,
        )
        items = [item, replaces] if replaces else [item]
        old = await gather(self._find(feature, owner, each, _stored_name(grant)) for each in items)
        earlier = {x for each in old if each for x in each.makers} - {made_by}
        grant = msgspec.structs.replace(grant, earlier_makers=tuple(sorted(earlier)))
        grant = msgspec.structs.replace(grant, terms=terms)
        live = old[0] if old[0] and old[0].is_in_effect(grant.created) else None
        if live and live.can_edit == can_edit and live.terms != grant.terms:
            widened = grant.created if allows_more(terms, live.terms) else live.widened
            grant = msgspec.structs.replace(grant, created=live.created, widened=widened)
        if live:
            grant = msgspec.structs.replace(grant, since=live.since)
        if replaces:
            grant = keep_unknown(old[1], grant)
        grant = keep_unknown(live, grant)
        if old[0] is None:
            _check_number(await self.given(feature, owner))
        await self._put(feature, grant, conditions=conditions)
        if replaces:
            await self.revoke(feature, owner, replaces, grantee)
        return live is None

    async def put_back(self, feature: str, grant: Grant) -> None:
        """Store a revoked grant again, with its makers and terms. Raises CannotGrant."""
        _check_number(await self.given(feature, grant.owner))
        now = self._environment.now()
        await self._put(feature, msgspec.structs.replace(grant, since=0, widened=now))

    @retry_on_conflict
    async def pause(self, feature: str, grant: Grant) -> None:
        """Make a grant give no access until `resume`, if it still exists."""
        row, given = self._open(feature, grant.owner)
        slot = await row.read(given[grant.item, _stored_name(grant)])
        if slot.value:
            await row.mutate(slot.replace(msgspec.structs.replace(slot.value, is_paused=True)))

    @retry_on_conflict
    async def resume(self, feature: str, grant: Grant, user: str) -> bool:
        """End the pause of a grant, and return whether it had one. A group's member becomes a maker.

        Like a new grant, it shows nothing of the item's past: that includes the time of the pause.
        """
        row, given = self._open(feature, grant.owner)
        slot = await row.read(given[grant.item, _stored_name(grant)])
        if not (slot.value and slot.value.is_paused):
            return False
        now = self._environment.now()
        resumed = msgspec.structs.replace(slot.value, is_paused=False, since=0, widened=now)
        if user != grant.owner:
            makers = {*resumed.earlier_makers, await find_identity(self._table, user)} - {
                resumed.maker
            }
            resumed = msgspec.structs.replace(resumed, earlier_makers=tuple(sorted(makers)))
        await row.mutate(slot.replace(resumed))
        return True

    async def if_unchanged(
        self, feature: str, owner: str, items: Sequence[str], grantee: str
    ) -> list[SubOperation]:
        """Return the mutation conditions that a grantee's grants for some items have not changed."""
        row, given = self._open(feature, owner)
        columns = [given[item, name] for item in items for name in (grantee, _GROUP + grantee)]
        return [each.if_unchanged() for each in await row.read_many(columns)]

    async def give_to_audience(
        self, feature: str, owner: str, item: str, audience: str, label: str
    ) -> None:
        """Give edit access to an item to a feature-defined set of people, such as a channel's members.

        Raises CannotGrant.
        """
        given = await self.given(feature, owner)
        _check_number(given)
        old = next(
            (each for each in given if each.item == item and each.audience == audience), None
        )
        now, terms = self._environment.now(), Terms(label=label)
        grant = Grant(
            created=now,
            can_edit=True,
            owner=owner,
            item=item,
            grantee=AUDIENCE,
            is_group=True,
            terms=terms,
            audience=audience,
            since=old.since if old else 0,
        )
        await self._put(feature, keep_unknown(old, grant))

    async def rename_audience(
        self, feature: str, owner: str, item: str, old: str, new: str
    ) -> None:
        """Update an item's share after the audience that it is shared with, such as a channel, is renamed.

        Do nothing unless the item has a grant to `old`. Raises Conflict.
        """
        row, given = self._open(feature, owner)
        slot = await row.read(given[item, _GROUP + AUDIENCE])
        if slot.value and slot.value.audience == old:
            await row.mutate(slot.replace(msgspec.structs.replace(slot.value, audience=new)))

    async def wake_watchers(self, feature: str, owner: str, item: str) -> None:
        """Make open connections recheck access to an item that is shared with a channel or similar.

        This rewrites the item's audience grant unchanged, which wakes its watchers.
        This is needed because an audience's members are not in `watched_row`.
        """
        row, given = self._open(feature, owner)
        if slot := await row.read(given[item, _GROUP + AUDIENCE]):
            with suppress(Conflict):
                await row.mutate(slot.replace(slot.value))

    async def delete_if_expired(self, feature: str, grant: Grant) -> None:
        """Delete an expired grant, unless it has been renewed."""
        row, given = self._open(feature, grant.owner)
        stored = await row.read(given[grant.item, _stored_name(grant)])
        if stored.value and stored.value.terms.has_expired(self._environment.now()):
            with suppress(Conflict):
                await row.mutate(stored.replace(None))
                await self._index(grant.grantee).delete(_RECEIVED[feature, grant.owner, grant.item])
                if await row.read(stored.column):  # It has just been given again.
                    await self.add_to_index(feature, grant)

    async def revoke(self, feature: str, owner: str, item: str, grantee: str) -> None:
        """End a grant to a user or group. Revoking it again is no error."""
        if is_person_name(grantee) or grantee == AUDIENCE:
            row, given = self._open(feature, owner)
            for name in (grantee, _GROUP + grantee):
                await row.delete(given[item, name])
            await self._index(grantee).delete(_RECEIVED[feature, owner, item])

    async def hand_over(
        self, feature: str, owner: str, new_owner: str, items: Mapping[str, str]
    ) -> None:
        """Re-create an owner's shares for the new owner to whom the items were transferred.

        `items` maps the old owner's items to the new owner's.
        """
        group = await find_group(self._table, owner)
        for grant in await self.given(feature, owner):
            if grant.item not in items or grant.grantee == new_owner:
                continue
            if not await self.is_made_by(grant, grant.grantee):
                members = sorted(x for x in grant.makers if name_of(x) not in ("", owner))
                former = tuple(x for x in members if member_right(group, name_of(x)) < Right.EDIT)
                maker = await find_identity(self._table, new_owner)
                copy = msgspec.structs.replace(
                    grant,
                    owner=new_owner,
                    item=items[grant.item],
                    maker=maker,
                    earlier_makers=former,
                )
                await self._put(feature, msgspec.structs.replace(copy, since=0))

    async def copy_received(self, feature: str, guest: str, user: str) -> list[Grant]:
        """Copy a guest's received grants, with their terms, to a user, and return them.

        The user's existing grants are kept. Those to the guest's groups follow from the memberships.
        """
        received = await self.received(feature, guest)
        grants = [each for each in received if each.owner != user and not each.is_group]
        for grant in grants:
            if await self._find(feature, grant.owner, grant.item, user) is None:
                await self._put(feature, msgspec.structs.replace(grant, grantee=user))
        return grants

    async def delete_given(self, feature: str, owner: str) -> None:
        """Delete the grants of an owner. A feature with `grant_rows` calls this before it deletes the row."""
        row, given = self._open(feature, owner)
        for grant in await self.given(feature, owner):
            # The index first, because a repetition finds it only through the grant.
            await self._index(grant.grantee).delete(_RECEIVED[feature, owner, grant.item])
            await row.delete(given[grant.item, _stored_name(grant)])

    async def delete(self, name: str) -> None:
        """Delete all grants from and to a user or group, in all features."""
        for feature in self._features:
            await self.delete_given(feature.name, name)
            for owner, item in await _read_index(self._reads, feature.name, name):
                await self.revoke(feature.name, owner, item, name)
        await GRANT_ROWS.open(self._table, name).delete_all()

    async def stamp(self, feature: str, owner: str, item: str) -> AccessStamp:
        """Return a stamp that changes whenever anybody's access level for an item may have changed."""
        grants, account = await both(
            self._scan(feature, owner, item and f"{item}/"), self._accounts.get(owner)
        )
        grants = [each for each in grants if each.is_in_effect(self._environment.now())]
        names = [each.grantee for each in grants if each.is_group and not each.audience]
        groups = await read_group_states(self._table, names if account else [*names, owner])
        state = grants, account is not None and account.is_suspended(self._environment.now())
        stamp = AccessStamp(hashlib.sha256(msgspec.json.encode(state)).hexdigest(), groups)
        for grant in grants:
            if grant.audience:
                stamp += await self.audiences.stamp(grant.audience)
        return stamp

    def watched_row(self, feature: str, owner: str) -> bytes:
        """Return the store row with an owner's grants. Watch it, and the groups of an item's `stamp`."""
        return self._open(feature, owner)[0].name

    def _is_switched_off(self, feature: str, group: Group | None) -> bool:
        switch = next(each.group_switch for each in self._features if each.name == feature)
        return group is not None and bool(switch) and not getattr(group, switch)

    async def _find(self, feature: str, owner: str, item: str, name: str) -> Grant | None:
        row, given = self._open(feature, owner)
        stored = await row.get(given[item, name])
        return stored and _grant(owner, (item, name), stored)

    async def _find_many(
        self, feature: str, owner: str, keys: Sequence[tuple[str, str]]
    ) -> list[Grant]:
        row, given = self._open(feature, owner)
        found = zip(keys, await row.get_many([given[each] for each in keys]), strict=True)
        return [_grant(owner, key, stored) for key, stored in found if stored]

    async def _scan(self, feature: str, owner: str, start: str) -> list[Grant]:
        row, given = self._open(feature, owner)
        return [
            _grant(owner, key, stored)
            async for page in row.pages(given.starting_with(start))
            for key, stored in zip(page.keys(), page.values(), strict=True)
        ]

    async def _indexes(self, feature: str, grantees: Sequence[str]) -> list[list[tuple[str, str]]]:
        return await self._reads.map(_read_index, grantees, self._reads, feature)

    async def _put(
        self, feature: str, grant: Grant, *, conditions: Sequence[SubOperation] = ()
    ) -> None:
        await self.add_to_index(feature, grant)
        row, given = self._open(feature, grant.owner)
        column = given[grant.item, _stored_name(grant)]
        if conditions:
            await row.mutate([*conditions, column.put(grant)])
        else:
            await row.put(column, grant)
        if given is INLINE_GRANTS and not grant.since:
            await _store_start(row, column)

    async def add_to_index(self, feature: str, grant: Grant) -> None:
        if not grant.audience:
            await self._index(grant.grantee).mark(_RECEIVED[feature, grant.owner, grant.item])

    def _index(self, grantee: str) -> Row:
        return GRANT_ROWS.open(self._table, grantee)

    def _open(self, feature: str, owner: str) -> tuple[Row, Columns[tuple[str, str], Grant]]:
        """Return the store row with an owner's grants, and the columns that hold them.

        The columns are keyed by item and `_stored_name`.
        """
        [kind] = [each.grant_rows for each in self._features if each.name == feature]
        if kind is None:
            return GRANT_ROWS.open(self._table, owner), GIVEN_GRANTS.under(feature)
        return kind.open(self._table, owner), INLINE_GRANTS


async def _read_index(reads: CachedReads, feature: str, grantee: str) -> list[tuple[str, str]]:
    """Return the (owner, item) pairs that the lookup index lists as shared with a user or group."""
    return await GRANT_ROWS.open(reads.table, grantee).keys(_RECEIVED.under(feature))


def _check_number(given: Sequence[Grant]) -> None:
    if len(given) >= MAX_GRANTS:
        raise CannotGrant(
            trn(
                "at most {count} share is possible",
                "at most {count} shares are possible",
                MAX_GRANTS,
            )
        )


def _stored_name(grant: Grant) -> str:
    return _GROUP + grant.grantee if grant.is_group else grant.grantee


def _grant(owner: str, key: tuple[str, str], stored: Grant) -> Grant:
    item, name = key
    grantee = name.removeprefix(_GROUP)
    return msgspec.structs.replace(
        stored, owner=owner, item=item, grantee=grantee, is_group=grantee != name
    )


async def _store_start(row: Row, column: Column[Grant]) -> None:
    """Write a new grant's `since` into its value, because a restore gives the cell another version.

    Without it, the grantee sees less of the past after a restore, and never more.
    """
    with suppress(Conflict, Unavailable):
        stored = await row.read(column)
        if stored.value is not None:
            await row.mutate([stored.if_unchanged(), column.put(stored.value)])
