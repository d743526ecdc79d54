"""Base class of the tests that compare the index of files with a plain walk, after random changes."""

import contextlib
import math
import random

from penncloud.services.files.finding import Bounds, Query, find_latest
from penncloud.services.files.home.favourites import Favourites
from penncloud.services.files.home.home import list_all
from penncloud.services.files.home.sorting import list_sorted
from penncloud.services.files.tree.entries import ROOT, FilesError, Item
from penncloud.services.files.tree.index import is_media
from penncloud.services.formats.natural_order import natural_key
from tests.services.files.case import FilesCase

NAMES = (
    *("a.jpg", "a.jpg~", "A.jpg", "b2.mp4", "b10.mp4", "note", "é;%.txt", "z z.png"),
    *("ﷺ" * 85, "ﷺ" * 84 + "a", "1-" * 127),
)
USERS = ("ann", "bob")


class IndexCase(FilesCase):
    def setUp(self):
        super().setUp()
        self.files = self.world.files
        for name in (*USERS, "carl"):
            self.run_now(self.world.cloud.accounts.create(name, "a good password"))

    async def walk(self, user, folder_id=ROOT, path=()):
        """Return everything that a user sees below a folder, by path."""
        found = {}
        async for entry in list_all(self.files.home(user), folder_id):
            found[*path, entry.name] = entry
            if entry.is_folder:
                found |= await self.walk(user, entry.id, (*path, entry.name))
        return found

    async def change(self, rng):  # noqa: PLR0912
        """Let a user make a random change, also in what the other one shares."""
        self.world.time += 1
        user, other = rng.sample(USERS, 2)
        home, name = self.files.home(user), rng.choice(NAMES)
        entries = list((await self.walk(user)).values())
        folder = rng.choice([ROOT, *(each.id for each in entries if each.is_folder)])
        entry = rng.choice(entries) if entries else None
        item = entry and Item(entry.folder, entry.name)
        time = rng.choice([None, -5.5, 0.0, 7.0, 7.0, rng.uniform(0, 2e6)])
        with contextlib.suppress(FilesError):
            match rng.randrange(18) if entry else 0:
                case 0 | 1 | 2 | 3 | 4 | 5:
                    content = b"x" * rng.randrange(4)
                    await home.create_file(folder, name, content, modified=time, overwrite=True)
                case 6 | 7:
                    await home.create_folder(folder, name)
                case 8:
                    await home.move([item], folder, name, overwrite=True)
                case 9:
                    await home.rename(item, name)
                case 10:
                    await home.copy(item, folder, name, overwrite=True)
                case 11:
                    await home.delete_replaced(item)
                case 12:
                    for trashed in (await home.trashed(limit=1)).entries:
                        await home.restore(trashed.id)
                case 13 if not entry.is_folder:
                    await home.change(item, modified=time, properties={"{a}b": "c"})
                case 14:
                    for version in (await home.versions(entry))[:1]:
                        await home.restore_version(item, version.number)
                case 15 if ":" not in entry.folder:
                    await self.files.shares(user).share(entry, other, can_edit=rng.random() < 0.7)
                case 16:
                    await Favourites(self.files.as_owner(user)).mark(entry, is_favourite=True)
                case 17 if rng.random() < 0.3:
                    await home.trash.empty()
                    await self.files.clean_up(user)

    async def check_pages(self, user, rng):
        home, everything = self.files.home(user), await self.walk(user)
        for path, folder_id in [
            ((), ROOT),
            *((p, e.id) for p, e in everything.items() if e.is_folder),
        ]:
            entries = [each for at, each in everything.items() if at[:-1] == path]
            for order in ("name", "size", "modified"):
                descending, limit = rng.random() < 0.5, rng.randint(1, 4)
                expected = sorted(entries, key=lambda each: natural_key(each.name))
                if order != "name":
                    expected.sort(key=lambda each: getattr(each, order), reverse=descending)
                elif descending:
                    expected.reverse()
                expected.sort(key=lambda each: not each.is_folder)
                found, cursor = [], None
                while cursor is not None or not found:
                    page = await list_sorted(
                        home, folder_id, order, descending=descending, cursor=cursor, limit=limit
                    )
                    found, cursor = [*found, page.entries], page.cursor
                self.assertEqual([each for page in found for each in page], expected)
                self.assertEqual({len(page) for page in found[:-1]} - {limit}, set())

    async def check_searches(self, user, rng):
        everything = await self.walk(user)
        favourites = Favourites(self.files.as_owner(user))
        ids = await favourites.candidates()
        some = rng.choice(list(everything.values()))
        prefix, recent = some.id.rpartition(":")[2][:15], self.world.time - 30
        for matches, bounds in (
            (lambda e: not e.is_folder and is_media(e.name), Bounds(only_media=True)),
            (lambda e: e.modified >= recent, Bounds(earliest=recent)),
            (lambda e: 0 <= e.modified <= 7, Bounds(0, 7)),
            (lambda e: e.modified <= recent, Bounds(-math.inf, recent)),
            (favourites.includes, Bounds(ids=ids)),
            (lambda e: e.id.rpartition(":")[2].startswith(prefix), Bounds(id_prefix=prefix)),
            (lambda e: "jpg" in e.name, Bounds(word="jpg")),
            (lambda e: e.size == 2, Bounds()),
        ):
            for scope in ((), rng.choice([(), *(p for p, e in everything.items() if e.is_folder)])):
                limit = rng.choice([1, 3, 100])
                found = await find_latest(self.files, user, scope, Query(matches, limit, bounds))
                expected = {
                    path: entry
                    for path, entry in everything.items()
                    if path[: len(scope)] == scope != path and matches(entry)
                }
                # Of entries with the same time, any can be the last results.
                times = sorted((entry.modified for entry in expected.values()), reverse=True)
                self.assertEqual([entry.modified for _, entry in found], times[:limit], bounds)
                self.assertEqual(found, [(path, expected[path]) for path in dict(found)])

    async def check(self, rng, users=USERS):
        for user in users:
            await self.world.check_index(user)
            await self.check_pages(user, rng)
            await self.check_searches(user, rng)

    async def play(self, seed, rounds=2):
        rng = random.Random(seed)
        for _ in range(rounds):
            for _ in range(50):
                await self.change(rng)
            await self.check(rng)
        return rng
