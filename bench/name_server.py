"""A name server for the clouds of benchmarks."""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager

from twisted.names import dns


@contextmanager
def name_server() -> Iterator[int]:
    """Yield the port of a DNS server that knows no names, so that checks of senders stay on this machine."""

    def serve() -> None:
        while (query := server.recvfrom(4096))[0]:
            message = dns.Message()
            message.fromStr(query[0])
            message.answer, message.recAv, message.rCode, message.additional = 1, 1, dns.ENAME, []
            server.sendto(message.toStr(), query[1])

    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 0))
        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        try:
            yield server.getsockname()[1]
        finally:
            server.sendto(b"", server.getsockname())
            thread.join()
