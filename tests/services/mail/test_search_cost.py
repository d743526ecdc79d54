"""Searches and merges cost little more in a large index than in a small one."""

from array import array
from itertools import accumulate
from math import log2

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.text_index import segments
from penncloud.services.base.text_index.merging import segments_to_merge
from penncloud.services.base.text_index.segments import Segment
from penncloud.services.mail.search import index, searcher, uid_maps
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

    async def test_ending_of_an_address_takes_no_blocks(self):
        self.patch(segments, "_BLOCK_BYTES", 100)
        self.patch(segments, "_MIN_FILTERED_DOCUMENTS", 5)
        await self.add_segment(10)
        reads = count_reads(self.world.table, INDEX)
        await find_texts(self.index, "inbox", [Text("anna@home.org", ("body",))])
        self.assertLess(reads["cells"], 15)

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


class UidMapTests(SearchCase):
    async def fill(self, folder_id="inbox"):
        self.patch(uid_maps, "_MIN_DOCUMENTS", 2)
        self.patch(uid_maps, "_MIN_NEW", 2)
        for number in range(1, 7):
            await self.deliver(message(str(number), "odd" if number % 2 else "even"), folder_id)
        await self.index.update()

    async def odd(self, folder_id="inbox"):
        text = Text("odd", ("body",))
        return (await find_texts(self.index, folder_id, [text])).matches[text].certain

    async def test_hits_take_one_cell_instead_of_their_documents(self):
        self.patch(segments, "DOCUMENTS_PER_CELL", 1)
        await self.fill()
        await self.deliver(message("new", "even"))
        await self.index.update()
        reads = count_reads(self.world.table, INDEX)
        found = await self.odd()
        self.assertEqual((reads["cells"], [*found.uids], found.ids), (7, [1, 3, 5], set()))

    async def test_copies_are_found_before_and_after_they_are_mapped(self):
        await self.fill()
        for folder_id, expected, first in (("inbox", [1, 3, 5], 7), ("archive", [], 1)):
            for uid in range(first, first + 4):
                await self.box.editor.copy("inbox", [3], folder_id)
                await self.index.update()
                expected.append(uid)
                self.assertEqual([*(await self.odd(folder_id)).uids], expected)

    async def test_ids_stand_in_for_a_map_that_is_too_large(self):
        self.patch(uid_maps, "MAX_VALUE_BYTES", 1)
        await self.fill()
        self.assertEqual(len((await self.odd()).ids), 3)

    async def test_maps_are_deleted_with_their_segment_or_folder(self):
        def count():
            return sum(b"/uids/" in each for each in self.world.table.columns(INDEX))

        folder = await self.box.folder_list.create("Old")
        await self.fill(folder.id)
        await self.box.editor.copy(folder.id, range(1, 7), "inbox")
        await self.index.rebuild()
        self.assertEqual(count(), 2)
        await self.box.editor.delete_folder(folder.id)
        await self.index.purge()
        self.assertEqual(count(), 1)
