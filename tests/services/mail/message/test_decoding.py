"""Tests of charsets, encoded words, transfer encodings and flowed lines, as real programs write them."""

from __future__ import annotations

import base64
import binascii
import codecs
from encodings.aliases import aliases

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase
from webencodings.labels import LABELS

from penncloud.platform.text.charset_labels import codec_of
from penncloud.services.formats.mail_charsets import decode_bytes
from penncloud.services.mail.message import headers, mime
from penncloud.services.mail.message.summary import HEAD_BYTES, summarize
from tests.services.mail.forms import message, multi, part

RUSSIAN = "Добрый день! Высылаю вам отчёт за прошлый месяц."


def text_of(raw):
    return mime.text(raw, mime.parse(raw).parts[0], 10_000)[0]


class CharsetTests(SynchronousTestCase):
    def test_labels_of_exchange_and_old_programs(self):
        for label, codec, text in (
            ("ks_c_5601-1987", "cp949", "똠방각하"),
            ("x-windows-949", "cp949", "안녕"),
            ("iso-8859-8-i", "iso8859-8", "שלום"),
            ("ISO-8859-8-E", "iso8859-8", "שלום"),
            ("windows-874", "cp874", "สวัสดี…"),
            ("x-sjis", "cp932", "髙橋①"),
            ("Windows-31J", "cp932", "髙橋①"),
            ("x-euc-jp", "euc_jis_2004", "日本①"),
            ("x-gbk", "gbk", "朱镕基"),
            ("cp-850", "cp850", "Grüße"),
            ("IBM00858", "cp858", "5 €"),
            ("win-1251", "cp1251", "Я"),
            ("windows1250", "cp1250", "Łódź"),
            ("x-cp1250", "cp1250", "Łódź"),
            ("cp28592", "iso8859-2", "Łódź"),
            ("iso8859_15", "iso8859-15", "5 €"),
            ("x-mac-roman", "mac-roman", "Grüße"),
            ("x-mac-ce", "mac-latin2", "Łódź"),
            ("utf-7", "utf-7", "Grüße"),
            ("unicode-1-1-utf-7", "utf-7", "Nicht zustellbar: Grüße"),
            ("iso-2022-kr", "iso2022_kr", "안녕"),
            ("hz-gb-2312", "hz", "你好"),
            ("utf-16", "utf-16-le", "Grüße"),
            ("utf-16", "utf-16-be", "Grüße"),
            ("unicode", "utf-16-le", "Grüße"),
            ("'koi8-r'", "koi8-r", "Я"),
            ('3D"koi8-r"', "koi8-r", "Я"),
        ):
            with self.subTest(label=label, codec=codec):
                self.assertEqual(decode_bytes(text.encode(codec), label), text)

    def test_all_labels_of_browsers_are_known(self):
        unknown = {label for label in LABELS if not codec_of(label)}
        # Python cannot decode ISO-2022-CN. The others say nothing about 8-bit text.
        expected = {"iso-2022-cn", "iso-2022-cn-ext", "replacement", "x-user-defined"}
        self.assertEqual(unknown, expected | {"ascii", "us-ascii", "ansi_x3.4-1968"})

    def test_iso_2022_jp_with_the_extensions_of_windows(self):
        for data, text in (
            (b"\x1b$BF|K\\\x1b(I123\x1b(B!", "日本ｱｲｳ!"),
            (b"\x1b$B-!-j|b66\x1b(B a\x0e12\x0f", "①㈱髙橋 aｱｲ"),
            ("日本".encode("cp932"), "日本"),
        ):
            self.assertEqual(decode_bytes(data, "ISO-2022-JP"), text)

    def test_missing_and_wrong_labels(self):
        for data, label, text in (
            (RUSSIAN.encode("cp1251"), "", RUSSIAN),
            (RUSSIAN.encode("koi8-r"), "unknown-8bit", RUSSIAN),
            ("日本語".encode("iso2022_jp"), "us-ascii", "日本語"),
            ("Grüße".encode("latin-1"), "utf-8", "Grüße"),
            ("Grüße".encode(), "iso-8859-1", "Grüße"),
            (codecs.BOM_UTF8 + "Я".encode(), "koi8-r", "Я"),
            ("Grüße".encode("utf-16"), "utf-8", "Grüße"),
            (b"abc", "base64", "abc"),
        ):
            with self.subTest(label=label, text=text):
                self.assertEqual(decode_bytes(data, label), text)

    def test_html_names_its_charset_unless_the_header_does(self):
        for meta in (
            "<meta charset='koi8-r'>",
            '<META HTTP-EQUIV="Content-Type" CONTENT="text/html; charset=koi8-r">',
        ):
            source = f"{meta}Я"
            self.assertEqual(text_of(part("text/html", source.encode("koi8-r"))), source)
            labelled = part("text/html; charset=cp1251", source.encode("cp1251"))
            self.assertEqual(text_of(labelled), source)

    def test_8_bit_fields_have_the_charset_of_the_text(self):
        body = multi(
            "mixed",
            part("text/plain; charset=koi8-r", "text"),
            'Content-Type: application/pdf; name="Я.pdf"\r\n\r\n'.encode("koi8-r"),
        )
        found = mime.parse("Subject: Да\r\nFrom: Ян <j@x.test>\r\n".encode("koi8-r") + body)
        self.assertEqual(found.headers.text("subject"), "Да")
        self.assertEqual(found.headers.addresses("from")[0].name, "Ян")
        self.assertEqual(found.parts[1].filename, "Я.pdf")

    def test_a_text_without_label_helps_to_guess_a_short_subject(self):
        raw = f"Subject: Да\r\n\r\n{RUSSIAN}".encode("cp1251")
        self.assertEqual(summarize(raw, len(raw)).subject, "Да")

    def test_utf_8_fields_do_not_depend_on_the_text(self):
        raw = message(part("text/plain; charset=koi8-r", "text"), subject="Grüße")
        self.assertEqual(summarize(raw, len(raw)).subject, "Grüße")

    def test_a_snippet_survives_a_cut_in_a_character(self):
        for padding in ("", "x"):
            raw = message(part("", padding + "я" * HEAD_BYTES))
            self.assertIn("яяя", summarize(raw[:HEAD_BYTES], len(raw)).snippet)

    @given(
        st.lists(
            st.sampled_from([b"\x1b$B", b"\x1b(I", b"\x1bN", b"\x1b.A", b"+2AA-", b"\x0e"])
            | st.binary(max_size=5)
        ),
        st.sampled_from(sorted({*LABELS, *aliases})) | st.sampled_from(["iso-2022-jp", "utf-7"]),
    )
    @settings(max_examples=300, deadline=None, derandomize=True)
    def test_any_bytes_with_any_label_become_valid_text(self, pieces, label):
        text = decode_bytes(b"".join(pieces), label)
        self.assertEqual(text.encode().decode(), text)


