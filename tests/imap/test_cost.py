"""Commands with which programs stay in sync read as much in a large folder as in a small one."""

import random
import re
from collections import Counter
from datetime import UTC, datetime

from penncloud.imap import search, search_scope, selected
from penncloud.services.mail import listings
from penncloud.services.mail.listings import Listings
from penncloud.services.mail.mailbox_cells import SEEN
from penncloud.services.mail.mailbox_cleanup import clean_up
from tests.harness.memory_table import MemoryTable
from tests.imap.world import SessionTestCase

DAY_S = 86_400
SIZES = {"alice": 70, "bob": 210}


def numbered(number):
    return (
        f"Message-ID: <m{number}.x@example.org>\r\nX-Ticket: t{number}z\r\n"
        f"Subject: about s{number} today\r\n\r\ntext\r\n"
    ).encode()


class CostCase(SessionTestCase):
    async def send(self, client, command):
        *lines, status = await client.command(command)
        self.assertTrue(status.startswith("OK"), (command, status))
        return lines

    async def index(self, name="bob"):
        await self.world.mail.mail.index(self.world.mailbox(name)).update()

    def day(self, days_ago=0):
        now_s = self.world.mail.environment.now()
        return f"{datetime.fromtimestamp(now_s - days_ago * DAY_S, UTC):%d-%b-%Y}"

    def count_reads(self):
        """Return a counter of the requests and cells that are read, except for the checks of logins."""
        reads = Counter()

        def counting(method, cells_of):
            async def read(table, row, *args, **kwargs):
                result = await method(table, row, *args, **kwargs)
                if row.startswith((b"mail", b"message/", b"blob/")):
                    reads.update(requests=1, cells=cells_of(result))
                return result

            return read

        self.patch(MemoryTable, "get", counting(MemoryTable.get, bool))
        many = counting(MemoryTable._read_cells, lambda page: len(page.cells))
        self.patch(MemoryTable, "_read_cells", many)
        self.patch(MemoryTable, "scan", counting(MemoryTable.scan, lambda page: len(page.cells)))
        return reads


class CountTests(CostCase):
    async def prepare(self, name, size):
        """Return a client that has seen an inbox before some changes, and the values for its commands."""
        box = self.world.mailbox(name)
        for number in range(1, size + 1):
            await self.world.deliver(numbered(number), name)
        await box.mark("inbox", range(1, size + 1), unread=False)
        await self.index(name)
        client = await self.world.client(name)
        for command in ("ENABLE QRESYNC", "SELECT INBOX", "UNSELECT"):
            await self.send(client, command)
        before = await box.folder("inbox")
        self.world.mail.offset_s += 5 * DAY_S
        await box.change_flags("inbox", [3], lambda _: frozenset({"\\Flagged"}))
        await box.delete("inbox", [5])
        await self.world.deliver(numbered(0), name)
        return client, {
            "validity": before.folder.created,
            "old": before.modseq,
            "next": before.modseq + 1,
            "now": (await box.folder("inbox")).modseq,
            "new": size + 1,
            "day": self.day(1),
        }

    async def test_reads_do_not_grow_with_the_folder(self):
        commands = {
            "STATUS INBOX (MESSAGES UNSEEN RECENT UIDNEXT HIGHESTMODSEQ)": "UNSEEN 2 RECENT 1 ",
            'LIST "" * RETURN (STATUS (MESSAGES UNSEEN))': "UNSEEN 2",
            "SELECT INBOX (QRESYNC ({validity} {old}))": r"\(EARLIER\) 5\n.*UID 3 .*\n.*UID {new} ",
            "SELECT INBOX (QRESYNC ({validity} {now}))": "Highest$",
            "SELECT INBOX": r"\[UNSEEN 3\]",
            "STATUS INBOX (DELETED)": "DELETED 0",
            "NOOP": "^$",
            "UID FETCH {new}:* FLAGS": "^.*UID {new} .*$",
            "UID FETCH 1:* FLAGS (CHANGEDSINCE {now} VANISHED)": "^$",
            "UID FETCH 1:* FLAGS (CHANGEDSINCE {old} VANISHED)": r"\) 5\n.*UID 3 .*\n.*UID {new} ",
            "UID SEARCH UID {new}:*": "SEARCH {new}$",
            "UID SEARCH 1:* UNSEEN UNDELETED": "SEARCH 3 {new}$",
            "UID SEARCH OR FLAGGED NOT SEEN": "SEARCH 3 {new}$",
            "UID SEARCH DELETED": "SEARCH$",
            "UID SEARCH MODSEQ {next}": "SEARCH 3 {new} ",
            "UID SEARCH SINCE {day}": "SEARCH {new}$",
            "UID SEARCH HEADER Message-ID <m7.x@example.org>": "SEARCH 7$",
            "UID SEARCH HEADER Message-ID <m0.x@example.org>": "SEARCH {new}$",  # not indexed
            'UID SEARCH HEADER X-Missing ""': "SEARCH$",
            "APPEND INBOX (fresh) {{1+}}\r\nx": "EXISTS",
            "EXPUNGE": "^$",
            "CLOSE": "^$",
        }
        reads, costs = self.count_reads(), {command: [] for command in commands}
        for name, size in SIZES.items():
            client, values = await self.prepare(name, size)
            for command, expected in commands.items():
                reads.clear()
                lines = await self.send(client, command.format(**values))
                self.assertRegex("\n".join(lines), expected.format(**values), command)
                costs[command].append((reads["requests"], reads["cells"]))
        self.assertEqual({key: each for key, each in costs.items() if each[0] != each[1]}, {})

    async def test_search_in_any_field_reads_only_messages_with_the_text(self):
        reads, requests = self.count_reads(), []
        for name, size in SIZES.items():
            client, _ = await self.prepare(name, size)
            await self.send(client, "SELECT INBOX")
            reads.clear()
            self.assertEqual(
                await self.send(client, "UID SEARCH HEADER X-Ticket t7z"), ["* SEARCH 7"]
            )
            requests.append(reads["requests"])
        self.assertLessEqual(requests[1], requests[0] + 1)  # Entries are read in batches.

    async def test_listings_are_kept_up_to_a_number_of_bytes(self):
        self.patch(listings, "MAX_KEPT_BYTES", 1500)
        for name in SIZES:
            for number in range(20):
                await self.world.deliver(numbered(number), name)
        reads, kept, was_read = self.count_reads(), Listings(), []
        for name in ("alice", "alice", "bob", "bob", "alice"):
            box = self.world.mailbox(name)
            status = await box.folder("inbox")
            reads.clear()
            self.assertEqual(len((await kept.read(box, status)).uids), 20)
            was_read.append(reads["cells"] >= 20)
        self.assertEqual(was_read, [True, False, True, False, True])


