"""Disk space and written bytes for each further byte of real mail: `python -m bench.mail_disk CORPUS`.

A cloud in one process gets mail in steps, each for a new user. A step ends when its jobs have ended and the
store is idle. Space is what the file system has allocated for the data directory. Written bytes are
`write_bytes` of the server and its children, so the directory must be on a disk, not in memory. The first
step does not count in the result. The log grows to about 100 MB, which short runs still show.

`--scale 10` divides the size of the memtables by ten, and has the 16 tablets of a grown cloud. Flushes and
compactions then work as with ten times the mail, but their fixed costs weigh ten times as much in `written`.
`bench.corpus` tells where to get the messages.
"""

from __future__ import annotations

import argparse
import base64
import random
import re
import smtplib
import tempfile
import time
import urllib.request
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from bench.corpus import Corpus
from bench.day.setups import Servers, run_requested_jobs, start
from bench.mail_peer import Peer
from bench.revisions import WORKING_TREE, Revision, checked_out
from penncloud.platform.disks.plain_files import PlainFiles
from penncloud.store.lsm.block import Block, is_tombstone
from penncloud.store.lsm.cache import BlockCache
from penncloud.store.lsm.flush import IDLE_S
from penncloud.store.lsm.keys import hash_of, unpack
from penncloud.store.lsm.manifest import decode_manifest
from penncloud.store.lsm.options import EngineOptions
from penncloud.store.lsm.store import MANIFEST, table_path
from penncloud.store.lsm.table import Table

_ON_DISK: Final = ("disk", ".table", ".values", ".log")
_WRITTEN: Final = ("written", "logged", "flushed", "compacted")


class _CorpusWithAttachments(Corpus):
    """Every twentieth message has 50 to 1,000 kB that do not compress, like a photo."""

    def message(self, number: int) -> bytes:
        message = super().message(number)
        if number % 20:
            return message
        chance = random.Random(number)
        photo = base64.encodebytes(chance.randbytes(chance.randrange(50_000, 1_000_000)))
        return (
            b"From: a@example.org\r\nSubject: Photo %d\r\nMIME-Version: 1.0\r\n"
            b"Content-Type: multipart/mixed; boundary=photo\r\n\r\n--photo\r\n%s\r\n--photo\r\n"
            b"Content-Type: image/jpeg\r\nContent-Transfer-Encoding: base64\r\n\r\n%s--photo--\r\n"
        ) % (number, message, photo.replace(b"\n", b"\r\n"))


def _deliver(servers: Servers, user: str, corpus: Corpus, numbers: range, connections: int) -> int:
    """Send messages by SMTP, and return their size."""

    def send(first: int) -> int:
        size = 0
        own = numbers[first::connections]
        # The server limits the messages of a connection.
        for at in range(0, len(own), 50):
            with smtplib.SMTP("127.0.0.1", servers.smtp_port, "localhost", timeout=120) as smtp:
                for message in map(corpus.message, own[at : at + 50]):
                    smtp.sendmail("", [f"{user}@penncloud"], message)
                    size += len(message)
        return size

    with ThreadPoolExecutor(connections) as pool:
        return sum(pool.map(send, range(connections)))


def _counters(servers: Servers) -> Counter[str]:
    """Return the bytes that have been written so far."""
    cluster = servers.cluster
    url = f"https://127.0.0.1:{cluster.document.storage[0].metrics_port}/metrics"
    with urllib.request.urlopen(url, context=cluster.tls_context()) as response:
        metrics = re.findall(r"\npenncloud_lsm_(\w+)_bytes_total (\S+)", response.read().decode())
    found = Counter({name: int(float(value)) for name, value in metrics})
    # It includes the children that have ended.
    io = Path(f"/proc/{servers.pids['penncloud']}/io").read_text("ascii")
    found["written"] = int(io.partition("\nwrite_bytes:")[2].split()[0])
    return found


def _measure_when_idle(servers: Servers) -> Counter[str]:
    def tables() -> dict[Path, int]:
        return {path: path.stat().st_size for path in root.rglob("*.table")}

    root = servers.cluster.layout.root
    run_requested_jobs(servers)
    # An idle store flushes at its second check.
    time.sleep(1.5 * IDLE_S)
    while True:
        try:
            before = tables()
            time.sleep(IDLE_S)
            if tables() == before:
                return _measure(servers)
        except FileNotFoundError:
            continue


def _measure(servers: Servers) -> Counter[str]:
    found = _counters(servers)
    for path in servers.cluster.layout.root.rglob("*"):
        found.update(dict.fromkeys(("disk", path.suffix), path.lstat().st_blocks * 512))
    return found


def _kind(key: bytes) -> str:
    return " ".join(name.partition(b"/")[0].decode(errors="replace") for name in unpack(key))