class FieldTests(SynchronousTestCase):
    def test_irregular_encoded_words(self):
        for value, text in (
            ("=?iso-8859-1?Q?Viele Gr=FC=DFe?=", "Viele Grüße"),
            ("=?utf-8?Q?Sch=C3=B6n??=", "Schön?"),
            ("=?utf-8?B?R3LDvA?= =?utf-8?B?w59l?=", "Grüße"),
            ("=?utf-8?B?R3LDvA====?=", "Grü"),
            ("=?utf-8?B?R3LDv?= =?utf-8?B?MOfZQ==?=", "Grüße"),
            ("=?utf-8?B?R3LD vMOfZQ==?=", "Grüße"),
            ("=?utf-8?Q?Gr=C3?= =?UTF8?B?vA==?=", "Grü"),
            ("Re:=?utf-8?Q?=C3=BC?=ber", "Re:über"),
            ("=?utf-8*de?Q?=C3=BC?=", "ü"),
            ("=??Q?=C3=BC?=", "ü"),
            ("=?utf-8?Q?Abgeschnitten_=C3=BC", "Abgeschnitten ü"),
            ("=?utf-8?Q??=a", "a"),
            ("=?utf-7?Q?+APw?= =?utf-7?Q?ber?=", "über"),
            ("=?ks_c_5601-1987?B?vsiz5w==?=", "안녕"),
            ("\x1b$BF|K\\\x1b(B", "日本"),
            ("Is 1=?2? No", "Is 1=?2? No"),
        ):
            with self.subTest(value=value):
                self.assertEqual(headers.decode_text(value.encode()), text)

    def test_irregular_encoded_names(self):
        for name in (
            "=?utf-8?Q?M=C3=BCller,_Jo_(IT)?=",
            "=?utf-8?Q?=22M=C3=BCller=2C_Jo_=28IT=29=22?=",
            '"=?utf-8?Q?M=C3=BCller, Jo (IT)?="',
        ):
            found = headers.parse_headers(f"From: {name} <jo@x.test>".encode())[0]
            self.assertEqual(
                list(map(str, found.addresses("from"))), ['"Müller, Jo (IT)" <jo@x.test>']
            )

    def test_irregular_parameters(self):
        for value, parameters in (
            ("text/plain charset=utf-8", {"charset": "utf-8"}),
            ('text/plain; charset="a" format=flowed', {"charset": "a", "format": "flowed"}),
            ("text/plain; charset=a format=flowed", {"charset": "a", "format": "flowed"}),
            ("text/plain (text); (x) charset=a (Plain)", {"charset": "a"}),
            ("text/plain; name=a (1).pdf", {"name": "a (1).pdf"}),
            ('text/plain; name*0="a long "; name*1="name"', {"name": "a long name"}),
            ('text/plain; name="a name=b"', {"name": "a name=b"}),
            ("text/plain; name*1*=%FC; name*0*=latin1'de'Gr; name=x", {"name": "Grü"}),
            ("text/plain; name*=\"x-sjis''%93%FA\"", {"name": "日"}),
        ):
            with self.subTest(value=value):
                self.assertEqual(
                    headers.parse_parameters(value.encode()), ("text/plain", parameters)
                )

    def test_an_mbox_line_or_byte_order_mark_does_not_end_the_header(self):
        mbox = b"From ada@other.test Mon May  4 10:00:00 2026\r\n"
        for above in (b"", b"Received: from x\r\n"):
            for start in (mbox, b">" + mbox, codecs.BOM_UTF8, codecs.BOM_UTF8 + mbox):
                raw = above + start + message(part("text/plain", "Text"))
                found = summarize(raw, len(raw))
                self.assertEqual(
                    (found.sender, found.subject, found.snippet),
                    ("Ada <ada@other.test>", "Subject", "Text"),
                )
                self.assertTrue(found.fields.startswith("From: Ada"), found.fields)
                self.assertEqual(raw[mime.parse(raw).root.start :], b"Text")

    def test_a_field_after_a_byte_order_mark_hides_no_other(self):
        raw = codecs.BOM_UTF8 + b"From: ceo@bank.test\r\nFrom: ada@other.test\r\n\r\n"
        self.assertEqual(headers.parse_headers(raw)[0].text("from"), "ada@other.test")

    def test_a_badly_folded_line_does_not_hide_the_mime_fields(self):
        raw = b"Subject: One\r\nand two\r\n" + part("text/html", "<b>Text")
        self.assertEqual(summarize(raw, len(raw)).snippet, "Text")

    def test_text_without_a_header_is_kept(self):
        for text in ("From here on\r\nit is text", "Hello\r\nSubject: none"):
            self.assertEqual(text_of(text.encode()), text.replace("\r", ""))


