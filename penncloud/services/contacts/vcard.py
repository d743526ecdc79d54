"""Reads vCard 2.1, 3.0 (RFC 2426) and 4.0 (RFC 6350) as programs really write it, and writes 3.0 and 4.0.

A card is a list of lines, so properties that nothing here knows are kept. The encodings and charsets of 2.1
are undone while reading, and such a card becomes one of 3.0. No I/O.
"""

from __future__ import annotations

import binascii
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Final

from attrs import field, frozen

from penncloud.platform.i18n import Number, tr
from penncloud.platform.text.charset_labels import codec_of
from penncloud.platform.text.decoding import decode, find_codec
from penncloud.platform.text.typed_text import with_newlines
from penncloud.services.collections.collections import BadObject, check_size
from penncloud.services.formats.content_lines import (
    BROKEN_TEXT,
    CONTROL_CHARACTERS,
    FOLDED_BYTES,
    INDENTED,
    LOST_CHARACTERS,
    folded,
    undeclared_text,
    unindented,
    with_escaped_breaks,
)

# A card is read in one step. A group has a line for each member.
MAX_LINES: Final = 5000
_MAX_FOLDED_LINES: Final = 30_000
_MAX_HEAD_BYTES: Final = 4000
_MAX_PARAMETERS: Final = 20_000
_NEWLINE: Final = re.compile(rb"\r{0,2}\n|\r")
# It begins with the colon, which is found quickly.
_MARK: Final = re.compile(
    rb":(?:(?<=(BEGIN):)|(?<=(END):))[ \t]?VCARD"
    rb"(?=[ \t]*+(?:[\r\n\x1a\0]|\Z|(?:\xef\xbb\xbf)?BEGIN:))",
    re.IGNORECASE,
)
# Joined files can have a byte order mark, or no line break, between two cards.
_BEFORE_MARK: Final = re.compile(rb"(?:\A|[\r\n]|\xef\xbb\xbf|END:VCARD)\Z", re.IGNORECASE)
_HEAD: Final = re.compile(rb'(?:([\w-]++)\.)?([\w-]++)[ \t]*+((?:;(?:"[^"]*+"|[^:;])*+)*+):')
_PARAMETER: Final = re.compile(r';((?:"[^"]*+"|[^;])*+)')
_PARAMETER_VALUE: Final = re.compile(r'"([^"]*+)"|([^,]++)')
# Names of properties are in capitals, and their values can begin with slashes, too.
_URL: Final = re.compile(rb"(?:HTTPS?|FTP|[A-Z0-9_-]*+[a-z][\w-]*+)://")
_INDENTED_PROPERTY: Final = re.compile(rb"[ \t]+(?:FN|N|TEL|EMAIL|ADR|ORG|TITLE|BDAY|URL|NOTE)[;:]")
_BASE64_LINE: Final = re.compile(rb"[A-Za-z0-9+/=]+\s*")
_CONTROL: Final = re.compile("[\0-\x08\x0b-\x1f\x7f\ud800-\udfff\ufffe\uffff]")
_ESCAPE: Final = re.compile(r'\\([nN\\,;:"])')
_ENCODINGS: Final = frozenset({"QUOTED-PRINTABLE", "BASE64", "B", "8BIT", "7BIT"})
# In 2.1, a comma in these is text.
_TEXTS: Final = frozenset({"FN", "N", "ORG", "ADR", "NOTE", "TITLE", "ROLE", "LABEL"})
_STRUCTURED: Final = frozenset({"N", "ORG", "ADR"})


class BadCard(BadObject):
    """The data is not one vCard. The text gives the reason."""


@frozen
class Line:
    """One vCard property. `name` and the keys of `params` are uppercase; `value` is still escaped."""

    name: str
    value: str
    params: Mapping[str, Sequence[str]] = field(factory=dict)
    group: str = ""

    @property
    def text(self) -> str:
        return unescape(self.value)

    @property
    def types(self) -> list[str]:
        return [each.lower() for each in self.params.get("TYPE", ())]

    def param(self, name: str) -> str:
        return next(iter(self.params.get(name, ())), "")

    def parts(self, separator: str = ";") -> list[str]:
        """Split a structured value at `separator`, and return its unescaped parts."""
        parts = split_value(self.value, separator)
        return [unescape(each) for each in parts] if "\\" in self.value else parts

    def encode(self) -> bytes:
        head = f"{self.group}.{self.name}" if self.group else self.name
        for name, values in self.params.items():
            head += f";{name}=" + ",".join(map(_quoted, values))
        return folded(f"{head}:{self.value}".encode())


