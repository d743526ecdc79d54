"""The files of a backup: frames with checksums, and durable writes.

A frame consists of the length and the CRC-32C of its payload (4 bytes each, big-endian) and the payload,
which is zstd-compressed msgpack.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO, Final, TypeVar

import google_crc32c
import msgspec
import zstandard

from penncloud.platform.errors import PennCloudError

_MAX_FRAME_BYTES: Final = 64 * 1024 * 1024
_FRAME_HEADER_BYTES: Final = 8

_T = TypeVar("_T")


class BackupDamaged(PennCloudError):
    """A file of the backup is missing or damaged. The message names it."""


def encode_frame(content: object) -> bytes:
    payload = zstandard.compress(msgspec.msgpack.encode(content), level=3)
    return len(payload).to_bytes(4, "big") + checksum(payload) + payload


def read_frames(path: Path, kind: type[_T], *, skip: int = 0) -> Iterator[_T]:
    """Yield the contents of the frames of a file, except for the first `skip`. Raises BackupDamaged."""
    decoder = msgspec.msgpack.Decoder(kind)
    try:
        with path.open("rb") as file:
            while header := file.read(_FRAME_HEADER_BYTES):
                size = int.from_bytes(header[:4], "big")
                payload = file.read(size) if size <= _MAX_FRAME_BYTES else b""
                if len(header) < _FRAME_HEADER_BYTES or len(payload) != size:
                    raise BackupDamaged(f"{path}: incomplete frame")
                if checksum(payload) != header[4:]:
                    raise BackupDamaged(f"{path}: wrong checksum")
                if skip:
                    skip -= 1
                else:
                    yield decoder.decode(zstandard.decompress(payload, _MAX_FRAME_BYTES))
    except OSError as error:
        raise BackupDamaged(f"{path}: {error.strerror}") from error
    except (zstandard.ZstdError, msgspec.MsgspecError) as error:
        raise BackupDamaged(f"{path}: {error}") from error


def checksum(data: bytes) -> bytes:
    crc: int = google_crc32c.value(data)
    return crc.to_bytes(4, "big")


def sync_and_close(file: BinaryIO) -> None:
    with file:
        file.flush()
        os.fsync(file.fileno())


def sync_directory(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def write_atomically(path: Path, content: bytes) -> None:
    temporary = path.with_name(path.name + ".new")
    with temporary.open("wb") as file:
        file.write(content)
        sync_and_close(file)
    temporary.replace(path)
    sync_directory(path.parent)
