"""Inspects, compares and cleans Word files in confined processes, so that no server parses one."""

from __future__ import annotations

from contextlib import suppress

import msgspec
from twisted.logger import Logger

from penncloud.platform.errors import PennCloudError
from penncloud.platform.scheduling.long_bytes import stream_of
from penncloud.services.previews.renderer import CannotRender, Renderer
from penncloud.services.word.findings import PROBLEMS, Inspection, Loss, inspection_of, losses_of
from penncloud.services.word.protocol import MAX_FILE_BYTES, UNCHECKED, Request, Response


class CannotOpen(PennCloudError):
    """The file is too large, encrypted, damaged or not a Word file. The message tells which."""


def is_word_file(name: str) -> bool:
    # Word keeps the name of a document's editor in "~$report.docx".
    return name.lower().endswith(".docx") and not name.startswith("~$")


def check_size(size: int) -> None:
    """Raise CannotOpen for a file that is too large to load."""
    if size > MAX_FILE_BYTES:
        raise CannotOpen(PROBLEMS["too_large"])


class WordFiles:
    """Inspects and compares Word files.

    The methods raise CannotOpen, RenderingFailed and QueueFull. `client` is as in `Renderer.render`.
    Windows creates new documents as files of no bytes. Such a file has no notices and nothing to lose, and
    the editor needs an `empty_document` in its place.
    """

    _log = Logger()

    def __init__(self, renderer: Renderer) -> None:
        self._renderer = renderer

    async def inspect(self, client: str, content: bytes) -> Inspection:
        if not content:
            return inspection_of(Response())
        return inspection_of(await self._inspect(client, content))

    async def clean(self, client: str, content: bytes) -> bytes:
        """Return a saved file without what was deleted from its document, see `leftovers`."""
        check_size(len(content))
        try:
            _, cleaned = await self._exchange(client, Request("clean"), content)
        except CannotRender as error:
            raise CannotOpen(PROBLEMS["unpacked_size"]) from error
        check_size(len(cleaned))
        return cleaned or content

    async def compare(
        self,
        client: str,
        old: bytes,
        new: bytes,
        deleted_letters: int | None = None,
        restored_characters: int = 0,
    ) -> list[Loss]:
        """Return what a save has lost, see `comparison`. Raises CannotOpen only because of `new`.

        If `new` is valid, but the two cannot be compared, the result is one loss of the kind "unchecked".
        """
        check_size(len(new))
        if old and len(old) <= MAX_FILE_BYTES:
            with suppress(CannotRender):  # Together, they need too much time or memory.
                request = Request("compare", len(old), deleted_letters, restored_characters)
                response, _ = await self._exchange(client, request, old, new)
                return losses_of(response)
        await self._inspect(client, new)
        return losses_of(UNCHECKED) if old else []

    async def _inspect(self, client: str, content: bytes) -> Response:
        check_size(len(content))
        try:
            response, _ = await self._exchange(client, Request("inspect"), content)
        except CannotRender as error:
            raise CannotOpen(PROBLEMS["unpacked_size"]) from error
        return response

    async def _exchange(
        self, client: str, request: Request, *files: bytes
    ) -> tuple[Response, bytes]:
        """Run a child process. Return its response, and the file that may follow it."""
        pieces = stream_of(msgspec.json.encode(request), b"\n", *files)
        output = await self._renderer.render(client, "docx", "", pieces)
        line, _, file = output.partition(b"\n")
        try:
            response = msgspec.json.decode(line, type=Response)
        except msgspec.DecodeError as error:
            raise CannotOpen(PROBLEMS["damaged"]) from error
        if response.cause:
            self._log.warn(
                "Cannot {action} a Word file of {client}: {cause!r}",
                action=request.action,
                client=client,
                cause=response.cause,
            )
        if response.problem:
            raise CannotOpen(PROBLEMS[response.problem])
        return response, file
