"""Edits a CSV file as a sheet of strings. Each field keeps its spelling until somebody changes it.

New fields and lines follow the habits of the first lines. `save` reads its result again, and adds quotes
or names the separator if that would give other cells.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from attrs import define

from penncloud.platform.text.decoding import find_codec
from penncloud.services.formats.csv_tables import find_separator
from penncloud.services.formats.readings import charset_name
from penncloud.services.sheets import model
from penncloud.services.sheets.model import CSV_SHEET, Cell, Content, Value
from penncloud.services.sheets.protocol import Refused

_NAME: Final = "Sheet1"
_OFFICE_SIGNATURES: Final = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0")  # xlsx and xls
_DOS_END: Final = "\x1a"
_END: Final = r"\r{0,2}\n|\r|\Z"
# The byte order mark, and Excel's line that names the separator.
_HEAD: Final = re.compile(rf'\ufeff*(?:"?sep=([^"\r\n])"?[,;\t]*+(?:{_END}))?', re.IGNORECASE)
_QUOTED: Final = r'"(?:[^"]++|"")*+"'
_QUOTED_FIELD: Final = re.compile(f" *{_QUOTED} *")
_PLAIN_LINE: Final = re.compile(rf'([^"\r\n]*+)({_END})')
_UNDECODED: Final = re.compile("[\ud800-\udfff]")
_NUMBER: Final = re.compile(r"-?[0-9][0-9.,]*")
_SAMPLE_LINES: Final = 50


@define
class _Line:
    fields: list[str]  # with their quotes
    end: str


class CsvFile:
    """A parsed CSV file that can be edited and saved as a single sheet. Raises Refused."""

    def __init__(self, content: bytes, max_cells: int, dialect: model.Dialect) -> None:
        self._content = content
        self._max_cells = max_cells
        if content.startswith(_OFFICE_SIGNATURES):
            raise Refused("not_text")
        self._codec = find_codec(content, dialect.codec)
        # Invalid bytes are saved as they were.
        is_wide = self._codec.startswith(("utf-16", "utf-32"))
        self._errors = "surrogatepass" if is_wide else "surrogateescape"
        text = content.decode(self._codec, self._errors)
        if "\0" in text:
            raise Refused("not_text")
        head = next(_HEAD.finditer(text))
        self._head = head[0]
        self._names_separator = bool(head[1])
        self._tail = _DOS_END if text.endswith(_DOS_END) else ""
        text = text[head.end() :].removesuffix(self._tail)
        self.separator = head[1] or dialect.separator or find_separator(text) or ","
        self._known_separator = dialect.separator
        self._lines = self._split(text)
        self._end = next((line.end for line in self._lines if line.end), "\r\n")
        self._has_last_end = not self._lines or bool(self._lines[-1].end)
        sample = self._lines[:_SAMPLE_LINES]
        self._width = max((len(line.fields) for line in sample), default=1)
        fields = [each for line in sample for each in line.fields if each]
        plain = [each for each in fields if not _QUOTED_FIELD.fullmatch(each)]
        self._quotes_texts = len(plain) < len(fields) and all(map(_NUMBER.fullmatch, plain))
        self._quotes_numbers = self._quotes_texts and not plain

    def _split(self, text: str) -> list[_Line]:
        separator = re.escape(self.separator)
        spaces = "" if self.separator == " " else " *+"
        field = re.compile(rf"({spaces}{_QUOTED}{spaces}|[^{separator}\r\n]*+)({separator}|{_END})")
        lines = []
        at = count = 0
        while at < len(text):
            if found := _PLAIN_LINE.match(text, at):
                line = _Line(found[1].split(self.separator), found[2])
                at = found.end()
            else:
                line = _Line([], self.separator)
                while line.end == self.separator and (found := field.match(text, at)):
                    line.fields.append(found[1])
                    line.end = found[2]
                    at = found.end()
            lines.append(line)
            count += len(line.fields) - line.fields.count("")
            if (
                count > self._max_cells
                or len(line.fields) > model.MAX_COLUMNS
                or len(lines) > model.MAX_ROWS
            ):
                raise Refused("too_large")
        return lines

    def apply(self, operations: Iterable[model.Operation]) -> None:
        for each in operations:
            if each.sheet == CSV_SHEET:
                self._apply(each)

    def _apply(self, operation: model.Operation) -> None:
        match operation:
            case model.SetCells():
                for row, column, content in operation.cells:
                    self._set(row, column, _as_text(content))
            case model.Insert(axis="rows", at=at, count=count) if at < len(self._lines):
                self._lines[at:at] = self._new_lines(count)
                del self._lines[model.MAX_ROWS :]
            case model.Delete(axis="rows", at=at, count=count):
                del self._lines[at : at + count]
            case model.Insert(axis="columns", at=at, count=count):
                self._insert_columns(at, min(count, model.MAX_COLUMNS))
            case model.Delete(axis="columns", at=at, count=count):
                self._width -= len(range(self._width)[at : at + count])
                for line in self._lines:
                    del line.fields[at : at + count]
            case model.Reorder() if operation.is_valid():
                self._reorder(operation)

    def _insert_columns(self, at: int, count: int) -> None:
        if at < self._width:
            self._width = min(self._width + count, model.MAX_COLUMNS)
        for line in self._lines:
            is_blank = line.fields == [""]
            if at < len(line.fields) and not is_blank:
                line.fields[at:at] = [""] * count
                del line.fields[model.MAX_COLUMNS :]

    def _new_lines(self, count: int) -> list[_Line]:
        width = self._width if count * self._width < model.MAX_CELLS else 1
        return [_Line([""] * width, self._end) for _ in range(count)]

    def _field(self, row: int, column: int) -> str:
        fields = self._lines[row].fields if row < len(self._lines) else []
        return fields[column] if column < len(fields) else ""

    def _set(self, row: int, column: int, text: str) -> None:
        old = self._field(row, column)
        if text == _text_of(old):
            return
        is_usual = self._quotes_numbers if _NUMBER.fullmatch(text) else self._quotes_texts
        # A field that did not need its quotes has them by the custom of the file.
        had_quotes = old.startswith('"') and not self._needs_quotes(_text_of(old))
        is_quoted = self._needs_quotes(text) or is_usual or (had_quotes and not self._quotes_texts)
        self._put(row, column, _quote(text) if text and is_quoted else text)

    def _needs_quotes(self, text: str) -> bool:
        return any(each in text for each in (self.separator, *'"\r\n\x1a\ufeff'))

    def _put(self, row: int, column: int, field: str) -> None:
        if field != self._field(row, column):
            self._lines += self._new_lines(row + 1 - len(self._lines))
            fields = self._lines[row].fields
            fields += [""] * (column + 1 - len(fields))
            fields[column] = field

    def _reorder(self, operation: model.Reorder) -> None:
        top, left, bottom, right = operation.range
        lines = self._lines[top : bottom + 1]
        width = max((len(line.fields) for line in lines), default=0)
        if left == 0 and right >= width - 1 and len(lines) == len(operation.order):
            self._lines[top : bottom + 1] = [lines[each] for each in operation.order]
            return
        for column in range(left, min(right + 1, width)):
            fields = [self._field(top + each, column) for each in operation.order]
            for row, field in enumerate(fields, top):
                self._put(row, column, field)

    def outline(self) -> list[model.SheetOutline]:
        widths = [_used_width(line) for line in self._lines]
        rows = max((row for row, width in enumerate(widths, 1) if width), default=0)
        count = sum(len(line.fields) - line.fields.count("") for line in self._lines)
        return [
            model.SheetOutline(
                id=CSV_SHEET,
                name=_NAME,
                rows=rows,
                columns=max(widths, default=0),
                cells=count,
                parts=[],
                codec=self._codec,
                is_plain=True,
            )
        ]

    def values(self, sheet_id: int, rows: range, columns: range) -> list[list[Value]]:
        return [[_text_of(self._field(row, column)) or None for column in columns] for row in rows]

    def workbook(self) -> model.Workbook:
        cells: list[list[Content]] = [
            [_text_of(each) or None for each in line.fields[: _used_width(line)]]
            for line in self._lines
        ]
        while cells and not cells[-1]:
            cells.pop()
        book = model.Workbook("csv", [model.Sheet(CSV_SHEET, _NAME, cells)], [model.Style()])
        if not self._codec.startswith(("utf-", "gb18030")):
            book.charset = charset_name(self._codec)
            known = (x for x in map(chr, range(0x80, 0x10000)) if x.encode(self._codec, "ignore"))
            book.characters = "".join(known)
        return book

    def save(self) -> bytes:
        text = self._join()
        head = self._head
        if self._is_misread(text):
            # A new quote can close a stray one, and a new comma can look like the separator.
            for line in self._lines:
                line.fields = [
                    _quote(x) if re.search('[",;|\t]', x) and not _QUOTED_FIELD.fullmatch(x) else x
                    for x in line.fields
                ]
            text = self._join()
            if self._is_misread(text):
                head += f"sep={self.separator}{self._end}"
        if self._names_separator and not head.endswith(("\r", "\n")):
            head += self._end
        return self._encode(head + text + self._tail)

    def _join(self) -> str:
        pieces = []
        end = ""
        for line in self._lines:
            text = self.separator.join(line.fields)
            # After "\r", an empty line keeps that end. With "\n", two line ends would become one.
            if text or end != "\r":
                end = line.end or self._end
            pieces += [text, end]
        return "".join(pieces if self._has_last_end else pieces[:-1])

    def _is_misread(self, text: str) -> bool:
        if not self._names_separator:
            found = self._known_separator or find_separator(text) or ","
            if found != self.separator and (found in text or self.separator in text):
                return True
            if next(_HEAD.finditer(text))[0]:
                return True
        return '"' in text and any(
            read.fields != (line.fields or [""])
            for read, line in zip(self._split(text), self._lines, strict=False)
        )

    def _encode(self, text: str) -> bytes:
        if self._codec.startswith("utf-"):
            return text.encode(self._codec, self._errors)
        # Asian code pages have several codes for some characters.
        known = {x.decode(self._codec, self._errors): x for x in self._content.splitlines()}
        with suppress(UnicodeEncodeError):
            return b"".join(
                known.get(each) or each.encode(self._codec, self._errors)
                for each in re.split("([\r\n]+)", text)
            )
        return text.encode("utf-8-sig", self._errors)


def _used_width(line: _Line) -> int:
    width = len(line.fields)
    while width and line.fields[width - 1] in ("", '""'):
        width -= 1
    return width


def _text_of(field: str) -> str:
    if '"' in field and _QUOTED_FIELD.fullmatch(field):
        field = field.strip(" ")[1:-1].replace('""', '"')
    return field if field.isascii() else _UNDECODED.sub("\ufffd", field)


def _quote(text: str) -> str:
    return '"' + text.replace('"', '""') + '"'


def _as_text(content: Content) -> str:
    if isinstance(content, Cell):
        content = f"={content.f}" if content.f else content.v
    if isinstance(content, bool):
        return str(content).upper()
    return "" if content is None else str(content).replace("\0", "\ufffd")
