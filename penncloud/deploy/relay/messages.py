"""Reads the messages of STUN (RFC 8489) and TURN (RFC 8656), as far as the gate needs them. No I/O.

Twisted has no STUN, and libraries such as aioice keep only one of several attributes of a type.
"""

from __future__ import annotations

import struct
from ipaddress import IPv4Address, IPv6Address
from typing import Final

from attrs import frozen

from penncloud.platform.errors import PennCloudError

# Browsers stay below the 1500 bytes of an Ethernet frame.
MAX_MESSAGE_BYTES: Final = 4096

# The types of messages (RFC 8656, 17), and the bit that makes a request's type that of its success.
BINDING, ALLOCATE, REFRESH, CREATE_PERMISSION, CHANNEL_BIND = 0x01, 0x03, 0x04, 0x08, 0x09
SEND: Final = 0x16
SUCCESS: Final = 0x100
# The types of attributes (RFC 8656, 18).
USERNAME, CHANNEL_NUMBER, LIFETIME = 0x06, 0x0C, 0x0D
PEER_ADDRESS, RELAYED_ADDRESS, MAPPED_ADDRESS = 0x12, 0x16, 0x20

_COOKIE: Final = b"\x21\x12\xa4\x42"
_HEADER_BYTES: Final = 20
_TYPE_AND_LENGTH: Final = struct.Struct("!HH")


class BadMessage(PennCloudError):
    """The bytes are neither STUN nor ChannelData."""


@frozen
class Message:
    """A STUN message. `transaction` begins with the magic cookie."""

    type: int
    transaction: bytes
    attributes: list[tuple[int, bytes]]

    def values(self, attribute: int) -> list[bytes]:
        return [value for each, value in self.attributes if each == attribute]


def is_channel_data(data: bytes) -> bool:
    return data[0] >> 6 == 1


def split_stream(data: bytes) -> tuple[list[bytes], bytes]:
    """Return the whole messages at the start of `data`, and the rest. Raises BadMessage."""
    messages, start = [], 0
    while len(data) - start >= _TYPE_AND_LENGTH.size:
        kind, length = _TYPE_AND_LENGTH.unpack_from(data, start)
        if kind >= 0x8000 or length > MAX_MESSAGE_BYTES:
            raise BadMessage
        # RFC 8656, 12.5: in a stream, ChannelData is padded.
        end = start + _padded(length) + (4 if kind >= 0x4000 else _HEADER_BYTES)
        if end > len(data):
            break
        messages.append(data[start:end])
        start = end
    return messages, data[start:]


def from_datagram(data: bytes) -> bytes:
    """Return the message in a datagram, as it would be in a stream. Raises BadMessage."""
    messages, rest = split_stream(data.ljust(_padded(len(data)), b"\0"))
    if rest or len(messages) != 1:
        raise BadMessage
    return messages[0]


def parse(data: bytes) -> Message:
    """Parse a message of `split_stream` that is not ChannelData. Raises BadMessage."""
    kind, length = _TYPE_AND_LENGTH.unpack_from(data)
    if data[4:8] != _COOKIE or _HEADER_BYTES + length != len(data):
        raise BadMessage
    attributes, start = [], _HEADER_BYTES
    while start < len(data):
        attribute, size = _TYPE_AND_LENGTH.unpack_from(data, start)
        start += _TYPE_AND_LENGTH.size
        attributes.append((attribute, data[start : start + size]))
        start += _padded(size)
    if start != len(data):
        raise BadMessage
    return Message(kind, data[4:_HEADER_BYTES], attributes)


def binding_response(request: Message, address: IPv4Address | IPv6Address, port: int) -> bytes:
    """Return the response that tells a client its public address (RFC 8489, 14.2)."""
    family = 1 if address.version == 4 else 2
    masked = bytes(a ^ b for a, b in zip(address.packed, request.transaction, strict=False))
    value = struct.pack("!HH", family, port ^ int.from_bytes(_COOKIE[:2])) + masked
    attribute = _TYPE_AND_LENGTH.pack(MAPPED_ADDRESS, len(value)) + value
    header = _TYPE_AND_LENGTH.pack(BINDING | SUCCESS, len(attribute))
    return header + request.transaction + attribute


def _padded(size: int) -> int:
    return size + -size % 4
