"""Parsers of SMTP input: commands, message data, header section."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.addresses import is_public
from penncloud.services.formats.addresses import Address
from penncloud.smtp.commands import Refusal, parse_mail, parse_rcpt, qualified
from penncloud.smtp.data import DataDecoder, DataEncoder
from penncloud.smtp.inbound_delivery import HeaderFilter


def decode(wire: bytes, cuts: list[int] | None = None) -> tuple[DataDecoder, bytes, bytes | None]:
    """Decode the bytes in pieces. Return the decoder, the content, and the bytes after the message."""
    decoder = DataDecoder()
    content, at = b"", 0
    for cut in [*sorted(cuts or []), len(wire)]:
        lines, rest = decoder.feed(wire[at:cut])
        content += lines
        if rest is not None:
            return decoder, content, rest + wire[cut:]
        at = cut
    return decoder, content, None


class DataTests(SynchronousTestCase):
    def test_leading_dots_are_removed(self) -> None:
        for wire, content in (
            (b".\r\n", b""),
            (b"a\r\n..b\r\n.\r\n", b"a\r\n.b\r\n"),
            (b"..\r\n...\r\n.x\r\n\r\n.\r\n", b".\r\n..\r\nx\r\n\r\n"),
        ):
            with self.subTest(wire=wire):
                _, found, rest = decode(wire + b"QUIT\r\n")
                self.assertEqual((found, rest), (content, b"QUIT\r\n"))

    def test_only_crlf_dot_crlf_ends_the_message(self) -> None:
        fakes = (
            b"\n.\n",
            b"\n.\r\n",
            b"\r\n.\n",
            b"\r.\r",
            b"\r\n.\r",
            b"\r.\r\n",
            b"\r\n\x00.\r\n",
            b"\r\n.\r\r\n",
            b"\n.\r\nX",
            b"\r\n.\x00\r\n",
        )
        for fake in fakes:
            with self.subTest(fake=fake):
                wire = b"a" + fake + b"MAIL FROM:<x@y>\r\n"
                decoder, _, rest = decode(wire)
                self.assertIsNone(rest)
                self.assertEqual(decoder.has_false_end, b"\x00" not in fake)
                _, _, rest = decode(wire + b".\r\nNOOP\r\n")
                self.assertEqual(rest, b"NOOP\r\n")

    def test_all_line_ends_become_crlf(self) -> None:
        for wire, content in (
            (b"a\nb\rc\r\r\nd\n\ne", b"a\r\nb\r\nc\r\nd\r\n\r\ne\r\n"),
            (b"a\n..doubled\n.single\n.\nb", b"a\r\n.doubled\r\n.single\r\n.\r\nb\r\n"),
        ):
            with self.subTest(wire=wire):
                self.assertEqual(decode(wire + b"\r\n.\r\n")[1], content)

    def test_long_line_is_passed_on_while_it_arrives(self) -> None:
        decoder = DataDecoder()
        for piece in (b"x" * 20_000, b"." * 20_000):
            self.assertEqual(decoder.feed(piece), (piece, None))

    def test_dot_in_a_long_line_does_not_end_the_message(self) -> None:
        content = b"x" * 30 + b".\r\nmore\r\n"
        for cut in range(1, len(content) + 4):
            self.assertEqual(decode(content + b".\r\nQ", [cut])[1:], (content, b"Q"))

    @given(
        st.lists(st.sampled_from([b"\r", b"\n", b".", b"\r\n", b"\r\n.\r\n", b"ab"]), max_size=25),
        st.lists(st.integers(0, 60), max_size=8),
    )
    @settings(max_examples=400, deadline=None)
    def test_result_does_not_depend_on_chunks(self, pieces: list[bytes], cuts: list[int]) -> None:
        wire = b"".join(pieces)
        whole, content, rest = decode(wire)
        split, other, other_rest = decode(wire, [min(cut, len(wire)) for cut in cuts])
        self.assertEqual(rest, other_rest)
        self.assertEqual(whole.has_false_end, split.has_false_end)
        self.assertEqual(content, other)

    @given(
        st.lists(st.sampled_from([b"\r", b"\n", b".", b"\r\n", b"x", b".."]), max_size=30),
        st.data(),
    )
    @settings(max_examples=400, deadline=None)
    def test_decoder_reverses_the_encoder(self, pieces: list[bytes], data: st.DataObject) -> None:
        """Encoding and decoding change nothing, except that all line ends become CRLF."""
        message = b"".join(pieces)
        encoder = DataEncoder()
        wire, at = b"", 0
        while at < len(message):
            step = data.draw(st.integers(1, 4))
            wire += encoder.feed(message[at : at + step])
            at += step
        wire += encoder.finish()
        decoder, content, rest = decode(wire)
        self.assertEqual(rest, b"")
        self.assertFalse(decoder.has_false_end)
        lines = message.replace(b"\r\n", b"\n").replace(b"\r", b"\n")
        if lines and not lines.endswith(b"\n"):
            lines += b"\n"
        self.assertEqual(content, lines.replace(b"\n", b"\r\n"))


class CommandTests(SynchronousTestCase):
    def code(self, parse: Callable[..., Any], *args: object) -> tuple[int, str]:
        with self.assertRaises(Refusal) as caught:
            parse(*args)
        return caught.exception.code, caught.exception.status

    def test_valid_mail_arguments(self) -> None:
        self.assertIsNone(parse_mail(b"FROM:<>").sender)
        found = parse_mail(b"from: <A.b@X.org> SIZE=123 BODY=8BITMIME smtputf8")
        self.assertEqual((found.sender, found.size_bytes), (Address("A.b", "x.org"), 123))
        self.assertTrue(found.has_smtputf8)
        self.assertEqual(parse_mail("FROM:<ü@x> SMTPUTF8".encode()).sender, Address("ü", "x"))

    def test_invalid_mail_arguments(self) -> None:
        for argument, code in (
            (b"", 501),
            (b"<a@b>", 501),
            (b"FROM:<a@b", 501),
            (b"FROM:<a@b>x", 501),
            (b"FROM:<a@b> SIZE=x", 501),
            (b"FROM:<a@b> FOO", 555),
            (b"FROM:<a@b> BODY=BINARYMIME", 501),
            (b"FROM:<a@>", 553),
            (b"FROM:<@r:>", 553),
            (b"FROM:<\xff@b>", 501),
            (b"FROM:<a b@c>", 553),
            (b"FROM:<a@b> SIZE=" + b"9" * 30, 501),
        ):
            with self.subTest(argument=argument):
                self.assertEqual(self.code(parse_mail, argument)[0], code)

    def test_postmaster_needs_no_domain(self) -> None:
        self.assertEqual(parse_rcpt(b"TO:<PostMaster>"), Address("PostMaster", ""))

    @given(st.binary(max_size=80), st.text('ab@."\\ (),:<>é', max_size=8))
    @settings(max_examples=300, deadline=None)
    def test_any_argument_is_refused_or_has_an_address_that_can_be_relayed(
        self, noise: bytes, local: str
    ) -> None:
        def sender(argument: bytes) -> Address | None:
            return parse_mail(argument).sender

        for parse, start in ((sender, b"FROM:<"), (parse_rcpt, b"TO:<")):
            for argument in (noise, start + noise, start + f"{local}@x.org>".encode()):
                try:
                    address = parse(argument)
                except Refusal as refusal:
                    self.assertRegex(str(refusal), r"\A5\d\d 5\.\d\.\d [^\r\n]+\Z")
                    continue
                if address is not None:
                    address = qualified(address, "x.org")
                    self.assertEqual(parse(start + f"{address}>".encode()), address)


class AddressTests(SynchronousTestCase):
    def test_public_addresses(self) -> None:
        for address in (
            "8.8.8.8",
            "2001:4860:4860::8888",
            "::ffff:8.8.8.8",
            "64:ff9b::808:808",
            "2002:808:808::1",
        ):
            with self.subTest(address=address):
                self.assertTrue(is_public(address))
        for address in (
            *(
                "127.0.0.1",
                "10.1.2.3",
                "172.16.0.1",
                "192.168.1.1",
                "169.254.169.254",
                "100.64.0.1",
            ),
            *(
                "0.0.0.0",
                "224.0.0.1",
                "255.255.255.255",
                "::1",
                "::",
                "fe80::1",
                "fd00::1",
                "fec0::1",
            ),
            *("ff02::1", "::ffff:127.0.0.1", "::127.0.0.1", "64:ff9b::7f00:1", "2002:7f00:1::"),
        ):
            with self.subTest(address=address):
                self.assertFalse(is_public(address))


class HeaderFilterTests(SynchronousTestCase):
    def filter(self, *pieces: bytes) -> tuple[HeaderFilter, bytes]:
        headers = HeaderFilter(b"Received: us\r\n", "mx.penncloud")
        return headers, b"".join([headers.feed(piece) for piece in pieces]) + headers.finish()

    def test_received_field_is_added_at_the_top(self) -> None:
        message = b"A: 1\r\n b\r\nMessage-ID: <x@y>\r\n\r\nReturn-Path: body\r\n"
        headers, out = self.filter(message[:6], message[6:])
        self.assertEqual(out, b"Received: us\r\n" + message)
        self.assertEqual(headers.message_id, b"<x@y>")

    def test_forged_fields_are_removed(self) -> None:
        _, out = self.filter(
            b"Return-Path: <x>\r\nauthentication-results: MX.penncloud;\r\n spf=pass\r\n"
            b"Authentication-Results: other.org; spf=fail\r\nA: 1\r\n\r\nb\r\n"
        )
        other = b"Authentication-Results: other.org; spf=fail\r\n"
        self.assertEqual(out, b"Received: us\r\n" + other + b"A: 1\r\n\r\nb\r\n")

    def test_results_in_our_name_with_comments_and_quotes(self) -> None:
        """RFC 8601, 2.2"""
        for server in (
            b"(a; b) mx.penncloud",
            b"(a (b\\)) c)\r\n (d) mx.penncloud(e)",
            b'"mx.penncloud"',
            b'\r\n\t"MX.penn\\cloud" 1',
            b"mx.penncloud/1",
        ):
            with self.subTest(server=server):
                _, out = self.filter(b"Authentication-Results: " + server + b"; dmarc=pass\r\n\r\n")
                self.assertEqual(out, b"Received: us\r\n\r\n")
        for server in (b"(mx.penncloud) other.org", b'"mx.penncloud (x)"', b"", b"((", b'"'):
            with self.subTest(server=server):
                field = b"Authentication-Results: " + server + b"; dmarc=pass\r\n\r\n"
                self.assertEqual(self.filter(field)[1], b"Received: us\r\n" + field)

    def test_message_without_header_section(self) -> None:
        for given_lines, stored in (
            ((b"just text\r\n",), b"\r\njust text\r\n"),
            ((b"A: 1\r\ntext\r\n",), b"A: 1\r\n\r\ntext\r\n"),
            ((), b"\r\n"),
            ((b"A: 1\r\n",), b"A: 1\r\n\r\n"),
        ):
            with self.subTest(given_lines=given_lines):
                self.assertEqual(self.filter(*given_lines)[1], b"Received: us\r\n" + stored)

    def test_result_does_not_depend_on_where_the_parts_end(self) -> None:
        for message in (b"A: 1\r\n b\r\nC: 2\r\n\r\nx\r\n", b"A: 1\r\nno field\r\nx\r\n"):
            self.assertEqual(
                self.filter(*(bytes([n]) for n in message))[1], self.filter(message)[1]
            )

    def test_text_in_one_endless_line_is_not_held_in_memory(self) -> None:
        headers = HeaderFilter(b"Received: us\r\n", "mx.penncloud")
        stored = b"".join(headers.feed(b"word " * 20_000) for _ in range(4))
        self.assertEqual(stored, b"Received: us\r\n\r\n" + b"word " * 80_000)

    def test_100_received_fields_are_a_loop(self) -> None:
        field = b"Received: from a\r\n\tby b\r\n"
        self.filter(field * 99 + b"\r\n" + field * 9)
        with self.assertRaises(Refusal) as caught:
            self.filter(field * 100 + b"\r\n")
        self.assertEqual(caught.exception.status, "5.4.6")

    def test_header_section_is_limited(self) -> None:
        with self.assertRaises(Refusal) as caught:
            self.filter(*[b"X: " + b"y" * 1000 + b"\r\n"] * 400)
        self.assertEqual(caught.exception.status, "5.6.0")
