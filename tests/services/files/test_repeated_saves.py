"""The log of saved files while the editor saves every few seconds."""

from twisted.trial.unittest import TestCase

from penncloud.services.files.history.recent import trim_logs
from penncloud.services.files.home.searches import recent_files
from penncloud.services.files.tree.changes import KEPT_RECORDS, RECENT
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.files.tree.following import changed_files, changed_names, last_positions
from penncloud.services.files.writing.uploads import Uploads
from tests.services.files.case import FilesWorld


class RepeatedSavesTests(TestCase):
    def setUp(self):
        self.world = FilesWorld()
        self.tree = self.world.files.as_owner("ann")

    async def save(self, name, author="ann", times=1, content=b"text"):
        for _ in range(times):
            self.world.time += 3
            old = await self.tree.find(ROOT, name)
            uploads = Uploads(self.world.files.as_owner("ann", author))
            file = await uploads.create_file(ROOT, name, content, replace=old and old.version)
        return file

    async def activity(self):
        return [(x.actor, x.action, x.name) for x in await self.world.files.activity("ann", ROOT)]

    async def test_other_files_stay_in_the_lists_before_and_after_the_cleanup(self):
        await self.save("old.txt")
        await self.save("plan.md", times=KEPT_RECORDS + 20)
        for _ in range(2):
            recent = await recent_files(self.world.home, 5)
            self.assertEqual([entry.name for _, entry in recent], ["plan.md", "old.txt"])
            expected = [("ann", "added", "plan.md"), ("ann", "added", "old.txt")]
            self.assertEqual(await self.activity(), expected)
            await trim_logs(self.tree, [])
        self.assertEqual(len(await self.tree.row.keys(RECENT)), KEPT_RECORDS)

    async def test_a_stretch_of_work_is_one_entry_for_each_author(self):
        await self.save("plan.md", "cem", content=b"")
        for _ in range(2):
            for author in ("ann", "bob") * 5:
                await self.save("plan.md", author, content=b"")  # This makes no version.
            self.world.time += 3600
        stretch = [("bob", "changed", "plan.md"), ("ann", "changed", "plan.md")]
        self.assertEqual(await self.activity(), [*stretch, *stretch, ("cem", "added", "plan.md")])

    async def test_a_follower_that_is_behind_misses_no_file(self):
        first = await self.save("first.md")
        behind = await last_positions(self.tree)
        await self.save("first.md", times=5)
        second = await self.save("second.md", times=KEPT_RECORDS + 20)
        await trim_logs(self.tree, [behind])
        self.assertEqual(len(await self.tree.row.keys(RECENT)), KEPT_RECORDS)
        self.assertEqual((await changed_files(self.tree, behind, 10))[0], [first.id, second.id])
        self.assertIsNone(await changed_names(self.tree, 0))
