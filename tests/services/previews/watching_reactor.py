"""A reactor that keeps track of the processes of previews, and ways to feed and await them."""

from pathlib import Path

from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.internet.task import deferLater

from tests.harness.environment import SkippingReactor


async def once(content):
    yield content


async def until(condition):
    while not (found := condition()):
        await deferLater(reactor, 0.01)
    return found


class WatchingReactor(SkippingReactor):
    """Knows the parents that it has started, and kills them after the test."""

    def __init__(self, test):
        super().__init__(reactor)
        self.parents = []
        test.addCleanup(lambda: Deferred.fromCoroutine(self.kill_parents()))

    def spawnProcess(self, *arguments, **options):
        self.parents.append(reactor.spawnProcess(*arguments, **options))
        return self.parents[-1]

    def children(self):
        found = []
        for path in Path("/proc").glob("[0-9]*/stat"):
            try:
                parent = int(path.read_bytes().rpartition(b")")[2].split()[1])
            except FileNotFoundError, ProcessLookupError:
                continue
            if parent == self.parents[-1].pid:
                found.append(int(path.parent.name))
        return found

    def has_no_parent(self):
        for each in self.parents:
            if each.pid:
                each.reapProcess()
        return not any(each.pid for each in self.parents)

    async def kill_parents(self):
        for each in self.parents:
            if each.pid:
                each.signalProcess("KILL")
        await until(self.has_no_parent)
