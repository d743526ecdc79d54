"""The files of the benchmark. Their contents cannot be compressed, and are generated when they are needed."""

from __future__ import annotations

import hashlib
import random
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from attrs import frozen

MB: Final = 1_000_000
BLOCK_BYTES: Final = 1024 * 1024
_PHOTO_BYTES: Final = 4 * MB
_MAX_VIDEO_BYTES: Final = 1000 * MB
_SMALL_BYTES: Final = 10_000
_SMALL_FILES_PER_FOLDER: Final = 100
_NOISE: Final = random.Random(1).randbytes(BLOCK_BYTES)


@frozen
class File:
    """A file. Its ending is one that the cloud does not index or preview, since rclone does neither."""

    path: str
    size: int

    def blocks(self) -> Iterator[bytes]:
        for start in range(0, self.size, BLOCK_BYTES):
            mark = hashlib.sha256(f"{self.path} {start}".encode()).digest()
            length = min(BLOCK_BYTES, self.size - start)
            yield (mark + _NOISE[len(mark) : length])[:length]

    def write(self, directory: Path) -> None:
        path = directory / self.path
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("wb") as file:
            file.writelines(self.blocks())


def video(name: str, total_bytes: int) -> File:
    return File(f"videos/{name}.bin", min(total_bytes // 4, _MAX_VIDEO_BYTES))


def large_files(total_bytes: int) -> list[File]:
    """Return videos with a quarter of the bytes, and photos with the rest."""
    count = total_bytes // 4 // video("", total_bytes).size
    files = [video(str(number), total_bytes) for number in range(count)]
    rest = total_bytes - size_of(files)
    for start in range(0, rest, _PHOTO_BYTES):
        files.append(File(f"photos/{len(files)}.bin", min(_PHOTO_BYTES, rest - start)))
    return files


def small_files(count: int) -> list[File]:
    return [
        File(f"documents/{number // _SMALL_FILES_PER_FOLDER}/{number}.bin", _SMALL_BYTES)
        for number in range(count)
    ]


def size_of(files: Sequence[File]) -> int:
    return sum(each.size for each in files)


def folders_of(files: Sequence[File]) -> list[str]:
    """Return the folders that the files need, each before its subfolders."""
    return sorted({str(x) for each in files for x in Path(each.path).parents[:-1]})
