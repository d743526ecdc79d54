"""Searches and merges cost little more in a large index than in a small one."""

from array import array
from itertools import accumulate
from math import log2

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.text_index import segments
from penncloud.services.base.text_index.merging import segments_to_merge
from penncloud.services.base.text_index.segments import Segment
from penncloud.services.mail.search import folder_ids, index, searcher
from penncloud.services.mail.search.query import parse_query
from penncloud.services.mail.search.substrings import Text, find_texts
from tests.harness.costs import count_reads
from tests.services.search_case import SearchCase, message

INDEX = b"mail-index/bob"


class MergeTests(SynchronousTestCase):
    def test_document_is_rewritten_once_for_each_doubling(self):
        for at_most, size in ((3, 200), (8, 1000)):
            present, rewritten, count = [], 0, 1500
            for number in range(count):
                present.append(Segment(str(number), size))
                while chosen := segments_to_merge(present, at_most):
                    merged = Segment(chosen[0].id, sum(each.documents for each in chosen))
                    present = [*(each for each in present if each not in chosen), merged]
                    rewritten += merged.documents
            self.assertLess(rewritten / (count * size), log2(100_000 / size))
            self.assertLess(len(present), 10 + count * size / 33_000)


class BlockTests(SynchronousTestCase):
    def containing(self, numbers, text):
        postings = {term: bytearray(array("I", each)) for term, each in numbers.items()}
        terms, words = (each.operation.value for each in segments.encode_terms("id", postings))
        found = segments.Block(words, terms).containing([text])
        return {term: [*segments.decode_numbers(value)] for term, value in found.items()}

    def test_only_terms_with_the_text_are_decoded(self):
        found = self.containing({"ax": [1, 300], "b": [2], "xéx": [3]}, "x")
        self.assertEqual(found, {"ax": [1, 300], "xéx": [3]})

    def test_numbers_that_look_like_a_term(self):
        numbers = {"a": [*accumulate(b"\xa1b\1")], "b": [7]}
        for term, expected in numbers.items():
            self.assertEqual(self.containing(numbers, term)[term], expected)


class SearchCostTests(SearchCase):
    async def add_segment(self, messages):
        for _ in range(messages):
            words = " ".join(f"w{self.count}x{number}y" for number in range(20))
            await self.deliver(message(str(self.count), f"always {words}"))
        await self.index.update()

    async def test_text_within_words_takes_few_blocks(self):
        self.patch(segments, "_BLOCK_BYTES", 100)
        self.patch(segments, "_MIN_FILTERED_DOCUMENTS", 20)
        self.patch(index, "_MAX_SEGMENTS", 1)
        reads, text = count_reads(self.world.table, INDEX), Text("17x13", ("body",))
        for kind in ("new", "merged"):
            await self.add_segment(20)
            reads.clear()
            found = await find_texts(self.index, "inbox", [text])
            self.assertEqual(len(found.matches[text].certain), 1)
            self.assertLess(reads["cells"], 12, kind)

    async def test_segments_of_the_previous_release_have_no_filters_and_times(self):
        for _ in range(2):
            await self.add_segment(2)
        self.patch(segments, "_MIN_FILTERED_DOCUMENTS", 1)
        state = (await self.world.table.get(INDEX, b"2-state")).value
        await self.world.table.put(INDEX, b"2-state", state.replace(b"newest", b"unknown"))
        text = Text("lways", ("body",))
        found = await find_texts(self.index, "inbox", [text])
        self.assertEqual(len(found.matches[text].certain), 4)
        self.assertEqual(await self.find("always"), ["3", "2", "1", "0"])

    async def test_first_page_reads_only_the_newest_segment(self):
        self.patch(searcher, "_FIRST_DOCUMENTS", 5)
        reads, requests = count_reads(self.world.table, INDEX), set()
        for _ in range(4):
            await self.add_segment(5)
            reads.clear()
            await self.search.search(parse_query("always"), limit=3)
            requests.add(reads["requests"])
        self.assertEqual(len(requests), 1)

    async def test_parts_of_overlapping_segments_give_each_message_in_its_turn(self):
        self.patch(searcher, "_FIRST_DOCUMENTS", 1)
        self.patch(searcher, "_FIRST_NUMBER_BYTES", 0)
        for dates in (range(1, 25, 2), range(25, 31), range(2, 25, 2)):
            for date in dates:
                await self.deliver(message(str(date), f"rest{date % 3}"), date=date)
            await self.index.update()
        self.assertEqual(await self.find("rest"), [str(x) for x in range(30, 0, -1)])
        self.assertEqual(await self.find("-rest1 -rest2 "), [str(x) for x in range(30, 0, -3)])

    async def test_ids_of_a_deleted_folder_are_purged(self):
        self.patch(folder_ids, "_MIN_NEW", 1)
        folder = await self.box.folder_list.create("Old")
        await self.deliver(message("one"), folder.id)
        await self.index.update()
        self.assertEqual(await folder_ids.last_listed_uid(self.box, folder.id), 1)
        await self.box.editor.delete_folder(folder.id)
        await self.index.purge()
        self.assertEqual([x for x in self.world.table.columns(INDEX) if x.startswith(b"ids/")], [])
