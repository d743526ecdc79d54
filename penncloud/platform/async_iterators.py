"""Steps of asynchronous iterators."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import TypeVar

_T = TypeVar("_T")


async def next_or_none(items: AsyncIterator[_T]) -> _T | None:
    """Return the next item, or None at the end.

    `anext(items, None)` does not work with Twisted: if the iterator waits for a Deferred whose result is a
    tuple, such as a row of PostgreSQL, CPython takes that for several arguments and raises TypeError.
    """
    try:
        return await anext(items)
    except StopAsyncIteration:
        return None
