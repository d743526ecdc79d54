"""Reading TOML files that people have edited, with messages that name a mistake and its correction."""

from __future__ import annotations

import re
import sys
import tomllib
from functools import lru_cache
from pathlib import Path
from typing import Any, Final

from penncloud.platform.errors import ConfigurationError
from penncloud.platform.text.typed_text import first_lookalike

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
    """Return the content of a TOML file in UTF-8. Raises ConfigurationError."""
    return parse_toml(path, read_text(path))


def read_text(path: str | Path) -> str:
    """Return the text of a file in UTF-8. Raises ConfigurationError."""
    text = utf8_text(read_bytes(path))
    if text is None:
        raise ConfigurationError(f"{path}: the file is not in UTF-8; save it as UTF-8")
    return text


def read_bytes(path: str | Path) -> bytes:
    try:
        return Path(path).read_bytes()
    except OSError as error:
        raise ConfigurationError(f"{path}: cannot read: {error.strerror}") from error


def utf8_text(data: bytes) -> str | None:
    """Decode UTF-8 with an optional byte order mark, and any line ends. Return None for other encodings."""
    if b"\0" in data:  # ASCII in UTF-16 is valid UTF-8.
        return None
    try:
        return re.sub(r"\r\n?", "\n", data.decode("utf-8-sig"))
    except UnicodeDecodeError:
        return None


def parse_toml(path: str | Path, text: str) -> dict[str, Any]:
    """Parse the text of the file `path`. Raises ConfigurationError."""
    try:
        return tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise ConfigurationError(f"{path}: not valid TOML: {_explain(error, text)}") from error


@lru_cache(maxsize=256)
def warn(text: str) -> None:
    """Print a warning about the configuration. It is printed once, although files are read many times."""
    print(f"penncloud: warning: {text}", file=sys.stderr, flush=True)


def check_text(key: str, value: str) -> str:
    """Return a message if a value contains a character that a word processor has put there, else ""."""
    found = "" if _FREE_TEXT.fullmatch(key) else first_lookalike(value)
    return found and f"{key} contains {found}"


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
