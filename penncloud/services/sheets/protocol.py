"""What `spreadsheets` and its child send each other: a line of JSON, followed by a file or a result."""

from __future__ import annotations

from typing import Literal

from msgspec import Raw, Struct

from penncloud.services.sheets.model import Format, Range, SheetOutline

Problem = Literal["damaged", "password", "old_format", "not_text", "too_large", "no_sheet"]


class Refused(Exception):
    def __init__(self, problem: Problem) -> None:
        self.problem = problem


class Request(Struct):
    action: Literal["read", "apply", "values"]
    kind: Format
    operations: Raw
    sheet: int | str | None = None
    range: Range | None = None
    calculates: bool = True


class Answer(Struct):
    sheets: list[SheetOutline] = []
    problem: Problem | None = None
