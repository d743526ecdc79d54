"""Tests of the frame format."""

from __future__ import annotations

import msgspec
from hypothesis import given
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.rpc.errors import MessageTooLarge
from penncloud.rpc.frames import (
    MAX_FRAME_BYTES,
    BadFrame,
    Call,
    Envelope,
    Failed,
    FrameDecoder,
    Hello,
    Notification,
    decode_envelope,
    encode_body,
    encode_frame,
)
from tests.rpc.pair import Text


class FrameTests(SynchronousTestCase):
    @given(st.lists(st.text(max_size=300)), st.integers(min_value=1, max_value=64))
    def test_split_stream(self, texts: list[str], piece: int) -> None:
        """The result does not depend on the pieces in which the stream arrives."""
        sent: list[Envelope] = [Failed(1, "X", text) for text in texts]
        stream = b"".join(map(encode_frame, sent))
        decoder = FrameDecoder(MAX_FRAME_BYTES)
        received = []
        for start in range(0, len(stream), piece):
            decoder.feed(stream[start : start + piece])
            while (payload := decoder.next()) is not None:
                received.append(decode_envelope(payload))
        self.assertEqual(received, sent)

    @given(st.binary(max_size=200), st.integers(0, 20), st.binary(max_size=2))
    def test_invalid_payload(self, noise: bytes, at: int, damage: bytes) -> None:
        """A payload raises BadFrame, or is exactly one envelope with the values that it contains."""
        valid = encode_frame(Failed(1, "CODE", "text"))[4:]
        for payload in (noise, valid[:at] + damage + valid[at + len(damage) :]):
            try:
                envelope = decode_envelope(payload)
            except BadFrame:
                continue
            values = msgspec.msgpack.decode(encode_frame(envelope)[4:])
            self.assertEqual(values, msgspec.msgpack.decode(payload)[: len(values)])
            self.assertRaises(BadFrame, decode_envelope, payload[:-1])
            self.assertRaises(BadFrame, decode_envelope, payload + b"\0")

    def test_first_byte(self) -> None:
        """Every frame starts with a zero byte, which `store.shared_port` relies on."""
        large = encode_frame(Failed(1, "X", "x" * (MAX_FRAME_BYTES - 100)))
        for frame in (encode_frame(Hello(1)), large):
            self.assertEqual(frame[0], 0)

    def test_too_long(self) -> None:
        """A frame that is too long raises BadFrame before it has arrived."""
        decoder = FrameDecoder(limit_bytes=10)
        decoder.feed((11).to_bytes(4, "big"))
        with self.assertRaises(BadFrame):
            decoder.next()

    def test_too_large_to_send(self) -> None:
        """Encoding a message that is too large raises MessageTooLarge."""
        with self.assertRaises(MessageTooLarge):
            encode_frame(Failed(1, "X", "x" * MAX_FRAME_BYTES))

    def test_bodies_are_not_encoded_twice(self) -> None:
        """The body is embedded as MessagePack, not as a byte string."""
        notification = decode_envelope(encode_frame(Notification(encode_body(Text("x"))))[4:])
        assert isinstance(notification, Notification)
        self.assertEqual(msgspec.msgpack.decode(notification.body, type=Text), Text("x"))

    def test_appended_field(self) -> None:
        """An unknown field at the end is ignored. A missing field is an error."""
        decoded = decode_envelope(
            msgspec.msgpack.encode(["failed", 1, "CODE", "text", None, "new"])
        )
        self.assertEqual(decoded, Failed(1, "CODE", "text"))
        with self.assertRaises(BadFrame):
            decode_envelope(msgspec.msgpack.encode(["call", 1]))
        self.assertIsInstance(decode_envelope(msgspec.msgpack.encode(["call", 1, {}])), Call)
