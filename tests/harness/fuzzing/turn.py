"""The fuzz target for what anybody can send to the port of the relay."""

from __future__ import annotations

from contextlib import suppress

from penncloud.deploy.relay import messages
from penncloud.deploy.relay.gate import Gate

_HEADER = b"\x21\x12\xa4\x42transaction!"
STREAMS = [
    b"\0\x03\0\x28" + _HEADER + b"\0\x06\0\x24p0123456789abcdef:9:0123456789abcdef",
    b"\0\x16\0\x14" + _HEADER + b"\0\x12\0\x08\0\x01abcdef\0\x13\0\x01x\0\0\0\x40\0\0\x01x\0\0\0",
]


def turn_stream(data: bytes) -> None:
    gate = Gate(lambda: 0.0)
    session = gate.open(lambda: None)
    with suppress(messages.BadMessage):
        whole, rest = messages.split_stream(data)
        assert b"".join(whole) + rest == data
        for message in whole:
            if gate.admits(session, message):  # Without an allocation, no data passes.
                assert int.from_bytes(message[:2]) in (3, 4, 8)
