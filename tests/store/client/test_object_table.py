from __future__ import annotations

import os
from typing import Any, cast

from attrs import evolve
from twisted.internet import reactor
from twisted.internet.defer import CancelledError, Deferred, gatherResults, maybeDeferred
from twisted.internet.error import ConnectionRefusedError
from twisted.python.failure import Failure
from twisted.trial.unittest import TestCase

from penncloud.platform.config import Cluster
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.process import real_environment
from penncloud.services.base.blobs import CHUNK_BYTES, BlobDamaged, Blobs
from penncloud.services.base.records import Row
from penncloud.store.client.connect import take_snapshot
from penncloud.store.client.loader import Loader
from penncloud.store.client.object_table import ObjectLoader, ObjectTable
from penncloud.store.client.s3 import Bucket, BucketUrl
from penncloud.store.lsm.entry import PutEffect
from penncloud.store.table import (
    BACKUP_ROW,
    BLOB_COLUMN,
    BLOB_ROWS,
    Cell,
    InvalidRequest,
    PutCell,
    StorageFailed,
    Unavailable,
)
from tests.harness.environment import ReactorWithLookups, environment
from tests.harness.memory_table import MemoryTable
from tests.processes.s3_server import MISSING, VARIABLES, shared_server
from tests.store.table_contract import TableContract, raised

PHASE = "servers"


class BucketUrlTests(TestCase):
    def test_aws(self) -> None:
        url = BucketUrl.parse("s3://photos/cloud?region=eu-central-1")
        self.assertEqual(url.base, "https://photos.s3.eu-central-1.amazonaws.com")
        self.assertEqual((url.prefix, url.region), ("cloud/", "eu-central-1"))

    def test_other_server(self) -> None:
        url = BucketUrl.parse("s3://photos?endpoint=http://nas:9000/")
        self.assertEqual((url.base, url.prefix), ("http://nas:9000/photos", ""))

    def test_invalid(self) -> None:
        for text in ("http://photos", "s3:///x", "s3://photos?zone=1"):
            self.assertRaises(ConfigurationError, BucketUrl.parse, text)


class ObjectLoaderTests(TestCase):
    async def test_chunks_are_left_to_the_mutations_that_reach_the_bucket(self) -> None:
        class LoadsAll(Loader):
            async def load(self, changes):
                return []

        chunk, other = PutEffect(BLOB_ROWS + b"1", BLOB_COLUMN, b""), PutEffect(b"r", b"c", b"")
        self.assertEqual(await ObjectLoader(LoadsAll()).load([chunk, other]), [chunk])


class OtherCellsTests(TableContract):
    """Cells that are not in the bucket are handled by the other table."""

    def make_table(self) -> Any:
        bucket = Bucket(real_environment(reactor), "s3://bucket?endpoint=http://127.0.0.1:1")
        return ObjectTable(cast(Any, MemoryTable()), bucket)


