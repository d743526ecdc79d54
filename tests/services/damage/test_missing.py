"""Contents that are absent from the store are named like damaged ones, until nothing needs them."""

from functools import partial

from penncloud.services.backups.storage.contents import ContentsMissing
from penncloud.services.backups.storage.one_owner import open_saved_cloud, restore_parts
from penncloud.services.backups.storage.planned import made_of
from penncloud.services.base.blobs import chunk_cells
from penncloud.services.base.records import Row
from penncloud.services.base.restoration import Restoration
from penncloud.services.damage.cells import list_cells
from penncloud.services.damage.missing import record_missing
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.mail.storage.bodies import BODY_ROWS
from tests.services.damage.case import PHOTO
from tests.services.damage.job_case import JobCase

NAMED = [("bad", "alice: the file “a.jpg”")]


class MissingContentTests(JobCase):
    """`a.jpg` has lost its last chunk since the backup `complete`, and a later backup has noticed that."""

    def setUp(self):
        super().setUp()
        self.photo = self.upload("a.jpg")
        *_, (row, column, _) = chunk_cells(self.photo.blob)
        self.cell, self.value = (row, column), self.do(self.table.get(row, column)).value
        self.complete = self.back_up()
        self.do(self.table.delete(row, column))
        self.note()

    def note(self):
        with self.assertRaises(ContentsMissing):
            self.back_up(note_missing=partial(record_missing, self.table), is_full=True)

    def problems(self):
        return [each for each in self.findings() if each[0] == "bad"]

    def assert_cleared(self):
        self.assertEqual(self.problems(), [])
        self.assertTrue(self.poll())
        self.assertEqual((self.problems(), self.do(list_cells(self.table))), ([], {}))
        self.assertNotIn("Damaged", "".join(self.told("alice")))
        self.assertFalse(self.poll())

    def test_administrators_and_the_owner_get_the_name(self):
        self.assertEqual(self.findings(), NAMED)
        self.assertTrue(self.poll())
        self.assertEqual(self.findings(), NAMED)
        [text] = self.told("alice")
        self.assertIn("Damaged: the file “a.jpg”", text)
        self.assertFalse(self.poll())

    def test_no_repair_is_started(self):
        self.do(self.cloud.backup_plans.record_backup(made_of(self.repository, self.complete)))
        self.assertTrue(self.poll())
        self.assertEqual((self.attempts, self.findings()), (0, NAMED))

    def test_an_upload_clears_it_and_leaves_no_version(self):
        self.poll()
        self.upload("a.jpg", b"new", replace=self.photo.version)
        self.assert_cleared()
        self.assertEqual(self.back_up().missing, 0)

    def test_the_trash_clears_it(self):
        self.poll()
        self.do(self.home.delete([Item(ROOT, "a.jpg")]))
        self.assert_cleared()

    def test_it_is_forgotten_if_its_file_is_gone_before_the_job_runs(self):
        self.do(self.home.delete_forever(Item(ROOT, "a.jpg")))
        self.do(self.cloud.files.purge("alice", is_urgent=True))
        self.assert_cleared()

    def test_a_restore_of_the_file_clears_it(self):
        self.poll()
        wanted = Restoration(
            "alice", "2023-11-14", lambda *_: None, folder=["a.jpg"], replaces=True
        )

        async def restore(saved):
            parts = restore_parts(self.cloud, saved, "admin", "alice", {"files": wanted})
            return [each async for each in parts]

        with open_saved_cloud(self.cloud, self.repository, self.complete) as saved:
            self.do(restore(saved))
        self.assertEqual(self.read("a.jpg"), PHOTO)
        self.assert_cleared()

    def test_a_cell_that_is_back_is_forgotten_and_stays(self):
        self.do(self.table.put(*self.cell, self.value))
        self.assert_cleared()
        self.assertEqual(self.read("a.jpg"), PHOTO)

    def test_a_complete_backup_empties_the_record(self):
        self.do(self.table.put(*self.cell, self.value))
        self.back_up(note_missing=partial(record_missing, self.table))
        self.assertEqual(self.do(list_cells(self.table)), {})

    def test_a_damaged_value_is_not_recorded_as_missing(self):
        cell = self.damage_blob(self.upload("b.jpg", PHOTO[::-1]).blob)
        self.note()
        self.do(self.table.put(cell.row, cell.col, b"repaired"))
        self.assertEqual(list(self.do(list_cells(self.table))), [self.cell])

    def test_a_message_that_has_lost_the_row_of_its_body_is_named(self):
        self.do(Row(self.table, BODY_ROWS.row(self.send("Lunch", "At noon?"))).delete_all())
        self.note()
        [(_, _, sent, received)] = self.findings()
        self.assertRegex(sent, "alice: the message “Lunch”")
        self.assertRegex(received, "bob: the message “Lunch”")
