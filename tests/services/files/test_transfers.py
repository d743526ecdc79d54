"""Copies, and moves between owners: they complete or leave nothing, and lose no save."""

from __future__ import annotations

import contextlib
import itertools

from penncloud.services.base.blobs import CHUNK_BYTES
from penncloud.services.files.home.transfer_records import StillRunning
from penncloud.services.files.tree.cells import MAX_DEPTH
from penncloud.services.files.tree.entries import ROOT, Changed, FilesError, NoSuchEntry, TooDeep
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.store.table import Unavailable
from tests.services.files.case import run_now
from tests.services.files.transfer_case import TransferCase, large


class SharingTests(TransferCase):
    def test_copies_and_moves_write_no_chunks(self):
        self.save("ann", "work/plans/a.txt", large("newer"))
        chunks = self.table.chunk_rows()
        self.copy("bob", "work/plans", "copy")
        self.copy("carl", "work/plans/a.txt", "a.txt")
        self.move("bob", "work/plans", "moved")
        [version] = run_now(self.files.home("bob").versions(self.entry("bob", "moved/a.txt")))
        restore = self.files.home("bob").restore_version
        run_now(restore(self.item("bob", "moved/a.txt"), version.number))
        self.assertEqual(self.table.chunk_rows(), chunks)
        newer = self.plans | {"a.txt": large("newer")}
        self.assertEqual(self.owned("bob"), {"copy": newer, "moved": self.plans})
        self.assertEqual((self.used("bob"), self.used("carl")), (25_002, 5000))

    def test_the_last_owner_frees_a_content_in_any_order(self):
        paths = {"ann": "work/plans/a.txt", "bob": "a.txt", "carl": "a.txt"}
        for order in itertools.permutations(paths):
            self.setUp()
            self.copy("bob", paths["ann"], "a.txt")
            self.copy("carl", paths["ann"], "a.txt")
            for user in order:
                content = run_now(self.world.content(self.entry(user, paths[user])))
                self.assertEqual(content, large("a"))
                run_now(self.files.home(user).delete_forever(self.item(user, paths[user])))
                run_now(self.files.purge(user, is_urgent=True))
            self.assertEqual(len(self.table.chunk_rows()), 1)
            self.check_contents()

    def test_copy_of_a_file_that_is_purged_meanwhile_is_whole_or_refused(self):
        def purge():
            run_now(self.home.delete_forever(self.item("ann", "work/plans/a.txt")))
            for user in ("ann", "bob"):
                run_now(self.files.purge(user, is_urgent=True))

        for _, copied in self.at_each_write(
            purge, lambda: self.copy("bob", "work/plans/a.txt", "a.txt")
        ):
            expected = {} if isinstance(copied, NoSuchEntry) else {"a.txt": large("a")}
            self.assertEqual(self.owned("bob"), expected)
            self.check_contents()

    def test_file_that_was_uploaded_in_parts(self):
        uploads = self.files.partial_uploads("ann")

        async def upload(upload_id):
            await uploads.create(upload_id)
            for number in (1, 2):
                part = await uploads.write_part(upload_id, number)
                await part.write(large(str(number)))
                await part.finish()
            await uploads.finish(upload_id, folder_id, "parts", overwrite=True)

        folder_id = self.entry("ann", "work").id
        run_now(upload("first"))
        run_now(upload("again"))
        self.assertEqual(self.used("ann"), 10_001 + 10_000)
        self.copy("bob", "work/parts", "parts")
        self.erase("ann")
        self.check_contents()
        self.assertEqual(self.owned("bob"), {"parts": large("1") + large("2")})
        self.erase("bob")
        self.assertEqual((self.table.chunk_rows(), self.owner_lists()), ([], []))

    def test_copies_outlive_a_transfer_to_a_new_owner(self):
        self.copy("bob", "work/plans", "plans")
        run_now(self.files_feature.hand_over("bob", "carl"))
        for user in ("bob", "ann"):
            self.erase(user)
        self.check_contents()
        self.assertEqual(self.owned("carl"), {"bob": {"plans": self.plans}})

    def test_equal_uploads_of_two_users_share_nothing(self):
        self.save("bob", "a.txt", large("a"))
        self.assertEqual(len(self.table.chunk_rows()), 3)

    def test_restored_cloud_knows_the_owners_that_the_backup_has_missed(self):
        self.copy("bob", "work/plans/a.txt", "a.txt")
        for row in self.owner_lists():
            run_now(self.table.delete(row, self.table.columns(row)[0]))
        run_now(self.files_feature.repair_restored(b"files/bob"))
        run_now(self.home.delete_forever(self.item("ann", "work/plans/a.txt")))
        run_now(self.files.purge("ann", is_urgent=True))
        self.assertEqual(self.owned("bob"), {"a.txt": large("a")})


