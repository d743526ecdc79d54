"""Workarounds for awaiting under Twisted: cancelling its network clients, and async iterators."""

from __future__ import annotations

from collections.abc import AsyncIterator

from twisted.internet.defer import CancelledError, Deferred
from twisted.python.failure import Failure


async def next_or_none[T](items: AsyncIterator[T]) -> T | None:
    """Return the next item, or None at the end.

    `anext(items, None)` does not work with Twisted: if the iterator waits for a Deferred whose result is a
    tuple, such as a row of PostgreSQL, CPython takes that for several arguments and raises TypeError.
    """
    try:
        return await anext(items)
    except StopAsyncIteration:
        return None


def cancellable[T](operation: Deferred[T]) -> Deferred[T]:
    """Wrap `operation` so that cancelling it always fails with CancelledError.

    Twisted's clients report a cancellation as a network error, for example as DNSLookupError while they
    resolve a name. The caller would then blame the server and try again.
    """
    is_cancelled = False

    def cancel(_: Deferred[T]) -> None:
        nonlocal is_cancelled
        is_cancelled = True
        operation.cancel()

    def finish(outcome: T | Failure) -> None:
        if result.called:
            return  # `operation` has not ended immediately when it was cancelled.
        if isinstance(outcome, Failure):
            result.errback(CancelledError() if is_cancelled else outcome)
        else:
            result.callback(outcome)

    result: Deferred[T] = Deferred(cancel)
    operation.addBoth(finish)
    return result
