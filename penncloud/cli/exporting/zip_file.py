"""Exports an owner to a zip file, which grows in a hidden directory until it is complete.

A later run appends what is missing. If a file has changed since it was written, it is appended again, and the
zip's directory names only the new copy. It does not name a file that has been moved or deleted since.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import BinaryIO, Final

import msgspec

from penncloud.cli._command import actor, format_time
from penncloud.cli._progress import Progress
from penncloud.cli.exporting.journal import Journal, Record, make_private_directory
from penncloud.cli.exporting.writer import Writer
from penncloud.platform.disks.plain_files import sync_directory
from penncloud.services.base.declarations import ExportedFile, small_file
from penncloud.services.cloud import Cloud
from penncloud.services.formats.zip_format import Encoded, Member, MemberEncoder, end_of_directory
from penncloud.services.identity.accounts import NoSuchAccount, find_identity
from penncloud.services.leaving.exports import MISSING

# After a longer interruption, too much may have changed, so the export starts again.
_MAX_PAUSE_S: Final = 24 * 3600.0
_UNFINISHED: Final = ".penncloud-export-"


async def export_zip(cloud: Cloud, owner: str, path: Path, progress: Progress) -> tuple[Path, int]:
    """Write a private file, which gets its name when it is complete and durable.

    Return its path and the number of losses. Raises OSError, sqlite3.Error, NoSuchAccount, Unavailable.
    """
    path = path.resolve()
    if path.exists() and not path.is_file():
        raise OSError("it is not a regular file; give the name of the zip file")
    unfinished = path.with_name(_UNFINISHED + path.name[:50])
    losses = 0
    try:
        async with cloud.exports.audited(owner, actor(), lambda: losses > 0):
            make_private_directory(unfinished)
            with closing(Journal(unfinished / "journal")) as journal:
                losses = await _write(cloud, owner, unfinished / "part", journal, progress)
                if losses and path.exists():
                    # An earlier export may have the last copy of what is lost.
                    path = path.with_suffix(".incomplete.zip")
                (unfinished / "part").replace(path)
    except NoSuchAccount:
        shutil.rmtree(unfinished, ignore_errors=True)
        raise
    shutil.rmtree(unfinished)
    sync_directory(path.parent)
    return path, losses


async def _write(cloud: Cloud, owner: str, part: Path, journal: Journal, progress: Progress) -> int:
    now = cloud.environment.now
    source = repr(await find_identity(cloud.table, owner))
    part.touch(0o600)
    is_recent = 0 <= now() - float(journal.note("saved") or 0) < _MAX_PAUSE_S
    is_whole = part.stat().st_size >= int(journal.note("end") or 0)
    if journal.note("source") == source and is_recent and is_whole:
        progress.print(f"Continuing the export that began at {journal.note('began')}")
    else:
        journal.clear()
        journal.set_note("source", source)
        journal.set_note("began", format_time(now()))
        journal.commit()
    with part.open("r+b") as file:
        output = _ZipOutput(file, journal, now)
        writer = Writer(output, journal, progress, cloud.environment)
        writer.total_bytes = sum([await each.usage(owner) for each in cloud.features])
        async for exported in cloud.exports.files(owner):
            await writer.add(exported)
        journal.forget_unseen()
        losses = writer.print_losses()
        if losses:
            lines = "".join(f"{line}\n" for line in journal.losses())
            await writer.add(small_file(MISSING, lines.encode()))
        output.finish()
    return losses


class _ZipOutput:
    """Implements `Output`. The place of a file is its directory entry, or `Encoded` while it is partial."""

    def __init__(self, file: BinaryIO, journal: Journal, now: Callable[[], float]) -> None:
        self._file = file
        self._journal = journal
        self._now = now
        self._encoder: MemberEncoder | None = None
        file.seek(int(journal.note("end") or 0))
        file.truncate()

    def has(self, key: str, record: Record) -> bool:
        return record.is_done or key == self._journal.note("partial")

    def begin(self, key: str, file: ExportedFile, record: Record) -> None:
        modified = self._now() if file.modified is None else file.modified
        member = Member(file.path, file.content, modified, file.size)  # type: ignore[arg-type]
        if record.written_bytes:
            encoded = msgspec.msgpack.decode(record.place, type=Encoded)
            self._encoder = MemberEncoder(member, encoded)
            return
        self._drop_partial()
        self._encoder = MemberEncoder(member, Encoded(self._file.tell()))
        self._journal.set_note("partial", key)
        self._journal.set_note("partial offset", str(self._file.tell()))
        self._file.write(self._encoder.header())

    def _drop_partial(self) -> None:
        """Cut off the file at which an earlier run has stopped, because another one comes first."""
        if self._journal.note("partial"):
            self._file.seek(int(self._journal.note("partial offset")))
            self._journal.set_note("partial", "")
            self.sync()
            self._journal.commit()
            self._file.truncate()

    def write(self, piece: bytes) -> None:
        assert self._encoder is not None
        self._file.writelines(self._encoder.blocks(piece))

    def pause(self, record: Record) -> None:
        assert self._encoder is not None
        record.place = msgspec.msgpack.encode(self._encoder.encoded)

    def end(self, key: str, record: Record) -> None:
        assert self._encoder is not None
        self._file.write(self._encoder.end())
        record.place = self._encoder.directory_entry()
        self._journal.set_note("partial", "")

    def sync(self) -> None:
        self._file.flush()
        os.fdatasync(self._file.fileno())
        self._journal.set_note("end", str(self._file.tell()))
        self._journal.set_note("saved", str(self._now()))

    def finish(self) -> None:
        self._drop_partial()
        offset, count = self._file.tell(), 0
        for _, record in self._journal.records():
            if record.is_done:
                self._file.write(record.place)
                count += 1
        self._file.write(end_of_directory(count, self._file.tell() - offset, offset))
        self._file.flush()
        os.fsync(self._file.fileno())
