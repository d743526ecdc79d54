"""Further small files in a folder are stored without a read, whatever another server has done to it."""

from penncloud.services.base.locks import Lock
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.files.tree.rows import FILE_ROWS
from tests.harness.clouds import cloud_on
from tests.harness.costs import count_reads
from tests.web.nextcloud.client import ClientCase


class UnreadUploadTests(ClientCase):
    async def setUp(self):
        await super().setUp()
        self.other = cloud_on(self.table, self.frontend.context.environment)
        self.ann = self.other.files.home("ann")
        top = await self.ann.create_folder(ROOT, "a")
        self.folder = await self.ann.create_folder(top.id, "b")
        await self.check(201, "PUT", "/dav/a/b/first", b"1")

    async def upload(self, status, **headers):
        return await self.check(status, "PUT", "/dav/a/b/second", b"22", **headers)

    async def test_file_is_stored_and_counted_without_a_read(self):
        reads = count_reads(self.table, b"files/")
        await self.upload(201, **{"x-oc-mtime": "1000"})
        self.assertFalse(reads)
        self.assertEqual((await self.check(200, "GET", "/dav/a/b/second")).body, b"22")
        self.assertEqual((await self.ann.lookup(["a", "b", "second"])).modified, 1000)
        self.assertEqual((await self.ann.lookup(["a"])).size, 3)
        self.assertEqual((await self.ann.space.usage()).total, 3)

    async def test_existing_file_keeps_its_id_and_content(self):
        old = await self.ann.create_file(self.folder.id, "second", b"old")
        await self.upload(204)
        new = await self.ann.lookup(["a", "b", "second"])
        self.assertEqual((new.id, len(await self.ann.versions(new))), (old.id, 1))

    async def test_folder_with_the_name_stays(self):
        await self.ann.create_folder(self.folder.id, "second")
        await self.upload(405)

    async def test_renamed_folder_above_gets_nothing(self):
        await self.ann.rename(Item(ROOT, "a"), "c")
        await self.upload(409)

    async def test_deleted_folder_above_gets_nothing(self):
        await self.ann.delete([Item(ROOT, "a")])
        await self.upload(409)

    async def test_folder_of_an_earlier_account_gets_nothing(self):
        await FILE_ROWS.open(self.table, "ann").delete_all()
        await self.upload(409)

    async def test_lock_is_obeyed(self):
        lock = Lock("t", ("a", "b", "second"), True, False, "", self.now + 60)
        await self.other.files.trees.locks("ann", can_edit=True).add(lock)
        await self.upload(423)
        await self.check(201, "PUT", "/dav/a/b/third", b"3")
        await self.upload(423)

    async def test_quota_is_obeyed(self):
        await self.other.accounts.set_quota("ann", 2)
        await self.upload(507)

    async def test_conditions_and_checksums_are_checked(self):
        await self.upload(412, **{"if-match": "*"})
        await self.upload(400, **{"oc-checksum": "SHA1:" + "0" * 40})
