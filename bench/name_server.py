"""A name server for the clouds of benchmarks."""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from twisted.names import dns


@contextmanager
def name_server(records: Sequence[dns.RRHeader] = (), port: int = 0) -> Iterator[int]:
    """Yield the port of a DNS server that knows only `records`, so that lookups stay on this machine.

    Records can be appended while it runs. An SOA record among the first ones accompanies each empty answer,
    which can then be cached (RFC 2308, 5).
    """
    by_name: dict[dns.Name, list[dns.RRHeader]] = {}
    authority = [each for each in records if each.type == dns.SOA]

    def serve() -> None:
        known = 0
        while (query := server.recvfrom(4096))[0]:
            for record in records[known:]:
                by_name.setdefault(record.name, []).append(record)
                known += 1
            message = dns.Message()
            message.fromStr(query[0])
            question = message.queries[0]
            of_name = by_name.get(question.name, [])
            message.answers = [each for each in of_name if each.type == question.type]
            message.authority = [] if message.answers else authority
            message.rCode = dns.OK if of_name else dns.ENAME
            message.answer, message.recAv, message.additional = 1, 1, []
            server.sendto(message.toStr(), query[1])

    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", port))
        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        try:
            yield server.getsockname()[1]
        finally:
            server.sendto(b"", server.getsockname())
            thread.join()
