"""Lists that skip most of a user's sharers have the results of walking through all folders."""

from random import Random

from penncloud.services.files.home.home import list_all
from penncloud.services.files.home.searches import recent_files, search_names
from penncloud.services.files.tree.entries import ROOT, Item
from tests.services.files.case import FilesCase

OWNERS = [f"owner{number}" for number in range(20)]
WORDS = "apple", "birch", "cedar"


class ManyOwnersTests(FilesCase):
    """Each owner has a private folder, and one that `ann` may get directly or through `team`."""

    def setUp(self):
        super().setUp()
        self.cloud, self.files, self.chance = self.world.cloud, self.world.files, Random(1)
        for name in ("ann", *OWNERS):
            self.run_now(self.cloud.accounts.create(name, "a good password"))
        self.run_now(self.cloud.groups.create("team", members=["ann"]))
        self.folders = {
            owner: [
                self.run_now(self.files.home(owner).create_folder(ROOT, name))
                for name in (owner, "private")
            ]
            for owner in OWNERS
        }

    async def change(self, number):
        chance, owner = self.chance, self.chance.choice(OWNERS)
        shared = self.folders[owner][0]
        grantee = chance.choice(("ann", "team"))
        match chance.randrange(12):
            case 0 | 1 | 2:
                await self.files.shares(owner).share(
                    shared, grantee, can_edit=False, is_group=grantee == "team"
                )
            case 3:  # The mount stays, as after a crash.
                await self.cloud.grants.revoke("files", owner, shared.id, grantee)
            case 4:
                groups = self.cloud.groups
                await chance.choice((groups.add, groups.add, groups.remove))("team", "ann")
            case 5 if chance.random() < 0.3:
                await self.home.delete([Item(ROOT, owner)])
            case _:
                folder = chance.choice(self.folders[owner])
                name = f"{chance.choice(WORDS)} {number:03}"
                await self.files.home(owner).create_file(folder.id, name, b"")

    async def visible_files(self):
        return [
            (folder.name, file.name)
            async for folder in list_all(self.home, ROOT)
            async for file in list_all(self.home, folder.id)
        ]

    async def compare(self):
        visible = await self.visible_files()
        newest = sorted(visible, key=lambda each: each[1][-3:], reverse=True)
        for limit in (3, 30):
            found = await recent_files(self.home, limit)
            self.assertEqual([(*x.names, file.name) for x, file in found], newest[:limit])
        word = self.chance.choice(WORDS)
        found = await search_names(self.home, word, 1000)
        self.assertEqual(
            sorted((*x.names, file.name) for x, file in found),
            sorted(each for each in visible if word in each[1]),
        )
        return len(visible)

    def test_recent_files_and_searches_follow_all_changes(self):
        counts = []
        for number in range(300):
            self.world.time += 1
            self.run_now(self.change(number))
            if number % 3 == 0:
                counts.append(self.run_now(self.compare()))
        self.assertGreater(max(counts), 30)

    def test_rights_to_many_items_equal_those_to_single_ones(self):
        """The first item has more groups than are read together with other items."""
        grants, items = self.cloud.grants, [f"item{number}" for number in range(40)]
        for number in range(130):
            self.run_now(self.cloud.groups.create(name := f"group{number}"))
            self.run_now(grants.give("files", "owner0", items[0], name, can_edit=False))
        self.run_now(grants.give("files", "owner0", items[0], "team", can_edit=True))
        for item in items[1:] * 2:
            grantee = self.chance.choice(("ann", "team", "group0", "owner1"))
            can_edit = self.chance.random() < 0.5
            self.run_now(grants.give("files", "owner0", item, grantee, can_edit=can_edit))
        for some in (items[:1], items[:20], items):
            found = self.run_now(grants.accesses("files", {"owner0": some}, "ann"))
            self.assertEqual(
                [each.right for each in found.values()],
                [self.run_now(grants.right("files", "owner0", each, "ann")) for each in some],
            )
