"""The size of blocks in an index that does not choose one."""

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.text_index.index import TextIndex
from penncloud.services.base.text_index.segments import only
from penncloud.services.files.search.word_index import WORD_ROWS
from tests.harness.costs import CountingTable
from tests.web.frontend import environment_for


class BlockTests(SynchronousTestCase):
    def setUp(self):
        self.table, self.environment = CountingTable(), environment_for(Clock(), lambda: 0.0)

    async def add(self, owner, count):
        """Add documents with a word of 64 characters each."""
        index = TextIndex(WORD_ROWS.open(self.table, owner), self.environment)
        documents = {(count - x, str(x)): {f"{x:064}"} for x in range(count)}
        await index.add(await index.read_state(), documents)
        return index, await index.read_state()

    def test_search_reads_as_many_bytes_among_ten_times_the_words(self):
        async def read_bytes(count):
            index, state = await self.add(str(count), count)
            self.table.cost.clear()
            self.assertEqual([x async for x in index.find(state, [only(f"{5:064}x")])], [])
            return self.table.cost["bytes"]

        self.assertEqual(*(self.successResultOf(read_bytes(each)) for each in (100, 1000)))

    def test_large_index_gets_large_blocks(self):
        self.successResultOf(self.add("ann", 25_000))
        _, state = self.successResultOf(self.add("ann", 700))
        self.assertEqual(len(state.segments[-1].first_terms), 1)
