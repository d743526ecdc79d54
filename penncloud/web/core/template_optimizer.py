"""Rewrites the syntax tree of a template so that it renders the same text with fewer steps.

Plain Jinja takes 13 to 30 % more instructions for the everyday pages.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable
from itertools import groupby
from typing import Any, Final

from jinja2 import nodes
from jinja2.visitor import NodeTransformer
from markupsafe import Markup, escape

_ESCAPED: Final = re.compile("[&<>'\"]")


def optimize(template: nodes.Template) -> nodes.Template:
    """Rewrite a template in place. Its environment needs `autoescape` and the `FILTERS`."""
    _DirectCalls().visit(template)
    _DirectOutput().visit(template)
    return template


class _DirectCalls(NodeTransformer):
    """Rewrites `f(x)` in a template as `f | call(x)`, which Jinja compiles to a direct call.

    Otherwise it checks each function for the decorator `pass_context` and its relatives, which takes longer
    than most calls. So only filters can have those decorators.
    """

    def visit_Call(self, call: nodes.Call) -> nodes.Filter:
        self.generic_visit(call)
        arguments = call.args, call.kwargs, call.dyn_args, call.dyn_kwargs
        return nodes.Filter(call.node, "call", *arguments, lineno=call.lineno)

    def visit_CallBlock(self, block: nodes.CallBlock) -> nodes.CallBlock:
        """Keep the outermost call, to which Jinja adds the argument `caller`."""
        call = block.call
        self.generic_visit(block)
        block.call = call
        return block


class _DirectOutput(NodeTransformer):
    """Rewrites `{{ x }}` as a filter block with `x | as_html`, whose result Jinja outputs as it is.

    Otherwise it creates a `Markup` object for each value, and copies cached fragments twice.
    """

    def visit_Template(self, template: nodes.Template) -> nodes.Node:
        # With `extends`, Jinja drops other output outside of blocks, but not that of filter blocks.
        is_child = template.find(nodes.Extends) is not None
        for part in template.find_all((nodes.Block, nodes.Macro)) if is_child else [template]:
            self.generic_visit(part)
        return template

    def visit_Output(self, output: nodes.Output) -> list[nodes.Stmt]:
        statements: list[nodes.Stmt] = []
        # Jinja escapes and joins adjacent constants when it compiles them.
        for is_variable, values in groupby(output.nodes, _has_variables):
            if is_variable:
                statements += map(_filter_block, values)
            else:
                statements.append(nodes.Output(list(values), lineno=output.lineno))
        return statements

    def visit_ScopedEvalContextModifier(self, block: nodes.Stmt) -> nodes.Stmt:
        """Leave `{% autoescape %}` to Jinja."""
        return block


def _has_variables(value: nodes.Expr) -> bool:
    return isinstance(value, nodes.Name) or value.find(nodes.Name) is not None


def _filter_block(value: nodes.Expr) -> nodes.FilterBlock:
    if isinstance(value, nodes.CondExpr) and value.expr2 is None:
        value.expr2 = nodes.Const("")  # Jinja would create an `Undefined` object.
    no_arguments: tuple[Any, ...] = (
        [],
        [],
        None,
        None,
    )  # Jinja takes the fields of a node only by position.
    html = nodes.Filter(value, "as_html", *no_arguments, lineno=value.lineno)
    return nodes.FilterBlock([], html, lineno=value.lineno)


def _as_html(value: object) -> str:
    """Return the same text as `escape`, but without a copy if nothing has to be escaped."""
    if type(value) is Markup or (type(value) is str and not _ESCAPED.search(value)):
        return value
    return escape(value)


FILTERS: Final[dict[str, Callable[..., Any]]] = {"call": operator.call, "as_html": _as_html}
