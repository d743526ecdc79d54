"""Keeps unread counts up to date for the users who have a page open.

A process watches each channel once, and reads its counter once after a change. A user's count is the
difference to the user's position, so a message costs no read per member. Memberships are checked again only
when the settings of a channel change, somebody leaves it, or a change of its group affects the user.

New counts are told in *rounds*: the changed channels are read together, and then their users count. The
pause after a round grows with its users, so the work has a bound however many messages are written.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from typing import Any, Final

from attrs import evolve
from msgspec import Struct

from penncloud.platform.environment import Environment
from penncloud.services.base.concurrency import gather
from penncloud.services.base.follower import Follower
from penncloud.services.base.rights import SYSTEM, Read
from penncloud.services.chat.access import Access, find_access, unchecked_access
from penncloud.services.chat.channels.lists import LIST_ROWS, Entry, Listed, Lists
from penncloud.services.chat.model import (
    COUNT,
    DELETED_IDS,
    GENERAL_ID,
    INFO,
    REMOVALS,
    channel_in,
    channel_row,
    stamp_of,
)
from penncloud.services.identity.group_changes import AccessStamp, read_group_state
from penncloud.store.table import StorageFailed, Table, Unavailable

# The least time between two rounds, and between two reads of a user's list.
INTERVAL_S: Final = 1.0
# After a round with more users, the pause is longer.
_UPDATES_PER_SECOND: Final = 200
# A round waits this long for the reads of more channels.
_COLLECT_S: Final = 0.05
# A round takes small steps, so that it does not delay messages.
_STEP_USERS: Final = 20
_STEP_S: Final = 0.02
_TEMPORARY: Final = (Unavailable, StorageFailed)


class Counts(Struct, frozen=True):
    """A user's unread counts by channel id. `version` changes when anything else in the list does."""

    unread: dict[str, int]
    version: str


def _request(follower: Follower, delay_s: float = 0.0) -> None:
    """Schedule a read. If one is running, wait `INTERVAL_S`, so that a busy row is not read nonstop."""
    follower.read_soon(INTERVAL_S if follower.is_reading else delay_s)


class _Head:
    """Watches one channel's settings and message count, for the unread counts of connected users.

    `stamp` changes when a membership may have ended. It is None until the first read.
    """

    def __init__(self, unread: UnreadCounts, environment: Environment, channel_id: str) -> None:
        self._unread = unread
        self._table = unread.table
        self._id = channel_id
        self._row = channel_row(unread.table, channel_id)
        self.count = 0
        self.deleted: tuple[str, ...] = ()
        self.access: Access[Read] | None = None  # Memberships are checked per user.
        self.stamp: AccessStamp | None = None
        self.settings_version = 0
        self.users: dict[UserCounts, None] = {}
        self.follower = Follower(self._table, environment.reactor, self._read, temporary=_TEMPORARY)
        self.follower.watch([self._row.name], self._notice)

    def _notice(self, version: int) -> None:
        if not self.follower.is_requested:
            _request(self.follower, self._unread.rounds.wait_s if self.stamp else 0.0)

    async def _read(self) -> None:
        info, removals, counter, gone = await self._row.read_many(
            (INFO, REMOVALS, COUNT, DELETED_IDS)
        )
        deleted = gone.value_or(())
        channel, count = channel_in(info, self._id), counter.value_or(0)
        groups = (
            (await read_group_state(self._table, channel.group),)
            if channel and channel.group
            else ()
        )
        stamp = AccessStamp(stamp_of(info, removals), groups)
        if stamp == self.stamp:
            stamp = self.stamp  # Users compare it by identity, which is faster.
        else:
            for user in self.users:
                user.keep_membership(self._id, stamp)
        is_first = not self.stamp
        has_changed = (stamp, count, deleted) != (self.stamp, self.count, self.deleted)
        self.stamp, self.count, self.deleted = stamp, count, deleted
        self.settings_version = info.version
        self.access = None
        if channel:
            access = unchecked_access(self._table, channel, SYSTEM, count=count)
            self.access = evolve(access, deleted=deleted)
        if is_first:
            for user in list(self.users):
                user.update()
        elif has_changed:
            self._unread.rounds.add(self.users)
        else:
            # An entry in a list is written before the membership, which changes no stamp.
            self._unread.rounds.add({x: None for x in self.users if not x.is_member(self._id)})


class _Rounds:
    """Recounts, in periodic batches (rounds), for the users whose channels have changed."""

    def __init__(self, reactor: Any) -> None:
        self._reactor = reactor
        self._present: dict[UserCounts, None] = {}
        self._next: dict[UserCounts, None] = {}
        self._next_at_s = 0.0
        self._timer: Any = None

    @property
    def wait_s(self) -> float:
        """The seconds until changed channels are next read to update the unread counts."""
        return max(0.0, self._next_at_s - float(self._reactor.seconds()))

    def add(self, users: dict[UserCounts, None]) -> None:
        self._next |= users
        self._plan()

    def remove(self, user: UserCounts) -> None:
        self._present.pop(user, None)
        self._next.pop(user, None)
        if self._timer is not None and not (self._present or self._next):
            self._timer.cancel()
            self._timer = None

    def _plan(self) -> None:
        if self._timer is None and (self._present or self._next):
            wait_s = _STEP_S if self._present else self.wait_s + _COLLECT_S
            self._timer = self._reactor.callLater(wait_s, self._step)

    def _step(self) -> None:
        self._timer = None
        if not self._present:
            self._present, self._next = self._next, {}
            pause_s = max(INTERVAL_S, len(self._present) / _UPDATES_PER_SECOND)
            self._next_at_s = self._reactor.seconds() + pause_s - _COLLECT_S
        count = min(_STEP_USERS, len(self._present))
        for user in [self._present.popitem()[0] for _ in range(count)]:
            user.update()
        self._plan()


