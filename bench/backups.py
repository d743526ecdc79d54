"""Measures a full backup and a restore of real mail, beside restic with the same messages as files.

    python -m bench.backups CORPUS
    python -m bench.backups CORPUS --messages 332000 --keep DIR

`bench.corpus` says where to get CORPUS. Both programs encrypt and compress, and have their default settings.
A cost includes the servers and the command. Our restore begins with an empty directory. It syncs its files,
reads them back, checks that no message lacks its content, and ends when the new cloud serves. restic
only writes files, so it is also measured with --verify, which reads them back. Afterwards, both results are
compared with the corpus; the exit code is 1 if one differs.

With --keep, later runs use the same cloud and files. Give them the same sizes. With --code, an earlier commit
that knows the same data version makes the backup and restores it.
"""

from __future__ import annotations

import argparse
import imaplib
import os
import random
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Final

from bench.corpus import Corpus
from bench.day import history
from bench.day.setups import call_with_cloud
from bench.directories import temporary_directory
from bench.grown.data import import_mail
from bench.grown.meter import MB, Cost, disk_mb, measured
from bench.grown.site import LIMIT_S, Machine, Site, running
from bench.revisions import WORKING_TREE, Revision, checked_out
from penncloud.platform.process import adopting_orphans
from penncloud.services.cloud import Cloud
from tests.processes.ports import free_base_port, port_options

_USER: Final = history.user_name(0)
_MESSAGES_PER_IMPORT: Final = 50_000
_FILES_PER_FOLDER: Final = 10_000
_COMPARED_MESSAGES: Final = 100
_VERIFIED: Final = "restore, restic with --verify"

Costs = Iterator[tuple[str, Cost]]


def main() -> None:
    arguments = _parse_arguments()
    if not shutil.which("restic"):
        sys.exit("restic is missing: install the package restic")
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    corpus, numbers = Corpus(arguments.corpus), range(arguments.messages)
    with ExitStack() as stack:
        directory = Path(arguments.keep or stack.enter_context(temporary_directory())).absolute()
        code = stack.enter_context(checked_out(arguments.code)) if arguments.code else WORKING_TREE
        results = directory / "results"
        shutil.rmtree(results, ignore_errors=True)
        results.mkdir(parents=True)
        size_mb = _write_files(directory / "files", corpus, numbers)
        with running(directory / "original", 1) as site:
            _fill(site, corpus, numbers)
            ours = dict(_measure_penncloud(site, code, results, corpus, numbers))
        theirs = dict(_measure_restic(directory / "files", results, corpus, numbers))
        print(f"| {len(numbers):,} messages, {size_mb:,.0f} MB | PennCloud | restic | ratio |")
        print("|---|---|---|---|")
        for step, cost in ours.items():
            _print_row(f"{step}, s", cost.seconds, theirs[step].seconds)
            _print_row(f"{step}, s of CPU time", cost.cpu_s, theirs[step].cpu_s)
        _print_row("size of the backup, MB", disk_mb(results / "ours"), disk_mb(results / "restic"))


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m bench.backups",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("corpus", type=Path, metavar="CORPUS")
    parser.add_argument("--messages", type=int, default=33_200, help="default: %(default)s")
    parser.add_argument("--keep", metavar="DIR", help="keep the data in this directory")
    parser.add_argument("--code", metavar="COMMIT", help="measure the commands of this commit")
    arguments = parser.parse_args()
    if arguments.messages < 1:
        parser.error("expected at least one message")
    return arguments


def _print_row(title: str, ours: float, theirs: float) -> None:
    print(f"| {title} | {ours:,.1f} | {theirs:,.1f} | {ours / theirs:.2f} |")


def _sample(numbers: range) -> list[int]:
    return random.sample(numbers, min(len(numbers), _COMPARED_MESSAGES))


# -- PennCloud ------------------------------------------------------------------------------------


