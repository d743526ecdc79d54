"""Reads the content of a file, for downloads and previews."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from typing import Final, Protocol

from attrs import frozen

from penncloud.platform.environment import Environment
from penncloud.platform.text.decoding import detect_charset
from penncloud.services.base.blobs import Blobs
from penncloud.services.files.tree.entries import Entry

_SAMPLE_BYTES: Final = 64 * 1024


class Reader(Protocol):
    """Anything that can read file contents: a `Contents`, or a tree of files."""

    def read(
        self, entry: Entry, offset: int = 0, length: int | None = None
    ) -> AsyncGenerator[bytes]: ...

    async def charset(self, text: Entry) -> str: ...


@frozen
class Contents:
    _blobs: Blobs
    _environment: Environment

    def read(
        self, entry: Entry, offset: int = 0, length: int | None = None
    ) -> AsyncGenerator[bytes]:
        """Yield the content of a file, see `Blobs.read`."""
        return self._blobs.read(entry.blob, offset, length)

    async def charset(self, text: Entry) -> str:
        """Guess the charset of a text file, as it is named in the `Content-Type` header."""
        length = min(text.size, _SAMPLE_BYTES)
        head = b"".join([piece async for piece in self.read(text, 0, length)])
        return await self._environment.run_in_thread(
            detect_charset, head, is_cut=length < text.size
        )
