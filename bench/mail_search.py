"""Measures searches in a large mailbox.

`python -m bench.mail_search [--messages N]` starts a local cluster, fills a mailbox with generated messages
of about 1 kB, builds its index, and searches. The frequencies of the words follow Zipf's law, as in real
texts. The table shows the time of a search and the number of its reads from the store, which are mostly
concurrent.
"""

from __future__ import annotations

import argparse
import random
import signal
import sys
import time
from collections.abc import Sequence
from itertools import accumulate
from pathlib import Path
from statistics import median
from typing import Any, cast

from bench.directories import temporary_directory
from penncloud.cli._cluster import with_table
from penncloud.cli._main import parser as commands
from penncloud.platform.config import Cluster
from penncloud.platform.environment import Environment
from penncloud.services.base.concurrency import TaskPool, gather
from penncloud.services.cloud import Cloud
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.cells import SEEN
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.message.summary import summarize
from penncloud.services.mail.search.query import parse_query
from penncloud.services.mail.search.substrings import Text, find_texts
from penncloud.services.mail.storage.bodies import Bodies
from penncloud.store.table import Table, scan_all
from tests.processes.cluster import RunningCluster

USER = "ada"
BATCH = 25
CONCURRENT_BATCHES = 8
WORDS_PER_MESSAGE = 150
VOCABULARY = 60_000
REPETITIONS = 9
FIRST_DATE, DAY_S = 1_500_000_000.0, 86400.0


class CountingTable:
    """Passes calls to a table and counts the reads."""

    def __init__(self, table: Table) -> None:
        self.reads = 0
        self._table = table

    def __getattr__(self, name: str) -> Any:
        if name in ("get", "get_many", "get_with_ranges", "scan"):
            self.reads += 1
        return getattr(self._table, name)


class Texts:
    """Generates messages."""

    def __init__(self) -> None:
        self._random = random.Random(1)
        letters = "etaoinshrdlcumwfgypbvk"
        self.words = [
            "".join(self._random.choices(letters, k=2 + self._random.randrange(9)))
            for _ in range(VOCABULARY)
        ]
        self._weights = list(accumulate(1 / (rank + 3) for rank in range(VOCABULARY)))

    def choose(self, count: int) -> str:
        return " ".join(self._random.choices(self.words, cum_weights=self._weights, k=count))

    def message(self, number: int) -> bytes:
        person = self.words[1000 + self._random.randrange(500)]
        return (
            f"From: {person} <{person}@example.org>\r\nTo: {USER}@penncloud\r\n"
            f"Subject: {self.choose(5)}\r\nMessage-ID: <{number}@example.org>\r\n\r\n"
            f"{self.choose(WORDS_PER_MESSAGE)}\r\nOrder {self._random.randrange(10**9)}\r\n"
        ).encode()


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m bench.mail_search",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--messages", type=int, default=50_000, help="default: 50000")
    arguments = parser.parse_args()
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with temporary_directory() as name:
        cluster = RunningCluster(str(Path(name) / "cluster"))
        try:
            cluster.start()
            selected = commands("mail").parse_args(
                ["mail", "queue", f"--data={cluster.layout.root}"]
            )

            async def run(table: Table, environment: Environment) -> int:
                await _measure(table, environment, arguments.messages)
                return 0

            with_table(selected, run)
        finally:
            cluster.kill_all()


async def _measure(table: Table, environment: Environment, messages: int) -> None:
    texts, counting = Texts(), CountingTable(table)
    mail = Cloud(table, environment, Cluster()).mail
    mailbox = mail.mailbox(USER)
    await _fill(mailbox, mail.bodies, texts, messages)
    index = mail.index(mailbox)
    counted = Cloud(cast(Table, counting), environment, Cluster()).mail
    search = counted.searcher(counted.mailbox(USER))
    started = time.monotonic()
    await index.rebuild()
    seconds = time.monotonic() - started
    sizes = [cell.size async for cell in scan_all(table, b"mail-index/" + USER.encode())]
    print(f"{messages:,} messages, indexed in {seconds:,.0f} s ({messages / seconds:,.0f}/s)")
    print(f"index: {sum(sizes) / 1e6:,.1f} MB, largest cell {max(sizes) / 1e3:,.0f} kB")
    print("| search | found on the first page | median ms | slowest ms | reads |")
    print("|---|---|---|---|---|")
    words, person = texts.words, texts.words[1200]
    for label, query in {
        "the most frequent word": words[0],
        "a rare word": words[30_000],
        "three words": f"{words[2]} {words[40]} {words[300]} ",
        "one letter": "e",
        "two letters": "th",
        "a sender": f"from:{person}@example.org ",
        "a frequent word and a sender": f"{words[1]} from:{person} ",
        "a frequent word before a date": f"{words[1]} before:2018 ",
        "a frequent word in unread messages": f"{words[1]} is:unread ",
        "all starred messages (there are none)": "is:starred",
    }.items():
        parsed, times = parse_query(query), []
        for _ in range(REPETITIONS):
            counting.reads = 0
            started = time.monotonic()
            result = await search.search(parsed)
            times.append(1000 * (time.monotonic() - started))
        cells = [label, len(result.messages), round(median(times)), round(max(times))]
        print("| " + " | ".join(map(str, [*cells, counting.reads])) + " |")
    for label, text in {"rare": words[30_000][1:], "frequent": words[0]}.items():
        started = time.monotonic()
        everywhere = Text(text, ("body", "head", "header"))
        found = await find_texts(index, "inbox", [everywhere])
        seconds = time.monotonic() - started
        count = len(found.matches[everywhere].certain) if found else 0
        print(f"IMAP, a {label} text within words: {count:,} found in {1000 * seconds:,.0f} ms")


async def _fill(mailbox: Mailbox, bodies: Bodies, texts: Texts, messages: int) -> None:
    async def add(numbers: Sequence[int]) -> None:
        async def store(number: int) -> NewEntry:
            raw = texts.message(number)
            writer = await bodies.open()
            await writer.write(raw)
            await writer.finish([f"inbox/{USER}"])
            # One of 500 messages is unread.
            flags = frozenset({SEEN} if number % 500 else ())
            date = FIRST_DATE + number * DAY_S / 20
            summary = summarize(raw, len(raw))
            return NewEntry(
                str(number), writer.message_id, summary, "x@example.org", flags=flags, date=date
            )

        await mailbox.additions.add_imported("inbox", await gather(map(store, numbers)))

    pool = TaskPool(CONCURRENT_BATCHES)
    for start in range(0, messages, BATCH):
        await pool.start(add, range(start, min(start + BATCH, messages)))
    await pool.finish()


if __name__ == "__main__":
    main()
