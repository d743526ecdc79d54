"""Commands for many messages give way after a number of them that does not depend on the folder."""

import gc

from twisted.internet import reactor, tcp
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.imap.syntax import paced_sequence_set, ranges_of
from penncloud.imap.threads import ThreadFields, format_threads
from penncloud.platform.scheduling.long_work import CHUNK_ITEMS
from penncloud.services.mail.mailbox import mailbox as mailbox_module
from tests.harness.environment import environment
from tests.harness.slices import Slices
from tests.imap.world import HELLO, ImapWorld, SessionTestCase
from tests.services.mail.world import MailWorld
from tests.web.frontend import environment_for

BATCH = 20


class GivingWayTests(SessionTestCase):
    """An item is a message that is read from the store, or something that is written to the client."""

    async def setUp(self):
        def write(transport, data):
            self.slices.count()
            original_write(transport, data)

        def count_messages(_, page):
            self.slices.count(sum(each.col.startswith(b"message/") for each in page.cells))

        self.slices = Slices(environment_for(reactor))
        mail = MailWorld(reactor, environment=self.slices.environment)
        mail.table.after(("scan", "get_many"), count_messages)
        original_write = tcp.Server.write
        self.patch(tcp.Server, "write", write)
        self.patch(mailbox_module, "_MESSAGES_PER_READ", BATCH)
        self.world = await ImapWorld.start(reactor, mail=mail)

    async def select(self, name, size):
        await self.world.deliver(HELLO, name)
        mailbox = self.world.mailbox(name)
        while (count := (await mailbox.folder("inbox")).messages) < size:
            await mailbox.editor.copy("inbox", range(1, min(count, size - count) + 1), "inbox")
        client = await self.world.client(name)
        await client.command("SELECT INBOX")
        return client

    async def longest(self, client, command):
        self.slices.reset()
        *_, status = await client.command(command)
        self.assertTrue(status.startswith("OK"), (command, status))
        return self.slices.longest

    async def test_long_commands(self):
        for name, size in (("alice", 160), ("bob", 320)):
            client, other = await self.select(name, size), await self.select(name, size)
            for session, command, bound in (
                (client, "FETCH 1:* FLAGS", 3 * BATCH),
                (client, "FETCH 1:* RFC822.SIZE", 3 * BATCH),
                (client, "STORE 1:* +FLAGS (\\Deleted)", 110),
                (other, "NOOP", 3 * BATCH),
                (client, "COPY 1:* Archive", 3 * BATCH),
                (client, "MOVE 1:100 Trash", 3 * BATCH),
                (client, "EXPUNGE", 3 * BATCH),
            ):
                self.assertLessEqual(await self.longest(session, command), bound, (size, command))

    async def test_many_commands_at_once(self):
        client = await self.world.client()
        for size in (100, 400):
            self.slices.reset()
            client.transport.write(b"a NOOP\r\n" * size)
            for _ in range(size):
                self.assertEqual(await client.line(), "a OK Done")
            self.assertLessEqual(self.slices.longest, 2 * BATCH)

    async def test_short_commands_do_not_wait(self):
        client = await self.select("bob", 5)
        for command in ("SELECT INBOX", "FETCH 1:* FLAGS", "STORE 1:* FLAGS (\\Seen)", "NOOP") * 5:
            await self.longest(client, command)
            self.assertEqual(self.slices.pauses, 0, command)

    async def test_a_long_sequence_set_has_the_shortest_form(self):
        for numbers in ([], range(1, 3 * CHUNK_ITEMS), [n for n in range(2000) if n % 7]):
            text = await paced_sequence_set(environment(Clock()), numbers)
            ranges = (f"{low}:{high}" for low, high in ranges_of(numbers))
            self.assertEqual(text, ",".join(ranges))


class ThreadTests(SynchronousTestCase):
    def test_threading_messages_causes_no_collections_and_leaves_no_cycles(self):
        messages = {
            n: ThreadFields(str(n), (str(n // 2),), str(n), False, n) for n in range(1, 3000)
        }
        for _ in range(5):  # Finalizers in the garbage of earlier tests can release more.
            gc.collect()
        collections = gc.get_stats()[0]["collections"]
        format_threads(messages)
        self.assertLessEqual(gc.get_stats()[0]["collections"], collections + 1)
        self.assertTrue(gc.isenabled())
        self.assertLess(gc.collect(), 100)
