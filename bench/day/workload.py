"""What the users of an organisation do, and how long they wait for it.

Requests begin at planned times, whether earlier ones are answered or not, and their latency counts from then.
"""

from __future__ import annotations

import asyncio
import random
import re
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import closing
from functools import partial
from itertools import count
from typing import Any, Final

from attrs import Factory, define, frozen

from bench.day import history
from bench.day.clients import (
    Browser,
    MailProgram,
    PushSocket,
    SyncClient,
    WrongAnswer,
    deliver,
    find,
)
from bench.day.setups import Servers
from penncloud.services.cloud import Cloud

POLL_S: Final = 30.0
_RENEW_IDLE_S: Final = 600.0
_RECONNECT_S: Final = 5.0
_TIMEOUT_S: Final = 120.0
# The messages and the files of an ordinary user.
_SMALL: Final = 20
# One of so many users has a browser open.
_BROWSER_EVERY: Final = 10
# One of so many requests is for the large mailbox or the large tree.
_LARGE_EVERY: Final = 10
# Sizes in bytes, each for the same share of the requests.
_ATTACHMENTS: Final = (0,) * 9 + (200_000,)
_UPLOADS: Final = (3_000,) * 12 + (100_000,) * 7 + (2_000_000,)
_FAILURES: Final = (WrongAnswer, OSError, EOFError)


@frozen
class Organisation:
    """The first user has a mailbox with `messages`, and the second one a tree with `files`."""

    users: int
    messages: int
    files: int

    def sizes(self, number: int) -> tuple[int, int]:
        """Return how many messages and files a user has."""
        return self.messages if number == 0 else _SMALL, self.files if number == 1 else _SMALL

    async def fill(self, cloud: Cloud) -> None:
        for number in range(self.users):
            name, (messages, files) = history.user_name(number), self.sizes(number)
            await history.add_user(cloud, name)
            await history.add_messages(cloud, name, messages)
            await history.add_files(cloud, name, files)


@define
class Record:
    """Latencies in seconds and errors, by kind of request."""

    latencies: defaultdict[str, list[float]] = Factory(lambda: defaultdict(list))
    errors: defaultdict[str, list[str]] = Factory(lambda: defaultdict(list))


@define
class _User:
    name: str
    messages: int
    files: int
    sync: SyncClient
    browser: Browser
    # A word in the subject of the last message whose delivery was confirmed.
    newest: str
    # Set when the sync client is told of the next change.
    told: asyncio.Event = Factory(asyncio.Event)


@frozen
class _Activity:
    """`per_hour` is for each user of the organisation. It depends on `data`: "mail", "files" or ""."""

    per_hour: float
    data: str
    run: Callable[[_User], Awaitable[object]]
    needs_browser: bool = False


