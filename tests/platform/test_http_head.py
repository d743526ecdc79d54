"""The parser of a request's head."""

import tracemalloc

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.internet.testing import StringTransport
from twisted.trial.unittest import SynchronousTestCase
from twisted.web.http import HTTPChannel

from penncloud.platform.http.http_head import (
    MAX_HEADERS,
    MAX_LINE_BYTES,
    Head,
    HeadParser,
    InvalidHead,
)

GET = b"GET / HTTP/1.1\r\n"
LINES = [
    b"Host: a",
    b"content-length: 5",
    b"Transfer-Encoding: chunked",
    b"x:\t1 ",
    b"Cookie: a=1; b",
]
DAMAGE = [b"", b" ", b"\t", b"\r", b"\n", b"\r\n", b":", b"\0", b"\x0b", b"\xff", b"1", b"=", b";"]


def parse(*pieces):
    """Return the head, None if it is incomplete, or the status of the refusal."""
    parser, rest = HeadParser(), b""
    for piece in pieces:
        try:
            head, rest = parser.parse(rest + piece)
        except InvalidHead as error:
            return int(error.status[:3])
        if head is not None:
            return head
    return None


class TwistedsChannel(HTTPChannel):
    head = None

    def allHeadersReceived(self):
        request = self.requests[0]
        request.parseCookies()
        fields = dict(request.requestHeaders.getAllRawHeaders())
        self.head = Head(
            self._command, self._path, self._version, fields, self.length, request.received_cookies
        )
        self.transport.loseConnection()


class HeadTests(SynchronousTestCase):
    @settings(derandomize=True, deadline=None, max_examples=500, database=None)
    @given(
        st.lists(st.sampled_from(LINES), max_size=4), st.sampled_from(DAMAGE), st.integers(0, 70)
    )
    def test_accepted_heads_mean_the_same_to_twisted_however_they_are_split(
        self, lines, damage, at
    ):
        data = GET + b"".join(line + b"\r\n" for line in lines) + b"\r\n"
        data = data[:at] + damage + data[at:]
        head = parse(data)
        self.assertEqual(parse(*(bytes([each]) for each in data)), head)
        if isinstance(head, Head):
            channel = TwistedsChannel()
            channel.allContentReceived = lambda: None
            channel.makeConnection(StringTransport())
            channel.dataReceived(data)
            self.assertEqual(head, channel.head)

    def test_limits_apply_before_the_head_is_complete(self):
        longest = b"a:".ljust(MAX_LINE_BYTES, b"b") + b"\r\n"
        for data, expected in (
            (GET + b"a: b\r\n" * MAX_HEADERS, None),
            (GET + b"a: b\r\n" * (MAX_HEADERS + 1), 400),
            (GET + longest, None),
            (GET + b"a" + longest, 431),
            (GET + longest * 2, 400),
            (b"\r\n" + GET, None),
            (b"\r\n\r\n", 400),
            (b"hello\r\n", 400),
        ):
            self.assertEqual(parse(data), expected, data[:40])

    def test_limits_start_again_with_each_request(self):
        parser = HeadParser()
        for _ in range(2 * MAX_HEADERS):
            head, rest = parser.parse(b"\r\n" + GET + b"a: " + b"b" * 1000 + b"\r\n\r\nrest")
            self.assertEqual((head.method, rest), (b"GET", b"rest"))

    def test_long_names_of_headers_do_not_stay_in_memory(self):
        self.assertEqual(parse(GET + b"a" * 10_000 + b" : b\r\n\r\n"), 400)
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)
        for number in range(100):
            self.assertIsInstance(parse(GET + b"%010000d: b\r\n\r\n" % number), Head)
        self.assertLess(tracemalloc.get_traced_memory()[0], 500_000)
