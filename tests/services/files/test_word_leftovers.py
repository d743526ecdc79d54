"""The removal of deleted content from the Word files that 0.8 has saved."""

from twisted.trial.unittest import TestCase

from penncloud.services.base.locks import Lock
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.shares.shares import CannotShare
from tests.services.files.case import run_now
from tests.services.files.word_case import WordWorld

SAVED = b"PK picture leftover"


class LeftoverTests(TestCase):
    def setUp(self):
        self.world = WordWorld()
        word_files = self.world.cloud.feature(FilesFeature).word.word_files
        self.patch(word_files, "clean", self.world.word_files.clean)
        run_now(self.world.create())
        self.tab = run_now(self.world.open("bob"))

    async def save_as_0_8(self, content=SAVED):
        home = self.world.files.home("bob")
        docs = await home.lookup(["docs"])
        await home.create_file(docs.id, "plan.docx", content, overwrite=True, is_typed=True)
        self.world.time += 100

    async def share(self):
        await self.world.files.save_waiting_edits("ann", self.world.docs)

    async def test_a_new_recipient_gets_no_deleted_content(self):
        await self.save_as_0_8()
        before = await self.world.file()
        await self.world.shares.unshare(before.id, "dora")
        await self.share()
        await self.world.shares.share(self.world.docs, "dora", can_edit=False)
        dora = self.world.files.home("dora")
        file = await dora.lookup(["docs", "plan.docx"])
        self.assertEqual((await self.world.text(), await dora.versions(file)), (b"PK picture", []))
        self.assertEqual((file.author, file.modified), (before.author, before.modified))
        self.assertIn(SAVED, await self.world.versions())

    async def test_an_uploaded_file_stays_as_it_is(self):
        await self.world.replace(SAVED)
        await self.share()
        self.assertEqual(await self.world.text(), SAVED)

    async def test_a_file_that_an_app_has_locked_is_not_shared_with_them(self):
        await self.save_as_0_8()
        path, expires = ("docs", "plan.docx"), self.world.time + 60
        await self.world.locks.add(Lock("urn:app", path, True, False, "", expires, "ann"))
        with self.assertRaises(CannotShare):
            await self.share()

    async def test_a_content_is_examined_only_once(self):
        await self.tab.type(b"a")
        self.world.word_files.is_broken = True
        await self.share()
        self.world.word_files.is_broken = False
        await self.save_as_0_8(b"PK picture b")
        await self.share()
        self.world.word_files.is_broken = True
        await self.share()
