"""What the users of an organisation do, and how long they wait for it.

Activities begin at planned times, whether earlier ones are answered or not. Their latency counts from then.
"""

from __future__ import annotations

import asyncio
import random
import re
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator
from contextlib import asynccontextmanager, closing, contextmanager
from functools import lru_cache, partial
from itertools import count
from typing import Any, Final

from attrs import Factory, define, frozen

from bench.day import history, partner
from bench.day.clients import Browser, MailProgram, WrongAnswer, deliver, find, submit
from bench.day.desktop import TEAM, DesktopClient
from bench.day.office import TEAM_FILES, Administrator, Office, team_file
from bench.day.offline import UPDATE_S, OfflineCopy
from bench.day.record import Record, Times
from penncloud.services.cloud import Cloud

# A file is saved in the team folder at this interval, however many users there are.
SAVE_S: Final = 30.0
_RENEW_IDLE_S: Final = 600.0
_TIMEOUT_S: Final = 60.0
_BACKUP_TIMEOUT_S: Final = 600.0
_CONNECTING_AT_ONCE: Final = 8
# The programs have caught up if they have sent no request for this time.
_QUIET_S: Final = 0.5
# The messages and the files of an ordinary user.
_SMALL: Final = 20
# One of so many users has a browser open.
_BROWSER_EVERY: Final = 10
# So many users have the same address, as in an office.
_PER_ADDRESS: Final = 1000
# The share of the requests that is for the large mailbox or the large tree.
_LARGE_SHARE: Final = 0.1
# Sizes in bytes, each for the same share of the requests. A message has an attachment or HTML.
_MESSAGES: Final = ((0, 0),) * 6 + ((0, 40_000),) * 3 + ((200_000, 0),)
_UPLOADS: Final = (3_000,) * 12 + (100_000,) * 7 + (2_000_000,)
_FAILURES: Final = (WrongAnswer, OSError, EOFError)

_team_file = lru_cache(2 * TEAM_FILES)(team_file)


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


@define(eq=False)
class _User:
    name: str
    messages: int
    files: int
    sync: DesktopClient
    browser: Browser
    # None if the user has no browser open.
    offline: OfflineCopy | None
    # A word in the subject of the last message whose delivery was confirmed.
    newest: str
    # The numbers of the saves in the team folder that the sync client has downloaded.
    saves: set[int]
    # The programs that stay connected.
    listeners: list[asyncio.Task[None]] = Factory(list)
    is_connected: bool = False


@frozen
class Activity:
    """`per_hour` is for each user of the organisation. It depends on `data`: "mail", "files" or ""."""

    per_hour: float
    data: str
    run: Callable[[_User], Awaitable[object]]
    needs_browser: bool = False


