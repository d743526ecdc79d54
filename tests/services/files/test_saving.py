"""A file stays the same file however a program saves it."""

from __future__ import annotations

import contextlib

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.locks import Lock
from penncloud.services.files.history.trash import Trash
from penncloud.services.files.home.searches import find_id_prefix
from penncloud.services.files.shares.links import NoSuchLink
from penncloud.services.files.tree.aside import SAVING_S
from penncloud.services.files.tree.entries import (
    ROOT,
    NoSuchEntry,
    ReadOnly,
    SharedEntry,
)
from penncloud.services.files.tree.rows import CLEANUP
from penncloud.services.files.tree.temporary_names import is_backup_name, is_temporary
from penncloud.services.identity.accounts import Account
from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.table import Unavailable
from tests.harness.clouds import cloud_on
from tests.services.files.case import SavingCase

_SB = "a.doc.sb-6d6ce842-tI5oYC"
# The requests with which programs save `a.doc`. PUT writes the new content.
PROGRAMS = {
    "LibreOffice": "PUT lu123.tmp; MOVE lu123.tmp a.doc",
    "gedit": "PUT .goutputstream-X1; MOVE .goutputstream-X1 a.doc",
    "script that moves": "PUT draft.doc; MOVE draft.doc a.doc",
    "script that copies": "PUT draft.doc; COPY draft.doc a.doc; DELETE draft.doc",
    "Word": "PUT ~WRD1.tmp; MOVE a.doc ~WRL2.tmp; MOVE ~WRD1.tmp a.doc; DELETE ~WRL2.tmp",
    "Excel": "PUT 4F0A1000; MOVE a.doc 9C3B77D1; MOVE 4F0A1000 a.doc; DELETE 9C3B77D1",
    "vim": "MOVE a.doc a.doc~; PUT a.doc; DELETE a.doc~",
    "vim with a large file": "MOVE a.doc a.doc~; STREAM a.doc; DELETE a.doc~",
    "editor that copies": "PUT n; MOVE a.doc a.bak; COPY n a.doc; DELETE a.bak; DELETE n",
    "KeePass": "PUT a.doc.tmp; DELETE a.doc; MOVE a.doc.tmp a.doc",
    "TextEdit": f"MKCOL {_SB}; PUT {_SB}/a.doc; MOVE a.doc {_SB}x; MOVE {_SB}/a.doc a.doc; "
    f"DELETE {_SB}x; DELETE {_SB}",
    "Word for Mac": f"MKCOL {_SB}; PUT {_SB}/~WRD0; MOVE a.doc {_SB}/~WRL1; "
    f"MOVE {_SB}/~WRD0 a.doc; DELETE {_SB}",
    "Xcode": f"MKCOL {_SB}; PUT {_SB}/a.doc; DELETE a.doc; MOVE {_SB}/a.doc a.doc; DELETE {_SB}",
}


