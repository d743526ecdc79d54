"""The lists of webmail read as much in a large mailbox as in a small one."""

from twisted.internet import reactor
from twisted.trial.unittest import TestCase

from penncloud.services.base.text_index import segments
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.cells import FLAGGED, SEEN
from penncloud.services.mail.message.summary import summarize
from tests.harness.costs import count_reads
from tests.web.frontend import start_frontend

SIZES = {"ann": 110, "bob": 220}


class MailCostTests(TestCase):
    def setUp(self):
        self.frontend = start_frontend(reactor)
        self.addCleanup(self.frontend.stop)
        self.mail = self.frontend.context.cloud.mail
        self.reads = count_reads(self.frontend.table, b"mail", b"message/")

    async def fill(self, name, size):
        """The last message is unread, the first one starred, and the second one archived."""
        box = self.mail.mailbox(name)
        for number in range(size):
            raw = f"From: anna@example.org\r\nSubject: n{number}n\r\n\r\ntext".encode()
            writer = await self.mail.bodies.open()
            await writer.write(raw)
            await writer.finish([f"inbox/{name}"])
            flags = frozenset({0: {SEEN, FLAGGED}, size - 1: ()}.get(number, {SEEN}))
            summary = summarize(raw, len(raw))
            entry = NewEntry(str(number), writer.message_id, summary, flags=flags, date=number)
            await box.additions.add("inbox", entry)
        await box.editor.move("inbox", [2], "archive")
        await self.mail.index(box).update()
        await self.mail.conversations(box).page(await box.folders(), "inbox")
        return box

    async def test_reads_do_not_grow_with_the_mailbox(self):
        pages = {
            "/": "n{newest}n",
            "/mail": "n{newest}n",
            "/mail?before={position}": "n50n",
            "/mail/new?after=0": "last_uid",
            "/mail/inbox/1": "n0n",
            "/mail/recipients?q=an": "ann@",
            "/mail/search?q=is:unread": "n{newest}n",
            "/mail/search?q=is:starred": "n0n",
            "/mail/search?q=in:archive": "n1n",
        }
        self.patch(segments, "DOCUMENTS_PER_CELL", 10)
        costs = {path: [] for path in pages}
        for name, size in SIZES.items():
            browser = self.frontend.browser()
            await browser.sign_up(name)
            box = await self.fill(name, size)
            values = {"newest": size - 1, "position": (await box.get("inbox", 60)).position}
            for path, expected in pages.items():
                self.reads.clear()
                answer = await browser.get(path.format(**values))
                self.assertIn(expected.format(**values), answer.text, path)
                costs[path].append(dict(self.reads))
        self.assertEqual({path: each for path, each in costs.items() if each[0] != each[1]}, {})
