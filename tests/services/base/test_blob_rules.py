"""Blobs that are shared, compared, damaged, inline, or held for a joint write."""

from twisted.internet.defer import DeferredSemaphore

from penncloud.services.base.blobs import (
    BLOB_PREVIEWS,
    CHUNK_BYTES,
    EXPIRE_S,
    INLINE_CONTENTS,
    MAX_COMPARING_S,
    BlobDamaged,
    Blobs,
    UploadExpired,
    chunk_cells,
    delete_late_previews,
    is_readable,
)
from penncloud.services.base.records import Row
from penncloud.store.table import Conflict, PutCell, StorageFailed, Unavailable
from tests.harness.memory_table import READS, WRITES
from tests.services.base.blobs_case import GRACE_S, ROW, BlobsCase
from tests.services.files.joint_table import JointTable

CONTENT = b"content"


class RulesCase(BlobsCase):
    def setUp(self):
        super().setUp()
        self.owner, self.do = Row(self.table, ROW), self.run_now

    def stored_rows(self):
        return [row for row, cells in self.table.rows().items() if cells]

    async def delete(self, ref):
        await self.owner.mutate(self.blobs.delete_operations(ref))
        await self.blobs.collect_now(self.owner)


class SharingTests(RulesCase):
    def setUp(self):
        super().setUp()
        self.original = self.do(self.store(CONTENT))

    async def copy(self, ref):
        [shared] = await self.blobs.share(self.owner, [ref])
        await shared.check_not_expired()
        await self.owner.mutate(shared.publish_operations())
        return shared.ref

    def test_the_content_stays_until_its_last_owner_is_deleted(self):
        for order in ((0, 1, 2), (1, 0, 2), (2, 1, 0)):
            self.setUp()
            self.assertFalse(self.do(self.blobs.is_shared(self.original)))
            copy = self.do(self.copy(self.original))
            refs = [self.original, copy, self.do(self.copy(copy))]
            for index in order:
                self.assertEqual(self.do(self.load(refs[index])), CONTENT)
                self.assertTrue(self.do(self.blobs.is_shared(copy)))
                self.do(self.delete(refs[index]))
            self.assertEqual(self.stored_rows(), [])

    def test_the_first_owner_and_a_copy_can_be_deleted_at_the_same_time(self):
        for steps in range(5):
            self.setUp()
            other = Row(self.table, b"files/bob")
            [shared] = self.do(self.blobs.share(other, [self.original]))
            self.do(other.mutate(shared.publish_operations()))
            self.do(other.mutate(self.blobs.delete_operations(shared.ref)))
            self.table.interleave(
                f"blob-owners/{self.original.id}".encode(),
                lambda: self.delete(self.original),
                steps,
                lambda other=other: self.blobs.collect_now(other),
            )
            self.assertEqual(self.stored_rows(), [], steps)

    def test_an_owner_that_a_restore_has_brought_back_keeps_the_content(self):
        copy = self.do(self.copy(self.original))
        self.do(self.delete(self.original))
        self.do(self.blobs.confirm_owner(self.original))
        self.do(self.delete(copy))
        self.assertEqual(self.do(self.load(self.original)), CONTENT)

    def test_a_blob_is_shared_only_while_it_has_a_copy(self):
        self.do(self.blobs.confirm_owner(self.original))
        self.assertFalse(self.do(self.blobs.is_shared(self.original)))
        self.do(self.copy(self.original))
        self.assertTrue(self.do(self.blobs.is_shared(self.original)))

    def test_one_inline_blob_among_the_originals_is_refused(self):
        inline = self.blobs.create_inline(self.owner, CONTENT).ref
        self.failureResultOf(self.blobs.share(self.owner, [self.original, inline]), ValueError)

    def test_a_late_preview_is_deleted_only_after_its_blob(self):
        row = BLOB_PREVIEWS.row(self.original.id)
        for is_kept in (True, False):
            self.do(self.table.put(row, b"small", b"picture"))
            self.do(delete_late_previews(self.table, self.original))
            self.assertEqual(row in self.stored_rows(), is_kept)
            self.do(self.delete(self.original))

    def test_an_aborted_or_forgotten_copy_keeps_the_content_only_for_minutes(self):
        aborted, forgotten = self.do(self.blobs.share(self.owner, [self.original] * 2))
        self.do(aborted.abort())
        self.failureResultOf(aborted.check_not_expired(), UploadExpired)
        self.do(self.owner.mutate(self.blobs.delete_operations(self.original)))
        self.time += GRACE_S
        self.do(self.collect())
        self.failureResultOf(self.owner.mutate(forgotten.publish_operations()), Conflict)
        self.assertEqual(self.stored_rows(), [])

    def test_a_copy_expires_long_before_an_upload(self):
        self.do(self.blobs.create(self.owner))
        self.assertEqual(self.do(self.blobs.next_collection(self.owner)), self.time + EXPIRE_S)
        self.do(self.blobs.share(self.owner, [self.original]))
        self.assertEqual(self.do(self.blobs.next_collection(self.owner)), self.time + 600)

    def test_a_copy_that_is_collected_before_it_is_an_owner_fails_and_leaks_nothing(self):
        async def collect_first(request):
            if request.row.startswith(b"blob-owners/"):
                hook.stop()
                pending = self.table.columns(ROW)[0].removeprefix(b"pending/")
                await self.blobs.revoke(self.owner, pending.decode())
                await self.collect()

        hook = self.table.before(WRITES, collect_first)
        self.failureResultOf(self.blobs.share(self.owner, [self.original] * 2), Conflict)
        self.do(self.delete(self.original))
        self.assertEqual(self.stored_rows(), [])


