"""Measures a full backup and a restore of real mail or of photos, beside restic with the same data as files.

    python -m bench.backups CORPUS
    python -m bench.backups CORPUS --messages 332000 --keep DIR
    python -m bench.backups --photos-mb 16000

`bench.corpus` says where to get CORPUS. A photo is 2 to 6 MB of random bytes, which compress as little as a
JPEG. Photos need three times their size on the disk, or four times with --keep.

Both programs encrypt and compress, and have their default settings. Each step begins with its input on the
disk and not in the page cache. A cost includes the servers and the command. Our restore begins with an
empty directory. It syncs its files, reads them back, checks that nothing lacks its content, and ends when
the new cloud serves. restic only writes files, so it is also measured until they are on the disk, and with
--verify, which reads them back. Afterwards, a sample of both results is compared with the original; the exit
code is 1 if one differs.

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
from base64 import b64encode
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Final, Protocol
from urllib.request import Request, urlopen

from bench.corpus import Corpus
from bench.day import history
from bench.day.setups import call_with_cloud
from bench.directories import temporary_directory
from bench.grown.data import import_mail
from bench.grown.meter import MB, Cost, disk_mb, drop_from_page_cache, measured
from bench.grown.site import LIMIT_S, Machine, Site, running
from bench.revisions import WORKING_TREE, Revision, checked_out
from penncloud.platform.process import adopting_orphans
from penncloud.services.cloud import Cloud
from penncloud.services.files.tree.entries import ROOT
from tests.processes.ports import free_base_port, port_options

_USER: Final = history.user_name(0)
_MESSAGES_PER_IMPORT: Final = 50_000
_FILES_PER_FOLDER: Final = 10_000
_PHOTOS_PER_FOLDER: Final = 500
_COMPARED: Final = 100
_SYNCED: Final = "restore, restic until its files are on the disk"
_VERIFIED: Final = "restore, restic with --verify"

Costs = Iterator[tuple[str, Cost]]


class Data(Protocol):
    """What is backed up: `count` items, which are files for restic."""

    count: int
    noun: str

    def path(self, number: int) -> str: ...

    def content(self, number: int) -> bytes: ...

    def fill(self, site: Site) -> None:
        """Give all items to the user."""

    def check(self, machine: Machine) -> None:
        """Exit if a restored cloud has other items."""


def main() -> None:
    arguments = _parse_arguments()
    if not shutil.which("restic"):
        sys.exit("restic is missing: install the package restic")
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    data: Data
    if arguments.corpus:
        data = Messages(Corpus(arguments.corpus), arguments.messages)
    else:
        data = Photos(arguments.photos_mb)
    with ExitStack() as stack:
        directory = Path(arguments.keep or stack.enter_context(temporary_directory())).absolute()
        code = stack.enter_context(checked_out(arguments.code)) if arguments.code else WORKING_TREE
        # An installation has its bytecode, which a checkout lacks with PYTHONDONTWRITEBYTECODE.
        code.run("-m", "compileall", "-q", "penncloud")
        results = directory / "results"
        shutil.rmtree(results, ignore_errors=True)
        results.mkdir(parents=True)
        with running(directory / "original") as site:
            site.wait_for_copies()
            _fill(site, data)
            ours = dict(_measure_penncloud(site, code, results, data))
        backup_mb = disk_mb(results / "ours")
        for each in results / "ours", results / "cloud":
            shutil.rmtree(each)
        if not arguments.keep:
            shutil.rmtree(directory / "original")
        size_mb = _write_files(directory / "files", data)
        theirs = dict(_measure_restic(directory / "files", results, data))
        print(f"| {data.count:,} {data.noun}, {size_mb:,.0f} MB | PennCloud | restic | ratio |")
        print("|---|---|---|---|")
        for step, cost in ours.items():
            _print_row(f"{step}, s", cost.seconds, theirs[step].seconds)
            _print_row(f"{step}, s of CPU time", cost.cpu_s, theirs[step].cpu_s)
        _print_row("size of the backup, MB", backup_mb, disk_mb(results / "restic"))


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m bench.backups",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    kind = parser.add_mutually_exclusive_group(required=True)
    kind.add_argument("corpus", nargs="?", type=Path, metavar="CORPUS")
    kind.add_argument(
        "--photos-mb", type=int, metavar="N", help="use N MB of photos instead of mail"
    )
    parser.add_argument("--messages", type=int, default=33_200, help="default: %(default)s")
    parser.add_argument("--keep", metavar="DIR", help="keep the data in this directory")
    parser.add_argument("--code", metavar="COMMIT", help="measure the commands of this commit")
    arguments = parser.parse_args()
    if arguments.messages < 1:
        parser.error("expected at least one message")
    return arguments


def _print_row(title: str, ours: float, theirs: float) -> None:
    print(f"| {title} | {ours:,.1f} | {theirs:,.1f} | {ours / theirs:.2f} |")


def _sample(data: Data) -> list[int]:
    return random.sample(range(data.count), min(data.count, _COMPARED))


def _make_cold(directory: Path) -> None:
    os.sync()
    drop_from_page_cache(directory)


# -- the data -------------------------------------------------------------------------------------


class Messages:
    noun = "messages"

    def __init__(self, corpus: Corpus, count: int) -> None:
        self.count = count
        self._corpus = corpus

    def path(self, number: int) -> str:
        return f"{number // _FILES_PER_FOLDER}/{number}.eml"

    def content(self, number: int) -> bytes:
        return self._corpus.message(number)

    def fill(self, site: Site) -> None:
        numbers = range(self.count)
        for start in numbers[::_MESSAGES_PER_IMPORT]:
            import_mail(site, self._corpus, _USER, numbers[start : start + _MESSAGES_PER_IMPORT])

    def check(self, machine: Machine) -> None:
        with imaplib.IMAP4("127.0.0.1", machine.ports[1]) as client:
            client.login(_USER, history.APP_PASSWORD)
            _, (count,) = client.select(readonly=True)
            if int(count or 0) != self.count:
                sys.exit(f"the restored mailbox has {count!r} messages")
            for number in _sample(self):
                _, (answer, *_) = client.fetch(str(number + 1), "BODY.PEEK[TEXT]")
                expected = self.content(number).partition(b"\r\n\r\n")[2]
                if not isinstance(answer, tuple) or answer[1].rstrip() != expected.rstrip():
                    sys.exit(f"the restored message {number} differs")


class Photos:
    noun = "photos"

    def __init__(self, size_mb: int) -> None:
        self.count = max(1, size_mb // 4)

    def path(self, number: int) -> str:
        # With the extension of a picture, the cloud would try to make previews.
        return f"{number // _PHOTOS_PER_FOLDER}/{number}.bin"

    def content(self, number: int) -> bytes:
        chance = random.Random(number)
        return chance.randbytes(chance.randint(2 * MB, 6 * MB))

    def fill(self, site: Site) -> None:
        call_with_cloud(site.first, self._upload)

    def check(self, machine: Machine) -> None:
        for number in _sample(self):
            path = self.path(number)
            url = f"http://127.0.0.1:{machine.ports[0]}/remote.php/dav/files/{_USER}/{path}"
            login = b64encode(f"{_USER}:{history.APP_PASSWORD}".encode()).decode()
            with urlopen(Request(url, headers={"Authorization": f"Basic {login}"})) as response:
                if response.read() != self.content(number):
                    sys.exit(f"the restored photo {number} differs")

    async def _upload(self, cloud: Cloud) -> int:
        await cloud.accounts.set_quota(_USER, 0)
        home, folders = cloud.files.home(_USER), {}
        for number in range(self.count):
            folder, name = self.path(number).split("/")
            if folder not in folders:
                folders[folder] = (await home.create_folder(ROOT, folder)).id
            await home.create_file(folders[folder], name, self.content(number))
        return 0


# -- PennCloud ------------------------------------------------------------------------------------


def _fill(site: Site, data: Data) -> None:
    """Add the data, unless an earlier run has done that."""
    done = site.directory / "filled"
    if not done.exists():
        call_with_cloud(site.first, _add_user)
        data.fill(site)
        done.touch()
    site.first.finish_jobs()


async def _add_user(cloud: Cloud) -> int:
    await history.add_user(cloud, _USER)
    return 0


def _measure_penncloud(site: Site, code: Revision, results: Path, data: Data) -> Costs:
    backup = str(results / "ours"), f"--key-file={results / 'key'}"
    _make_cold(site.directory)
    with measured(site.pids) as cost:
        code.penncloud(site.first, ["backup", *backup], LIMIT_S)
    yield "backup", cost
    site.stop()
    machine = Machine(results / "cloud")
    restore = ["restore", *backup, *site.options, *port_options(free_base_port())]
    _make_cold(results)
    try:
        cost = _measure_restore(code, machine, restore)
        machine.run("restore", *backup, "--access-only", "--reopen=all")
        data.check(machine)
    finally:
        machine.lose_power()
    yield "restore", cost
    yield _SYNCED, cost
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


# -- restic ---------------------------------------------------------------------------------------


def _write_files(directory: Path, data: Data) -> float:
    """Write the items that are missing in a directory, and return the size of all in MB."""
    size = 0
    for number in range(data.count):
        path = directory / data.path(number)
        if not path.exists():
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(data.content(number))
        size += path.stat().st_size
    return size / MB


def _measure_restic(files: Path, results: Path, data: Data) -> Costs:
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
    _make_cold(files)
    yield "backup", restic("backup", ".")
    restored = results / "files"
    restore = "restore", "latest", f"--target={restored}"
    _make_cold(results)
    with measured(list) as synced:
        cost = restic(*restore)
        os.sync()
    yield "restore", cost
    yield _SYNCED, synced
    _compare_and_delete(restored, data)
    _make_cold(results)
    yield _VERIFIED, restic(*restore, "--verify")
    _compare_and_delete(restored, data)


def _compare_and_delete(restored: Path, data: Data) -> None:
    for number in _sample(data):
        if (restored / data.path(number)).read_bytes() != data.content(number):
            sys.exit(f"restic's file {number} differs")
    shutil.rmtree(restored)


if __name__ == "__main__":
    main()
