"""Converts exceptions to error replies of the key-value protocol."""

from __future__ import annotations

from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.errors import DiskError
from penncloud.store.damage import NO_COPY
from penncloud.store.lsm.errors import TabletDamaged
from penncloud.store.lsm.values import ValueDamaged
from penncloud.store.wire.messages import Error, Reply, Unknown

_log = Logger()


def error_reply(error: BaseException | None, request: str) -> Reply:
    """Return the reply for an exception, and log it. `request` is the kind of the request."""
    if isinstance(error, ValueDamaged) and error.value.is_final:
        return Error("DAMAGED", f"{NO_COPY}{error}")
    if isinstance(error, TabletDamaged):
        # It was logged when the damage was found.
        return Error("DAMAGED", str(error))
    if isinstance(error, DiskError):
        _log.error("{request}: {error}", request=request, error=error)
        return Error("DISK", "the disk cannot be read")
    _log.failure("{request} failed", Failure(error), request=request)
    # If it was a mutation, it may have been executed.
    return Unknown()