class UnchangedUploadTests(TransferCase):
    def test_unchanged_bytes_add_no_version_and_keep_the_etag(self):
        for content in (b"small", large("a"), bytes(2 * CHUNK_BYTES + 1)):
            first = self.save("ann", "work/new", content)
            before = self.used("ann"), run_now(self.home.versions(first))
            again = self.save("bob", "work/new", content)
            self.assertEqual((again.etag, again.author), (first.etag, first.author))
            self.assertEqual((self.used("ann"), run_now(self.home.versions(first))), before)
            self.check_contents()

    def test_empty_file_that_is_saved_again_keeps_its_etag(self):
        first = self.save("ann", "empty", b"")
        self.assertEqual(self.save("ann", "empty", b"").blob, first.blob)

    def test_other_last_byte_adds_a_version(self):
        self.save("ann", "new", bytes(2 * CHUNK_BYTES + 1))
        file = self.save("ann", "new", bytes(2 * CHUNK_BYTES) + b"x")
        self.assertEqual(len(run_now(self.home.versions(file))), 1)

    def test_unchanged_save_through_a_temporary_file_adds_no_version(self):
        self.save("ann", "work/plans/a.tmp", large("a"))
        file = self.move("ann", "work/plans/a.tmp", "work/plans/a.txt", overwrite=True)
        self.assertEqual((run_now(self.home.versions(file)), self.used("ann")), ([], 10_001))

    def test_unchanged_upload_replaces_a_damaged_content(self):
        chunk = b"blob/%s/0" % self.entry("ann", "work/plans/a.txt").blob.id.encode()
        run_now(self.table.delete(chunk, b"data"))
        self.save("ann", "work/plans/a.txt", large("a"))
        self.assertEqual(self.owned("ann"), {"work": {"plans": self.plans}})


class LimitTests(TransferCase):
    def check_nothing_is_left(self):
        self.run_jobs()
        self.assertEqual(self.owned("ann"), {"work": {"plans": self.plans}})
        self.assertEqual(self.used("bob"), 0)
        self.check_contents()

    def test_quota_that_runs_out_halfway(self):
        with self.before_write(4, lambda: self.set_quota("bob", 6000)):
            self.assertRaises(QuotaExceeded, self.move, "bob", "work/plans", "plans")
        self.check_nothing_is_left()

    def test_refused_copy_gives_its_quota_back_within_seconds(self):
        def take_the_name():
            return self.save("bob", "plans", b"x")

        for _, copied in self.at_each_write(
            take_the_name, lambda: self.copy("bob", "work/plans", "plans")
        ):
            self.run_jobs(after_s=10)
            self.assertEqual(self.used("bob"), 1 if isinstance(copied, FilesError) else 10_001)

    def test_erased_original_gives_its_quota_back_within_seconds(self):
        self.copy("bob", "work/plans", "mine")
        self.move("bob", "mine", "work/returned")
        self.run_jobs(after_s=10)
        self.assertEqual(self.used("bob"), 0)

    def test_depth(self):
        folder_id = ROOT
        for _ in range(MAX_DEPTH - 1):
            folder_id = run_now(self.files.home("bob").create_folder(folder_id, "d")).id
        target = "d/" * (MAX_DEPTH - 1) + "plans"
        self.assertRaises(TooDeep, self.move, "bob", "work/plans", target)
        self.assertRaises(TooDeep, self.copy, "bob", "work/plans", target)
        self.check_nothing_is_left()

    def test_share_that_ends_meanwhile(self):
        work = self.entry("ann", "work")
        with self.before_write(
            4, lambda: run_now(self.files.shares("ann").unshare(work.id, "bob"))
        ):
            self.assertRaises(NoSuchEntry, self.copy, "bob", "work/plans", "plans")
        self.check_nothing_is_left()

    def test_refused_copy_does_not_delete_what_it_would_replace(self):
        run_now(self.files.home("bob").create_folder(ROOT, "plans"))
        with self.before_write(4, lambda: self.set_quota("bob", 6000)):
            self.assertRaises(
                QuotaExceeded, self.copy, "bob", "work/plans", "plans", overwrite=True
            )
        self.assertEqual(self.owned("bob"), {"plans": {}})

    def test_folder_that_never_stops_changing_stays_where_it_is(self):
        counter = itertools.count()

        def save():
            self.table.before_mutation = lambda: None
            self.save("carl", "work/plans/b.txt", b"%d" % next(counter))
            self.table.before_mutation = save

        self.table.before_mutation = save
        self.assertRaises(Changed, self.move, "bob", "work/plans", "plans")
        self.table.before_mutation = lambda: None
        self.plans["b.txt"] = b"%d" % (next(counter) - 1)
        self.check_nothing_is_left()


