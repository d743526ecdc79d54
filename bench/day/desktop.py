"""Nextcloud's desktop client with `notify_push`.

After a notification, it lists the main folder and each folder whose ETag has changed, and downloads the files
that have changed. Notifications that arrive meanwhile cause one more sync.
"""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import Callable
from contextlib import closing
from ssl import SSLContext
from typing import Final

from wsproto import ConnectionType, WSConnection
from wsproto.events import AcceptConnection, Event, Ping, Pong, Request, TextMessage

from bench.day.clients import HOST, SyncClient, WrongAnswer, connect, find
from bench.day.record import Timer

TEAM: Final = "staff"
_PING_S: Final = 30.0
_READ_BYTES: Final = 64 * 1024
# The properties that version 4 of the client asks for.
_PROPERTIES: Final = (
    "d:resourcetype d:getlastmodified d:getcontentlength d:getetag d:quota-available-bytes"
    " d:quota-used-bytes oc:size oc:id oc:fileid oc:downloadURL oc:dDC oc:permissions oc:checksums"
    " nc:is-encrypted nc:metadata-files-live-photo nc:share-attributes oc:share-types nc:is-mount-root"
)
_HREF: Final = re.compile(rb"<\w+:href>")


def listing_query(*further: str) -> bytes:
    """Return the body of the client's PROPFIND request, optionally with further properties."""
    elements = "".join(f"<{name}/>" for name in (*_PROPERTIES.split(), *further))
    return (
        '<d:propfind xmlns:d="DAV:" xmlns:oc="http://owncloud.org/ns" xmlns:nc="http://nextcloud.org/ns">'
        f"<d:prop>{elements}</d:prop></d:propfind>"
    ).encode()


_LISTING: Final = listing_query()


class DesktopClient(SyncClient):
    """Syncs a user's own files and the team folder. Only this client changes the user's own files.

    `on_download` gets the content of each file that it downloads from the team folder.
    """

    def __init__(
        self,
        port: int,
        login: tuple[str, str],
        tls: SSLContext | None,
        timer: Timer,
        on_download: Callable[[bytes], None],
    ) -> None:
        super().__init__(port, *login, tls)
        self.headers["Accept-Encoding"] = "gzip"
        self._login = login
        self._timer = timer
        self._on_download = on_download
        # The ETags in each folder that has been listed, by path. The path of a folder ends with a slash.
        self._folders: dict[str, dict[str, bytes]] = {}
        self._synced = asyncio.Condition()

    def has(self, path: str) -> bool:
        """Return whether the server's latest listings have this file or folder."""
        return any(path in entries for entries in self._folders.values())

    async def wait_until(self, is_done: Callable[[], bool]) -> None:
        async with self._synced:
            await self._synced.wait_for(is_done)

    async def start(self, *, has_files: bool) -> PushSocket:
        """Connect and sync. With `has_files`, the device has the current files from an earlier run."""
        await self.connect()
        socket = await PushSocket.open(self._port, *self._login, self._tls, self.address)
        try:
            if has_files:
                await self._learn_etags()
            else:
                await self.sync()
        except BaseException:
            socket.close()
            raise
        return socket

    async def follow(self, socket: PushSocket) -> None:
        """Sync after each notification, until the task is cancelled."""
        is_due = asyncio.Event()

        async def listen() -> None:
            while True:
                await socket.expect("notify_file")
                is_due.set()

        with closing(socket):
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(listen())
                while await is_due.wait():
                    is_due.clear()
                    await self.sync()

    async def sync(self) -> None:
        await self._sync_folder("")
        async with self._synced:
            self._synced.notify_all()

    async def _learn_etags(self) -> None:
        """List what a device would have stored. The third level has only the user's own files."""
        self._folders = {"": await self._list("")}
        for folder in self._folders[""]:
            self._folders[folder] = await self._list(folder)

    async def _sync_folder(self, folder: str) -> None:
        known = self._folders.get(folder, {})
        entries = await self._list(folder)
        for path, etag in entries.items():
            if known.get(path) == etag:
                continue
            if path.endswith("/"):
                await self._sync_folder(path)
            elif path.startswith(f"{TEAM}/"):
                with self._timer("sync client downloads"):
                    content = await self.request("GET", self._root + path)
                self._on_download(content)
        self._folders[folder] = entries

    async def _list(self, folder: str) -> dict[str, bytes]:
        with self._timer("sync client lists"):
            listing = await self._propfind(folder, _LISTING, depth=1)
        entries = {}
        # The first response is about the folder itself.
        for response in _HREF.split(listing)[2:]:
            path = response.partition(b"<")[0].decode().removeprefix(self._root)
            entries[path] = find(rb"getetag>([^<]+)<", response)
        return entries


class PushSocket:
    """The WebSocket of Nextcloud's desktop client, which also sends pings."""

    def __init__(self, streams: tuple[asyncio.StreamReader, asyncio.StreamWriter]) -> None:
        self._reader, self._writer = streams
        self._websocket = WSConnection(ConnectionType.CLIENT)
        self._events: list[Event] = []
        self._ping_at: float | None = None

    @classmethod
    async def open(
        cls, port: int, name: str, password: str, tls: SSLContext | None, address: str = HOST
    ) -> PushSocket:
        socket = cls(await connect(port, address, tls))
        try:
            socket._send(Request(f"localhost:{port}", "/push/ws"))
            if not isinstance(answer := await socket._event(), AcceptConnection):
                raise WrongAnswer(f"no WebSocket: {answer}")
            socket._send(TextMessage(name), TextMessage(password))
            await socket.expect("authenticated")
            socket._send(TextMessage("listen notify_file_id"))
            socket._ping_at = time.monotonic() + _PING_S
        except BaseException:
            socket.close()
            raise
        return socket

    async def expect(self, text: str) -> None:
        """Wait for the next message, which has to begin with `text`."""
        while isinstance(event := await self._event(), Ping | Pong):
            if isinstance(event, Ping):
                self._send(event.response())
        if not isinstance(event, TextMessage) or not event.data.startswith(text):
            raise WrongAnswer(f"expected {text}, not {event}")

    async def _event(self) -> Event:
        while not self._events:
            try:
                async with asyncio.timeout_at(self._ping_at):
                    data = await self._reader.read(_READ_BYTES)
            except TimeoutError:
                self._send(Ping())
                self._ping_at = time.monotonic() + _PING_S
                continue
            if not data:
                raise ConnectionError("the server has closed the WebSocket")
            self._websocket.receive_data(data)
            self._events += self._websocket.events()
        return self._events.pop(0)

    def _send(self, *events: Event) -> None:
        self._writer.write(b"".join(map(self._websocket.send, events)))

    def close(self) -> None:
        self._writer.close()
