"""Measures searches in a large mailbox.

`python -m bench.mail_search [--messages N]` starts a local cluster, fills a mailbox with generated messages
of about 1 kB, builds its index, and searches. The frequencies of the words follow Zipf's law, as in real
texts. The table shows the time of a search and the number of its reads from the store, which are mostly
concurrent.

With `--data DIR` and `--peer DIR`, it searches real mail by IMAP instead: in a stopped cloud of
`penncloud up --single` whose user has messages of `bench.corpus` in the inbox, and in a directory of
`bench.mail_peer`. The servers start with empty caches, also those of the operating system. Then the cloud
starts again for the same searches in webmail.
"""

from __future__ import annotations

import argparse
import imaplib
import random
import re
import signal
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from itertools import accumulate
from pathlib import Path
from statistics import median
from typing import Any, cast
from urllib.parse import quote

from bench import mail_peer, spam
from bench.day.history import PASSWORD
from bench.directories import temporary_directory
from bench.grown.meter import drop_from_page_cache
from bench.name_server import name_server
from penncloud.cli._cluster import with_table
from penncloud.cli._main import parser as commands
from penncloud.deploy.data_directory.configuration import read_topology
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
from tests.processes.ports import free_base_port, port_options
from tests.processes.user import User

USER = "ada"
BATCH = 25
CONCURRENT_BATCHES = 8
WORDS_PER_MESSAGE = 150
VOCABULARY = 60_000
REPETITIONS = 5
FIRST_DATE, DAY_S = 1_500_000_000.0, 86400.0
TIMEOUT_S = 600
# For IMAP and for webmail.
REAL_SEARCHES = {
    "a rare word": ("BODY avalanche", "avalanche"),
    "a common word": ("BODY people", "people"),
    "two words": ("BODY linux BODY kernel", "linux kernel"),
    "a subject": ("SUBJECT window", "subject:window"),
    "a sender": ("FROM tomwhore@slack.net", "from:tomwhore@slack.net"),
    "no match": ("BODY smartwatch", "smartwatch"),
    "a rare word anywhere": ("TEXT giraffe", "giraffe"),
}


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
    parser.add_argument("--data", type=Path, metavar="DIR", help="the data directory of a cloud")
    parser.add_argument("--user", default=USER, help=f"with --data (default: {USER})")
    parser.add_argument("--peer", type=Path, metavar="DIR", help="the directory of Dovecot")
    arguments = parser.parse_args()
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    if arguments.data or arguments.peer:
        _compare(arguments.data, arguments.user, arguments.peer)
        return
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


def _compare(data: Path | None, user: str, peer: Path | None) -> None:
    columns = [["hits: first and repeated search, ms", "messages", *REAL_SEARCHES]]
    if data:
        with _cloud(data) as (_, imap_port):
            columns.append(["PennCloud", *_search_by_imap(imap_port, user, PASSWORD)])
        with _cloud(data) as (port, _):
            columns.append(["first page of webmail", "", *_search_in_webmail(port, user)])
    if peer:
        drop_from_page_cache(peer)
        with mail_peer.Peer(peer).dovecot() as port:
            found = _search_by_imap(port, mail_peer.USER, spam.PASSWORD)
        columns.insert(2, ["Dovecot with Xapian", *found])
    for row in zip(*columns, strict=True):
        print("| " + " | ".join(row) + " |")


@contextmanager
def _cloud(data: Path) -> Iterator[tuple[int, int]]:
    """Run a cloud, and yield its ports for HTTP and IMAP."""
    drop_from_page_cache(data)
    cluster = RunningCluster(str(data))
    up = ["up", "--single", "--detach", f"--data={cluster.layout.root}", f"--timeout={TIMEOUT_S}"]
    with name_server() as port:
        up += [f"--set=smtp.resolver=127.0.0.1:{port}", *port_options(free_base_port())]
        cluster.command(up, timeout_s=2 * TIMEOUT_S)
        try:
            topology = read_topology(cluster.layout)
            assert topology is not None
            yield topology.of("lb")[0].port, topology.of("lb")[0].imap_port
        finally:
            cluster.stop()


def _search_by_imap(port: int, user: str, password: str) -> list[str]:
    def search(keys: str) -> int:
        status, (uids, *_) = client.uid("SEARCH", keys)
        if status != "OK":
            raise SystemExit(f"{keys} fails: {uids}")
        return len(uids.split())

    with imaplib.IMAP4("127.0.0.1", port, TIMEOUT_S) as client:
        client.login(user, password)
        messages = int(client.select("INBOX", readonly=True)[1][0] or 0)
        return [f"{messages:,}", *(_timed(search, keys) for keys, _ in REAL_SEARCHES.values())]


def _search_in_webmail(port: int, name: str) -> list[str]:
    def search(query: str) -> int:
        page = user.get(f"/mail/search?q={quote(query)}")
        return len(set(re.findall(rb"/mail/inbox/(\d+)", page)))

    user = User(f"http://localhost:{port}", name)
    user.log_in(PASSWORD)
    search("in:drafts")  # compiles the templates
    return [_timed(search, query) for _, query in REAL_SEARCHES.values()]


def _timed(search: Callable[[str], int], query: str) -> str:
    times_ms = []
    for _ in range(REPETITIONS):
        started = time.monotonic()
        hits = search(query)
        times_ms.append(1000 * (time.monotonic() - started))
    return f"{hits:,}: {times_ms[0]:,.0f} and {median(times_ms[1:]):,.0f}"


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