def print_cells(directory: Path, mail_bytes: int) -> None:
    """Print the space of the kinds of cells in a stopped store. Cells share the space of their block."""
    files, cache = PlainFiles(str(directory)), BlockCache(2**26)
    sizes: dict[str, Counter[str]] = {}
    for tablet in decode_manifest((directory / MANIFEST).read_bytes(), MANIFEST).tablets.values():
        seen: set[int] = set()
        for ref in tablet.tables:
            table = Table(files, table_path(ref.file), ref.file, cache)
            for offset, size in table.places():
                content = table.read_part(offset, size)
                for key, cell in Block(content).raw():
                    if tablet.lo <= hash_of(key) < tablet.hi:
                        counts = sizes.setdefault(_kind(key), Counter())
                        is_dead = hash(key) in seen or is_tombstone(cell)
                        counts["dead" if is_dead else "live"] += len(cell) * size // len(content)
                        counts["plain"] += len(cell)
                        seen.add(hash(key))
            table.release()
    print(f"{'cells, for each byte of mail':32}{'plain':>10}{'live':>10}{'dead':>10}")
    for kind, counts in sorted(sizes.items(), key=lambda item: -item[1].total())[:15]:
        shares = (counts[name] / mail_bytes for name in ("plain", "live", "dead"))
        print(f"{kind:32}" + "".join(f"{share:10.3f}" for share in shares))


def _print_row(title: str, after: Counter[str], before: Counter[str], unit: float) -> None:
    shares = ((after[name] - before[name]) / unit for name in ("mail", *_ON_DISK, *_WRITTEN))
    print(f"{title:18}" + "".join(f"{share:10.2f}" for share in shares), flush=True)


def run(revision: Revision, corpus: Corpus, directory: Path, options: argparse.Namespace) -> None:
    settings = []
    if options.scale > 1:
        settings = [
            f"--set=storage.memtable_bytes={EngineOptions().memtable_bytes // options.scale}",
            "--set=coordinator.initial_tablets=16",
        ]
    print(f"{revision.name:18}" + "".join(f"{x:>10}" for x in ("mail", *_ON_DISK, *_WRITTEN)))
    with start("single", directory, revision, settings) as servers:
        totals = [_measure(servers)]
        for step in range(options.steps):
            user, mbox = f"user{step}", directory / "mail.mbox"
            numbers = range(step * options.messages, (step + 1) * options.messages)
            servers.cluster.penncloud("user", "add", user, stdin=b"a long secret phrase\n")
            if options.smtp:
                size = _deliver(servers, user, corpus, numbers, options.smtp)
            else:
                size = corpus.write_mbox(mbox, numbers)
                revision.penncloud(servers.cluster, ["import", "mbox", user, str(mbox)], 3600)
            totals.append(_measure_when_idle(servers) + Counter(mail=totals[-1]["mail"] + size))
            _print_row(f"step {step + 1}, MB", totals[-1], totals[-2], 1e6)
    first, last = totals[min(1, options.steps - 1)], totals[-1]
    _print_row("in all, MB", last, Counter(), 1e6)
    _print_row("each further byte", last, first, last["mail"] - first["mail"])
    print_cells(next(directory.rglob(MANIFEST)).parent.parent, last["mail"])


def run_peer(corpus: Corpus, messages: int) -> None:
    """Print the space that Dovecot needs for the second half of the messages."""
    with tempfile.TemporaryDirectory() as directory:
        Path(directory).chmod(0o755)
        peer = Peer(Path(directory))
        peer.fill(corpus, messages // 2)
        before = peer.disk_bytes()
        peer.fill(corpus, messages)
        size = sum(len(corpus.message(number)) for number in range(messages // 2, messages))
        disk, index = ((b - a) / size for a, b in zip(before, peer.disk_bytes(), strict=True))
    print(f"Dovecot with Xapian, each further byte: disk {disk:.2f}, of which index {index:.2f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("corpus", type=Path)
    parser.add_argument("--steps", type=int, default=4)
    parser.add_argument("--messages", type=int, default=20_750, help="in each step")
    parser.add_argument("--smtp", type=int, metavar="CONNECTIONS", help="instead of imports")
    parser.add_argument("--attachments", action="store_true", help="seven eighths of the bytes")
    parser.add_argument("--scale", type=int, default=1)
    parser.add_argument("--peer", type=int, metavar="MESSAGES", help="also measure Dovecot")
    parser.add_argument("--against", metavar="REV", help="also measure this commit")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="leave the clouds there")
    options = parser.parse_args()
    corpus = (_CorpusWithAttachments if options.attachments else Corpus)(options.corpus)
    with ExitStack() as stack:
        root = options.keep or stack.enter_context(tempfile.TemporaryDirectory())
        revisions = [WORKING_TREE]
        if options.against:
            revisions.append(stack.enter_context(checked_out(options.against)))
        for revision in revisions:
            Path(root).mkdir(parents=True, exist_ok=True)
            run(revision, corpus, Path(tempfile.mkdtemp(dir=root)), options)
    if options.peer:
        run_peer(corpus, options.peer)


if __name__ == "__main__":
    main()