class ProgramTests(SavingCase):
    def test_file_keeps_id_shares_link_and_versions(self) -> None:
        for user in ("ann", "bob", "carl"):
            for script in PROGRAMS.values():
                self.setUp()
                self.run_as(user, script)
                self.world.time += 100
                self.run_as(user, script, b"newer")
                self.check_file(b"newer", [b"first", b"old", b"new"])
                self.assertEqual(self.run_now(self.world.snapshot()), {"docs": {"a.doc": b"newer"}})
                bob = self.world.files.home("bob")
                self.assertEqual(len(self.run_now(bob.list(ROOT)).entries), 1)
                for each in ("ann", "bob"):
                    self.check_counters(each)
                    if "COPY" not in script:
                        self.assertEqual(self.run_now(Trash(self.world.files.tree(each)).size()), 0)

    def test_reader_is_refused_and_keeps_the_share(self) -> None:
        for script in PROGRAMS.values():
            self.setUp()
            self.assertRaises(ReadOnly, self.run_as, "dora", script)
            self.check_file(b"old", [b"first"])

    def test_failure_at_any_point_loses_no_content(self) -> None:
        for user in ("ann", "bob"):
            for program in ("Word", "vim", "KeePass", "Word for Mac"):
                for mutations in range(1, 14):
                    self.setUp()
                    self.run_now(self.world.cloud.jobs.expect_change(CLEANUP, user))
                    self.world.table.mutations_left = mutations
                    with contextlib.suppress(Unavailable):
                        self.run_as(user, PROGRAMS[program])
                    self.world.table.mutations_left = None
                    self.assertLessEqual({b"first", b"old"}, self.contents("ann"))
                    if program in ("Word", "KeePass"):
                        self.assertIn(b"new", self.contents(user))
                    self.check_counters(user)

    def test_backup_that_the_program_keeps_is_an_ordinary_file(self) -> None:
        for user, folders in (("ann", ["docs"]), ("bob", [])):
            self.setUp()
            for content in (b"new", b"newer"):
                self.world.time += 1000
                self.run_as(
                    user,
                    "PUT .goutputstream-X; MOVE a.doc a.doc~; MOVE .goutputstream-X a.doc",
                    content,
                )
            self.check_file(
                b"newer", [b"first", b"old"] if user == "ann" else [b"first", b"old", b"new"]
            )
            backup = self.run_now(self.world.files.home(user).lookup([*folders, "a.doc~"]))
            self.assertEqual(self.run_now(self.world.content(backup)), b"new")
            self.world.time += 1000
            self.run_as(user, "DELETE a.doc~")
            self.assertEqual(self.run_now(Trash(self.world.files.tree(user)).size()), 3)

    def test_backup_of_a_shared_file_deletes_no_versions_of_the_recipient(self) -> None:
        self.run_as("bob", "PUT mine", b"12345")
        self.run_as("bob", "PUT mine", b"67890")
        self.run_now(self.world.table.mutate(USER_ROWS.row("bob"), [Account("", 0, quota=11).put]))
        self.run_as("bob", "MOVE a.doc a.doc~; PUT a.doc")
        self.check_file(b"new", [b"first", b"old"])
        bob = self.world.files.home("bob")
        self.assertEqual(len(self.run_now(bob.versions(self.run_now(bob.lookup(["mine"]))))), 1)

    def test_program_takes_its_failed_save_back(self) -> None:
        for user in ("ann", "bob"):
            for middle in ("", "PUT a.doc; ", "PUT a.doc; DELETE a.doc; "):
                self.setUp()
                self.run_as(user, f"MOVE a.doc a.doc~; {middle}MOVE a.doc~ a.doc")
                self.assertEqual(self.linked(), b"old")
                self.assertEqual(
                    self.run_now(find_id_prefix(self.world.files.home(user), self.file.id))[1].name,
                    "a.doc",
                )

    def test_lock_on_the_name_of_a_shared_file_that_was_set_aside_is_the_owners(self) -> None:
        self.run_as("bob", "MOVE a.doc a.doc~")
        locks = self.run_now(self.world.files.home("bob").places.locks(["a.doc"], is_new=True))
        self.run_now(locks.add(Lock("token", ("a.doc",), True, False, "", self.world.time + 60)))
        self.run_as("bob", "PUT a.doc")
        [lock] = self.run_now(self.world.files.held_locks("ann"))
        self.assertEqual(lock.path, ("docs", "a.doc"))

    def test_slow_upload_that_began_in_time(self) -> None:
        self.run_as("ann", "MOVE a.doc a.doc~")
        upload = self.run_now(self.home.upload(self.file.folder, "a.doc"))
        self.world.time += 3600
        self.run_now(self.world.files.clean_up("ann"))
        self.assertEqual(self.run_now(upload.finish()).id, self.file.id)

    def test_temporary_file_in_the_folder_of_another_owner(self) -> None:
        self.run_as("carl", "PUT /x.tmp; MOVE a.doc y.tmp; MOVE /x.tmp a.doc; DELETE y.tmp")
        self.check_file(b"new", [b"first", b"old"])


