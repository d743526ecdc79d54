"""The peer: the XMPP server Prosody, with rooms that keep their history in files."""

from __future__ import annotations

import asyncio
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from bench.chat.tally import Tally
from tests.processes.ports import free_ports

_CONFIGURATION: Final = """
run_as_root = true
data_path = "{directory}"
log = {{ error = "{directory}/errors.log" }}
c2s_ports = {{ {port} }}
c2s_interfaces = {{ "127.0.0.1" }}
c2s_require_encryption = false
modules_enabled = {{ "saslauth" }}
modules_disabled = {{ "s2s" }}
VirtualHost "localhost"
    authentication = "anonymous"
Component "rooms.localhost" "muc"
    modules_enabled = {{ "muc_mam" }}
    muc_room_locking = false
"""
_STREAM: Final = (
    "<stream:stream to='localhost' version='1.0' xmlns='jabber:client'"
    " xmlns:stream='http://etherx.jabber.org/streams'>"
)


@contextmanager
def running_prosody(directory: Path) -> Iterator[tuple[int, int]]:
    """Yield the port and the process id."""
    port, path = free_ports(1), directory / "prosody.cfg.lua"
    path.write_text(_CONFIGURATION.format(directory=directory, port=port), "utf-8")
    with subprocess.Popen(["prosody", "--config", path, "-F"], stdout=subprocess.DEVNULL) as server:
        try:
            yield port, server.pid
        finally:
            server.kill()


class Occupant:
    def __init__(self, number: int, channel: int, port: int, tally: Tally) -> None:
        self.channel = channel
        self.is_listening = asyncio.Event()
        self._number, self._port, self._tally = number, port, tally
        self._room = f"room-{channel}@rooms.localhost"

    async def listen(self) -> None:
        for _ in range(100):
            try:
                reader, self._writer = await asyncio.open_connection("127.0.0.1", self._port)
                break
            except ConnectionRefusedError:
                await asyncio.sleep(0.1)
        join = f"<presence to='{self._room}/person{self._number}'><x xmlns='http://jabber.org/protocol/muc'/>"
        for request, answer in (
            (_STREAM, "</stream:features>"),
            ("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='ANONYMOUS'/>", "/>"),
            (_STREAM, "</stream:features>"),
            (
                "<iq type='set' id='1'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>",
                "</iq>",
            ),
            (f"{join}</presence>", "</message>"),
        ):
            self._writer.write(request.encode())
            await reader.readuntil(answer.encode())
        self.is_listening.set()
        while True:
            self._tally.notice(self, await reader.readuntil(b"</message>"))

    async def say(self, number: int, text: str) -> None:
        stanza = f"<message to='{self._room}' type='groupchat'><body>{text}</body></message>"
        self._writer.write(stanza.encode())

    def close(self) -> None:
        self._writer.close()
