"""Pauses the shares and public links that an intruder may have made, and lets users resume them.

A revocation cannot delete them, because other people depend on their URLs. The pause is a field of the
record that gives the access, so checking it takes no read. Each feature offers a `GivenSource`.
"""

from __future__ import annotations

import hashlib
import math
from collections.abc import Awaitable, Callable, Collection, Sequence
from typing import ClassVar, Final, Protocol

from attrs import frozen

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import account_name, tr
from penncloud.platform.scheduling.long_work import chunks, paced
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.jobs.queue import Jobs
from penncloud.services.base.parts import Parts
from penncloud.services.base.records import CachedReads, valid_until
from penncloud.services.base.revocable import Revocable, revocable_key
from penncloud.services.base.rights import Right
from penncloud.services.identity.credentials import PAUSES_ALL
from penncloud.services.identity.grants import member_right
from penncloud.services.identity.groups import Groups
from penncloud.services.identity.rows import USER_ROWS, Group, read_all_groups
from penncloud.store.table import StorageFailed, Table, Unavailable

PAUSED_SHARES: Final = "paused_shares"
PAUSED_PAGE: Final = "/account/paused"
# Among the keys that a user keeps, this stands for all shares and links.
EVERY_SHARE: Final = revocable_key(PAUSED_SHARES, "all")
RECENT_S: Final = 30 * 86_400.0
_AT_ONCE: Final = 8
# The stamps of their rows fit into one request.
_SUMMARIES_AT_ONCE: Final = 128


def given_id(owner: str, item: str) -> str:
    """Return the id of a `Given`. It does not reveal the secret of a link."""
    return hashlib.sha256(f"{owner} {item}".encode()).hexdigest()[:20]


@frozen
class Given:
    """A share or public link of any feature.

    `makers` are the members who have created or widened that of a group. `opened_s` is the Unix time at
    which it was last created, widened or resumed. `resume` takes the user who does that.
    """

    id: str
    label: str
    makers: Collection[str]
    opened_s: float
    is_paused: bool
    pause: Callable[[], Awaitable[None]]
    resume: Callable[[str], Awaitable[None]]


class GivenSource(Protocol):
    """The interface by which a feature lists its shares and public links."""

    parts: ClassVar[tuple[str, ...]] = ()  # While one of them is turned off, pages list nothing.

    async def given(self, owner: str) -> list[Given]:
        """Return those of a user or group, except what has expired or belongs to a channel or event.

        Which ones there are, their makers and their pauses are cached: the rules of `RowCache.get` apply.
        """

    def may_share(self, group: Group, user: str) -> bool:
        """Return whether a user may share the group's items."""
        return member_right(group, user) >= Right.EDIT


# A source, and the user or group whose shares and links it lists.
_Place = tuple[GivenSource, str]


@frozen
class _Summary:
    """The makers of one owner's shares and links in one feature, and whether any of these is paused."""

    makers: frozenset[str]
    has_paused: bool


@frozen
class GivenAccess:
    """Pauses and resumes the shares and public links of all features. Every method raises Unavailable."""

    _table: Table
    _environment: Environment
    _reads: CachedReads
    _groups: Groups
    _jobs: Jobs
    _parts: Parts
    _sources: Sequence[GivenSource]

    async def revocable(self, user: str) -> list[Revocable]:
        """Return the recent shares and links that a new password would pause, the newest first."""
        cutoff = await self._cutoff()
        return [
            Revocable(PAUSED_SHARES, each.id, each.label)
            for owner, each in await self._managed_by(user, lambda x: user in x.makers)
            if _is_suspect(each, owner, user, cutoff)
        ]

    async def pause(self, user: str, kept: Collection[str]) -> int:
        """Pause what a user has shared, as a step of a revocation. Return the number of shares and links."""
        is_all = await USER_ROWS.open(self._table, user).read(PAUSES_ALL)
        cutoff = -math.inf if is_all else await self._cutoff()

        async def pause_of(source: GivenSource, owner: str) -> int:
            suspects = [
                each
                for each in await source.given(owner)
                if _is_suspect(each, owner, user, cutoff)
                and revocable_key(PAUSED_SHARES, each.id) not in kept
            ]
            for each in suspects:
                await each.pause()
            return len(suspects)

        counts = await gather_limited(_AT_ONCE, (pause_of(each, user) for each in self._sources))
        # An intruder can have left a group after sharing its files.
        groups = await read_all_groups(self._table)
        places = [(source, group.name) for group in groups for source in self._sources]
        places = await self._select(places, lambda each: user in each.makers)
        counts += await gather_limited(_AT_ONCE, (pause_of(*each) for each in places))
        return sum(counts)

    async def paused(self, user: str) -> list[Given]:
        """Return the paused shares and links that a user may resume, the newest first."""
        found = await self._managed_by(user, lambda each: each.has_paused)
        return [each for _, each in found if each.is_paused]

    async def resume(self, user: str, ids: Collection[str]) -> None:
        """Resume those of `paused` that have these ids."""
        for each in await self.paused(user):
            if each.id in ids:
                await each.resume(user)

    async def _cutoff(self) -> float:
        return (await self._jobs.retention.timeline()).cutoff(RECENT_S)

    async def _managed_by(
        self, user: str, is_wanted: Callable[[_Summary], bool]
    ) -> list[tuple[str, Given]]:
        """Return the user's shares and links, and those of the wanted groups that the user may change.

        Each comes with its owner.
        """
        groups = await self._groups.joined(user)
        sources = [each for each in self._sources if self._parts.is_on(*each.parts)]
        of_groups = [(x, each.name) for x in sources for each in groups if x.may_share(each, user)]
        places = [(source, user) for source in sources]
        places += await self._select(of_groups, is_wanted)
        lists = await gather_limited(_AT_ONCE, (source.given(owner) for source, owner in places))
        found = [(owner, x) for (_, owner), each in zip(places, lists, strict=True) for x in each]
        return sorted(found, key=lambda each: -each[1].opened_s)

    async def _select(
        self, places: Sequence[_Place], is_wanted: Callable[[_Summary], bool]
    ) -> list[_Place]:
        """Filter the places by their `_Summary`. Keep unreadable places, so that nothing is missed."""
        found: list[_Place] = []
        async for some in paced(self._environment, chunks(places, _SUMMARIES_AT_ONCE)):
            summaries = await self._reads.map(_read_summary, some)
            found += [
                place
                for place, summary in zip(some, summaries, strict=True)
                if summary is None or is_wanted(summary)
            ]
        return found


async def _read_summary(place: _Place) -> _Summary | None:
    """Return None if the place cannot be read, which must not keep those before it from being paused."""
    source, owner = place
    try:
        given = await source.given(owner)
    except Unavailable, StorageFailed:
        valid_until(0)
        return None
    return _Summary(
        makers=frozenset(maker for each in given for maker in each.makers),
        has_paused=any(each.is_paused for each in given),
    )


def _is_suspect(given: Given, owner: str, user: str, cutoff: float) -> bool:
    is_by_user = owner == user or user in given.makers
    return is_by_user and not given.is_paused and given.opened_s >= cutoff


def share_label(title: str, recipient: str, *, can_edit: bool) -> str:
    if can_edit:
        return tr("“{title}”: {name} can edit", title=title, name=account_name(recipient))
    return tr("“{title}”: {name} can view", title=title, name=account_name(recipient))
