"""A slow line to a local port. Unlike Chromium's emulation, it also delays handshakes and workers."""

from __future__ import annotations

import socket
import time
from contextlib import suppress
from queue import Queue
from threading import Lock, Thread
from typing import Final

ROUND_TRIP_S: Final = 0.1
_BYTES_PER_S: Final = 10e6 / 8
_PIECE_BYTES: Final = 16 * 1024
# So much of one connection can be under way. It is enough to fill the line.
_MAX_PIECES: Final = 8


class Direction:
    """One way of the line, which all connections share."""

    def __init__(self) -> None:
        self.sent_bytes = 0
        self.free_at_s = 0.0
        self._lock = Lock()

    def relay(self, source: socket.socket, target: socket.socket) -> None:
        pieces: Queue[tuple[float, bytes] | None] = Queue(_MAX_PIECES)
        delivery = Thread(target=_deliver, args=(pieces, target), daemon=True)
        delivery.start()
        with suppress(OSError):
            while data := source.recv(_PIECE_BYTES):
                pieces.put((self._arrival_s(len(data)), data))
        pieces.put(None)
        delivery.join()

    def _arrival_s(self, size_bytes: int) -> float:
        with self._lock:
            self.sent_bytes += size_bytes
            self.free_at_s = max(self.free_at_s, time.monotonic()) + size_bytes / _BYTES_PER_S
            return self.free_at_s + ROUND_TRIP_S / 2


def _deliver(pieces: Queue[tuple[float, bytes] | None], target: socket.socket) -> None:
    while piece := pieces.get():
        arrival_s, data = piece
        time.sleep(max(0, arrival_s - time.monotonic()))
        with suppress(OSError):
            target.sendall(data)
    with suppress(OSError):
        target.shutdown(socket.SHUT_WR)


class Line:
    """It lasts as long as the process."""

    def __init__(self, server_port: int) -> None:
        self.up = Direction()
        self.down = Direction()
        self._server_port = server_port
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"https://127.0.0.1:{self._listener.getsockname()[1]}"
        Thread(target=self._accept, daemon=True).start()

    @property
    def quiet_s(self) -> float:
        return time.monotonic() - max(self.up.free_at_s, self.down.free_at_s)

    def _accept(self) -> None:
        while True:
            client, _ = self._listener.accept()
            Thread(target=self._connect, args=(client,), daemon=True).start()

    def _connect(self, client: socket.socket) -> None:
        time.sleep(ROUND_TRIP_S)  # the handshake of TCP
        with client, socket.create_connection(("127.0.0.1", self._server_port)) as server:
            for each in (client, server):
                each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            sending = Thread(target=self.up.relay, args=(client, server), daemon=True)
            sending.start()
            self.down.relay(server, client)
            sending.join()
