"""Groups a document's edits into history states without applying them, and thins out old states.

The size of a history is bounded, so it keeps fewer old states than new ones.

A *state* is a point in the history that users can view. A *segment* is a snapshot with the updates after
it, and the history *index* lists the segments and their states, see `rows`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from penncloud.platform.environment import Environment
from penncloud.platform.scheduling.long_work import paced
from penncloud.platform.stored import keep_unknown
from penncloud.services.files.documents.history.rows import Cause, Index, Segment, State
from penncloud.services.files.documents.replica import DocumentState
from penncloud.services.files.documents.rows import Change
from penncloud.services.files.documents.updates import deleted_length
from penncloud.services.files.tree.entries import Moment

# Edits share one state, until there is a pause or they have gone on for long.
PAUSE_S: Final = 120.0
STATE_S: Final = 600.0
# A deletion is large from this number of characters, or from the smaller one if less text remains.
LARGE_DELETION: Final = 100
_SMALL_DELETION: Final = 8
# These bound the work of showing a state, and the size of the index.
SEGMENT_BYTES: Final = 128 * 1024
_SEGMENT_STATES: Final = 20
_STATES_PER_SAVE: Final = 30
_LISTED_AUTHORS: Final = 6
_RESTORE_S: Final = 60.0
MAX_STATES: Final = 300
# A history may take this many bytes for each character of its longest text, within these bounds.
BYTES_PER_CHARACTER: Final = 30
MIN_BYTES: Final = 256 * 1024
MAX_BYTES: Final = 16 * 1024 * 1024
# A segment has about a dozen cells at most, and all are deleted in the mutation of a save.
_DROPPED_AT_ONCE: Final = 10


async def with_edits(
    environment: Environment, index: Index, cut: DocumentState, position: int, moment: Moment
) -> Index:
    """Return a document's revision history extended by its unsaved edits up to a log position."""
    now, edits = environment.now(), list[Change]()
    restores = index.restores
    causes: dict[int, Cause] = {}
    for at, entry in zip(range(cut.head.position + 1, position + 1), cut.unsaved, strict=False):
        for change in (each for each in entry if not each.is_from_file):
            if due := [x for x in restores if x.author == change.author and x.position < at]:
                # The editor may have been closed before it could restore anything.
                causes[len(edits)] = "restore" if now < due[-1].time + _RESTORE_S else "edit"
                restores = tuple(each for each in restores if each not in due)
            edits.append(change)
    if not edits:
        return index
    large = max(_SMALL_DELETION, min(LARGE_DELETION, len(cut.text)))
    for start in await _large_deletions(environment, edits, large):
        causes.setdefault(start, "deletion")
    return _extended(replace(index, restores=restores), cut, edits, causes, now, moment=moment)


def with_outside_change(
    index: Index, cut: DocumentState, change: Change, time: float, moment: Moment
) -> Index:
    """Return the history index with a change of the file that was made outside the editor."""
    return _extended(index, cut, [change], {0: "outside"}, time, moment=moment)


def new_segment(index: Index, cut: DocumentState) -> Segment:
    """Return a new history segment that begins with the current snapshot."""
    head, number, time = cut.head, 0, cut.head.saved_at
    if index.segments:
        last = index.segments[-1]
        number, time = last.number + 1 + index.has_gap, max(time, last.states[-1].time)
    base = State(0, "earlier" if number else "initial", time, time)
    return Segment(
        id=head.snapshot.id,
        number=number,
        generation=head.generation,
        states=(base,),
        text_length=len(cut.text),
        base_parts=head.snapshot.parts,
    )


def _extended(
    index: Index,
    cut: DocumentState,
    changes: Sequence[Change],
    causes: dict[int, Cause],
    time: float,
    *,
    moment: Moment,
) -> Index:
    """Return a document's history with changes appended. `causes` marks those that begin a new revision."""
    if index.outdated_etag == cut.head.etag:
        return keep_unknown(index, Index(restores=index.restores))
    segments = list(index.segments)
    segment = segments.pop() if _can_continue(index, cut) else new_segment(index, cut)
    states, last = list(segment.states), segment.states[-1]
    time = max(time, last.time)
    is_over = time >= min(last.time + PAUSE_S, last.began + STATE_S)
    if last.cause != "edit" or last.moment != moment or is_over:
        causes = {0: "edit", **causes}
    starts = sorted({0, *causes})[:_STATES_PER_SAVE]
    for start, stop in zip(starts, [*starts[1:], len(changes)], strict=True):
        is_new = start in causes
        state = State(0, causes[start], time, time, moment=moment) if is_new else states.pop()
        authors = tuple(dict.fromkeys([*state.authors, *(x.author for x in changes[start:stop])]))
        has_more = state.has_more_authors or len(authors) > _LISTED_AUTHORS
        listed = authors[:_LISTED_AUTHORS]
        states.append(
            replace(
                state, end=last.end + stop, time=time, authors=listed, has_more_authors=has_more
            )
        )
    segment = replace(
        segment,
        states=tuple(states),
        update_bytes=segment.update_bytes + sum(len(x.author) + len(x.update) for x in changes),
    )
    tail = *(index.tail if last.end else ()), *((each.author, each.update) for each in changes)
    return keep_unknown(index, Index((*segments, segment), tail, restores=index.restores))


def _can_continue(index: Index, cut: DocumentState) -> bool:
    if index.has_gap or not index.segments:
        return False
    last = index.segments[-1]
    has_room = last.update_bytes < SEGMENT_BYTES and len(last.states) < _SEGMENT_STATES
    return has_room and last.generation == cut.head.generation


async def _large_deletions(
    environment: Environment, changes: Sequence[Change], large: int
) -> list[int]:
    """Return the indexes of the changes that delete much text, at once or by holding a key."""
    found = []
    runs: dict[str, tuple[int, int]] = {}
    async for at, change in paced(environment, enumerate(changes)):
        start, total = runs.pop(change.author, (at, 0))
        length = deleted_length(change.update, large)
        if length:
            runs[change.author] = start, total + length
        if length >= large:
            found.append(at)
        elif total < large <= total + length:
            found.append(start)
    return found


def superfluous_segments(segments: Sequence[Segment]) -> list[Segment]:
    """Return the history segments to drop. The first one and the last two always stay."""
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
