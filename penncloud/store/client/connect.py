"""Creates the clients of the store that the configuration selects."""

from __future__ import annotations

import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from typing import TYPE_CHECKING, Final, Protocol, cast

from msgspec.structs import replace
from twisted.internet.defer import maybeDeferred

from penncloud.platform.config import Cluster
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.releases import LOCK
from penncloud.store.client.cluster_table import ClusterTable
from penncloud.store.client.directory import DEADLINE_S, CoordinatorClient
from penncloud.store.client.loader import ClusterLoader, Loader
from penncloud.store.client.snapshot import ClusterSnapshot, Snapshot
from penncloud.store.client.store_table import StoreTable as StoreTable  # noqa: PLC0414
from penncloud.store.table import (
    BACKUP_ROW,
    BLOB_COLUMN,
    BLOB_ROWS,
    BUCKET_MARK,
    StorageFailed,
    Unavailable,
)

# The modules of other stores are imported when they are used, because they have optional requirements.
if TYPE_CHECKING:
    from penncloud.store.client.database_records import RecordsKey
    from penncloud.store.client.table_directory import TableDirectory

_CHECK_TIMEOUT_S: Final = 5.0
# The first connection to a database creates the tables, and waits for the disk for each of them.
_SLOW_DATABASE_S: Final = 60.0
_SCHEMES: Final = ("postgresql://", "postgres://")


class _Client(Protocol):
    def start(self) -> object: ...

    def stop(self) -> object: ...


@asynccontextmanager
async def started[C: _Client](client: C) -> AsyncIterator[C]:
    """Start a table, a directory or another client, and stop it after the block."""
    client.start()
    try:
        yield client
    finally:
        await maybeDeferred(client.stop)


def connect_table(environment: Environment, cluster: Cluster) -> StoreTable:
    """Return the client for the configured store. Raises ConfigurationError."""
    table: StoreTable = ClusterTable(environment, cluster)
    url, blobs = cluster.store.url, cluster.store.blobs
    if url:
        if not url.startswith(_SCHEMES):
            raise ConfigurationError("[store]: url: must begin with postgresql://")
        with _explain_missing_package("psycopg[binary]"):
            from penncloud.store.client.postgres_table import PostgresTable
        table = PostgresTable(environment, url)
    if blobs:
        with _explain_missing_package("botocore"):
            from penncloud.store.client.object_table import ObjectTable
            from penncloud.store.client.s3 import Bucket
        # It has all methods of `table`, which the type checker does not see.
        table = cast(StoreTable, ObjectTable(table, Bucket(environment, blobs)))
    return table


@contextmanager
def _explain_missing_package(package: str) -> Iterator[None]:
    try:
        yield
    except ImportError as error:
        command = f"{sys.executable} -m pip install '{package}' -c {LOCK}"
        raise ConfigurationError(f"[store] needs another package: run `{command}`") from error


async def check_store(environment: Environment, cluster: Cluster) -> None:
    """Raise ConfigurationError if the database or the bucket in [store] cannot be used."""
    table = connect_table(environment, cluster)
    table.start()
    try:
        if cluster.store.url:
            await _check_database(environment, table)
        if cluster.store.blobs:
            unused = await table.get(BLOB_ROWS + b"-", BLOB_COLUMN, deadline_s=_CHECK_TIMEOUT_S)
            if unused is not None:
                raise ConfigurationError("[store]: blobs: the endpoint is not an S3 server")
    except (Unavailable, StorageFailed) as error:
        raise ConfigurationError(f"[store]: {error}") from error
    finally:
        await maybeDeferred(table.stop)


async def _check_database(environment: Environment, table: StoreTable) -> None:
    """Check that the database responds. Raises like `Table.get`.

    Gives up soon if connections are refused, but waits for a slow database.
    """
    deadline = environment.reactor.seconds() + _CHECK_TIMEOUT_S
    try:
        await table.get(b"servers", b"-", deadline_s=_CHECK_TIMEOUT_S)
    except Unavailable:
        # After refusals, a request ends before its deadline.
        if environment.reactor.seconds() < deadline:
            raise
        await table.get(b"servers", b"-", deadline_s=_SLOW_DATABASE_S)


async def take_snapshot(environment: Environment, cluster: Cluster, table: StoreTable) -> Snapshot:
    """Return a consistent snapshot of the store. Raises Unavailable, ConfigurationError."""
    if not cluster.store.blobs and await table.get(BACKUP_ROW, BUCKET_MARK) is not None:
        raise ConfigurationError(
            "the files of this cloud are in an S3 bucket: use --config with a file that has [store] blobs"
        )
    snapshot: Snapshot
    if cluster.store.url:
        from penncloud.store.client.postgres_snapshot import PostgresSnapshot

        snapshot = await PostgresSnapshot.take(environment, cluster.store.url)
    else:
        snapshot = await ClusterSnapshot.take(environment, cluster, table)
    if cluster.store.blobs:
        from penncloud.store.client.object_table import ObjectSnapshot
        from penncloud.store.client.s3 import Bucket

        bucket = Bucket(environment, cluster.store.blobs)
        snapshot = ObjectSnapshot(snapshot, bucket, environment.now())
    return snapshot


def connect_loader(environment: Environment, cluster: Cluster, table: StoreTable) -> Loader:
    """Return the bulk operations of the store that `table` from `connect_table` uses."""
    loader: Loader = ClusterLoader(environment, table)
    if cluster.store.url:
        from penncloud.store.client.postgres_table import PostgresLoader

        loader = PostgresLoader(environment, cluster.store.url)
    if cluster.store.blobs:
        from penncloud.store.client.object_table import ObjectLoader

        loader = ObjectLoader(loader)
    return loader


def connect_directory(
    environment: Environment,
    cluster: Cluster,
    table: StoreTable | None = None,
    *,
    deadline_s: float = DEADLINE_S,
    key: RecordsKey | None = None,
) -> CoordinatorClient | TableDirectory:
    """Return the directory of servers.

    `table` is the caller's table, which the directory then uses if it is stored there. `deadline_s` limits
    calls to coordinators and for records. `key` is that of the records in PostgreSQL.
    """
    if not cluster.store.url:
        return CoordinatorClient(environment, cluster, deadline_s)
    from penncloud.store.client.table_directory import TableDirectory

    without_bucket = replace(cluster, store=replace(cluster.store, blobs=""))
    table = table or connect_table(environment, without_bucket)
    return TableDirectory(
        environment, table, machine=cluster.machine, key=key, deadline_s=deadline_s
    )