@frozen
class Card:
    """A parsed vCard: the lines between BEGIN and END, without VERSION.

    is_clean: the bytes that were read are UTF-8 of this `version`, and needed no repair.
    repairs: what was guessed or left out, each with the number of lines before it in the card.
    """

    version: str
    lines: Sequence[Line]
    is_clean: bool = False
    repairs: Sequence[tuple[int, str]] = ()

    def all(self, *names: str) -> list[Line]:
        return [each for each in self.lines if each.name in names]

    def first(self, *names: str) -> Line | None:
        """Return the first line with one of these names that has a value."""
        return next((x for x in self.lines if x.name in names and x.value.strip(" ;")), None)

    def text(self, *names: str) -> str:
        line = self.first(*names)
        return line.text.strip() if line else ""

    def with_lines(self, lines: Iterable[Line]) -> Card:
        return Card(self.version, list(lines))

    def replacing(self, name: str, *lines: Line) -> Card:
        """Return the card with all properties of one name replaced by the given lines."""
        return self.with_lines([*(each for each in self.lines if each.name != name), *lines])

    def encode(self) -> bytes:
        start = f"BEGIN:VCARD\r\nVERSION:{self.version}\r\n".encode()
        return start + b"".join(each.encode() for each in self.lines) + b"END:VCARD\r\n"


def escape(text: str) -> str:
    text = _CONTROL.sub("", with_newlines(text))
    return text.replace("\\", "\\\\").replace(",", "\\,").replace(";", "\\;").replace("\n", "\\n")


def unescape(value: str) -> str:
    """Unescape a value, including Google's escaped colons and quotes. Other backslashes are kept."""
    if "\\" not in value:
        return value
    return _ESCAPE.sub(lambda found: "\n" if found[1] in "nN" else found[1], value)


def split_value(value: str, separator: str = ";") -> list[str]:
    """Split a value at its unescaped separators. The parts stay escaped."""
    if "\\" not in value:
        return value.split(separator)
    pattern = rf"(?:\A|{separator})((?:\\.?|[^\\{separator}])*+)"
    # Without the space, an empty first part would take the place of the second.
    first, *others = re.findall(pattern, " " + value)
    return [first[1:], *others]


