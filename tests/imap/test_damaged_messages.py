"""FETCH and SEARCH skip damaged messages, and the connection stays usable."""

from penncloud.services.base.blobs import chunk_cells
from penncloud.services.mail.storage.bodies import BODY_ROWS, RAW
from tests.imap.world import HELLO, SessionTestCase

LINE = b"x" * 998 + b"\r\n"


class DamagedMessageTests(SessionTestCase):
    async def client_of_damaged_inbox(self):
        """The messages 1, 3 and 5 of six are damaged."""
        mail = self.world.mail
        for lines in (0, 0, 100, 100, 1500, 1500):
            await self.world.deliver(HELLO + LINE * lines)
        for uid in (1, 3, 5):
            body_id = (await self.world.mailbox().get("inbox", uid)).entry.id
            blob = (await mail.bodies.find(body_id)).blob
            cell = list(chunk_cells(blob))[-1][:2] if blob else (BODY_ROWS.row(body_id), RAW.name)
            mail.table.damage(*cell)
        client = await self.world.client()
        await client.command("SELECT INBOX")
        return client

    async def test_the_other_messages_are_searched(self):
        client = await self.client_of_damaged_inbox()
        for command, expected in (
            ("SEARCH BODY xxxx", "* SEARCH 4 6"),
            ("SEARCH HEADER X-None a", "* SEARCH"),
            ("SORT (SIZE) utf-8 TEXT xxxx", "* SORT 4 6"),
        ):
            lines = await client.command(command)
            self.assertEqual((lines[0], lines[-1][:2]), (expected, "OK"))

    async def test_the_other_messages_are_sent(self):
        client = await self.client_of_damaged_inbox()
        lines = await client.command("FETCH 1:* BODY.PEEK[]")
        self.assertEqual([each.split()[1] for each in lines if " FETCH " in each], ["2", "4", "6"])
        self.assertEqual(lines.count(LINE.decode().strip()), 1600)
        self.assertRegex(lines[-1], r"^NO \[CORRUPTION\] .* UID 1,3,5$")
        self.assertRegex((await client.command("MOVE 1:* Trash"))[-1], "^OK")
