"""Copies exported files to an output. It skips those that the journal has, and continues a partial one."""

from __future__ import annotations

import sys
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from typing import Final, Protocol

from penncloud.cli._progress import Progress
from penncloud.cli.exporting.journal import Journal, Record
from penncloud.platform.environment import Environment
from penncloud.platform.scheduling.long_work import Pace
from penncloud.platform.text.sizes import size_text
from penncloud.services.base.declarations import Bookmark, ExportedFile
from penncloud.services.leaving.exports import loss_line, remains

# The progress is saved after this share of the work so far, or this time.
_REPEATED_SHARE: Final = 0.02
_MIN_UNSAVED_BYTES: Final = 256 * 1024
_SAVE_EVERY_S: Final = 10.0


class Output(Protocol):
    """A zip file or directory, which receives one file after the other. The methods raise OSError."""

    def has(self, key: str, record: Record) -> bool:
        """Return whether what an earlier run has written of a file can be used."""
        ...

    def begin(self, key: str, file: ExportedFile, record: Record) -> None:
        """Begin a file or folder, or continue it after `record.written_bytes`."""
        ...

    def write(self, piece: bytes) -> None: ...

    def pause(self, record: Record) -> None:
        """Note in the record how the current file can be continued."""
        ...

    def end(self, key: str, record: Record) -> None:
        """Complete the current file, and note its place in the record."""
        ...

    def sync(self) -> None:
        """Prepare for a commit of the journal."""
        ...


class Writer:
    """Writes files to an output. `total_bytes` is an estimate of their size, for the progress."""

    def __init__(
        self, output: Output, journal: Journal, progress: Progress, environment: Environment
    ) -> None:
        self.total_bytes = 0
        self.done_bytes = 0
        self._output = output
        self._journal = journal
        self._progress = progress
        self._pace = Pace(environment)
        self._now = environment.now
        self._key = ""  # of the file that is being read
        self._unsaved_bytes = 0
        self._saved_at = self._now()
        journal.forget_losses("")

    def add_loss(self, subject: str, text: str) -> None:
        """Record a loss. If a file is being read, it counts as incomplete."""
        self._journal.add_loss(self._key, loss_line(subject, text))

    def print_losses(self) -> int:
        """Print the losses of this run and the earlier ones, and return their number."""
        self._progress.clear()
        count = 0
        for line in self._journal.losses():
            print(line, file=sys.stderr)
            count += 1
        return count

    async def add(self, file: ExportedFile) -> None:
        """Write a file or folder, as far as that is still needed. Raises the errors of its content."""
        key = self._journal.key_for(file.path)
        record = self._journal.get(key)
        is_same = record is not None and (record.size, record.modified) == (
            file.size,
            file.modified,
        )
        if record is None or not is_same or not self._output.has(key, record):
            record = Record(file.size, file.modified, place=record.place if record else b"")
            self._journal.forget_losses(key)
        self.done_bytes += record.written_bytes
        if not record.is_done:
            self._key = key
            try:
                await self._write(key, file, record, lambda text: self.add_loss(file.path, text))
            finally:
                self._key = ""
            self._journal.put(key, record)
            self._save_if_due()
        await self._pace.step()

    async def _write(
        self, key: str, file: ExportedFile, record: Record, on_loss: Callable[[str], None]
    ) -> None:
        output = self._output
        content = file.read_from(record.bookmark) if file.read_from else file.content
        has_begun = content is None or record.written_bytes > 0
        if has_begun:
            output.begin(key, file, record)
        if content is not None:
            pieces: AsyncGenerator[bytes | Bookmark]
            pieces = remains(content, file.size, on_loss, record.written_bytes)
            async with aclosing(pieces):
                async for piece in pieces:
                    if not has_begun:
                        output.begin(key, file, record)
                        has_begun = True
                    await self._add_piece(key, record, piece)
        if has_begun:
            record.is_done = True
            output.end(key, record)

    async def _add_piece(self, key: str, record: Record, piece: bytes | Bookmark) -> None:
        if isinstance(piece, Bookmark):
            record.bookmark = piece.position
            if self._is_save_due():
                self._output.pause(record)
                self._journal.put(key, record)
                self.save()
            return
        self._output.write(piece)
        record.written_bytes += len(piece)
        self.done_bytes += len(piece)
        self._unsaved_bytes += len(piece)
        part = self.done_bytes / max(1, self.total_bytes, self.done_bytes)
        self._progress.show(f"Writing: {size_text(self.done_bytes)}", min(part, 0.99))
        await self._pace.step()

    def _is_save_due(self) -> bool:
        limit = max(_MIN_UNSAVED_BYTES, self.done_bytes * _REPEATED_SHARE)
        return self._unsaved_bytes >= limit or self._now() >= self._saved_at + _SAVE_EVERY_S

    def _save_if_due(self) -> None:
        if self._is_save_due():
            self.save()

    def save(self) -> None:
        self._output.sync()
        self._journal.commit()
        self._unsaved_bytes, self._saved_at = 0, self._now()
