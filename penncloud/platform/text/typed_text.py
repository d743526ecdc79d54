"""Text that people have written with any editor or shell: configuration files, and passwords on stdin."""

from __future__ import annotations

import getpass
import io
import re
import sys
import unicodedata
from typing import Final

from penncloud.platform.errors import ConfigurationError
from penncloud.platform.text.decoding import decode, marked_charset

_QUOTES: Final = "\u2018\u2019\u201a\u201b“”„‟«»\u2032″\uff02"
_DASHES: Final = "\u2010\u2011\u2012\u2013—―\u2212\uff0d"


def decode_secret(data: bytes) -> str:
    """Decode a password or key, with LF line ends. Bytes that are not Unicode become U+FFFD.

    The encoding is never detected: nobody would see that it is wrong.
    """
    return re.sub(r"\r\n?", "\n", decode(data, marked_charset(data) or "utf-8").text)


def with_newlines(text: str) -> str:
    """Return a text with LF for all line breaks. Office programs copy some as a vertical tab or form feed."""
    return re.sub(r"\r\n?|[\v\f]", "\n", text)


def read_stdin_line() -> str | None:
    """Return the first line of stdin without its end, or None if it is empty. Raises ConfigurationError."""
    if not isinstance(sys.stdin, io.TextIOWrapper):  # A Python program has replaced it.
        line = sys.stdin.readline()
        return line.rstrip("\r\n").removeprefix("\ufeff") if line else None
    data = sys.stdin.buffer.readline()
    if b"\0" in data or marked_charset(data) not in ("", "utf-8"):
        data += sys.stdin.buffer.read()  # The byte LF is only a part of a character.
    line = decode_secret(data).partition("\n")[0]
    if "\ufffd" in line:
        raise ConfigurationError("the text on stdin is not Unicode; use UTF-8")
    return line if data else None


def read_password(name: str) -> str:
    """Read a password from the terminal, or the first line of stdin. Raises ConfigurationError."""
    if not sys.stdin.isatty():
        line = read_stdin_line()
        if line is None:
            raise ConfigurationError("no password on stdin")
        return line
    while True:
        password = getpass.getpass(f"New password for {name}: ")
        if password == getpass.getpass("Repeat password: "):
            return password
        print("The passwords do not match. Try again.")


def describe_lookalike(character: str) -> str:
    """Describe an invisible or ASCII-lookalike character and what to write instead. Return "" for others."""
    code = f"U+{ord(character):04X}"
    category = unicodedata.category(character)
    if character in _QUOTES:
        return f'a curly quote ({character}, {code}); replace it with a straight quote (")'
    if character in _DASHES:
        return f"a long dash ({character}, {code}); replace it with hyphens (- or --)"
    if character in "\xa0\u2007\u202f":
        return f"a non-breaking space ({code}); delete it, or replace it with a normal space"
    if category[0] == "Z" and character != " ":
        return f"a special space ({code}); delete it, or replace it with a normal space"
    if character == "\ufeff":
        return f"a byte order mark ({code}), which is invisible; delete it"
    if category in ("Cf", "Cc") and character not in "\t\n":
        name = unicodedata.name(character, "control character").lower()
        return f"an invisible character ({name}, {code}); delete it"
    if "\uff01" <= character <= "\uff5e":
        plain = unicodedata.normalize("NFKC", character)
        return f"a full-width character ({character}, {code}); replace it with {plain}"
    return ""


def first_lookalike(text: str) -> str:
    """Describe the first invisible or ASCII-lookalike character in a string, or return ""."""
    return next(filter(None, map(describe_lookalike, text)), "")
