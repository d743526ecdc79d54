"""IMAP commands for folders and quotas."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable
from contextlib import suppress

from attrs import frozen
from msgspec.structs import replace

from penncloud.imap.command import Command, Methods
from penncloud.imap.connection import Connection
from penncloud.imap.context import ImapContext, find_folder_by_name
from penncloud.imap.listing import (
    ListedName,
    ListRequest,
    list_names,
    parse_list,
    parse_lsub,
    parse_status_items,
)
from penncloud.imap.syntax import Arguments, Refused, format_mailbox
from penncloud.services.mail.folders import INBOX, MAX_NAME_CHARS, SEPARATOR, Folder, normal_name
from penncloud.services.mail.mailbox import Mailbox
from penncloud.services.mail.mailbox_reader import FolderStatus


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
            "UNSUBSCRIBE": self._unsubscribe,
            "NAMESPACE": self._namespace,
            "LIST": self._list,
            "LSUB": self._lsub,
            "STATUS": self._status,
            "GETQUOTA": self._get_quota,
            "GETQUOTAROOT": self._get_quota_root,
            "SETQUOTA": self._set_quota,
        }

    # -- changes ------------------------------------------------------------------------------------

    async def _create(self, command: Command) -> None:
        name = _parse_folder_name(command.arguments)
        command.arguments.end()
        folder = await self.mailbox.folder_list.create(normal_name(name), is_subscribed=False)
        await self._report_spelling(name, folder)

    async def _report_spelling(self, name: str, folder: Folder) -> None:
        """Tell the client if its name for a folder was normalized (RFC 9051, 6.3.9.7)."""
        if self._connection.is_rev2 and name != folder.name:
            await self.list_one(folder, name)

    async def _delete(self, command: Command) -> None:
        name = _parse_folder_name(command.arguments)
        command.arguments.end()
        folder = await self._find(name)
        await self.mailbox.delete_folder(folder.id)
        await self.mailbox.subscriptions.keep(folder)

    async def _rename(self, command: Command) -> None:
        name = _parse_folder_name(command.arguments)
        new_name = _parse_folder_name(command.arguments)
        command.arguments.end()
        folder = await self._find(name)
        if folder.id == INBOX:
            # The inbox stays with the folders in it, and its messages move (RFC 9051, 6.3.6).
            folder = await self.mailbox.folder_list.create(normal_name(new_name))
            uids = [each.uid async for each in self.mailbox.flags(INBOX)]
            await self.mailbox.move(INBOX, uids, folder.id)
        else:
            await self.mailbox.folder_list.rename(folder.id, normal_name(new_name))
            folder = replace(folder, name=normal_name(new_name))
        await self._report_spelling(new_name, folder)

    async def _subscribe(self, command: Command) -> None:
        name = _parse_folder_name(command.arguments)
        command.arguments.end()
        await self.mailbox.folder_list.subscribe((await self._find(name)).id, is_subscribed=True)

    async def _unsubscribe(self, command: Command) -> None:
        """This succeeds for any name, because programs send it after DELETE and RENAME."""
        name = _parse_folder_name(command.arguments)
        command.arguments.end()
        if len(name) <= MAX_NAME_CHARS:
            await self.mailbox.subscriptions.forget(name)
        with suppress(Refused):
            await self.mailbox.folder_list.subscribe(
                (await self._find(name)).id, is_subscribed=False
            )

    async def _find(self, name: str) -> Folder:
        return (await find_folder_by_name(self.mailbox, name, is_selectable=False)).folder

    # -- lists --------------------------------------------------------------------------------------

    async def _namespace(self, command: Command) -> None:
        command.arguments.end()
        await self._connection.say('* NAMESPACE (("" "/")) NIL NIL')

    async def _list(self, command: Command) -> None:
        command.arguments.space()
        request = parse_list(command.arguments)
        if request.patterns == ("",) and not request.is_extended:
            # The client asks for the separator (RFC 9051, 6.3.9).
            await self._say_listed("LIST", "", ("\\Noselect",))
            return
        statuses = {status.folder.id: status for status in await self.mailbox.folders()}
        criteria = " ".join(f'"{each}"' for each in sorted(request.selection)).encode()
        for each in await self._list_names(statuses.values(), request):
            extension = b' ("CHILDINFO" (%b))' % criteria if each.has_selected_children else b""
            await self._say_listed("LIST", each.name, each.attributes, extension)
            folder = each.folder
            if request.status and each.is_selected and folder and folder.is_selectable:
                await self._send_status(each.name, statuses[folder.id], request.status)

    async def _lsub(self, command: Command) -> None:
        command.arguments.space()
        request = parse_lsub(command.arguments)
        for each in await self._list_names(await self.mailbox.folders(), request):
            # Here \Noselect also marks a name that is not subscribed (RFC 3501, 6.3.9).
            attributes = each.attributes if each.is_selected else ("\\Noselect", "\\HasChildren")
            await self._say_listed("LSUB", each.name, attributes)

    async def _list_names(
        self, statuses: Iterable[FolderStatus], request: ListRequest
    ) -> list[ListedName]:
        folders = [status.folder for status in statuses]
        subscribed = (
            await self.mailbox.subscriptions.names(folders) if request.needs_subscriptions else ()
        )
        return await self._context.environment.run_in_thread(
            list_names, folders, subscribed, request
        )

    async def list_one(self, folder: Folder, name: str) -> None:
        """Describe a folder for which the client has used this name (RFC 9051, 6.3.2)."""
        extension = b"" if name == folder.name else b' ("OLDNAME" (%b))' % self._format_name(name)
        request = ListRequest("", (folder.name,))
        for each in await self._list_names(await self.mailbox.folders(), request):
            if each.name == folder.name:  # As a pattern, the name may match others.
                await self._say_listed("LIST", each.name, each.attributes, extension)

    async def _say_listed(
        self, response: str, name: str, attributes: Iterable[str], extension: bytes = b""
    ) -> None:
        start = f'* {response} ({" ".join(attributes)}) "{SEPARATOR}" '
        await self._connection.say(start.encode() + self._format_name(name) + extension)

    def _format_name(self, name: str) -> bytes:
        return format_mailbox(name, is_utf8=self._connection.is_utf8)

    async def _status(self, command: Command) -> None:
        arguments = command.arguments
        arguments.space()
        name = arguments.mailbox()
        arguments.space()
        items = parse_status_items(arguments)
        arguments.end()
        await self._send_status(name, await find_folder_by_name(self.mailbox, name), items)

    async def _send_status(self, name: str, status: FolderStatus, items: tuple[str, ...]) -> None:
        values = {
            "MESSAGES": status.messages,
            "UIDNEXT": status.last_uid + 1,
            "UIDVALIDITY": status.folder.created,
            "UNSEEN": status.unread,
            "HIGHESTMODSEQ": status.modseq,
            "APPENDLIMIT": self._context.max_message_bytes,
        }
        if not {"SIZE", "DELETED", "DELETED-STORAGE"}.isdisjoint(items):
            listing = await self._context.listings.read(self.mailbox, status)
            deleted = listing.with_flag("\\Deleted")
            values["SIZE"], values["DELETED"] = listing.message_bytes, len(deleted)
            if "DELETED-STORAGE" in items:  # RFC 9208, 4.1.4
                messages = self.mailbox.messages(status.folder.id, deleted)
                size = sum([entry.size async for _, entry in messages])
                values["DELETED-STORAGE"] = _kibibytes(size)
        if "HIGHESTMODSEQ" in items:
            self._connection.enabled.add("CONDSTORE")  # RFC 7162, 3.1
        if "RECENT" in items:
            values["RECENT"] = await self._count_recent(status)
        text = " ".join(f"{item} {values[item]}" for item in items)
        await self._connection.say(b"* STATUS %b (%b)" % (self._format_name(name), text.encode()))

    async def _count_recent(self, status: FolderStatus) -> int:
        if not status.listed_uid:
            return status.messages
        if status.listed_uid >= status.last_uid:
            return 0
        uids = (await self._context.listings.read(self.mailbox, status)).uids
        return len(uids) - bisect_right(uids, status.listed_uid)

    # -- quotas -------------------------------------------------------------------------------------

    async def _get_quota_root(self, command: Command) -> None:
        """All folders have the same quota, in the root "", also future ones (RFC 9208, 4.1.2)."""
        command.arguments.space()
        name = command.arguments.mailbox()
        command.arguments.end()
        await self._connection.say(b'* QUOTAROOT %b ""' % self._format_name(name))
        await self._send_quota()

    async def _get_quota(self, command: Command) -> None:
        command.arguments.space()
        root = command.arguments.astring()
        command.arguments.end()
        if root:
            raise Refused("[NONEXISTENT] This quota root does not exist")
        await self._send_quota()

    async def _send_quota(self) -> None:
        usage = await self._context.quotas.usage(self.mailbox.name)
        limit = f"STORAGE {_kibibytes(usage.total)} {usage.quota // 1024}" if usage.quota else ""
        await self._connection.say(f'* QUOTA "" ({limit})')

    async def _set_quota(self, command: Command) -> None:
        raise Refused("[NOPERM] Only administrators can change quotas")


def _kibibytes(size_bytes: int) -> int:
    return -(-size_bytes // 1024)


def _parse_folder_name(arguments: Arguments) -> str:
    """Read a name. Clients may add a separator to the name of a folder that will contain others."""
    arguments.space()
    return arguments.mailbox().removesuffix(SEPARATOR)