class ObjectTableTests(TestCase):
    skip = MISSING or None

    def setUp(self) -> None:
        for name, value in VARIABLES.items():
            self.patch(os, "environ", {**os.environ, name: value})
        self.rows = MemoryTable()
        self.url = shared_server().create_bucket(self._testMethodName.replace("_", "-"))
        self.table = self.connect(self.url)
        self.blobs = Blobs(self.table, real_environment(reactor))

    def connect(self, url: str) -> Any:
        self.bucket = Bucket(real_environment(reactor), url)
        self.addCleanup(lambda: Deferred.fromCoroutine(self.bucket.stop()))
        return ObjectTable(cast(Any, self.rows), self.bucket)

    async def test_backup_without_bucket(self) -> None:
        """A backup that would not contain the blobs is an error."""
        await self.table.put(b"blob/x/0", BLOB_COLUMN, b"x")
        with self.assertRaises(ConfigurationError):
            await take_snapshot(real_environment(reactor), Cluster(), cast(Any, self.rows))

    async def test_chunks(self) -> None:
        """Chunks are objects in the bucket. Everything else is in the other table."""
        content = os.urandom(2 * CHUNK_BYTES + 100)
        writer = await self.blobs.create(Row(self.table, b"files/ann"))
        await writer.write(content)
        ref = await writer.finish()
        await self.table.mutate(b"files/ann", writer.publish_operations())
        self.assertEqual(b"".join([part async for part in self.blobs.read(ref)]), content)
        self.assertEqual(list(self.rows.rows()), [b"files/ann", BACKUP_ROW])
        [objects] = [page async for page in self.bucket.list_objects("blob/")]
        later = [page async for page in self.bucket.list_objects("blob/", objects[0].key)]
        self.assertEqual(later, [objects[1:]])
        self.assertEqual([each.size for each in objects], [CHUNK_BYTES, CHUNK_BYTES, 100])

        await self.blobs.delete_now(ref)
        self.assertEqual([page async for page in self.bucket.list_objects("blob/")], [])
        await raised(BlobDamaged, anext(self.blobs.read(ref)))

    async def test_get_many(self) -> None:
        await self.table.put(b"blob/x/0", BLOB_COLUMN, b"content")
        for max_value, value in ((None, b"content"), (3, b"con"), (0, b"")):
            found = await self.table.get_many(
                b"blob/x/0", [b"other", BLOB_COLUMN], max_value=max_value
            )
            self.assertEqual(found, [None, Cell(BLOB_COLUMN, 1, value, 7)])
        self.assertEqual(await self.table.get_many(b"blob/x/1", [BLOB_COLUMN]), [None])

    async def test_many_requests(self) -> None:
        """Requests do not fail because there are many at the same time."""
        await self.table.put(b"blob/x/0", BLOB_COLUMN, b"x")
        reads = [
            Deferred.fromCoroutine(self.table.get(b"blob/x/0", BLOB_COLUMN)) for _ in range(100)
        ]
        found = await gatherResults(reads, consumeErrors=True)
        self.assertEqual([cell.value for cell in found], [b"x"] * 100)

    async def test_conditions(self) -> None:
        await raised(
            InvalidRequest,
            self.table.mutate(b"blob/a/0", [PutCell(b"data", b""), PutCell(b"other", b"")]),
        )

    async def test_wrong_secret(self) -> None:
        self.patch(os, "environ", {**os.environ, "AWS_SECRET_ACCESS_KEY": "wrong"})
        error = await raised(StorageFailed, self.table.get(b"blob/a/0", b"data"))
        self.assertIn("SignatureDoesNotMatch", str(error))

    async def test_missing_bucket(self) -> None:
        table = self.connect(self.url.replace("s3://", "s3://not-"))
        error = await raised(StorageFailed, table.get(b"blob/a/0", b"data"))
        self.assertIn("NoSuchBucket", str(error))


class UnreachableBucketTests(TestCase):
    """The test controls the clock, the lookups of the server's name and the connections."""

    def setUp(self) -> None:
        self.patch(os, "environ", {**os.environ, **VARIABLES})
        self.reactor = ReactorWithLookups()
        without_threads = evolve(environment(self.reactor), run_in_thread=maybeDeferred)
        bucket = Bucket(without_threads, "s3://bucket?endpoint=http://nas:9000")
        self.request = Deferred.fromCoroutine(bucket.get("key", deadline_s=10))

    def test_deadline_during_lookup(self) -> None:
        """The error has the reason of the last attempt that was not interrupted by the deadline."""
        self.reactor.finish_lookup("10.0.0.1")
        self.reactor.advance(0)
        factory = self.reactor.tcpClients[0][2]
        factory.clientConnectionFailed(
            self.reactor.connectors[0], Failure(ConnectionRefusedError())
        )
        self.reactor.pump([1] * 10)
        self.assertIn("refused", self.failureResultOf(self.request, Unavailable).getErrorMessage())

    def test_cancel_during_lookup(self) -> None:
        """A request that is cancelled is not repeated."""
        self.request.cancel()
        self.failureResultOf(self.request, CancelledError)
        self.assertEqual(self.reactor.getDelayedCalls(), [])


del TableContract
