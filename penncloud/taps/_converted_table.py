"""The table of a server's features, which lets requests wait until the old data is converted."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Any, Final, cast

from twisted.internet import defer
from twisted.internet.defer import Deferred

from penncloud.platform.config import Cluster
from penncloud.platform.environment import Environment
from penncloud.services.base.declarations import convert_old_data
from penncloud.services.cloud import Cloud
from penncloud.services.migrations.old_data import is_converted
from penncloud.store.client.cluster_table import DEFAULT_DEADLINE_S
from penncloud.store.client.store_table import StoreTable
from penncloud.store.joint_writer import JointWriter, Put
from penncloud.store.table import MutationResult, StorageFailed, SubOperation, Table, Unavailable

_REQUESTS: Final = (
    *("get", "get_many", "get_with_ranges", "scan", "row_stamps"),
    *("put", "compare_and_put", "put_if_version", "delete", "mutate"),
)


def converted(environment: Environment, cluster: Cluster, table: StoreTable) -> StoreTable:
    """Return a table that has no data in an old format. Its first request starts the conversion."""

    async def convert() -> None:
        if await is_converted(table):
            return
        cloud = Cloud(table, environment, cluster)
        waiting.is_converting = True
        try:
            await convert_old_data(cloud.features)
        finally:
            waiting.is_converting = False
            await cloud.stop()

    waiting = WaitingTable(environment.reactor, table, convert)
    return cast(StoreTable, waiting)


def is_converting(table: Table) -> bool:
    """Return whether the requests of a `converted` table wait for the conversion, not just for the store."""
    return isinstance(table, WaitingTable) and table.is_converting


class WaitingTable(JointWriter):
    """A table whose requests wait, within their deadlines, until `prepare` has succeeded once.

    If it fails, the next request calls it again. Those that wait get its error, except StorageFailed: with a
    damaged store, administrators still need the console. After its success, the methods are those of `table`,
    so that they cost nothing more.
    """

    def __init__(
        self, reactor: Any, table: StoreTable, prepare: Callable[[], Awaitable[None]]
    ) -> None:
        self.is_converting = False
        self._reactor = reactor
        self._table = table
        self._prepare = prepare
        self._is_preparing = False
        self._is_prepared = False
        self._waiting: dict[Deferred[None], None] = {}  # in the order of their arrival
        for name in _REQUESTS:
            setattr(self, name, partial(self._request, name))

    def __getattr__(self, name: str) -> Any:
        return getattr(self._table, name)

    def may_write_jointly(self, row: bytes) -> bool:
        table = self._table
        return self._is_prepared and isinstance(table, JointWriter) and table.may_write_jointly(row)

    async def write_jointly(
        self, new: Put, row: bytes, operations: Sequence[SubOperation]
    ) -> MutationResult | None:
        if self._is_prepared and isinstance(self._table, JointWriter):
            return await self._table.write_jointly(new, row, operations)
        return None

    async def _request(self, name: str, *arguments: Any, **options: Any) -> Any:
        if not self._is_prepared:
            await self._wait(options.get("deadline_s") or DEFAULT_DEADLINE_S)
        return await getattr(self._table, name)(*arguments, **options)

    async def _wait(self, deadline_s: float) -> None:
        ready: Deferred[None] = Deferred(lambda each: self._waiting.pop(each, None))
        self._waiting[ready] = None
        ready.addTimeout(deadline_s, self._reactor)
        if not self._is_preparing:
            self._is_preparing = True
            Deferred.fromCoroutine(self._run()).addBoth(self._release)
        try:
            await ready
        except defer.TimeoutError:
            raise Unavailable(
                "the store does not answer, or its data is still being converted"
            ) from None

    async def _run(self) -> None:
        try:
            await self._prepare()
        except StorageFailed:
            return
        self._is_prepared = True
        for name in _REQUESTS:
            setattr(self, name, getattr(self._table, name))

    def _release(self, result: Any) -> None:
        """Pass the result of `prepare`, which can be a `Failure`, to the requests that wait."""
        waiting = list(self._waiting)
        self._waiting.clear()
        self._is_preparing = False
        for ready in waiting:
            if not ready.called:
                ready.callback(result)
