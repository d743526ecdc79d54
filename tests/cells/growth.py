"""Counts what some requests cost after a change, in an account of a given size.

The answers have the same length at all sizes: further birthdays and events are in other months.
"""

import cProfile
from datetime import date, timedelta
from functools import partial
from pathlib import Path
from typing import NamedTuple

import penncloud
from penncloud.services.base.migrations import DataVersion
from penncloud.services.mail.mailbox.additions import MAX_ADDED, NewEntry
from penncloud.services.mail.message.summary import summarize
from tests.cells.scenario import receive, world
from tests.harness.costs import count_reads
from tests.rights.servers import Servers
from tests.rights.table import OWNER
from tests.services.calendars.case import event

_OURS = (str(Path(penncloud.__file__).parent), "<template>")
_POST = 'POST /chat/c/general/messages {"id": "0a000000-0000-4000-8000-%012d", "text": "report"}'
_SELECT = "IMAP SELECT INBOX ; FETCH 1:* FLAGS"
_LEFT_IN_INBOX = 10


class Counts(NamedTuple):
    round_trips: int
    cells: int
    calls: int


class _Account:
    def __init__(self):
        self.servers = Servers(world().present)
        self.cloud, self.wait = self.servers.cloud, self.servers.wait
        self.wait(self.cloud.migrations.advance(DataVersion(*[self.cloud.migrations.latest] * 3)))
        self.mailbox = self.cloud.mail.mailbox(OWNER)
        self._reads = count_reads(self.servers.table, b"")
        self._send = partial(world().send, OWNER, servers=self.servers)
        self._size = 0

    def add(self, count):
        """Add so many mails, chat messages, files, contacts and events."""
        self.wait(self.add_mails(count))
        for number in range(self._size, self._size + count):
            self.wait(self._add_dates(number))
            self._send(f"PUT /dav/Own/report{number}.txt minutes")
            world().send("reader", _POST % (10**6 + number), servers=self.servers)
            self.servers.clock.advance(1)
        self._size += count

    async def add_mails(self, count):
        entries = []
        for _ in range(count):
            writer = await self.cloud.mail.bodies.open()
            key = writer.message_id
            raw = f"From: z@example.org\r\nMessage-ID: <{key}@x>\r\nSubject: report\r\n\r\nHi".encode()
            await writer.write(raw)
            await writer.finish([f"inbox/{OWNER}"])
            entries.append(("inbox", NewEntry(key, key, summarize(raw, len(raw)))))
        for start in range(0, count, MAX_ADDED):
            await self.mailbox.additions.add_all(entries[start : start + MAX_ADDED])

    async def _add_dates(self, number):
        born = date(1980, 11 if number < 10 else 2, 10) + timedelta(number % 200)
        card = f"VERSION:3.0\r\nUID:c{number}\r\nFN:Report {number}\r\nBDAY:{born}"
        book = await self.cloud.address_books.open(OWNER, "default")
        await book.put(f"c{number}.vcf", f"BEGIN:VCARD\r\n{card}\r\nEND:VCARD\r\n".encode())
        start = f"DTSTART:{date(2023, 11, 20) - timedelta(number):%Y%m%d}T100000Z"
        calendar = await self.cloud.calendars.open(OWNER)
        await calendar.put(f"e{number}.ics", event(start, "SUMMARY:Report", uid=f"e{number}"))

    def run_jobs(self):
        for _ in range(2):
            self.servers.clock.advance(400)
            self.servers.run_jobs()

    def warm(self, request):
        for _ in range(3):
            self._send(request)

    def count(self, request):
        self._reads.clear()
        self.servers.table.calls.clear()
        with cProfile.Profile(builtins=False) as profile:
            self._send(request)
        # Python 3.15 lists built-in functions anyway, with their names as `code`.
        functions = [x for x in profile.getstats() if not isinstance(x.code, str)]
        calls = sum(x.callcount for x in functions if x.code.co_filename.startswith(_OURS))
        return Counts(len(self.servers.table.calls), self._reads["cells"], calls)

    def count_after_change(self, request):
        self.run_jobs()
        self.warm(request)
        self.add(1)
        return self.count(request)


def after_changes(size):
    """Return the counts of some pages after one item of each kind was added."""
    account = _Account()
    account.add(size)
    count = account.count_after_change
    return {
        "home page": count("GET /"),
        "month with birthdays": count("GET /calendar?view=month"),
        "unread counts": count("GET /notifications/state"),
        "search in everything, common word": count("GET /search?q=report"),
        "search in everything, missing word": count("GET /search?q=zebra"),
        "search in everything, word in files": count("GET /search?q=minutes"),
        "search in everything, new query": account.count("GET /search?q=repor"),
    }


def after_archiving(size):
    """Return the counts of a small inbox from which `size` messages have been moved, before any job."""
    account = _Account()
    account.wait(account.add_mails(size + _LEFT_IN_INBOX))
    for step in [partial(account.warm, "GET /mail"), account.run_jobs] * 2:
        step()
    account.warm(_SELECT)
    last_uid = account.wait(account.mailbox.folder("inbox")).last_uid - _LEFT_IN_INBOX
    account.wait(account.mailbox.editor.move("inbox", range(1, last_uid + 1), "archive"))
    counts = {
        "inbox after archiving, IMAP": account.count(_SELECT),
        "inbox after archiving, first page": account.count("GET /mail"),
    }
    receive(account.servers, OWNER)
    counts["inbox after archiving and a new mail"] = account.count("GET /mail")
    return counts
