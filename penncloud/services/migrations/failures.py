"""Lets a conversion continue after a damaged item."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable

from twisted.internet.defer import CancelledError

from penncloud.store.table import Unavailable


async def convert_each[T](items: Iterable[T], convert: Callable[[T], Awaitable[object]]) -> None:
    """Convert all items, even if some fail. Then raise the first error. An outage is raised at once."""
    failure: Exception | None = None
    for item in items:
        try:
            await convert(item)
        except CancelledError, Unavailable:
            raise
        except Exception as error:  # noqa: BLE001 - raised below
            failure = failure or error
    if failure is not None:
        raise failure


async def run_steps(*steps: Callable[[], Awaitable[object]]) -> None:
    """Run independent conversions in their order, like `convert_each`."""
    await convert_each(steps, lambda step: step())
