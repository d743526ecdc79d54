"""Reading TOML files that people have edited, with messages that name a mistake and its correction."""

from __future__ import annotations

import re
import sys
import tomllib
from collections.abc import Iterator
from functools import lru_cache
from pathlib import Path
from typing import Any, Final

from penncloud.platform.errors import ConfigurationError
from penncloud.platform.text.typed_text import decode_typed, first_lookalike, is_misread

_PLACE: Final = re.compile(r"\(at line (\d+), column (\d+)\)$")
# Keys whose values can contain any character: passwords, paths and names.
_FREE_TEXT: Final = re.compile(r".*(password|_dir|_file|_cert|_key)|id|url|oidc_name")
# What a line looks like, and what to do. The messages do not repeat the line, which can contain a password.
_MISTAKES: Final = {
    r"^\{\\rtf": "the file is in Rich Text Format; save it as plain text",
    r"^\s*```": "delete this line, which only marks the code on a web page",
    r"=\s*\d+,\d+\s*(#|$)": "write numbers with a point before decimals, and without commas",
    r"=\s*[\d.,]+\s*(?i:[kmgt]i?b)\b": 'put a size with a unit in straight quotes, as in "2 GB"',
    r"=\s*(True|False|TRUE|FALSE|(?i:yes|no))\s*(#|$)": "write true or false",
    r'=\s*"[^"]*\\': "put a text with backslashes in single quotes (')",
    r"=\s*\[?\s*(?!true|false)([A-Za-z/~]|\d+\.\d+\.)": 'put a text in straight quotes (")',
    r"^\s*(;|//)": "begin a comment with #",
    r"^\s*[\w.-]+\s*:": "write = between a key and its value",
}


def read_toml(path: str | Path) -> dict[str, Any]:
    """Return the content of a TOML file in UTF-8, UTF-16 or Windows-1252. Raises ConfigurationError.

    A doubtful character inside a value is only a warning, because earlier releases started with such files.
    """
    try:
        text, is_legacy = decode_typed(Path(path).read_bytes())
        document = tomllib.loads(text)
    except OSError as error:
        raise ConfigurationError(f"{path}: cannot read: {error.strerror}") from error
    except UnicodeError as error:
        raise ConfigurationError(f"{path}: not valid TOML: {error}; save it as UTF-8") from error
    except tomllib.TOMLDecodeError as error:
        raise ConfigurationError(f"{path}: not valid TOML: {_explain(error, text)}") from error
    for key, value in _texts("", document):
        is_unreadable = is_legacy and is_misread(value)
        problem = check_text(key, value)
        if is_unreadable or problem:
            position = re.search(rf"(?m)^[^#\n]*{re.escape(value)}", text)
            line = (
                "" if position is None else f" line {text.count(chr(10), 0, position.end()) + 1}:"
            )
            if is_unreadable:
                raise ConfigurationError(
                    f"{path}:{line} {key} is in an unknown encoding; save the file as UTF-8"
                )
            warn(f"{path}:{line} {problem}")
    return document


@lru_cache(maxsize=256)
def warn(text: str) -> None:
    """Print a warning about the configuration. It is printed once, although files are read many times."""
    print(f"penncloud: warning: {text}", file=sys.stderr, flush=True)


def check_text(key: str, value: str) -> str:
    """Return a message if a value contains a character that a word processor has put there, else ""."""
    found = "" if _FREE_TEXT.fullmatch(key) else first_lookalike(value)
    return found and f"{key} contains {found}"


def _texts(key: str, value: Any) -> Iterator[tuple[str, str]]:
    """Yield all strings with their keys."""
    if isinstance(value, str):
        yield key, value
    elif isinstance(value, list):
        for item in value:
            yield from _texts(key, item)
    elif isinstance(value, dict):
        for name, item in value.items():
            yield from _texts(name, item)


def _explain(error: tomllib.TOMLDecodeError, text: str) -> str:
    lines = text.split("\n")
    place = _PLACE.search(str(error))
    # Without a place, the error is at the end: a quote or bracket has not been closed.
    number = int(place[1]) if place else len(text.rstrip("\n").split("\n"))
    line = lines[number - 1]
    column = int(place[2]) if place else len(line)
    # Comments can contain any character.
    found = first_lookalike(line[column - 1 : column]) or first_lookalike(line.partition(" #")[0])
    if found:
        return f"line {number} contains {found}"
    for pattern, advice in _MISTAKES.items():
        if re.search(pattern, line):
            return f"{error}; {advice}"
    return str(error)
