"""The cloud repairs damage from its backups, reports the rest, and lets owners clear it."""

from attrs import evolve

from penncloud.services.base.blobs import chunk_cells
from penncloud.services.base.text_index.index import INDEX_STATE
from penncloud.services.chat.indexing import INDEX_ROWS, INDEXING
from penncloud.services.chat.model import GENERAL_ID
from penncloud.services.damage.cells import write_back
from penncloud.services.damage.healing import delete_item, repair
from penncloud.services.damage.job import MAX_ATTEMPTS
from penncloud.services.damage.report import CLEARED_KEPT_S, FOLLOW_DAMAGE
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.history.trash import Trash
from penncloud.services.files.tree.entries import ROOT, Item
from tests.harness.chat import say
from tests.services.damage.case import PHOTO
from tests.services.damage.job_case import JobCase


class ReportTests(JobCase):
    def test_nothing_runs_without_damage(self):
        self.upload("a.jpg")
        self.assertFalse(self.poll())
        self.assertEqual(self.findings(), [])

    def test_administrators_and_the_owner_get_the_name(self):
        self.damage_blob(self.upload("a.jpg").blob)
        self.assertEqual(self.findings(), [("bad", "alice: the file “a.jpg”")])
        self.assertTrue(self.poll())
        self.assertEqual(self.findings(), [("bad", "alice: the file “a.jpg”")])
        [text] = self.told("alice")
        self.assertIn("Damaged: the file “a.jpg”", text)
        self.assertEqual((self.told("bob"), self.attempts), ([], 0))
        self.assertFalse(self.poll())

    def test_a_renamed_file_gets_its_new_name(self):
        self.damage_blob(self.upload("a.jpg").blob)
        self.poll()
        self.do(self.home.rename(Item(ROOT, "a.jpg"), "b.jpg"))
        self.assertEqual(self.findings(), [("bad", "alice: the file “b.jpg”")])

    def test_a_value_that_is_readable_again_is_forgotten(self):
        cell = self.damage_blob(self.upload("a.jpg").blob)
        self.poll()
        self.table.repair(cell.row, cell.col)
        self.poll()
        self.assertEqual((self.findings(), self.told("alice")), ([], []))
        self.assertEqual(self.world.rows(b"damage"), [])

    def test_derived_data_is_built_again_in_silence(self):
        self.record_backup()
        self.do(say(self.cloud, "alice", "findable"))
        self.do(self.cloud.job_runner.run_now(INDEXING, GENERAL_ID))
        index = INDEX_ROWS.open(self.table, GENERAL_ID)
        self.do(self.table.put(b"preview/abc", b"picture", b"webp"))
        self.table.damage(b"preview/abc", b"picture")
        self.table.damage(index.name, next(iter(self.table.rows()[index.name])))
        self.assertEqual(self.findings(), [])
        self.poll()
        self.do(self.cloud.job_runner.run_now(INDEXING, GENERAL_ID))
        self.assertEqual([x.documents for x in self.do(index.get(INDEX_STATE)).segments], [1])
        self.assertEqual((self.damaged_cells(), self.findings(), self.attempts), ((), [], 0))
        self.assertEqual(self.told("alice") + self.told("admin"), [])


class ClearingTests(JobCase):
    def setUp(self):
        super().setUp()
        self.photo = self.upload("a.jpg")

    def assert_cleared(self):
        self.assertNotIn("bad", [level for level, *_ in self.findings()])
        self.poll()
        self.assertEqual(self.damaged_cells(), ())
        self.assertEqual([text.partition(":")[0] for text in self.told("alice")], ["Removed"])

    def damage(self, file):
        self.damage_blob(file.blob)
        self.poll()
        self.world.clock.advance(86_400)

    def test_a_replaced_content_does_not_stay_as_a_version(self):
        self.damage(self.photo)
        new = self.upload("a.jpg", b"new", replace=self.photo.version)
        self.assert_cleared()
        self.assertEqual(self.do(self.tree.versions(new)), [])
        self.assertEqual(self.do(self.cloud.feature(FilesFeature).usage("alice")), 3)

    def test_a_deleted_file_does_not_stay_in_the_trash(self):
        self.damage(self.photo)
        self.do(self.home.delete([Item(ROOT, "a.jpg")]))
        self.assert_cleared()
        self.assertEqual(self.do(Trash(self.tree).entries()).entries, ())

    def test_the_rest_of_a_deleted_folder_stays_in_the_trash(self):
        folder = self.do(self.home.create_folder(ROOT, "Photos"))
        self.upload("intact.jpg", folder=folder.id)
        self.damage(self.upload("damaged.jpg", folder=folder.id))
        self.do(self.home.delete([Item(ROOT, "Photos")]))
        self.assert_cleared()
        [trashed] = self.do(Trash(self.tree).entries()).entries
        self.do(Trash(self.tree).restore(trashed.id))
        self.assertEqual(
            [x.name for x in self.do(self.tree.list(folder.id)).entries], ["intact.jpg"]
        )

    def test_the_intact_version_of_a_deleted_file_stays_in_the_trash(self):
        self.damage(self.upload("a.jpg", PHOTO[::-1], replace=self.photo.version))
        self.do(self.home.delete([Item(ROOT, "a.jpg")]))
        self.assert_cleared()
        [trashed] = self.do(Trash(self.tree).entries()).entries
        self.do(Trash(self.tree).restore(trashed.id))
        self.assertEqual(self.read("a.jpg"), PHOTO)
        self.assertEqual(self.do(self.cloud.feature(FilesFeature).usage("alice")), len(PHOTO))

    def test_a_version_that_is_damaged_later_is_only_reported(self):
        new = self.upload("a.jpg", b"new", replace=self.photo.version)
        self.world.clock.advance(3600)
        self.damage(self.photo)
        self.wait_for_next_run()
        self.assertEqual(len(self.do(self.tree.versions(new))), 1)
        self.assertEqual(
            self.findings(), [("bad", "alice: the version of 2023-11-14 of the file “a.jpg”")]
        )

    def test_a_deleted_message_does_not_stay_in_the_trash(self):
        self.damage_body(self.send("Long", to="alice@penncloud"))
        self.poll()
        editor = self.cloud.mail.mailbox("alice").editor
        for folder_id in ("inbox", "sent"):
            self.do(editor.move(folder_id, [1], "trash"))
        self.assert_cleared()
        self.assertEqual(self.messages("alice", "trash"), [])