class BackgroundTests(TransferCase):
    def setUp(self):
        super().setUp()
        for number in range(70):
            self.plans[f"{number}.txt"] = large(str(number))
            self.save("ann", f"work/plans/{number}.txt", large(str(number)))
        self.assertIsInstance(self.begin(), StillRunning)

    def begin(self):
        home = self.files.home("bob")
        home.transfers.wait_at_most(0)
        return run_now(home.move([self.item("bob", "work/plans")], ROOT)).failed[0][1]

    def test_job_completes_it_and_the_user_sees_the_progress(self):
        self.assertIsInstance(self.begin(), StillRunning)
        [running] = run_now(self.files.transfers("bob"))
        self.assertEqual((running.is_running, running.files, running.percent), (True, 30, 41))
        self.assertEqual((self.owned("bob"), run_now(self.files.transfers("carl"))), ({}, []))
        self.run_jobs(after_s=0)
        self.assertEqual(
            (self.owned("bob"), self.owned("ann")), ({"plans": self.plans}, {"work": {}})
        )
        [ended] = run_now(self.files.transfers("bob"))
        self.assertEqual((ended.is_running, ended.files, ended.problem), (False, 73, ""))
        self.run_jobs(after_s=86_400)
        self.assertEqual(run_now(self.files.transfers("bob")), [])

    def test_changes_of_what_is_copied_already_arrive(self):
        self.save("carl", "work/plans/0.txt", b"saved")
        self.move("carl", "work/plans/1.txt", "work/plans/old/1.txt")
        run_now(self.home.delete([self.item("ann", "work/plans/10.txt")]))
        expected = self.owned("ann")["work"]
        self.run_jobs()
        self.assertEqual(self.owned("bob"), expected)
        self.check_contents()

    def test_failure_is_shown_until_it_is_dismissed(self):
        self.save("bob", "plans", b"in the way")
        self.run_jobs()
        [failed] = run_now(self.files.transfers("bob"))
        self.assertEqual(failed.problem, "“plans” already exists here.")
        run_now(self.files.dismiss_transfers("bob"))
        self.assertEqual(run_now(self.files.transfers("bob")), [])
        self.assertEqual(self.owned("ann"), {"work": {"plans": self.plans}})

    def test_erasing_the_new_owner_frees_what_was_copied(self):
        self.erase("bob")
        self.run_jobs()
        self.assertEqual(self.owned("ann"), {"work": {"plans": self.plans}})
        self.assertEqual((self.owner_lists(), self.table.columns(b"files/bob")), ([], []))


