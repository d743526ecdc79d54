from __future__ import annotations

from twisted.internet.task import Clock
from twisted.trial.unittest import TestCase

from penncloud.services.chat.rooms import MAX_CHARACTERS, BadMessage, Chat, is_cursor
from tests.harness.memory_table import MemoryTable
from tests.web.frontend import environment_for


class ChatTests(TestCase):
    def setUp(self) -> None:
        self.wall_s = 1000.0
        self.table = MemoryTable()
        self.chat = Chat(self.table, environment_for(Clock(), lambda: self.wall_s))

    async def post(self, text: str, author: str = "anna", client_id: str = "") -> str:
        message = await self.chat.post(author, text, client_id or f"id-{text}-{'x' * 8}"[:60])
        return message.cursor

    async def texts(self) -> list[str]:
        return [message.text for message in (await self.chat.latest()).messages]

    async def test_messages_are_in_commit_order(self) -> None:
        cursors = [await self.post(f"{number}") for number in range(12)]
        self.assertEqual(await self.texts(), [f"{number}" for number in range(12)])
        self.assertEqual(cursors, sorted(cursors))
        self.assertTrue(all(map(is_cursor, cursors)))

    async def test_server_sets_author_and_time(self) -> None:
        message = await self.chat.post("anna", "hello", "12345678")
        self.assertEqual((message.author, message.sent), ("anna", 1000.0))

    async def test_repeated_post_returns_the_first_message(self) -> None:
        first = await self.chat.post("anna", "hello", "12345678")
        self.wall_s += 5.0
        again = await self.chat.post("anna", "hello", "12345678")
        self.assertEqual(first, again)
        self.assertEqual(await self.texts(), ["hello"])

    async def test_authors_can_use_the_same_id(self) -> None:
        await self.chat.post("anna", "one", "12345678")
        await self.chat.post("berta", "two", "12345678")
        self.assertEqual(await self.texts(), ["one", "two"])

    async def test_paging_backwards_returns_each_message_once(self) -> None:
        for number in range(25):
            await self.post(f"{number}")
        pages: list[str] = []
        before = ""
        while True:
            page = await self.chat.latest(before, limit=7)
            pages[:0] = [message.text for message in page.messages]
            if not page.more:
                break
            before = page.messages[0].cursor
        self.assertEqual(pages, [f"{number}" for number in range(25)])

    async def test_following_returns_the_messages_after_a_cursor(self) -> None:
        cursors = [await self.post(f"{number}") for number in range(6)]
        page = await self.chat.following(cursors[2], limit=2)
        self.assertEqual([m.text for m in page.messages], ["3", "4"])
        self.assertTrue(page.more)
        page = await self.chat.following(page.messages[-1].cursor)
        self.assertEqual([m.text for m in page.messages], ["5"])
        self.assertFalse(page.more)

    async def test_invalid_texts_and_ids_are_refused(self) -> None:
        for text in ("", "   \n ", "x" * (MAX_CHARACTERS + 1), "\x00\x01"):
            with self.assertRaises(BadMessage):
                await self.chat.post("anna", text, "12345678")
        for client_id in ("", "short", "x" * 65, "with/slash", "12345678\n"):
            with self.assertRaises(BadMessage):
                await self.chat.post("anna", "hello", client_id)
        self.assertEqual(await self.texts(), [])

    async def test_control_characters_are_removed(self) -> None:
        await self.chat.post("anna", "a\u202eb\x07c\r\nd\te", "12345678")
        self.assertEqual(await self.texts(), ["abc\nd\te"])

    async def test_rooms_are_separate(self) -> None:
        other = Chat(self.table, environment_for(Clock()), "other")
        await other.post("anna", "elsewhere", "12345678")
        self.assertEqual(await self.texts(), [])
