"""Reads the text of a message in Rich Text Format, as Outlook writes it into winmail.dat.

The RTF is either a text of its own, whose formatting is dropped, or contains the original HTML
(MS-OXRTFEX). The reader takes linear time and accepts any bytes.
"""

from __future__ import annotations

import re
from typing import Final

from attrs import define, evolve, field, frozen

from penncloud.platform.text.charset_labels import codec_of

_MAX_DEPTH: Final = 1000
_TOKEN: Final = re.compile(
    rb"\\(?P<word>[a-zA-Z]{1,32})(?P<number>-?[0-9]{1,10})? ?|\\'(?P<hex>[0-9a-fA-F]{2})"
    rb"|\\(?P<symbol>.)|(?P<brace>[{}])|(?P<text>[^\\{}\r\n]++)",
    re.S,
)
_CHARACTERS: Final = {
    b"par": "\n",
    b"line": "\n",
    b"row": "\n",
    b"sect": "\n",
    b"page": "\n",
    b"\n": "\n",
    b"\r": "\n",
    b"tab": "\t",
    b"cell": "\t",
    b"~": "\xa0",
    b"_": "\u2011",
    b"endash": "\u2013",
    b"emdash": "\u2014",
    b"lquote": "\u2018",
    b"rquote": "\u2019",
    b"ldblquote": "\u201c",
    b"rdblquote": "\u201d",
    b"bullet": "\u2022",
}
# Groups without text for readers that do not begin with "\*".
_HIDDEN: Final = frozenset(
    {b"fonttbl", b"colortbl", b"stylesheet", b"info", b"pict", b"objdata", b"header", b"footer"}
)
# The number after \fcharset -> the code page of the font.
_FONT_CODE_PAGES: Final = {
    0: 1252,
    128: 932,
    129: 949,
    134: 936,
    136: 950,
    161: 1253,
    162: 1254,
    163: 1258,
    177: 1255,
    178: 1256,
    186: 1257,
    204: 1251,
    222: 874,
    238: 1250,
}


@frozen
class RichText:
    text: str
    is_html: bool


@define
class _Group:
    """The parser's state inside one RTF group, which is the text between a pair of braces."""

    is_hidden: bool = False
    is_rtf_only: bool = False  # \htmlrtf: not part of the original HTML
    is_tag: bool = False
    font: int | None = None
    substitutes: int = 1  # characters after \u for readers without Unicode


@define
class _Reader:
    groups: list[_Group] = field(factory=lambda: [_Group()])
    pieces: list[str] = field(factory=list)
    undecoded: bytearray = field(factory=bytearray)  # a character may consist of several tokens
    code_page: int = 1252
    font_code_pages: dict[int | None, int] = field(factory=dict)
    default_font: int | None = None
    skipped: int = 0  # substitutes that are still to come
    is_html: bool = False

    def read(self, data: bytes) -> RichText:
        at = 0
        while (token := _TOKEN.search(data, at)) and 0 < len(self.groups) <= _MAX_DEPTH:
            at = token.end()
            if token["hex"]:
                self._add_bytes(bytes.fromhex(token["hex"].decode()))
            elif token["text"] or token["symbol"] in (b"\\", b"{", b"}"):
                self._add_bytes(token["text"] or token["symbol"])
            else:
                self._flush()
                self.skipped = 0
                if token["brace"] == b"{":
                    self.groups.append(evolve(self.groups[-1]))
                elif token["brace"]:
                    self.groups.pop()
                elif token["word"] == b"bin":
                    at += max(0, int(token["number"] or 0))
                else:
                    self._control(token["word"] or token["symbol"], int(token["number"] or 1))
        self._flush()
        # \u writes the halves of a surrogate pair one by one.
        text = "".join(self.pieces).encode("utf-16", "surrogatepass").decode("utf-16", "replace")
        return RichText(text.replace("\x00", ""), self.is_html)

    @property
    def _is_shown(self) -> bool:
        return not (self.groups[-1].is_hidden or self.groups[-1].is_rtf_only)

    def _control(self, word: bytes, number: int) -> None:
        group = self.groups[-1]
        match word:
            case b"htmltag" if self.is_html:
                group.is_hidden, group.is_rtf_only, group.is_tag = False, False, True
            case b"htmlrtf":
                group.is_rtf_only = self.is_html and number != 0
            case b"fromhtml":
                self.is_html = True
            case b"ansicpg":
                self.code_page = number
            case b"deff":
                self.default_font = number
            case b"f" | b"plain":
                group.font = number if word == b"f" else None
            case b"fcharset" if number in _FONT_CODE_PAGES:
                self.font_code_pages[group.font] = _FONT_CODE_PAGES[number]
            case b"uc":
                group.substitutes = max(0, number)
            case _ if word == b"*" or word in _HIDDEN:
                group.is_hidden = True
            case b"u" if self._is_shown:
                self.pieces.append(chr(number % 0x10000))
                self.skipped = group.substitutes
            case _ if self._is_shown:
                self.pieces.append(_CHARACTERS.get(word, ""))

    def _add_bytes(self, data: bytes) -> None:
        if self._is_shown:
            self.undecoded += data[self.skipped :]
        self.skipped = max(0, self.skipped - len(data))

    def _flush(self) -> None:
        if not self.undecoded:
            return
        group = self.groups[-1]
        font = self.default_font if group.font is None else group.font
        page = self.code_page if group.is_tag else self.font_code_pages.get(font, self.code_page)
        codec = "ascii" if self.undecoded.isascii() else codec_of(f"cp{page}") or "cp1252"
        self.pieces.append(self.undecoded.decode(codec, "replace"))
        self.undecoded.clear()


def read_rtf(data: bytes) -> RichText:
    return _Reader().read(data)
