"""SEARCH, SORT and THREAD: their options and responses."""

from __future__ import annotations

import codecs
from collections.abc import Callable, Sequence
from contextlib import nullcontext
from typing import Final, TypeVar

from attrs import frozen

from penncloud.imap.command import Command, Methods
from penncloud.imap.connection import Connection
from penncloud.imap.context import ImapContext
from penncloud.imap.search import Searcher, parse_search
from penncloud.imap.selected import SelectedFolder
from penncloud.imap.sorting import parse_order, sort_messages
from penncloud.imap.syntax import Arguments, BadCommand, Refused, format_sequence_set, ranges_of
from penncloud.imap.threads import format_threads, thread_fields
from penncloud.platform.errors import PennCloudError
from penncloud.services.base.concurrency import gather
from penncloud.services.mail.bodies import NoSuchMessage
from penncloud.services.mail.headers import Headers, parse_headers
from penncloud.services.mail.mailbox_cells import Entry
from penncloud.services.mail.mailbox_reader import MessageFlags, batches
from penncloud.services.mail.summary import LISTED_FIELDS

_T = TypeVar("_T")

_OPTIONS: Final = ("MIN", "MAX", "ALL", "COUNT", "SAVE")
# Messages whose header fields are parsed together, and messages that are read at the same time.
_BATCH: Final = 1000
_CONCURRENT_READS: Final = 16
# Prefixes of the accepted codec names. Python also has codecs that are not character sets.
_CHARSETS: Final = ("utf-8", "iso", "cp", "euc", "gb", "big5", "shift_jis", "koi8", "tis", "mac")


@frozen
class _Found:
    """Messages that match. `has_modseq`: a key asks for modification sequences, so the response has one."""

    messages: Sequence[MessageFlags]
    has_modseq: bool


