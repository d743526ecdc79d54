"""A Yjs text in memory. Only this module uses pycrdt, whose indexes count bytes of UTF-8."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from penncloud.platform.environment import Environment
from penncloud.platform.sizes import size_text
from penncloud.services.files.documents.differences import Replacement, limited
from penncloud.services.files.documents.updates import (
    SURROGATE_PAIR,
    TEXT_NAME,
    BadUpdate,
    Id,
    KnownIds,
    read_clocks,
)
from penncloud.services.files.home.notes import MAX_NOTE_BYTES


class TooLong(BadUpdate):
    """The text has become too long. It has the change already, and must not be used any more."""

    def __init__(self) -> None:
        super().__init__(f"a document can have up to {size_text(MAX_NOTE_BYTES)}")


class SharedText:
    """A text whose lines end with a line feed. Use it only in the thread that has created it."""

    def __init__(self, environment: Environment, text: str = "") -> None:
        import pycrdt  # Most processes never need it.

        self.client = int.from_bytes(environment.entropy(4))
        self._document: pycrdt.Doc[Any] = pycrdt.Doc(client_id=self.client)
        self._text = self._document.get(TEXT_NAME, type=pycrdt.Text)
        self._ids = KnownIds()
        if text:
            self._text.insert(0, text)
            self._ids.add(self.state())

    @classmethod
    async def of_state(cls, environment: Environment, state: bytes) -> SharedText:
        """Return the text for a result of `state`."""
        text = cls(environment)
        text._document.apply_update(state)
        text._ids.clocks = read_clocks(text._document.get_state())
        if SURROGATE_PAIR.search(str(text)):
            await environment.run_in_thread(text._ids.add, state)
        return text

    def __str__(self) -> str:
        return str(self._text)

    def state(self, known: bytes = b"") -> bytes:
        """Return an update with all that a copy with the state vector `known` lacks."""
        return self._document.get_update(known if self._ids.covers(known) else None)

    def apply(self, update: bytes) -> None:
        """Apply an update that some copy has accepted. Repeating it changes nothing."""
        self._document.apply_update(update)
        self._ids.add(update)

    def accept(self, update: bytes) -> Id | None:
        """Apply the update of an editor. Return its first new id, if any. Raises BadUpdate, TooLong."""
        first, size_bytes = self._ids.check(update), len(self._text)
        self.apply(update)
        self._check_growth(size_bytes)
        return first

    def replace(self, replacements: Sequence[Replacement]) -> bytes:
        """Change the text, and return the update. Raises TooLong."""
        old, size_bytes = str(self), len(self._text)
        updates = [b"\0\0"]  # the empty update
        observer = self._document.observe(lambda event: updates.append(event.update))
        with self._document.transaction():
            at = at_byte = 0
            for start, end, text in limited(old, replacements):
                at_byte += len(old[at:start].encode())
                if end > start:
                    del self._text[at_byte : at_byte + len(old[start:end].encode())]
                if text:
                    self._text.insert(at_byte, text)
                at, at_byte = end, at_byte + len(text.encode())
        self._document.unobserve(observer)
        self._ids.add(updates[-1])
        self._check_growth(size_bytes)
        return updates[-1]

    def _check_growth(self, earlier_bytes: int) -> None:
        # Edits at several servers can together exceed the limit. Then the text can still be shortened.
        if len(self._text) > max(MAX_NOTE_BYTES, earlier_bytes):
            raise TooLong