class CrashTests(TransferCase):
    def test_move_completes_or_leaves_nothing(self):
        for calls in itertools.count():
            self.setUp()
            self.save("ann", "work/plans/b.txt", b"b2")
            self.save("ann", "work/plans/b.txt", b"b")
            mine = run_now(self.files.home("bob").create_folder(ROOT, "mine"))
            run_now(self.files.shares("bob").share(mine, "ann", can_edit=True))
            with self.crash_after(calls) as crashes, contextlib.suppress(Unavailable):
                self.move("ann", "work/plans", "mine/plans")
            self.run_jobs()
            here, there = self.owned("ann")["work"], self.owned("bob")["mine"]
            self.assertIn([here, there], ([{}, {"plans": self.plans}], [{"plans": self.plans}, {}]))
            self.check_contents(after_s=2 * 86_400)
            self.assertEqual(
                (self.used("ann"), self.used("bob")), (0, 10_004) if there else (10_004, 0)
            )
            if not crashes:
                self.assertTrue(there)
                return


class ConcurrentChangeTests(TransferCase):
    def test_confirmed_save_during_a_move_arrives(self):
        for path in ("a.txt", "new.txt", "old/c.txt"):
            for saved, _ in self.at_each_write(
                lambda path=path: self.save("carl", f"work/plans/{path}", large("saved")),
                lambda: self.move("bob", "work/plans", "plans"),
            ):
                found = self.owned("bob")["plans"]
                for name in path.split("/"):
                    found = found.get(name)
                self.assertEqual(found == large("saved"), not isinstance(saved, FilesError))
                self.assertEqual(self.owned("ann"), {"work": {}})

    def test_of_two_moves_the_refused_one_leaves_nothing(self):
        for carls, bobs in self.at_each_write(
            lambda: self.move("carl", "work/plans", "plans"),
            lambda: self.move("bob", "work/plans", "plans"),
        ):
            self.assertNotEqual(isinstance(carls, FilesError), isinstance(bobs, FilesError))
            winner, loser = ("bob", "carl") if isinstance(carls, FilesError) else ("carl", "bob")
            self.assertEqual((self.owned(winner), self.owned(loser)), ({"plans": self.plans}, {}))
            self.run_jobs()
            self.assertEqual(self.used(loser), 0)

    def test_move_into_a_folder_that_is_deleted_meanwhile_loses_nothing(self):
        def move():
            run_now(self.files.home("bob").create_folder(ROOT, "mine"))
            return self.move("bob", "work/plans", "mine/plans")

        def delete():
            run_now(self.files.home("bob").delete([self.item("bob", "mine")]))

        for _, moved in self.at_each_write(delete, move):
            for each in run_now(self.files.home("bob").trashed()).entries:
                run_now(self.files.home("bob").restore(each.id))
            has_moved = not isinstance(moved, FilesError)
            self.assertEqual(self.owned("ann")["work"], {} if has_moved else {"plans": self.plans})
            mine = self.owned("bob")
            self.assertEqual(
                self.plans in (mine.get("plans"), mine["mine"].get("plans")), has_moved
            )

    def test_save_of_a_moved_file_that_replaces_another_one(self):
        def move():
            self.save("bob", "a.txt", b"replaced")
            return self.move("bob", "work/plans/a.txt", "a.txt", overwrite=True)

        for _ in self.at_each_write(lambda: self.save("carl", "work/plans/a.txt", b"saved"), move):
            left = self.owned("ann")["work"]["plans"].get("a.txt")
            found = self.owned("bob")["a.txt"], left
            self.assertIn(found, ((b"saved", None), (large("a"), b"saved")))


class BeforeFinalization:
    """The previous release can still run on the data, so contents are copied."""

    def setUp(self):
        super().setUp()
        self.begin_upgrade()


class ConcurrentChangeBeforeFinalizationTests(BeforeFinalization, ConcurrentChangeTests):
    def test_nothing_is_shared(self):
        self.copy("bob", "work/plans", "plans")
        self.assertEqual((len(self.table.chunk_rows()), self.owner_lists()), (4, []))

    def test_full_disk_leaves_nothing(self):
        with self.before_write(6, lambda: setattr(self.table, "accepted_bytes", 2000)):
            self.assertRaises(Unavailable, self.move, "bob", "work/plans", "plans")
        self.table.accepted_bytes = None
        self.check_contents(after_s=2 * 86_400)
        self.assertEqual(
            (self.owned("ann"), self.used("bob")), ({"work": {"plans": self.plans}}, 0)
        )


class CrashBeforeFinalizationTests(BeforeFinalization, CrashTests):
    pass
