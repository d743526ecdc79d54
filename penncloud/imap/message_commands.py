"""IMAP commands for the messages of the selected folder."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from functools import partial
from typing import Final

from attrs import define, field

from penncloud.imap.connection import Command, Connection, ConnectionLost, Methods
from penncloud.imap.context import ImapContext
from penncloud.imap.fetch import FetchedMessage, Item, parse_items
from penncloud.imap.keywords import (
    check_added_messages,
    check_folder_keywords,
    check_keywords,
    room_in_folder,
)
from penncloud.imap.namespaces import NamedFolder
from penncloud.imap.selected import ClientState, SelectedFolder
from penncloud.imap.syntax import (
    SYSTEM_FLAGS,
    BadCommand,
    Refused,
    SequenceSet,
    paced_sequence_set,
    resolve_sequence_set,
)
from penncloud.platform.errors import PennCloudError
from penncloud.platform.scheduling.long_work import chunks, paced
from penncloud.services.base.blobs import CHUNK_BYTES, skipping_lost
from penncloud.services.base.concurrency import gather
from penncloud.services.base.rights import Edit
from penncloud.services.mail.junk.training import TrainingRequests, marked_as_junk, stated_as_junk
from penncloud.services.mail.mailbox.cells import DELETED, SEEN, Entry, MessageFlags, message_size
from penncloud.services.mail.mailbox.editor import FLAGS_PER_MUTATION
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.sharing.exchange import MailFolder
from penncloud.services.mail.sharing.shared_mailboxes import MailboxAccess
from penncloud.services.mail.sharing.teamwork import changed_by_member
from penncloud.services.mail.storage.bodies import NoSuchMessage

# Responses that are prepared at the same time, the largest messages for which this is done, and the most
# content in one of them.
_CONCURRENT_RESPONSES: Final = 16
_MAX_HELD_BYTES: Final = 64 * 1024
_MAX_HELD_SECTIONS_BYTES: Final = 4 * _MAX_HELD_BYTES
# Longer responses are read twice. A reader holds a chunk in any case.
_MAX_CHECKED_BYTES: Final = CHUNK_BYTES
_MAX_DAMAGED_UIDS: Final = 20

_WITHOUT_ENTRY: Final = frozenset({"FLAGS", "UID", "MODSEQ"})
# Items that the listing of a folder has, with their formats.
_LISTED: Final = {"UID": "UID {1}", "FLAGS": "FLAGS ({2})"}
_LISTED_PER_WRITE: Final = 100


@define
class MessageCommands:
    """Executes the commands of a client for the folder that it has selected."""

    _context: ImapContext
    _connection: Connection
    selected: SelectedFolder
    access: MailboxAccess
    # How many of `flags_in_use` the client knows.
    _described_flags: int = field(default=0, init=False)

    def methods(self) -> Methods:
        methods: Methods = {
            "EXPUNGE": self._expunge,
            "FETCH": self._fetch,
            "STORE": self._store,
            "COPY": self._copy,
            "MOVE": self._move,
        }
        by_uid = {f"UID {name}": method for name, method in methods.items()}
        return {"CHECK": self._check, **methods, **by_uid}

    async def _check(self, command: Command) -> None:
        command.arguments.end()

    def _parse_uids(self, command: Command) -> Sequence[int]:
        """Parse a message set, and return the UIDs of the messages in it that exist."""
        command.arguments.space()
        return self.selected.find(command.arguments.message_set(), are_uids=command.by_uid)

    async def _sequence_set(self, numbers: Iterable[int]) -> str:
        return await paced_sequence_set(self._context.environment, numbers)

    def _writable(self) -> Mailbox[Edit]:
        """Return the mailbox with write access. Raises NotAllowed, or Refused if it was opened read-only."""
        mailbox = self.access.require(Edit)
        if self.selected.is_read_only:
            raise Refused("[READ-ONLY] The mailbox was opened only for reading")
        return mailbox

    async def check_access(self) -> None:
        """Recheck access to a shared folder, which may have become read-only. Raises NoSuchMailbox."""
        if not self.access.is_shared:
            return
        self.access = await self._context.mail.shared.open(self.access.owner, self.access.user)
        if not self.access.can_edit and not self.selected.is_read_only:
            self.selected.writable = None
            await self._connection.say("* OK [READ-ONLY] You can only read this mailbox now")
            await self.describe_flags()

    # -- changes ------------------------------------------------------------------------------------

    async def describe_flags(self) -> None:
        """Tell the client which flags the folder has (RFC 9051, 7.3.5)."""
        self._described_flags = len(self.selected.flags_in_use)
        flags = " ".join(sorted(self.selected.flags_in_use))
        new = " \\*" if room_in_folder(self.selected.flags_in_use) else ""  # RFC 9051, 7.1
        permanent = "" if self.selected.is_read_only else flags + new
        await self._connection.say(f"* FLAGS ({flags})")
        await self._connection.say(f"* OK [PERMANENTFLAGS ({permanent})] Flags that are kept")

    def _note_flags(self, messages: Iterable[MessageFlags]) -> None:
        for each in messages:
            self.selected.note_flags(each.flags)

    async def _describe_new_flags(self) -> None:
        """Send the folder's FLAGS response again if new keywords have appeared since the last one."""
        if len(self.selected.flags_in_use) > self._described_flags:
            await self.describe_flags()

    async def report_changes(self) -> None:
        """Tell the client what has changed since the last report."""
        recent_before = self.selected.count_recent()
        updates = await self.selected.update()
        if updates is None:
            return
        if updates.deleted and "QRESYNC" in self._connection.enabled:
            uids = await self._sequence_set(uid for _, uid in reversed(updates.deleted))
            await self._connection.say(f"* VANISHED {uids}")
        else:
            for number, _ in updates.deleted:
                await self._connection.say(f"* {number} EXPUNGE")
        if updates.messages is not None:
            await self._connection.say(f"* {updates.messages} EXISTS")
        recent = self.selected.count_recent()
        if (
            updates.messages is not None or recent != recent_before
        ) and not self._connection.is_rev2:
            await self._connection.say(f"* {recent} RECENT")
        await self.report_flags(updates.changed)

    async def report_deleted(self, since: int, uids: SequenceSet) -> None:
        """Report which of the UIDs were deleted after a modification sequence (RFC 7162, 3.2.10)."""
        deleted = await self.selected.deleted_since(since, uids)
        if deleted:
            await self._connection.say(f"* VANISHED (EARLIER) {await self._sequence_set(deleted)}")

    async def resynchronise(self, state: ClientState) -> None:
        """Report what has changed since the client last opened the folder (RFC 7162, 3.2.5)."""
        await self.report_deleted(state.modseq, state.uids)
        known = resolve_sequence_set(state.uids, self.selected.last_uid)
        await self.report_flags(await self.selected.changed_since(state.modseq, known))

    async def report_flags(
        self, changed: Sequence[MessageFlags], *, with_uid: bool = False
    ) -> None:
        async for chunk in paced(self._context.environment, chunks(changed)):
            self._note_flags(chunk)
        await self._describe_new_flags()
        for each in changed:
            number = self.selected.number_of(each.uid)
            if number is None:
                continue
            text = f"FLAGS ({self._flags_text(each.uid, each.flags)})"
            # RFC 7162, 3.1; RFC 9051, 7.5.2
            if with_uid or "CONDSTORE" in self._connection.enabled or self._connection.is_rev2:
                text = f"UID {each.uid} {text}"
            if "CONDSTORE" in self._connection.enabled:
                text += f" MODSEQ ({each.modseq})"
            await self._connection.say(f"* {number} FETCH ({text})")

    def _flags_text(self, uid: int, flags: frozenset[str]) -> str:
        """Format a message's flags for a response. \\Recent is not stored, and is added for IMAP4rev1."""
        is_recent = self.selected.is_recent(uid) and not self._connection.is_rev2
        return " ".join([*sorted(flags), *(["\\Recent"] if is_recent else [])])

    async def _expunge(self, command: Command) -> str | None:
        self._writable()
        uids = self._parse_uids(command) if command.by_uid else self.selected.uids
        command.arguments.end()
        await self.delete_marked(uids)
        return await self._report_removal()

    async def _report_removal(self) -> str | None:
        """Report changes after messages were removed. Return the text of the response (RFC 7162, 3.2.7)."""
        text = None
        if "QRESYNC" in self._connection.enabled:
            # Read first, so that the client knows all changes up to it.
            status = await self.selected.mailbox.folder(self.selected.id)
            text = f"[HIGHESTMODSEQ {status.modseq}] Done"
        await self.report_changes()
        return text

    async def delete_marked(self, uids: Sequence[int]) -> None:
        r"""Delete the given messages if they have the \Deleted flag."""
        mailbox, selected = self._writable(), self.selected
        await mailbox.editor.delete(selected.id, await selected.with_flag(uids, DELETED))

    async def _store(self, command: Command) -> str | None:
        mailbox = self._writable()
        arguments = command.arguments
        uids = self._parse_uids(command)
        arguments.space()
        unchanged_since = None
        if arguments.peek(b"("):
            options = arguments.options({"UNCHANGEDSINCE": arguments.number})
            unchanged_since = options.get("UNCHANGEDSINCE")
            arguments.space()
            self._connection.enabled.add("CONDSTORE")
        sign = "+" if arguments.skip(b"+") else "-" if arguments.skip(b"-") else ""
        arguments.expect(b"FLAGS")
        is_silent = arguments.skip(b".SILENT")
        arguments.space()
        flags = arguments.flags()
        arguments.end()
        member = self.access.user if self.access.is_shared else ""
        selected, change = self.selected, _flags_change(sign, flags, member)
        if sign != "-" and not flags <= SYSTEM_FLAGS:
            # First for all messages, so that a refused command changes none.
            present = await self._flags_present(uids)
            added = {flag for old in present for flag in change(old) - old}
            check_folder_keywords(selected.flags_in_use, added)
        # Changes by others are reported even with SILENT (RFC 9051, 6.4.6).
        unreported = await selected.with_unreported_flags(uids) if is_silent else None
        modified: list[int] = []
        async for batch in mailbox.batches(uids, FLAGS_PER_MUTATION):
            changed, refused = await mailbox.editor.change_flags(
                selected.id, batch, change, unchanged_since=unchanged_since
            )
            modified += refused if command.by_uid else selected.numbers_of(refused)
            selected.mark_reported(changed)
            self._note_flags(changed)
            if sign != "-":
                await self._train_spam_filter(mailbox, flags, changed)
            await self._report_stored(changed, unreported, with_uid=command.by_uid)
        if modified:
            return f"[MODIFIED {await self._sequence_set(modified)}] Some messages have changed"
        return None

    async def _flags_present(self, uids: Sequence[int]) -> set[frozenset[str]]:
        """Return the distinct sets of flags that the messages with these UIDs have."""
        found = self.selected.mailbox.stream_flags(self.selected.id, uids)
        return {each.flags async for each in found}

    async def _report_stored(
        self, changed: Sequence[MessageFlags], unreported: set[int] | None, *, with_uid: bool
    ) -> None:
        """Report the result of STORE. With SILENT, only the messages in `unreported` get their flags."""
        if unreported is None:
            await self.report_flags(changed, with_uid=with_uid)
            return
        for each in changed:
            if each.uid in unreported:
                await self.report_flags([each], with_uid=with_uid)
            elif "CONDSTORE" in self._connection.enabled:
                number = self.selected.number_of(each.uid)
                await self._connection.say(
                    f"* {number} FETCH (UID {each.uid} MODSEQ ({each.modseq}))"
                )

    async def _train_spam_filter(
        self, mailbox: Mailbox[Edit], added: frozenset[str], changed: Sequence[MessageFlags]
    ) -> None:
        """Add training requests for the messages that these flags mark as junk or not junk."""
        folder_id = self.selected.id
        stated = {each.uid: stated_as_junk(added, each.flags, folder_id) for each in changed}
        has_keyword = marked_as_junk(added) is not None
        for is_junk in (True, False):
            if uids := [uid for uid, each in stated.items() if each is is_junk]:
                # The keyword of a message that was moved can be older than a correction.
                found = mailbox.messages(folder_id, uids)
                ids = [entry.id async for _, entry in found if has_keyword or entry.added is None]
                await TrainingRequests(mailbox).add(ids, is_spam=is_junk)

    async def _copy(self, command: Command) -> str | None:
        uids, target = await self._parse_transfer(command)
        selected = self.selected
        source = MailFolder(selected.mailbox, selected.id)
        new_uids = await self._context.mail.shared.exchange.copy(source, uids, target.editable())
        return f"{await self._copy_code(target, new_uids)} Done" if new_uids else None

    async def _move(self, command: Command) -> str | None:
        mailbox = self._writable()
        uids, target = await self._parse_transfer(command)
        source = MailFolder(mailbox, self.selected.id)
        new_uids = await self._context.mail.shared.exchange.move(source, uids, target.editable())
        if not new_uids:
            return None
        # The client must know the new UIDs before the messages disappear (RFC 6851, 4.3).
        await self._connection.say(f"* OK {await self._copy_code(target, new_uids)} Moved")
        return await self._report_removal()

    async def _copy_code(self, target: NamedFolder, new_uids: dict[int, int]) -> str:
        """Return the COPYUID response code, which maps the old UIDs of messages to their new UIDs."""
        old, new = await self._sequence_set(new_uids), await self._sequence_set(new_uids.values())
        return f"[COPYUID {target.folder.created} {old} {new}]"

    async def _parse_transfer(self, command: Command) -> tuple[Sequence[int], NamedFolder]:
        """Read the arguments of COPY or MOVE. Return the UIDs of the messages, and the target.

        Raises Refused if the target cannot take their keywords.
        """
        uids = self._parse_uids(command)
        command.arguments.space()
        name = command.arguments.mailbox()
        command.arguments.end()
        target = (await self._context.namespaces(self.access.user, name)).find(name, "TRYCREATE")
        target.access.require(Edit)
        if (target.mailbox.name, target.folder.id) != (self.access.owner, self.selected.id):
            flags = {flag for each in await self._flags_present(uids) for flag in each}
            await check_added_messages(self._context.listings, target.mailbox, target.status, flags)
        return uids, target

    # -- fetch --------------------------------------------------------------------------------------

    async def _fetch(self, command: Command) -> None:
        arguments = command.arguments
        arguments.space()
        messages = arguments.message_set()
        arguments.space()
        items = parse_items(arguments)
        readers = {"CHANGEDSINCE": arguments.number, "VANISHED": None}
        options = arguments.options(readers) if arguments.skip_spaces() else {}
        arguments.end()
        changed_since = options.get("CHANGEDSINCE")
        if "VANISHED" in options:
            is_enabled = "QRESYNC" in self._connection.enabled
            if not command.by_uid or not is_enabled or changed_since is None:
                raise BadCommand("VANISHED needs UID FETCH, CHANGEDSINCE and ENABLE QRESYNC")
            if not isinstance(messages, str):  # `$` does not contain deleted messages.
                await self.report_deleted(changed_since, messages)
        if changed_since is None:
            uids = self.selected.find(messages, are_uids=command.by_uid)
        else:
            items.append(Item("MODSEQ"))
            ranges = self.selected.uid_ranges(messages, are_uids=command.by_uid)
            uids = [each.uid for each in await self.selected.changed_since(changed_since, ranges)]
        names = {item.name for item in items}
        if "MODSEQ" in names:
            self._connection.enabled.add("CONDSTORE")
        has_condstore = "CONDSTORE" in self._connection.enabled
        marks_seen = not self.selected.is_read_only and not all(item.is_peek for item in items)
        if marks_seen:
            await self._mark_seen(uids)
            items.append(Item("FLAGS"))
        if has_condstore and (marks_seen or "FLAGS" in names):
            items.append(Item("MODSEQ"))
        # A change of flags is reported with the UID (RFC 7162, 3.1.4.1).
        if (command.by_uid or (marks_seen and has_condstore)) and "UID" not in names:
            items.insert(0, Item("UID"))
        by_name = {item.name: item for item in items}
        if by_name.keys() <= _LISTED.keys() and not self.selected.are_few(uids):
            await self._send_listed(uids, by_name)
        else:
            await self._send_responses(uids, list(by_name.values()))

    async def _send_listed(self, uids: Sequence[int], names: Iterable[str]) -> None:
        """Send UIDs and flags without reading the messages. Without CONDSTORE, clients poll all of them."""
        selected, listing = self.selected, await self.selected.listing()
        line = "* {0} FETCH (" + " ".join(map(_LISTED.__getitem__, names)) + ")\r\n"
        async for part in paced(self._context.environment, chunks(uids, _LISTED_PER_WRITE)):
            found = listing.flags_of(part)
            for flags in dict.fromkeys(found.values()):
                selected.note_flags(flags)
            await self._describe_new_flags()
            lines = (
                line.format(selected.number_of(uid), uid, self._flags_text(uid, flags))
                for uid, flags in found.items()
            )
            await self._connection.write("".join(lines).encode())

    async def _mark_seen(self, uids: Sequence[int]) -> None:
        mailbox, selected = self._writable(), self.selected
        async for batch in mailbox.batches(uids, FLAGS_PER_MUTATION):
            changed, _ = await mailbox.editor.change_flags(
                selected.id, batch, frozenset({SEEN}).union
            )
            selected.mark_reported(changed)

    async def _send_responses(self, uids: Sequence[int], items: list[Item]) -> None:
        """Send the responses. Raises Refused after the last one if it has skipped damaged messages."""
        batch: dict[int, AsyncIterator[bytes]] = {}
        damaged: list[int] = []
        # Only decoded content is held in memory. Other content is sent while it is read.
        is_decoded = any(item.name.startswith("BINARY") for item in items)
        holding = self._context.reader.holding(self.access.user) if is_decoded else nullcontext()
        sections = sum(item.section is not None for item in items)
        async for flags, entry in self._read_messages(uids, items):
            number = self.selected.number_of(flags.uid)
            if number is None:
                continue
            self.selected.note_flags(flags.flags)
            await self._describe_new_flags()
            message = FetchedMessage(
                self._context.reader,
                flags,
                self._flags_text(flags.uid, flags.flags),
                entry,
                self._connection.is_rev2,
            )
            respond = partial(message.response, number, items)
            if entry is not None and _is_large(entry, sections):
                with _noting_damage(damaged, flags.uid):
                    await message.check_encodings(items)
                    await self._write_batch(batch, damaged)
                    async with holding:
                        await self._write_large(respond)
                continue
            batch[flags.uid] = respond()
            if len(batch) == _CONCURRENT_RESPONSES:
                await self._write_batch(batch, damaged)
        await self._write_batch(batch, damaged)
        if damaged:
            listed = ",".join(map(str, sorted(damaged)[:_MAX_DAMAGED_UIDS]))
            # RFC 5530, 3
            raise Refused(f"[CORRUPTION] Some messages are damaged on the server: UID {listed}")

    async def _write_large(self, respond: Callable[[], AsyncIterator[bytes]]) -> None:
        """Write a response, after reading it once: it cannot be taken back if the message is damaged."""
        pieces, size = [], 0
        async for piece in respond():
            size += len(piece)
            if size <= _MAX_CHECKED_BYTES:
                pieces.append(piece)
        if size <= _MAX_CHECKED_BYTES:
            for piece in pieces:
                await self._connection.write(piece)
            return
        pieces.clear()
        try:
            async for piece in respond():
                await self._connection.write(piece)
        except ConnectionLost:
            raise
        except PennCloudError:
            # A response cannot be ended before the announced number of bytes.
            self._connection.transport.abortConnection()
            raise

    async def _read_messages(
        self, uids: Sequence[int], items: list[Item]
    ) -> AsyncIterator[tuple[MessageFlags, Entry | None]]:
        mailbox, folder_id = self.selected.mailbox, self.selected.id
        if all(item.name in _WITHOUT_ENTRY for item in items):
            async for each in mailbox.stream_flags(folder_id, uids):
                yield each, None
            return
        async for flags, entry in mailbox.messages(folder_id, uids):
            yield flags, entry

    async def _write_batch(
        self, responses: dict[int, AsyncIterator[bytes]], damaged: list[int]
    ) -> None:
        """Prepare the responses for some UIDs at the same time, write them in order, and remove them."""

        async def collect(uid: int) -> bytes:
            # NoSuchMessage: it has just been deleted.
            with suppress(NoSuchMessage), _noting_damage(damaged, uid):
                return b"".join([piece async for piece in responses[uid]])
            return b""

        for data in await gather(map(collect, responses)):
            await self._connection.write(data)
        responses.clear()


@contextmanager
def _noting_damage(damaged: list[int], uid: int) -> Iterator[None]:
    """Leave the block if it reads a damaged message, and add its UID to `damaged`."""
    with skipping_lost():
        yield
        return
    damaged.append(uid)


def _is_large(entry: Entry, sections: int) -> bool:
    """Return whether a response is too large to be held. Each section can be the whole message."""
    size = message_size(entry)
    return size > _MAX_HELD_BYTES or size * sections > _MAX_HELD_SECTIONS_BYTES


def _flags_change(
    sign: str, flags: frozenset[str], member: str
) -> Callable[[frozenset[str]], frozenset[str]]:
    """Return a function that applies STORE to a message's flags, ignoring case. It can raise Refused.

    `member` is the acting user if the mailbox belongs to a group.
    """
    by_lower = {flag.lower(): flag for flag in flags}

    def change(old: frozenset[str]) -> frozenset[str]:
        if sign == "-":
            return frozenset(flag for flag in old if flag.lower() not in by_lower)
        new = flags
        if sign == "+":
            new = old | {by_lower[each] for each in by_lower.keys() - map(str.lower, old)}
        check_keywords(old, new)
        return new

    return (lambda old: changed_by_member(old, change(old), member)) if member else change