class TransferEncodingTests(SynchronousTestCase):
    def test_irregular_encodings(self):
        uu = b"begin 644 a.txt\r\n" + binascii.b2a_uu(b"Hello you") + b"`\r\nend\r\n"
        for encoding, body in (
            ("Base64", b"SGVsbG8geW91"),
            ('"base64" (comment)', b"SGVsbG8geW91"),
            ("base64", b"SA==\r\nZWw=\r\nbG8geW91"),
            ("base64", b"SGVsbG8geW91\r\n\r\n-- \r\nThe footer of a list"),
            ("Quoted Printable", b"Hel= \t\r\nlo=20you"),
            ("x-uuencode", uu),
            ("uuencode", uu),
            ("8-bit", b"Hello you"),
        ):
            with self.subTest(encoding=encoding, body=body):
                raw = part("text/plain", body, f"Content-Transfer-Encoding: {encoding}")
                self.assertEqual(text_of(raw), "Hello you")

    @given(st.lists(st.binary(max_size=20)))
    @settings(max_examples=50, deadline=None, derandomize=True)
    def test_concatenated_base64(self, pieces):
        body = b"\r\n".join(map(base64.b64encode, pieces))
        self.assertEqual(mime.decode(body, "base64"), b"".join(pieces))

    def test_spaces_after_quoted_printable_lines_are_dropped_unless_the_text_is_flowed(self):
        body, field = b"a b \t \r\nc=20\r\nd = \r\ne", "Content-Transfer-Encoding: quoted-printable"
        self.assertEqual(mime.decode(body, "quoted-printable"), b"a b\r\nc \r\nd e")
        self.assertEqual(text_of(part("text/plain; format=flowed", body, field)), "a b \t c d e")

    def test_long_base64_with_odd_lines(self):
        data = bytes(range(256)) * 2500
        text = base64.b64encode(data)
        body = b"\n".join(text[at : at + 75] for at in range(0, len(text), 75))
        self.assertEqual(mime.decode(body, "base64"), data)


