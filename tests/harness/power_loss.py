"""Lets simulated hosts lose power while coroutines hold locks.

Such a host is discarded with its coroutines, which Python closes by GeneratorExit in any order. Twisted's
lock would then continue the next coroutine of the discarded host, so importing this module changes
`async with DeferredLock()`: it does not release the lock on GeneratorExit.

A killed program also cannot finish the `await` in its `finally` blocks. Python's complaint is left out.
"""

import sys
from typing import Any

from twisted.internet.defer import Deferred, DeferredLock, succeed


def _leave_lock(lock: Any, kind: Any, _error: Any, _traceback: Any) -> Deferred[bool]:
    if kind is not GeneratorExit:
        lock.release()
    return succeed(False)


def _report_unraisable(event: Any) -> None:
    if str(event.exc_value) != "coroutine ignored GeneratorExit":
        _default_hook(event)


_default_hook, sys.unraisablehook = sys.unraisablehook, _report_unraisable
_lock_type: Any = DeferredLock
_lock_type.__aexit__ = _leave_lock
