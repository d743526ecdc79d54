"""Lets msgspec encode subclasses of `str`, such as the messages of `i18n`."""

from __future__ import annotations


def plain_text(value: object) -> str:
    """The `enc_hook` for cells, calls and the output of commands. A message becomes its English text."""
    if not isinstance(value, str):
        raise TypeError(f"cannot encode {type(value).__name__}")
    return str(value)
