"""Mutants of a module, and how they get into a process that has already imported it.

No file is written: the changed source is compiled, and the module's functions get the new code objects.
"""

from __future__ import annotations

import gc
from collections import Counter
from collections.abc import Iterable, Iterator
from importlib import import_module
from pathlib import Path
from types import CodeType, FunctionType

from attrs import frozen


@frozen
class Mutant:
    """Replaces the characters from `start` to `end` in the source of a module."""

    module: str
    name: str  # has no line number, so it outlasts changes to other lines
    line: int
    start: int
    end: int
    replacement: str
    is_statement: bool = False
    # The value that a condition always gets. Only a test in which it has the other value can notice.
    forced: bool | None = None


class Target:
    """An imported module whose functions can be changed. Only change them in a forked process."""

    def __init__(self, name: str) -> None:
        self._module = import_module(name)
        self._path = self._module.__file__
        self.source = Path(self._path).read_text("utf-8")
        places = {code: place for place, code in self._compile(self.source)}
        self._functions = [
            (places[each.__code__], each)
            for each in gc.get_objects()
            if type(each) is FunctionType and each.__code__.co_filename == self._path
        ]

    def apply(self, mutant: Mutant) -> None:
        before, after = self.source[: mutant.start], self.source[mutant.end :]
        # The lines keep their numbers, by which functions are identified.
        lost_lines = self.source.count("\n", mutant.start, mutant.end)
        padded = mutant.replacement + "\n" * (lost_lines - mutant.replacement.count("\n"))
        self._load(before + (padded if mutant.is_statement else f"({padded})") + after)

    def add_probes(self, mutants: Iterable[tuple[int, Mutant]], reached: set[int]) -> None:
        """Make the module add a mutant's number to `reached` whenever that mutant could have an effect."""

        def compare(number, forced, value):
            if bool(value) != forced:
                reached.add(number)
            return value

        vars(self._module).update(_probe_reach=reached.add, _probe_compare=compare)
        # By offset. At the same offset, the probe of the outer node opens first.
        insertions = []
        for number, each in mutants:
            if each.is_statement:
                insertions.append((each.start, -len(self.source), f"_probe_reach({number}); "))
                continue
            if each.forced is None:
                opening = f"(_probe_reach({number}) or ("
            else:
                opening = f" _probe_compare({number}, {each.forced}, ("
            insertions += [(each.start, -each.end, opening), (each.end, 0, "))")]
        source = self.source
        for offset, _, text in sorted(insertions, reverse=True):
            source = source[:offset] + text + source[offset:]
        self._load(source)

    def _load(self, source: str) -> None:
        codes = dict(self._compile(source))
        for place, function in self._functions:
            code = codes.get(place)
            # A function cannot lose a variable of its closure. Such a mutant has no effect, and survives.
            if code and code.co_freevars == function.__code__.co_freevars:
                function.__code__ = code

    def _compile(self, source: str) -> Iterator[tuple[tuple[str, int, int], CodeType]]:
        """Yield each code object with its name, its line, and its number among the lambdas of that line."""
        seen = Counter()
        for code in _nested(compile(source, self._path, "exec", dont_inherit=True)):
            place = code.co_qualname, code.co_firstlineno
            seen[place] += 1
            yield (*place, seen[place]), code


def _nested(code: CodeType) -> Iterator[CodeType]:
    for each in code.co_consts:
        if isinstance(each, CodeType):
            yield each
            yield from _nested(each)