class UnrelatedFileTests(SavingCase):
    def test_renamed_file_takes_its_link_along(self) -> None:
        for name in ("b.doc", "a.old.doc", "old-a.doc", "a.docx", "/a.doc"):
            self.setUp()
            self.run_as("ann", f"PUT x.tmp; MOVE a.doc {name}; MOVE x.tmp a.doc")
            self.assertEqual(self.linked(), b"old")
            self.world.time += SAVING_S + 1
            self.run_as("ann", f"DELETE {name}")
            self.fails(self.world.files.open_link(self.token), NoSuchLink)

    def test_file_after_a_deletion_inherits_nothing(self) -> None:
        for script in (
            "DELETE a.doc; PUT a.doc",
            "PUT secret.doc; DELETE a.doc; MOVE secret.doc a.doc",
            "DELETE a.doc; PUT a.doc.part; MOVE a.doc.part a.doc",
            "MOVE a.doc a.bak; DELETE a.bak; PUT a.doc",
        ):
            self.setUp()
            self.run_as("ann", script)
            self.fails(self.world.files.open_link(self.token), NoSuchLink)
            self.fails(self.world.files.home("bob").lookup(["a.doc"]), NoSuchEntry)

    def test_later_file_or_that_of_another_user_inherits_nothing(self) -> None:
        for first in ("MOVE a.doc a.bak", "DELETE a.doc"):
            for user, pause_s in (("ann", SAVING_S + 1), ("carl", 0)):
                self.setUp()
                self.run_as("ann", f"PUT x.tmp; {first}")
                self.world.time += pause_s
                self.run_as(user, "MOVE x.tmp a.doc")
                self.assertNotEqual(
                    self.run_now(self.home.lookup(["docs", "a.doc"])).id, self.file.id
                )

    def test_versions_of_the_moved_file_stay_private_in_the_trash(self) -> None:
        for user in ("ann", "bob"):
            self.setUp()
            self.run_as(user, "PUT /draft.doc", b"private")
            self.run_as(user, "PUT /draft.doc; MOVE /draft.doc a.doc")
            self.check_file(b"new", [b"first", b"old"])
            home = self.world.files.home(user)
            [trashed] = self.run_now(home.trashed()).entries
            file = self.run_now(home.restore(trashed.id))
            files = [file, *(each.of(file) for each in self.run_now(home.versions(file)))]
            self.assertIn(b"private", [self.run_now(self.world.content(each)) for each in files])
            self.check_counters(user)

    def test_share_is_not_replaced_by_a_folder(self) -> None:
        for method in ("MOVE", "COPY"):
            self.setUp()
            self.assertRaises(SharedEntry, self.run_as, "bob", f"MKCOL x; {method} x a.doc")
            self.check_file(b"old", [b"first"])

    def test_name_of_a_share_that_is_gone_can_be_used(self) -> None:
        for script in ("PUT a.doc", "MKCOL a.doc", "PUT x; MOVE x a.doc", "PUT x; COPY x a.doc"):
            self.setUp()
            self.run_as("ann", "DELETE a.doc")
            self.run_as("bob", script)
            self.run_now(self.home.restore(self.run_now(self.home.trashed()).entries[0].id))
            shared = self.run_now(self.world.files.home("bob").lookup(["a (2).doc"]))
            self.assertEqual((shared.id, self.linked()), (self.file.id, b"old"))

    def test_marks_are_cleaned_up(self) -> None:
        self.run_as("ann", "MOVE a.doc a.bak")
        self.world.time += 2 * 86_400
        self.run_now(self.world.files.clean_up("ann"))
        self.assertNotIn(b"aside/", b"".join(self.columns()))


class MoveBetweenOwnersTests(SavingCase):
    def test_versions_and_space_go_to_the_owner_of_the_folder(self) -> None:
        self.run_as("carl", "MKCOL /mine; PUT /mine/f", b"1")
        self.run_as("carl", "PUT /mine/f", b"22")
        self.world.time += 100
        self.run_as("carl", "MOVE /mine mine")
        file = self.run_now(self.home.lookup(["docs", "mine", "f"]))
        stored = self.run_now(self.world.files.tree("ann").versions(file))
        self.assertEqual(
            ([each.size for each in stored], file.created), ([1], self.world.time - 100)
        )
        for user in ("ann", "carl"):
            self.check_counters(user)
        self.assertEqual(
            self.run_now(cloud_on(self.world.table).quotas.usage("carl")).parts["files"], 0
        )

    def test_owner_can_restore_what_was_moved_out(self) -> None:
        self.run_as("ann", "PUT a.doc")
        self.run_as("carl", "MOVE a.doc /a.doc")
        carl = self.world.files.home("carl")
        self.assertEqual(len(self.run_now(carl.versions(self.run_now(carl.lookup(["a.doc"]))))), 1)
        self.run_now(self.home.restore(self.run_now(self.home.trashed()).entries[0].id))
        self.check_file(b"new", [b"first", b"old"])


class TemporaryNameTests(SynchronousTestCase):
    def test_names_of_programs(self) -> None:
        for name in (
            "a.txt~RF1a2b.TMP",
            "a.txt___jb_old___",
            "a.txt.Xq3bZp",
            ".a.txt.1570199177420",
            "a.txt.0f3a.partial",
            "a.txt@",
            "a.txt1",
            "tmpk2j_x9ab",
            ".fuse_hidden0000000100000001",
        ):
            self.assertTrue(is_temporary([], name, "a.txt"), name)
        self.assertTrue(is_temporary([], "~WRL0001.tmp", "tmp.docx"))

    def test_names_of_people(self) -> None:
        for name in ("a (2).txt", "Copy of a.txt", ".a.txt", "a.md", "temp.txt", "a.txt 2.txt"):
            self.assertFalse(is_temporary(["tmp"], name, "a.txt"), name)
        self.assertFalse(is_temporary([], "notes 2025", "notes"))

    @settings(max_examples=100, derandomize=True, deadline=None)
    @given(st.text("ab.~ tmp", min_size=1))
    def test_no_name_is_its_own_backup(self, name: str) -> None:
        self.assertFalse(is_backup_name(name, name))
