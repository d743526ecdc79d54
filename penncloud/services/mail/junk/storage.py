"""Stores what the spam filter has learned: a row for each mailbox, and the list of advisers.

An *adviser* is a mailbox whose well-trained model votes for mailboxes with too few examples.
"""

from __future__ import annotations

import hashlib
import sys
from array import array
from collections.abc import AsyncIterator, Sequence
from typing import Final

import zstandard
from attrs import frozen

from penncloud.platform.scheduling.long_work import chunks
from penncloud.platform.stored import Stored
from penncloud.services.base.records import BYTES, AccountKey, Layout, RowKind, json_of, msgpack_of
from penncloud.services.formats.addresses import comparable
from penncloud.services.mail.junk.model import Example, Model, Slots
from penncloud.store.table import Table

LEARNED: Final = RowKind(
    "mail-junk/{owner}",
    "What the spam filter has learned from a mailbox. Words and addresses are hashed.",
)
ADVISERS: Final = RowKind(
    "mail-junk-advisers",
    "The users whose spam filters also judge the mail of those who have taught theirs little.",
)
MAX_ADVISERS: Final = 5
MAX_CORRESPONDENTS: Final = 2000

_ADDRESS_BYTES: Final = 8


class Lesson(Stored, frozen=True, array_like=True):
    """A stored training example. The oldest by `time`, in Unix seconds, are forgotten first.

    `stated` is when the owner marked it as junk or not junk, or 0. `changed_sender`: the example has added
    its sender to the known senders or, if it is junk, removed the sender.
    """

    is_junk: bool
    time: float
    stated: float
    groups: list[bytes]
    changed_sender: bool = False

    @staticmethod
    def of(
        slots: Slots, time: float, stated: float, *, is_junk: bool, changed_sender: bool
    ) -> Lesson:
        groups = [_little_endian(each[:]).tobytes() for each in slots]
        return Lesson(is_junk, time, stated, groups, changed_sender)

    @property
    def example(self) -> Example:
        return Example(self.is_junk, [_little_endian(array("I", each)) for each in self.groups])


class Progress(Stored):
    """A mailbox's training state. `new` and `aged` are the last UIDs that were read, by folder."""

    new: dict[str, int] = {}
    aged: dict[str, int] = {}
    aged_at: float = 0.0  # when `aged` last caught up
    oldest_good: float = 0.0  # older good mail would be forgotten at once
    junk: int = 0  # examples at the last training
    good: int = 0
    untrained: int = 0  # changes of the examples since then, at most
    is_urgent: bool = False  # the owner expects them to have an effect


class Adviser(Stored, frozen=True):
    """A mailbox whose well-trained spam model votes on mail for mailboxes with too few examples.

    `experience` is the smaller of its junk and good counts.
    """

    owner: AccountKey
    version: str
    experience: int


class _StoredModel(Stored, frozen=True):
    junk: int
    good: int
    unit: float
    weights: bytes  # compressed
    odds: bytes  # compressed


_EXAMPLES: Final = LEARNED.columns(
    "example/DIGEST", msgpack_of(Lesson), "the tokens of a message, and whether it is junk"
)
MODEL: Final = LEARNED.column(
    "model", msgpack_of(_StoredModel), "the weights that follow from the examples"
)
_MODEL_AS_STORED: Final = Layout().column("model", BYTES, "the same cell, for its hash")
_CORRESPONDENTS: Final = LEARNED.column(
    "correspondents", BYTES, "8 bytes for each address that the owner knows, the latest first"
)
_PROGRESS: Final = LEARNED.column(
    "progress", json_of(Progress), "how far the folders have been read"
)
_ADVISERS: Final = ADVISERS.column("advisers", json_of(list[Adviser]), "the most experienced first")


@frozen
class Knowledge:
    """What the spam filter knows about a mailbox: its trained model, and digests of known correspondents."""

    model: Model | None = None
    correspondents: bytes = b""

    @property
    def size_bytes(self) -> int:
        model = self.model
        return len(self.correspondents) + (len(model.weights) + len(model.odds) if model else 0)

    def has_written_to(self, address: str) -> bool:
        return bool(address) and address_digest(address) in self.correspondents


