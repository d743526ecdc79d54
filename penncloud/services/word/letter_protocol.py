"""The messages between `letters` and its child process: a line of JSON, then a Word file."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated

from msgspec import Meta, Struct

from penncloud.services.word.protocol import Problem

_Text = Annotated[str, Meta(max_length=500)]


class LettersRequest(Struct):
    headings: Sequence[str]
    rows: Sequence[Sequence[str]]


class LettersResponse(Struct):
    """`fields` has the names of all fields. `broken` is the text around braces that belong to no field."""

    fields: Annotated[list[_Text], Meta(max_length=10_000)] = []
    broken: _Text = ""
    has_notes: bool = False
    problem: Problem | None = None
