"""The private names of Jinja that we use: two arguments that compiled templates add to their calls."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from jinja2.runtime import Context


class DirectContext(Context):
    def call(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Call a function or macro. Jinja's search for `pass_context` takes longer than most of them.

        So only filters can have that decorator and its relatives. In `bench.everyday`, the chat page takes
        about a sixth more processor time without this, and the other pages up to a tenth.
        """
        if kwargs:
            kwargs.pop("_block_vars", None)
            kwargs.pop("_loop_vars", None)
        return function(*args, **kwargs)
