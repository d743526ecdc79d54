"""Asks the user questions on the terminal."""

from __future__ import annotations

import sys
from collections.abc import Callable

from penncloud.platform.errors import ConfigurationError


def optional_input(prompt: str) -> str:
    """Like `input`, but the end of the input (Ctrl+D) is an empty answer."""
    try:
        return input(prompt)
    except EOFError:
        print()
        return ""


def ask(
    question: str,
    default: str = "",
    check: Callable[[str], str] = str,
    read: Callable[[str], str] | None = None,
) -> str:
    """Ask until `check` accepts the answer, and return its result.

    Return the default if stdin is not a terminal.
    """
    if not sys.stdin.isatty():
        return default
    hint = f" [{default}]" if default else ""
    while True:
        try:
            return check((read or input)(f"{question}{hint}: ").strip() or default)
        except ConfigurationError as error:
            print(error)
