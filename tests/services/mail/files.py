"""Builds the files of other mail programs, and imports them."""

from __future__ import annotations

import io
import tarfile
import zipfile
from collections.abc import Mapping
from contextlib import closing
from pathlib import Path

from penncloud.services.mail.imports.files import MailFiles
from penncloud.services.mail.mailbox.import_marks import IMPORTED, ImportedCopy
from tests.services.mail.import_case import ImportTestCase, mbox_of

SEPARATOR = b"From ben@other.test Thu Dec 24 09:00:00 2020\n"


def letter(subject: object, text: bytes = b"Hello\n", fields: bytes = b"") -> bytes:
    return b"%bFrom: ben@other.test\nSubject: %b\n\n%b" % (fields, str(subject).encode(), text)


def mbox(*subjects: object) -> bytes:
    return mbox_of(*map(letter, subjects))


def crlf(text: bytes) -> bytes:
    return text.replace(b"\n", b"\r\n")


def zip_of(files: Mapping[str, bytes]) -> bytes:
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w") as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return data.getvalue()


def tar_of(files: Mapping[str, bytes | str]) -> bytes:
    """A string is the target of a hard link."""
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w") as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            if isinstance(content, str):
                member.type, member.linkname = tarfile.LNKTYPE, content
                archive.addfile(member)
            else:
                member.size = len(content)
                archive.addfile(member, io.BytesIO(content))
    return data.getvalue()


def write_tree(root: Path, files: Mapping[str, bytes]) -> Path:
    """A name that ends with a slash is a directory."""
    for name, content in files.items():
        path = root / name
        (path if name.endswith("/") else path.parent).mkdir(parents=True, exist_ok=True)
        if not name.endswith("/"):
            path.write_bytes(content)
    return root


class FilesTestCase(ImportTestCase):
    async def import_path(self, path: Path, folder: str | None = None) -> tuple[int, int, int]:
        with closing(MailFiles(path, folder)) as files:
            return await self.run_import(files)

    async def import_tree(
        self, files: Mapping[str, bytes], start: str = "", folder: str | None = None
    ) -> tuple[int, int, int]:
        self.root = write_tree(Path(self.mktemp()), files)
        return await self.import_path(self.root / start, folder)

    async def import_file(
        self, content: bytes, name: str = "export", folder: str | None = None
    ) -> tuple[int, int, int]:
        return await self.import_tree({name: content}, name, folder)

    async def empty_marks(self) -> None:
        """Make the marks of imports those of the releases up to 0.6, which name no body."""
        for token in await self.box.row.keys(IMPORTED):
            await self.box.row.write([IMPORTED[token].put(ImportedCopy())])

    async def overview(self) -> dict[str, list[str]]:
        """Return the subjects in each folder that has messages."""
        folders = [each.folder.name for each in await self.box.folders() if each.messages]
        return {name: await self.subjects(name) for name in folders}

    def short_problems(self) -> list[str]:
        return [each.removeprefix(f"{self.root}/") for each in self.problems]
