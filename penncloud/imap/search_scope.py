"""Narrows a search down to the messages that can match, so that the others are not read.

A scope may contain messages that do not match: the keys are evaluated for each message in it.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Collection, Sequence
from itertools import chain
from typing import Final

from attrs import define, field, frozen

from penncloud.imap.selected import SelectedFolder
from penncloud.imap.syntax import Ranges
from penncloud.services.mail.mailbox_cells import SEEN
from penncloud.services.mail.search.field_lookups import find_in_field
from penncloud.services.mail.search.index import MailIndex

# Looking up a text in the index takes about as long as reading the entries of this many messages.
_LOOKUP_COST: Final = 500


@frozen
class InRanges:
    uids: Ranges


@frozen
class WithFlag:
    flag: str  # in lower case
    is_set: bool


@frozen
class ChangedAfter:
    modseq: int


@frozen
class Received:
    """Messages received between the Unix times `start_s` and `stop_s`."""

    start_s: float
    stop_s: float


@frozen
class InField:
    """A header field contains a folded text."""

    text: str


@frozen
class InAll:
    scopes: Sequence[Scope]


@frozen
class InAny:
    scopes: Sequence[Scope]


Scope = InRanges | WithFlag | ChangedAfter | Received | InField | InAll | InAny
EVERYTHING: Final = InAll(())

_CHEAPEST_FIRST: Final = (InRanges, WithFlag, ChangedAfter, InAll, InAny, InField, Received)


@define
class Narrowing:
    """Finds the messages in the scope of one search.

    However many keys the search has, this does not take much longer than reading the whole folder.
    """

    _index: MailIndex
    _selected: SelectedFolder
    # In messages.
    _spent: int = field(default=0, init=False)
    _by_flag: dict[WithFlag, list[Sequence[int]]] | None = field(default=None, init=False)

    async def find(self, scope: Scope) -> set[int] | None:
        """Return the UIDs in a scope, or None if all have to be read. The client may not know some."""
        return await self._uids(scope, len(self._selected.uids) // 2)

    async def _uids(self, scope: Scope, at_most: int) -> set[int] | None:
        if self._spent > len(self._selected.uids):
            return None
        match scope:
            case InAll(scopes):
                return await self._in_all(scopes, at_most)
            case InAny(scopes):
                return await self._in_any(scopes, at_most)
        parts = await self._look_up(scope, at_most)
        if parts is None or (count := sum(map(len, parts))) > at_most:
            return None
        self._spent += count
        return set(chain(*parts))

    async def _in_all(self, scopes: Sequence[Scope], at_most: int) -> set[int] | None:
        found: set[int] | None = None
        for scope in sorted(scopes, key=lambda each: _CHEAPEST_FIRST.index(type(each))):
            if (uids := await self._uids(scope, at_most)) is not None:
                found = uids if found is None else found & uids
                if self._selected.are_few(found):
                    break
                at_most = min(at_most, len(found))
        return found

    async def _in_any(self, scopes: Sequence[Scope], at_most: int) -> set[int] | None:
        found: set[int] = set()
        for scope in scopes:
            if (uids := await self._uids(scope, at_most)) is None:
                return None
            found |= uids
        return found

    async def _look_up(self, scope: Scope, at_most: int) -> Sequence[Collection[int]] | None:
        """Return the UIDs in a simple scope, in parts."""
        mailbox, folder_id = self._selected.mailbox, self._selected.id
        found: Collection[int] | None = None
        match scope:
            case InRanges(ranges):
                return self._in_ranges(ranges, at_most)
            case WithFlag(flag, is_set) if is_set != (flag == SEEN.lower()):
                return (await self._flags()).get(scope, [])
            case ChangedAfter(modseq):
                self._spent += at_most
                found = await mailbox.changed_since(folder_id, modseq, at_most)
            case Received(start_s, stop_s):
                self._spent += at_most
                found = await mailbox.received(folder_id, start_s, stop_s, at_most)
            case InField(text):
                self._spent += _LOOKUP_COST
                if hits := await find_in_field(self._index, mailbox, folder_id, text):
                    unknown = self._in_ranges(hits.not_indexed, at_most)
                    return None if unknown is None else [hits.uids, *unknown]
        return None if found is None else [found]

    def _in_ranges(self, ranges: Ranges, at_most: int) -> list[Sequence[int]] | None:
        self._spent += len(ranges)
        uids = self._selected.uids
        slices = [(bisect_left(uids, low), bisect_right(uids, high)) for low, high in ranges]
        if sum(stop - start for start, stop in slices) > at_most:
            return None
        return [uids[start:stop] for start, stop in slices]

    async def _flags(self) -> dict[WithFlag, list[Sequence[int]]]:
        """Return the UIDs for each spelling of a flag."""
        if self._by_flag is None:
            listing = await self._selected.listing()
            self._by_flag = defaultdict(list, {WithFlag(SEEN.lower(), False): [listing.unread]})
            for flag, uids in listing.by_flag.items():
                self._by_flag[WithFlag(flag.lower(), True)].append(uids)
        return self._by_flag