def address_digest(address: str) -> bytes:
    text = comparable(address).lower().encode("utf-8", "replace")
    return hashlib.sha256(text).digest()[:_ADDRESS_BYTES]


class SpamFilterStore:
    """Reads and writes one owner's spam filter row: the model, its examples and the known senders."""

    def __init__(self, table: Table, owner: str) -> None:
        self._row = LEARNED.open(table, owner)

    async def knowledge(self, deadline_s: float | None = None) -> Knowledge:
        row = self._row.with_deadline(deadline_s)
        found, written = await row.read_many((MODEL, _CORRESPONDENTS))
        model = None
        if stored := found.value:
            weights, odds = (
                array("b", zstandard.decompress(x)) for x in (stored.weights, stored.odds)
            )
            model = Model(stored.junk, stored.good, stored.unit, weights, odds)
        return Knowledge(model, written.value_or(b""))

    async def version(self) -> str:
        """Return a hash of the model and the known senders, or "" if neither is stored."""
        found = await self._row.get_many([_MODEL_AS_STORED, _CORRESPONDENTS])
        values = [each for each in found if each is not None]
        return hashlib.sha256(b"".join(values)).hexdigest()[:16] if values else ""

    async def set_model(self, model: Model) -> None:
        weights, odds = (
            zstandard.compress(array("b", x).tobytes()) for x in (model.weights, model.odds)
        )
        stored = _StoredModel(model.junk, model.good, model.unit, weights, odds)
        await self._row.put(MODEL, stored)

    async def change_correspondents(self, added: Sequence[bytes], removed: Sequence[bytes]) -> bool:
        """Add and remove known senders, given as address digests. The last one of `added` is the latest.

        Return whether an address has become known or unknown.
        """
        old = await self._row.get(_CORRESPONDENTS, b"")
        known = [old[at : at + _ADDRESS_BYTES] for at in range(0, len(old), _ADDRESS_BYTES)]
        kept = [each for each in dict.fromkeys((*reversed(added), *known)) if each not in removed]
        if (new := b"".join(kept[:MAX_CORRESPONDENTS])) != old:
            await self._row.put(_CORRESPONDENTS, new)
        return len(kept) != len(known)

    async def progress(self) -> Progress | None:
        return await self._row.get(_PROGRESS)

    async def set_progress(self, progress: Progress) -> None:
        await self._row.put(_PROGRESS, progress)

    async def lesson(self, digest: str) -> Lesson | None:
        return await self._row.get(_EXAMPLES[digest])

    async def set_lesson(self, digest: str, lesson: Lesson | None, progress: Progress) -> None:
        """Store or delete an example together with the progress, which tells that the model is outdated."""
        example = _EXAMPLES[digest].put(lesson) if lesson else _EXAMPLES[digest].delete()
        await self._row.mutate([example, _PROGRESS.put(progress)])

    async def lessons(self) -> AsyncIterator[tuple[str, Lesson]]:
        """Yield all examples in the order of their digests."""
        async for each in self._row.scan(_EXAMPLES):
            yield each.key, each.value

    async def delete_lessons(self, digests: Sequence[str]) -> None:
        for some in chunks(digests, 200):
            await self._row.mutate([_EXAMPLES[each].delete() for each in some])

    async def delete(self) -> None:
        await self._row.delete_all()


async def read_advisers(table: Table, deadline_s: float | None = None) -> list[Adviser]:
    return await ADVISERS.open(table).with_deadline(deadline_s).get(_ADVISERS, [])


async def change_adviser(table: Table, owner: str, candidate: Adviser | None) -> None:
    """Update an owner's entry in the list of the best-trained spam models, which vote for other mailboxes.

    The old entry is removed, and the `candidate` is added if it is among the most experienced.
    """

    def change(old: list[Adviser] | None) -> list[Adviser] | None:
        new = [x for x in old or () if x.owner != owner] + ([candidate] if candidate else [])
        new = sorted(new, key=lambda each: (-each.experience, each.owner))[:MAX_ADVISERS]
        return old if new == (old or []) else new

    await ADVISERS.open(table).update(_ADVISERS, change)


def _little_endian(numbers: array[int]) -> array[int]:
    if sys.byteorder == "big":
        numbers.byteswap()
    return numbers
