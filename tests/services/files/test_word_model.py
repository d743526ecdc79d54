"""Two tabs, a WebDAV client and a sync client change one Word file at random, through two frontends.

Their requests interleave, responses get lost, and writes fail with or without effect. Each edit adds a new
word, so the model of a content is its set of words.
"""

import contextlib
from random import Random

from twisted.internet.defer import Deferred

from penncloud.services.base.locks import Lock, Locked, NoSuchLock, check_locks
from penncloud.services.files.tree.entries import Changed
from penncloud.store.table import Unavailable
from tests.long import IS_LONG
from tests.services.files.case import ROW, FilesCase, run_now
from tests.services.files.word_case import WordWorld

PATH = ("docs", "plan.docx")
SEEDS = range(300 if IS_LONG else 6)
REQUESTS = 90


class Simulation:
    def __init__(self, seed):
        self.random = Random(seed)
        self.world = WordWorld()
        run_now(self.world.create())
        self.tabs = [run_now(self.world.open(x)) for x in ("ann", ("bob", "carl")[seed % 2])]
        self.unconfirmed = dict.fromkeys(self.tabs)  # the latest save of each
        self.sent = []
        self.acknowledged = set()
        self.blind_uploads = set()
        self.outcomes = set()

    def new_word(self):
        return next(self.world.ids).lstrip("0").encode()

    async def use_tab(self, tab):
        random = self.random
        tab.service = random.choice(self.world.frontends)
        step = random.choice(["type"] * 4 + ["send"] * 2 + ["load", "hold", "ask", "release"])
        if step in ("hold", "ask", "release"):
            await tab.lock(step)
            return
        if step == "type":
            self.unconfirmed[tab] = tab.edit(tab.content + b" " + self.new_word())
        if (save := self.unconfirmed[tab]) is None:
            await tab.load()
            return
        self.sent.append((tab, save))
        receipt = await tab.service.save(await tab.document(), save, "")
        self.acknowledge(save, receipt)
        if random.random() < 0.7:  # Otherwise the response is lost.
            self.unconfirmed[tab] = None
            if receipt.session.outcome == "saved":
                tab.base = receipt.session.digest
            else:
                await tab.load()

    def acknowledge(self, save, receipt):
        self.acknowledged.add(save.content)
        self.outcomes.add(receipt.session.outcome)

    async def repeat_old_request(self):
        if self.sent:
            tab, save = self.random.choice(self.sent[-4:])
            service = self.random.choice(self.world.frontends)
            self.acknowledge(save, await service.save(await tab.document(), save, ""))

    async def edit_over_webdav(self):
        world = self.world
        with contextlib.suppress(Locked, Changed, NoSuchLock):
            await world.locks.add(Lock("urn:app", PATH, True, False, "", world.time + 60, "ann"))
            file = await world.file()
            content = await world.content(file) + b" " + self.new_word()
            await world.home.create_file(
                file.folder, file.name, content, replace=file.version, has_checked_locks=True
            )
            await world.locks.remove(PATH, "urn:app")

    async def sync(self):
        with contextlib.suppress(Locked):
            check_locks(await self.world.locks.all(), (), PATH)
            content = b"PK picture " + self.new_word()
            self.blind_uploads.add(content)
            await self.world.replace(content)

    async def contents(self):
        """Return all that the files and their versions have."""
        found = []
        for file in (await self.world.home.list(self.world.docs.id)).entries:
            found += [await self.world.content(file), *await self.world.versions(file)]
        return found

    def run(self, check):
        """Run the requests, and call `check` with the file before and after each call of the store."""
        random, table, running = self.random, self.world.table, {}
        actors = [lambda: self.use_tab(self.tabs[0]), lambda: self.use_tab(self.tabs[1])]
        actors += [self.repeat_old_request, self.edit_over_webdav, self.sync]
        left, before = REQUESTS, run_now(self.world.text())
        while left or table.held:
            table.hold = lambda row: row == ROW
            actor = random.choices(actors, [6, 6, 3, 1, 1])[0]
            table.mutations_left = 0 if random.random() < 0.08 else None
            table.loses_responses = random.random() < 0.5
            if left and actor not in running and (not table.held or random.random() < 0.06):
                left -= 1
                self.world.time += random.choice([0, 1, 5, 20])
                running[actor] = request = Deferred.fromCoroutine(actor())
                request.addErrback(lambda failure: failure.trap(Unavailable))
                request.addCallback(lambda _, actor=actor: running.pop(actor))
            elif table.held:
                table.release_one(random.randrange(len(table.held)))
            table.hold, table.mutations_left = lambda _: False, None
            after = run_now(self.world.text())
            check(before, after)
            before = after
        return list(running.values())


class ModelTests(FilesCase):
    def test_no_acknowledged_word_is_lost_and_nobody_is_overwritten(self):
        outcomes = set()
        for seed in SEEDS:
            simulation = Simulation(seed)

            def check(before, after, simulation=simulation, seed=seed):
                if after not in simulation.blind_uploads:
                    self.assertLessEqual(set(before.split()), set(after.split()), f"seed {seed}")
                self.assertLessEqual(len(run_now(simulation.world.locks.all())), 1, f"seed {seed}")

            for unfinished in simulation.run(check):
                self.successResultOf(unfinished)
            stored = [set(each.split()) for each in run_now(simulation.contents())]
            for content in sorted(simulation.acknowledged):
                words = set(content.split())
                self.assertTrue(any(words <= each for each in stored), f"seed {seed}: {content}")
            outcomes |= simulation.outcomes
        self.assertEqual(outcomes, {"saved", "copy", "version"})
