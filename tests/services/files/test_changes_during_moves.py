"""A change that is confirmed while a file or folder moves to another owner reaches that owner."""

from __future__ import annotations

from functools import partial

from penncloud.services.files.tree.entries import FilesError
from tests.services.files.case import run_now
from tests.services.files.transfer_case import TransferCase, large


class ChangesDuringMoveTests(TransferCase):
    """Bob moves `work/plans` to his own files, while Ann changes something in it."""

    def setUp(self):
        super().setUp()
        self.save("ann", "work/plans/old/c.txt", large("newer"))
        self.save("ann", "work/outside", b"outside")

    def check(self, change, has_arrived):
        moves = self.at_each_write(change, lambda: self.move("bob", "work/plans", "plans"))
        for changed, _ in moves:
            self.assertEqual(has_arrived(), not isinstance(changed, FilesError))

    def moved_names(self):
        return self.owned("bob")["plans"]["old"]

    def moved_versions(self, path="plans/old/c.txt"):
        return run_now(self.files.home("bob").versions(self.entry("bob", path)))

    def delete_versions(self):
        return run_now(self.home.delete_versions(self.item("ann", "work/plans/old/c.txt")))

    def move_file(self):
        return self.move("bob", "work/plans/old/c.txt", "c.txt")

    def test_rename(self):
        self.check(
            lambda: self.move("ann", "work/plans/old/c.txt", "work/plans/old/d.txt"),
            lambda: list(self.moved_names()) == ["d.txt"],
        )

    def test_move_into_the_folder(self):
        self.check(
            lambda: self.move("ann", "work/outside", "work/plans/old/outside"),
            lambda: "outside" in self.moved_names(),
        )

    def test_move_out_of_the_folder(self):
        self.check(
            lambda: self.move("ann", "work/plans/old/c.txt", "c.txt"),
            lambda: not self.moved_names(),
        )

    def test_new_folder(self):
        self.check(
            lambda: run_now(self.home.create_folder(self.entry("ann", "work/plans/old").id, "new")),
            lambda: "new" in self.moved_names(),
        )

    def test_new_time(self):
        for path in ("old", "old/c.txt"):
            self.check(
                lambda path=path: run_now(
                    self.home.change(self.item("ann", f"work/plans/{path}"), modified=5.0)
                ),
                lambda path=path: self.entry("bob", f"plans/{path}").modified == 5.0,
            )

    def test_restored_version(self):
        def restore():
            [version] = run_now(self.home.versions(self.entry("ann", "work/plans/old/c.txt")))
            item = self.item("ann", "work/plans/old/c.txt")
            return run_now(self.home.restore_version(item, version.number))

        self.check(restore, lambda: self.moved_names()["c.txt"] == large("c"))

    def test_deleted_versions(self):
        self.check(self.delete_versions, lambda: not self.moved_versions())

    def test_emptying_the_trash_with_the_original_deletes_no_moved_versions(self):
        def empty_trash():
            run_now(self.home.trash.empty())
            run_now(self.files.purge("ann", is_urgent=True))

        self.check(empty_trash, lambda: len(self.moved_versions()) == 1)

    def test_deleted_versions_of_a_single_file(self):
        for deleted, _ in self.at_each_write(self.delete_versions, self.move_file):
            is_refused = isinstance(deleted, FilesError)
            self.assertEqual(len(self.moved_versions("c.txt")), 1 if is_refused else 0)
            self.check_contents()

    def test_deletion_of_versions_is_refused_if_a_move_overtakes_it(self):
        for path, moved_file in (("work/plans", "new/old/c.txt"), ("work/plans/old/c.txt", "new")):
            self.setUp()
            with self.before_write(0, partial(self.move, "bob", path, "new")):
                self.assertRaises(FilesError, self.delete_versions)
            self.assertEqual(len(self.moved_versions(moved_file)), 1)
