"""A document follows its file: to other owners, through the saves of programs, and out of the cloud."""

from itertools import count

from twisted.internet.defer import Deferred

from penncloud.services.files.documents.renewal import KEPT_S
from penncloud.services.files.documents.rows import SAVING
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.shares.shares import CannotShare
from penncloud.services.files.tree.entries import ROOT, Item
from tests.rights.ways import Http, Login
from tests.web.files.documents.case import PASSWORD
from tests.web.files.documents.feature_cases import TEXT, HistoryCase, LifecycleCase


class MoveTests(LifecycleCase):
    def setUp(self):
        super().setUp()
        self.bob = self.cloud.files.home("bob")
        folder = self.do(self.bob.create_folder(ROOT, "New"))
        self.do(self.cloud.files.shares("bob").share(folder, "ann", can_edit=True))
        self.target = self.lookup("ann", "New").id
        self.item = Item(self.folder.id, "a.md", self.file.version)

    def move(self, item=None, **options):
        return self.do(self.home.move([item or self.item], self.target, **options)).single()

    def test_open_editors_go_on_unless_they_lose_access(self):
        self.do(self.shares.share(self.folder, "eve", can_edit=True))
        ann, bob, eve = self.editor("ann"), self.editor("bob", frontend=1), self.editor("eve")
        ann.type("before ")
        self.wait()
        self.move()
        bob.type("after")
        self.settle()
        self.assertEqual((ann.text, eve.text), (TEXT + "before after", TEXT + "before "))
        self.assertEqual([bool(each.ending) for each in (ann, bob, eve)], [False, False, True])
        self.check_document("bob", "New/a.md", ann.text)

    def test_folder_takes_unsaved_edits_and_pictures_along(self):
        path = self.paste().json["path"]
        self.leave_unsaved()
        self.assertRaises(CannotShare, self.move, Item(ROOT, "Lab"))
        self.give_space()
        self.move(Item(ROOT, "Lab"))
        self.run_cleanup()
        self.check_document("bob", "New/Lab/a.md", TEXT + "unsaved")
        self.assertNotIn(b"files/ann", self.traces())
        file = self.lookup("bob", "New/Lab/a.md")
        self.do(self.cloud.files.shares("bob").share(file, "eve", can_edit=False))
        self.check_shown("eve", path)

    def test_typing_before_any_write_of_the_move_is_kept(self):
        for step in count():
            self.setUp()
            ann, numbers, paused = self.editor("ann"), count(-step), Deferred()
            hook = self.table.before(["mutate"], lambda _, n=numbers, p=paused: next(n) or p)
            moving = Deferred.fromCoroutine(self.home.move([self.item], self.target))
            hook.stop()
            self.addCleanup(ann.disconnect)
            if moving.called:
                break
            ann.type("meanwhile")
            self.settle()
            paused.callback(None)
            self.settle()
            self.successResultOf(moving).single()
            self.assertEqual((ann.text, ann.ending), (TEXT + "meanwhile", ""), step)
            self.check_document("bob", "New/a.md", ann.text)
        self.assertGreater(step, 4)

    def test_after_a_crash_the_document_stays_unless_its_file_was_deleted(self):
        for writes in count():
            self.setUp()
            self.leave_unsaved()
            self.give_space()
            has_crashed = self.crash(self.home.move([self.item], self.target), writes)
            self.run_cleanup()
            place = ("ann", "Lab/a.md") if self.entry() else ("bob", "New/a.md")
            self.check_document(*place, TEXT + "unsaved")
            if self.entry() and (copy := self.do(self.home.find(self.target, "a.md"))):
                self.assertNotEqual(self.open_page(f"bob/{copy.id}"), self.document_id)
            if not has_crashed:
                break
        self.assertGreater(writes, 4)

    def test_there_and_back_at_once(self):
        self.leave_unsaved()
        self.give_space()
        self.move()
        self.do(self.home.move([Item(self.target, "a.md")], ROOT)).single()
        self.run_cleanup()
        self.check_document("ann", "a.md", TEXT + "unsaved")

    def test_original_from_the_trash_and_copy_have_their_own_documents(self):
        copy = self.do(self.home.copy(self.item, self.target))
        self.do(self.bob.move([Item(self.lookup("bob", "Lab").id, "a.md")], ROOT)).single()
        self.do(self.home.restore(self.do(self.home.trashed()).entries[0].id))
        for address in (f"ann/{self.file.id}", f"bob/{copy.id}"):
            self.assertNotEqual(self.open_page(address), self.document_id)
        self.check_document("bob", "a.md", TEXT)

    def test_file_that_overwrites_another_keeps_its_document_in_the_trash(self):
        self.do(self.home.create_file(self.target, "a.md", b"theirs"))
        self.leave_unsaved()
        self.give_space()
        self.move(overwrite=True)
        self.do(self.home.restore(self.do(self.home.trashed()).entries[0].id))
        self.run_cleanup()
        self.check_document("ann", "Lab/a.md", TEXT + "unsaved")

    def test_former_owner_is_deleted_at_once(self):
        self.leave_unsaved()
        self.give_space()
        self.move()
        self.do(self.cloud.feature(FilesFeature).delete("ann"))
        self.run_cleanup()
        self.check_document("bob", "New/a.md", TEXT + "unsaved")


