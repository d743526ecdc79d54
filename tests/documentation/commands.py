"""Finds shell commands in Markdown."""

from __future__ import annotations

import re
from collections.abc import Iterator
from textwrap import dedent

_FENCED = re.compile(r"^ *```(\w*)\n(.*?)^ *```$", re.DOTALL | re.MULTILINE)
_INDENTED = re.compile(r"(?<=\n\n)(?: {4}.*\n)+")
_INLINE = re.compile(r"`([^`]+)`")
# Optional variables, a program and its arguments. "key = value" is configuration.
_COMMAND = re.compile(r"([A-Z_]+=\S* )*[a-z./][a-z0-9./-]*( (?!=).*)?")
_SCRIPT = re.compile(r"(scripts|\.ci)/[\w/-]+")


def commands(text: str) -> Iterator[tuple[str, bool]]:
    """Return everything in a document that looks like a command, and whether it is complete.

    Commands in sentences can be abbreviated: "`penncloud user` has the same functions".
    """
    prose = _FENCED.sub("", text)
    blocks = [code for language, code in _FENCED.findall(text) if language in ("", "sh", "bash")]
    for block in blocks + _INDENTED.findall(prose):
        for line in shell_lines(dedent(block)):
            if _COMMAND.fullmatch(line):
                yield line, True
    for code in _INLINE.findall(prose):
        line = " ".join(code.split())
        if _SCRIPT.fullmatch(line) or (" " in line and _COMMAND.fullmatch(line)):
            yield from ((command, False) for command in shell_lines(line))


def shell_lines(code: str) -> list[str]:
    """Split shell code at line ends and `&&`. Remove comments and prompts."""
    code = re.sub(r" *\\\n *", " ", code)
    code = re.sub(r"(^| +)#.*|^\$ ", "", code, flags=re.MULTILINE)
    return re.split(r"\n| && ", code)
