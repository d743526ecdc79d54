"""Ranges, conditions and names of downloads."""

from __future__ import annotations

from email.message import Message
from types import SimpleNamespace
from urllib.parse import unquote

from hypothesis import given
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase
from twisted.web.http_headers import Headers
from werkzeug.http import http_date

from penncloud.services.formats.media_types import media_type
from penncloud.web.core.conditions import is_cached
from penncloud.web.core.security import disposition, download_type
from penncloud.web.files._downloads import (
    NotSatisfiable,
    Range,
    is_unmodified,
    parse_range,
)
from penncloud.web.files._entries import icon, inline_type


class Ranges(SynchronousTestCase):
    def test_the_examples_of_the_rfc(self) -> None:
        """RFC 9110 section 14.1.2, for a content of 10000 bytes."""
        for header, expected in (
            ("bytes=0-499", Range(0, 500)),
            ("bytes=500-999", Range(500, 500)),
            ("bytes=-500", Range(9500, 500)),
            ("bytes=9500-", Range(9500, 500)),
            ("bytes=0-0", Range(0, 1)),
            ("bytes=9999-20000", Range(9999, 1)),
            ("bytes=-20000", Range(0, 10000)),
        ):
            self.assertEqual(parse_range(header, 10000), expected, header)

    def test_what_is_ignored(self) -> None:
        """The whole content is sent for invalid headers, several ranges and other units."""
        for header in ("", "bytes", "bytes=", "bytes=-", "bytes=5-4", "bytes=0-1,3-4", "lines=1-2"):
            self.assertIsNone(parse_range(header, 10), header)
        self.assertIsNone(parse_range("bytes=" + "9" * 40 + "-", 10))

    def test_what_cannot_be_satisfied(self) -> None:
        """Empty ranges and ranges after the end cannot be satisfied."""
        for header, size in (("bytes=10-", 10), ("bytes=0-", 0), ("bytes=-0", 10)):
            with self.assertRaises(NotSatisfiable):
                parse_range(header, size)

    @given(st.text(alphabet="bytes=-0123456789,", max_size=20), st.integers(0, 100))
    def test_any_result_lies_within(self, header: str, size: int) -> None:
        """Every returned range is within the file."""
        try:
            found = parse_range(header, size)
        except NotSatisfiable:
            return
        if found is not None:
            self.assertGreater(found.length, 0)
            self.assertLessEqual(found.start + found.length, size)

    def test_if_range(self) -> None:
        """A part is only sent if the client has the rest of the same content."""
        self.assertTrue(is_unmodified(None, '"a"', 0))
        self.assertTrue(is_unmodified('"a"', '"a"', 0))
        self.assertFalse(is_unmodified('"b"', '"a"', 0))
        self.assertFalse(is_unmodified('W/"a"', '"a"', 0))
        self.assertTrue(is_unmodified(http_date(1e9), '"a"', 1e9 + 0.5))
        self.assertFalse(is_unmodified(http_date(1e9), '"a"', 1e9 + 1))

    def test_cached(self) -> None:
        """ETags have precedence over dates, and invalid headers are ignored."""

        def has(etags, date, modified=0):
            sent = {"if-none-match": etags, "if-modified-since": date}
            headers = Headers({name: [each] for name, each in sent.items() if each is not None})
            request = SimpleNamespace(getHeader=sent.get, requestHeaders=headers)
            return is_cached(request, SimpleNamespace(etag="a", modified=modified))

        self.assertTrue(has('"x", W/"a"', None))
        self.assertTrue(has("*", None))
        self.assertFalse(has('"b"', http_date(2e9), 1e9))
        self.assertTrue(has(None, http_date(1e9), 1e9))
        self.assertFalse(has(None, http_date(1e9 - 1), 1e9))
        for nonsense in ("", "yesterday", "Mon, 99 Foo 2020"):
            self.assertFalse(has(None, nonsense))


class Names(SynchronousTestCase):
    def test_plain(self) -> None:
        """Old clients get a readable name."""
        self.assertIn('filename="report.pdf"', disposition("attachment", "report.pdf"))

    @given(st.text(min_size=1, max_size=40))
    def test_every_name_survives(self, name: str) -> None:
        """Names are encoded as in RFC 8187, and cannot add headers."""
        try:
            name.encode()
        except UnicodeEncodeError:
            return
        value = disposition("attachment", name)
        self.assertTrue(value.isascii())
        self.assertTrue(value.isprintable())
        self.assertEqual(unquote(value.rpartition("UTF-8''")[2]), name)
        message = Message()
        message["content-disposition"] = value
        self.assertEqual(message.get_content_disposition(), "attachment")


class Types(SynchronousTestCase):
    def test_downloads_have_no_type_that_runs(self) -> None:
        """A file cannot be loaded as a script or style sheet of this site; others keep their type."""
        for name in ("a.html", "a.svg", "a.xhtml", "a.xml", "a.js", "a.MJS", "a.css", "a.wasm"):
            self.assertEqual(download_type(media_type(name)), "application/octet-stream", name)
        for name in ("a.png", "a.pdf", "a.txt", "a.docx"):
            self.assertEqual(download_type(media_type(name)), media_type(name))

    def test_active_content_is_never_rendered(self) -> None:
        """HTML, SVG and XML are shown as text or not at all, whatever their case."""
        for name in ("a.html", "a.HTM", "a.svg", "a.xhtml", "a.xml", "a.js", "a.mjs", "a.css"):
            self.assertIn(inline_type(name), (None, "text/plain; charset=utf-8"), name)
        for name in ("a.pdf", "a.swf", "a.exe", "a", ".html.", "a.svgz"):
            self.assertIsNone(inline_type(name), name)

    def test_what_is_shown(self) -> None:
        """Images, audio, videos and text are displayed in the browser."""
        self.assertEqual(inline_type("a.PNG"), "image/png")
        self.assertEqual(inline_type("a.jpg"), "image/jpeg")
        self.assertEqual(inline_type("a.mp4"), "video/mp4")
        self.assertEqual(inline_type("a.mp3"), "audio/mpeg")
        self.assertEqual(inline_type("a.txt"), "text/plain; charset=utf-8")

    def test_types_and_icons(self) -> None:
        """A name that looks like a URL is still only a name."""
        self.assertEqual(media_type("data:text/html,x.png"), "image/png")
        self.assertEqual(media_type("Makefile"), "application/octet-stream")
        self.assertEqual(icon("x.tar", False), "archive")
        self.assertEqual(icon("x.pdf", True), "folder")
        self.assertEqual(icon("x.py", False), "text")