class Day:
    """The programs of all users. `speed` multiplies all rates. With `uses_push`, nobody polls."""

    def __init__(
        self, organisation: Organisation, servers: Servers, speed: float, *, uses_push: bool = False
    ) -> None:
        self.record = Record()
        self.reconnections = 0
        self._servers = servers
        self._speed = speed
        self._uses_push = uses_push
        self._random = random.Random(1)
        self._numbers = count(max(organisation.messages, organisation.files, _SMALL))
        self._users: list[_User] = []
        for number in range(organisation.users):
            name, (messages, files) = history.user_name(number), organisation.sizes(number)
            clients = SyncClient(servers.web_port, name), Browser(servers.web_port, name)
            self._users.append(
                _User(name, messages, files, *clients, history.subject(messages - 1))
            )
        self._large = {"mail": self._users[0], "files": self._users[1]}
        self._with_browser = [*self._users[:2], *self._users[2::_BROWSER_EVERY]]
        self._requests: set[asyncio.Task[None]] = set()
        self._listeners: set[asyncio.Task[None]] = set()
        # Messages that no mail program has fetched yet, by a word of their subject.
        self._on_the_way: dict[bytes, asyncio.Future[bytes]] = {}
        self.activities = {
            "delivery": _Activity(12, "mail", self._deliver),
            "phone checks mail": _Activity(2, "mail", self._check_mail),
            "upload": _Activity(6, "files", self._upload),
            "download": _Activity(3, "files", self._download),
            "inbox page": _Activity(6, "mail", self._inbox, True),
            "search and read a message": _Activity(2, "mail", self._search_mail, True),
            "folder page": _Activity(6, "files", self._folder, True),
            "search for a file": _Activity(1, "files", self._search_files, True),
            "chat message": _Activity(1, "", self._chat, True),
        }

    async def arrive(self, seconds: float) -> None:
        """Connect all programs within this time, as after a restart. Then use the large data once."""
        began = time.monotonic()
        for user in self._users:
            at = began + self._random.uniform(0, seconds)
            self._plan(self._start_mail_program(user, at))
            self._plan(self._request("sync client connects", at, partial(self._start_sync, user)))
        await self._finish()
        for user in self._with_browser:
            await self._request("browser logs in", time.monotonic(), user.browser.log_in)
            self._listen("live updates", user.browser.listen())
        for name, activity in self.activities.items():
            if activity.data:
                self._plan_activity(name, self._large[activity.data], time.monotonic())
                await self._finish()

    async def work(self, seconds: float) -> None:
        """Send the requests of this time, and wait for their answers."""
        began, interval_s = time.monotonic(), POLL_S / self._speed
        for user in self._users:
            at = began + self._random.uniform(0, interval_s)
            if not self._uses_push:
                self._plan(self._poll(user, at, began + seconds))
        for name, activity in self.activities.items():
            users = self._with_browser if activity.needs_browser else self._users
            total = activity.per_hour * len(self._users) * self._speed * seconds / 3600
            for number in range(max(1, round(total))):
                user = self._random.choice(users)
                if activity.data and number % _LARGE_EVERY == 0:
                    user = self._large[activity.data]
                self._plan_activity(name, user, began + self._random.uniform(0, seconds))
        await asyncio.sleep(seconds)
        await self._finish()

    async def leave(self) -> None:
        for task in self._listeners:
            task.cancel()
        await asyncio.gather(*self._listeners, return_exceptions=True)
        for user in self._users:
            user.sync.close()
            user.browser.close()

    # -- planning and timing ------------------------------------------------------------------------

    def _plan(self, request: Coroutine[Any, Any, None]) -> None:
        self._requests.add(asyncio.create_task(request))

    async def _finish(self) -> None:
        while self._requests:
            await self._requests.pop()

    def _plan_activity(self, name: str, user: _User, at: float) -> None:
        activity = self.activities[name]
        kind = self._kind(name, user, activity.data)
        self._plan(self._request(kind, at, lambda: activity.run(user)))

    def _kind(self, name: str, user: _User, data: str) -> str:
        return f"{name}, large" if user is self._large.get(data) else name

    async def _request(self, kind: str, at: float, run: Callable[[], Awaitable[object]]) -> None:
        await asyncio.sleep(at - time.monotonic())
        try:
            async with asyncio.timeout(_TIMEOUT_S):
                await run()
        except _FAILURES as error:
            self.record.errors[kind].append(repr(error))
        else:
            self.record.latencies[kind].append(time.monotonic() - at)

    def _listen(self, kind: str, listener: Coroutine[Any, Any, None]) -> None:
        async def run() -> None:
            try:
                await listener
            except _FAILURES as error:
                self.record.errors[kind].append(repr(error))

        self._listeners.add(asyncio.create_task(run()))

    # -- programs that run all day ------------------------------------------------------------------

    async def _start_mail_program(self, user: _User, at: float) -> None:
        async def connect() -> None:
            port = self._servers.imap_port
            while True:
                try:
                    program = await MailProgram.open(
                        port, user.name, history.PASSWORD, user.messages
                    )
                except ConnectionError:
                    self.reconnections += 1
                    await asyncio.sleep(self._random.uniform(1, 2) * _RECONNECT_S)
                else:
                    self._listen("idle mail program", self._wait_for_mail(program))
                    return

        await self._request(self._kind("mail program connects", user, "mail"), at, connect)

    async def _wait_for_mail(self, program: MailProgram) -> None:
        fetched, seconds = program.messages, self._random.uniform(0, _RENEW_IDLE_S)
        with closing(program):
            while True:
                await program.idle(seconds / self._speed)
                seconds = _RENEW_IDLE_S
                while fetched < program.messages:
                    fetched += 1
                    text = await program.command(f"UID FETCH {fetched} (FLAGS BODY.PEEK[])")
                    awaited = self._on_the_way.pop(find(rb"Subject: (\w+)", text), None)
                    if awaited is None:
                        raise WrongAnswer(f"message {fetched} was not sent, or arrives twice")
                    if not awaited.done():
                        awaited.set_result(text)
                    await program.command(f"UID STORE {fetched} +FLAGS.SILENT (\\Seen)")

    async def _start_sync(self, user: _User) -> None:
        await user.sync.connect()
        if self._uses_push:
            socket = await PushSocket.open(self._servers.web_port, user.name)
            self._listen("idle sync client", self._wait_for_files(user, socket))

    async def _wait_for_files(self, user: _User, socket: PushSocket) -> None:
        with closing(socket):
            while True:
                await socket.expect("notify_file")
                user.told.set()
                user.told = asyncio.Event()

    async def _poll(self, user: _User, at: float, end: float) -> None:
        async def poll() -> None:
            for path in (await user.sync.poll())[-1:]:
                kind = self._kind("sync client lists changes", user, "files")
                self._plan(self._request(kind, time.monotonic(), partial(user.sync.discover, path)))

        while at < end:
            await self._request(self._kind("sync client polls", user, "files"), at, poll)
            at += POLL_S / self._speed

    # -- activities ---------------------------------------------------------------------------------

    async def _deliver(self, user: _User) -> None:
        number = next(self._numbers)
        attached = self._random.randbytes(self._random.choice(_ATTACHMENTS))
        message = history.message(user.name, number, time.time(), attached)
        word, began = history.subject(number), time.monotonic()
        fetched = self._on_the_way[word.encode()] = asyncio.get_running_loop().create_future()

        async def arrival() -> None:
            if message not in await fetched:
                raise WrongAnswer(f"{word} has arrived with another text")

        await deliver(self._servers.smtp_port, user.name, message)
        user.newest = word
        kind = self._kind("delivery until the idle program has it", user, "mail")
        self._plan(self._request(kind, began, arrival))

    async def _check_mail(self, user: _User) -> None:
        port, newest = self._servers.imap_port, user.newest
        program = await MailProgram.open(port, user.name, history.APP_PASSWORD, user.messages)
        with closing(program):
            first = max(1, program.messages - 49)
            found = await program.command(f"UID FETCH {first}:* (FLAGS RFC822.SIZE ENVELOPE)")
            find(newest.encode(), found)

    async def _upload(self, user: _User) -> None:
        project, folder, _ = history.file_path(self._random.randrange(user.files))
        content = self._random.randbytes(self._random.choice(_UPLOADS))
        path = f"{project}/{folder}/upload-{next(self._numbers)}.bin"
        told, began = user.told, time.monotonic()

        async def sync() -> None:
            await told.wait()
            await user.sync.discover(path)

        await user.sync.upload(path, content)
        if self._uses_push:
            kind = self._kind("upload until the sync client has listed it", user, "files")
            self._plan(self._request(kind, began, sync))

    async def _download(self, user: _User) -> None:
        await user.sync.download(self._random.randrange(user.files))

    async def _inbox(self, user: _User) -> None:
        await user.browser.page("/mail", user.newest.encode())

    async def _search_mail(self, user: _User) -> None:
        word = history.subject(self._random.randrange(user.messages))
        link = await user.browser.page(f"/mail/search?q={word}", rb'href="(/mail/inbox/\d+)')
        await user.browser.page(link.decode(), word.encode())

    async def _folder(self, user: _User) -> None:
        number = self._random.randrange(0, user.files, history.FILES_PER_FOLDER)
        project, folder, name = history.file_path(number)
        await user.browser.page(f"/files/{project}/{folder}/", re.escape(name).encode())

    async def _search_files(self, user: _User) -> None:
        path = history.file_path(self._random.randrange(user.files))
        await user.browser.page(f"/file/search?q={path[-1]}", re.escape("/".join(path)).encode())

    async def _chat(self, user: _User) -> None:
        await user.browser.chat(f"{next(self._numbers):032x}")
