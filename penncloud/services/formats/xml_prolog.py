"""Refuses XML with entities, which could be huge, before the standard library parses it.

`defusedxml` does that too, but it parses the whole document with callbacks in Python, which is slow.
"""

from __future__ import annotations

from contextlib import suppress
from typing import IO, NoReturn
from xml.parsers import expat


class _RootReached(Exception):
    pass


def check_prolog(stream: IO[bytes], *, allows_doctype: bool = False) -> None:
    """Read XML up to its root element, after which nothing can be declared.

    Raises ExpatError if that part is damaged, declares an entity, or has a DOCTYPE that is not allowed.
    """
    parser = expat.ParserCreate()
    parser.EntityDeclHandler = _refuse
    parser.StartDoctypeDeclHandler = None if allows_doctype else _refuse
    parser.StartElementHandler = _stop
    with suppress(_RootReached):
        parser.ParseFile(stream)


def _refuse(*_: object) -> NoReturn:
    raise expat.ExpatError("forbidden declaration")


def _stop(*_: object) -> NoReturn:
    raise _RootReached
