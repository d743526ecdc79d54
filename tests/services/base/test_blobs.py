from __future__ import annotations

import random
from collections.abc import Coroutine
from contextlib import aclosing
from typing import Any

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.internet.defer import Deferred

from penncloud.services.base.blobs import (
    CHUNK_BYTES,
    EXPIRE_S,
    RENEW_S,
    BlobDamaged,
    BlobRef,
    UploadExpired,
)
from penncloud.services.base.records import Row
from penncloud.store.table import Conflict, PutCell, Unavailable
from tests.harness.memory_table import WRITES, Request
from tests.services.base.blobs_case import GRACE_S, ROW, BlobsCase


class ReadAndWriteTests(BlobsCase):
    def test_content_of_any_size_is_read_back(self) -> None:
        for size in (0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 3 * CHUNK_BYTES):
            data = random.Random(size).randbytes(size)
            ref = self.run_now(self.store(data))
            self.assertEqual(ref.size, size)
            self.assertEqual(ref.chunks, -(-size // CHUNK_BYTES))
            self.assertEqual(self.run_now(self.load(ref)), data)

    @settings(max_examples=60, deadline=None)
    @given(st.integers(0, 3 * CHUNK_BYTES), st.none() | st.integers(0, 3 * CHUNK_BYTES))
    def test_read_range_equals_slice(self, offset: int, length: int | None) -> None:
        self.setUp()
        data = random.Random(0).randbytes(2 * CHUNK_BYTES + 777)
        ref = self.run_now(self.store(data, CHUNK_BYTES))
        stop = None if length is None else offset + length
        self.assertEqual(self.run_now(self.load(ref, offset, length)), data[offset:stop])

    def test_writer_waits_while_eight_chunks_are_being_written(self) -> None:
        self.table.hold = lambda row: row.startswith(b"blob/")
        writer = self.run_now(self.blobs.create(Row(self.table, ROW)))
        writing = Deferred.fromCoroutine(writer.write(bytes(20 * CHUNK_BYTES)))
        self.assertEqual(len(self.table.held), 8)
        while self.table.held:
            self.assertNoResult(writing)
            self.table.release()
            if writing.called:
                break
        self.successResultOf(writing)
        finishing = Deferred.fromCoroutine(writer.finish())
        self.assertNoResult(finishing)
        self.table.release(len(self.table.held))
        self.assertEqual(self.successResultOf(finishing).size, 20 * CHUNK_BYTES)
        self.assertEqual(self.table.max_held, 8)

    def test_all_writers_together_write_ten_chunks_at_a_time(self) -> None:
        self.table.hold = lambda row: row.startswith(b"blob/")
        writers = [self.run_now(self.blobs.create(Row(self.table, ROW))) for _ in range(5)]
        writings = [Deferred.fromCoroutine(x.write(bytes(6 * CHUNK_BYTES))) for x in writers]
        self.assertEqual(len(self.table.held), 10)
        # Each of those that wait holds one more.
        self.assertEqual(sum(each.size for each in writers), (10 + 4) * CHUNK_BYTES)
        while self.table.held:
            self.table.release()
        self.assertEqual(self.table.max_held, 10)
        for writing in writings:
            self.successResultOf(writing)

    def test_reader_reads_ahead_for_a_fast_client(self) -> None:
        ref = self.run_now(self.store(bytes(20 * CHUNK_BYTES)))
        self.table.hold = lambda row: row.startswith(b"blob/")
        reading = Deferred.fromCoroutine(self.load(ref))
        while self.table.held:
            self.table.release()
        self.assertEqual(len(self.successResultOf(reading)), ref.size)
        self.assertEqual(self.table.max_held, 3)

    def test_reader_holds_one_chunk_for_a_slow_client(self) -> None:
        ref = self.run_now(self.store(bytes(20 * CHUNK_BYTES)))
        read: list[bytes] = []

        def record(row: bytes) -> bool:
            read.append(row)
            return False

        self.table.hold = record

        async def download() -> None:
            async with aclosing(self.blobs.read(ref)) as pieces:
                sent = 0
                async for _ in pieces:
                    sent += 1
                    self.assertLessEqual(len(read) - sent, 1)

        self.run_now(download())

    def test_failed_write_of_a_chunk_fails_the_blob(self) -> None:
        writer = self.run_now(self.blobs.create(Row(self.table, ROW)))
        self.run_now(writer.write(bytes(2 * CHUNK_BYTES)))
        self.table.mutations_left = 0
        self.run_now(writer.write(bytes(CHUNK_BYTES)))
        self.failureResultOf(Deferred.fromCoroutine(writer.finish()), Unavailable)
        self.table.mutations_left = None
        self.run_now(writer.abort())
        self.assertEqual(self.table.chunk_rows(), [])

    def test_missing_chunk_raises_blob_damaged(self) -> None:
        ref = self.run_now(self.store(bytes(2 * CHUNK_BYTES + 5)))
        self.run_now(self.table.delete(f"blob/{ref.id}/1".encode(), b"data"))
        self.failureResultOf(Deferred.fromCoroutine(self.load(ref)), BlobDamaged)

    def test_inline_blob_cannot_be_shared(self) -> None:
        inline = self.blobs.create_inline(Row(self.table, ROW), b"small")
        sharing = self.blobs.share(Row(self.table, b"files/bob"), [inline.ref])
        self.failureResultOf(Deferred.fromCoroutine(sharing), ValueError)

    def test_delete_now_can_be_repeated(self) -> None:
        ref = self.run_now(self.store(bytes(20 * CHUNK_BYTES + 1), CHUNK_BYTES))
        self.run_now(self.blobs.delete_now(ref))
        self.run_now(self.blobs.delete_now(ref))
        self.assertEqual(self.table.chunk_rows(), [])


class JoinedBlobTests(BlobsCase):
    """Blobs that consist of other blobs."""

    async def join(self, contents: list[bytes]) -> BlobRef:
        parts = [await self.store(content) for content in contents]
        writer = await self.blobs.create(Row(self.table, ROW))
        ref = await writer.join(parts)
        await self.table.mutate(ROW, writer.publish_operations())
        return ref

    @settings(max_examples=60, deadline=None)
    @given(
        st.lists(st.sampled_from([0, 1, 700, CHUNK_BYTES, CHUNK_BYTES + 5]), max_size=5),
        st.integers(0, 3 * CHUNK_BYTES),
        st.none() | st.integers(0, 3 * CHUNK_BYTES),
    )
    def test_read_range_equals_slice(
        self, sizes: list[int], offset: int, length: int | None
    ) -> None:
        self.setUp()
        contents = [random.Random(number).randbytes(size) for number, size in enumerate(sizes)]
        data = b"".join(contents)
        ref = self.run_now(self.join(contents))
        self.assertEqual(ref.size, len(data))
        stop = None if length is None else offset + length
        self.assertEqual(self.run_now(self.load(ref, offset, length)), data[offset:stop])

    def test_reader_reads_the_next_parts_ahead(self) -> None:
        ref = self.run_now(self.join([b"x"] * 20))
        self.table.hold = lambda row: row.startswith(b"blob/")
        reading = Deferred.fromCoroutine(self.load(ref))
        while self.table.held:
            self.table.release()
        self.assertEqual(self.successResultOf(reading), b"x" * 20)
        self.assertEqual(self.table.max_held, 3)

    def test_deletion_includes_the_parts(self) -> None:
        """Parts are deleted even if the deletion is interrupted, or run by two servers at once."""
        for calls in range(14):
            self.setUp()
            ref = self.run_now(self.join([b"a", b"b" * 2 * CHUNK_BYTES, b"c"]))
            self.run_now(self.table.mutate(ROW, self.blobs.delete_operations(ref)))
            self.time += GRACE_S
            self.table.mutations_left = calls
            Deferred.fromCoroutine(self.collect()).addErrback(lambda f: f.trap(Unavailable))
            self.table.mutations_left = None
            both = self.table.interleave(ROW, self.collect, calls, self.collect)
            for collection in both:
                self.successResultOf(collection)
            self.time += GRACE_S
            self.run_now(self.collect())
            self.assertEqual(self.table.chunk_rows(), [])
            self.assertEqual(self.table.columns(ROW), [])

    def test_abort_keeps_the_parts(self) -> None:
        parts = [self.run_now(self.store(content)) for content in (b"a", b"b")]
        writer = self.run_now(self.blobs.create(Row(self.table, ROW)))
        self.run_now(writer.join(parts))
        self.run_now(writer.abort())
        self.assertEqual([self.run_now(self.load(part)) for part in parts], [b"a", b"b"])
        self.assertEqual(len(self.table.chunk_rows()), 2)


class LifecycleTests(BlobsCase):
    def test_publishing_removes_the_pending_record(self) -> None:
        async def upload() -> None:
            writer = await self.blobs.create(Row(self.table, ROW))
            self.assertEqual(len(self.table.columns(ROW)), 1)
            await writer.write(b"hello")
            await writer.finish()
            await self.table.mutate(ROW, [*writer.publish_operations(), PutCell(b"mine", b"ref")])

        self.run_now(upload())
        self.assertEqual(self.table.columns(ROW), [b"mine"])
        self.assertEqual(len(self.table.chunk_rows()), 1)

    def test_abort_deletes_everything(self) -> None:
        async def upload() -> None:
            writer = await self.blobs.create(Row(self.table, ROW))
            await writer.write(bytes(3 * CHUNK_BYTES))
            await writer.abort()

        self.run_now(upload())
        self.assertEqual(self.table.columns(ROW), [])
        self.assertEqual(self.table.chunk_rows(), [])

    def test_chunk_written_after_abort_is_collected(self) -> None:
        """The store executes a write although it did not answer in time."""
        late = list[Coroutine[Any, Any, Any]]()

        def slow(write: Request) -> None:
            if write.row.startswith(b"blob/"):
                late.append(self.table.mutate(write.row, write.operations))
                raise Unavailable("no answer within the deadline")

        async def fails() -> None:
            writer = await self.blobs.create(Row(self.table, ROW))
            delay = self.table.before(WRITES, slow)
            with self.assertRaises(Unavailable):
                await writer.write(b"x" * 2 * CHUNK_BYTES)
                await writer.finish()
            delay.stop()
            await writer.abort()

        self.run_now(fails())
        for each in late:
            self.run_now(each)
        self.assertNotEqual(self.table.chunk_rows(), [])
        self.time += GRACE_S + 1
        self.run_now(self.collect())
        self.assertEqual(self.table.chunk_rows(), [])
        self.assertEqual(self.table.columns(ROW), [])

    def test_abort_keeps_a_blob_whose_publication_had_no_response(self) -> None:
        async def upload() -> None:
            writer = await self.blobs.create(Row(self.table, ROW))
            await writer.write(b"hello")
            await writer.finish()
            self.table.mutations_left, self.table.loses_responses = 0, True
            try:
                await self.table.mutate(
                    ROW, [*writer.publish_operations(), PutCell(b"mine", b"ref")]
                )
            except Unavailable:
                self.table.mutations_left = None
                await writer.abort()

        self.run_now(upload())
        self.assertEqual(self.table.columns(ROW), [b"mine"])
        self.assertEqual(len(self.table.chunk_rows()), 1)

    def test_blob_is_collected_after_a_crash_at_any_point(self) -> None:
        for calls in range(1, 72):
            self.setUp()
            self.table.mutations_left = calls

            async def upload() -> None:
                writer = await self.blobs.create(Row(self.table, ROW))
                for _ in range(67):
                    await writer.write(bytes(CHUNK_BYTES))
                await writer.finish()

            Deferred.fromCoroutine(upload()).addErrback(lambda f: f.trap(Unavailable))
            self.table.mutations_left = None
            self.assertNotEqual(self.table.columns(ROW), [])
            self.time += EXPIRE_S - 1
            self.run_now(self.collect())
            self.assertNotEqual(self.table.columns(ROW), [], "a live upload was collected")
            self.time += 1
            self.run_now(self.collect())
            self.assertEqual(self.table.columns(ROW), [])
            self.assertEqual(self.table.chunk_rows(), [])

    def test_slow_upload_does_not_expire(self) -> None:
        async def upload() -> None:
            writer = await self.blobs.create(Row(self.table, ROW))
            for _ in range(10):
                self.time += EXPIRE_S / 2
                await writer.write(bytes(CHUNK_BYTES))
                await self.collect()
            await writer.finish()
            await self.table.mutate(ROW, [*writer.publish_operations(), PutCell(b"mine", b"ref")])

        self.run_now(upload())
        self.assertEqual(self.table.columns(ROW), [b"mine"])
        self.assertEqual(len(self.table.chunk_rows()), 10)

    def test_expired_blob_cannot_be_written_or_published(self) -> None:
        writer = self.run_now(self.blobs.create(Row(self.table, ROW)))
        self.run_now(writer.write(bytes(CHUNK_BYTES)))
        self.time += EXPIRE_S
        self.run_now(self.collect())
        write = Deferred.fromCoroutine(writer.write(bytes(CHUNK_BYTES)))
        self.failureResultOf(write, UploadExpired)
        self.failureResultOf(
            Deferred.fromCoroutine(self.table.mutate(ROW, writer.publish_operations())), Conflict
        )
        self.failureResultOf(Deferred.fromCoroutine(writer.check_not_expired()), UploadExpired)
        self.run_now(writer.abort())
        self.assertEqual(self.table.chunk_rows(), [])
        self.assertLess(RENEW_S, EXPIRE_S)

    def test_deleted_blob_is_collected_after_the_grace_period(self) -> None:
        ref = self.run_now(self.store(bytes(2 * CHUNK_BYTES)))
        self.run_now(self.table.mutate(ROW, self.blobs.delete_operations(ref)))
        self.time += GRACE_S - 1
        self.assertEqual(self.run_now(self.collect()), 0)
        self.assertEqual(len(self.table.chunk_rows()), 2)
        self.time += 1
        self.assertEqual(self.run_now(self.collect()), 1)
        self.assertEqual(self.table.chunk_rows(), [])
        self.assertEqual(self.table.columns(ROW), [])

    def test_collection_continues_after_a_crash_at_any_point(self) -> None:
        for calls in range(12):
            self.setUp()
            ref = self.run_now(self.store(bytes(9 * CHUNK_BYTES)))
            self.run_now(self.table.mutate(ROW, self.blobs.delete_operations(ref)))
            self.time += GRACE_S
            self.table.mutations_left = calls
            Deferred.fromCoroutine(self.collect()).addErrback(lambda f: f.trap(Unavailable))
            self.table.mutations_left = None
            self.run_now(self.collect())
            self.assertEqual(self.table.chunk_rows(), [])
            self.assertEqual(self.table.columns(ROW), [])

    def test_unavailable_chunk_does_not_prevent_collection_of_other_blobs(self) -> None:
        refs = [self.run_now(self.store(bytes(2 * CHUNK_BYTES))) for _ in range(5)]
        for ref in refs:
            self.run_now(self.table.mutate(ROW, self.blobs.delete_operations(ref)))
        stays = sorted(ref.id for ref in refs)[1]
        self.time += GRACE_S
        self.table.is_row_unavailable = lambda row: row == f"blob/{stays}/1".encode()
        self.failureResultOf(Deferred.fromCoroutine(self.collect()), Unavailable)
        self.assertEqual(self.table.columns(ROW), [f"garbage/{stays}".encode()])
        self.assertEqual(self.table.chunk_rows(), [f"blob/{stays}/1".encode()])
        self.table.is_row_unavailable = lambda row: False
        self.assertEqual(self.run_now(self.collect()), 1)
        self.assertEqual(self.table.columns(ROW) + self.table.chunk_rows(), [])

    def test_collection_of_a_large_blob_records_its_progress(self) -> None:
        ref = BlobRef("feed", 1500 * CHUNK_BYTES, CHUNK_BYTES)
        for number in range(ref.chunks):
            self.run_now(self.table.put(f"blob/feed/{number}".encode(), b"data", b"x"))
        self.run_now(self.table.mutate(ROW, self.blobs.delete_operations(ref)))
        self.time += GRACE_S
        self.table.mutations_left = 1100
        self.failureResultOf(Deferred.fromCoroutine(self.collect()), Unavailable)
        self.table.mutations_left = None
        cell = self.run_now(self.table.get(ROW, b"garbage/feed"))
        assert cell is not None
        self.assertIn(b'"removed":1024', cell.value)
        self.assertEqual(self.run_now(self.collect()), 1)
        self.assertEqual(self.table.chunk_rows(), [])
