"""Measures the CPU time of seven everyday requests, beside that of an earlier commit.

    python -m bench.everyday                               # beside the previous release; three minutes
    python -m bench.everyday --against HEAD --only poll,inbox
    python -m bench.everyday --against none --only folder --requests 2000 --rounds 1

One client uses `penncloud up --single` with its default settings. The user has at least 60 mails, 60 chat
messages and a folder with 160 files. The time is that of the server and all its child processes, until three
seconds after the last request. With changing data, it includes a change before every fifth page or poll.
The words of new files are indexed later than that, so these requests are also shown after twelve seconds.
The two servers take turns of five requests, so that other load on the machine affects both alike.
Every answer is checked; the exit code is 1 if one is wrong.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import signal
import sys
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import ExitStack, closing
from itertools import count
from pathlib import Path
from statistics import geometric_mean
from typing import Final

from attrs import evolve, frozen

from bench.day import history
from bench.day.clients import Browser, SyncClient, WrongAnswer, deliver
from bench.day.setups import Servers, start
from bench.directories import temporary_directory
from bench.idle import server_usage
from bench.revisions import WORKING_TREE, Revision, checked_out
from tests.packaging.releases import PREVIOUS
from tests.processes.user import User

_NAME: Final = "lena"
_MESSAGES: Final = 60
_FILES: Final = 160
_CHANGE_EVERY: Final = 5
_WARM_UP_REQUESTS: Final = 5
# New files are indexed within so many times `--settle`. That must not count for the next requests.
_INDEXING_FACTOR: Final = 4


class _Client:
    """The programs of one user. Each page and poll has to show the latest change."""

    def __init__(self, revision: Revision, servers: Servers, language: str) -> None:
        self.name = revision.name
        self._servers = servers
        User(f"http://localhost:{servers.web_port}", _NAME).sign_up(history.PASSWORD)
        created = revision.penncloud(servers.cluster, ["user", "app-password", _NAME, "--label=PC"])
        self._sync = SyncClient(servers.web_port, _NAME, created.split()[-1].decode())
        self._browser = Browser(servers.web_port, _NAME)
        if language:
            self._browser.headers["Accept-Language"] = language
        # They count down, so that the newest file is on the first page of its folder.
        self._numbers = count(999_999, -1)
        self._newest_mail = self._newest_post = self._newest_file = ""

    async def fill(self) -> None:
        await self._browser.log_in()
        for folder in ("notes", "uploads"):
            await self._sync.request("MKCOL", f"/remote.php/dav/files/{_NAME}/{folder}", status=201)
        for _ in range(_FILES):
            await self.add_note()
        for _ in range(_MESSAGES):
            await self.deliver()
            await self.post()

    def close(self) -> None:
        self._sync.close()
        self._browser.close()

    def server_cpu_s(self) -> float:
        return sum(each.cpu_s for each in server_usage(self._servers.pids).values())

    async def upload(self, folder: str = "uploads") -> str:
        number = next(self._numbers)
        name = f"note-{number}.txt"
        await self._sync.upload(f"{folder}/{name}", history.text(number, 3000))
        return name

    async def add_note(self) -> None:
        self._newest_file = await self.upload("notes")

    async def deliver(self) -> None:
        number = next(self._numbers)
        message = history.message(_NAME, number, time.time())
        message += history.text(number, 4000 - len(message))
        await deliver(self._servers.smtp_port, _NAME, message)
        self._newest_mail = history.subject(number)

    async def post(self) -> None:
        token = f"{next(self._numbers):032x}"
        self._newest_post = f"Lunch at noon, says {token}"
        body = json.dumps({"id": token, "text": self._newest_post}).encode()
        headers = {"Content-Type": "application/json"}
        await self._browser.request("POST", "/chat/c/general/messages", body, headers)

    async def poll(self) -> None:
        # The polls of a real client are too far apart to share a connection.
        self._sync.close()
        await self._sync.poll()

    async def home(self) -> None:
        await self._browser.page("/", self._newest_mail.encode())

    async def inbox(self) -> None:
        await self._browser.page("/mail", self._newest_mail.encode())

    async def chat(self) -> None:
        await self._browser.page("/chat", self._newest_post.encode())

    async def folder(self) -> None:
        await self._browser.page("/files/notes/", self._newest_file.encode())

    async def check_stored(self) -> None:
        """Check that the latest upload and the latest mail have arrived."""
        await self._sync.download(0)
        await self.inbox()


_Action = Callable[[_Client], Awaitable[object]]


@frozen
class _Load:
    title: str
    request: _Action
    change: _Action | None = None

    @property
    def adds_files(self) -> bool:
        return (self.change or self.request) in (_Client.upload, _Client.add_note)

    async def send(self, client: _Client, requests: int) -> None:
        for number in range(requests):
            if self.change and number % _CHANGE_EVERY == 0:
                await self.change(client)
            await self.request(client)


_LOADS: Final = {
    "poll": _Load("poll of a sync client", _Client.poll, _Client.upload),
    "upload": _Load("upload of 3 kB", _Client.upload),
    "delivery": _Load("delivery of 4 kB", _Client.deliver),
    "home": _Load("home page", _Client.home, _Client.deliver),
    "inbox": _Load("inbox page", _Client.inbox, _Client.deliver),
    "chat": _Load("chat page", _Client.chat, _Client.post),
    "folder": _Load("folder page", _Client.folder, _Client.add_note),
}


def main() -> None:
    arguments = _parse_arguments()
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with ExitStack() as stack:
        revisions = [evolve(WORKING_TREE, python=arguments.python)]
        if arguments.against != "none":
            revisions.append(stack.enter_context(checked_out(arguments.against)))
        clients = []
        for revision in revisions:
            directory = stack.enter_context(temporary_directory())
            servers = stack.enter_context(start("single", Path(directory), revision))
            print(f"{revision.name}: pid {servers.pids['penncloud']}", flush=True)
            clients.append(_Client(revision, servers, arguments.language))
        try:
            asyncio.run(_compare(clients, arguments))
        except WrongAnswer as error:
            sys.exit(f"wrong answer: {error}")


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m bench.everyday",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    against = f"a commit, or none (default: {PREVIOUS.version})"
    add("--against", default=PREVIOUS.commit, metavar="REV", help=against)
    add("--only", default=",".join(_LOADS), metavar="NAMES", help="default: %(default)s")
    add("--requests", type=int, default=200, help="in each round (default: %(default)s)")
    add("--rounds", type=int, default=2, help="default: %(default)s")
    add("--settle", type=float, default=3.0, help="seconds for background work (default: 3)")
    add("--language", default="", metavar="TAG", help="of the browser, such as de-DE")
    add("--python", default=sys.executable, metavar="PATH", help="interpreter of the working tree")
    arguments = parser.parse_args()
    if not set(arguments.only.split(",")) <= set(_LOADS):
        parser.error(f"--only: choose from {', '.join(_LOADS)}")
    if min(arguments.requests, arguments.rounds) < 1:
        parser.error("expected at least one request and one round")
    return arguments


async def _compare(clients: Sequence[_Client], arguments: argparse.Namespace) -> None:
    changing = [_LOADS[name] for name in arguments.only.split(",")]
    unchanged = [evolve(load, change=None) for load in changing if load.change]
    with ExitStack() as stack:
        for client in clients:
            await stack.enter_context(closing(client)).fill()
            for load in changing:
                await load.send(client, _WARM_UP_REQUESTS)
        await asyncio.sleep(_INDEXING_FACTOR * arguments.settle)
        for title, loads in (("without changes", unchanged), ("with changing data", changing)):
            if not loads:
                continue
            heads = [title, *(f"{client.name}, ms" for client in clients)]
            heads += ["ratio"] * (len(clients) - 1)
            print(f"\n| {' | '.join(heads)} |\n|{'---|' * len(heads)}", flush=True)
            rows, with_indexing = [], {}
            for load in loads:
                times_ms, later_ms = await _measure_ms(load, clients, arguments)
                _print_row(load.title, times_ms)
                rows.append(times_ms)
                if load.adds_files:
                    with_indexing[f"{load.title}, until the words are indexed"] = later_ms
            columns = zip(*rows, strict=True)
            _print_row("geometric mean", [geometric_mean(ms) if all(ms) else 0 for ms in columns])
            for row in with_indexing.items():
                _print_row(*row)
        for client in clients:
            await client.check_stored()


async def _measure_ms(
    load: _Load, clients: Sequence[_Client], arguments: argparse.Namespace
) -> tuple[list[float], list[float]]:
    """Return the CPU time of one request on each server: after `--settle`, and after any indexing."""
    times_ms, later_ms = dict.fromkeys(clients, 0.0), dict.fromkeys(clients, 0.0)
    requests = arguments.rounds * arguments.requests

    def add_used(totals_ms: dict[_Client, float], before_s: dict[_Client, float]) -> None:
        for client in clients:
            totals_ms[client] += 1000 * (client.server_cpu_s() - before_s[client]) / requests

    for _ in range(arguments.rounds):
        before_s = {client: client.server_cpu_s() for client in clients}
        for left in range(arguments.requests, 0, -_CHANGE_EVERY):
            for client in clients:
                await load.send(client, min(left, _CHANGE_EVERY))
        await asyncio.sleep(arguments.settle)
        add_used(times_ms, before_s)
        if load.adds_files:
            await asyncio.sleep((_INDEXING_FACTOR - 1) * arguments.settle)
        add_used(later_ms, before_s)
    return list(times_ms.values()), list(later_ms.values())


def _print_row(title: str, times_ms: Sequence[float]) -> None:
    # A very short run can stay below one tick of the kernel's counters.
    ratios = [f"{times_ms[0] / other:.2f}" if other else "" for other in times_ms[1:]]
    print(f"| {' | '.join([title, *(f'{ms:.2f}' for ms in times_ms), *ratios])} |", flush=True)


if __name__ == "__main__":
    main()
