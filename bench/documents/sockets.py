"""A WebSocket client for asyncio."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing

from wsproto import ConnectionType, WSConnection, events


class Socket:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer
        self._protocol = WSConnection(ConnectionType.CLIENT)
        self._events = self._read_events()

    async def shake_hands(self, request: events.Request) -> None:
        self._writer.write(self._protocol.send(request))
        if not isinstance(answer := await anext(self._events), events.AcceptConnection):
            raise ConnectionError(answer)

    def send(self, data: str | bytes) -> None:
        self._writer.write(self._protocol.send(events.Message(data)))

    async def receive(self) -> bytes:
        message = b""
        async for event in self._events:
            if isinstance(event, events.Ping):
                self._writer.write(self._protocol.send(event.response()))
            elif isinstance(event, events.Message):
                message += event.data.encode() if isinstance(event.data, str) else event.data
                if event.message_finished:
                    return message
        raise ConnectionError("the server has closed the connection")

    async def _read_events(self) -> AsyncIterator[events.Event]:
        while data := await self._reader.read(65536):
            self._protocol.receive_data(data)
            for event in self._protocol.events():
                yield event


@asynccontextmanager
async def connected(port: int, path: str, cookie: str = "") -> AsyncIterator[Socket]:
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    with closing(writer):
        socket, headers = Socket(reader, writer), [(b"cookie", cookie.encode())]
        await socket.shake_hands(events.Request(f"localhost:{port}", path, extra_headers=headers))
        yield socket
