"""The cleanup of files runs as a job that the changes schedule, and ends when nothing is left."""

from penncloud.services.base.blobs import CHUNK_BYTES, EXPIRE_S, GRACE_S
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.history.trash import KEPT_S
from penncloud.services.files.home import partial_uploads
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.files.tree.rows import CLEANUP
from penncloud.services.files.writing.uploads import Uploads
from tests.harness.jobs import run_due_jobs
from tests.services.files.case import ROW, FilesCase

DAY_S = 86_400


class CleanupJobTests(FilesCase):
    def run_jobs(self, seconds=float("inf"), owner="ann"):
        """Let time pass until the owner has no job, but at most `seconds`. Return the number of runs."""
        world, runs = self.world, 0
        end = world.time + seconds
        while (job := self.run_now(world.cloud.jobs.find(CLEANUP, owner))) and job.due <= end:
            world.time = job.due
            due = self.run_now(run_due_jobs(world.cloud.jobs, world.table, world.environment))
            runs += sum(kind == CLEANUP.name for kind, _ in due)
            self.assertLess(runs, 20)
        if seconds != float("inf"):
            world.time = end
        return runs

    def kinds(self, row=ROW):
        """Return the kinds of cells in a row that an empty tree does not keep."""
        kinds = {column.partition(b"/")[0].decode() for column in self.world.table.columns(row)}
        kinds -= {"changes"}  # These are bounded, like "recent".
        kinds -= {"order", "latest"}  # These go with "e".
        return kinds - {"size", "size\0", "tree", "used", "recent", "counted", "sizes-counted"}

    def test_trash_expires_after_its_time(self):
        folder = self.run_now(self.home.create_folder(ROOT, "folder"))
        self.run_now(self.world.upload(folder.id, "a", b"old"))
        self.run_now(self.home.create_file(folder.id, "a", b"new", overwrite=True))
        self.run_jobs()
        self.run_now(self.home.delete([Item(ROOT, "folder")]))
        self.assertEqual(self.run_jobs(KEPT_S - 1), 1)
        self.assertIn("trash", self.kinds())
        self.run_jobs(GRACE_S + 1)
        self.assertEqual((self.kinds(), self.world.table.chunk_rows()), (set(), []))
        self.assertEqual(self.run_jobs(), 0)

    def test_emptied_trash_does_not_wait_for_its_expiry(self):
        self.run_now(self.world.upload(ROOT, "a", b"content"))
        self.run_now(self.home.delete([Item(ROOT, "a")]))
        self.run_jobs(10 * DAY_S)
        self.run_now(self.home.trash.empty())
        self.run_jobs(GRACE_S)
        self.assertEqual(self.world.table.chunk_rows(), [])

    def test_deleted_versions_are_collected(self):
        self.run_now(self.world.upload(ROOT, "a", b"old"))
        self.run_now(self.home.create_file(ROOT, "a", b"new", overwrite=True))
        self.run_jobs()
        self.run_now(self.home.delete_versions(Item(ROOT, "a")))
        self.run_jobs(GRACE_S)
        self.assertEqual(self.world.table.chunk_rows(), [])

    def test_upload_of_a_server_that_died(self):
        """The job belongs to the owner of the tree, who needs no account, and not to the one who writes."""
        upload = self.run_now(Uploads(self.world.files.as_owner("team", "ann")).start(ROOT, "a"))
        self.run_now(upload.write(bytes(CHUNK_BYTES)))
        self.run_jobs(EXPIRE_S - 1, "team")
        self.assertEqual(len(self.world.table.chunk_rows()), 1)
        self.run_jobs(1, "team")
        self.assertEqual((self.kinds(b"files/team"), self.world.table.chunk_rows()), (set(), []))

    def test_partial_upload_expires_after_its_latest_part(self):
        uploads = self.world.files.partial_uploads("ann")
        self.run_now(uploads.create("up"))
        self.run_jobs(DAY_S)
        part = self.run_now(uploads.write_part("up", 1))
        self.run_now(part.write(b"part"))
        self.run_now(part.finish())
        self.run_jobs(partial_uploads.EXPIRE_S - 1)
        self.assertEqual(self.kinds(), {"upload", "part"})
        self.run_jobs()
        self.assertEqual((self.kinds(), self.world.table.chunk_rows()), (set(), []))

    def test_marks_expire(self):
        self.run_now(self.home.create_file(ROOT, "a.txt", b"", upload_id="first"))
        self.assertIn("uploaded", self.kinds())
        self.run_jobs()
        self.run_now(self.home.rename(Item(ROOT, "a.txt"), "a.txt~"))
        self.assertEqual(self.kinds(), {"e", "n", "aside"})
        self.run_jobs()
        self.assertEqual(self.kinds(), {"e", "n"})

    def test_further_uploads_make_no_request_for_the_job(self):
        self.run_now(self.home.create_file(ROOT, "first", b"small"))
        rows = []
        self.world.table.is_row_unavailable = rows.append
        self.run_now(self.home.create_file(ROOT, "second", b"small"))
        self.run_now(self.world.upload(ROOT, "third", b"large"))
        self.assertIn(ROW, rows)
        self.assertNotIn(CLEANUP.row, rows)

    def test_nothing_is_written_for_an_owner_without_files(self):
        feature = self.world.cloud.feature(FilesFeature)
        for work in feature.jobs().values():
            self.assertIsNone(self.run_now(work("ann")))
        self.assertEqual(self.world.table.rows(), {})
