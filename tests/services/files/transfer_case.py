"""Base of the tests of copies and of moves between owners."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from penncloud.services.base.blobs import chunk_cells
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.migrations import MIGRATIONS_ROW, VERSION, DataVersion
from penncloud.services.files.history.trash import all_trashed
from penncloud.services.files.history.versions import all_versions
from penncloud.services.files.home.home import list_all
from penncloud.services.files.tree.entries import ROOT, FilesError, Item
from penncloud.services.identity.accounts import Account, Accounts
from penncloud.services.identity.rows import USER_ROWS
from penncloud.services.migrations.files_counters import sum_used
from tests.harness.jobs import run_due_jobs
from tests.services.files.case import FilesCase, run_now

USERS = ("ann", "bob", "carl")


def large(text: str) -> bytes:
    """Return a content that is too large to be stored in its owner's row."""
    return text.encode().ljust(5000, b".")


class TransferCase(FilesCase):
    """Ann has `work/plans/{a.txt, b.txt, old/c.txt}`. Bob and Carl may edit `work`."""

    def setUp(self) -> None:
        super().setUp()
        self.table, self.files = self.world.table, self.world.files
        for user in USERS:
            run_now(self.table.mutate(USER_ROWS.row(user), [Account("", 0).put]))
        work = run_now(self.home.create_folder(ROOT, "work"))
        plans = run_now(self.home.create_folder(work.id, "plans"))
        run_now(self.home.create_folder(plans.id, "old"))
        self.plans = {"a.txt": large("a"), "b.txt": b"b", "old": {"c.txt": large("c")}}
        for path, content in (("a.txt", large("a")), ("b.txt", b"b"), ("old/c.txt", large("c"))):
            self.save("ann", f"work/plans/{path}", content)
        for user in ("bob", "carl"):
            run_now(self.files.shares("ann").share(work, user, can_edit=True))

    def item(self, user: str, path: str) -> Item:
        *folders, name = path.split("/")
        return Item(run_now(self.files.home(user).lookup(folders)).id, name)

    def entry(self, user: str, path: str):
        return run_now(self.files.home(user).lookup(path.split("/")))

    def set_quota(self, user: str, quota: int) -> None:
        run_now(Accounts(self.table, self.world.environment).set_quota(user, quota))

    def begin_upgrade(self) -> None:
        previous = NEW_FORMATS.number - 1
        run_now(
            MIGRATIONS_ROW.open(self.table).put(VERSION, DataVersion(previous, previous, previous))
        )

    @property
    def files_feature(self):
        return next(each for each in self.world.cloud.features if each.name == "files")

    def erase(self, user: str) -> None:
        run_now(self.files_feature.delete(user))

    def save(self, user: str, path: str, content: bytes):
        item = self.item(user, path)
        home = self.files.home(user)
        return run_now(home.create_file(item.folder, item.name, content, overwrite=True))

    def move(self, user: str, path: str, new_path: str, overwrite: bool = False):
        item, new = self.item(user, path), self.item(user, new_path)
        moving = self.files.home(user).move([item], new.folder, new.name, overwrite=overwrite)
        return run_now(moving).single()

    def copy(self, user: str, path: str, new_path: str, overwrite: bool = False):
        item, new = self.item(user, path), self.item(user, new_path)
        return run_now(self.files.home(user).copy(item, new.folder, new.name, overwrite=overwrite))

    def owned(self, user: str, folder_id: str = ROOT) -> dict:
        """Return a user's own files as nested dicts, and check the sizes of the folders."""

        async def read(folder_id: str) -> tuple[dict, int]:
            found, total = {}, 0
            async for entry in list_all(self.files.tree(user), folder_id):
                if entry.owner:
                    continue
                total += entry.size
                if entry.is_folder:
                    found[entry.name], size = await read(entry.id)
                    self.assertEqual(entry.size, size, entry.name)
                else:
                    found[entry.name] = await self.world.content(entry)
            return found, total

        return run_now(read(folder_id))[0]

    def used(self, user: str) -> int:
        """Return the used quota of a user, and check it against the stored files."""
        used = run_now(self.world.cloud.quotas.usage(user)).parts["files"]
        self.assertEqual(used, run_now(sum_used(self.files.tree(user))))
        return used

    def run_jobs(self, after_s: float = 1000.0) -> None:
        self.world.time += after_s
        run_now(run_due_jobs(self.world.cloud.jobs, self.table, self.world.environment))

    def owner_lists(self) -> list[bytes]:
        return [
            x for x, cells in self.table._rows.items() if x.startswith(b"blob-owners/") and cells
        ]

    def check_contents(self, after_s: float = 1000.0) -> None:
        """Purge, and check that the stored chunks are exactly those that something refers to."""

        async def blobs_of(user: str) -> list:
            tree = self.files.tree(user)
            found = [each.blob async for each in tree.all_entries()]
            found += [each.entry.blob async for each in all_trashed(tree)]
            return found + [each.blob async for _, each in all_versions(tree)]

        self.run_jobs(after_s)
        for user in USERS:
            run_now(self.files.purge(user, is_urgent=True))
            self.used(user)
        blobs = [each for user in USERS for each in run_now(blobs_of(user)) if each.chunks]
        parts = [part for each in blobs for part in run_now(self.home.blobs.parts(each))]
        needed = {row for each in (*blobs, *parts) for row, _, _ in chunk_cells(each)}
        self.assertEqual(set(self.table.chunk_rows()), needed)
        shared = {b"blob-owners/" + each.shares.encode() for each in blobs if each.shares}
        self.assertEqual(set(self.owner_lists()), shared)

    @contextmanager
    def crash_after(self, calls: int) -> Iterator[list[bytes]]:
        """Let all calls of the store fail after some. The yielded list gets their rows."""
        failed: list[bytes] = []
        counter = itertools.count()

        def fails(row: bytes) -> bool:
            if next(counter) >= calls:
                failed.append(row)
            return bool(failed)

        self.table.is_row_unavailable = fails
        try:
            yield failed
        finally:
            self.table.is_row_unavailable = lambda _: False

    def at_each_write(self, action, transfer):
        """For each write of `transfer`, set up anew, call `action` before it, and yield both outcomes."""

        def outcome(call):
            try:
                return call()
            except FilesError as error:
                return error

        for number in itertools.count():
            self.setUp()
            with self.before_write(number, lambda: outcome(action)) as results:
                transferred = outcome(transfer)
            if not results:
                self.assertGreater(number, 2)
                return
            yield results[0], transferred

    @contextmanager
    def before_write(self, number: int, action: Callable[[], object]) -> Iterator[list[object]]:
        """Call `action` before a mutation with this number. The yielded list gets its result."""
        results: list[object] = []
        left = [number]

        def count() -> None:
            left[0] -= 1
            if left[0] == -1:
                results.append(action())

        self.table.before_mutation = count
        try:
            yield results
        finally:
            self.table.before_mutation = lambda: None
