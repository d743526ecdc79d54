"""Exports and backups have the unsaved edits and the comments of documents."""

import json
from io import BytesIO
from pathlib import Path
from zipfile import ZipFile

from penncloud.services.backups.storage.create import create_backup
from penncloud.services.backups.storage.one_owner import open_saved_cloud
from penncloud.services.backups.storage.repository import Repository
from penncloud.services.backups.storage.restore import Target, restore_backup
from penncloud.services.base.restoration import Restoration
from penncloud.services.cloud import DECLARATIONS
from penncloud.services.files.documents.comments import exported_comments
from penncloud.services.files.documents.comments.rows import (
    THREADS,
    Author,
    Comment,
    Passage,
    StoredThread,
    Thread,
)
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.store.placement.tablets import TabletMap
from tests.harness.memory_table import MemoryTable
from tests.services.backups.case import MemorySnapshot
from tests.web.files.documents.feature_cases import TEXT, LifecycleCase


class CommentedCase(LifecycleCase):
    def setUp(self):
        super().setUp()
        row = self.cloud.documents.row(self.document_id)
        thread = Thread("one", Passage("one", 3), (Comment("1", Author("bob", ""), "Why?", 0),))
        self.do(row.mutate(self.do(StoredThread.read(row, thread.id)).replace(thread)))
        self.picture = self.paste().json["path"]
        self.leave_unsaved()


class ExportTests(CommentedCase):
    def exported(self, ending):
        async def read():
            return b"".join([x async for x in self.cloud.exports.zip("ann", actor="ann")])

        archive = ZipFile(BytesIO(self.do(read())))
        [name] = [each for each in archive.namelist() if each.endswith(f"files/{ending}")]
        return archive.read(name).decode()

    def test_export_has_the_current_text_and_the_comments(self):
        self.assertEqual(self.exported("home/Lab/a.md"), TEXT + "unsaved")
        [thread] = json.loads(self.exported("comments/home/Lab/a.md/comments.json"))
        self.assertEqual(thread["comments"][0]["text"], "Why?")
        self.do(self.home.delete([Item(ROOT, "Lab")]))
        self.assertEqual(self.exported("trash/1/Lab/a.md"), TEXT + "unsaved")

    def test_change_from_outside_is_included(self):
        self.give_space()
        self.put(b"top\r\none\r\ntwo\r\n")
        self.assertEqual(self.exported("home/Lab/a.md"), "top\r\none\r\ntwo\r\nunsaved")


class BackupTests(CommentedCase):
    def setUp(self):
        super().setUp()
        self.give_space()
        self.repository = Repository(Path(self.mktemp()))
        self.repository.open_to_write()
        self.addCleanup(self.repository.close)

    def back_up(self, older_rows=()):
        snapshot = MemorySnapshot(MemoryTable(rows=self.table.rows() | dict(older_rows)), 3)
        arguments = snapshot, self.repository, self.cloud.environment, "c", lambda _: None
        self.manifest = self.do(create_backup(*arguments, features=DECLARATIONS))

    def restore_cloud(self):
        async def take_snapshot():
            return MemorySnapshot(self.table, 3)

        async def tablet_map():  # The versions in this table only grow, so none has to be advanced.
            return TabletMap(1, [])

        now, features = self.cloud.environment.now, self.cloud.features
        target = Target(self.table, tablet_map, take_snapshot, lambda _: None, None, now, features)
        self.do(restore_backup(self.repository, self.manifest, target, replace=True))
        self.run_jobs_after(11)

    def type_and_leave(self, text):
        editor = self.editor("ann")
        editor.type(text)
        self.settle()
        editor.disconnect()
        self.wait()
        return editor

    def test_editor_that_is_ahead_gets_the_restored_text(self):
        self.back_up()
        editor = self.type_and_leave(" later")
        self.restore_cloud()
        self.check_text(TEXT + "unsaved")
        editor.connect()
        self.wait()
        editor.type("!")
        self.check_text(TEXT + "unsaved!", editor)

    def check_with_older(self, row):
        older = {row: self.table.rows()[row].copy()}
        self.type_and_leave(" later")
        self.back_up(older)
        self.restore_cloud()
        self.check_text(TEXT + "unsaved later!", self.type_and_leave("!"))

    def test_file_is_newer_in_the_backup(self):
        self.check_with_older(self.cloud.documents.row(self.document_id).name)

    def test_document_is_newer_in_the_backup(self):
        self.check_with_older(b"files/ann")

    def test_one_owner_gets_edits_comments_and_pictures_back_once(self):
        self.back_up()
        self.do(self.home.delete([Item(ROOT, "Lab")]))
        self.do(self.home.trash.empty())
        self.run_cleanup()
        restored = []
        for _ in range(2):
            wanted = Restoration("ann", "2026-01-02", lambda *x: restored.append("".join(x)))
            with open_saved_cloud(self.cloud, self.repository, self.manifest) as saved:
                self.do(
                    self.cloud.feature(FilesFeature).restore(saved.feature(FilesFeature), wanted)
                )
        self.assertEqual(restored, [f"Lab/{self.picture}", "Lab/a.md"])
        file = self.lookup("ann", "Lab/a.md")
        self.assertEqual(self.content(file).decode(), TEXT + "unsaved")
        self.document_id = self.open_page(f"ann/{file.id}")
        row = self.cloud.documents.row(self.document_id)
        [thread] = exported_comments(self.do(row.values(THREADS)))
        self.assertEqual(thread["quote"], "one")
        self.do(self.shares.share(file, "eve", can_edit=False))
        self.check_shown("eve", self.picture)
