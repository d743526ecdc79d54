"""Questions on the terminal."""

from __future__ import annotations

import sys
from collections.abc import Callable

from penncloud.platform.errors import ConfigurationError


def ask(question: str, default: str = "", check: Callable[[str], str] = str) -> str:
    """Ask until `check` accepts the answer, and return its result.

    Return the default if stdin is not a terminal.
    """
    if not sys.stdin.isatty():
        return default
    hint = f" [{default}]" if default else ""
    while True:
        try:
            return check(input(f"{question}{hint}: ").strip() or default)
        except ConfigurationError as error:
            print(error)