class DeletionTests(LifecycleCase):
    def test_nothing_is_left_of_a_file_that_is_deleted_for_good(self):
        for writes in count():
            self.setUp()
            self.leave_unsaved()
            self.do(self.home.delete([Item(ROOT, "Lab")]))
            self.do(self.home.trash.empty())
            has_crashed = self.crash(self.cloud.files.clean_up("ann"), writes)
            self.do(self.cloud.files.clean_up("ann"))
            self.assertEqual(self.traces(), set())
            if not has_crashed:
                break

    def test_cleanup_requests_the_saving_of_a_file_from_the_trash(self):
        self.leave_unsaved()
        [trash_id] = self.do(self.home.delete([Item(ROOT, "Lab")])).trash_ids
        self.give_space()
        for _ in range(2):
            self.run_jobs_after(86_400)
        self.do(self.home.restore(trash_id))
        self.run_cleanup()
        self.check_document("ann", "Lab/a.md", TEXT + "unsaved")

    def test_nothing_is_left_of_a_deleted_owner(self):
        self.leave_unsaved()
        self.do(self.cloud.feature(FilesFeature).delete("ann"))
        self.assertEqual(self.traces(), set())

    def test_job_ends_if_an_older_server_has_deleted_the_owner(self):
        self.leave_unsaved()
        self.do(self.cloud.files.as_owner("ann").writable_row().delete_all())
        self.run_cleanup()
        self.assertEqual(self.traces(), set())

    def test_idle_document_goes_if_an_older_server_has_deleted_the_owner(self):
        for is_name_used_again in (False, True):
            self.setUp()
            self.run_cleanup()
            self.do(self.cloud.files.as_owner("ann").writable_row().delete_all())
            if is_name_used_again:
                self.do(self.cloud.files.home("ann").create_folder(ROOT, "New"))
            self.run_jobs_after(KEPT_S)
            self.assertEqual(self.traces(), set())

    def test_document_goes_if_an_older_server_has_moved_its_file(self):
        bob = self.cloud.files.home("bob")
        item = Item(self.lookup("bob", "Lab").id, "a.md")
        self.do(bob.copy(item, ROOT))
        self.do(bob.delete([item]))
        self.run_jobs_after(KEPT_S + 1)
        self.run_cleanup()
        self.assertEqual(self.traces(), set())

    def test_idle_document_with_a_file_stays_without_a_job(self):
        head = self.head()
        self.run_jobs_after(KEPT_S)
        self.assertEqual(self.head(), head)
        self.assertIsNone(self.do(self.cloud.jobs.find(SAVING, self.document_id)))

    def test_heir_gets_the_document_despite_a_crash(self):
        for writes in count():
            self.setUp()
            path, files = self.paste().json["path"], self.cloud.feature(FilesFeature)
            self.do(self.shares.share(self.file, "eve", can_edit=False))
            self.leave_unsaved()
            self.crash(files.hand_over("ann", "bob"), writes)
            is_visible = self.do(self.cloud.files.home("bob").find(ROOT, "ann"))
            self.do(files.hand_over("ann", "bob"))
            self.do(files.delete("ann"))
            self.run_cleanup()
            self.check_document("bob", "ann/Lab/a.md", TEXT + "unsaved")
            self.check_shown("eve", path)
            if is_visible:
                break


class SavingProgramTests(LifecycleCase, HistoryCase):
    """A program adds a line at the top, while ann types at the end."""

    def setUp(self):
        super().setUp()
        self.ann = self.editor("ann")

    def dav(self, request, destination=""):
        login = Login("ann", PASSWORD)
        headers = {"destination": f"/dav/Lab/{destination}"} if destination else {}
        request = request.replace(" ", " /dav/Lab/", 1)
        answer = Http(self.servers, login, request, headers).finish()
        self.assertTrue(answer.is_ok, answer.summary)
        self.ann.type("x")
        self.wait(0.2)

    def check_merged(self, typed):
        self.check_text(f"top\n{TEXT}{typed}", self.ann)
        self.check_document("ann", "Lab/a.md", self.ann.text)

    def test_temporary_file_is_moved_onto_it(self):
        self.dav(f"PUT a.md.tmp top\n{TEXT}")
        self.dav("MOVE a.md.tmp", "a.md")
        self.check_merged("xx")

    def test_file_is_set_aside(self):
        self.dav("MOVE a.md", "a.md~")
        self.settle()
        self.dav(f"PUT a.md top\n{TEXT}")
        self.dav("DELETE a.md~")
        self.check_merged("xxx")

    def test_file_is_renamed_to_an_ordinary_name(self):
        self.dav("MOVE a.md", "earlier.md")
        self.dav(f"PUT a.md top\n{TEXT}")
        self.dav("DELETE earlier.md")
        self.check_merged("xxx")

    def test_file_is_deleted_first(self):
        self.dav(f"PUT a.md.tmp top\n{TEXT}")
        self.dav("DELETE a.md")
        self.dav("MOVE a.md.tmp", "a.md")
        self.ann.connect()
        self.check_merged("xxx")

    def test_saved_edits_that_a_slow_program_overwrites_are_in_the_history(self):
        self.dav(f"PUT a.md.tmp top\n{TEXT}")
        self.settle()
        self.dav("MOVE a.md.tmp", "a.md")
        self.settle()
        self.assertIn(f"{TEXT}x", self.texts())
