"""The totals of a form's answers, with its places and its waiting list. Nothing here does I/O.

An answer has all places that it asks for, or none. No waiting answer fits into the free places, so a new
answer that fits takes nothing from those who wait.

*Places* are a capacity: how many answers a form or an option accepts. A *tally* is a named counter of
answers, see `Design.tallies`.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.services.forms.questions import Design

MAX_WAITING: Final = 1000
_MAX_WAITING_BYTES: Final = 256 * 1024


class NoPlace(PennCloudError):
    """The form or a chosen option has reached its capacity, or the form cannot store the answer."""


class Totals(Stored, omit_defaults=True):
    """The answer counts, waiting list and pending messages of a form.

    Each change of a form's row replaces this cell, on the condition that it is unchanged.

    counts: of the answers that do not wait, by the names of `Design.tallies`.
    waiting: the tallies of the others by their ids, the earliest first.
    untold: the answers whose authors get a message, each with the `changes` at its cause and whether it has
        moved up from the waiting list.
    unannounced: the `changes` at the latest new answer, until the owner is told of it.
    decided: the number of answers that are approved or rejected.
    has_edits: an answer has been edited. It stays false in an anonymous form.
    """

    counts: dict[str, int] = {}
    waiting: dict[str, tuple[str, ...]] = {}
    untold: dict[str, tuple[int, bool]] = {}
    size_bytes: int = 0
    changes: int = 0
    unannounced: int = 0
    decided: int = 0
    has_edits: bool = False

    @property
    def answers(self) -> int:
        return self.count() + len(self.waiting)

    @property
    def used_tallies(self) -> set[str]:
        return set(self.counts).union(*self.waiting.values())

    def count(self, *names: str) -> int:
        """Return the number of answers: all, those to a question, or those to a question with a value."""
        return self.counts.get("/".join(names), 0)

    def position(self, answer_id: str) -> int:
        """Return an answer's position on the waiting list, from 1; or 0."""
        return list(self.waiting).index(answer_id) + 1 if answer_id in self.waiting else 0

    def put(self, design: Design, answer_id: str, old: Sequence[str], new: tuple[str, ...]) -> None:
        """Update the counts for a new or changed answer, or put it on the waiting list if it does not fit.

        It is counted under its `new` tallies instead of the `old`. Raises NoPlace.
        """
        limits = design.limits
        added = limits.keys() & set(new).difference(old)
        is_waiting = answer_id in self.waiting
        holds_places = not is_waiting and bool(limits.keys() & set(old))
        full = self._full(limits, new if is_waiting else added)
        if not full:
            self._forget(answer_id, old)
            self._add(new, 1)
        elif is_waiting and not added:
            # It asks for no further place, so it keeps its position.
            self._wait(answer_id, new)
        elif design.has_waiting_list and not holds_places:
            self._forget(answer_id, old)
            self._wait(answer_id, new)
        else:
            # Nobody loses a place by asking for another one.
            raise _refusal(design, full[0])
        self.promote(design)

    def remove(self, design: Design, answer_id: str, old: Sequence[str]) -> None:
        self._forget(answer_id, old)
        self.untold.pop(answer_id, None)
        self.promote(design)

    def promote(self, design: Design) -> None:
        """Admit answers from the waiting list, in their order, while the form has free capacity."""
        limits = design.limits
        # An option that is no longer offered has no places to give.
        limits |= {
            f"{x.id}/{y.id}": 0
            for x in design.asked
            for y in x.options
            if y.is_removed and y.places is not None
        }
        for answer_id, tallies in list(self.waiting.items()):
            if not self._full(limits, tallies):
                self._add(self.waiting.pop(answer_id), 1)
                self.tell_author(answer_id, has_moved_up=True)

    def tell_author(self, answer_id: str, *, has_moved_up: bool) -> None:
        """Record that the form's job has to send a message to an answer's author."""
        self.untold[answer_id] = self.changes, has_moved_up

    def _wait(self, answer_id: str, tallies: tuple[str, ...]) -> None:
        self.waiting[answer_id] = tallies
        if (
            len(self.waiting) > MAX_WAITING
            or len(msgspec.json.encode(self.waiting)) > _MAX_WAITING_BYTES
        ):
            raise NoPlace(tr("The waiting list is full."))

    def _forget(self, answer_id: str, tallies: Sequence[str]) -> None:
        if self.waiting.pop(answer_id, None) is None:
            self._add(tallies, -1)

    def _full(self, limits: dict[str, int], tallies: Iterable[str]) -> list[str]:
        return sorted(x for x in tallies if x in limits and self.count(x) >= limits[x])

    def _add(self, tallies: Iterable[str], amount: int) -> None:
        counts = self.counts | {each: self.count(each) + amount for each in tallies}
        # Sorted, because the order of insertion would tell what the first person has chosen.
        self.counts = {name: count for name, count in sorted(counts.items()) if count}


def _refusal(design: Design, tally: str) -> NoPlace:
    labels = {f"{x.id}/{y.id}": y.label for x in design.questions for y in x.options}
    if tally in labels:
        return NoPlace(tr("All spots for “{option}” are taken.", option=labels[tally]))
    return NoPlace(tr("All spots are taken."))