def _fill(site: Site, corpus: Corpus, numbers: range) -> None:
    """Import the messages, unless an earlier run has done that."""
    done = site.directory / "filled"
    if not done.exists():
        call_with_cloud(site.first, _add_user)
        for start in range(0, len(numbers), _MESSAGES_PER_IMPORT):
            import_mail(site, corpus, _USER, numbers[start : start + _MESSAGES_PER_IMPORT])
        done.touch()
    site.first.finish_jobs()


async def _add_user(cloud: Cloud) -> int:
    await history.add_user(cloud, _USER)
    return 0


def _measure_penncloud(
    site: Site, code: Revision, results: Path, corpus: Corpus, numbers: range
) -> Costs:
    backup = str(results / "ours"), f"--key-file={results / 'key'}"
    with measured(site.pids) as cost:
        code.penncloud(site.first, ["backup", *backup], LIMIT_S)
    yield "backup", cost
    site.stop()
    machine = Machine(results / "cloud")
    restore = ["restore", *backup, *site.options, *port_options(free_base_port())]
    try:
        cost = _measure_restore(code, machine, restore)
        _check_mailbox(machine, corpus, numbers)
    finally:
        machine.lose_power()
    yield "restore", cost
    yield _VERIFIED, cost


def _measure_restore(code: Revision, machine: Machine, arguments: list[str]) -> Cost:
    """Return the cost of the command, and of the cloud that it leaves running."""
    left: list[int] = []
    with adopting_orphans(), measured(left.copy) as cost:
        code.penncloud(machine, arguments, LIMIT_S)
        # Earlier commits also run a temporary cloud. It counts once this process has waited for it.
        with suppress(ChildProcessError):
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass
        left += filter(None, [machine.document.agent.pid])
    return cost


def _check_mailbox(machine: Machine, corpus: Corpus, numbers: range) -> None:
    with imaplib.IMAP4("127.0.0.1", machine.ports[1]) as client:
        client.login(_USER, history.APP_PASSWORD)
        _, (count,) = client.select(readonly=True)
        if int(count or 0) != len(numbers):
            sys.exit(f"the restored mailbox has {count!r} messages")
        for number in _sample(numbers):
            _, (answer, *_) = client.fetch(str(number + 1), "BODY.PEEK[TEXT]")
            expected = corpus.message(number).partition(b"\r\n\r\n")[2]
            if not isinstance(answer, tuple) or answer[1].rstrip() != expected.rstrip():
                sys.exit(f"the restored message {number} differs")


# -- restic ---------------------------------------------------------------------------------------


def _file_of(number: int) -> str:
    return f"{number // _FILES_PER_FOLDER}/{number}.eml"


def _write_files(directory: Path, corpus: Corpus, numbers: range) -> float:
    """Write the messages that are missing in a directory, and return the size of all in MB."""
    size = 0
    for number in numbers:
        path = directory / _file_of(number)
        if not path.exists():
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(corpus.message(number))
        size += path.stat().st_size
    return size / MB


def _measure_restic(files: Path, results: Path, corpus: Corpus, numbers: range) -> Costs:
    environment = {**os.environ, "RESTIC_PASSWORD": "benchmark"}
    command = [
        "restic",
        "--quiet",
        f"--repo={results / 'restic'}",
        f"--cache-dir={results / 'cache'}",
    ]

    def restic(*arguments: str) -> Cost:
        with measured(list) as cost:
            subprocess.run(
                [*command, *arguments],
                cwd=files,
                env=environment,
                stdout=subprocess.DEVNULL,
                check=True,
            )
        return cost

    restic("init")
    yield "backup", restic("backup", ".")
    yield "restore", restic("restore", "latest", f"--target={results / 'files'}")
    yield _VERIFIED, restic("restore", "latest", "--verify", f"--target={results / 'verified'}")
    for number in _sample(numbers):
        if (results / "files" / _file_of(number)).read_bytes() != corpus.message(number):
            sys.exit(f"restic's message {number} differs")


if __name__ == "__main__":
    main()
