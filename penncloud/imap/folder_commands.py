"""IMAP commands for folders and quotas."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable
from contextlib import suppress

from attrs import frozen

from penncloud.imap.connection import Command, Connection, Methods
from penncloud.imap.context import ImapContext
from penncloud.imap.listing import (
    ListedName,
    ListRequest,
    list_names,
    parse_list,
    parse_lsub,
    parse_status_items,
)
from penncloud.imap.namespaces import NamedFolder, Namespaces
from penncloud.imap.syntax import Arguments, Refused, format_mailbox, quote
from penncloud.services.base.rights import Edit, Manage
from penncloud.services.mail.mailbox.folders import INBOX, MAX_NAME_CHARS, SEPARATOR
from penncloud.services.mail.sharing.shared_mailboxes import MailboxAccess


@frozen
class FolderCommands:
    """Executes the folder and quota commands of a logged-in user."""

    _context: ImapContext
    _connection: Connection
    _user: str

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

    async def _namespaces(self, *names: str) -> Namespaces:
        return await self._context.namespaces(self._user, *names)

    # -- changes ------------------------------------------------------------------------------------

    async def _create(self, command: Command) -> None:
        name = _parse_folder_name(command.arguments)
        command.arguments.end()
        namespaces = await self._namespaces(name)
        access, inner = namespaces.for_new(name)
        await access.require(Edit).folder_list.create(inner, is_subscribed=False)
        await self._report_spelling(namespaces.prefix(access) + inner, name)

    async def _report_spelling(self, name: str, used: str) -> None:
        """Tell the client if its name for a folder was normalized (RFC 9051, 6.3.9.7)."""
        if self._connection.is_rev2 and name != used:
            await self.list_one(name, used)

    async def _delete(self, command: Command) -> None:
        name = _parse_folder_name(command.arguments)
        command.arguments.end()
        found = _real_folder(await self._namespaces(name), name)
        await found.access.require(Edit).editor.delete_folder(found.folder.id)
        if not found.access.is_shared:
            await found.access.require(Manage).subscriptions.keep(found.folder)

    async def _rename(self, command: Command) -> None:
        name = _parse_folder_name(command.arguments)
        new_name = _parse_folder_name(command.arguments)
        command.arguments.end()
        namespaces = await self._namespaces(name, new_name)
        found = _real_folder(namespaces, name)
        mailbox, (access, inner) = found.access.require(Edit), namespaces.for_new(new_name)
        if access.owner != mailbox.name:
            raise Refused("[CANNOT] A folder stays with its owner. Move its messages instead")
        if found.folder.id == INBOX:
            # The inbox stays with the folders in it, and its messages move (RFC 9051, 6.3.6).
            folder = await mailbox.folder_list.create(inner)
            uids = [each.uid async for each in mailbox.flags(INBOX)]
            await mailbox.editor.move(INBOX, uids, folder.id)
        else:
            await mailbox.folder_list.rename(found.folder.id, inner)
        await self._report_spelling(namespaces.prefix(access) + inner, new_name)

    async def _subscribe(self, command: Command) -> None:
        name = _parse_folder_name(command.arguments)
        command.arguments.end()
        namespaces = await self._namespaces(name)
        if not namespaces.is_level(name):  # Clients subscribe to the parents, too.
            await namespaces.subscribe(
                namespaces.find(name, is_selectable=False), is_subscribed=True
            )

    async def _unsubscribe(self, command: Command) -> None:
        """Execute UNSUBSCRIBE. It succeeds for any name, because clients send it after DELETE and RENAME."""
        name = _parse_folder_name(command.arguments)
        command.arguments.end()
        if len(name) <= MAX_NAME_CHARS:
            own = self._context.mail.shared.own(self._user).require(Manage)
            await own.subscriptions.forget(name)
        namespaces = await self._namespaces(name)
        with suppress(Refused):
            await namespaces.subscribe(
                namespaces.find(name, is_selectable=False), is_subscribed=False
            )

    # -- lists --------------------------------------------------------------------------------------

    async def _namespace(self, command: Command) -> None:
        command.arguments.end()
        root = (await self._namespaces()).shared_root
        shared = f'(("{root}/" "/"))' if root else "NIL"
        await self._connection.say(f'* NAMESPACE (("" "/")) NIL {shared}')

    async def _list(self, command: Command) -> None:
        command.arguments.space()
        request = parse_list(command.arguments)
        if request.patterns == ("",) and not request.is_extended:
            # The client asks for the separator (RFC 9051, 6.3.9).
            await self._say_listed("LIST", "", ("\\Noselect",))
            return
        namespaces = await self._namespaces()
        by_name = {each.name: each for each in namespaces.folders()}
        criteria = " ".join(f'"{each}"' for each in sorted(request.selection)).encode()
        for each in await self._list_names(namespaces, request):
            extension = b' ("CHILDINFO" (%b))' % criteria if each.has_selected_children else b""
            await self._say_listed("LIST", each.name, each.attributes, extension)
            folder = each.folder
            if request.status and each.is_selected and folder and folder.is_selectable:
                await self._send_status(each.name, by_name[each.name], request.status)

    async def _lsub(self, command: Command) -> None:
        command.arguments.space()
        request = parse_lsub(command.arguments)
        for each in await self._list_names(await self._namespaces(), request):
            # Here \Noselect also marks a name that is not subscribed (RFC 3501, 6.3.9).
            attributes = each.attributes if each.is_selected else ("\\Noselect", "\\HasChildren")
            await self._say_listed("LSUB", each.name, attributes)

    async def _list_names(self, namespaces: Namespaces, request: ListRequest) -> list[ListedName]:
        folders = [*(each.listed for each in namespaces.folders()), *namespaces.levels()]
        subscribed = await namespaces.subscribed() if request.needs_subscriptions else ()
        return await self._context.environment.run_in_thread(
            list_names, folders, subscribed, request
        )

    async def list_one(self, name: str, used: str) -> None:
        """Send a folder's LIST response, with OLDNAME if the client `used` another name (RFC 9051, 6.3.2)."""
        extension = b"" if used == name else b' ("OLDNAME" (%b))' % self._format_name(used)
        for each in await self._list_names(await self._namespaces(name), ListRequest("", (name,))):
            if each.name == name:  # As a pattern, the name may match others.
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
        await self._send_status(name, (await self._namespaces(name)).find(name), items)

    async def _send_status(self, name: str, found: NamedFolder, items: tuple[str, ...]) -> None:
        mailbox, status = found.mailbox, found.status
        values = {
            "MESSAGES": status.messages,
            "UIDNEXT": status.last_uid + 1,
            "UIDVALIDITY": status.folder.created,
            "UNSEEN": status.unseen,
            "HIGHESTMODSEQ": status.modseq,
            "APPENDLIMIT": self._context.max_message_bytes,
        }
        if not {"SIZE", "DELETED", "DELETED-STORAGE"}.isdisjoint(items):
            listing = await self._context.listings.read(mailbox, status)
            deleted = listing.with_flag("\\Deleted")
            values["SIZE"], values["DELETED"] = listing.message_bytes, len(deleted)
            if "DELETED-STORAGE" in items:  # RFC 9208, 4.1.4
                messages = mailbox.messages(status.folder.id, deleted)
                size = sum([entry.size async for _, entry in messages])
                values["DELETED-STORAGE"] = _kibibytes(size)
        if "HIGHESTMODSEQ" in items:
            self._connection.enabled.add("CONDSTORE")  # RFC 7162, 3.1
        if "RECENT" in items:
            values["RECENT"] = await self._count_recent(found)
        text = " ".join(f"{item} {values[item]}" for item in items)
        await self._connection.say(b"* STATUS %b (%b)" % (self._format_name(name), text.encode()))

    async def _count_recent(self, found: NamedFolder) -> int:
        mailbox, status = found.mailbox, found.status
        if not status.listed_uid:
            return status.messages
        if status.listed_uid >= status.last_uid:
            return 0
        uids = (await self._context.listings.read(mailbox, status)).uids
        return len(uids) - bisect_right(uids, status.listed_uid)

    # -- quotas -------------------------------------------------------------------------------------

    async def _get_quota_root(self, command: Command) -> None:
        """Execute GETQUOTAROOT. All folders of an owner, even future ones, share a quota (RFC 9208, 4.1.2).

        The quota root is "" for the user's own folders, and the group's name for a group's folders.
        """
        command.arguments.space()
        name = command.arguments.mailbox()
        command.arguments.end()
        access = (await self._namespaces(name)).owner_of(name)
        await self._connection.say(b"* QUOTAROOT %b %b" % (self._format_name(name), _root(access)))
        # Thunderbird asks this of each folder that it selects. It takes an empty list for a syntax error,
        # as the grammar of RFC 9208 does. If the folder is empty, it then closes the connection.
        await self._send_quota(access, only_if_limited=self._connection.has_selected_folder)

    async def _get_quota(self, command: Command) -> None:
        command.arguments.space()
        root = command.arguments.astring().decode("ascii", "replace")
        command.arguments.end()
        if root == self._user:
            raise Refused("[NONEXISTENT] This quota root does not exist")
        await self._send_quota(await self._context.mail.shared.open(root or self._user, self._user))

    async def _send_quota(self, access: MailboxAccess, *, only_if_limited: bool = False) -> None:
        usage = await self._context.quotas.usage(access.owner)
        if only_if_limited and not usage.quota:
            return
        limit = f"STORAGE {_kibibytes(usage.total)} {usage.quota // 1024}" if usage.quota else ""
        await self._connection.say(b"* QUOTA %b (%b)" % (_root(access), limit.encode()))

    async def _set_quota(self, command: Command) -> None:
        raise Refused("[NOPERM] Only administrators can change quotas")


def _real_folder(namespaces: Namespaces, name: str) -> NamedFolder:
    """Return a folder to rename or delete. Raises Refused."""
    if namespaces.is_level(name):
        raise Refused("[NOPERM] This name only contains the mailboxes of groups")
    return namespaces.find(name, is_selectable=False)


def _root(access: MailboxAccess) -> bytes:
    return quote(access.name if access.is_shared else "")


def _kibibytes(size_bytes: int) -> int:
    return -(-size_bytes // 1024)


def _parse_folder_name(arguments: Arguments) -> str:
    """Parse a folder name. Clients may append a separator if the folder will have subfolders."""
    arguments.space()
    return arguments.mailbox().removesuffix(SEPARATOR)
