"""The search index of mail with an in-memory table."""

from __future__ import annotations

import contextlib
from datetime import UTC, datetime
from typing import Any

from attrs import define
from twisted.internet.defer import Deferred

from penncloud.services.base.records import Row
from penncloud.services.base.text_index import merging, segments
from penncloud.services.base.text_index.query import BadQuery
from penncloud.services.mail.mailbox.cells import SEEN
from penncloud.services.mail.maintenance.cleanup import clean_up
from penncloud.services.mail.search import index, places, searcher
from penncloud.services.mail.search.query import parse_query
from penncloud.store.table import Conflict, Page, Unavailable
from tests.services.mail.world import MailWorld
from tests.services.search_case import SearchCase, message
from tests.services.unreliable_table import UnreliableTable

INDEX = b"mail-index/bob"


def with_attachment(subject: str, name: str) -> bytes:
    return (
        f"Subject: {subject}\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n"
        "--b\r\n\r\nsee below\r\n"
        f'--b\r\nContent-Disposition: attachment; filename="{name}"\r\n\r\nx\r\n--b--\r\n'
    ).encode()


@define
class Table(UnreliableTable):
    """Scans can be delayed, too."""

    async def scan(self, row: bytes, *args: Any, **kwargs: Any) -> Page:
        await self._wait(row)
        return await UnreliableTable.scan(self, row, *args, **kwargs)


