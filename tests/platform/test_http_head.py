"""The parsers of the heads of requests and responses."""

import tracemalloc

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.internet.testing import StringTransport
from twisted.trial.unittest import SynchronousTestCase
from twisted.web.http import HTTPChannel

from penncloud.platform.http.http_head import (
    MAX_HEAD_BYTES,
    MAX_HEADERS,
    MAX_LINE_BYTES,
    Head,
    InvalidHead,
    RequestParser,
    ResponseHead,
    ResponseParser,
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
    parser, rest = RequestParser(), b""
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
            # llhttp allows more space before and within the request line (RFC 9112, 2.2 and 3).
            line, separator, rest = data.lstrip().partition(b"\r\n")
            channel.dataReceived(b" ".join(line.split()) + separator + rest)
            self.assertEqual(head, channel.head)

    def test_limits_apply_before_the_head_is_complete(self):
        for data, expected in (
            (GET + b"a: b\r\n" * MAX_HEADERS, None),
            (GET + b"a: b\r\n" * (MAX_HEADERS + 2), 431),
            ((GET + b"a: ").ljust(MAX_HEAD_BYTES - 1, b"b"), None),
            ((GET + b"a: ").ljust(MAX_HEAD_BYTES, b"b"), 431),
            (b"GET " + b"/" * MAX_LINE_BYTES, None),
            (b"GET " + b"/" * (MAX_LINE_BYTES + 1), 414),
            (b"\r\n" + GET, None),
            (b"\r\n\r\n", 400),
            (b"\n" * MAX_HEAD_BYTES, 431),
            (b"hello\r\n", 400),
        ):
            self.assertEqual(parse(data), expected, data[:40])

    def test_limits_of_a_complete_head(self):
        longest = b"a: " + b"b" * MAX_LINE_BYTES + b"\r\n"
        for allowed, refused in (
            (b"a: b\r\n" * MAX_HEADERS, b"a: b\r\n" * (MAX_HEADERS + 1)),
            (longest, longest.replace(b" ", b" b")),
            (longest, longest * 2),
        ):
            self.assertIsInstance(parse(GET + allowed + b"\r\n" + bytes(MAX_HEAD_BYTES)), Head)
            self.assertEqual(parse(GET + refused + b"\r\n"), 431)

    def test_only_versions_1_0_and_1_1_are_accepted(self):
        self.assertEqual(parse(b"GET / HTTP/1.0\r\n\r\n").version, b"HTTP/1.0")
        for line in (
            b"GET /",
            b"GET /\n\r\nGET / HTTP/1.1",
            b"GET / HTTP/2.0",
            b"GET / HTTP/1.2",
            b"PRI * HTTP/2.0",
        ):
            self.assertEqual(parse(line + b"\r\n\r\n"), 400, line)

    def test_target_is_not_changed(self):
        for target in (bytes(range(0x21, 0x7F)).rjust(95, b"/"), b"*", b"http://[::1]:80/a?b"):
            self.assertEqual(parse(b"OPTIONS %b HTTP/1.1\r\n\r\n" % target).target, target)

    def test_header_can_have_raw_utf_8(self):
        url = "/dav/Grüße".encode()
        self.assertEqual(parse(GET + b"Destination: %b\r\n\r\n" % url).first(b"Destination"), url)

    def test_unknown_method_is_refused(self):
        self.assertEqual(parse(b"BREW / HTTP/1.1\r\n\r\n"), 400)

    def test_long_names_of_headers_do_not_stay_in_memory(self):
        self.assertEqual(parse(GET + b"a" * 10_000 + b" : b\r\n\r\n"), 400)
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)
        for number in range(100):
            self.assertIsInstance(parse(GET + b"%010000d: b\r\n\r\n" % number), Head)
        self.assertLess(tracemalloc.get_traced_memory()[0], 500_000)


class ResponseHeadTests(SynchronousTestCase):
    def test_head_ends_before_the_body_however_it_is_split(self):
        data = b"HTTP/1.1 207 Multi Status\r\nContent-Length: 9\r\nX: a\x01\x7f \r\n\r\n"
        headers = [(b"content-length", b"9"), (b"x", b"a\x01\x7f")]
        expected = ResponseHead(b"HTTP/1.1", 207, b"Multi Status", headers)
        for at in range(len(data)):
            parser = ResponseParser()
            self.assertEqual(parser.parse(data[:at]), (None, data[:at]))
            self.assertEqual(parser.parse(data + b"rest"), (expected, b"rest"))
