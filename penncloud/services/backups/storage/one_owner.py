"""Restores the data of one user or group into a running cloud. Each feature does its part.

The services read the backup as a table. Its cells are copied to a temporary database without a name; values
in packs stay there until they are read. The table can be changed, because services convert old data when
they open it. The backup is never changed.
"""

from __future__ import annotations

import sqlite3
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Iterator, Mapping
from contextlib import closing, contextmanager
from typing import Final

import msgspec
from twisted.internet.defer import CancelledError

from penncloud.platform.errors import PennCloudError
from penncloud.services.backups.storage.layers import SavedCell
from penncloud.services.backups.storage.repository import Manifest, Repository
from penncloud.services.backups.storage.restore import check_data_version
from penncloud.services.base.declarations import Feature, convert_old_data
from penncloud.services.base.restoration import Restoration
from penncloud.services.common import Common
from penncloud.services.identity.accounts import Account, NoSuchAccount
from penncloud.services.identity.cloud_settings import find_renamed
from penncloud.services.identity.groups import find_group, find_owner, is_same_owner
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.identity.rows import Group
from penncloud.store.client.mutations import MutationMethods
from penncloud.store.client.reads import ReadMethods
from penncloud.store.lsm.entry import PutEffect
from penncloud.store.server.decide import NO_CELL, CellState, decide
from penncloud.store.table import Cell, Page, Subscription
from penncloud.store.wire.limits import MAX_SCAN_BYTES
from penncloud.store.wire.messages import GetMany, Mutation, Reply

_DECODER: Final = msgspec.msgpack.Decoder(SavedCell)
_SELECT: Final = "SELECT cell FROM cells WHERE row = ? AND col "


class DifferentOwner(PennCloudError):
    """A name has had another owner since the backup, who may be another person or team."""


@contextmanager
def open_saved_cloud(cloud: Common, repository: Repository, manifest: Manifest) -> Iterator[Common]:
    """Yield the services with the data of a backup. Raises BackupDamaged, DataTooNew."""
    check_data_version(repository, manifest, cloud.features)
    cells = repository.all_cells(manifest.name, manifest.tablets)
    with closing(SavedTable(cells, repository.value)) as table:
        yield type(cloud)(table, cloud.environment, cloud.cluster)


async def restore_parts(
    cloud: Common,
    saved: Common,
    actor: str,
    owner: str,
    parts: Mapping[str, Restoration],
    *,
    into_new_owner: bool = False,
) -> AsyncIterator[str]:
    """Restore one owner's data from a backup, feature by feature, yielding each finished feature's name.

    Raises NoSuchAccount, DifferentOwner, Unavailable.

    `parts` is keyed by the names of the features. `into_new_owner` allows giving the data to another user or
    group with the same name.
    """
    unconverted = await _convert(saved, owner)
    await _check_owner(cloud, saved, owner)
    if not into_new_owner:
        await _check_same_person(cloud, saved, owner)
    await cloud.audit.record(actor, "restore from backup", owner)
    is_new_owner = not await _is_same_owner(cloud, saved, owner)
    features = {x.name: (x, old) for x, old in zip(cloud.features, saved.features, strict=True)}
    for name, restoration in parts.items():
        feature, old = features[name]
        restoration.actor = actor
        restoration.is_new_owner = is_new_owner
        if unconverted:
            restoration.add("some data in the format of an earlier release", unconverted)
            unconverted = ""
        try:
            await feature.restore(old, restoration)
        except QuotaExceeded as error:
            restoration.add(f"the rest of {name}", str(error))
        yield name


async def not_restored(
    cloud: Common, saved: Common, owner: str, only: Collection[str] | None
) -> list[str]:
    """List the data in the backup that the owner still lacks, for all features or `only` the named ones."""
    names: list[str] = []
    for feature, old in zip(cloud.features, saved.features, strict=True):
        if only is None or feature.name in only:
            names += await feature.not_restored(old, owner)
    return list(dict.fromkeys(names))


async def _convert(saved: Common, owner: str) -> str:
    """Convert an owner's old data in a backup. Return why a part of it cannot be converted, or ""."""
    try:
        await convert_old_data(saved.features, owner)
    except CancelledError:
        raise
    except Exception as error:  # noqa: BLE001 - the other data is restored
        return str(error) or type(error).__name__
    return ""


async def _check_owner(cloud: Common, saved: Common, owner: str) -> None:
    """Raise NoSuchAccount unless both the backup and the cloud have this user or group."""
    is_saved = await _exists(saved, owner)
    if not is_saved and (key := await find_renamed(saved.table, owner)):
        raise NoSuchAccount(
            f"the backup's user {owner} was first named {key}. Create {key}, restore that user with"
            f" --into-new-owner, and then rename the user to {owner}"
        )
    if not is_saved:
        raise NoSuchAccount(f"the backup has no user or group {owner}; an older one may have it")
    if not await _exists(cloud, owner):
        raise NoSuchAccount(
            f"the cloud has no user or group {owner}; create it first, after `penncloud user release`"
            " if it was deleted, and then restore with --into-new-owner"
        )
    if (present := await find_owner(cloud.table, owner)) and present.is_leaving:
        # The restored data would be erased with the rest.
        raise NoSuchAccount(
            f"{owner} has been deleted. Undo that with `penncloud user delete {owner} --cancel`; or erase,"
            " release and create the name, and then restore with --into-new-owner"
        )


