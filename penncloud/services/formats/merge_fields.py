"""Fills fields such as `{{First name}}` with the values of a table's row, in text, HTML and Word files.

A field matches a heading whatever their case and spaces. Formatting can split a field into *runs* of
text; its value then goes into the first of them. A value is always text: it is escaped for its place,
and is not searched for fields. Nothing here does I/O.
"""

from __future__ import annotations

import re
import unicodedata
from bisect import bisect_right
from collections.abc import Callable, Iterable, Sequence
from html import escape, unescape
from itertools import accumulate
from typing import Final
from urllib.parse import quote, unquote

# Returns the value for the name of a field.
type Lookup = Callable[[str], str]

_FIELD: Final = re.compile(r"\{\{([^{}\n]{1,400})\}\}")
_BRACES: Final = re.compile(r"\{\{|\}\}")
_TAG: Final = re.compile(r"""(<(?:[^>"]++|"[^"]*+")*+>)""")
_BLOCK_TAG: Final = re.compile(r"</?(?:blockquote|br|div|h[1-6r]|li|p|pre|td|th)\b")
_LINK: Final = re.compile(r'(?<= href=")[^"]*')
_FIELD_IN_LINK: Final = re.compile(r"(?i)(?:\{\{|%7B%7B)([^{}]{1,400}?)(?:\}\}|%7D%7D)")
# A field that stands for the host, and perhaps for more. Editors add the scheme to what people type.
_FIELD_AS_URL: Final = re.compile(
    r"(?i)(https?://)(?:\{\{|%7B%7B)((?:(?!%7D)[^{}]){1,400})(?:\}\}|%7D%7D)(?=[/?#]|$)"
)
_URL_SYNTAX: Final = "%/:?#[]@!$&'()*+,;="  # RFC 3986, 2.1 and 2.2
_LINE_END: Final = re.compile("\r\n|[\r\v\f\x85\u2028\u2029]")
# XML forbids most of these, and mail headers too.
_CONTROL: Final = re.compile("[\x00-\x08\x0e-\x1f\x7f-\x9f\ud800-\udfff\ufffe\uffff]")
_SHOWN_CHARS: Final = 20


class BrokenField(ValueError):
    """Double braces belong to no field. The argument is the text around them."""


def field_key(name: str) -> str:
    """Return a string that is equal for a heading and the names of its fields."""
    folded = unicodedata.normalize("NFKC", name).casefold()
    # Word replaces quotes as people type.
    return re.sub("[\\s\u200b\ufeff{}]", "", re.sub("[\u2018\u2019]", "'", folded))


def distinct_headings(headings: Iterable[str]) -> list[str]:
    """Return headings that fields can tell apart: a second "Name" becomes "Name 2"."""
    found: dict[str, str] = {}
    for heading in headings:
        name, number = heading, 1
        while field_key(name) in found:
            number += 1
            name = f"{heading} {number}"
        found[field_key(name)] = name
    return list(found.values())


def fill_runs(runs: Sequence[str], lookup: Lookup) -> list[str]:
    """Fill a text that is split into runs. Lines in values end with "\\n". Raises BrokenField."""
    text = "".join(runs)
    ends = list(accumulate(map(len, runs)))
    filled = [""] * len(runs)

    def copy(start: int, stop: int) -> None:
        if broken := _BRACES.search(text, start, stop):
            at = broken.start()
            raise BrokenField(text[max(start, at - _SHOWN_CHARS) : min(stop, at + _SHOWN_CHARS)])
        while start < stop:
            index = bisect_right(ends, start)
            end = min(stop, ends[index])
            filled[index] += text[start:end]
            start = end

    position = 0
    for field in _FIELD.finditer(text):
        copy(position, field.start())
        filled[bisect_right(ends, field.start())] += plain_value(lookup(field[1].strip()))
        position = field.end()
    copy(position, len(text))
    return filled


def fill_text(text: str, lookup: Lookup) -> str:
    """Raises BrokenField."""
    return fill_runs([text], lookup)[0]


def fill_line(text: str, lookup: Lookup) -> str:
    """Fill a text that must stay one line, such as a subject. Raises BrokenField."""
    return " ".join(fill_text(text, lookup).split())


def fill_html(source: str, lookup: Lookup) -> str:
    """Fill the text of sanitized HTML, and the URLs of its links. Raises BrokenField."""
    pieces = _TAG.split(source)  # Texts and tags take turns.
    runs = [
        _run_of_tag(each) if index % 2 else unescape(each.replace("\n", "\r"))
        for index, each in enumerate(pieces)
    ]
    for index, filled in enumerate(fill_runs(runs, lookup)):
        if index % 2:
            pieces[index] = _LINK.sub(lambda url: _fill_url(url[0], lookup), pieces[index])
        elif filled != runs[index]:
            # "\r" stands for a line end of the source, which is not a line break on the screen.
            pieces[index] = escape(filled, quote=False).replace("\n", "<br>").replace("\r", "\n")
    return "".join(pieces)


def _run_of_tag(tag: str) -> str:
    return "\n" if _BLOCK_TAG.match(tag) else ""


def _fill_url(url: str, lookup: Lookup) -> str:
    def encoded(name: str, safe: str = "") -> str:
        return escape(quote(plain_value(lookup(unquote(unescape(name)).strip())), safe=safe))

    start = ""
    if whole := _FIELD_AS_URL.match(url):
        start = encoded(whole[2], _URL_SYNTAX)
        if not start.lower().startswith(("http://", "https://")):
            start = whole[1] + start
        url = url[whole.end() :]
    return start + _FIELD_IN_LINK.sub(lambda field: encoded(field[1]), url)


def plain_value(value: str) -> str:
    """Return a value without control characters, except for tabs and "\\n"."""
    return _CONTROL.sub("", _LINE_END.sub("\n", value))
