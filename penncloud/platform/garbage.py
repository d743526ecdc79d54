"""Keeps full garbage collections rare and short.

A full collection visits every object while all requests wait: for a second, with the connections of 1,000
users. Python starts one when enough objects have survived younger collections. But the objects of a request
that was running at such a moment are freed by their reference counts, so it would find almost nothing. A
server therefore waits until it really holds more memory.
"""

from __future__ import annotations

import gc
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Final

# A threshold of the garbage collector that is not reached.
_NEVER: Final = 2**31 - 1
# Memory has grown if the allocated blocks exceed their minimum since the last full collection by this factor.
GROWTH: Final = 1.25
# The number of middle-generation collections between two full ones, with and without growth. The maximum
# exists because garbage with large buffers adds only a few blocks.
MIN_MIDDLE_COLLECTIONS: Final = 100
MAX_MIDDLE_COLLECTIONS: Final = 2000
_MIDDLE: Final = 1
_FULL: Final = 2


@contextmanager
def loading_code() -> Iterator[None]:
    """Import modules without full garbage collections, and exempt their objects from later ones.

    Full collections during the imports would find hardly any garbage, and take a sixth of the time.
    """
    thresholds = gc.get_threshold()
    gc.set_threshold(*thresholds[:2], _NEVER)
    try:
        yield
    finally:
        gc.collect(1)
        gc.freeze()
        gc.set_threshold(*thresholds)


def freeze_heap() -> None:
    """Exempt all existing objects from garbage collection. Call it when a server starts.

    Otherwise each full collection visits the objects of all modules, which takes about 100 ms.

    This also installs `FullCollections`.
    """
    gc.collect()
    gc.freeze()
    if not any(isinstance(each, FullCollections) for each in gc.callbacks):
        gc.callbacks.append(FullCollections())


class FullCollections:
    """A callback of the garbage collector that postpones full collections while memory does not grow."""

    def __init__(self) -> None:
        self._least_blocks = sys.getallocatedblocks()

    def __call__(self, phase: str, info: Mapping[str, int]) -> None:
        if phase != "stop" or info["generation"] < _MIDDLE:
            return
        blocks = sys.getallocatedblocks()
        if info["generation"] == _FULL or blocks < self._least_blocks:
            self._least_blocks = blocks
        has_grown = blocks > GROWTH * self._least_blocks
        young, middle, _ = gc.get_threshold()
        full = MIN_MIDDLE_COLLECTIONS if has_grown else MAX_MIDDLE_COLLECTIONS
        gc.set_threshold(young, middle, full)
