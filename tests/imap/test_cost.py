"""Commands with which programs stay in sync read as much in a large folder as in a small one."""

import random
import re
from datetime import UTC, datetime

from twisted.internet import reactor

from penncloud.imap import search, search_scope, selected
from penncloud.services.base.text_index import segments
from penncloud.services.mail.mailbox import listings, uid_arrays
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.cells import SEEN, message_size
from penncloud.services.mail.mailbox.listings import Listings
from penncloud.services.mail.maintenance.cleanup import clean_up
from penncloud.services.mail.message.summary import summarize
from penncloud.services.mail.search import uid_maps
from penncloud.services.mail.search.query import parse_query
from penncloud.store.table import scan_all
from tests.harness.costs import count_reads
from tests.imap.world import ImapWorld, SessionTestCase

DAY_S = 86_400
SIZES = {"alice": 70, "bob": 210}


def numbered(number):
    return (
        f"Message-ID: <m{number}.x@example.org>\r\nX-Ticket: t{number}z\r\n"
        f"From: <u{number}u@example.org>\r\nSubject: about s{number}s today\r\n\r\ntext w{number}w\r\n"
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

    def use_maps_and_filters(self):
        """Treat small folders like large ones."""
        self.patch(search_scope, "_LOOKUP_COST", 0)
        self.patch(uid_maps, "_MIN_DOCUMENTS", 3)
        self.patch(uid_maps, "_MIN_NEW", 2)
        self.patch(uid_maps, "_BATCH", 25)
        self.patch(segments, "_MIN_FILTERED_DOCUMENTS", 10)

    def count_reads(self):
        """Return a counter of the requests and cells that are read, except for the checks of logins."""
        return count_reads(self.world.mail.table, b"mail", b"message/", b"blob/")


class CountTests(CostCase):
    async def prepare(self, name, size):
        """Return a client that has seen an inbox before some changes, and the values for its commands."""
        box = self.world.mailbox(name)
        for number in range(1, size + 1):
            await self.world.deliver(numbered(number), name)
        await box.editor.mark("inbox", range(1, size + 1), unread=False)
        await self.index(name)
        client = await self.world.client(name)
        for command in ("ENABLE QRESYNC", "SELECT INBOX", "UNSELECT"):
            await self.send(client, command)
        before = await box.folder("inbox")
        self.world.mail.offset_s += 5 * DAY_S
        await box.editor.change_flags("inbox", [3], lambda _: frozenset({"\\Flagged"}))
        await box.editor.delete("inbox", [5])
        await self.world.deliver(numbered(0), name)
        return client, {
            "validity": before.folder.created,
            "old": before.modseq,
            "next": before.modseq + 1,
            "now": (await box.folder("inbox")).modseq,
            "new": size + 1,
            "day": self.day(1),
            "last": size,
            "size": sum([message_size(entry) async for _, entry in box.entries("inbox")]),
        }

    async def test_reads_do_not_grow_with_the_folder(self):
        commands = {
            "STATUS INBOX (SIZE)": "SIZE {size}",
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
            "UID SEARCH SUBJECT 7tomorrow": "SEARCH$",
            'UID SEARCH SUBJECT "t s7s tod"': "SEARCH 7$",
            "UID SEARCH OR FROM u7u@exam TO u7u@exam": "SEARCH 7$",
            "UID SEARCH BODY w7w": "SEARCH 7$",
            "UID SEARCH TEXT w0w": "SEARCH {new}$",
            "UID SORT (DATE) UTF-8 UNSEEN": "SORT 3 {new}$",
            "SEARCH RETURN (MIN MAX COUNT) UNDELETED": "MIN 1 MAX {last} COUNT {last}$",
            "UID SEARCH RETURN (ALL) SEEN": "ALL 1:2,4,6:{last}$",
            "UID SEARCH ALL": "SEARCH 1 2 3 4 6 .* {new}$",
            "FETCH 1:* (UID)": r"UID 4\)\n.* 5 FETCH \(UID 6",
            "UID STORE 8 +FLAGS (\\Answered)": "Answered",
            "UID MOVE 9 Archive": "VANISHED 9",
            "APPEND INBOX (fresh) {{1+}}\r\nx": "EXISTS",
            "EXPUNGE": "^$",
            "CLOSE": "^$",
        }
        self.patch(search_scope, "_LOOKUP_COST", 10)
        self.patch(segments, "_BLOCK_BYTES", 10**6)  # A further block of words is a further cell.
        reads, costs = self.count_reads(), {command: [] for command in commands}
        for name, size in SIZES.items():
            client, values = await self.prepare(name, size)
            for command, expected in commands.items():
                reads.clear()
                lines = await self.send(client, command.format(**values))
                self.assertRegex("\n".join(lines), expected.format(**values), command)
                costs[command].append((reads["requests"], reads["cells"]))
        self.assertEqual({key: each for key, each in costs.items() if each[0] != each[1]}, {})

    async def test_changes_of_other_folders_take_one_read(self):
        client, _ = await self.prepare("bob", 6)
        editor = self.world.mailbox().editor
        await editor.move("inbox", [1], "archive")
        await self.send(client, "SELECT INBOX")
        for number in range(10):
            await editor.mark("archive", [1], unread=bool(number % 2))
        reads = self.count_reads()
        self.assertEqual(await self.send(client, "NOOP"), [])
        self.assertEqual(reads, {"requests": 1, "cells": 2})

    async def test_own_flags_are_not_read_again_but_later_changes_are(self):
        client, _ = await self.prepare("bob", 6)
        await self.send(client, "SELECT INBOX")
        await self.send(client, "STORE 1 +FLAGS.SILENT (\\Flagged)")
        reads = self.count_reads()
        self.assertEqual(await self.send(client, "NOOP"), [])
        self.assertLessEqual(reads["requests"], 2)
        await self.send(client, "STORE 1 -FLAGS.SILENT (\\Flagged)")
        await self.world.mailbox().editor.mark("inbox", [1], unread=True)
        [line] = await self.send(client, "NOOP")
        self.assertIn("UID 1 FLAGS ()", line)

    async def first_select(self, name):
        """Return the response of a server that has not seen the folder yet, and its reads."""
        server = await self.other_server(listings=Listings(max_bytes=0))
        client, reads = await server.client(name), self.count_reads()
        await self.send(client, "EXAMINE INBOX")
        reads.clear()
        return await self.send(client, "EXAMINE INBOX"), dict(reads)

    async def test_first_select_reads_the_stored_listing(self):
        costs = []
        for name, size in SIZES.items():
            await self.prepare(name, size)
            lines, reads = await self.first_select(name)
            self.assertIn(f"* {size} EXISTS", lines)
            costs.append(reads)
        self.assertEqual(*costs)

    async def test_stored_listing_of_an_unchanged_folder_outlives_the_log(self):
        await self.prepare("bob", 70)
        box = self.world.mailbox()
        await box.editor.move("inbox", [1], "archive")
        for _ in range(2):
            await box.editor.change_flags("archive", [1], frozenset({SEEN}).symmetric_difference)
            await self.world.mail.run_jobs(31 * DAY_S)
        await box.editor.delete("inbox", [2])
        lines, reads = await self.first_select("bob")
        self.assertIn("* 68 EXISTS", lines)
        self.assertLess(reads["cells"], 30)

    async def test_search_in_any_field_reads_only_messages_with_the_text(self):
        self.patch(uid_maps, "_MIN_DOCUMENTS", 10)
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

    async def test_search_with_many_hits_reads_none_of_them(self):
        self.use_maps_and_filters()
        client, _ = await self.prepare("bob", 100)
        await self.world.mailbox().editor.move("inbox", range(1, 102), "archive")
        await self.index()
        await self.send(client, "SELECT Archive")
        reads = self.count_reads()
        for keys in ("BODY ext", "TEXT today", "SUBJECT about BODY text", "FROM u@example.org"):
            reads.clear()
            [line] = await self.send(client, f"SEARCH RETURN (COUNT) {keys}")
            self.assertIn("COUNT 100", line)
            self.assertLess(reads["cells"], 100, keys)

    async def test_listings_are_kept_up_to_a_number_of_bytes(self):
        for name in SIZES:
            for number in range(20):
                await self.world.deliver(numbered(number), name)
        reads, kept, was_read = self.count_reads(), Listings(max_bytes=1500), []
        for name in ("alice", "alice", "bob", "bob", "alice"):
            box = self.world.mailbox(name)
            status = await box.folder("inbox")
            reads.clear()
            self.assertEqual(len((await kept.read(box, status)).uids), 20)
            was_read.append(reads["cells"] >= 20)
        self.assertEqual(was_read, [True, False, True, False, True])


class OptionalListings(Listings):
    """Reads the whole folder each time, unless `is_on`."""

    is_on = True

    async def read(self, mailbox, status):
        if self.is_on:
            return await super().read(mailbox, status)
        return await listings._add_new(mailbox, status, listings.Listing(), 0)


class EquivalenceTests(CostCase):
    """With the log, listings and the index, the answers are the same as by reading all messages."""

    FLAGS = (SEEN, "\\Deleted", "\\Flagged", "$Work", "$work")
    PARTS = (
        "a",
        "ab",
        "Ab1",
        "x" * 70,
        "é",
        "日本",
        ".",
        "@",
        "-",
        "+",
        "=",
        " ",
        "<",
        ">",
        '"',
        "(a)",
    )

    async def setUp(self):
        self.listings = OptionalListings()
        self.world = await ImapWorld.start(reactor, listings=self.listings)
        self.box, self.values, self.modseqs = self.world.mailbox(), [], [0]
        self.patch(search_scope, "_LOOKUP_COST", 0)
        self.patch(search_scope, "_UID_COST", 0)
        self.patch(uid_arrays, "_PART_UIDS", 10)

    def use_shortcuts(self, is_on):
        self.patch(selected, "_FEW", 0 if is_on else 10**6)
        self.patch(search, "_MAX_WITHOUT_INDEX", 0 if is_on else 10**6)
        self.listings.is_on = is_on

    async def deliver(self, chance):
        def text():
            return "".join(chance.choices(self.PARTS, k=chance.randint(1, 4)))

        name = chance.choice(("Message-ID", "Subject", "X-Ticket", "X-Seal", "To", "From"))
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
                await self.box.editor.change_flags(folder, uids, lambda _: flags)
            case 7:
                await self.box.editor.delete(folder, uids)
            case 8:
                await self.box.editor.move(folder, uids, other)
            case 9:
                await self.box.editor.copy(folder, uids, chance.choice((folder, other)))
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
        key = chance.choice((f"HEADER {name}", f"HEADER {name}", "TEXT", "BODY"))
        return f"{key} {{{len(text.encode())}+}}\r\n{text}"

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
        await self.box.editor.mark("inbox", range(1, 39), unread=False)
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
            await compare(f"FETCH {self.numbers(chance)} (UID)")
            await compare(f"SEARCH RETURN (MIN MAX COUNT ALL) {self.key(chance)}")
            if chance.choice((True, False)):
                self.world.context.listings._kept.clear()
            await compare("STATUS INBOX (DELETED RECENT SIZE)")
            await compare(f"UID FETCH 1:* FLAGS (CHANGEDSINCE {self.modseq(chance)} VANISHED)")
            for _ in range(4):
                await compare(f"UID SEARCH {self.key(chance)}")

    async def test_random_searches_with_maps_and_filters(self):
        self.use_maps_and_filters()
        self.patch(search_scope, "_UID_COST", 10)
        self.patch(segments, "_BLOCK_BYTES", 200)
        chance = random.Random(3)
        for _ in range(30):
            await self.deliver(chance)
        await self.index()
        client = await self.world.client()
        await self.send(client, "SELECT INBOX")

        def key():
            value = chance.choice(self.values)[1]
            text = chance.choice(re.findall(r"\w+", value) + re.findall(r"\w*@[\w.]*", value))
            name = chance.choice(("BODY", "TEXT", "TEXT", "FROM", "SUBJECT"))
            return f"{name} {{{len(text.encode())}+}}\r\n{text}"

        for _ in range(60):
            await self.change(chance)
            await self.send(client, "NOOP")
            form = chance.choice(("{}", "{} {}", "OR {} {}", "{} NOT {}", "UID 9:27 {}"))
            command = "UID SEARCH " + form.format(key(), key())
            self.use_shortcuts(False)
            expected = await self.send(client, command)
            self.use_shortcuts(True)
            self.assertEqual(await self.send(client, command), expected, command)

    async def test_untidy_address_is_found_only_in_its_own_field(self):
        for address in ('"kim"@example.org', "kim(at home)@example.org", "kim @ example.org"):
            await self.world.deliver(f"From: al@example.org\r\nTo: {address}\r\n\r\n".encode())
        await self.index()
        client = await self.world.client()
        await self.send(client, "SELECT INBOX")
        self.use_shortcuts(True)
        for key, found in (("TO kim@example.org", " 1 2 3"), ("FROM kim@ex", ""), ("CC <", "")):
            self.assertEqual(await self.send(client, f"SEARCH {key}"), [f"* SEARCH{found}"], key)

    def check_description(self, answer, flags):
        self.assertIn(f"* {len(flags)} EXISTS", answer)
        unread = [str(number) for number, each in enumerate(flags, 1) if SEEN not in each]
        self.assertEqual(re.findall(r"\[UNSEEN (\d+)", answer), unread[:1])
        keywords = {flag for each in flags for flag in each if flag.startswith("$")}
        self.assertEqual(set(re.findall(r"\$\w+", re.search(r"\* FLAGS .*", answer)[0])), keywords)

    async def test_flags_from_the_listing(self):
        chance = random.Random(5)
        for _ in range(20):
            await self.deliver(chance)
        client = await self.world.client()
        await self.send(client, "SELECT INBOX")
        for _ in range(10):
            for _ in range(3):
                await self.change(chance)
            await self.send(client, "NOOP")
            await self.box.editor.delete("inbox", [chance.randint(1, 20)])
            items = chance.choice(("FLAGS", "(FLAGS UID)", "(UID FLAGS)"))
            command, answers = f"FETCH {self.numbers(chance)} {items}", []
            for is_on in (True, False):
                self.use_shortcuts(is_on)
                answers.append(await self.send(client, command))
            self.assertEqual(*answers)

    async def test_size_after_a_deletion_by_an_old_server(self):
        for number in range(3):
            await self.world.deliver(numbered(number))
        await self.index()
        await self.box.editor.delete("inbox", [1])
        table, row = self.world.mail.table, self.box.row.name
        async for cell in scan_all(table, row, b"change/"):
            await table.put(row, cell.col, re.sub(rb',"sizes":.*]', b"", cell.value))
        size = sum([message_size(entry) async for _, entry in self.box.entries("inbox")])
        answer = await self.send(await self.world.client(), "STATUS INBOX (SIZE)")
        self.assertEqual(answer, [f'* STATUS "INBOX" (SIZE {size})'])

    async def test_damaged_listing_is_ignored(self):
        await self.world.deliver(numbered(1))
        await self.index()
        for column in (b"listing", b"listing/inbox"):
            await self.world.mail.table.put(b"mail-index/bob", column, b"damaged")
        self.assertIn("* 1 EXISTS", await self.send(await self.world.client(), "SELECT INBOX"))

    async def test_each_copy_is_found_by_its_own_return_path(self):
        self.use_shortcuts(True)
        for number in range(3):
            await self.world.deliver(numbered(number), return_path="first@y.org")
        await self.index()
        entry = (await self.box.get("inbox", 1)).entry
        copy = NewEntry("again", entry.id, summarize(numbered(0), entry.size), "second@y.org")
        await self.box.additions.add("inbox", copy)
        await self.index()
        client = await self.world.client()
        await self.send(client, "SELECT INBOX")
        for text, expected in {"irst@y": "1 2 3", "econd@y": "4", "w0w": "1 4"}.items():
            self.assertEqual(
                await self.send(client, f"SEARCH TEXT {text}"), [f"* SEARCH {expected}"]
            )
        found = await self.world.mail.mail.searcher(self.box).search(parse_query("-nothing"))
        self.assertEqual(len(found.messages), 3)

    async def test_address_is_found_without_its_quotes_and_comments(self):
        self.use_shortcuts(True)
        await self.world.deliver(b'From: Jo"an"na <ad(x)a@example.org>\r\n\r\n')
        await self.world.deliver(numbered(1))
        await self.index()
        client = await self.world.client()
        await self.send(client, "SELECT INBOX")
        self.assertEqual(await self.send(client, "SEARCH FROM ada@example"), ["* SEARCH 1"])

    async def test_expunge_deletes_what_is_marked_now(self):
        self.use_shortcuts(True)
        for number in range(5):
            await self.world.deliver(numbered(number))
        await self.box.editor.change_flags("inbox", [1, 2], frozenset({"\\Deleted"}).union)
        client = await self.world.client()
        await self.send(client, "SELECT INBOX")
        await self.box.editor.change_flags(
            "inbox", [2, 3, 5], frozenset({"\\Deleted"}).symmetric_difference
        )
        await self.send(client, "UID EXPUNGE 1:4")
        self.assertEqual([each.uid async for each in self.box.flags("inbox")], [2, 4, 5])

    async def test_folder_is_read_again_if_its_changes_have_expired(self):
        for number in range(3):
            await self.world.deliver(numbered(number))
        client = await self.world.client()
        await self.send(client, "SELECT INBOX")
        await self.box.editor.delete("inbox", [1])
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
