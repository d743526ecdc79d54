"""Renders files in child processes (`render_child`), a few at a time. `render_parent` forks them.

Files can exploit the libraries that decode them, so no server process decodes one itself.
"""

from __future__ import annotations

import json
import os
import signal
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing, suppress
from functools import cache
from pathlib import Path
from typing import Any, ClassVar, Final, Literal, Protocol

from penncloud.platform.children.child import Child
from penncloud.platform.children.commands import python_command
from penncloud.platform.children.confinement import missing_mechanisms
from penncloud.platform.children.fork_client import ForkClient
from penncloud.platform.children.supervisor import ProcessExit
from penncloud.platform.errors import PennCloudError
from penncloud.platform.flow_control import FlowControl
from penncloud.platform.i18n import NEUTRAL, Locale, reader_locale, tr
from penncloud.platform.i18n.locales import find_region
from penncloud.services.base.fair_queue import FairQueue
from penncloud.services.previews.libreoffice import find_installation
from penncloud.services.previews.render_child import (
    CANNOT_RENDER,
    HAS_PASSWORD,
    OLD_FORMAT,
    TOO_LARGE,
)

LIFETIME_S: Final = 300.0
_PARENT: Final = "penncloud.services.previews.render_parent"
# What Python needs to find its modules and temporary files. Other variables can contain secrets.
_VARIABLES: Final = ("HOME", "PYTHONHOME", "PYTHONPATH", "PYTHONUSERBASE", "TMPDIR")
# Of each frontend process. A page with pictures can request many at a time.
_PROCESSES: Final = 2
_MAX_WAITING: Final = 500
_MAX_WAITING_PER_CLIENT: Final = 200
# The child's limit is CPU time, which can take much longer on a busy machine.
_TIMEOUT_S: Final = 60.0
# A spreadsheet can use 40 s of CPU time.
_SHEET_TIMEOUT_S: Final = 100.0
# Conversions take seconds, so they have a queue of their own, with one process.
_MAX_CONVERSIONS: Final = 32
_MAX_CONVERSIONS_PER_CLIENT: Final = 3
_CONVERSION_TIMEOUT_S: Final = 100.0
_MAX_EDITED_FILE_BYTES: Final = 64 * 1024 * 1024
_OVER_LIMIT: Final = (TOO_LARGE, -signal.SIGXCPU, -signal.SIGXFSZ)
_PROBLEMS: Final = {
    CANNOT_RENDER: tr("this file is damaged, or its format is not supported"),
    TOO_LARGE: tr("this file is too large for a preview, or damaged"),
    HAS_PASSWORD: tr("this file is password-protected"),
    OLD_FORMAT: tr("this file has an older format than its name says"),
}

Kind = Literal[
    "thumbnail",
    "picture",
    "inline",
    "uncropped",
    "portrait",
    "logo",
    "text",
    "words",
    "sizes",
    "office",
    "sheet",
    "cells",
    "docx",
    "template",
    "letters",
]


class CannotRender(PennCloudError):
    """The file is damaged, has another format, needs too much memory or time, or has a huge result.

    The message tells which.
    """

    @classmethod
    def from_stored(cls, problem: str) -> CannotRender:
        """Rebuild the error from its stored English text, with a message that can be translated."""
        return cls(next((each for each in _PROBLEMS.values() if each == problem), problem))


class _TooLarge(CannotRender):
    """The file needs too much memory or time, or has a huge result."""


class RenderingFailed(PennCloudError):
    """The child process has failed for a reason that does not depend on the file."""

    retryable: ClassVar[bool] = True


class PdfCache(Protocol):
    """Caches the result of converting one file's content to PDF."""

    async def load(self) -> bytes | None:
        """Return the cached PDF, or None. Raises CannotRender if a failure is cached."""

    async def store(self, result: bytes | CannotRender) -> None: ...