class MailSearchTests(SearchCase):
    def new_world(self) -> MailWorld:
        return MailWorld(table=Table())

    async def deliver_many(self, count: int) -> None:
        for n in range(count):
            await self.deliver(message(f"number {n}"))

    # -- searches --------------------------------------------------------------------------------

    async def test_words(self) -> None:
        """All words have to match, without case and accents. The last one can be incomplete."""
        await self.deliver(message("one", "Das Frühstück im Café, um 9 Uhr."))
        await self.deliver(message("two", "Breakfast at the cafeteria; FRUHSTUCK."))
        for query, expected in {
            "frühstück": ["two", "one"],
            "FRUHSTUCK Uhr": ["one"],
            "caf": ["two", "one"],
            "caf ": [],
            "café ": ["one"],
            "caf fruhstuck": [],
            "nothing": [],
        }.items():
            self.assertEqual(await self.find(query), expected, query)

    async def test_fields(self) -> None:
        await self.deliver(message("invoice"))
        await self.deliver(message("hello", "the invoice of anna", "Carl <carl@example.com>"))
        await self.deliver(with_attachment("files", "Report_2026.pdf"))
        for query, expected in {
            "invoice": ["hello", "invoice"],
            "subject:invoice": ["invoice"],
            "from:anna": ["invoice"],
            "from:anna@example.org": ["invoice"],
            "from:anna@exam": ["invoice"],
            "from:example.com": ["hello"],
            'from:"schmidt anna" invoice': ["invoice"],
            "to:bob": ["hello", "invoice"],
            "filename:report": ["files"],
            "filename:.pdf": ["files"],
            "has:attachment": ["files"],
            "from:": ["files", "hello", "invoice"],
        }.items():
            self.assertEqual(await self.find(query), expected, query)

    async def test_dates(self) -> None:
        for year, month in ((2024, 12), (2025, 1), (2025, 2)):
            date = datetime(year, month, 10, tzinfo=UTC).timestamp()
            await self.deliver(message(f"{year}-{month}"), date=date)
        for query, expected in {
            "before:2025": ["2024-12"],
            "after:2025-01-10": ["2025-2", "2025-1"],
            "after:2025-01-11": ["2025-2"],
            "after:2025-01 before:2025/02/10": ["2025-1"],
        }.items():
            self.assertEqual(await self.find(query), expected, query)

    async def test_folders_and_flags(self) -> None:
        """Junk and Trash are searched only on request."""
        folder = await self.box.folder_list.create("Work/Old Projects")
        await self.deliver(message("read"), flags=frozenset({SEEN}))
        await self.deliver(message("starred"), flags=frozenset({SEEN, "\\Flagged"}))
        await self.deliver(message("junk"), "junk")
        await self.deliver(message("project"), folder.id)
        for query, expected in {
            "anna": ["project", "starred", "read"],
            "in:work": ["project"],
            'in:"work/old projects" anna': ["project"],
            "in:junk": ["junk"],
            "in:anywhere": ["project", "junk", "starred", "read"],
            "is:unread": ["project"],
            "is:starred": ["starred"],
            "is:read anna": ["starred", "read"],
        }.items():
            self.assertEqual(await self.find(query), expected, query)

    async def test_changed_flags(self) -> None:
        """A search needs the changes since the last one, also of messages that were moved or deleted."""
        for name in "abcdef":
            await self.deliver(message(name))
        self.assertEqual(await self.find("is:unread"), list("fedcba"))
        await self.box.editor.mark("inbox", [1, 2], unread=False)
        await self.box.editor.change_flags("inbox", [3, 5], lambda flags: flags | {"\\Flagged"})
        await self.box.editor.move("inbox", [4, 5], "archive")
        await self.box.editor.delete("inbox", [6])
        self.assertEqual(await self.find("is:unread"), list("edc"))
        self.assertEqual(await self.find("is:starred in:archive"), ["e"])
        await self.box.editor.mark("inbox", [1], unread=True)
        await self.deliver(message("g"))
        self.assertEqual(await self.find("is:unread"), list("gedca"))
        self.world.clock.advance(40 * 86400)
        await self.box.editor.mark("inbox", [3], unread=False)
        self.world.clock.advance(40 * 86400)
        await clean_up(self.box)  # deletes the old changes
        self.assertEqual(await self.find("is:unread"), list("geda"))

    async def test_invalid_values(self) -> None:
        for query in ("before:lunch", "after:2025-13", "is:large", "has:fun"):
            self.assertRaises(BadQuery, parse_query, query)
        await self.assertFailure(
            Deferred.fromCoroutine(self.search.search(parse_query("in:nowhere"))), BadQuery
        )

    async def test_languages_without_spaces(self) -> None:
        await self.deliver(message("one", "明日の会議について"))
        self.assertEqual(await self.find("会議"), ["one"])
        self.assertEqual(await self.find("会社"), [])

    async def test_results_are_newest_first_on_all_pages(self) -> None:
        """Results are sorted by date, even if the messages were added in another order."""
        for n in range(60):
            await self.deliver(message(str(n)), date=float(1000 + n * 7 % 60))
            if n % 10 == 0:
                await self.index.add_new(100)
        expected = [str(n) for n in sorted(range(60), key=lambda n: -(n * 7 % 60))]
        self.assertEqual(await self.find("anna"), expected)

    # -- changes of the mailbox ------------------------------------------------------------------

    async def test_new_messages_are_found_immediately(self) -> None:
        await self.deliver(message("one"))
        self.assertEqual(await self.find("anna"), ["one"])
        await self.deliver(message("two"))
        self.assertEqual(await self.find("anna"), ["two", "one"])

    async def test_moved_message_is_not_read_again(self) -> None:
        await self.deliver(message("one"))
        await self.index.update()
        await self.box.editor.move("inbox", [1], "archive")
        self.world.table.is_row_unavailable = lambda row: row.startswith(b"message/")
        await self.index.update()
        self.assertEqual(await self.find("anna in:archive"), ["one"])

    async def test_copied_message_is_found_once(self) -> None:
        await self.deliver(message("one"))
        await self.box.editor.copy("inbox", [1], "archive")
        self.assertEqual(await self.find("anna"), ["one"])

    async def test_deleted_messages_are_removed(self) -> None:
        """Deleted messages are never found. Once there are many, their words leave the index."""
        await self.deliver_many(150)
        await self.index.update()
        await self.box.editor.delete("inbox", range(1, 150))
        self.assertEqual(await self.find("number"), ["number 149"])
        size = self.index_size()
        await self.index.update()
        self.assertEqual(await self.find("number"), ["number 149"])
        self.assertLess(self.index_size(), size / 3)

    def index_size(self) -> int:
        return sum(len(value) for _, value in self.world.table.rows()[INDEX].values())

    def let_searches_add(self, count: int) -> None:
        self.patch(index, "_NEW_PER_STEP", count)
        self.patch(index, "_STEPS_PER_SEARCH", 1)

    async def test_many_new_messages_are_found_or_reported_as_missing(self) -> None:
        await self.deliver(message("first"))
        await self.index.update()
        await self.deliver_many(60)
        self.assertEqual(await self.find("59"), ["number 59"])
        self.let_searches_add(5)
        await self.deliver_many(8)
        results = [await self.search.search(parse_query("anna"), limit=100) for _ in range(2)]
        self.assertEqual(
            [(len(each.messages), each.is_complete) for each in results], [(66, False), (69, True)]
        )

    async def test_old_messages_are_added_in_the_background(self) -> None:
        """While the index is incomplete, a search finds the newest messages and reports the gap."""
        self.let_searches_add(50)
        await self.deliver_many(60)
        result = await self.search.search(parse_query("anna"), limit=100)
        self.assertEqual((len(result.messages), result.is_complete), (50, False))
        self.assertEqual(result.messages[0].entry.subject, "number 59")
        await self.index.update()
        result = await self.search.search(parse_query("anna"), limit=100)
        self.assertEqual((len(result.messages), result.is_complete), (60, True))

    async def test_restored_mailbox(self) -> None:
        """After a restore, UIDs that are in the index may belong to other messages."""
        await self.deliver(message("old"))
        await self.index.update()
        row = {c: v for c, (_, v) in self.world.table.rows()[b"mail/bob"].items()}
        await self.deliver(message("lost"))
        await self.index.update()
        cells = self.world.table.rows()[b"mail/bob"]
        for column in list(cells):
            await self.world.table.delete(b"mail/bob", column)
        for column, value in row.items():
            await self.world.table.put(b"mail/bob", column, value)
        await self.world.mail.repair_restored(b"mail/bob")
        await self.deliver(message("new"))
        await self.index.update()
        self.assertEqual(await self.find("anna"), ["new", "old"])

    async def test_index_with_another_format_is_built_again(self) -> None:
        await self.deliver(message("one"))
        await self.index.update()
        self.patch(index, "_FORMAT", index._FORMAT + 1)
        self.assertEqual((await self.index.read_state())[1].segments, [])
        self.assertEqual(await self.find("anna"), ["one"])

    async def test_places_of_messages_near_and_far_from_each_other(self) -> None:
        self.patch(places, "SINGLE_LOOKUPS", 5)
        await self.deliver_many(40)
        await self.box.editor.copy("inbox", range(1, 41, 3), "archive")
        expected: dict[str, list[tuple[str, int]]] = {}
        for folder_id in ("archive", "inbox"):
            async for uid, entry in self.box.entries(folder_id):
                expected.setdefault(entry.id, []).append((folder_id, uid))
        ids = sorted(expected)
        for wanted in (ids, ids[::6], ids[:7] + ids[-1:], ids[:2], []):
            found = await places.find_places(self.box, {*wanted, "0", "z"})
            self.assertEqual(found, {each: expected[each] for each in wanted})

    # -- segments --------------------------------------------------------------------------------

    def use_small_cells(self) -> None:
        """Divide segments into many cells, which are written one by one, as those of large mailboxes."""
        self.patch(segments, "_BLOCK_BYTES", 60)
        self.patch(segments, "_CELLS_PER_WRITE", 1)
        self.patch(segments, "DOCUMENTS_PER_CELL", 4)
        self.patch(merging, "_BLOCKS_PER_MERGE", 2)

    async def test_segments_are_merged(self) -> None:
        self.use_small_cells()
        for n in range(40):
            await self.deliver(message(f"number {n}", f"word{n % 3}"))
            await self.index.update()
        ids = {col.split(b"/")[1] for col in self.world.table.columns(INDEX) if b"segment/" in col}
        self.assertLessEqual(len(ids), 8)
        self.assertEqual(len(await self.find("number")), 40)
        expected = [f"number {n}" for n in reversed(range(40)) if n % 3 == 1]
        self.assertEqual(await self.find("word1"), expected)

    async def test_messages_with_many_words_are_divided_among_segments(self) -> None:
        self.use_small_cells()
        self.patch(index, "_MAX_NEW_TERMS", 10)
        await self.deliver_many(40)
        await self.index.add_new(100)
        self.assertEqual(len((await self.index.read_state())[1].segments), 3)
        self.assertEqual(await self.find("anna"), [f"number {n}" for n in reversed(range(40))])

    async def test_rebuild(self) -> None:
        await self.deliver_many(30)
        await self.index.update()
        self.assertEqual(await self.index.rebuild(), 30)
        self.assertEqual(len(await self.find("anna")), 30)

    async def deliver_to_segments(self) -> None:
        """Deliver messages, and index them in so many segments that the next update merges some."""
        for _ in range(8):
            await self.deliver_many(1)
            await self.index.add_new(10)
        await self.deliver_many(1)

    async def test_concurrent_indexers(self) -> None:
        """Each message is found once, however the steps of the indexers interleave."""
        self.use_small_cells()
        for steps in range(0, 40, 5):
            await self.deliver_to_segments()
            one, two = self.world.table.interleave(
                INDEX, self.index.update, steps, self.new_index().update
            )
            await one
            await two
            self.assertEqual(len(await self.find("number")), self.count, steps)

    async def test_search_during_a_merge(self) -> None:
        """A search finds everything although another server deletes the segments that it reads."""
        for steps in range(1, 30, 4):
            await self.deliver_to_segments()
            one, two = self.world.table.interleave(
                INDEX, lambda: self.find("number"), steps, self.new_index().update
            )
            self.assertEqual(len(await one), self.count, steps)
            await two

    async def test_interrupted_indexer(self) -> None:
        """After an interruption at any step, the next indexer continues and leaves no unused cells."""
        self.use_small_cells()
        for left in range(0, 30, 3):
            await self.deliver_to_segments()
            self.world.table.mutations_left = left
            self.world.table.loses_responses = left % 2 == 0
            with contextlib.suppress(Unavailable):
                await self.index.update()
            self.world.table.mutations_left = None
            self.assertEqual(len(await self.find("number")), self.count)
        self.world.clock.advance(7200)
        await self.index.update()
        state = self.world.table.rows()[INDEX][b"2-state"][1]
        for column in self.world.table.columns(INDEX):
            self.assertIn(column.split(b"/")[1] if b"segment/" in column else b"", state)

    async def test_segment_that_the_cleanup_has_deleted(self) -> None:
        """A slow indexer cannot publish a segment that the cleanup has deleted."""
        self.use_small_cells()
        writer = segments.SegmentWriter(Row(self.world.table, INDEX))
        await writer.add(segments.encode_documents("00000000", [(n, str(n)) for n in range(12)]))
        await self.index.update()
        await self.assertFailure(Deferred.fromCoroutine(writer.publish()), Conflict)


class LargeMailboxTests(MailSearchTests):
    """The same searches if too many messages have the right folder and flags to read all of them."""

    def setUp(self) -> None:
        super().setUp()
        self.patch(searcher, "_FEW", -1)
        self.patch(searcher, "isqrt", lambda _: -1)
