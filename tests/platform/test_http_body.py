"""The decoders of the bodies of requests and responses."""

from itertools import pairwise

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.http.http_body import body_decoder

# Content that looks like framing.
TEXTS = st.lists(
    st.sampled_from([b"\r\n", b"\n", b"\r", b"0", b"0\r\n\r\n", b"a"]), max_size=5
).map(b"".join)
CUTS = st.lists(st.integers(0, 80), max_size=8)
INVALID = "invalid"


def decode(length, reads):
    """Return the content, and the data behind the body: None if that has not ended, or INVALID."""
    content, ends = [], []
    read = body_decoder(length, content.append, ends.append, lambda: ends.append(INVALID))
    for number, data in enumerate(reads):
        read(data)
        if ends:
            [end] = ends
            return b"".join(content), end if end is INVALID else b"".join(
                [end, *reads[number + 1 :]]
            )
    return b"".join(content), None


def cut(data, cuts):
    return [data[start:end] for start, end in pairwise([0, *sorted(cuts), None])]


class BodyTests(SynchronousTestCase):
    @settings(derandomize=True, deadline=None, database=None)
    @given(TEXTS, TEXTS, CUTS)
    def test_body_with_a_length(self, content, rest, cuts):
        self.assertEqual(decode(len(content), cut(content + rest, cuts)), (content, rest))

    @settings(derandomize=True, deadline=None, max_examples=200, database=None)
    @given(
        st.lists(TEXTS.filter(bool), max_size=3),
        st.sampled_from([b"", b";a", b';a="b c"']),
        st.sampled_from([b"", b"A: b\r\n", b"A:\r\nB: c\r\n"]),
        TEXTS,
    )
    def test_chunks_end_at_the_same_byte_however_they_are_split(
        self, chunks, extension, trailers, rest
    ):
        data = b"".join(b"%x%b\r\n%b\r\n" % (len(each), extension, each) for each in chunks)
        data += b"00%b\r\n%b\r\n%b" % (extension, trailers, rest)
        for at in range(len(data)):
            for cuts in ([at], [at, at + 1], [at, at + 3]):
                self.assertEqual(decode(None, cut(data, cuts)), (b"".join(chunks), rest))

    def test_malformed_chunks(self):
        for data in (
            b"1\na\r\n0\r\n\r\n",
            b"1\r\na\n0\r\n\r\n",
            b"1\r\nab\r\n0\r\n\r\n",
            b"1;a\nb\r\na\r\n0\r\n\r\n",
            b"0x1\r\na\r\n0\r\n\r\n",
            b"-1\r\n",
            b"1 \r\n",
            b"\r\n",
            b"10000000000000001\r\n",
            b"0\r\n\n",
            b"0\r\nGET / HTTP/1.1\r\n\r\n",
        ):
            self.assertIs(decode(None, [data])[1], INVALID, data)

    def test_extensions_and_trailers_cannot_be_endless(self):
        for start in (b"", b"1;a=", b"0\r\nA: "):
            self.assertIs(decode(None, [start, *[b"0" * 1000] * 70])[1], INVALID, start)

    def test_number_of_chunks_is_not_limited(self):
        reads = [b"1\r\n", b"a", b"\r\n"] * 20_000
        self.assertEqual(decode(None, reads), (b"a" * 20_000, None))