class DamageTests(RulesCase):
    """Equal contents are not stored again, so a wrong "equal" loses an upload."""

    def test_only_whole_and_readable_contents_are_equal(self):
        one, same, longer, other = (
            self.do(self.store(each)) for each in (CONTENT, CONTENT, CONTENT + b"!", b"CONTENT")
        )
        found = [self.do(self.blobs.is_equal(one, each)) for each in (one, same, longer, other)]
        self.assertEqual(found, [True, True, False, False])
        self.table.damage(*next(chunk_cells(one))[:2])
        for content in (None, CONTENT):
            self.assertFalse(self.do(self.blobs.is_equal(one, same, content)))

    def test_a_joined_blob_is_not_compared_by_the_list_of_its_parts(self):
        parts = [self.do(self.store(each)) for each in (b"con", b"tent")]
        writer = self.do(self.blobs.create(self.owner))
        joined, plain = self.do(writer.join(parts)), self.do(self.store(CONTENT))
        self.assertTrue(self.do(self.blobs.is_equal(plain, joined, writer.content)))

    def test_a_comparison_ends_at_its_deadline(self):
        one, same = self.do(self.store(CONTENT)), self.do(self.store(CONTENT))
        for read_s, is_equal in ((1, True), (MAX_COMPARING_S, False)):
            hook = self.table.before(READS, lambda _, read_s=read_s: self.clock.advance(read_s))
            self.assertEqual(self.do(self.blobs.is_equal(one, same)), is_equal)
            hook.stop()

    def test_only_damage_counts_as_a_loss(self):
        ref = self.do(self.store(CONTENT))
        self.assertTrue(self.do(is_readable(self.blobs.read(ref))))
        for error in (Unavailable("no answer"), StorageFailed("io", "the disk is busy")):

            def fail(_request, error=error):
                raise error

            hook = self.table.before(READS, fail)
            self.failureResultOf(is_readable(self.blobs.read(ref)), type(error))
            hook.stop()
        self.table.damage(*next(chunk_cells(ref))[:2])
        self.failureResultOf(self.load(ref), BlobDamaged)
        self.assertFalse(self.do(is_readable(self.blobs.read(ref))))


class WriterTests(RulesCase):
    def test_a_failed_upload_returns_its_slots(self):
        slots = DeferredSemaphore(2)
        writer = self.do(Blobs(self.table, self.environment, slots=slots).create(self.owner))
        self.table.refuse(WRITES, lambda each: each.row.startswith(b"blob/"))
        self.failureResultOf(writer.write(bytes(2 * CHUNK_BYTES)), Unavailable)
        self.assertEqual(slots.tokens, 2)


class InlineTests(RulesCase):
    def publish(self):
        blob = self.blobs.create_inline(self.owner, CONTENT)
        self.do(self.owner.mutate(blob.publish_operations()))
        return blob.ref

    def test_contents_and_previews_are_collected_singly_and_in_batches(self):
        for count in (1, 2):
            for ref in [self.publish() for _ in range(count)]:
                self.do(self.table.put(BLOB_PREVIEWS.row(ref.id), b"small", b"picture"))
                self.do(self.owner.mutate(self.blobs.delete_operations(ref)))
            self.do(self.blobs.collect_now(self.owner))
            self.assertEqual(self.stored_rows(), [])

    def test_a_read_of_several_leaves_out_what_is_lost(self):
        whole, short, missing = refs = [self.publish() for _ in range(3)]
        self.do(self.owner.put(INLINE_CONTENTS[short.id], b"con"))
        self.do(self.owner.delete(INLINE_CONTENTS[missing.id]))
        self.assertEqual(self.do(self.blobs.read_inline(refs)), {whole: CONTENT})
        self.table.damage(ROW, INLINE_CONTENTS[whole.id].name)
        self.assertEqual(self.do(self.blobs.read_inline(refs)), {})


class HeldTests(RulesCase):
    def setUp(self):
        super().setUp()
        self.table = JointTable()
        self.blobs, self.owner = Blobs(self.table, self.environment), Row(self.table, ROW)
        self.writer = self.blobs.create_held(self.owner, len(CONTENT))

    async def publish(self):
        await self.writer.finish()
        operations = [*self.writer.publish_operations(), PutCell(b"file", b"")]
        await self.blobs.publish(self.owner, self.writer, operations)

    def test_it_is_not_published_after_an_abort(self):
        self.do(self.writer.write(CONTENT))
        self.do(self.writer.finish())
        self.assertTrue(self.do(self.writer.abort()))
        self.failureResultOf(self.writer.check_not_expired(), UploadExpired)
        self.failureResultOf(self.publish(), Conflict)

    def test_a_content_that_grows_is_an_ordinary_blob(self):
        self.do(self.writer.write(bytes(CHUNK_BYTES + 1)))
        self.do(self.writer.finish())
        self.do(self.writer.check_not_expired())
        self.do(self.writer.abort())
        self.assertEqual(self.stored_rows(), [])
        self.failureResultOf(self.writer.check_not_expired(), UploadExpired)

    def test_a_conflict_is_raised_without_storing_the_content(self):
        self.do(self.writer.write(CONTENT))
        self.do(self.writer.finish())
        impossible = INLINE_CONTENTS["other"].if_version(1)
        self.failureResultOf(self.blobs.publish(self.owner, self.writer, [impossible]), Conflict)
        self.assertEqual(self.stored_rows(), [])

    def test_only_a_content_below_one_chunk_is_held(self):
        sizes = 0, 1, CHUNK_BYTES - 1, CHUNK_BYTES
        found = [self.blobs.create_held(self.owner, each) is not None for each in sizes]
        self.assertEqual(found, [False, True, True, False])
        self.table.may_write_jointly = lambda _: False
        self.assertIsNone(self.blobs.create_held(self.owner, 1))
