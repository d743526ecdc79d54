"""A blocking TURN client, which shares no code with the relay, and can send what browsers do not."""

from __future__ import annotations

import hashlib
import hmac
import os
import socket
import struct

COOKIE = bytes.fromhex("2112a442")
PATIENCE_S = 20
Address = tuple[str, int]
Attributes = list[tuple[int, bytes]]


def xor_address(address: Address) -> bytes:
    packed = int.from_bytes(socket.inet_aton(address[0])) ^ int.from_bytes(COOKIE)
    return struct.pack("!HHI", 1, address[1] ^ 0x2112, packed)


def plain_address(value: bytes) -> Address:
    _, port, packed = struct.unpack("!HHI", value)
    return socket.inet_ntoa((packed ^ int.from_bytes(COOKIE)).to_bytes(4)), port ^ 0x2112


def encode(kind: int, attributes: Attributes, key: bytes = b"") -> bytes:
    body = b"".join(
        struct.pack("!HH", each, len(value)) + value + bytes(-len(value) % 4)
        for each, value in attributes
    )
    message = struct.pack("!HH", kind, len(body) + (24 if key else 0))
    message += COOKIE + os.urandom(12) + body
    return message + b"\0\x08\0\x14" + hmac.digest(key, message, "sha1") if key else message


def decode(message: bytes) -> dict[int, bytes]:
    found, rest = {}, message[20:]
    while rest:
        kind, size = struct.unpack_from("!HH", rest)
        found[kind] = rest[4 : 4 + size]
        rest = rest[4 + size + -size % 4 :]
    return found


def channel_data(number: int, data: bytes) -> bytes:
    return struct.pack("!HH", number, len(data)) + data + bytes(-len(data) % 4)


class TurnClient:
    """Uses a connected socket. Methods that make a request return the error code, or 0."""

    def __init__(self, connection: socket.socket, username: str, password: str) -> None:
        self.connection = connection
        self.address: Address = ("", 0)
        self._username, self._password = username, password
        self._challenge: dict[int, bytes] = {}
        connection.settimeout(PATIENCE_S)

    def allocate(self) -> int:
        udp = [(0x19, b"\x11\0\0\0")]
        self.connection.sendall(encode(0x03, udp))
        self._challenge = decode(self.read())
        code, response = self._request(0x03, udp)
        if not code:
            self.address = plain_address(response[0x16])
        return code

    def permit(self, peer: Address) -> int:
        return self._request(0x08, [(0x12, xor_address(peer))])[0]

    def release(self) -> int:
        return self._request(0x04, [(0x0D, bytes(4))])[0]

    def ask_for_channel(self, number: int, peer: Address) -> None:
        """The response is left to `read`, because the relay does not respond to a forbidden request."""
        attributes = [(0x0C, struct.pack("!HH", number, 0)), (0x12, xor_address(peer))]
        self.connection.sendall(self._signed(0x09, attributes))

    def send(self, data: bytes, *peers: Address) -> None:
        addresses = [(0x12, xor_address(each)) for each in peers]
        self.connection.sendall(encode(0x16, [*addresses, (0x13, data)]))

    def receive(self) -> bytes:
        """Return the next data from a peer."""
        while True:
            message = self.read()
            if message[0] >= 0x40:
                return message[4 : 4 + int.from_bytes(message[2:4])]
            if message[:2] == b"\0\x17":
                return decode(message)[0x13]

    def read(self) -> bytes:
        """Return the next message. Raises EOFError when a stream ends."""
        if self.connection.type == socket.SOCK_DGRAM:
            return self.connection.recv(65536)
        head = self._read_exactly(4)
        size = int.from_bytes(head[2:])
        return head + self._read_exactly(size + -size % 4 + (0 if head[0] >= 0x40 else 16))

    def _read_exactly(self, size: int) -> bytes:
        data = b""
        while len(data) < size:
            if not (more := self.connection.recv(size - len(data))):
                raise EOFError
            data += more
        return data

    def _signed(self, kind: int, attributes: Attributes) -> bytes:
        realm, nonce = self._challenge[0x14], self._challenge[0x15]
        name = self._username.encode()
        key = hashlib.md5(b":".join([name, realm, self._password.encode()])).digest()
        return encode(kind, [*attributes, (0x06, name), (0x14, realm), (0x15, nonce)], key)

    def _request(self, kind: int, attributes: Attributes) -> tuple[int, dict[int, bytes]]:
        request = self._signed(kind, attributes)
        self.connection.sendall(request)
        while (message := self.read())[4:20] != request[4:20]:
            pass
        response = decode(message)
        error = response.get(0x09, bytes(4))
        return 100 * error[2] + error[3], response
