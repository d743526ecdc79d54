"""The organization at example.org, with which the users exchange mail. Its servers are on loopback."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from ssl import SSLContext
from typing import Final

from twisted.names import dns

from bench.day.clients import HOST

_MESSAGE_BYTES: Final = 1024 * 1024
DNS_RECORDS: Final = tuple(
    dns.RRHeader(name, record.TYPE, ttl=3600, payload=record)
    for name, record in (
        (b"example.org", dns.Record_MX(10, b"mail.example.org")),
        (b"example.org", dns.Record_TXT(b"v=spf1 mx -all")),
        # SPF cannot verify a sender on loopback, so a strict policy would make its mail junk.
        (b"_dmarc.example.org", dns.Record_TXT(b"v=DMARC1; p=none")),
        (b"mail.example.org", dns.Record_A(HOST)),
    )
)


def settings(listener: socket.socket) -> list[str]:
    """Return the options with which a cloud treats the partner as a server on the internet."""
    return [
        f"--set=smtp.relay_port={listener.getsockname()[1]}",
        f'--set=smtp.private_mx_networks=["{HOST}/32"]',
        "--set=smtp.trusted_networks=[]",
        "--set=smtp.probe_domains=[]",
    ]


async def serve(
    listener: socket.socket, tls: SSLContext, on_message: Callable[[bytes], None]
) -> asyncio.Server:
    """Start a mail server that accepts messages after STARTTLS, if they have a DKIM signature."""
    session = partial(_session, tls, on_message)
    return await asyncio.start_server(session, sock=listener.dup(), limit=_MESSAGE_BYTES)


async def _session(
    tls: SSLContext,
    on_message: Callable[[bytes], None],
    reader: asyncio.StreamReader,
    writer: asyncio.StreamWriter,
) -> None:
    with closing(writer), suppress(OSError, EOFError, asyncio.CancelledError):
        writer.write(b"220 mail.example.org\r\n")
        await reader.readuntil(b"\n")
        writer.write(b"250-mail.example.org\r\n250 STARTTLS\r\n")
        if await reader.readuntil(b"\n") != b"STARTTLS\r\n":
            return
        writer.write(b"220 Ready\r\n")
        await writer.start_tls(tls)
        while (command := await reader.readuntil(b"\n")) != b"QUIT\r\n":
            if command == b"DATA\r\n":
                writer.write(b"354 Go ahead\r\n")
                message = await reader.readuntil(b"\r\n.\r\n")
                if b"DKIM-Signature:" not in message:
                    writer.write(b"550 Not signed\r\n")
                    continue
                on_message(message)
            writer.write(b"250 OK\r\n")
        writer.write(b"221 Bye\r\n")