class HealingTests(JobCase):
    def setUp(self):
        super().setUp()
        self.photo = self.upload("a.jpg")
        self.record_backup()

    def test_a_file_is_repaired_and_only_administrators_are_told(self):
        self.damage_blob(self.photo.blob)
        self.poll()
        self.assertEqual(self.read("a.jpg"), PHOTO)
        self.assertEqual(
            self.told("admin"),
            ["1 damaged item was repaired from a backup. alice: the file “a.jpg”"],
        )
        self.assertEqual(self.told("alice"), [])
        [name] = self.repository.names()
        self.assertEqual(
            self.findings(), [("ok", f"alice: the file “a.jpg” (repaired from {name})")]
        )

    def test_the_names_of_repaired_items_expire(self):
        self.damage_blob(self.photo.blob)
        self.poll()
        self.assertAlmostEqual(self.again - self.world.environment.now(), CLEARED_KEPT_S, delta=60)
        self.wait_for_next_run()
        self.assertEqual(self.world.rows(b"damage"), [])

    def repair(self, advance=lambda: None):
        return self.do(repair(self.cloud, self.repository, "admin", advance))

    def actions(self):
        return [each.action for each in self.do(self.cloud.audit.page()).entries]

    def test_a_repair_is_logged_and_followed_only_if_it_has_written(self):
        self.assertEqual((self.repair(), self.actions()), ([], []))
        self.damage_blob(self.photo.blob)
        self.do(self.cloud.jobs.cancel(FOLLOW_DAMAGE))
        steps = []
        self.assertEqual(len(self.repair(lambda: steps.append(1))), 1)
        self.assertEqual((steps, self.actions()), ([1], ["repair damaged data"]))
        self.assertIsNotNone(self.do(self.cloud.jobs.find(FOLLOW_DAMAGE)))

    def test_a_file_with_another_damaged_cell_is_not_reported_as_repaired(self):
        (*first, _), _ = chunk_cells(self.photo.blob)
        self.do(self.table.put(*first, b"not in the backup"))
        self.table.damage(*first)
        self.damage_blob(self.photo.blob)
        self.assertEqual((self.repair(), self.told("admin")), ([], []))
        self.assertEqual(len(self.damaged_cells()), 1)

    def test_an_item_is_deleted_only_while_it_is_unreadable(self):
        cell = self.add_contact("Eve")
        self.table.damage(*cell)
        [item] = self.items()
        self.assertFalse(self.do(delete_item(self.cloud, evolve(item, remove=None), "admin")))
        self.table.repair(*cell)
        self.assertFalse(self.do(delete_item(self.cloud, item, "admin")))
        self.assertIsNotNone(self.do(self.table.get(*cell)))
        self.table.damage(*cell)
        self.assertTrue(self.do(delete_item(self.cloud, item, "admin")))
        self.assertEqual((self.labels(), self.actions()), ([], ["delete damaged item"]))

    def test_an_older_value_is_never_written(self):
        self.do(self.table.put(b"own", b"cell", b"old"))
        self.record_backup()
        self.do(self.table.put(b"own", b"cell", b"new"))
        self.table.damage(b"own", b"cell")
        self.poll()
        self.assertEqual(len(self.damaged_cells()), 1)
        self.assertFalse(self.poll())
        self.assertEqual(self.attempts, 1)

    def test_a_cell_that_was_deleted_meanwhile_stays_deleted(self):
        self.do(self.table.put(b"own", b"cell", b"value"))
        cell = self.table.damage(b"own", b"cell")
        self.do(self.table.delete(b"own", b"cell"))
        self.assertFalse(self.do(write_back(self.table, cell, b"value")))
        self.assertEqual(self.world.rows(b"own"), [])

    def test_the_repair_is_repeated_until_the_target_is_back(self):
        self.is_target_away = True
        self.damage_blob(self.photo.blob)
        self.poll()
        [finding] = self.do(self.feature.findings())
        self.assertIn("it is not mounted", finding.advice)
        self.assertEqual(len(self.told("alice")), 1)
        self.is_target_away = False
        self.wait_for_next_run()
        self.assertEqual((self.read("a.jpg"), self.told("alice")), (PHOTO, []))

    def test_attempts_are_bounded_and_begin_again_after_a_backup(self):
        self.is_target_away = True
        cell = self.damage_blob(self.photo.blob)
        self.poll()
        for _ in range(2 * MAX_ATTEMPTS):
            self.wait_for_next_run()
        self.assertEqual(self.attempts, MAX_ATTEMPTS)
        self.is_target_away = False
        self.table.repair(cell.row, cell.col)
        self.record_backup()
        self.assertEqual(self.damage_blob(self.photo.blob), cell)
        self.poll()
        self.assertEqual(self.damaged_cells(), ())