def region_of_pages(component: str) -> str:
    """Return the reader's region as LibreOffice names it, or "" if it does not change the pages."""
    data = find_region(reader_locale.get().region) if component == "calc" else None
    if data is None:
        return ""
    from babel.core import get_global  # Most processes never need it.

    likely = get_global("likely_subtags")
    usual = likely.get(str(data)) or likely.get(data.language, "")
    country = data.territory or usual.rpartition("_")[2]
    # LibreOffice has only countries, and none for Latin America, Europe or the world.
    region = f"{data.language}-{country}"
    region = {"es-419": "es-MX", "en-150": "en-GB", "en-001": "en-GB"}.get(region, region)
    return "" if region == "en-US" else region


class Renderer:
    def __init__(
        self,
        reactor: Any,
        find_libreoffice: Callable[[str], Path | None] = find_installation,
        find_missing_mechanisms: Callable[[], list[str]] = missing_mechanisms,
    ) -> None:
        self._reactor = reactor
        self._find_libreoffice = find_libreoffice
        self._find_missing_mechanisms = find_missing_mechanisms
        self._conversions = FairQueue(1, _MAX_CONVERSIONS, _MAX_CONVERSIONS_PER_CLIENT)
        self._queue = FairQueue(_PROCESSES, _MAX_WAITING, _MAX_WAITING_PER_CLIENT)

    async def render(
        self, client: str, kind: Kind, path: str, content: AsyncGenerator[bytes]
    ) -> bytes:
        """Render a file in a child process: a picture as WebP, a text as HTML, others as their `Kind` says.

        client: for whom it is rendered. All clients get the same share of the processes.
        path: address of the file.

        Raises CannotRender, RenderingFailed, QueueFull, and the errors of `content`.
        """
        locale = reader_locale.get() if kind in ("text", "office", "cells") else NEUTRAL
        timeout_s = _SHEET_TIMEOUT_S if kind in ("sheet", "cells") else _TIMEOUT_S
        return await self._queue.run(
            client, client, lambda: self._render(kind, path, content, timeout_s, locale)
        )

    def lack_for_conversion(self, component: str) -> Literal["", "libreoffice", "confinement"]:
        """Return what this machine lacks to convert the files of a component of LibreOffice."""
        if self._find_libreoffice(component) is None:
            return "libreoffice"
        return "confinement" if self._find_missing_mechanisms() else ""

    async def convert(
        self,
        client: str,
        component: str,
        content: AsyncGenerator[bytes],
        stored: PdfCache | None = None,
        region: str = "",
    ) -> bytes:
        """Convert an office file to PDF. Raises the errors of `render` and of `stored`."""
        installation = self._find_libreoffice(component)
        if installation is None:
            raise RenderingFailed("LibreOffice is not installed")

        async def convert_once() -> bytes:
            # Several people open a new file at the same time.
            if stored and (pdf := await stored.load()):
                return pdf
            try:
                pdf = await self._render(
                    "pdf", str(installation), content, _CONVERSION_TIMEOUT_S, Locale(region=region)
                )
            except _TooLarge as error:
                # Other problems are found quickly, and a newer LibreOffice may not have them.
                if stored:
                    await stored.store(error)
                raise
            if not pdf.startswith(b"%PDF-"):
                raise RenderingFailed("the result is not a PDF file")
            if stored:
                await stored.store(pdf)
            return pdf

        if stored and (pdf := await stored.load()):
            return pdf
        return await self._conversions.run(client, client, convert_once)

    async def convert_for_editor(
        self, client: str, component: str, content: AsyncGenerator[bytes]
    ) -> bytes:
        """Convert a file of "calc" to xlsx, or one of "writer" to docx. Raises the errors of `render`."""
        installation = self._find_libreoffice(component)
        if installation is None:
            raise RenderingFailed("LibreOffice is not installed")
        return await self._conversions.run(
            client,
            client,
            lambda: self._render(component, str(installation), content, _CONVERSION_TIMEOUT_S),
        )

    async def _render(
        self,
        kind: str,
        path: str,
        content: AsyncGenerator[bytes],
        timeout_s: float = _TIMEOUT_S,
        locale: Locale = NEUTRAL,
    ) -> bytes:
        try:
            child = _forker_of(self._reactor).fork(kind, locale)
        except OSError as error:
            raise RenderingFailed(f"cannot start a process: {error}") from error
        if kind in ("template", "sheet", "cells", "docx", "letters"):
            child.max_output_bytes = _MAX_EDITED_FILE_BYTES
        child.kill_after(timeout_s)
        try:
            await child.send(json.dumps(path).encode() + b"\n", content)
            status = await child.wait()
        except BaseException:
            child.kill()
            await child.wait()
            raise
        return _result(child, status)