@frozen
class SearchCommands:
    """Executes the commands of a client for the folder that it has selected."""

    _context: ImapContext
    _connection: Connection
    _selected: SelectedFolder

    def methods(self) -> Methods:
        methods: Methods = {"SEARCH": self._search, "SORT": self._sort, "THREAD": self._thread}
        return {**methods, **{f"UID {name}": method for name, method in methods.items()}}

    async def _search(self, command: Command) -> str | None:
        arguments = command.arguments
        arguments.space()
        options = _parse_options(arguments)
        try:
            if arguments.skip(b"CHARSET "):
                _parse_charset(arguments)
            found = await self._find(arguments)
        except PennCloudError as error:
            if "SAVE" in options and not isinstance(error, BadCommand):
                self._selected.search_result = ()  # RFC 9051, 6.4.4.1
            raise
        returned = _returned(found.messages, options)
        if "SAVE" in options:
            self._selected.search_result = ranges_of(each.uid for each in returned)
        numbers = [self._number(command, each.uid) for each in found.messages]
        if not options and not self._connection.is_rev2:
            await self._say_numbers("SEARCH", numbers, found)
        elif options != ["SAVE"]:
            text = f'* ESEARCH (TAG "{command.tag}")' + (" UID" if command.by_uid else "")
            text += _format_result(numbers, options or ["ALL"])
            if found.has_modseq and returned:  # RFC 4731, 3.2
                text += f" MODSEQ {max(each.modseq for each in returned)}"
            await self._connection.say(text)
        if not command.by_uid and await self._selected.has_unreported_deletions():
            return "[EXPUNGEISSUED] Deleted messages were not searched"  # RFC 9051, 7.1
        return None

    async def _sort(self, command: Command) -> None:
        arguments = command.arguments
        arguments.space()
        order = parse_order(arguments)
        arguments.space()
        _parse_charset(arguments)
        found = await self._find(arguments)
        values = await self._describe(command, found, order.values, needs_header=order.needs_header)
        numbers = await self._context.environment.run_in_thread(sort_messages, values, order)
        await self._say_numbers("SORT", numbers, found)

    async def _thread(self, command: Command) -> None:
        arguments = command.arguments
        arguments.space()
        if arguments.keyword() != "REFERENCES":
            raise BadCommand("only THREAD REFERENCES is supported")
        arguments.space()
        _parse_charset(arguments)
        found = await self._find(arguments)
        fields = await self._describe(command, found, thread_fields, needs_header=True)
        threads = await self._context.environment.run_in_thread(format_threads, fields)
        await self._connection.say(f"* THREAD {threads}" if threads else "* THREAD")

    async def _find(self, arguments: Arguments) -> _Found:
        """Read search keys, and return the messages that match."""
        search = parse_search(arguments, self._selected)
        if search.has_modseq:
            self._connection.enabled.add("CONDSTORE")  # RFC 7162, 3.1
        context, mailbox = self._context, self._selected.mailbox
        searcher = Searcher(
            context.environment,
            context.reader,
            context.mail.index(mailbox),
            self._selected,
            lambda: self._connection.is_lost,
        )
        holds_much = search.texts or search.field_texts
        async with context.reader.holding(mailbox.name) if holds_much else nullcontext():
            return _Found([each.flags async for each in searcher.find(search)], search.has_modseq)

    def _number(self, command: Command, uid: int) -> int:
        """Return the number by which the response to this command names a message."""
        return uid if command.by_uid else self._selected.number_of(uid) or 0

    async def _say_numbers(self, response: str, numbers: list[int], found: _Found) -> None:
        text = "".join(f" {number}" for number in numbers)
        if found.has_modseq and found.messages:  # RFC 7162, 3.1.6 and 3.1.9
            text += f" (MODSEQ {max(each.modseq for each in found.messages)})"
        await self._connection.say(f"* {response}{text}")

    async def _describe(
        self,
        command: Command,
        found: _Found,
        describe: Callable[[Entry, Headers], _T],
        *,
        needs_header: bool,
    ) -> dict[int, _T]:
        """Return what `describe` says about each message, by its number in the response."""

        def describe_all(messages: list[tuple[int, Entry]], headers: list[bytes]) -> dict[int, _T]:
            return {
                number: describe(entry, parse_headers(header)[0])
                for (number, entry), header in zip(messages, headers, strict=True)
            }

        selected, run_in_thread = self._selected, self._context.environment.run_in_thread
        described: dict[int, _T] = {}
        for uids in batches((each.uid for each in found.messages), _BATCH):
            messages = [
                (self._number(command, flags.uid), entry)
                async for flags, entry in selected.mailbox.messages(selected.id, uids)
            ]
            listed = [each for each in messages if each[1].fields or not needs_header]
            headers = [
                entry.fields.encode("latin-1") if needs_header else b"" for _, entry in listed
            ]
            described |= await run_in_thread(describe_all, listed, headers)
            # Header sections that have to be read can be large, so only few are held at a time.
            unlisted = [each for each in messages if needs_header and not each[1].fields]
            for at in range(0, len(unlisted), _CONCURRENT_READS):
                group = unlisted[at : at + _CONCURRENT_READS]
                headers = list(await gather(self._read_header(entry) for _, entry in group))
                described |= await run_in_thread(describe_all, group, headers)
        return described

    async def _read_header(self, entry: Entry) -> bytes:
        try:
            return await self._context.reader.header(entry, LISTED_FIELDS)
        except NoSuchMessage:
            return b""  # It has just been deleted.


def _parse_charset(arguments: Arguments) -> None:
    """Read the character set of the following strings. Raises Refused if it is not supported."""
    try:
        name = codecs.lookup(arguments.text()).name
    except (LookupError, ValueError):
        name = ""
    # Clients that name US-ASCII also send UTF-8.
    name = "utf-8" if name == "ascii" else name
    if not name.startswith(_CHARSETS):
        raise Refused("[BADCHARSET (UTF-8 US-ASCII)] Unknown character set")
    arguments.charset = name
    arguments.space()


def _parse_options(arguments: Arguments) -> list[str]:
    """Read RETURN with its options. Return an empty list if it is missing."""
    if not arguments.skip(b"RETURN "):
        return []
    options = list(arguments.options(dict.fromkeys(_OPTIONS))) or ["ALL"]
    arguments.space()
    return options


def _returned(messages: Sequence[MessageFlags], options: list[str]) -> Sequence[MessageFlags]:
    """Return which of the found messages count as the result (RFC 5182, 2.4; RFC 4731, 3.2)."""
    if not {"MIN", "MAX"} & set(options) or {"ALL", "COUNT"} & set(options):
        return messages
    return [
        *(messages[:1] if "MIN" in options else []),
        *(messages[-1:] if "MAX" in options else []),
    ]


def _format_result(numbers: list[int], options: list[str]) -> str:
    text = ""
    for option in options:
        match option:
            case "COUNT":
                text += f" COUNT {len(numbers)}"
            case "MIN" if numbers:
                text += f" MIN {numbers[0]}"
            case "MAX" if numbers:
                text += f" MAX {numbers[-1]}"
            case "ALL" if numbers:
                text += f" ALL {format_sequence_set(numbers)}"
    return text
