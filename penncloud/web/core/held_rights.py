"""The rights on which a request depends while it receives its body or sends its response.

The client decides how long a transfer takes. So its login, share or link is checked again before the next
piece, once the last check is `CHECK_INTERVAL_S` old. A request that ends sooner needs no further read.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, Final

from penncloud.platform.errors import PennCloudError
from penncloud.web.core.errors import AccessEnded, WebError

CHECK_INTERVAL_S: Final = 1.0
# A check can wait long for a tablet that is unavailable, and that the transfer itself does not need.
_UNAVAILABLE_INTERVAL_S: Final = 15.0


class HeldRights:
    """The rights of one request. `clock` has IReactorTime."""

    def __init__(self, clock: Any) -> None:
        self._clock = clock
        self._checks: list[Callable[[], Awaitable[object]]] = []
        self._due_s = 0.0
        self._error: AccessEnded | None = None

    def hold(self, check: Callable[[], Awaitable[object]]) -> None:
        """Add a right that has just been checked. `check` raises a PennCloudError once it has ended."""
        if not self._checks:
            self._due_s = self._clock.seconds() + CHECK_INTERVAL_S
        self._checks.append(check)

    def release(self) -> None:
        """Drop the checks. They refer to the request, whose body would wait for the garbage collector."""
        self._checks = []

    async def confirm(self) -> None:
        """Check the rights if that is due. Raises AccessEnded, and then does so at each call."""
        if self._checks and self._error is None and self._clock.seconds() >= self._due_s:
            self._error = await self._find_ended()
        if self._error is not None:
            raise self._error

    async def _find_ended(self) -> AccessEnded | None:
        interval_s = CHECK_INTERVAL_S
        for check in self._checks:
            try:
                await check()
            except WebError as error:
                return AccessEnded(error.status, error.message, error.headers)
            except PennCloudError as error:
                if not error.retryable:
                    return AccessEnded(403, "Your access has ended.")
                interval_s = _UNAVAILABLE_INTERVAL_S
        self._due_s = self._clock.seconds() + interval_s
        return None