def _result(child: Child, status: ProcessExit) -> bytes:
    code = -status.signal if status.signal else status.exit_code
    if len(child.output) > child.max_output_bytes or code in _OVER_LIMIT:
        raise _TooLarge(_PROBLEMS[TOO_LARGE])
    if code == 0:
        return bytes(child.output)
    # SIGKILL: by `kill`, or by the kernel because the machine has not enough memory.
    if code is not None and (code in _PROBLEMS or (code < 0 and code != -signal.SIGKILL)):
        raise CannotRender(_PROBLEMS.get(code, _PROBLEMS[CANNOT_RENDER]))
    reason = "its parent has failed" if code is None else f"its exit code is {code}"
    raise RenderingFailed(f"the process has no result: {reason}. {status.output}".strip())


class Forker:
    """Forks rendering processes from a preloaded helper process, which it starts on demand.

    The helper runs `render_parent`, is reached through a socket, and ends with this process.
    """

    def __init__(self, reactor: Any, lifetime_s: float = LIFETIME_S) -> None:
        self._reactor = reactor
        self._lifetime_s = lifetime_s
        self._client: ForkClient | None = None

    def fork(self, kind: str, locale: Locale = NEUTRAL) -> Decoder:
        """Request a child. Its input can be sent at once. Raises OSError."""
        child = Decoder(self._reactor)
        request = (kind if locale == NEUTRAL else " ".join((kind, *locale))).encode()
        if self._client is not None:
            with suppress(ConnectionError):  # The parent has died, or its lifetime is over.
                self._client.fork(child, request)
                return child
            self._client.close()
            self._client = None
        self._client = ForkClient(self._reactor, self._spawn_parent)
        self._client.fork(child, request)
        return child

    def _spawn_parent(self, channel: int) -> Child:
        parent = Child(self._reactor)
        command = python_command(_PARENT, str(self._lifetime_s))
        # It must not inherit our stderr, for whose end `up --detach` waits.
        with Path(os.devnull).open("wb") as nowhere:
            descriptors = {0: channel, 1: channel, 2: nowhere.fileno()}
            parent.spawn(command, harmless_variables(), descriptors=descriptors)
        return parent


class Decoder(Child):
    """A child process whose input is streamed to it."""

    def connectionMade(self) -> None:
        self._is_reading = True

    def inConnectionLost(self) -> None:
        self._is_reading = False

    async def send(self, head: bytes, content: AsyncGenerator[bytes]) -> None:
        """Write the child's whole input, unless it ends before."""
        flow_control = FlowControl()
        self.transport.registerProducer(flow_control, True)
        self.transport.write(head)
        async with aclosing(content) as pieces:
            async for piece in pieces:
                if not self._is_reading:
                    return
                self.transport.write(piece)
                await flow_control.wait()
        self.transport.unregisterProducer()
        self.transport.closeStdin()


# All renderers of a process share one parent.
_forker_of: Final = cache(Forker)


def harmless_variables() -> dict[str, str]:
    """Return the environment for a child that decodes strangers' files."""
    return {name: os.environ[name] for name in _VARIABLES if name in os.environ}
