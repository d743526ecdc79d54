"""Lets a command produce the next items of a blocking generator while it works on the present one."""

from __future__ import annotations

from collections import deque
from collections.abc import Generator
from concurrent.futures import ThreadPoolExecutor
from itertools import islice


def prefetched[T](items: Generator[T], count: int) -> Generator[T]:
    """Yield the items and the exception of a generator that a thread runs `count` items ahead.

    Waiting for an item blocks. Close the result before anything else uses the generator's objects.
    """

    def take() -> list[T]:
        return list(islice(items, 1))

    with ThreadPoolExecutor(1) as thread:
        waiting = deque(thread.submit(take) for _ in range(count))
        try:
            while found := waiting.popleft().result():
                waiting.append(thread.submit(take))
                yield found[0]
        finally:
            for each in waiting:
                each.cancel()
            thread.submit(items.close).result()
