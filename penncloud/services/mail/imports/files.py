"""An import source for the mail in a file, an archive or a directory."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path

from attrs import evolve

from penncloud.services.formats.archives import Directory, Trees
from penncloud.services.formats.sources import Skipped, SourceError, Unreadable
from penncloud.services.mail.imports import readpst
from penncloud.services.mail.imports.emlx import DetachedParts, read_emlx
from penncloud.services.mail.imports.exported_settings import SettingsFile
from penncloud.services.mail.imports.folder_names import name_within, target_name, typed_name
from penncloud.services.mail.imports.layout import FolderPath, Layout, MailFile
from penncloud.services.mail.imports.mbox import read_mbox, sample_labels
from penncloud.services.mail.imports.message_files import arrival_order, read_message
from penncloud.services.mail.imports.source import (
    SourceFolder,
    SourceMessage,
    failed_message,
    text_pieces,
)


class MailFiles:
    """Import source for all mail at a path. `folder` replaces the inbox, and contains the other folders."""

    id = ""

    def __init__(self, path: Path, folder: str | None = None) -> None:
        self.settings: list[SettingsFile] = []
        self._path = path
        self._has_parent = folder is not None
        self._parent = typed_name(folder or "INBOX")
        self._trees = Trees()
        self._files: dict[str, list[MailFile]] = {}

    def folders(self) -> Sequence[SourceFolder | Skipped]:
        self._trees.skipped.clear()
        layout = Layout(self._trees)
        try:
            root = self._trees.open(self._path)
            name = self._path.resolve().name
            layout.add_root(root, name, self._attachments(), keep_name=not self._has_parent)
            self._mention_subfolders()
        except OSError as error:
            raise SourceError(f"{self._path}: {error.strerror}") from error
        is_own = not self._has_parent and len(layout.settings) == 1
        self.settings = [SettingsFile(each, is_own) for each in layout.settings]
        found = []
        for path, files in layout.folders().items():
            found.append(SourceFolder("/".join(path), self._target(path)))
            self._files[found[-1].name] = sorted(files, key=lambda each: arrival_order(each.file))
        # Last, so that they are still on the screen at the end.
        return [*found, *layout.notes(), *self._trees.skipped]

    def _target(self, path: FolderPath) -> str:
        return name_within(self._parent, target_name(path or ["INBOX"]))

    def _attachments(self) -> Directory | None:
        """Find Apple Mail's `Attachments` directory if the import path is, or is in, its `Messages`."""
        path = self._path.resolve()
        messages = path if path.is_dir() else path.parent
        if messages.name != "Messages" or not messages.with_name("Attachments").is_dir():
            return None
        found = self._trees.open(messages.with_name("Attachments"))
        return found if isinstance(found, Directory) else None

    def _mention_subfolders(self) -> None:
        """Warn if the path has subfolders next to it, where Thunderbird and Apple Mail keep them."""
        path = self._path
        is_export = path.suffix == ".mbox" and path.is_dir()
        beside = path.with_suffix("") if is_export else Path(f"{path}.sbd")
        if beside.is_dir():
            problem = "to import these subfolders too, name the directory that contains them"
            self._trees.skipped.append(Skipped(str(beside), problem, is_failure=False))

    def messages(
        self, folder: SourceFolder, max_bytes: int, checkpoint: bytes
    ) -> Iterator[SourceMessage]:
        files = self._files[folder.name]
        progress = _Progress(sum(each.file.size for each in files))
        for each in files:
            file, end = each.file, progress.done + each.file.size
            try:
                for read in self._read(each, progress, max_bytes):
                    message = evolve(read, root=self._parent) if each.is_converted else read
                    if each.is_of_readpst:
                        yield from readpst.complete(message, each.attachments, max_bytes)
                    else:
                        yield message
            except Unreadable as error:
                yield failed_message(file.position, progress.part(end), str(error))
            except OSError as error:
                raise SourceError(f"cannot write a temporary file: {error.strerror}") from error
            progress.done = end

    def _read(self, mail: MailFile, progress: _Progress, max_bytes: int) -> Iterator[SourceMessage]:
        file = mail.file
        end = progress.part(progress.done + file.size)
        if mail.format == "mbox":
            sample = sample_labels(text_pieces(file.read()), max_bytes)
            pieces = text_pieces(progress.count(file.read()))
            yield from read_mbox(
                pieces, file.position, progress.part, max_bytes, self._parent, sample=sample
            )
        elif mail.format == "emlx":
            yield from read_emlx(file, end, max_bytes, mail.detached or DetachedParts({}, None))
        else:
            yield read_message(file, end, max_bytes, mail.keywords)

    def close(self) -> None:
        """Close archives and delete temporary files."""
        self._trees.close()


class _Progress:
    """Counts the bytes of a folder's files that have been read."""

    def __init__(self, total: int) -> None:
        self.done = 0
        self._total = total

    def count(self, pieces: Iterator[bytes]) -> Iterator[bytes]:
        for piece in pieces:
            self.done += len(piece)
            yield piece

    def part(self, done: int = 0) -> float:
        return min(max(done, self.done) / self._total, 1.0) if self._total else 1.0