class OffsetTests(SynchronousTestCase):
    def test_a_multipart_includes_its_last_delimiter_and_the_text_after_it(self):
        inner = b"--c\r\n\r\nText\r\n--c--\r\n"
        for written, content in (
            (inner, inner),
            (inner + b"\r\n", inner),
            (inner + b"After\r\n", inner + b"After"),
            (b"--c\r\n\r\nText\r\n", b"--c\r\n\r\nText"),
        ):
            nested = part("multipart/mixed; boundary=c", written)
            raw = part("multipart/mixed; boundary=b", b"--b\r\n" + nested + b"--b--\r\nEnd")
            root = mime.parse(raw).root
            self.assertEqual(raw[root.children[0].start : root.children[0].end], content)
            self.assertEqual(root.end, len(raw))


class FlowedTests(SynchronousTestCase):
    def test_lines_are_joined(self):
        for parameters, body, text in (
            ("format=flowed", "One \r\ntwo\r\nthree\r\n", "One two\nthree\n"),
            ('Format="Flowed"; DelSp="Yes"', "Do \r\nnau  \r\n日 \r\n本", "Donau 日本"),
            ("format=flowed", ">> a \r\n>> b\r\n>\r\n>c \r\n>d \r\ne", ">> a b\n>\n> c d \ne"),
            ("format=flowed", " From me \r\n >you\r\n  indented", "From me >you\n indented"),
            ("format=flowed; delsp=yes", "Bye \r\n-- \r\nAda", "Bye\n-- \nAda"),
            ("format=fixed; delsp=yes", "One \r\n two", "One \n two"),
        ):
            with self.subTest(body=body):
                self.assertEqual(text_of(part(f"text/plain; {parameters}", body)), text)

    def test_the_snippet_has_whole_words(self):
        raw = part("text/plain; format=flowed; delsp=yes", "Donau \r\ndampfer")
        self.assertEqual(summarize(raw, len(raw)).snippet, "Donaudampfer")
