"""The messages between `spreadsheets` and its child process: a line of JSON, then a file or a result."""

from __future__ import annotations

from typing import Annotated, Final, Literal

from msgspec import Meta, Raw, Struct

from penncloud.services.sheets.model import Format, Range, SheetOutline

MAX_UNCERTAIN: Final = 1000
_CellName = Annotated[str, Meta(max_length=21)]
Problem = Literal["damaged", "password", "old_format", "not_text", "too_large", "no_sheet"]


class Refused(Exception):
    def __init__(self, problem: Problem) -> None:
        self.problem = problem


class Request(Struct):
    action: Literal["read", "apply", "values", "convert"]
    kind: Format
    operations: Raw
    sheet: int | str | None = None
    range: Range | None = None
    calculates: bool = True
    keeps_zeros: bool = False  # see `Spreadsheets.values`
    prefers_whole: bool = False  # likewise


class Answer(Struct):
    sheets: list[SheetOutline] = []
    problem: Problem | None = None
    uncertain: Annotated[list[_CellName], Meta(max_length=MAX_UNCERTAIN)] = []
    is_whole: bool = False


class Result(Struct, frozen=True):
    """The output of the child process for one request.

    A malicious file may have taken over the process, so `data` is as untrusted as the file itself.
    """

    data: bytes
    sheets: list[SheetOutline]
    uncertain: list[str] = []  # of the cells in `data`, see `Formula.is_uncertain`
    is_whole: bool = False  # see `Spreadsheets.values`
