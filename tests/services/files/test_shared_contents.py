"""Random copies, moves, deletions and erasures with crashes: no shared content is lost or leaked.

The oracle is a nested dict for each user. After a crash, the files have to equal it as it was before the
action, or as it is after it.
"""

from __future__ import annotations

import contextlib
import copy
import random

from penncloud.services.base.blobs import CHUNK_BYTES
from penncloud.services.files.tree.entries import ROOT
from penncloud.store.table import Unavailable
from tests.services.files.case import run_now
from tests.services.files.transfer_case import USERS, TransferCase, large

SEEDS = range(6)
STEPS = 60
_MAX_ENTRIES = 40


def paths_in(folder: dict, path: tuple = ()):
    for name, value in folder.items():
        yield (*path, name), value
        if isinstance(value, dict):
            yield from paths_in(value, (*path, name))


def folder_at(model: dict, path: tuple) -> dict:
    for name in path:
        model = model[name]
    return model


class SharedContentTests(TransferCase):
    """Each user has a folder with their own name, which the others may edit."""

    def start(self, seed: int) -> None:
        self.setUp()
        self.random, self.count = random.Random(seed), 0
        run_now(self.home.delete_forever(self.item("ann", "work")))
        self.model = {user: {} for user in USERS}
        self.open_folders()

    def open_folders(self) -> None:
        for owner in USERS:
            home = self.files.home(owner)
            folder = run_now(home.find(ROOT, owner)) or run_now(home.create_folder(ROOT, owner))
            for user in set(USERS) - {owner}:
                run_now(self.files.shares(owner).share(folder, user, can_edit=True))

    def new_path(self, outside: tuple = ("",)) -> tuple:
        self.count += 1
        folders = [x for x, value in paths_in(self.model) if isinstance(value, dict)]
        folder = self.random.choice([each for each in folders if each[: len(outside)] != outside])
        return *folder, f"n{self.count}"

    def choose(self, after: dict):
        """Change the model `after`, and return the action that does the same."""
        user, kind = self.random.choice(USERS), self.random.random()
        entries = [each for each in paths_in(self.model) if len(each[0]) > 1]
        files = [path for path, value in entries if isinstance(value, bytes)]
        if kind < 0.3 or not files:
            path = self.random.choice(files) if files and kind < 0.12 else self.new_path()
            size = self.random.choice((10, 5000, 5000, CHUNK_BYTES + 1))
            content = large(str(self.random.randrange(3))).ljust(size)[:size]
            folder_at(after, path[:-1])[path[-1]] = content
            return lambda: self.save(user, "/".join(path), content)
        if kind < 0.4:
            path = self.new_path()
            folder_at(after, path[:-1])[path[-1]] = {}
            item = self.item(user, "/".join(path))
            return lambda: run_now(self.files.home(user).create_folder(item.folder, item.name))
        path, value = self.random.choice(entries)
        if kind > 0.85 or len(entries) > _MAX_ENTRIES:
            del folder_at(after, path[:-1])[path[-1]]
            item = self.item(path[0], "/".join(path))
            return lambda: run_now(self.files.home(path[0]).delete_forever(item))
        new = self.new_path(outside=path)
        if path in files and len(files) > 1 and self.random.random() < 0.3:
            new = self.random.choice([each for each in files if each != path])
        folder_at(after, new[:-1])[new[-1]] = copy.deepcopy(value)
        transfer = self.copy if kind < 0.62 else self.move
        if transfer == self.move:
            del folder_at(after, path[:-1])[path[-1]]
        return lambda: transfer(user, "/".join(path), "/".join(new), overwrite=True)

    def crashing(self, action, max_calls: int) -> bool:
        """Call an action, which crashes half of the time. Return whether it did."""
        calls = self.random.randrange(2 * max_calls)
        with (
            self.crash_after(calls if calls < max_calls else 10**9) as failed,
            contextlib.suppress(Unavailable),
        ):
            action()
        return bool(failed)

    def step(self) -> None:
        after = copy.deepcopy(self.model)
        has_crashed = self.crashing(self.choose(after), 70)
        user = self.random.choice(USERS)
        self.world.time += 100
        if self.random.random() < 0.3:
            self.crashing(lambda: run_now(self.files.purge(user, is_urgent=True)), 100)
        self.run_jobs(self.random.choice((0, 700)))
        found = {each: self.owned(each)[each] for each in USERS}
        self.assertTrue(found == after or (has_crashed and found == self.model))
        self.model = found
        if self.random.random() < 0.05:
            self.crashing(lambda: self.erase(user), 100)
            self.erase(user)
            self.model[user] = {}
            self.open_folders()

    def test_nothing_is_lost_or_leaked(self):
        for seed in SEEDS:
            self.start(seed)
            for _ in range(STEPS):
                self.step()
            self.check_contents(after_s=2 * 86_400)
            self.assertEqual({each: self.owned(each)[each] for each in USERS}, self.model)
            for user in USERS:
                self.erase(user)
            self.assertEqual((self.table.chunk_rows(), self.owner_lists()), ([], []), seed)
