"""Compares our results for calls of every function with those of earlier releases.

    python -m bench.formulas.releases [--pin] [PATTERN]

PATTERN is a regular expression for the names of functions. A call is reported if a release had a value that
we do not have, unless LibreOffice has our value. That is not enough if both engines of 0.6 agree against us.
It is also reported if its result is uncertain, or changes when cells take the place of its literals.

To accept such a call, give it a reason in `corrections.py`, run with --pin, and review the changes of
`pinned.txt`. The exit status is 1 if a call is reported.
"""

from __future__ import annotations

import argparse
import re
import sys
from collections import Counter
from functools import cache
from itertools import chain
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

from bench.formulas import engines
from bench.formulas.calls import Call, Calls
from bench.formulas.corrections import Kind, reason_for
from bench.formulas.engines import Result
from bench.formulas.results import are_equal
from penncloud.services.sheets.model import Cell, Value

_PINNED: Final = Path(__file__).with_name("pinned.txt")
_RANDOM: Final = re.compile(r"(RAND\w*|NOW|TODAY)\(")
_LONG_DECIMAL: Final = re.compile(r"\d+\.\d{9,}")
_ERROR: Final = re.compile(r"#[A-Z][A-Z/0]+[!?]?")
_COMPLEX: Final = re.compile(
    r"(-?[\d.]+(e[-+]?\d+)?)?[-+]?([\d.]+(e[-+]?\d+)?)?[ij]", re.IGNORECASE
)


def _is_error(value: Value) -> bool:
    return isinstance(value, str) and _ERROR.fullmatch(value) is not None


def has_value(result: Result) -> bool:
    """Release 0.6 saved a call as a text if it refused its number of arguments."""
    return any(not _is_error(each) and str(each)[:1] != "=" for each in chain(*result.rows))


def _are_alike(one: Value, other: Value) -> bool:
    """All errors are alike. LibreOffice stores truth values as numbers."""
    if _is_error(one) or _is_error(other):
        return _is_error(one) and _is_error(other)
    if _COMPLEX.fullmatch(str(one)) and _COMPLEX.fullmatch(str(other)):
        first, second = (complex(str(each).lower().replace("i", "j")) for each in (one, other))
        return abs(first - second) <= 1e-9 * abs(first)
    return are_equal(*(int(each) if isinstance(each, bool) else each for each in (one, other)))


def _agree(ours: Result, theirs: Result) -> bool:
    """An engine that does not spill an array only has to have its first value."""
    own, other = list(chain(*ours.rows)), list(chain(*theirs.rows))
    if len(other) == 1:
        own = own[:1]
    elif len(ours.rows) != len(theirs.rows):
        return False
    return len(own) == len(other) and all(map(_are_alike, own, other, strict=False))


def _loses_value(ours: Result, theirs: Result) -> bool:
    pairs = zip(chain(*ours.rows), chain(*theirs.rows), strict=False)
    return any(_is_error(own) and not _is_error(other) for own, other in pairs)


@cache
def _pins() -> frozenset[str]:
    return frozenset(_PINNED.read_text("utf-8").splitlines())