class Day:
    """The programs of all users, and the administrator. `speed` multiplies the rates of `activities`."""

    def __init__(self, organisation: Organisation, office: Office, speed: float) -> None:
        self.record = Record()
        self._office = office
        self._servers = office.servers
        self._speed = speed
        self._random = random.Random(1)
        self._numbers = count(max(organisation.messages, organisation.files, _SMALL))
        self._saves = count(TEAM_FILES)
        self._administrator = Administrator(office)
        self._accounts = [
            self._user(
                history.user_name(number),
                history.APP_PASSWORD,
                organisation.sizes(number),
                has_browser=number < 2 or number % _BROWSER_EVERY == 2,
            )
            for number in range(organisation.users)
        ]
        for number, user in enumerate(self._accounts):
            user.sync.address = user.browser.address = f"127.0.0.{1 + number // _PER_ADDRESS}"
        self._staff: list[_User] = []
        self._newcomers: asyncio.Queue[_User] = asyncio.Queue()
        self._large = {"mail": self._accounts[0], "files": self._accounts[1]}
        self._tasks: set[asyncio.Task[None]] = set()
        self._running_in_background = 0
        # Messages that have not reached their recipient yet, by a word of their subject.
        self._on_the_way: dict[bytes, asyncio.Future[bytes]] = {}
        self.activities = {
            "delivery": Activity(12, "mail", self._deliver),
            "sending mail": Activity(3, "", self._send),
            "phone checks mail": Activity(2, "mail", self._check_mail),
            "upload": Activity(6, "files", self._upload),
            "download": Activity(3, "files", self._download),
            "inbox page": Activity(6, "mail", self._inbox, True),
            "search and read a message": Activity(2, "mail", self._search_mail, True),
            "folder page": Activity(6, "files", self._folder, True),
            "search for a file": Activity(1, "files", self._search_files, True),
            "chat message": Activity(1, "", self._chat, True),
        }
        # What concerns the whole organisation. Each records its own requests.
        self.events: dict[str, Callable[[], Coroutine[Any, Any, None]]] = {
            "save in the team folder": self._save,
            "somebody joins": self._join,
            "somebody leaves": self._leave,
            "backup": self._back_up,
        }

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Run the partner's mail server, and disconnect all programs at the end."""
        office = self._office
        with closing(await partner.serve(office.partner_listener, office.partner_tls, self._got)):
            try:
                yield
            finally:
                for user in self._staff:
                    await self._disconnect(user)
                self._administrator.close()

    async def set_staff(self, users: int) -> None:
        """Make the first `users` accounts the members of the group, and connect only their programs."""
        for number, user in enumerate(self._staff):
            if number >= users or any(task.done() for task in user.listeners):
                await self._disconnect(user)
        self._staff = self._accounts[:users]
        members = {"members": [user.name for user in self._staff]}
        await self._administrator.call("PUT", f"/groups/{TEAM}/members", members)
        waiting = (user for user in self._staff if not user.is_connected)

        async def connect() -> None:
            for user in waiting:
                await self._request("all programs connect", partial(self._connect, user))

        await asyncio.gather(*(connect() for _ in range(_CONNECTING_AT_ONCE)))
        await self._finish()

    async def warm_up(self) -> None:
        """Run each activity once, so that the servers have loaded their code and the large accounts."""
        for name, activity in self.activities.items():
            user = self._large.get(activity.data, self._staff[0])
            await self._request(name, partial(activity.run, user))
        await self._finish()

    async def work(self, seconds: float) -> None:
        """Send the requests of this time, and wait until they have had their effects.

        Besides the activities and the saves, there is one backup, one person joins, and one leaves.
        """
        began = time.monotonic()
        for name, activity in self.activities.items():
            users = self._users_of(activity)
            total = activity.per_hour * len(self._staff) * self._speed * seconds / 3600
            for _ in range(max(1, round(total))):
                user = self._random.choice(users)
                kind = name
                if activity.data and self._random.random() < _LARGE_SHARE:
                    user = self._large[activity.data]
                    kind = f"{name}, large"
                at = began + self._random.uniform(0, seconds)
                self._plan(self._request(kind, partial(activity.run, user), at))
        for user in self._staff:
            if user.offline:
                for after_s in _repeated(self._random.uniform(0, UPDATE_S), UPDATE_S, seconds):
                    self._plan(_after(after_s, partial(self._update_copy, user)))
        for after_s in _repeated(min(seconds, SAVE_S) / 10, SAVE_S, seconds):
            self._plan(_after(after_s, self._save))
        for share, event in ((0.3, self._back_up), (0.5, self._join), (0.7, self._leave)):
            self._plan(_after(share * seconds, event))
        await asyncio.sleep(seconds)
        await self._finish()

    async def repeat(self, name: str, times: int) -> None:
        """Run only this activity, for ordinary users in turns, and wait for its effects."""
        activity = self.activities[name]
        users = self._users_of(activity)
        users = users[2:] or users
        for number in range(times):
            turn = number % len(users)
            if turn == 0:
                await self._finish_tasks()  # Otherwise a program could catch up with two at once.
            await self._request(name, partial(activity.run, users[turn]))
        await self._finish()

    async def run_event(self, name: str) -> None:
        await self.events[name]()
        await self._finish()

    def _users_of(self, activity: Activity) -> list[_User]:
        return [user for user in self._staff if user.offline or not activity.needs_browser]

    # -- planning and timing ------------------------------------------------------------------------

    def _plan(self, work: Coroutine[Any, Any, None]) -> None:
        self._tasks.add(asyncio.create_task(work))

    async def _finish_tasks(self) -> None:
        while self._tasks:
            await self._tasks.pop()

    async def _finish(self) -> None:
        """Wait for all planned work, and then until the programs are quiet."""
        await self._finish_tasks()
        with self._noting_errors("programs become quiet"):
            async with asyncio.timeout(_TIMEOUT_S):
                requests = -1
                while self._running_in_background or requests != len(self.record.requests):
                    requests = len(self.record.requests)
                    await asyncio.sleep(_QUIET_S)

    async def _request(
        self, kind: str, run: Callable[[], Awaitable[object]], at: float | None = None
    ) -> None:
        at = at or time.monotonic()
        await asyncio.sleep(at - time.monotonic())
        await self._measure(self.record.foreground, kind, at, run)

    def _expect(self, kind: str, since: float, wait: Callable[[], Awaitable[object]]) -> None:
        """Record the delay until a change has had an effect."""
        self._plan(self._measure(self.record.delays, kind, since, wait))

    async def _measure(
        self, times: Times, kind: str, since: float, run: Callable[[], Awaitable[object]]
    ) -> None:
        with self._noting_errors(kind):
            async with asyncio.timeout(_TIMEOUT_S):
                await run()
            times[kind].append(time.monotonic() - since)

    @contextmanager
    def _time_in_background(self, kind: str) -> Iterator[None]:
        began = time.monotonic()
        self._running_in_background += 1
        try:
            yield
        finally:
            self._running_in_background -= 1
        self.record.background[kind].append(time.monotonic() - began)

    @contextmanager
    def _noting_errors(self, kind: str) -> Iterator[None]:
        try:
            yield
        except* _FAILURES as errors:
            self.record.errors[kind].append(repr(errors.exceptions[0]))

    # -- programs that run all day ------------------------------------------------------------------

    def _user(
        self, name: str, password: str, sizes: tuple[int, int], *, has_browser: bool
    ) -> _User:
        port, tls, timer = self._servers.web_port, self._office.tls, self._time_in_background
        saves: set[int] = set()
        browser = Browser(port, name, tls)
        browser.headers["Accept-Encoding"] = "gzip"
        return _User(
            name=name,
            messages=sizes[0],
            files=sizes[1],
            sync=DesktopClient(port, (name, password), tls, timer, partial(_note_save, saves)),
            browser=browser,
            offline=OfflineCopy(browser, timer) if has_browser else None,
            newest=history.subject(sizes[0] - 1),
            saves=saves,
        )

    async def _connect(self, user: _User) -> None:
        await self._disconnect(user)
        program = await self._open_inbox(user)
        self._listen(user, "idle mail client", self._wait_for_mail(program))
        socket = await user.sync.start(has_files=True)
        self._listen(user, "sync client", user.sync.follow(socket))
        if user.offline:
            if "X-CSRF-Token" not in user.browser.headers:
                await user.browser.log_in()
            self._listen(user, "live updates", user.browser.listen())
            await user.offline.start()
        user.is_connected = True

    async def _disconnect(self, user: _User) -> None:
        for task in user.listeners:
            task.cancel()
        await asyncio.gather(*user.listeners, return_exceptions=True)
        user.listeners.clear()
        user.sync.close()
        user.browser.close()
        user.is_connected = False

    def _listen(self, user: _User, kind: str, listener: Coroutine[Any, Any, None]) -> None:
        async def run() -> None:
            with self._noting_errors(kind):
                await listener

        user.listeners.append(asyncio.create_task(run()))

    async def _open_inbox(self, user: _User) -> MailProgram:
        port, tls = self._servers.imap_port, self._office.tls
        login = user.name, history.APP_PASSWORD
        return await MailProgram.open(port, *login, user.messages, tls, address=user.sync.address)

    async def _wait_for_mail(self, program: MailProgram) -> None:
        fetched, seconds = program.messages, self._random.uniform(0, _RENEW_IDLE_S)
        with closing(program):
            while True:
                await program.idle(seconds)
                seconds = _RENEW_IDLE_S
                while fetched < program.messages:
                    fetched += 1
                    self._got(await program.command(f"UID FETCH {fetched} (FLAGS BODY.PEEK[])"))
                    await program.command(f"UID STORE {fetched} +FLAGS.SILENT (\\Seen)")

    def _got(self, message: bytes) -> None:
        word = find(rb"\nSubject: (\w+)", message)
        awaited = self._on_the_way.pop(word, None)
        if awaited is None:
            self.record.errors["mail"].append(f"{word!r} was not sent, or arrives twice")
        elif not awaited.done():
            awaited.set_result(message)

    async def _update_copy(self, user: _User) -> None:
        assert user.offline is not None
        with self._noting_errors("offline copy"):
            async with asyncio.timeout(_TIMEOUT_S):
                await user.offline.update()

    # -- activities ---------------------------------------------------------------------------------

    async def _deliver(self, user: _User) -> None:
        number, message = self._message(user)
        sending = deliver(self._servers.smtp_port, user.name, message, self._office.tls)
        await self._follow_mail("mail reaches the mail client", number, message, sending)
        user.newest = history.subject(number)

    async def _send(self, user: _User) -> None:
        number, received = self._message(user)
        parties = f"From: {user.name}@penncloud\r\nTo: partner@example.org\r\n".encode()
        message = parties + received.split(b"\r\n", 2)[2]
        sending = submit(self._servers.submission_port, user.name, message, self._office.tls)
        await self._follow_mail("mail reaches the other server", number, message, sending)

    def _message(self, user: _User) -> tuple[int, bytes]:
        number = next(self._numbers)
        # In turns, so that any ten messages cost the same.
        attached_bytes, html_bytes = _MESSAGES[number % len(_MESSAGES)]
        attached = self._random.randbytes(attached_bytes)
        return number, history.message(user.name, number, time.time(), attached, html_bytes)

    async def _follow_mail(
        self, kind: str, number: int, message: bytes, sending: Awaitable[None]
    ) -> None:
        word, began = history.subject(number), time.monotonic()
        received = self._on_the_way[word.encode()] = asyncio.get_running_loop().create_future()

        async def arrival() -> None:
            if message.partition(b"\r\n\r\n")[2] not in await received:
                raise WrongAnswer(f"{word} has arrived with another text")

        await sending
        self._expect(kind, began, arrival)

    async def _check_mail(self, user: _User) -> None:
        newest = user.newest
        with closing(await self._open_inbox(user)) as program:
            first = max(1, program.messages - 49)
            found = await program.command(f"UID FETCH {first}:* (FLAGS RFC822.SIZE ENVELOPE)")
            find(newest.encode(), found)

    async def _upload(self, user: _User) -> None:
        project, folder, _ = history.file_path(self._random.randrange(user.files))
        number, began = next(self._numbers), time.monotonic()
        path = f"{project}/{folder}/upload-{number}.bin"
        await user.sync.upload(path, self._random.randbytes(_UPLOADS[number % len(_UPLOADS)]))
        is_listed = partial(user.sync.has, path)
        self._expect("own upload is listed", began, partial(user.sync.wait_until, is_listed))

    async def _download(self, user: _User) -> None:
        await user.sync.download(self._random.randrange(user.files))

    async def _page(self, user: _User, path: str, pattern: bytes) -> bytes:
        """Load a page, whose script then updates the offline copy."""
        found = await user.browser.page(path, pattern)
        self._plan(self._update_copy(user))
        return found

    async def _inbox(self, user: _User) -> None:
        await self._page(user, "/mail", user.newest.encode())

    async def _search_mail(self, user: _User) -> None:
        word = history.subject(self._random.randrange(user.messages))
        link = await user.browser.page(f"/mail/search?q={word}", rb'href="(/mail/inbox/\d+)')
        await self._page(user, link.decode(), word.encode())

    async def _folder(self, user: _User) -> None:
        number = self._random.randrange(0, user.files, history.FILES_PER_FOLDER)
        project, folder, name = history.file_path(number)
        await self._page(user, f"/files/{project}/{folder}/", re.escape(name).encode())

    async def _search_files(self, user: _User) -> None:
        path = history.file_path(self._random.randrange(user.files))
        await self._page(user, f"/file/search?q={path[-1]}", re.escape("/".join(path)).encode())

    async def _chat(self, user: _User) -> None:
        await user.browser.chat(f"{next(self._numbers):032x}")

    # -- events -------------------------------------------------------------------------------------

    async def _save(self) -> None:
        number, began = next(self._saves), time.monotonic()
        author = self._random.choice(self._staff)
        others = [user for user in self._staff if user is not author]

        async def spread() -> None:
            for user in others:
                await user.sync.wait_until(partial(user.saves.__contains__, number))

        upload = partial(author.sync.upload, *_team_file(number), status=204)
        await self._request("save in the team folder", upload)
        self._expect("saved file reaches everybody", began, spread)

    async def _join(self) -> None:
        name, began = f"newcomer{next(self._numbers)}", time.monotonic()
        user = self._user(name, history.PASSWORD, (0, 0), has_browser=False)
        account = {"name": name, "password": history.PASSWORD}
        await self._administer("POST", "/users", account, 201)
        await self._administer("PUT", f"/groups/{TEAM}/members/{name}")

        async def first_sync() -> None:
            try:
                socket = await user.sync.start(has_files=False)
                self._listen(user, "sync client", user.sync.follow(socket))
            finally:
                self._newcomers.put_nowait(user)
            if len(user.saves) < TEAM_FILES:
                raise WrongAnswer(f"{name} has only {len(user.saves)} files of the team")

        self._expect("newcomer has the team folder", began, first_sync)

    async def _leave(self) -> None:
        """Remove the latest newcomer, so that the number of users stays the same."""
        user = await self._newcomers.get()
        began = time.monotonic()
        await self._administer("DELETE", f"/groups/{TEAM}/members/{user.name}", status=204)
        is_gone = partial(user.sync.wait_until, lambda: not user.sync.has(f"{TEAM}/"))
        await self._measure(self.record.delays, "leaver loses the team folder", began, is_gone)
        await self._disconnect(user)
        await self._administer("PATCH", f"/users/{user.name}", {"enabled": False})

    async def _administer(
        self, method: str, path: str, body: object = None, status: int = 200
    ) -> None:
        call = partial(self._administrator.call, method, path, body, status)
        await self._request("administrator's change", call)

    async def _back_up(self) -> None:
        with self._noting_errors("backup"):
            async with asyncio.timeout(_BACKUP_TIMEOUT_S):
                await self._administrator.back_up()


def _note_save(saves: set[int], content: bytes) -> None:
    number = int(find(rb"^\d+", content))
    if content != _team_file(number)[1]:
        raise WrongAnswer(f"save {number} in the team folder has another content")
    saves.add(number)


def _repeated(first_s: float, interval_s: float, end_s: float) -> Iterator[float]:
    while first_s < end_s:
        yield first_s
        first_s += interval_s


async def _after(seconds: float, run: Callable[[], Awaitable[None]]) -> None:
    await asyncio.sleep(seconds)
    await run()
