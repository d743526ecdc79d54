"""IMAP commands for folders, for quotas, and for adding messages."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Final

from attrs import frozen

from penncloud.imap.command import Command, Methods
from penncloud.imap.connection import Connection
from penncloud.imap.context import ImapContext, Refused, find_folder_by_name
from penncloud.imap.fetch import message_size
from penncloud.imap.listing import (
    ListedFolder,
    ListRequest,
    list_folders,
    parse_list,
    parse_status_items,
)
from penncloud.imap.syntax import Arguments, BadCommand, format_mailbox
from penncloud.services.mail.folders import SEPARATOR, Folder
from penncloud.services.mail.mailbox import Mailbox, NewEntry, mailbox_reference
from penncloud.services.mail.mailbox_reader import FolderStatus
from penncloud.services.mail.summary import HEAD_BYTES, summarize

# Time for the client to send more of a message.
_UPLOAD_TIMEOUT_S: Final = 120.0


@frozen
class FolderCommands:
    """Executes the commands of a logged-in user."""

    _context: ImapContext
    _connection: Connection
    mailbox: Mailbox

    def methods(self) -> Methods:
        return {
            "CREATE": self._create,
            "DELETE": self._delete,
            "RENAME": self._rename,
            "SUBSCRIBE": self._subscribe,
            "UNSUBSCRIBE": self._subscribe,
            "NAMESPACE": self._namespace,
            "LIST": self._list,
            "LSUB": self._lsub,
            "STATUS": self._status,
            "GETQUOTA": self._get_quota,
            "GETQUOTAROOT": self._get_quota_root,
            "SETQUOTA": self._set_quota,
            "APPEND": self._append,
        }

    # -- changes ------------------------------------------------------------------------------------

    async def _create(self, command: Command) -> None:
        name = _parse_folder_name(command.arguments)
        command.arguments.end()
        await self.mailbox.create_folder(name, is_subscribed=False)

    async def _delete(self, command: Command) -> None:
        name = _parse_folder_name(command.arguments)
        command.arguments.end()
        await self.mailbox.delete_folder(await self._find_id(name))

    async def _rename(self, command: Command) -> None:
        name = _parse_folder_name(command.arguments)
        new_name = _parse_folder_name(command.arguments)
        command.arguments.end()
        await self.mailbox.rename_folder(await self._find_id(name), new_name)

    async def _subscribe(self, command: Command) -> None:
        name = _parse_folder_name(command.arguments)
        command.arguments.end()
        is_subscribed = command.name == "SUBSCRIBE"
        await self.mailbox.subscribe(await self._find_id(name), is_subscribed=is_subscribed)

    async def _find_id(self, name: str) -> str:
        status = await find_folder_by_name(self.mailbox, name, is_selectable=False)
        return status.folder.id

    # -- lists --------------------------------------------------------------------------------------

    async def _namespace(self, command: Command) -> None:
        command.arguments.end()
        await self._connection.say('* NAMESPACE (("" "/")) NIL NIL')

    async def _list(self, command: Command) -> None:
        command.arguments.space()
        await self._send_list(parse_list(command.arguments), "LIST")

    async def _lsub(self, command: Command) -> None:
        arguments = command.arguments
        arguments.space()
        pattern = arguments.mailbox()
        arguments.space()
        pattern += arguments.pattern()
        arguments.end()
        await self._send_list(ListRequest((pattern,), only_subscribed=True), "LSUB")

    async def _send_list(self, request: ListRequest, response: str) -> None:
        statuses = {status.folder.id: status for status in await self.mailbox.folders()}
        if request.patterns == ("",):
            # Ask for the separator (RFC 9051, 6.3.9.2).
            await self._connection.say(f'* {response} (\\Noselect) "{SEPARATOR}" ""')
            return
        for each in list_folders([status.folder for status in statuses.values()], request):
            await self._connection.say(self._format_folder(response, each))
            if request.status and each.folder.is_selectable:
                await self._send_status(statuses[each.folder.id], request.status)

    async def list_selected(self, folder: Folder) -> None:
        """Describe a folder that the client opens (RFC 9051, 6.3.2)."""
        for each in list_folders([folder], ListRequest((folder.name,))):
            await self._connection.say(self._format_folder("LIST", each))

    def _format_folder(self, response: str, listed: ListedFolder) -> bytes:
        attributes = " ".join(listed.attributes)
        return f'* {response} ({attributes}) "{SEPARATOR}" '.encode() + self._format_name(
            listed.folder.name
        )

    def _format_name(self, name: str) -> bytes:
        return format_mailbox(
            name, is_utf8=bool({"IMAP4REV2", "UTF8=ACCEPT"} & self._connection.enabled)
        )

    async def _status(self, command: Command) -> None:
        arguments = command.arguments
        arguments.space()
        name = arguments.mailbox()
        arguments.space()
        items = parse_status_items(arguments)
        arguments.end()
        await self._send_status(await find_folder_by_name(self.mailbox, name), items)

    async def _send_status(self, status: FolderStatus, items: tuple[str, ...]) -> None:
        values = {
            "MESSAGES": status.messages,
            "UIDNEXT": status.last_uid + 1,
            "UIDVALIDITY": status.folder.created,
            "UNSEEN": status.unread,
            "HIGHESTMODSEQ": status.modseq,
            "APPENDLIMIT": self._context.max_message_bytes,
        }
        folder_id = status.folder.id
        if "SIZE" in items:
            values["SIZE"] = sum(
                [message_size(entry) async for _, entry in self.mailbox.entries(folder_id)]
            )
        if "DELETED" in items:
            deleted = ["\\Deleted" in each.flags async for each in self.mailbox.flags(folder_id)]
            values["DELETED"] = sum(deleted)
        if "RECENT" in items:
            recent = self.mailbox.flags(folder_id, status.listed_uid + 1)
            values["RECENT"] = len([each async for each in recent])
        text = " ".join(f"{item} {values[item]}" for item in items)
        await self._connection.say(
            b"* STATUS %b (%b)" % (self._format_name(status.folder.name), text.encode())
        )

    # -- quotas -------------------------------------------------------------------------------------

    async def _get_quota_root(self, command: Command) -> None:
        """All folders of a user have the same quota, in the root ""."""
        command.arguments.space()
        name = command.arguments.mailbox()
        command.arguments.end()
        status = await find_folder_by_name(self.mailbox, name)
        await self._connection.say(b'* QUOTAROOT %b ""' % self._format_name(status.folder.name))
        await self._send_quota()

    async def _get_quota(self, command: Command) -> None:
        command.arguments.space()
        root = command.arguments.astring()
        command.arguments.end()
        if root:
            raise Refused("[NONEXISTENT] This quota root does not exist")
        await self._send_quota()

    async def _send_quota(self) -> None:
        usage = await self._context.local_delivery.quotas.usage(self.mailbox.name)
        limit = f"STORAGE {-(-usage.total // 1024)} {usage.quota // 1024}" if usage.quota else ""
        await self._connection.say(f'* QUOTA "" ({limit})')

    async def _set_quota(self, command: Command) -> None:
        raise Refused("[NOPERM] Only administrators can change quotas")

    # -- messages -----------------------------------------------------------------------------------

    async def _append(self, command: Command) -> str:
        arguments, literal = command.arguments, command.literal
        arguments.space()
        name = arguments.mailbox()
        flags: frozenset[str] = frozenset()
        date = None
        if arguments.skip(b" "):
            if arguments.peek(b"("):
                flags = arguments.flags()
                arguments.skip(b" ")
            if arguments.peek(b'"'):
                date = arguments.date_time()
        arguments.end()
        if literal is None:
            raise BadCommand("missing message")
        status = await find_folder_by_name(self.mailbox, name, "TRYCREATE")
        if literal.remaining > self._context.max_message_bytes:
            limit = self._context.max_message_bytes
            raise Refused(f"[TOOBIG] The message is larger than {limit} bytes")
        await self._context.local_delivery.quotas.check(self.mailbox.name, literal.remaining)
        uid = await self._store(
            status.folder.id, flags, date, self._connection.read_literal(literal, _UPLOAD_TIMEOUT_S)
        )
        return f"[APPENDUID {status.folder.created} {uid}] Done"

    async def _store(
        self,
        folder_id: str,
        flags: frozenset[str],
        date: float | None,
        content: AsyncIterator[bytes],
    ) -> int | None:
        writer = await self._context.local_delivery.bodies.open()
        head = bytearray()
        try:
            async for piece in content:
                head += piece[: HEAD_BYTES - len(head)]
                await writer.write(piece)
        except BaseException:
            await writer.abort()
            raise
        reference = mailbox_reference("inbox", self.mailbox.name)
        await writer.finish([reference])
        summary = await self._context.environment.run_in_thread(summarize, bytes(head), writer.size)
        new_entry = NewEntry(writer.message_id, writer.message_id, summary, flags=flags, date=date)
        uid = await self.mailbox.add(folder_id, new_entry)
        await writer.settle()
        return uid


def _parse_folder_name(arguments: Arguments) -> str:
    """Read a name. Clients may add a separator to the name of a folder that will contain others."""
    arguments.space()
    return arguments.mailbox().removesuffix(SEPARATOR)
