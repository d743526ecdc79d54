"""Speed-ups that use Jinja's private API: how compiled templates call functions and escape values."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, Final

from jinja2 import Template, Undefined
from jinja2.runtime import Context
from markupsafe import Markup, escape

_ESCAPED: Final = re.compile("[&<>'\"]")


class DirectContext(Context):
    def call(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Call a function or macro, skipping Jinja's `pass_context` lookup, which is slower than most calls.

        So only filters can have that decorator and its relatives. In `bench.everyday`, the chat page takes
        about a sixth more CPU time without this, and the other pages up to a tenth.
        """
        if kwargs:
            kwargs.pop("_block_vars", None)
            kwargs.pop("_loop_vars", None)
        return function(*args, **kwargs)


class DirectTemplate(Template):
    """A template that outputs safe HTML without copying it. Jinja would copy cached fragments twice."""

    @classmethod
    def from_code(cls, *args: Any, **kwargs: Any) -> Template:
        template = super().from_code(*args, **kwargs)
        template.root_render_func.__globals__["escape"] = _escape
        return template


def _escape(value: object) -> str:
    if type(value) is Markup:
        return value
    if type(value) is str and not _ESCAPED.search(value):
        return value
    # The result of `if` without `else`. A missing variable is a `StrictUndefined`, which still fails.
    if type(value) is Undefined:
        return ""
    return escape(value)
