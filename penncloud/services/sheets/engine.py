"""Runs the browser's formula engine (the calculator), static/js/sheets/engine/, in QuickJS on the server.

The calculator stops slow formulas itself, and the limits of the process are the last resort.
"""

from __future__ import annotations

import hashlib
from typing import Final

import msgspec
import quickjs
from msgspec import Struct

from penncloud.services.previews import javascript
from penncloud.services.sheets.model import Content, Trusted, Workbook

# A calculation ends after this time, which is `END` of budget.js times its budget.
MAX_CPU_S: Final = 30.0
_OVERRUN: Final = 1.5


class EngineFailed(Exception):
    """The calculator has thrown an exception. That says nothing about the file."""


class Outcome(Struct, array_like=True, gc=False):
    """The result of calculating one formula."""

    sheet: int
    row: int
    column: int
    results: list[list[Content]]
    problem: str  # why `results` are the stored values, or ""
    is_uncertain: bool  # the value may differ from that of other programs
    is_volatile: bool  # it depends on the time or on chance
    disputed: str  # see `Cell.disputed`
    may_spill: bool


_PROGRAM: Final = javascript.read_program("js/sheets/engine/server.js")
_PACKAGES_DIGEST: Final = hashlib.sha256(b"".join(javascript.PACKAGES.values())).digest()


def digest() -> bytes:
    """Return a hash that identifies this version of the calculator. It changes with any of its code."""
    return hashlib.sha256(_PACKAGES_DIGEST + _PROGRAM.encode()).digest()


def _call(function: str, *arguments: str | float | None) -> str:
    context = javascript.load(_PROGRAM)
    try:
        return str(context.get(function)(*arguments))
    except quickjs.JSException as error:
        if "out of memory" in str(error) or str(error).startswith("null"):
            raise MemoryError from error
        raise EngineFailed(str(error)) from error


def calculate(
    workbook: Workbook, trusted: Trusted, *, is_edited: bool = False, max_cpu_s: float = MAX_CPU_S
) -> list[Outcome]:
    budget_ms = 1000 * min(max_cpu_s, MAX_CPU_S) / _OVERRUN
    json = msgspec.json.encode(workbook).decode()
    answer = _call("calculate", json, trusted, None, budget_ms, is_edited)
    return msgspec.json.decode(answer, type=list[Outcome])


def examine(formulas: list[str]) -> list[tuple[bool, bool]]:
    """Return for each formula whether all its functions exist, and whether it may spill."""
    try:
        answer = _call("examine", msgspec.json.encode(formulas).decode())
    except EngineFailed:
        return [(True, False)] * len(formulas)  # No value is better than an outdated one.
    return msgspec.json.decode(answer, type=list[tuple[bool, bool]])
