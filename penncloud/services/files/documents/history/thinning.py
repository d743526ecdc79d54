"""Bounds the size of a history. It keeps fewer old states than new ones."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from penncloud.services.files.documents.history.rows import Segment

MAX_STATES: Final = 300
# A history may take so many bytes for each character of its longest text, within these bounds.
BYTES_PER_CHARACTER: Final = 30
MIN_BYTES: Final = 256 * 1024
MAX_BYTES: Final = 16 * 1024 * 1024
# A segment has about a dozen cells at most, and all are deleted in the mutation of a save.
_DROPPED_AT_ONCE: Final = 10


def superfluous_segments(segments: Sequence[Segment]) -> list[Segment]:
    """Return the segments to drop. The first one and the last two always stay."""
    kept, dropped = list(segments), list[Segment]()

    def loss(at: int) -> float:
        start, end = kept[at - 1].states[-1].time, kept[at + 1].states[0].time
        return (end - start) / (kept[-1].states[-1].time - end + 1)

    while kept[1:-2] and len(dropped) < _DROPPED_AT_ONCE and _is_too_large(kept):
        dropped.append(kept.pop(min(range(1, len(kept) - 2), key=loss)))
    return dropped


def _is_too_large(segments: Sequence[Segment]) -> bool:
    allowed = BYTES_PER_CHARACTER * max(each.text_length for each in segments)
    return (
        sum(each.stored_bytes for each in segments) > max(MIN_BYTES, min(allowed, MAX_BYTES))
        or sum(len(each.states) for each in segments) > MAX_STATES
    )
