"""APPEND: adds a message from the client to a folder (RFC 9051, 6.3.12)."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import nullcontext
from typing import Final

from attrs import evolve, frozen

from penncloud.imap.binary import encode_binary_parts
from penncloud.imap.connection import Command, Connection, Literal
from penncloud.imap.context import ImapContext
from penncloud.imap.keywords import check_added_messages, check_keywords
from penncloud.imap.syntax import Arguments, BadCommand, Refused
from penncloud.platform.scheduling.long_bytes import join_pieces
from penncloud.services.base.rights import Edit
from penncloud.services.mail.junk.training import TrainingRequests
from penncloud.services.mail.mailbox.folders import DRAFTS, JUNK
from penncloud.services.mail.message.line_ends import LineEnds
from penncloud.services.mail.sharing.teamwork import add_from_program

# Time for the client to send more of a message.
_UPLOAD_TIMEOUT_S: Final = 120.0
_WRAPPER: Final = b"UTF8 ("


@frozen
class AppendCommand:
    """Executes APPEND for a logged-in user."""

    _context: ImapContext
    _connection: Connection
    _user: str

    async def execute(self, command: Command) -> str:
        name, flags, date = _parse_arguments(command.arguments)
        literal = command.literal
        if literal is None:
            raise BadCommand("missing message")
        check_keywords(frozenset(), flags)
        found = (await self._context.namespaces(self._user, name)).find(name, "TRYCREATE")
        mailbox, status = found.access.require(Edit), found.status
        await check_added_messages(self._context.listings, mailbox, status, flags)
        if literal.remaining > self._context.max_message_bytes:
            limit = self._context.max_message_bytes
            raise Refused(f"[TOOBIG] The message is larger than {limit} bytes")
        if not literal.remaining:
            raise Refused("[CANNOT] The message is empty")
        await self._context.quotas.check(mailbox.name, literal.remaining)
        holding = self._context.reader.holding(self._user)
        async with (
            holding if _needs_encoding(literal) else nullcontext(),
            mailbox.storing(self._receive(literal)) as stored,
        ):
            new_entry = evolve(stored, flags=flags, date=date)
            if status.folder.id == DRAFTS:  # The client could not delete the earlier versions.
                await mailbox.additions.withholding.refuse_private(stored.id)
            if found.access.is_shared:
                # The client decides how long the upload takes.
                again = await self._context.mail.shared.open(mailbox.name, self._user)
                uid = await add_from_program(again.require(Edit), status.folder.id, new_entry)
            else:
                uid = await mailbox.additions.add(status.folder.id, new_entry)
        if status.folder.id == JUNK:
            await TrainingRequests(mailbox).hurry()
        return f"[APPENDUID {status.folder.created} {uid}] Done"

    async def _receive(self, literal: Literal) -> AsyncIterator[bytes]:
        """Yield the message in the form in which it is stored."""
        pieces = self._connection.read_literal(literal, _UPLOAD_TIMEOUT_S)
        if _needs_encoding(literal):
            message = await join_pieces(pieces)
            yield await self._context.environment.run_in_thread(encode_binary_parts, message)
            return
        if self._connection.is_utf8:
            pieces = _without_wrapper(pieces)
        line_ends = LineEnds(keeps_bare_cr=True)  # Scripts upload files with LF.
        async for piece in pieces:
            yield piece if literal.is_binary else line_ends.convert(piece)


def _needs_encoding(literal: Literal) -> bool:
    """Return whether the uploaded message is binary and must be encoded before it is stored.

    Other clients can only read it in encoded form (RFC 3516, 4.4).
    """
    return literal.is_binary and not literal.end


def _parse_arguments(arguments: Arguments) -> tuple[str, frozenset[str], float | None]:
    """Return the name of the folder, and the flags and date of the message."""
    arguments.space()
    name = arguments.mailbox()
    arguments.skip_spaces()
    flags = arguments.flags() if arguments.peek(b"(") else frozenset()
    arguments.skip_spaces()
    date = arguments.date_time() if arguments.peek(b'"') else None
    arguments.skip_spaces()
    arguments.skip(_WRAPPER)
    arguments.end()
    return name, flags, date


async def _without_wrapper(pieces: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """Remove `UTF8 (` and `)`, which Python's imaplib sends inside the literal instead of around it."""
    held = b""
    async for piece in pieces:
        held += piece
        if len(held) > len(_WRAPPER):
            break
    is_wrapped = held.startswith(_WRAPPER)
    held = held.removeprefix(_WRAPPER)
    async for piece in pieces:
        yield held
        held = piece
    yield held.removesuffix(b")") if is_wrapped else held