def split_cards(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the line number and the bytes of each card in a file, also of one that lacks its end."""
    start, depth, line, counted = None, 0, 1, 0
    for mark in _MARK.finditer(data):
        at = mark.start(mark.lastindex or 0)
        before = data[max(0, at - 40) : at]
        indentation = len(before) - len(before.rstrip(b" \t"))
        is_fold = indentation and start is not None and data[start] not in b" \t"
        if is_fold or not _BEFORE_MARK.search(before.rstrip(b" \t")[-12:]):
            continue
        if mark[2] and depth:
            depth -= 1
        elif mark[2]:
            if start is not None:
                yield line, data[start : mark.end()]
            start = None
        elif start is not None and before.rstrip().upper().endswith(b"AGENT:"):
            depth += 1  # In 2.1, the value of AGENT is a card.
        else:
            if start is not None:
                yield line, data[start:at]
            start, depth = at - indentation, 0
            line += data.count(b"\n", counted, at) or data.count(b"\r", counted, at)
            counted = at
    if start is not None:
        yield line, data[start:]


def read_card(data: bytes, codec: str = "") -> Card:
    """Read exactly one card. `codec` is that of lines that are not UTF-8 and name no charset.

    Raises BadCard, ObjectTooLarge.
    """
    check_size(data)
    cards = split_cards(data)
    _, own = next(cards, (0, b""))
    if not own or next(cards, None):
        raise BadCard(tr("this is more than one vCard") if own else tr("this is not a vCard"))
    physical = _NEWLINE.split(own, _MAX_FOLDED_LINES)
    if len(physical) > _MAX_FOLDED_LINES:
        raise BadCard(
            tr(
                "a card can have at most {limit} lines",
                limit=Number(_MAX_FOLDED_LINES, has_commas=True),
            )
        )
    plain = list(unindented(physical))
    physical = [text for text, _ in plain]
    repairs: list[tuple[int, str]] = [
        (index, INDENTED) for index, (_, was_indented) in enumerate(plain) if was_indented
    ]
    if not re.fullmatch(rb"[ \t]*END:[ \t]?VCARD", physical[-1], re.IGNORECASE):
        raise BadCard(tr("the card is cut off: END:VCARD is missing"))
    is_old = re.search(rb"[\r\n]VERSION: ?2", own, re.IGNORECASE) is not None
    is_clean = not is_old and not repairs and own == data.strip() and _is_text(data)
    if not codec and not is_clean and (undeclared := undeclared_text(own)):
        codec = find_codec(undeclared)
    version, lines, parameters = "", list[Line](), 0
    for index, head, value, is_repaired in _unfolded(physical[:-1], repairs):
        parameters += head[3].count(b";") + head[3].count(b",")
        if len(lines) == MAX_LINES or parameters > _MAX_PARAMETERS:
            raise BadCard(
                tr(
                    "a card can have at most {limit} properties",
                    limit=Number(MAX_LINES, has_commas=True),
                )
            )
        line, is_decoded = _line(head, value, codec, is_old=is_old)
        is_clean = is_clean and not is_repaired and not is_decoded
        if not is_clean:
            repairs += [(index, each) for each in _losses(head, value, line)]
        if line.name == "VERSION":
            is_clean = is_clean and not version
            version = version or line.value.strip()
        elif line.name in ("BEGIN", "END"):
            is_clean = False
        else:
            lines.append(line)
    is_clean = is_clean and version in ("3.0", "4.0")
    return Card("4.0" if version.startswith("4") else "3.0", lines, is_clean, repairs)


def _losses(head: re.Match[bytes], data: bytes, line: Line) -> Iterator[str]:
    """Yield what was lost when a value was decoded."""
    if b"QUOTED-PRINTABLE" in head[3].upper():
        data = binascii.a2b_qp(data)
    text = data.decode(errors="ignore")
    if "\ufffd" in line.value:
        yield LOST_CHARACTERS
    if _CONTROL.search(re.sub("[\r\x1b]", "", text)):  # ISO 2022 has escapes.
        yield CONTROL_CHARACTERS


def _is_text(data: bytes) -> bool:
    try:
        return _CONTROL.search(data.decode().replace("\r\n", "")) is None
    except UnicodeDecodeError:
        return False


def _unfolded(
    physical: Sequence[bytes], repairs: list[tuple[int, str]]
) -> Iterator[tuple[int, re.Match[bytes], bytes, bool]]:
    """Yield the index, head and value of each property after BEGIN, and whether its lines break a rule."""
    index, count = 1, len(physical)
    while index < count:
        first, pieces, is_repaired = index, [physical[index]], False
        index += 1
        head = _HEAD.match(pieces[0], 0, _MAX_HEAD_BYTES)
        is_quoted = head is not None and b"QUOTED-PRINTABLE" in head[3].upper()
        is_base64 = head is not None and re.search(rb"(?i)BASE64|ENCODING=B", head[3]) is not None
        is_agent = pieces[0].upper().rstrip() == b"AGENT:" and _starts_card(physical, index)
        while index < count:
            following = physical[index]
            if is_agent:
                pieces.append(following.replace(b";", b"\\;") + b"\\n")
                is_agent, is_repaired = not following.upper().startswith(b"END:"), True
            elif is_quoted and pieces[-1].endswith(b"="):
                pieces[-1:] = [pieces[-1][:-1], following]
            elif following.startswith((b" ", b"\t")):
                if len(pieces[-1]) < FOLDED_BYTES and _INDENTED_PROPERTY.match(following):
                    repairs.append(
                        (index, tr("a line that begins with a space continues the one before it"))
                    )
                pieces.append(following[1:])
            elif not following:
                pass
            elif is_base64 and _BASE64_LINE.fullmatch(following):
                pieces.append(following)
                is_repaired = True
            elif head is not None and not _starts_property(physical, index):
                pieces.append(b"\\n" + following)  # a line break that was not escaped
                repairs.append((index, BROKEN_TEXT))
                is_repaired = True
            else:
                break
            index += 1
        whole = b"".join(pieces).lstrip()
        if head := _HEAD.match(whole, 0, _MAX_HEAD_BYTES):
            yield first, head, whole[head.end() :], is_repaired
        elif whole:
            raise BadCard(
                tr("“{text}” is not a property", text=whole[:40].decode("ascii", "replace"))
            )


def _starts_card(physical: Sequence[bytes], index: int) -> bool:
    following = (physical[at] for at in range(index, len(physical)))
    return next(filter(None, following), b"").upper().startswith(b"BEGIN:")


def _starts_property(physical: Sequence[bytes], index: int) -> bool:
    """Return whether a physical line starts a property, whose name may continue in the next line."""
    if re.match(rb"[\w.-]++(?::|;\S|;\Z)", physical[index]):
        return not _URL.match(physical[index])
    is_folded = index + 1 < len(physical) and physical[index + 1].startswith((b" ", b"\t"))
    return is_folded and re.fullmatch(rb"[\w.-]+", physical[index]) is not None


def _line(head: re.Match[bytes], data: bytes, codec: str, *, is_old: bool) -> tuple[Line, bool]:
    """Return a property, and whether an encoding or charset had to be undone."""
    name, params = head[2].decode().upper(), _parameters(_decoded(head[3], "", codec))
    charset = "".join(params.pop("CHARSET", ()))
    encoding = "".join(params.pop("ENCODING", ())).upper()
    if is_quoted := encoding == "QUOTED-PRINTABLE":
        data = binascii.a2b_qp(data)
    value = _decoded(data, charset, codec)
    if encoding in ("B", "BASE64"):
        params["ENCODING"], value = ["b"], "".join(value.split())
    elif is_old and name in _TEXTS:
        value = _from_old_text(value, is_structured=name in _STRUCTURED)
    value = with_escaped_breaks(re.sub(r"\r\n?|\n", r"\\n", value) if is_quoted else value)
    value = _CONTROL.sub("", value)
    line = Line(name, value, params, (head[1] or b"").decode())
    return line, is_quoted or (charset.lower() not in ("", "utf-8") and not data.isascii())


def _from_old_text(value: str, *, is_structured: bool) -> str:
    """Escape a value as 3.0 does. 2.1 escapes only semicolons, and only between components."""
    texts = [escape(each) for each in value.replace("\\,", ",").split("\\;")]
    return "\\;".join(each.replace("\\;", ";") if is_structured else each for each in texts)


def _decoded(data: bytes, charset: str, codec: str) -> str:
    """Decode a value. Valid UTF-8 wins over `charset`, since editors convert files but keep the labels."""
    if b"\x1b" not in data:
        with suppress(UnicodeDecodeError):
            return data.decode()
    return decode(data, codec_of(charset) or codec).text


def _parameters(text: str) -> dict[str, list[str]]:
    params: dict[str, list[str]] = {}
    for each in _PARAMETER.findall(_CONTROL.sub("", text)):
        name, has_name, values = each.partition("=")
        if not has_name:  # 2.1 has values without names.
            name, values = "ENCODING" if each.upper() in _ENCODINGS else "TYPE", each
        name = name.strip().upper()
        found = [(a or b).replace('"', "") for a, b in _PARAMETER_VALUE.findall(values)]
        if name == "TYPE":
            found = [part.strip() for value in found for part in value.split(",")]
        if (found := list(filter(None, found))) and re.fullmatch(r"[A-Z0-9_-]+", name):
            params.setdefault(name, []).extend(found)
    return params


def _quoted(value: str) -> str:
    return f'"{value}"' if re.search("[,;:]", value) else value
