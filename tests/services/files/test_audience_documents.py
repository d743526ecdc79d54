"""Documents of channels and events with simultaneous requests, crashes and many members."""

import contextlib
import random
from datetime import date

from twisted.internet.defer import Deferred
from twisted.trial.unittest import TestCase

from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.fields import EventFields
from penncloud.services.chat.model import MEMBERS, channel_row
from penncloud.services.cooperation import DOCUMENT_PATH
from penncloud.services.files.audience_folders import AudienceFolders
from penncloud.services.files.home.addresses import parse_address
from penncloud.services.files.tree.entries import ROOT, if_exists
from penncloud.store.table import Unavailable
from tests.services.files.case import FilesWorld
from tests.web.api.case import PASSWORD


class AudienceTests(TestCase):
    async def setUp(self):
        world = FilesWorld()
        self.table, self.cloud, self.chat = world.table, world.cloud, world.cloud.chat
        for name in ("ann", "bob"):
            await self.cloud.accounts.create(name, PASSWORD)
        self.plans = await self.chat.channels.create("ann", "plans", members=["bob"])

    async def can_open(self, user, document):
        address = parse_address(document.path.removeprefix(DOCUMENT_PATH), self.cloud.renamed)
        return bool(await if_exists(self.cloud.files.home(user).find_address(address)))

    async def test_simultaneous_requests_create_the_notes_once(self):
        for seed in range(10):
            await self.setUp()
            feature, order = self.cloud.feature(CalendarsFeature), random.Random(seed)
            own = await feature.calendars.open("ann")
            await feature.sharing.share(own, ["bob"], "write")
            item = await feature.editor.create(own, EventFields(start=date(2030, 1, 1)))
            keys = ("ann", "default"), ("ann", "default"), ("bob", "ann~default")
            views = [await feature.calendars.open(*each) for each in keys]
            self.table.hold = lambda row: True
            runs = [Deferred.fromCoroutine(feature.notes.create(x, item.name)) for x in views]
            while held := self.table.held:
                held.pop(order.randrange(len(held))).callback(None)
            self.table.hold = lambda row: False
            [document] = set(map(self.successResultOf, runs))
            self.assertEqual(len((await own.get(item.name)).content.main.all("ATTACH")), 1)
            trees = map(self.cloud.files.tree, ("ann", "bob"))
            depths = [len(path) for x in trees async for path, _ in x.descendants(ROOT)]
            self.assertEqual([each for each in depths if each > 1], [2, 3])
            self.assertTrue(await self.can_open("ann", document))
            self.assertTrue(await self.can_open("bob", document))

    async def test_the_first_write_of_a_removal_ends_the_right(self):
        document = await self.chat.documents.create(self.plans, "Budget", "1")
        self.assertTrue(await self.can_open("bob", document))
        self.table.mutations_left = 1
        with self.assertRaises(Unavailable):
            await self.chat.channels.remove(self.plans, "bob")
        self.assertFalse(await self.can_open("bob", document))

    async def test_an_interrupted_creation_can_be_repeated(self):
        for writes in range(12):
            await self.setUp()
            self.table.mutations_left = writes
            with contextlib.suppress(Unavailable):
                await self.chat.documents.create(self.plans, "Budget", "1")
            self.table.mutations_left = None
            document = await self.chat.documents.create(self.plans, "Budget", "1")
            self.assertEqual(document.name, "Budget.md")
            self.assertTrue(await self.can_open("bob", document))
            self.assertEqual(len((await self.plans.history.latest(limit=5)).messages), 1)

    async def test_an_interrupted_move_to_a_member_can_be_repeated(self):
        for writes in range(20):
            await self.setUp()
            document = await self.chat.documents.create(self.plans, "Budget", "1")
            await self.chat.channels.remove(self.plans, "ann")
            folders = AudienceFolders(self.cloud.files.trees)
            self.table.mutations_left = writes
            with contextlib.suppress(Unavailable):
                await folders.pass_on("ann")
            self.table.mutations_left = None
            await folders.pass_on("ann")
            opens = [await self.can_open(user, document) for user in ("ann", "bob")]
            self.assertEqual(opens, [False, True], writes)
            self.assertFalse((await self.cloud.files.home("ann").trashed()).entries, writes)

    async def test_a_large_channel_takes_no_more_writes(self):
        left = []
        for count in (1, 1100):
            await self.setUp()
            for number in range(count):
                await channel_row(self.table, self.plans.channel.id).mark(MEMBERS[f"u{number}"])
            self.table.mutations_left = 10_000
            document = await self.chat.documents.create(self.plans, "Budget", "1")
            self.assertTrue(await self.can_open(f"u{count - 1}", document))
            left.append(self.table.mutations_left)
        self.assertEqual(*left)
