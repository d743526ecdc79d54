"""Opens the file tree of any owner, with its shares and locks."""

from __future__ import annotations

from typing import Final, NamedTuple, Self

from attrs import field, frozen

from penncloud.services.base.blobs import Blobs
from penncloud.services.base.concurrency import KeyedLock
from penncloud.services.base.locks import Locks, Path
from penncloud.services.base.read_ahead import ReadAhead
from penncloud.services.base.records import RowCache
from penncloud.services.base.rights import Manage, Read
from penncloud.services.common import Common
from penncloud.services.files.search.name_search import NameSearch
from penncloud.services.files.shares.caches import SharedEntries, ShareSummaries
from penncloud.services.files.shares.shares import Shares
from penncloud.services.files.tree.entries import Entry
from penncloud.services.files.tree.path_hints import PathHints
from penncloud.services.files.tree.paths import PathReader
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.files.tree.tree import Storage, Tree
from penncloud.services.identity.accounts import ACCOUNT, Account
from penncloud.services.identity.quotas import Usage
from penncloud.services.identity.rows import USER_ROWS, Group

_ENTRY_BYTES: Final = 1200
MAX_TEAM_ENTRY_BYTES: Final = 16 * 1024 * 1024
_MEMBER_BYTES: Final = 70


class TeamEntry(NamedTuple):
    """An entry of a team folder, cached for all members by `team_lookups`."""

    group: Group
    entry: Entry
    room: Usage | None


@frozen
class TreeCaches:
    """The file service's in-memory caches (names, shares, paths), shared by a process's requests."""

    names: NameSearch
    summaries: ShareSummaries
    team_entries: RowCache[tuple[str, ...], TeamEntry | None]
    shared_entries: SharedEntries = field(factory=SharedEntries)
    hints: PathHints = field(factory=PathHints)


class Trees:
    """Gives access to the file trees of all users and groups.

    `direct` is the same without prefetching.
    """

    def __init__(self, storage: Storage, memory: TreeCaches, direct: Trees | None = None) -> None:
        self.storage = storage
        self.memory = memory
        self.direct: Trees = direct or self
        self.table = storage.table
        self.blobs = storage.blobs
        self.grants = storage.grants
        self.environment = storage.common.environment
        self.reads = storage.common.reads

    @classmethod
    def create(cls, common: Common) -> Self:
        """Build a server process's access to the files of all owners, with new caches."""
        table, environment = common.table, common.environment
        turns, blobs = KeyedLock(environment.reactor), Blobs(table, environment)
        storage = Storage(
            common=common,
            turns=turns,
            table=table,
            blobs=blobs,
            grants=common.grants,
            quotas=common.quotas,
        )
        memory = TreeCaches(
            names=NameSearch(environment.run_in_thread),
            summaries=ShareSummaries(storage),
            team_entries=RowCache(
                "team_entries", table, MAX_TEAM_ENTRY_BYTES, environment.now, _size_of
            ),
        )
        return cls(storage, memory)

    def for_request(self, account: Account | None = None) -> Trees:
        """Return the same trees for one request, which can read ahead, see `paths`.

        `account` has just been read for this request.
        """
        common, table = self.storage.common, ReadAhead(self.table)
        if account is not None:
            table.keep(
                USER_ROWS.open(table, account.name), ACCOUNT.as_read(account, account.version)
            )
        grants, quotas = common.grants.through(table), common.quotas.through(table)
        paths = PathReader(table, self.memory.hints, grants, quotas)
        shared, blobs = self.storage, self.blobs.through(table)
        storage = Storage(
            common=common,
            turns=shared.turns,
            table=table,
            blobs=blobs,
            grants=grants,
            quotas=quotas,
            paths=paths,
            history=shared.history,
        )
        return Trees(storage, self.memory, self.direct)

    def tree(self, owner: str, actor: str = "") -> Tree[Read]:
        """Return read-only access to an owner's files. Other users get write access through `Places`."""
        return Tree(self.storage, owner, actor)

    def as_owner(self, owner: str, actor: str = "") -> Tree[Manage]:
        """Return access to an owner's files with all permissions, for that user and for jobs and commands."""
        return Tree(self.storage, owner, actor)

    def shares(self, owner: str) -> Shares[Manage]:
        """Return the object that lists and changes an owner's shares and links, with full permissions."""
        return Shares(self.as_owner(owner))

    def locks(
        self, owner: str, root: Path = (), seen_root: Path = (), *, can_edit: bool = False
    ) -> Locks:
        """Return the locks on the files that belong to an owner. See `Locks` for the other arguments."""
        now = self.environment.now
        return Locks(
            FILE_ROWS.open(self.table, owner),
            now,
            root,
            seen_root,
            can_edit=can_edit,
            remove_ended=lambda user: self.shares(owner).remove_ended_locks(user),
        )


def _size_of(found: TeamEntry | None) -> int:
    if found is None:
        return 0
    # The group is counted with each entry, because an entry can be the last to keep an old version of it.
    properties = sum(map(len, found.entry.properties.values()))
    return _ENTRY_BYTES + properties + _MEMBER_BYTES * len(found.group.members)
