"""Converts replies of the store to the results and exceptions of `store.table`."""

from __future__ import annotations

from penncloud.store.table import (
    Cell,
    Conflict,
    InvalidRequest,
    LimitExceeded,
    Page,
    StorageFailed,
    StorageFull,
)
from penncloud.store.wire.messages import Cells, Error, Mismatch, Ok, OutOfRange, Reply


def expect_ok(reply: Reply) -> Ok:
    """Return the reply to a successful mutation. Raises the error of any other reply."""
    if isinstance(reply, Ok):
        return reply
    if isinstance(reply, Mismatch):
        raise Conflict(reply.version, reply.value)
    if isinstance(reply, OutOfRange):
        raise LimitExceeded(reply.col, reply.value)
    raise unexpected(reply)


def expect_page(reply: Reply) -> Page:
    """Return the cells of a successful read of a row. Raises the error of any other reply."""
    if not isinstance(reply, Cells):
        raise unexpected(reply)
    return Page(tuple([Cell(c.col, c.version, c.value, c.size) for c in reply.cells]), reply.more)


def unexpected(reply: Reply) -> Exception:
    """Return the exception for an error, or for a reply that does not match its request."""
    match reply:
        case Error("FULL", text):
            return StorageFull(text)
        case Error("FORMAT" | "INTEGER", text):
            return InvalidRequest(text)
        case Error(code, text):
            return StorageFailed(code, text)
    return StorageFailed("REPLY", f"unexpected reply {type(reply).__name__}")
