"""Exports the data of an account or group as a zip file, with one folder per feature.

If the store has lost some content, the rest is still exported, and `MISSING.txt` lists what was lost.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import aclosing, asynccontextmanager
from functools import partial
from tempfile import SpooledTemporaryFile
from typing import IO, Final

from attrs import evolve

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import account_name, tr
from penncloud.platform.scheduling.awaiting import next_or_none
from penncloud.platform.scheduling.long_work import Pace
from penncloud.services.base.blobs import is_lost
from penncloud.services.base.declarations import ExportedFile, LostContent
from penncloud.services.common import Common
from penncloud.services.formats.zip_format import Member, zip_pieces
from penncloud.services.identity.accounts import NoSuchAccount, check_not_foreign
from penncloud.services.identity.groups import find_owner
from penncloud.services.identity.rows import find_guest
from penncloud.services.leaving.deletions import find_deletion

MISSING: Final = "MISSING.txt"
# Exports that one account runs at a time in a process.
MAX_EXPORTS: Final = 2
_PIECE_BYTES: Final = 64 * 1024


class TooManyExports(PennCloudError):
    """The requesting account already has `MAX_EXPORTS` exports in progress."""


class Exports:
    """Exports all data of an account as a zip file, and limits the number of concurrent exports."""

    def __init__(self, common: Common) -> None:
        self._common = common
        self._running: Counter[str] = Counter()

    async def zip(self, name: str, *, actor: str) -> AsyncGenerator[bytes]:
        """Yield the zip file in pieces. Data that changes meanwhile is exported as it is found.

        Raises NoSuchAccount and TooManyExports before the first piece, and errors of the store at any time.
        Then the file lacks its directory.
        """
        if self._running[actor] >= MAX_EXPORTS:
            raise TooManyExports(
                tr(
                    "You have {limit} exports in progress. Wait until one has ended, or cancel it.",
                    limit=MAX_EXPORTS,
                )
            )
        self._running[actor] += 1
        try:
            with SpooledTemporaryFile(_PIECE_BYTES) as missing:
                async with aclosing(self._zip(name, actor, _Losses(missing))) as pieces:
                    async for piece in pieces:
                        yield piece
        finally:
            self._running -= Counter([actor])

    @asynccontextmanager
    async def audited(
        self, name: str, actor: str, has_losses: Callable[[], bool]
    ) -> AsyncIterator[None]:
        """Record an export, which runs within this context, in the audit log. Raises NoSuchAccount."""
        audit = self._common.audit
        check_not_foreign(name, NoSuchAccount)
        await self._check_exists(name)
        entry, outcome = await audit.start(actor, "export account", name), "failed"
        try:
            yield
            outcome = "incomplete" if has_losses() else "done"
        finally:
            await audit.finish(entry, outcome)

    async def files(self, name: str) -> AsyncGenerator[ExportedFile]:
        """Yield the files of all features. Raises NoSuchAccount after the last one."""
        for feature in self._common.features:
            async for file in feature.export(name):
                yield evolve(file, path=f"{feature.name}/{file.path}")
        # A deletion that has begun meanwhile may have taken data before it was read.
        await self._check_exists(name)

    async def _zip(self, name: str, actor: str, losses: _Losses) -> AsyncGenerator[bytes]:
        pace = Pace(self._common.environment)
        async with (
            self.audited(name, actor, lambda: losses.count > 0),
            aclosing(self._members(name, losses, pace)) as members,
            aclosing(zip_pieces(members)) as pieces,
        ):
            async for piece in pieces:
                yield piece
                await pace.step()

    async def _members(self, name: str, losses: _Losses, pace: Pace) -> AsyncGenerator[Member]:
        now = self._common.environment.now()
        async for file in self.files(name):
            await pace.step()
            modified = now if file.modified is None else file.modified
            if file.content is None:
                yield Member(file.path, None, modified)
                continue
            on_loss = partial(losses.add, file.path)
            async with aclosing(remains(file.content, file.size, on_loss)) as pieces:
                if (first := await next_or_none(pieces)) is not None:
                    yield Member(file.path, _prepended(first, pieces), modified, file.size)
        if losses.count:
            yield Member(MISSING, losses.read(), now)

    async def _check_exists(self, name: str) -> None:
        if (guest := await find_guest(self._common.table, name)) and not guest.is_leaving:
            return
        if not await find_owner(self._common.table, name):
            raise NoSuchAccount(tr("There is no account {name}.", name=account_name(name)))
        deletion = await find_deletion(self._common.table, name)
        if deletion is not None and not deletion.can_cancel and not deletion.is_kept:
            raise NoSuchAccount(tr("The account {name} is being deleted.", name=account_name(name)))


class _Losses:
    """Collects the lines of `MISSING.txt` in a temporary file, because every message could add a line."""

    def __init__(self, file: IO[bytes]) -> None:
        self.count = 0
        self._file = file

    def add(self, path: str, text: str) -> None:
        self.count += 1
        self._file.write(loss_line(path, text).encode() + b"\n")

    async def read(self) -> AsyncIterator[bytes]:
        self._file.seek(0)
        while piece := self._file.read(_PIECE_BYTES):
            yield piece


def loss_line(path: str, text: str) -> str:
    """Return a line of `MISSING`. Subjects are written by strangers, and a command prints them."""
    return "".join(char if char.isprintable() else " " for char in f"{path}: {text}")


async def remains[T](
    content: AsyncIterator[T | LostContent],
    size: int | None,
    on_loss: Callable[[str], None],
    position: int = 0,
) -> AsyncGenerator[T | bytes]:
    """Yield the readable chunks of an exported file, which begin at `position`, and report what is lost.

    At least one chunk is yielded, unless even the beginning of the file is lost.
    """
    try:
        async for piece in content:
            if isinstance(piece, LostContent):
                on_loss(piece.text)
            else:
                position += len(piece) if isinstance(piece, bytes) else 0
                yield piece
    except PennCloudError as error:
        if not is_lost(error):
            raise
        if not position:
            on_loss("missing")
            return
        on_loss(f"only the first {position:,} bytes are intact")
        # The size has already been sent.
        for start in range(position, size or 0, _PIECE_BYTES):
            yield bytes(min(_PIECE_BYTES, (size or 0) - start))
    finally:
        if isinstance(content, AsyncGenerator):
            await content.aclose()
    yield b""


async def _prepended(first: bytes, rest: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    yield first
    async for piece in rest:
        yield piece
