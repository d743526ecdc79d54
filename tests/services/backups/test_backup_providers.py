"""Buckets that behave as the documentation of their providers says."""

from contextlib import closing

from twisted.internet.threads import deferToThread
from twisted.trial.unittest import TestCase

from penncloud.services.backups.storage import bucket
from penncloud.services.backups.storage.bucket import BucketFailed, BucketFiles
from penncloud.services.backups.storage.files import (
    TargetFull,
    TargetUnreachable,
    Traffic,
    write_file,
)
from penncloud.store.table import StorageFailed
from tests.store.client.fake_s3 import FakeS3, error

EXPIRY = (
    "<NoncurrentVersionExpiration><NoncurrentDays>30</NoncurrentDays></NoncurrentVersionExpiration>"
)


def lifecycle(selection="", action=EXPIRY, status="Enabled"):
    rule = f"<Rule><Status>{status}</Status>{selection}{action}</Rule>"
    return 200, f"<LifecycleConfiguration>{rule}</LifecycleConfiguration>", {}


class ProviderTests(TestCase):
    def setUp(self):
        self.s3 = FakeS3(self)

    def write(self, *answers):
        """Store a file of a backup, whose first attempts get `answers`. Return the advice."""

        def work():
            with closing(BucketFiles(self.s3.url("cloud"), ("tester", "secret"))) as files:
                files.lock()
                self.s3.answers += answers
                write_file(files, "LATEST", b"content")
                return " ".join(files.advice())

        return deferToThread(work)

    async def test_bucket_with_object_lock_takes_backups(self):
        self.s3.has_object_lock = True
        await self.write()
        self.assertEqual(self.s3.objects, {"cloud/LATEST": b"content"})

    async def test_bucket_with_object_lock_takes_files(self):
        self.s3.has_object_lock = True
        await self.s3.connect().put("chunk", b"content")
        self.assertEqual(self.s3.objects, {"chunk": b"content"})

    async def test_throttled_or_garbled_upload_is_repeated(self):
        await self.write(error(429, "TooManyRequests"), error(400, "BadDigest"))
        self.assertEqual(self.s3.objects, {"cloud/LATEST": b"content"})

    async def test_upload_is_paced_once_for_each_time_that_it_is_sent(self):
        pauses, content = [], bytes(1_000_000)
        traffic = Traffic(8, lambda: sum(pauses), pauses.append)

        def work():
            with closing(BucketFiles(self.s3.url(), ("tester", "secret"), traffic)) as files:
                files.lock()
                self.s3.answers.append(error(500, "InternalError"))
                write_file(files, "LATEST", content)

        await deferToThread(work)
        self.assertEqual(self.s3.objects, {"LATEST": content})
        self.assertApproximates(sum(pauses), 2, 0.2)
        self.assertLess(max(pauses), 0.2)

    async def test_download_waits_for_the_end_of_an_outage(self):
        self.patch(bucket, "_PAUSES_S", (0,) * 7)
        self.patch(bucket, "_OUTAGE_PAUSE_S", 0)
        self.s3.objects = {"first": b"1", "second": b"2"}
        outage = [error(503, "ServiceUnavailable")] * 8

        def work():
            with closing(BucketFiles(self.s3.url(), ("tester", "secret"))) as files:
                self.s3.answers += outage
                self.assertRaises(TargetUnreachable, files.read, "first", 0, 1)
                files.read("first", 0, 1)
                self.s3.answers += outage * 2
                return files.read("second", 0, 1)

        self.assertEqual(await deferToThread(work), b"2")

    async def test_interrupt_ends_a_download_that_waits(self):
        self.patch(bucket, "_PAUSES_S", (0,) * 7)
        self.patch(bucket, "_OUTAGE_PAUSE_S", 0)
        traffic = Traffic()

        def work():
            with closing(BucketFiles(self.s3.url(), ("tester", "secret"), traffic)) as files:
                files.lock()
                self.s3.answers += [error(503, "ServiceUnavailable")] * 8
                traffic.interrupt()
                self.assertRaises(KeyboardInterrupt, files.read, "absent", 0, 1)

        await deferToThread(work)

    async def test_full_bucket_is_told_from_other_failures(self):
        with self.assertRaises(TargetFull):
            await self.write(*[error(507, "InsufficientStorage")] * 4)

    async def test_bucket_without_versions_needs_no_advice(self):
        for self.s3.put_fields in ({}, {"x-amz-version-id": "null"}):
            self.assertEqual(await self.write(), "")

    async def test_bucket_with_versions_needs_a_rule_that_covers_the_backups(self):
        self.s3.put_fields = {"x-amz-version-id": "3"}
        for self.s3.lifecycle in (
            error(403, "AccessDenied"),
            error(404, "NoSuchLifecycleConfiguration"),
            lifecycle(status="Disabled"),
            lifecycle(action=""),
            lifecycle("<Prefix>other/</Prefix>"),
            lifecycle("<Filter><Prefix>cloud/LOCK</Prefix></Filter>"),
            lifecycle("<Filter><Tag><Key>a</Key><Value>b</Value></Tag></Filter>"),
        ):
            self.assertIn("lifecycle rule", await self.write())
        for selection in ("<Filter/>", "<Filter><Prefix>cloud/</Prefix></Filter>"):
            self.s3.lifecycle = lifecycle(selection)
            self.assertEqual(await self.write(), "")

    async def test_rule_that_deletes_current_objects_is_reported(self):
        self.s3.put_fields = {"x-amz-expiration": 'expiry-date="Fri, 1 Jan 2027 00:00:00 GMT"'}
        self.assertIn("will delete", await self.write())

    async def test_refusals_name_their_remedy(self):
        for code, remedy in (
            ("InvalidObjectState", "storage class"),
            ("ObjectLockedByBucketPolicy", "bucket lock"),
            ("RequestTimeTooSkewed", "clock"),
        ):
            with self.assertRaisesRegex(BucketFailed, remedy):
                await self.write(error(403, code))
            self.s3.answers.append(error(403, code))
            with self.assertRaisesRegex(StorageFailed, remedy):
                await self.s3.connect().get("chunk")