class EquivalenceTests(CostCase):
    """With the log, listings and the index, the answers are the same as by reading all messages."""

    FLAGS = (SEEN, "\\Deleted", "\\Flagged", "$Work", "$work")
    PARTS = ("a", "ab", "Ab1", "x" * 70, "é", "日本", ".", "@", "-", "+", "=", " ", "<", ">")

    async def setUp(self):
        await super().setUp()
        self.box, self.values, self.modseqs = self.world.mailbox(), [], [0]
        self.patch(search_scope, "_LOOKUP_COST", 0)
        self.read = Listings.read

    def use_shortcuts(self, is_on):
        self.patch(selected, "_FEW", 0 if is_on else 10**6)
        self.patch(search, "_MAX_WITHOUT_INDEX", 0 if is_on else 10**6)
        self.patch(
            Listings, "read", self.read if is_on else lambda _, *args: self.read(Listings(), *args)
        )

    async def deliver(self, chance):
        def text():
            return "".join(chance.choices(self.PARTS, k=chance.randint(1, 4)))

        name = chance.choice(("Message-ID", "Subject", "X-Ticket", "X-Seal", "To"))
        value = f"{text()}<{text()}{chance.randrange(30)}@{text()}>{text()}"
        self.values.append((name, value))
        await self.world.deliver(f"{name}: {value}\r\n\r\n{text()}\r\n".encode())

    async def change(self, chance):
        folder, other = chance.choice((("inbox", "archive"),) * 3 + (("archive", "inbox"),))
        existing = [each.uid async for each in self.box.flags(folder)]
        uids = chance.sample(existing, min(len(existing), chance.randint(1, 3)))
        flags = frozenset(chance.sample(self.FLAGS, chance.randint(0, 2)))
        match chance.randrange(12):
            case 0 | 1 | 2:
                await self.deliver(chance)
            case 3 | 4 | 5 | 6:
                await self.box.change_flags(folder, uids, lambda _: flags)
            case 7:
                await self.box.delete(folder, uids)
            case 8:
                await self.box.move(folder, uids, other)
            case 9:
                await self.box.copy(folder, uids, chance.choice((folder, other)))
            case 10:
                await self.index()
            case 11:
                self.world.mail.offset_s += chance.choice((1, 1, 31)) * DAY_S
                await clean_up(self.box)
        self.modseqs.append((await self.box.folder(folder)).modseq)

    def modseq(self, chance):
        return chance.choice(self.modseqs[-chance.choice((3, 10, 1000)) :]) + chance.randrange(2)

    def numbers(self, chance):
        low = chance.randint(1, 60)
        return chance.choice(("1:*", "*", f"{low}:*", f"{low}:{low + 9},2"))

    def field_key(self, chance):
        name, value = chance.choice(self.values)
        text = value[chance.randrange(4) : len(value) - chance.randrange(4)]
        text = chance.choice((text, text, text.upper(), ""))
        return f"HEADER {name} {{{len(text.encode())}+}}\r\n{text}"

    def key(self, chance):
        match chance.randrange(12):
            case 0:
                return chance.choice(("OR {} {}", "({} {})")).format(
                    self.key(chance), self.key(chance)
                )
            case 1:
                return f"NOT {self.key(chance)}"
            case 2:
                return chance.choice(("", "UID ")) + self.numbers(chance)
            case 3:
                return f"MODSEQ {self.modseq(chance)}"
            case 4:
                day = self.day(chance.choice((0, 1, 2, 32)))
                return f"{chance.choice(('SINCE', 'ON', 'BEFORE'))} {day}"
            case 5 | 6:
                return chance.choice(("UNSEEN", "SEEN", "DELETED", "NEW", "KEYWORD $WORK"))
        return self.field_key(chance)

    async def test_random_changes_and_commands(self):
        chance = random.Random(28)
        for _ in range(40):
            await self.deliver(chance)
        await self.box.mark("inbox", range(1, 39), unread=False)
        await self.index()
        fast, slow = await self.world.client(), await self.world.client()
        validity = (await self.box.folder("inbox")).folder.created

        async def compare(command):
            self.use_shortcuts(False)
            expected = await self.send(slow, command)
            self.use_shortcuts(True)
            self.assertEqual(await self.send(fast, command), expected, command)
            return "\n".join(expected)

        await compare("ENABLE QRESYNC")
        for _ in range(40):
            state = f"{validity} {self.modseq(chance)} {self.numbers(chance).replace('*', '99')}"
            self.check_description(
                await compare(f"EXAMINE INBOX (QRESYNC ({state}))"),
                [each.flags async for each in self.box.flags("inbox")],
            )
            # The clients learn of these changes only after some of the next commands.
            for _ in range(chance.randint(0, 5)):
                await self.change(chance)
            await compare(f"SEARCH {self.key(chance)}")
            await compare(
                f"FETCH {self.numbers(chance)} FLAGS (CHANGEDSINCE {self.modseq(chance)})"
            )
            await compare("STATUS INBOX (DELETED RECENT)")
            await compare(f"UID FETCH 1:* FLAGS (CHANGEDSINCE {self.modseq(chance)} VANISHED)")
            for _ in range(4):
                await compare(f"UID SEARCH {self.key(chance)}")

    def check_description(self, answer, flags):
        self.assertIn(f"* {len(flags)} EXISTS", answer)
        unread = [str(number) for number, each in enumerate(flags, 1) if SEEN not in each]
        self.assertEqual(re.findall(r"\[UNSEEN (\d+)", answer), unread[:1])
        keywords = {flag for each in flags for flag in each if flag.startswith("$")}
        self.assertEqual(set(re.findall(r"\$\w+", re.search(r"\* FLAGS .*", answer)[0])), keywords)

    async def test_expunge_deletes_what_is_marked_now(self):
        self.use_shortcuts(True)
        for number in range(5):
            await self.world.deliver(numbered(number))
        await self.box.change_flags("inbox", [1, 2], frozenset({"\\Deleted"}).union)
        client = await self.world.client()
        await self.send(client, "SELECT INBOX")
        await self.box.change_flags(
            "inbox", [2, 3, 5], frozenset({"\\Deleted"}).symmetric_difference
        )
        await self.send(client, "UID EXPUNGE 1:4")
        self.assertEqual([each.uid async for each in self.box.flags("inbox")], [2, 4, 5])

    async def test_folder_is_read_again_if_its_changes_have_expired(self):
        for number in range(3):
            await self.world.deliver(numbered(number))
        client = await self.world.client()
        await self.send(client, "SELECT INBOX")
        await self.box.delete("inbox", [1])
        self.world.mail.offset_s += 31 * DAY_S
        await clean_up(self.box)
        self.assertIn("* 2 EXISTS", await self.send(client, "SELECT INBOX"))

    async def test_fields_that_only_the_entry_has_are_found(self):
        self.use_shortcuts(True)
        for number in range(8):
            await self.world.deliver(b"a: b\r\n" * 2000 * (number == 1) + numbered(number))
        await self.index()
        client = await self.world.client()
        await self.send(client, "SELECT INBOX")
        answer = await self.send(client, "SEARCH HEADER Message-ID <m1.x@example.org>")
        self.assertEqual(answer, ["* SEARCH 2"])
