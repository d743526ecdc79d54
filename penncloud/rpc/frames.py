"""Frames, which separate messages in a byte stream.

    frame    = length (4 bytes, big-endian) payload
    payload  = MessagePack of one envelope (msgspec array-like tagged struct)

MAX_FRAME_BYTES is below 2**24, so the first byte of a frame is zero. Requests of the key-value protocol
start with a letter. `store.shared_port` relies on this to serve both protocols on one port.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from typing import Any, Final

import msgspec

from penncloud.platform.i18n.encoding import Wordings
from penncloud.platform.text.msgspec_texts import plain_text
from penncloud.rpc.errors import MessageTooLarge

MAX_FRAME_BYTES: Final = 8 * 1024 * 1024
# Limit before the greeting.
MAX_GREETING_BYTES: Final = 1024

_LENGTH: Final = struct.Struct(">I")
_ENCODER: Final = msgspec.msgpack.Encoder(enc_hook=plain_text)


class _Envelope(msgspec.Struct, array_like=True, frozen=True):
    """Base class of RPC frame payloads. Later versions can append fields; decoders ignore unknown ones."""


class Hello(_Envelope, tag="hello", frozen=True):
    """First frame of each side."""

    version: int


class Call(_Envelope, tag="call", frozen=True):
    id: int
    body: msgspec.Raw


class Answer(_Envelope, tag="answer", frozen=True, omit_defaults=True):
    id: int
    body: msgspec.Raw
    wordings: Any = None  # of the translatable messages in the body; see `i18n.encoding`


class Failed(_Envelope, tag="failed", frozen=True, omit_defaults=True):
    id: int
    code: str
    text: str
    wordings: Any = None


class Notification(_Envelope, tag="note", frozen=True):
    body: msgspec.Raw


class Heartbeat(_Envelope, tag="beat", frozen=True):
    """Keep-alive frame, sent when the connection is otherwise idle."""


Envelope = Hello | Call | Answer | Failed | Notification | Heartbeat

_DECODER: Final = msgspec.msgpack.Decoder(Envelope)
_NOTIFICATION_START: Final = _ENCODER.encode(Notification(msgspec.Raw()))


class BadFrame(ValueError):
    """The peer violates the protocol."""


def encode_body(message: msgspec.Struct) -> msgspec.Raw:
    return msgspec.Raw(_ENCODER.encode(message))


def answer_of(call_id: int, result: msgspec.Struct) -> Answer:
    wordings = Wordings()
    body = msgspec.msgpack.encode(result, enc_hook=wordings.collect)
    return Answer(call_id, msgspec.Raw(body), wordings or None)


def failure_of(call_id: int, code: str, text: str) -> Failed:
    wordings = Wordings()
    return Failed(call_id, code, wordings.collect(text), wordings or None)


def encode_frame(envelope: Envelope) -> bytes:
    """Return a frame. Raises MessageTooLarge."""
    payload = _ENCODER.encode(envelope)
    return _encode_length(len(payload)) + payload


def encode_notification(message: msgspec.Struct, end: Sequence[bytes] = ()) -> bytes:
    """Return the frame of a notification. `end` is appended to its body. Raises MessageTooLarge."""
    # Notifications can be large. The body comes last, so it is appended without encoding it again.
    body = _ENCODER.encode(message)
    size = len(_NOTIFICATION_START) + len(body) + sum(map(len, end))
    return b"".join((_encode_length(size), _NOTIFICATION_START, body, *end))


def _encode_length(size: int) -> bytes:
    if size > MAX_FRAME_BYTES:
        raise MessageTooLarge(f"message of {size} bytes (limit: {MAX_FRAME_BYTES})")
    return _LENGTH.pack(size)


def decode_envelope(payload: bytes | memoryview) -> Envelope:
    """Decode the payload of a frame. Raises BadFrame."""
    try:
        envelope: Envelope = _DECODER.decode(payload)
    except msgspec.MsgspecError as error:
        raise BadFrame(f"invalid message: {error}") from error
    return envelope


class FrameDecoder:
    """Splits a stream into payloads. `limit_bytes` can be changed between frames."""

    def __init__(self, limit_bytes: int) -> None:
        self.limit_bytes = limit_bytes
        # The stream continues at `_start` of `_data`, and then with `_pieces`.
        self._data = b""
        self._start = 0
        self._pieces: list[bytes] = []
        self._available_bytes = 0
        self._needed_bytes = _LENGTH.size

    def feed(self, data: bytes) -> None:
        self._pieces.append(data)
        self._available_bytes += len(data)

    def next(self) -> memoryview | None:
        """Return the next payload, or None if it is incomplete. Raises BadFrame."""
        if self._available_bytes < self._needed_bytes:
            return None
        if self._pieces:
            self._data = b"".join((self._data[self._start :], *self._pieces))
            self._start = 0
            self._pieces.clear()
        (length,) = _LENGTH.unpack_from(self._data, self._start)
        if length > self.limit_bytes:
            raise BadFrame(f"frame of {length} bytes (limit: {self.limit_bytes})")
        frame_bytes = _LENGTH.size + length
        if self._available_bytes < frame_bytes:
            self._needed_bytes = frame_bytes
            return None
        start = self._start + _LENGTH.size
        payload = memoryview(self._data)[start : start + length]
        self._start += frame_bytes
        self._available_bytes -= frame_bytes
        self._needed_bytes = _LENGTH.size
        if not self._available_bytes:
            self._data, self._start = b"", 0
        return payload
