"""SEARCH, SORT and THREAD: their options and responses."""

from __future__ import annotations

import codecs
from array import array
from collections.abc import Callable, Iterable
from contextlib import nullcontext, suppress
from typing import Final, TypeVar

from attrs import frozen

from penncloud.imap.connection import Command, Connection, Methods
from penncloud.imap.context import ImapContext
from penncloud.imap.search import Found, Searcher, parse_search
from penncloud.imap.selected import SelectedFolder
from penncloud.imap.sorting import parse_order, sort_messages
from penncloud.imap.syntax import Arguments, BadCommand, Ranges, Refused, format_range, ranges_of
from penncloud.imap.threads import format_threads, thread_fields
from penncloud.platform.errors import PennCloudError
from penncloud.platform.scheduling.long_work import CHUNK_ITEMS, chunks, paced, paced_list
from penncloud.services.base.blobs import skipping_lost
from penncloud.services.base.concurrency import gather
from penncloud.services.mail.mailbox.cells import Entry
from penncloud.services.mail.mailbox.uid_arrays import Uids
from penncloud.services.mail.message.headers import Headers, parse_headers
from penncloud.services.mail.message.summary import LISTED_FIELDS
from penncloud.services.mail.storage.bodies import NoSuchMessage

_T = TypeVar("_T")

_OPTIONS: Final = ("MIN", "MAX", "ALL", "COUNT", "SAVE")
# Messages whose header fields are parsed together, and messages that are read at the same time.
_BATCH: Final = 200
_CONCURRENT_READS: Final = 16
# Prefixes of the accepted codec names. Python also has codecs that are not character sets.
_CHARSETS: Final = ("utf-8", "iso", "cp", "euc", "gb", "big5", "shift_jis", "koi8", "tis", "mac")


@frozen
class SearchCommands:
    """Executes SEARCH, SORT and THREAD on the client's selected folder."""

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
        returned = _returned(found, options)
        if "SAVE" in options:
            self._selected.search_result = await self._ranges(returned.uids, by_uid=True)
        if not options and not self._connection.is_rev2:
            numbers = found.uids if command.by_uid else (self._number(x, False) for x in found.uids)
            await self._say_numbers("SEARCH", numbers, found)
        elif options != ["SAVE"]:
            text = f'* ESEARCH (TAG "{command.tag}")' + (" UID" if command.by_uid else "")
            for option in options or ["ALL"]:
                text += await self._format_result(found.uids, option, command.by_uid)
            if returned.modseqs:  # RFC 4731, 3.2
                text += f" MODSEQ {max(returned.modseqs)}"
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

    async def _find(self, arguments: Arguments) -> Found:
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
        holds_much = search.texts or search.reads_fields
        async with context.reader.holding(mailbox.name) if holds_much else nullcontext():
            return await searcher.find(search)

    def _number(self, uid: int, by_uid: bool) -> int:
        """Return the UID or the sequence number that identifies a message in the response."""
        return uid if by_uid else self._selected.number_of(uid) or 0

    async def _ranges(self, uids: Uids, by_uid: bool) -> Ranges:
        """Compress UIDs into ranges of UIDs or sequence numbers. Long consecutive runs are fast."""
        found: list[tuple[int, int]] = []
        async for start in paced(self._context.environment, range(0, len(uids), CHUNK_ITEMS)):
            part = uids[start : start + CHUNK_ITEMS]
            first, last = self._number(part[0], by_uid), self._number(part[-1], by_uid)
            ranges = [(first, last)]
            if last - first >= len(part):
                ranges = [*ranges_of(self._number(uid, by_uid) for uid in part)]
            if found and found[-1][1] + 1 == first:
                ranges[0] = found.pop()[0], ranges[0][1]
            found += ranges
        return found

    async def _format_result(self, uids: Uids, option: str, by_uid: bool) -> str:
        match option:
            case "COUNT":
                return f" COUNT {len(uids)}"
            case "MIN" | "MAX" if uids:
                return f" {option} {self._number(uids[0 if option == 'MIN' else -1], by_uid)}"
            case "ALL" if uids:
                texts = map(format_range, await self._ranges(uids, by_uid))
                return " ALL " + ",".join(await paced_list(self._context.environment, texts))
        return ""

    async def _say_numbers(self, response: str, numbers: Iterable[int], found: Found) -> None:
        parts = paced(self._context.environment, chunks(numbers))
        text = "".join([f"* {response}", *[" %d" * len(x) % tuple(x) async for x in parts]])
        if found.modseqs:  # RFC 7162, 3.1.6 and 3.1.9
            text += f" (MODSEQ {max(found.modseqs)})"
        await self._connection.say(text)

    async def _describe(
        self,
        command: Command,
        found: Found,
        describe: Callable[[Entry, Headers], _T],
        *,
        needs_header: bool,
    ) -> dict[int, _T]:
        """Compute a value, such as a sort key, for each found message by calling `describe`.

        The results are keyed by the message's number in the response.
        """

        def describe_all(messages: list[tuple[int, Entry]], headers: list[bytes]) -> dict[int, _T]:
            return {
                number: describe(entry, parse_headers(header)[0])
                for (number, entry), header in zip(messages, headers, strict=True)
            }

        selected, run_in_thread = self._selected, self._context.environment.run_in_thread
        described: dict[int, _T] = {}
        async for uids in paced(self._context.environment, chunks(found.uids, _BATCH)):
            messages = [
                (self._number(flags.uid, command.by_uid), entry)
                async for flags, entry in selected.mailbox.messages(selected.id, uids)
            ]
            listed = [each for each in messages if each[1].fields or not needs_header]
            headers = [
                entry.fields.encode("latin-1") if needs_header else b"" for _, entry in listed
            ]
            described |= await run_in_thread(describe_all, listed, headers)
            # Header sections that have to be read can be large, so only few are held at a time.
            unlisted = [each for each in messages if needs_header and not each[1].fields]
            for group in chunks(unlisted, _CONCURRENT_READS):
                headers = await gather(self._read_header(entry) for _, entry in group)
                described |= await run_in_thread(describe_all, group, headers)
        return described

    async def _read_header(self, entry: Entry) -> bytes:
        with suppress(NoSuchMessage), skipping_lost():
            return await self._context.reader.header(entry, LISTED_FIELDS)
        return b""  # It is damaged, or has just been deleted.


def _parse_charset(arguments: Arguments) -> None:
    """Read the character set of the following strings. Raises Refused if it is not supported."""
    try:
        name = codecs.lookup(arguments.text()).name
    except LookupError, ValueError:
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


def _returned(found: Found, options: list[str]) -> Found:
    """Return which of the found messages count as the result (RFC 5182, 2.4; RFC 4731, 3.2)."""
    if not {"MIN", "MAX"} & set(options) or {"ALL", "COUNT"} & set(options):
        return found

    def ends(values: array[int]) -> array[int]:
        first = values[: "MIN" in options]
        return first + values[max(len(first), len(values) - 1) :] if "MAX" in options else first

    return Found(ends(found.uids), ends(found.modseqs))
