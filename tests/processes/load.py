"""Clients that keep a frontend or a load balancer busy while its workers change."""

from __future__ import annotations

import asyncio
import http.client
import re
import threading
from collections import Counter
from typing import Any, Final
from urllib.parse import urlsplit

from penncloud.services.files.tree.entries import ROOT
from tests.long import IS_LONG
from tests.processes.user import User
from tests.waiting import PATIENCE_S, wait_until

CLIENTS: Final = 12
# Pause between requests of a client, so that starting workers get CPU time.
_PAUSE_S: Final = 0.03 if IS_LONG else 0.1


class Load:
    """Clients that repeatedly request a page. Half of them keep their connection open.

    `results` counts requests: done, refused (no connection), aborted (incomplete response) or wrong (other
    status).
    """

    def __init__(self, port: int) -> None:
        self._port = port
        self._stop = threading.Event()
        self.results: Counter[str] = Counter()
        self._thread = threading.Thread(target=lambda: asyncio.run(self._run()))

    def __enter__(self) -> Load:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()

    @property
    def failed(self) -> dict[str, int]:
        return {kind: count for kind, count in self.results.items() if kind != "done"}

    def wait_for(self, count: int) -> None:
        """Wait until `count` more requests have succeeded."""
        goal = self.results["done"] + count
        wait_until(lambda: self.results["done"] >= goal, lambda: f"{self.results}", PATIENCE_S)

    async def _run(self) -> None:
        await asyncio.gather(*(self._client(number % 2 == 0) for number in range(CLIENTS)))

    async def _client(self, keep_alive: bool) -> None:
        streams: Any = None
        while not self._stop.is_set():
            if streams is None:
                try:
                    streams = await asyncio.open_connection("127.0.0.1", self._port)
                except OSError:
                    self.results["refused"] += 1
                    await asyncio.sleep(0.05)
                    continue
            try:
                reader, writer = streams
                keep = await self._request(reader, writer, keep_alive)
            except OSError, asyncio.IncompleteReadError:
                self.results["aborted"] += 1
                keep = False
            if not keep:
                streams[1].close()
                streams = None
            await asyncio.sleep(_PAUSE_S)
        if streams is not None:
            streams[1].close()

    async def _request(self, reader: Any, writer: Any, keep_alive: bool) -> bool:
        option = b"keep-alive" if keep_alive else b"close"
        head = b"GET /login HTTP/1.1\r\nHost: localhost\r\nConnection: %s\r\n\r\n" % option
        writer.write(head)
        answer = (await reader.readuntil(b"\r\n\r\n")).lower()
        length = re.search(rb"content-length: (\d+)", answer)
        assert length is not None, answer
        await reader.readexactly(int(length[1]))
        self.results["done" if answer.startswith(b"http/1.1 200") else "wrong"] += 1
        return b"connection: close" not in answer


class SlowUpload:
    """An upload that sends the second half of the file in `finish`."""

    def __init__(self, user: User, name: str, size_kib: int) -> None:
        self.content = bytes(range(256)) * 4 * size_kib
        self._half = len(self.content) // 2
        self._connection = http.client.HTTPConnection(urlsplit(user.url).netloc, timeout=PATIENCE_S)
        path = f"/file/content?folder={ROOT}&name={name}&size={len(self.content)}"
        self._connection.putrequest("PUT", path)
        cookies = "; ".join(f"{name}={value}" for name, value in user.cookies.items())
        for header, value in (
            ("Cookie", cookies),
            ("X-CSRF-Token", user.csrf),
            ("Content-Length", str(len(self.content))),
        ):
            self._connection.putheader(header, value)

    def begin(self) -> None:
        self._connection.endheaders(self.content[: self._half])

    def finish(self) -> None:
        self._connection.send(self.content[self._half :])
        answer = self._connection.getresponse()
        text = answer.read()
        self._connection.close()
        assert answer.status == 201, text
