"""A relay between a browser and a server, for tests in which the network loses data."""

from __future__ import annotations

import contextlib
import select
import socket
import socketserver
import threading


class Relay(socketserver.ThreadingTCPServer):
    """Forwards connections from `url` to a port, within a `with` block. Subclasses decide what passes."""

    daemon_threads = True

    def __init__(self, port: int) -> None:
        super().__init__(("127.0.0.1", 0), None)
        self.port = port
        self.url = f"http://localhost:{self.server_address[1]}/"

    def __enter__(self) -> Relay:
        threading.Thread(target=self.serve_forever, args=(0.05,)).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def passes_to_server(self, client: socket.socket, data: bytes) -> bool:
        return True

    def passes_to_client(self, client: socket.socket, data: bytes) -> bool:
        return True

    def finish_request(self, client: socket.socket, _: object) -> None:
        with (
            contextlib.suppress(OSError),
            socket.create_connection(("127.0.0.1", self.port)) as server,
        ):
            while True:
                source = select.select([client, server], [], [])[0][0]
                if not (data := source.recv(1 << 18)):
                    return
                if source is client:
                    if self.passes_to_server(client, data):
                        server.sendall(data)
                elif self.passes_to_client(client, data):
                    client.sendall(data)


class LosingRelay(Relay):
    """Loses the rest of the first upload with tus after `limit` bytes. So it cannot end too early."""

    def __init__(self, port: int, limit: int) -> None:
        super().__init__(port)
        self._left = limit
        self._upload: socket.socket | None = None

    @property
    def is_losing(self) -> bool:
        return self._left <= 0

    def passes_to_server(self, client: socket.socket, data: bytes) -> bool:
        if self._upload is None and data.startswith(b"PATCH "):
            self._upload = client
        if client is not self._upload:
            return True
        if self.is_losing:
            return False
        self._left -= len(data)
        return True