class Comparison(NamedTuple):
    call: Call
    ours: Result
    with_literals: Result
    libreoffice: Result
    releases: dict[str, Result]

    @property
    def contradicting(self) -> list[str]:
        """The releases that had a value which we do not have."""
        valued = {name: each for name, each in self.releases.items() if has_value(each)}
        return [name for name, each in valued.items() if not _agree(self.ours, each)]

    @property
    def is_confirmed(self) -> bool:
        """An error of LibreOffice confirms nothing, because it may only lack that form of the call."""
        if any(_loses_value(self.ours, self.releases[each]) for each in self.contradicting):
            return False
        if {"0.6 server", "0.6 page"} <= set(self.contradicting) and _agree(
            self.releases["0.6 server"], self.releases["0.6 page"]
        ):
            return False
        return has_value(self.libreoffice) and _agree(self.ours, self.libreoffice)

    @property
    def is_random(self) -> bool:
        return _RANDOM.match(self.call.label) is not None and has_value(self.ours)

    @property
    def pin(self) -> str:
        """Its line for `pinned.txt`. It omits a value that is only marked, which can depend on the year."""
        words = [self.call.label]
        if set(self.findings()) != {"marked"}:
            words.append(_LONG_DECIMAL.sub(lambda x: f"{float(x[0]):.9g}", str(self.ours.rows)))
        if self.ours.is_marked:
            words.append("uncertain")
        return "\t".join(words)

    @property
    def needs_pin(self) -> bool:
        return bool(self.findings()) and not self.is_random

    def findings(self) -> dict[Kind, str]:
        """Return what is unexpected about our result, each with its reason or ""."""
        kinds: list[Kind] = [] if self.is_confirmed else self.contradicting
        if self.ours != self.with_literals:
            kinds.append("cells")
        if self.ours.is_marked and has_value(self.ours):
            kinds.append("marked")
        if self.is_random:
            return dict.fromkeys(kinds, "The result depends on chance or on the clock")
        return {each: reason_for(each, self.call.label) for each in kinds}

    @property
    def has_reasons(self) -> bool:
        return all(self.findings().values())

    @property
    def is_explained(self) -> bool:
        return self.has_reasons and (not self.needs_pin or self.pin in _pins())

    def __str__(self) -> str:
        results = {"ours": self.ours, "LibreOffice": self.libreoffice} | self.releases
        values = ", ".join(f"{name} {each.rows}" for name, each in results.items())
        return f"={self.call.label} ({', '.join(self.findings())}): {values}"


def _with_size(formula: Cell, result: Result) -> Cell:
    """LibreOffice does not spill, so it needs an array formula of the right size."""
    if sum(map(len, result.rows)) <= 1:
        return formula
    return Cell(f=formula.f, array=(len(result.rows), len(result.rows[0])))


def compare(calls: Calls, scratch: Path) -> list[Comparison]:
    texts = [each.formula for each in calls.all]
    formulas = [Cell(f=each) for each in texts]
    work = engines.batches(calls.cells(), formulas)
    ours = dict(zip(texts, engines.calculator(engines.ROOT, work), strict=True))
    sized = engines.batches(calls.cells(), [_with_size(each, ours[each.f]) for each in formulas])
    libreoffice = engines.libreoffice(scratch, sized)
    releases = [each.calculate(each.check_out(scratch), work) for each in engines.RELEASES.values()]
    return [
        Comparison(
            call,
            ours[call.formula],
            ours[call.twin or call.formula],
            theirs,
            dict(zip(engines.RELEASES, earlier, strict=True)),
        )
        for call, theirs, *earlier in zip(calls.all, libreoffice, *releases, strict=True)
    ]


def _write_pins(comparisons: list[Comparison], pattern: str) -> None:
    kept = {each for each in _pins() if not re.fullmatch(pattern, each.partition("(")[0])}
    new = {each.pin for each in comparisons if each.needs_pin and each.has_reasons}
    _PINNED.write_text("".join(f"{each}\n" for each in sorted(kept | new)), "utf-8")
    _pins.cache_clear()


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("pattern", nargs="?", default=".*")
    parser.add_argument("--pin", action="store_true", help="accept the results that have a reason")
    arguments = parser.parse_args()
    calls = Calls(arguments.pattern)
    if missing := engines.missing_requirement():
        parser.error(missing)
    with TemporaryDirectory() as scratch:
        comparisons = compare(calls, Path(scratch))
    if arguments.pin:
        _write_pins(comparisons, arguments.pattern)
    unexplained = [each for each in comparisons if not each.is_explained]
    for each in unexplained:
        print("not pinned:" if each.has_reasons else "no reason:", each)
    changed = [each for each in comparisons if each.contradicting]
    print(f"{len(comparisons) - len(changed):6} of {len(comparisons)} calls lose no earlier value")
    print(f"{sum(each.is_confirmed for each in changed):6} have LibreOffice's result instead")
    reasons = Counter(reason for each in comparisons for reason in set(each.findings().values()))
    for reason, count in reasons.most_common():
        print(f"{count:6} {reason or 'have no reason'}")
    return 1 if unexplained else 0


if __name__ == "__main__":
    sys.exit(main())
