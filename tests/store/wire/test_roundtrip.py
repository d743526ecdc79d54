"""Property tests: decoders return what was encoded, and never raise exceptions."""

from __future__ import annotations

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.request_receiver import RequestReceiver
from penncloud.store.wire.messages import Malformed, Reply, Request
from penncloud.store.wire.replies import ReplyDecoder, encode_reply
from penncloud.store.wire.requests import encode_request
from tests.store.wire.buffers import buffered_bytes
from tests.store.wire.messages import pieces, replies, requests

_COMMANDS = b"PUTV GET CPUT CPUV MUTA SCAN RQID PUT ADD APN DEL IFV MAP"
_REPLIES = b"+OK +VAL +CELLS +MAP -MISMATCH -RANGE -ERR"
_MARKS = [b";", b"\r\n", b"\n", b"\r", b"%", b"%4", b"r", b"0", b"1", b"2", b"-1", b"\xff"]
_FRAGMENTS = st.sampled_from(
    [*_COMMANDS.split(), *_REPLIES.split(), *_MARKS, b"!CHANGED", b"1048577", b"99999999"]
)
_random_bytes = st.lists(_FRAGMENTS | st.binary(max_size=4), max_size=60).map(b"".join)


def decode_requests(deliveries: list[bytes]) -> list[Request | Malformed]:
    decoder = RequestReceiver()
    return [message for delivery in deliveries for message in decoder.feed(delivery)]


def decode_replies(deliveries: list[bytes]) -> list[Reply | Malformed]:
    decoder = ReplyDecoder()
    return [message for delivery in deliveries for message in decoder.feed(delivery)]


class RoundTripTests(SynchronousTestCase):
    @given(st.lists(requests, max_size=6), st.data())
    def test_requests_in_pieces(self, sent: list[Request], data: st.DataObject) -> None:
        """Decoded requests do not depend on the pieces in which they arrive."""
        stream = b"".join(map(encode_request, sent))
        self.assertEqual(decode_requests(data.draw(pieces(stream))), sent)

    @given(st.lists(requests, max_size=4))
    def test_requests_byte_by_byte(self, sent: list[Request]) -> None:
        stream = b"".join(map(encode_request, sent))
        self.assertEqual(decode_requests([stream[i : i + 1] for i in range(len(stream))]), sent)

    @given(st.lists(replies, max_size=6), st.data())
    def test_replies_in_pieces(self, sent: list[Reply], data: st.DataObject) -> None:
        """Decoded replies do not depend on the pieces in which they arrive."""
        stream = b"".join(map(encode_reply, sent))
        self.assertEqual(decode_replies(data.draw(pieces(stream))), sent)

    @given(st.lists(requests, min_size=1, max_size=4))
    def test_buffer_is_empty(self, sent: list[Request]) -> None:
        """The buffer is empty after complete requests."""
        decoder = RequestReceiver()
        decoder.feed(b"".join(map(encode_request, sent)))
        self.assertEqual(buffered_bytes(decoder), 0)


class RandomDataTests(SynchronousTestCase):
    @settings(max_examples=300)
    @given(_random_bytes, st.data())
    def test_server_accepts_random_bytes(self, random_bytes: bytes, data: st.DataObject) -> None:
        """Random bytes never raise an exception. After a fatal error there are no further messages."""
        whole = decode_requests([random_bytes])
        self.assertEqual(decode_requests(data.draw(pieces(random_bytes))), whole)
        self.assert_fatal_is_last(whole)

    @settings(max_examples=300)
    @given(_random_bytes, st.data())
    def test_client_accepts_random_bytes(self, random_bytes: bytes, data: st.DataObject) -> None:
        """Random bytes never raise an exception. After a fatal error there are no further messages."""
        whole = decode_replies([random_bytes])
        self.assertEqual(decode_replies(data.draw(pieces(random_bytes))), whole)
        self.assert_fatal_is_last(whole)

    def assert_fatal_is_last(
        self, messages: list[Request | Malformed] | list[Reply | Malformed]
    ) -> None:
        for message in messages[:-1]:
            self.assertFalse(isinstance(message, Malformed) and message.fatal, message)

    @given(_random_bytes, requests)
    def test_request_after_error(self, random_bytes: bytes, request: Request) -> None:
        """The request after an invalid line is decoded."""
        line = random_bytes.replace(b"\n", b"").replace(b"\r", b"")
        decoder = RequestReceiver()
        first = decoder.feed(b"NOSUCH;" + line + b"\r\n")
        self.assertEqual(first, [Malformed("COMMAND", "unknown command")])
        self.assertEqual(decoder.feed(encode_request(request)), [request])