async def _check_same_person(cloud: Common, saved: Common, owner: str) -> None:
    """Raise DifferentOwner unless a name is known to belong to the same person or group as in the backup."""
    present, old = await find_owner(cloud.table, owner), await find_owner(saved.table, owner)
    if type(present) is type(old) and await _is_same_owner(cloud, saved, owner):
        return
    if _external_ids(present) & _external_ids(old):
        return
    old_kind, kind = ("user" if isinstance(x, Account) else "group" for x in (old, present))
    raise DifferentOwner(
        f"the {kind} {owner} was created separately from the {old_kind} {owner} in the backup, so the"
        " name may belong to somebody else now. Nothing was changed. If the present owner should get"
        " this data, add --into-new-owner"
    )


async def _is_same_owner(cloud: Common, saved: Common, owner: str) -> bool:
    if not await is_same_owner(cloud.table, saved.table, owner):
        return False
    if await find_group(saved.table, owner) is None:
        return True
    # A group has no time of creation, so only a common account shows that it is of the same cloud.
    users = [each async for each in saved.accounts.names()]
    for user in users:
        if await is_same_owner(cloud.table, saved.table, user):
            return True
    return not users


def _external_ids(owner: Account | Group | None) -> set[tuple[str, str]]:
    """Return the ids by which an LDAP directory or an identity provider recognizes a person."""
    ids = set()
    if isinstance(owner, Account):
        if owner.ldap_id:
            ids.add(("", owner.ldap_id))
        if owner.link and owner.link.subject:
            ids.add((owner.link.issuer, owner.link.subject))
    return ids


async def _exists(cloud: Common, owner: str) -> bool:
    return await cloud.accounts.exists(owner) or await find_group(cloud.table, owner) is not None


def can_restore(feature: type[Feature]) -> bool:
    return feature.restore is not Feature.restore


class SavedTable(ReadMethods, MutationMethods):
    """A table backed by a backup. `read` returns a cell's value. Methods block and raise BackupDamaged."""

    def __init__(self, cells: Iterable[SavedCell], read: Callable[[SavedCell], bytes]) -> None:
        self._read = read
        self._version = 0
        self._database = sqlite3.connect("")
        self._database.execute("CREATE TABLE cells (row, col, cell, PRIMARY KEY (row, col))")
        for cell in cells:
            self._store(cell)

    def close(self) -> None:
        self._database.close()

    async def get(self, row: bytes, col: bytes, *, deadline_s: float | None = None) -> Cell | None:
        return next(iter(self._page(self._find(row, col), 1, None).cells), None)

    async def scan(
        self,
        row: bytes,
        start: bytes = b"",
        stop: bytes = b"",
        *,
        limit: int = 100,
        reverse: bool = False,
        max_value: int | None = None,
        deadline_s: float | None = None,
    ) -> Page:
        return self._page(self._range(row, start, stop, limit + 1, reverse), limit, max_value)

    def watch(self, row: bytes, callback: Callable[[int], None]) -> Subscription:
        raise NotImplementedError("nobody waits for changes of a backup")

    async def _read_cells(self, request: GetMany, deadline_s: float | None) -> Page:
        found = [cell for col in request.cols for cell in self._find(request.row, col)]
        for each in request.ranges:
            found += self._range(request.row, each.start, each.stop, each.limit, reverse=False)
        return self._page(found, len(found), request.max_value)

    async def _mutate(self, request: Mutation, deadline_s: float | None) -> Reply:
        def state(col: bytes) -> CellState:
            found = self._find(request.row, col)
            return (found[0].version, self._read(found[0])) if found else NO_CELL

        version = self._version = self._version + 1
        decision = decide(request, state, version)
        for effect in decision.effects:
            row, col = effect.row, effect.col
            if isinstance(effect, PutEffect):
                self._store(SavedCell(row, col, version, len(effect.value), effect.value))
            else:
                self._database.execute("DELETE FROM cells WHERE row = ? AND col = ?", (row, col))
        return decision.reply

    def _store(self, cell: SavedCell) -> None:
        self._version = max(self._version, cell.version)
        values = cell.row, cell.col, msgspec.msgpack.encode(cell)
        self._database.execute("REPLACE INTO cells VALUES (?, ?, ?)", values)

    def _find(self, row: bytes, col: bytes) -> list[SavedCell]:
        return self._select("= ?", row, col)

    def _range(
        self, row: bytes, start: bytes, stop: bytes, limit: int, reverse: bool
    ) -> list[SavedCell]:
        end, bounds = ("AND col < ?", (start, stop)) if stop else ("", (start,))
        order = "DESC" if reverse else "ASC"
        return self._select(f">= ? {end} ORDER BY col {order} LIMIT ?", row, *bounds, limit)

    def _select(self, condition: str, *values: bytes | int) -> list[SavedCell]:
        found = self._database.execute(_SELECT + condition, values)
        return [_DECODER.decode(cell) for (cell,) in found]

    def _page(self, saved: list[SavedCell], limit: int, max_value: int | None) -> Page:
        cells: list[Cell] = []
        size_bytes = 0
        for each in saved[:limit]:
            size_bytes += each.size if max_value is None else min(each.size, max_value)
            if cells and size_bytes > MAX_SCAN_BYTES:
                break
            value = b"" if max_value == 0 else self._read(each)[:max_value]
            cells.append(Cell(each.col, each.version, value, each.size))
        return Page(tuple(cells), len(cells) < len(saved))
