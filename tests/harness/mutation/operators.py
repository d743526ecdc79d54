"""Generates the mutants of the function bodies in a module.

Most operators are mutmut's. Left out are those that reword strings, and those that put None in the place of
a value, whose mutants only crash. Added are the faults of a forgotten check or step: a condition that is
always true or false, and a missing statement, operand or field of a copy.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from itertools import accumulate
from typing import Final

import libcst as cst
import libcst.matchers as m
from libcst.metadata import MetadataWrapper, PositionProvider
from mutmut.mutation import mutators

from tests.harness.mutation.mutants import Mutant

_OPPOSITES: Final = {"min": "max", "max": "min", "any": "all", "all": "any"}
_NOT_MUTATED: Final = (
    cst.Annotation,
    cst.Decorator,
    cst.Parameters,
    cst.MatchPattern,
    cst.BaseString,
)
_MESSAGE: Final = m.Call(m.Name("tr") | m.Name("trc") | m.Name("trn"))
_COPY: Final = m.Name("replace") | m.Name("evolve") | m.Attribute(attr=m.Name("replace"))
# As in `names or ()`.
_DEFAULT: Final = (
    m.Name("None") | m.SimpleString() | m.FormattedString() | m.Tuple() | m.List() | m.Dict()
)
_STORE: Final = m.Assign([m.AssignTarget(m.Attribute() | m.Subscript())]) | m.AugAssign()
_STEP: Final = m.Raise() | m.Expr(m.Call() | m.Await()) | _STORE
_MAX_SHOWN: Final = 70


def mutants_of(module: str, source: str) -> list[Mutant]:
    wrapper = MetadataWrapper(cst.parse_module(source), unsafe_skip_copy=True)
    positions, code_of = wrapper.resolve(PositionProvider), wrapper.module.code_for_node
    line_starts = [0, 0, *accumulate(len(line) + 1 for line in source.split("\n"))]
    found, seen = [], Counter()

    def add(function, node, replacement, forced=None):
        first, last = positions[node].start, positions[node].end
        start, end = line_starts[first.line] + first.column, line_starts[last.line] + last.column
        name = f"{function}: {_shorten(source[start:end])} -> {_shorten(replacement)}"
        seen[name] += 1
        if forced is not None:
            # The condition is still evaluated, because it can assign a variable.
            replacement = f"({source[start:end]}) {'or' if forced else 'and'} {forced}"
        elif isinstance(node, cst.Expr):
            # As dead code, a call of `super` keeps the closure of its method.
            replacement = f"False and ({source[start:end]})"
        mutant = Mutant(
            module=module,
            name=name if seen[name] == 1 else f"{name} #{seen[name]}",
            line=first.line,
            start=start,
            end=end,
            replacement=replacement,
            is_statement=isinstance(node, cst.BaseSmallStatement),
            forced=forced,
        )
        found.append(mutant)

    conditions = set()
    for function, node in _walk(wrapper.module):
        for condition, value in _forced_conditions(node):
            conditions.add(condition)
            add(function, condition, str(value), value)
        for new in _replacements(node, is_condition=node in conditions):
            add(function, node, code_of(new))
    return found


def _walk(
    node: cst.CSTNode, function: str = "", owner: str = ""
) -> Iterator[tuple[str, cst.CSTNode]]:
    """Yield the nodes within functions, each with the name of its outermost function."""
    if isinstance(node, _NOT_MUTATED) or (isinstance(node, cst.Call) and m.matches(node, _MESSAGE)):
        return
    if isinstance(node, cst.Arg) and node.keyword and node.keyword.value == "strict":  # of `zip`
        return
    if function:
        yield function, node
    elif isinstance(node, cst.ClassDef):
        owner += f"{node.name.value}."
    elif isinstance(node, cst.FunctionDef):
        function = owner + node.name.value
    elif isinstance(node, cst.Lambda):
        function = owner + "lambda"
    for child in node.children:
        yield from _walk(child, function, owner)


def _forced_conditions(node: cst.CSTNode) -> Iterator[tuple[cst.BaseExpression, bool]]:
    if isinstance(node, cst.If | cst.IfExp | cst.CompIf):
        yield node.test, True
        yield node.test, False
    elif isinstance(node, cst.BooleanOperation):
        # Each operand in turn gets the value with which it has no effect.
        for operand in (node.left, node.right):
            is_chain = type(getattr(operand, "operator", None)) is type(node.operator)
            if not is_chain and not m.matches(operand, _DEFAULT):
                yield operand, isinstance(node.operator, cst.And)


def _replacements(node: cst.CSTNode, *, is_condition: bool) -> Iterator[cst.CSTNode]:
    """Yield the changed forms of a node. A condition is not negated, as forcing it is the harder test."""
    match node:
        case cst.Integer() | cst.Float():
            yield from mutators.operator_number(node)
        case cst.Name():
            yield from mutators.operator_name(node)
        case cst.BinaryOperation(operator=cst.Add() | cst.Subtract() | cst.BitOr() | cst.BitAnd()):
            # These mostly join strings, lists or sets, on which another operator would only crash.
            yield node.left
        case cst.BinaryOperation():
            yield from mutators.operator_swap_op(node)
        case cst.Break() | cst.Continue():
            yield from mutators.operator_keywords(node)
        case cst.UnaryOperation() if not is_condition:
            yield from mutators.operator_remove_unary_ops(node)
        case cst.Comparison():
            yield from _comparisons(node, is_condition=is_condition)
        case cst.Call(func=cst.Name(value=name)) if name in _OPPOSITES:
            yield node.with_changes(func=cst.Name(_OPPOSITES[name]))
        case cst.Call() if m.matches(node.func, _COPY):
            for lost in (each for each in node.args if each.keyword):
                yield node.with_changes(args=[each for each in node.args if each is not lost])
        case cst.Call():
            yield from mutators.operator_symmetric_string_methods_swap(node)
        case cst.BaseSmallStatement() if m.matches(node, _STEP):
            yield cst.Pass()


def _comparisons(node: cst.Comparison, *, is_condition: bool) -> Iterator[cst.CSTNode]:
    for old in node.comparisons:
        if not (is_condition and isinstance(old.operator, cst.Equal | cst.NotEqual)):
            yield from (node.deep_replace(old, new) for new in mutators.operator_swap_op(old))
        if not is_condition:
            negations = mutators.operator_keywords(old.operator)
            yield from (node.deep_replace(old.operator, new) for new in negations)


def _shorten(code: str) -> str:
    line = " ".join(code.split())
    half = _MAX_SHOWN // 2
    return line if len(line) <= _MAX_SHOWN else f"{line[:half]}...{line[-half:]}"