class UserCounts:
    """The live unread counts of one user. `counts` is None until they are known."""

    def __init__(
        self, unread: UnreadCounts, user: str, changed: Callable[[], None], environment: Environment
    ) -> None:
        self._unread = unread
        self._user = user
        self._changed = changed
        self._clock = environment.reactor
        self.counts: Counts | None = None
        self._entries: dict[str, Entry] = {}
        self._heads: dict[str, _Head] = {}
        # The stamp of each channel at which the user was found to be a member.
        self._checked: dict[str, AccessStamp] = {}
        self._is_list_current = False
        self._listed_at_s = -INTERVAL_S
        self._follower = Follower(unread.table, self._clock, self._refresh, temporary=_TEMPORARY)
        self._follower.watch([LIST_ROWS.row(user)], self._list_changed)

    def is_member(self, channel_id: str) -> bool:
        return channel_id in self._checked

    def keep_membership(self, channel_id: str, stamp: AccessStamp) -> None:
        """Accept a channel's new stamp without a check, unless the change affects this user."""
        checked = self._checked.get(channel_id)
        if checked and not stamp.affects(self._user, checked):
            self._checked[channel_id] = stamp

    def update(self) -> None:
        """Count again because of a change in a channel."""
        follower = self._follower
        is_idle = not (follower.is_requested or follower.is_reading or follower.is_stopped)
        if is_idle and (counts := self._grown()) is not None:
            self._tell(counts)
        else:
            _request(follower)

    def _grown(self) -> Counts | None:
        """Recompute a user's unread counts from cached data; None if the channel list must be reread.

        That is the case if memberships or the list itself may have changed.
        """
        if self.counts is None:
            return None
        unread = self.counts.unread.copy()
        for channel_id, head in self._heads.items():
            if head.stamp is None or self._checked.get(channel_id) is not head.stamp:
                return None
            entry = self._entries[channel_id]
            count = entry.unread(head.count, head.deleted)
            if entry.is_closed and bool(count) != (channel_id in unread):
                return None
            if channel_id in unread:
                unread[channel_id] = count
        return Counts(unread, self.counts.version)

    def _tell(self, counts: Counts) -> None:
        if counts != self.counts:
            self.counts = counts
            self._changed()

    def stop(self) -> None:
        self._unread.rounds.remove(self)
        self._follower.stop()
        self._follow({})

    def _list_changed(self, version: int) -> None:
        self._is_list_current = False
        _request(self._follower, max(0.0, self._listed_at_s + INTERVAL_S - self._clock.seconds()))

    def _follow(self, entries: dict[str, Entry]) -> None:
        for channel_id in self._heads.keys() - entries.keys():
            del self._heads[channel_id]
            self._checked.pop(channel_id, None)
            self._unread.detach(channel_id, self)
        for channel_id in entries:
            if channel_id not in self._heads:
                self._heads[channel_id] = self._unread.attach(channel_id, self)
        self._entries = entries

    async def _refresh(self) -> None:
        if not self._is_list_current:
            self._is_list_current, self._listed_at_s = True, self._clock.seconds()
            try:
                entries = await self._unread.lists.entries(self._user)
            except BaseException:
                self._is_list_current = False
                raise
            if self._follower.is_stopped:
                return
            self._follow(entries)
        if not all(head.stamp for head in self._heads.values()):
            return  # The first read of a channel causes another update.
        await gather(
            self._check(channel_id, head.stamp)
            for channel_id, head in self._heads.items()
            if head.stamp and self._checked.get(channel_id) != head.stamp
        )
        is_checked = all(
            self._heads[x].stamp == stamp for x, stamp in self._checked.items() if x in self._heads
        )
        if is_checked and not self._follower.is_stopped:
            self._tell(self._count())

    async def _check(self, channel_id: str, stamp: AccessStamp) -> None:
        if channel_id != GENERAL_ID:
            access = await find_access(self._unread.table, self._user, channel_id)
            if access is None or not access.is_member:
                self._checked.pop(channel_id, None)
                return
        self._checked[channel_id] = stamp

    def _count(self) -> Counts:
        unread, state = {}, []
        for channel_id, head in self._heads.items():
            if head.access is not None and channel_id in self._checked:
                listed = Listed(head.access, self._entries[channel_id])
                if listed.is_shown:
                    unread[channel_id] = listed.unread
                    state.append(f"{channel_id} {head.settings_version} {listed.level}")
        return Counts(unread, hashlib.sha256(",".join(sorted(state)).encode()).hexdigest()[:12])


class UnreadCounts:
    """Watches channels and keeps the unread counts of the users connected to this process."""

    def __init__(self, table: Table, environment: Environment, lists: Lists) -> None:
        self.table = table
        self.lists = lists
        self.rounds = _Rounds(environment.reactor)
        self._environment = environment
        self._heads: dict[str, _Head] = {}

    def follow(self, user: str, changed: Callable[[], None]) -> UserCounts:
        """Call `changed` whenever a user's unread counts change, until the returned object is stopped."""
        return UserCounts(self, user, changed, self._environment)

    def attach(self, channel_id: str, user: UserCounts) -> _Head:
        if channel_id not in self._heads:
            self._heads[channel_id] = _Head(self, self._environment, channel_id)
        self._heads[channel_id].users[user] = None
        return self._heads[channel_id]

    def detach(self, channel_id: str, user: UserCounts) -> None:
        head = self._heads[channel_id]
        del head.users[user]
        if not head.users:
            self._heads.pop(channel_id).follower.stop()
