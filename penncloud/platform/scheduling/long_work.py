"""Cooperative scheduling: long computations yield to other requests.

All requests of a server share one thread. Work whose length depends on the data therefore runs in slices:

    async for item in paced(environment, items):    # a loop
        ...

    pace = Pace(environment)                        # anything else
    ...
    await pace.step()

After a slice, the work waits until the reactor has nothing else to do. Waiting for one turn would not be
enough: a small request needs a turn for each message on its way, and would meet a slice in each of them.
"""

from __future__ import annotations

import gc
import heapq
from collections import deque
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from contextlib import contextmanager
from contextvars import copy_context
from itertools import islice
from typing import Any, Final

from twisted.internet.defer import Deferred

from penncloud.platform.environment import Environment

SLICE_S: Final = 0.001
# If the reactor is never idle, long work continues after this time, and gets this share of it.
MAX_WAIT_S: Final = 0.01
_BUSY_SHARE: Final = 0.25
# Items that simple code, such as a comprehension or `sorted`, handles in about one slice.
CHUNK_ITEMS: Final = 500
_MAX_DIRECT_BYTES: Final = 64 * 1024


class Pace:
    """Splits a long computation into time slices, between which other requests can run.

    Time that the work spends waiting counts, too.
    The first `free_steps` never yield, so a small request is not delayed after a slow read.
    """

    def __init__(self, environment: Environment, free_steps: int = 0) -> None:
        self._seconds = environment.reactor.seconds
        self._give_way = environment.give_way
        self._free_steps = free_steps
        self._end_s: float = self._seconds() + SLICE_S

    async def step(self) -> None:
        """Yield to other requests if the time slice has ended. Shared state can change meanwhile."""
        if self._free_steps:
            self._free_steps -= 1
        elif self._seconds() >= self._end_s:
            await self._give_way()
            self._end_s = self._seconds() + SLICE_S


async def paced[T](environment: Environment, items: Iterable[T]) -> AsyncIterator[T]:
    """Yield the items, letting other requests run after each time slice. A single item never waits."""
    pace = Pace(environment, free_steps=1)
    for item in items:
        await pace.step()
        yield item


async def threaded[T](environment: Environment, items: Iterable[T]) -> AsyncIterator[T]:
    """Iterate over a slow generator in a thread, and yield its items without blocking the reactor.

    Unlike with `paced`, single steps of the generator can be long.
    """
    context, parts = copy_context(), chunks(items)
    while part := await environment.run_in_thread(lambda: context.run(lambda: next(parts, []))):
        async for item in paced(environment, part):
            yield item


async def threaded_if_large[T](
    environment: Environment, function: Callable[[bytes], T], data: bytes
) -> T:
    """Call a function on some bytes: in a thread, unless they are so few that the hop would cost more."""
    if len(data) <= _MAX_DIRECT_BYTES:
        return function(data)
    return await environment.run_in_thread(function, data)


def chunks[T](items: Iterable[T], size: int = CHUNK_ITEMS) -> Iterator[list[T]]:
    """Yield the items in lists. Use it with `paced` if an item takes only about a microsecond."""
    remaining = iter(items)
    while chunk := list(islice(remaining, size)):
        yield chunk


async def paced_list[T](environment: Environment, items: Iterable[T]) -> list[T]:
    """Collect items into a list, letting other requests run in between. Each item must be quick to get."""
    found: list[T] = []
    async for chunk in paced(environment, chunks(items)):
        found += chunk
    return found


async def paced_filter[T](
    environment: Environment, is_wanted: Callable[[T], object], items: Iterable[T]
) -> list[T]:
    """Return the items that pass a quick test, letting other requests run in between."""
    found: list[T] = []
    async for chunk in paced(environment, chunks(items)):
        found += filter(is_wanted, chunk)
    return found


async def paced_sorted[T](
    environment: Environment,
    items: Iterable[T],
    key: Callable[[T], Any] | None = None,
    *,
    reverse: bool = False,
) -> list[T]:
    """Sort like `sorted`, but in chunks, letting other requests run in between."""
    order: dict[str, Any] = {"key": key, "reverse": reverse}
    runs = [sorted(chunk, **order) async for chunk in paced(environment, chunks(items))]
    return runs[0] if len(runs) == 1 else await paced_list(environment, heapq.merge(*runs, **order))


def sorted_in_runs[T](
    items: Iterable[T], key: Callable[[T], Any], *, reverse: bool = False
) -> list[T]:
    """Sort in a thread. A single call of `sorted` would hold the interpreter's lock until it ends."""
    runs = [sorted(chunk, key=key, reverse=reverse) for chunk in chunks(items, 2 * CHUNK_ITEMS)]
    return runs[0] if len(runs) == 1 else list(heapq.merge(*runs, key=key, reverse=reverse))


@contextmanager
def no_garbage_collection() -> Iterator[None]:
    """Disable garbage collection during a computation that holds many objects without cycles.

    If such blocks overlap, the first to end enables collection again, so it is never off for long.
    """
    gc.disable()
    try:
        yield
    finally:
        gc.enable()


class IdleQueue:
    """The queue of long computations that have yielded. They resume in order of arrival.

    Only `PromptReactor` tells whether it is idle. With others, one piece of work continues in each turn.
    """

    def __init__(self, reactor: Any) -> None:
        self._reactor = reactor
        self._waiting: deque[Deferred[None]] = deque()
        self._is_turn_scheduled = False
        # The total time of the slices that ran because the reactor was idle.
        self._spare_s = 0.0

    def busy_s(self) -> float:
        """Return for how long the reactor has been busy with other work in all, or 0 if it cannot tell."""
        return max(0.0, getattr(self._reactor, "busy_s", 0.0) - self._spare_s)

    def wait(self) -> Deferred[None]:
        """Fire when the reactor is idle, or has been busy for MAX_WAIT_S."""
        resumed: Deferred[None] = Deferred()
        self._waiting.append(resumed)
        if not self._is_turn_scheduled:
            self._schedule(self._reactor.seconds())
        return resumed

    def _schedule(self, since_s: float) -> None:
        self._is_turn_scheduled = True
        self._reactor.callLater(0, self._turn, since_s)

    def _turn(self, since_s: float) -> None:
        seconds = self._reactor.seconds
        now_s = seconds()
        is_idle = getattr(self._reactor, "is_idle", True)
        if is_idle:
            end_s = now_s
        elif now_s - since_s >= MAX_WAIT_S:
            end_s = now_s + (now_s - since_s) * _BUSY_SHARE
        else:
            self._schedule(since_s)
            return
        while self._waiting:
            self._waiting.popleft().callback(None)  # A cancelled Deferred ignores its result.
            if seconds() >= end_s:
                break
        if is_idle:
            self._spare_s += seconds() - now_s
        self._is_turn_scheduled = False
        if self._waiting:
            self._schedule(seconds())
