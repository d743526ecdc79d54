"""Notifies listeners when the files that a user sees have changed. Without a change, nothing is read.

A watch only says that a row was written. So the user's view is read again, and listeners are called if it
differs: the ETag of the own files, and the ETag of each share with the right to it. Jobs, and changes in
folders that are not shared with the user, leave it the same.

An owner can have many recipients. The owner's shares are read once for all of them. A new content costs no
read for a recipient, and the rights are checked again only for those whom a change affects. Each notified
client then sends several requests, so the recipients are notified one after the other.

A change can be undone between two reads, after a client has seen it. So listeners are also called if a
*cause* of a share has a new version: a grant that applies, its group, the owner, or the place of the entry.
A second grant leaves no cell when it ends, so `Shares.unmount_if_ended` changes the ETag of the own files.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from itertools import chain
from typing import Final, NamedTuple, Protocol

from twisted.internet.defer import Deferred
from twisted.internet.task import deferLater
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.scheduling.long_work import Pace
from penncloud.services.base.concurrency import TaskPool, both
from penncloud.services.base.follower import DueRead, Follower
from penncloud.services.base.records import Record
from penncloud.services.base.rights import Read
from penncloud.services.files.home.places import Place, Places
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.pacer import Pacer
from penncloud.services.files.service import Files
from penncloud.services.files.tree.cells import NODES, TRASH
from penncloud.services.files.tree.entries import ROOT, Entry
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.identity.accounts import find_account
from penncloud.services.identity.audiences import AUDIENCE
from penncloud.services.identity.grants import INLINE_GRANTS, Grant
from penncloud.services.identity.group_changes import (
    NO_STAMP,
    AccessStamp,
    GroupState,
    read_group_states,
)
from penncloud.services.identity.rows import USER_ROWS

# The shortest times between two reads. A change in a share can wait for both.
USER_INTERVAL_S: Final = 1.0
_OWNER_INTERVAL_S: Final = 0.5
# Each takes two of `MAX_WATCHES`.
MAX_OWNERS: Final = 2000
_READS_AT_ONCE: Final = 32

_log = Logger()


class Listener(Protocol):
    def files_changed(self) -> None:
        """Called once when the files are watched, and then after their changes."""

    def watch_failed(self) -> None:
        """Called if changes may go unnoticed from now on. The listener has to be removed."""


class HomeWatches:
    """Watches the files of the users who have listeners in this process."""

    def __init__(self, files: Files, max_owners: int = MAX_OWNERS) -> None:
        self._trees = trees = files.trees
        self._queue = _ReadQueue(trees)
        self._owners = _Owners(trees, self._queue, max_owners)
        self._users: dict[str, _User] = {}

    def count(self, user: str) -> int:
        return len(self._users[user].listeners) if user in self._users else 0

    def add(self, user: str, listener: Listener) -> None:
        if user not in self._users:
            self._users[user] = _User(self._trees, self._queue, self._owners, user)
        self._users[user].listeners[listener] = None
        if self._users[user].view is not None:
            listener.files_changed()

    def remove(self, user: str, listener: Listener) -> None:
        watched = self._users.get(user)
        if watched is not None:
            watched.listeners.pop(listener, None)
            if not watched.listeners:
                self._users.pop(user).stop()


class _ReadQueue:
    """Runs a few reads at a time and yields between them, since one change can concern all users."""

    def __init__(self, trees: Trees) -> None:
        self._table = trees.table
        self._environment = trees.environment
        self._pool = TaskPool(_READS_AT_ONCE)
        self._waiting: deque[DueRead] = deque()

    def follower(self, watched: _User | _Owner, interval_s: float) -> Follower:
        def failed(failure: Failure) -> None:
            _log.failure("cannot watch files", failure)
            watched.fail()

        clock = self._environment.reactor
        return Follower(
            self._table, clock, watched.read, interval_s, failed=failed, start=self._add
        )

    def _add(self, read: DueRead) -> None:
        self._waiting.append(read)
        if len(self._waiting) == 1:
            Deferred.fromCoroutine(self._run())

    async def _run(self) -> None:
        # Those that are due at the same time share a pace.
        await deferLater(self._environment.reactor, 0)
        pace = Pace(self._environment)
        while self._waiting:
            await pace.step()
            await self._pool.start(self._waiting[0])
            self._waiting.popleft()


class _Share(NamedTuple):
    """A shared entry that a user can see, as it is in the tree of its owner."""

    place: Place[Read]
    entry: Entry

    @property
    def view(self) -> object:
        return self.place.seen(self.entry).etag, self.place.can_edit, self.place.denied


class _User:
    def __init__(self, trees: Trees, queue: _ReadQueue, owners: _Owners, name: str) -> None:
        self.name = name
        self.listeners: dict[Listener, None] = {}
        self.view: object = None
        self._owners = owners
        self._places = Places(trees.as_owner(name), trees)
        self._own_etag = ""
        self._mounts: Mapping[str, str] = {}
        # By the id of a mounted entry. A share is None while the user cannot see it.
        self._shares: dict[str, _Share | None] = {}
        self._causes: dict[str, set[str]] = {}  # the owner and the grantees
        # What the next read has to do.
        self._has_own_changes = True
        self._new_entries: dict[str, Entry] = {}
        self._outdated: set[str] = set()
        self._must_tell = False
        self._trees = trees
        self.follower = queue.follower(self, USER_INTERVAL_S)
        self.follower.watch([FILE_ROWS.row(name)], self._own_row_changed)

    def content_changed(self, entry: Entry) -> None:
        self._new_entries[entry.id] = entry

    def access_changed(self, entry_id: str, causes: Iterable[str]) -> None:
        self._must_tell |= any(each in self._causes.get(entry_id, ()) for each in causes)
        self._outdated.add(entry_id)

    async def read(self) -> None:
        if self._has_own_changes:
            await self._read_own()
        if self.follower.is_stopped:
            return
        if self._owners.are_too_many:
            self._follow({})
            self._has_own_changes = True
            self.fail()
            return
        await self._read_shares()
        view = self._own_etag, {key: each.view for key, each in self._shares.items() if each}
        if view != self.view or self._must_tell:
            if self.view is not None:
                # The change can be newer than the last poll, and so than the end of a listener's login.
                await self._trees.table.poll_watches()
            self.view, self._must_tell = view, False
            for listener in list(self.listeners):
                listener.files_changed()

    def fail(self) -> None:
        for listener in list(self.listeners):
            listener.watch_failed()

    def stop(self) -> None:
        self.follower.stop()
        self._follow({})

    def _own_row_changed(self, version: int) -> None:
        self._has_own_changes = True
        self.follower.read_soon()

    async def _read_own(self) -> None:
        own, self._has_own_changes = self._places.own, False
        try:
            root, sharers = await both(own.root(), self._places.sharers())
        except BaseException:
            self._has_own_changes = True
            raise
        self._own_etag = root.etag
        if not self.follower.is_stopped:
            # Before the shares are read, so that no change falls in between.
            self._follow({each: owner for owner, ids in sharers for each in ids})

    def _follow(self, mounts: Mapping[str, str]) -> None:
        for entry_id, owner in sorted(mounts.items() - self._mounts.items()):
            self._owners.add(owner, entry_id, self)
        for entry_id, owner in sorted(self._mounts.items() - mounts.items()):
            self._owners.remove(owner, entry_id, self)
            self._outdated.add(entry_id)
        self._mounts = mounts

    async def _read_shares(self) -> None:
        now = self._trees.environment.now
        for entry_id, share in list(self._shares.items()):
            if entry_id in self._outdated or (share and share.place.access.next_expiry <= now()):
                del self._shares[entry_id]
            elif share and entry_id in self._new_entries:
                self._shares[entry_id] = _Share(share.place, self._new_entries[entry_id])
        self._outdated.clear()
        self._new_entries.clear()
        if unknown := {x: owner for x, owner in self._mounts.items() if x not in self._shares}:
            await self._check_access(unknown)
        self._causes = {x: self._causes[x] for x in self._shares}
        # An expiry changes no row.
        expiries = [each.place.access.next_expiry for each in self._shares.values() if each]
        self.follower.read_soon(min(expiries, default=math.inf) - now())

    async def _check_access(self, mounts: Mapping[str, str]) -> None:
        found = await self._places.read_shared(mounts)
        for entry_id, owner in mounts.items():
            share = _Share(*found[entry_id]) if entry_id in found else None
            grantees = [x.grantee for x in share.place.access.grants] if share else [self.name]
            self._shares[entry_id], self._causes[entry_id] = share, {owner, *grantees}


class _State(NamedTuple):
    """A shared entry, or None if it is deleted, and everything on which the access to it depends."""

    entry: Entry | None
    owner: object  # the versions of the owner's account, and of the entry's place
    grants: Mapping[str, int]  # their versions, by the name of the grantee
    groups: Mapping[str, GroupState]  # those among the owner and the grantees
    audience: AccessStamp


class _Owner:
    def __init__(self, trees: Trees, queue: _ReadQueue, pacer: Pacer, name: str) -> None:
        self.recipients: dict[str, dict[_User, None]] = {}  # by the id of an entry
        self.states: dict[str, _State] = {}
        self._name = name
        self._paths: dict[str, tuple[object, dict[str, int]]] = {}  # see `_read_paths`
        self._trees = trees
        self._pacer = pacer
        self.follower = queue.follower(self, _OWNER_INTERVAL_S)
        self._groups = trees.storage.common.group_watches.watch_item(self.follower.read_soon)
        self.follower.watch([FILE_ROWS.row(name), USER_ROWS.row(name)])

    async def read(self) -> None:
        before, self.states = self.states, await self._read_states(list(self.recipients))
        groups = [
            x
            for each in self.states.values()
            for x in (*each.groups.values(), *each.audience.groups)
        ]
        self._groups.follow(groups)
        for entry_id, state in self.states.items():
            old = before.get(entry_id)
            if old is None:
                for user in self.recipients.get(entry_id, ()):
                    user.access_changed(entry_id, ())
                    self._pacer.add(self._name, user)
            elif state != old:
                self._tell(entry_id, old, state)

    def stop(self) -> None:
        self.follower.stop()
        self._groups.stop()

    def _tell(self, entry_id: str, old: _State, new: _State) -> None:
        """Pass the changes of a shared entry on to the recipients whom they affect."""
        grantees = {name for name, _ in old.grants.items() ^ new.grants.items()}
        is_moved = old.owner != new.owner or (old.entry is None) != (new.entry is None)
        for_all = [
            name
            for name in grantees
            if name == AUDIENCE or name in old.groups or name in new.groups
        ]
        for_all += [self._name] if is_moved else []
        groups = [
            (x, old.groups[name].version) for name, x in new.groups.items() if name in old.groups
        ]
        for user in self.recipients.get(entry_id, ()):
            causes = [*for_all, *(x.name for x, since in groups if x.affects(user.name, since))]
            causes += [user.name] if user.name in grantees else []
            if causes or new.audience.affects(user.name, old.audience):
                user.access_changed(entry_id, causes)
            elif new.entry and new.entry != old.entry:
                user.content_changed(new.entry)
            else:
                continue
            self._pacer.add(self._name, user)

    async def _read_states(self, entry_ids: Sequence[str]) -> dict[str, _State]:
        trees, table, owner = self._trees, self._trees.table, self._name
        found = await trees.memory.shared_entries.read(trees.tree(owner), entry_ids)
        # Read the rights after the entries. Otherwise a user could learn of changes after losing access.
        entries = {each: found.get(each) for each in entry_ids}
        account, paths = await both(find_account(table, owner), self._read_paths(entries))
        grants: dict[str, list[Record[tuple[str, str], Grant]]] = {each: [] for each in entry_ids}
        async for grant in FILE_ROWS.open(table, owner).scan(INLINE_GRANTS):
            grants.get(grant.key[0], []).append(grant)
        names = {
            key: _group_names(each) + ([] if account else [owner]) for key, each in grants.items()
        }
        groups = {x.name: x for x in await read_group_states(table, chain(*names.values()))}
        return {
            each: _State(
                entry=entries[each],
                owner=(account and account.version, paths[each]),
                grants={x.key[1].removeprefix("@"): x.version for x in grants[each]},
                groups={name: groups[name] for name in names[each]},
                audience=await self._read_audience(grants[each]),
            )
            for each in entry_ids
        }

    async def _read_audience(self, grants: Sequence[Record[tuple[str, str], Grant]]) -> AccessStamp:
        for grant in grants:
            if grant.key[1] == f"@{AUDIENCE}":
                return await self._trees.grants.audiences.stamp(grant.value.audience)
        return NO_STAMP

    async def _read_paths(self, entries: Mapping[str, Entry | None]) -> dict[str, dict[str, int]]:
        """Return the versions of the location records of each item and its ancestors, even if deleted.

        Those of a folder change only with the cell `tree`, and those of a file also with its entry.
        """
        tree = self._trees.tree(self._name)
        version = await tree.version()
        bases = {k: x and (version, 0 if x.is_folder else x.version) for k, x in entries.items()}
        paths = {k: path for k, (was, path) in self._paths.items() if was and was == bases.get(k)}
        reached = {each: each for each in entries if each not in paths}
        while reached:
            loaded = await tree.row.load([NODES[each] for each in sorted({*reached.values()})])
            level, reached = reached, {}
            for each, node_id in level.items():
                node, path = loaded[NODES[node_id]], paths.setdefault(each, {})
                path[node_id] = node.version
                if node.value and node.value.parent not in (ROOT, TRASH, *path):
                    reached[each] = node.value.parent
        self._paths = {each: (bases[each], paths[each]) for each in entries}
        return paths

    def fail(self) -> None:
        for user in [user for users in self.recipients.values() for user in users]:
            user.fail()


def _group_names(grants: Sequence[Record[tuple[str, str], Grant]]) -> list[str]:
    """Return the groups among the grantees of stored grants."""
    names = [each.key[1][1:] for each in grants if each.key[1].startswith("@")]
    return [name for name in names if name != AUDIENCE]


class _Owners:
    """Watches the owners who share something with a watched user."""

    def __init__(self, trees: Trees, queue: _ReadQueue, limit: int) -> None:
        self._trees = trees
        self._queue = queue
        self._pacer = Pacer(trees.environment)
        self._limit = limit
        self._owners: dict[str, _Owner] = {}

    @property
    def are_too_many(self) -> bool:
        return len(self._owners) > self._limit

    def add(self, name: str, entry_id: str, user: _User) -> None:
        if name not in self._owners:
            self._owners[name] = _Owner(self._trees, self._queue, self._pacer, name)
        owner = self._owners[name]
        if entry_id not in owner.recipients:
            owner.recipients[entry_id] = {}
            owner.follower.read_soon()
        owner.recipients[entry_id][user] = None

    def remove(self, name: str, entry_id: str, user: _User) -> None:
        recipients = self._owners[name].recipients
        del recipients[entry_id][user]
        if not recipients[entry_id]:
            del recipients[entry_id]
        if not recipients:
            self._owners.pop(name).stop()
