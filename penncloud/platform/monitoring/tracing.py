"""Trace ids, which identify a request in the logs of all servers.

The load balancer or frontend assigns an id to each request, returns it to the client
(`X-Request-Id`) and sends it to the storage servers (`TRAC` in the wire protocol). A context
variable passes it to all coroutines that work for the request, and the logs contain it.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from contextvars import ContextVar
from typing import Final

_current: Final[ContextVar[str]] = ContextVar("penncloud_trace_id", default="")

_ID: Final = re.compile(r"[A-Za-z0-9._-]{1,64}")
_RANDOM_BYTES: Final = 8


def current_id() -> str:
    """Return the current trace id, or ""."""
    return _current.get()


def is_id(text: str) -> bool:
    return _ID.fullmatch(text) is not None


def new_id(entropy: Callable[[int], bytes]) -> str:
    return entropy(_RANDOM_BYTES).hex()


def received_or_new_id(received: bytes, entropy: Callable[[int], bytes]) -> str:
    text = received.decode("latin-1")
    return text if text and is_id(text) else new_id(entropy)


class context:
    """Sets the trace id of a block, and of coroutines that are started in it."""

    __slots__ = ("_token", "_trace_id")

    def __init__(self, trace_id: str) -> None:
        self._trace_id = trace_id

    def __enter__(self) -> None:
        self._token = _current.set(self._trace_id)

    def __exit__(self, *_: object) -> None:
        try:
            _current.reset(self._token)
        except ValueError:
            return  # A coroutine that never ends is closed in another context.
