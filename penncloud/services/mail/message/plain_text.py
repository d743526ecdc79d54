"""Conversion between HTML and the plain text of messages that users write."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from html import escape
from itertools import chain
from typing import Final

from attrs import define, field

from penncloud.services.formats.links import is_harmless
from penncloud.services.mail.message.html import (
    MAX_HTML_CHARS,
    Token,
    attributes,
    tokens,
    unescape,
    with_carets,
)

# Quotes and lists that are nested more deeply are shown at this level.
_MAX_LEVEL: Final = 10
# Blocks with an empty line above and below. A quote follows its introduction directly.
_SPACED: Final = frozenset({"h1", "h2", "h3", "h4", "h5", "h6", "ol", "p", "pre", "table", "ul"})
_LINES: Final = {"address", "article", "blockquote", "center", "dd", "div", "dl", "dt", "hr", "li"}
_BLOCKS: Final = _SPACED | _LINES | {"caption", "figcaption", "footer", "header", "section", "tr"}


@define
class _List:
    """An open list. `number` is that of the last item, or None if the items have bullets."""

    number: int | None
    indent: int = 0  # of the text of its items


@define
class _Writer:
    """Writes lines while it reads HTML."""

    lines: list[str] = field(factory=list)
    line: str = ""
    marker: str = ""  # of a list item whose text has not begun
    quotes: int = 0
    lists: list[_List] = field(factory=list)
    links: list[tuple[str, int]] = field(factory=list)  # address, and where its text begins
    space: str | None = None  # an empty line (with its prefix) that comes before the next text
    is_preformatted: bool = False

    def text(self, source: str) -> None:
        text = unescape(source)
        if self.is_preformatted:
            first, *rest = text.split("\n")
            self.line += first
            for each in rest:
                self.end_line()
                self.line = each
            return
        text = re.sub(r"[ \t\r\n\f]+", " ", text)
        self.line += text if self.line and not self.line.endswith(" ") else text.lstrip(" ")

    def end_line(self) -> None:
        """Write the line, also if it is empty."""
        prefix = ">" * min(self.quotes, _MAX_LEVEL)
        if self.space is not None:
            self.lines.append(self.space)
            self.space = None
        indent = sum(each.indent for each in self.lists[:_MAX_LEVEL]) - len(self.marker)
        line = self.line.replace("\xa0", " ")
        text = f"{' ' * max(0, indent)}{self.marker}{line}" if line else ""
        self.lines.append(f"{prefix} {text}".rstrip() if prefix else text.rstrip())
        self.line = self.marker = ""

    def separate(self, *, is_spaced: bool) -> None:
        """End the line before or after a block."""
        if self.line:
            self.end_line()
        prefix = ">" * min(self.quotes, _MAX_LEVEL)
        # There is no empty line at the beginning of a quote.
        follows_text = (
            self.lines and self.lines[-1].strip("> ") and self.lines[-1].startswith(prefix)
        )
        if is_spaced and follows_text and not self.lists:
            self.space = prefix

    def start(self, name: str, source: str) -> None:
        if name == "br":
            self.end_line()
        elif name == "a":
            self.links.append((attributes(source).get("href", ""), len(self.line)))
        elif name == "img":
            if alt := attributes(source).get("alt", ""):
                self.text(f"[{alt}]")
        elif name in ("td", "th") and self.line:
            self.line += " "
        if name not in _BLOCKS:
            return
        self.separate(is_spaced=name in _SPACED)
        if name == "blockquote":
            self.quotes += 1
        elif name in ("ul", "ol"):
            start = attributes(source).get("start", "")
            first = int(start) if re.fullmatch("[0-9]{1,9}", start) else 1
            self.lists.append(_List(first - 1 if name == "ol" else None))
        elif name == "li" and self.lists:
            innermost = self.lists[-1]
            if innermost.number is not None:
                innermost.number += 1
            self.marker = "- " if innermost.number is None else f"{innermost.number}. "
            innermost.indent = len(self.marker)
        elif name == "pre":
            self.is_preformatted = True
        elif name == "hr":
            self.line = "-" * 20
            self.end_line()

    def end(self, name: str) -> None:
        if name == "a" and self.links:
            url, start = self.links.pop()
            url = unescape(url).strip()
            text = self.line[start:].strip()
            address = url.removeprefix("mailto:")
            short = re.sub("^(?:https?://|tel:)", "", address)
            shows_address = text.rstrip("/") in (address.rstrip("/"), short.rstrip("/"))
            if text and is_harmless(url) and not shows_address:
                self.line = f"{self.line.rstrip()} <{address}>"
        if name not in _BLOCKS:
            return
        if self.line:
            self.end_line()
        if name in ("ul", "ol") and self.lists:
            self.lists.pop()
        elif name == "blockquote" and self.quotes:
            self.quotes -= 1
        elif name == "pre":
            self.is_preformatted = False
        self.separate(is_spaced=name in _SPACED or name == "blockquote")


def from_html(source: str) -> str:
    """Return the text of a message for readers without HTML. Formats that have a meaning become marks."""
    marked = _with_tildes(with_carets(tokens(source[:MAX_HTML_CHARS])))
    return _write(_with_bars(marked))


def _with_tildes(given: Iterable[Token]) -> Iterator[Token]:
    """Put "~~" around text that is struck out."""
    striking_tag = ""
    depth = 0  # of the open elements with that tag
    for kind, name, value in given:
        if depth and name == striking_tag:
            depth += 1 if kind == "start" else -1
        elif not depth and kind == "start" and _strikes(name, value):
            striking_tag = name
            depth = 1
        if depth and kind == "text" and (words := value.strip()):
            yield kind, name, value.replace(words, f"~~{words}~~")
        else:
            yield kind, name, value


def _strikes(tag: str, source: str) -> bool:
    """Return whether a start tag begins text that is struck out."""
    if tag in ("br", "col", "hr", "img", "wbr"):
        return False
    style = attributes(source).get("style", "")
    return tag in ("s", "strike", "del") or "line-through" in style.lower()


def _with_bars(given: Iterable[Token]) -> Iterator[Token]:
    """Write each row of a table in one line, with bars between its cells.

    Many tables only arrange a page. So bars begin with the first row that has two texts, and a row gets
    none if a cell has several lines.
    """
    cells: list[list[Token]] = []
    has_columns = False
    end_of_last_row: Token = ("end", "tr", "")
    for token in chain(given, [end_of_last_row]):
        kind, name, _ = token
        if kind == "start" and name in ("td", "th"):
            cells.append([])
        if name in ("tr", "table"):
            texts = [_write(each).strip() for each in cells]
            fits_in_line = not any("\n" in each for each in texts)
            has_columns |= fits_in_line and sum(map(bool, texts)) > 1
            if has_columns and fits_in_line and any(texts):
                yield "text", "", " " + escape(" | ".join(texts))
            else:
                yield from chain(*cells)
            cells = []
        if name == "table":
            has_columns = False
        if cells:
            cells[-1].append(token)
        else:
            yield token


def _write(given: Iterable[Token]) -> str:
    writer = _Writer()
    for kind, name, value in given:
        if kind == "text":
            writer.text(value)
        elif kind == "start":
            writer.start(name, value)
        elif kind == "end":
            writer.end(name)
    if writer.line:
        writer.end_line()
    return "\n".join(writer.lines).rstrip("\n")


def to_html(text: str) -> str:
    """Return plain text as HTML with the same lines and spaces."""
    lines = (line.rstrip() for line in escape(text, quote=False).split("\n"))
    return "".join(f"<div>{re.sub(' (?= )', '&nbsp;', line) or '<br>'}</div>" for line in lines)
