"""The removal of deleted content from the Word files that 0.8 has saved."""

from twisted.trial.unittest import TestCase

from penncloud.rpc.registration import COMPATIBILITY_FLOOR
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.locks import Lock
from penncloud.services.base.migrations import DataVersion
from penncloud.services.files.feature import FilesFeature
from penncloud.services.identity.rows import USER_INDEX_ROW, USER_NAMES
from penncloud.services.migrations.files_word import WORD_LEFTOVERS
from tests.services.files.case import run_now
from tests.services.files.word_case import WordWorld

SAVED = b"PK picture leftover"
CLEANED = b"PK picture"


class LeftoverTests(TestCase):
    def setUp(self):
        self.world = WordWorld()
        self.cloud = self.world.cloud
        word_files = self.cloud.feature(FilesFeature).word.word_files
        self.patch(word_files, "clean", self.world.word_files.clean)
        run_now(self.world.create())
        run_now(USER_INDEX_ROW.open(self.world.table).mark(USER_NAMES["ann"]))
        run_now(self.cloud.migrations.advance(DataVersion(*[COMPATIBILITY_FLOOR] * 3)))
        run_now(self.world.open("bob"))

    async def save_as_0_8(self):
        await self.world.files.home("bob").create_file(
            (await self.world.files.home("bob").lookup(["docs"])).id,
            "plan.docx",
            SAVED,
            overwrite=True,
            is_typed=True,
        )
        self.world.time += 100

    async def start_frontend(self):
        await self.cloud.jobs.handlers[WORD_LEFTOVERS]("")

    async def test_a_later_recipient_gets_no_deleted_content(self):
        await self.save_as_0_8()
        before = await self.world.file()
        await self.start_frontend()
        file = await self.world.file()
        self.assertEqual(await self.world.text(), CLEANED)
        self.assertEqual((file.author, file.modified), (before.author, before.modified))
        self.assertIn(SAVED, await self.world.versions())
        await self.world.shares.share(self.world.docs, "dora", can_edit=False)
        await self.world.shares.unshare(file.id, "dora")
        dora = self.world.files.home("dora")
        self.assertEqual(await dora.versions(await dora.lookup(["docs", "plan.docx"])), [])

    async def test_an_uploaded_file_stays_as_it_is(self):
        await self.world.replace(SAVED)
        await self.start_frontend()
        self.assertEqual(await self.world.text(), SAVED)

    async def test_a_locked_file_is_cleaned_later(self):
        await self.save_as_0_8()
        path = ("docs", "plan.docx")
        await self.world.locks.add(
            Lock("urn:app", path, True, False, "", self.world.time + 60, "ann")
        )
        await self.start_frontend()
        self.assertEqual(await self.world.text(), SAVED)
        self.world.time += 100
        await self.start_frontend()
        self.assertEqual(await self.world.text(), CLEANED)

    async def test_what_an_older_server_saves_later_is_cleaned_at_the_finalization(self):
        await self.save_as_0_8()
        await self.start_frontend()
        await self.save_as_0_8()
        await self.cloud.migrations.conversions[NEW_FORMATS]("ann")
        self.assertEqual(await self.world.text(), CLEANED)
