"""IMAP namespaces: maps folder names to a user's own folders and to group folders (RFC 2342).

The folders of the group or delegating user NAME are below `Shared/NAME/`. For a user who has a folder with
the name `Shared`, the namespace is `Shared (2)`, so no folder hides another one.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.imap.syntax import Refused
from penncloud.services.base.concurrency import gather
from penncloud.services.base.rights import Edit, Manage, Read
from penncloud.services.mail.mailbox.folders import (
    SEPARATOR,
    Folder,
    normal_name,
    same_name,
    unused_name,
)
from penncloud.services.mail.mailbox.mailbox import FolderStatus, Mailbox
from penncloud.services.mail.sharing.exchange import MailFolder
from penncloud.services.mail.sharing.shared_mailboxes import (
    ListedMailbox,
    MailboxAccess,
    SharedMailboxes,
)

_SHARED: Final = "Shared"


@frozen
class NamedFolder:
    """A folder together with the full name under which the IMAP client sees it."""

    access: MailboxAccess
    status: FolderStatus
    name: str

    @property
    def mailbox(self) -> Mailbox[Read]:
        return self.access.mailbox

    @property
    def folder(self) -> Folder:
        return self.status.folder

    def editable(self) -> MailFolder[Edit]:
        """Return the folder with write access. Raises NotAllowed."""
        return MailFolder(self.access.require(Edit), self.folder.id)

    @property
    def listed(self) -> Folder:
        """The folder as LIST shows it: a shared one has its full name and no special-use role.

        With a role, clients would take a group's folder for the user's.
        """
        if not self.access.is_shared:
            return self.folder
        return replace(self.folder, name=self.name, role="")


@frozen
class Namespaces:
    """A snapshot of a user's own and shared folders, addressed by their IMAP names."""

    _own: ListedMailbox
    _shared: Sequence[ListedMailbox]

    @classmethod
    async def read(cls, mailboxes: SharedMailboxes, user: str, names: Sequence[str]) -> Namespaces:
        """Load a user's folders, and those of the shared mailboxes that `names` need. No names: of all."""
        access = mailboxes.own(user)
        owners = {_owner_in(each) for each in names if each.startswith(_SHARED)}
        named = await gather(mailboxes.find_shared(each, user) for each in sorted(owners))
        # For other names, `shared_root` has to tell whether anything is shared.
        needs_all = not names or not all(named)
        own = ListedMailbox(access, await access.mailbox.overview(with_groups=needs_all))
        if needs_all:
            return cls(own, await mailboxes.of(user, own.overview))
        return cls(own, [each for each in named if each])

    @property
    def shared_root(self) -> str:
        """The first level of the names of shared folders, or "" if the user has none."""
        if not self._shared:
            return ""
        names = (each.folder.name.partition(SEPARATOR)[0] for each in self._own.overview.folders)
        # Names that differ in case are different folders.
        return unused_name(_SHARED, {x.casefold() for x in names if x.startswith(_SHARED)})

    def prefix(self, access: MailboxAccess) -> str:
        """Return the namespace prefix of a mailbox's folder names, such as `Shared/GROUP/`."""
        return SEPARATOR.join((self.shared_root, access.name, "")) if access.is_shared else ""

    def folders(self) -> list[NamedFolder]:
        return [each for mailbox in (self._own, *self._shared) for each in self._named(mailbox)]

    def _named(self, mailbox: ListedMailbox) -> list[NamedFolder]:
        access, prefix = mailbox.access, self.prefix(mailbox.access)
        return [NamedFolder(access, x, prefix + x.folder.name) for x in mailbox.overview.folders]

    def levels(self) -> list[Folder]:
        """Return the virtual parents of shared folders, such as `Shared/GROUP`, as unselectable folders."""
        names = [self.prefix(each.access).removesuffix(SEPARATOR) for each in self._shared]
        names += [self.shared_root] if names else []
        return [Folder("", name, 0, is_selectable=False) for name in names]

    def is_level(self, name: str) -> bool:
        return any(each.name == name for each in self.levels())

    def _locate(self, name: str) -> tuple[ListedMailbox | None, str]:
        """Split an IMAP folder name into its mailbox (the user's or a group's) and the name within it."""
        root, _, rest = name.partition(SEPARATOR)
        if not root or root != self.shared_root:
            return self._own, name
        group, _, inner = rest.partition(SEPARATOR)
        return next((x for x in self._shared if x.access.name == group and inner), None), inner

    def owner_of(self, name: str) -> MailboxAccess:
        """Return the mailbox (a group's or the user's) that a folder name belongs to; default: the user's."""
        return (self._locate(name)[0] or self._own).access

    def for_new(self, name: str) -> tuple[MailboxAccess, str]:
        """Return the mailbox in which to create the folder `name`, and the name relative to that mailbox.

        Raises Refused, NotAllowed.
        """
        mailbox, inner = self._locate(name)
        if mailbox is None:
            raise Refused(f"[NOPERM] In {self.shared_root}, folders belong to one of your groups")
        mailbox.access.require(Edit)
        return mailbox.access, normal_name(inner)

    def find(
        self, name: str, code: str = "NONEXISTENT", *, is_selectable: bool = True
    ) -> NamedFolder:
        """Return the folder with this name. If there is none, raise Refused with the given response code.

        `is_selectable`: ignore folders that cannot contain messages.
        """
        mailbox, inner = self._locate(name)
        found = [
            each
            for each in (self._named(mailbox) if mailbox else ())
            if same_name(each.folder.name, inner)
            and (each.folder.is_selectable or not is_selectable)
        ]
        if not found:
            raise Refused(f"[{code}] This mailbox does not exist")
        # The names of stored folders can differ only in their spelling.
        return min(found, key=lambda each: each.folder.name != inner)

    async def subscribed(self) -> Collection[str]:
        """Return the normalized names of subscribed folders. Shared folders are subscribed by default."""
        subscriptions = self._own.access.require(Manage).subscriptions
        names = await subscriptions.names(each.folder for each in self._own.overview.folders)
        hidden = await gather(subscriptions.hidden(each.access.owner) for each in self._shared)
        for mailbox, ids in zip(self._shared, hidden, strict=True):
            shown = (each for each in self._named(mailbox) if each.folder.id not in ids)
            names.update(normal_name(each.name) for each in shown if each.folder.is_selectable)
        return names

    async def subscribe(self, found: NamedFolder, *, is_subscribed: bool) -> None:
        own = self._own.access.require(Manage)
        if found.access.is_shared:
            existing = {each.folder.id for each in await found.mailbox.folders()}
            await own.subscriptions.show(
                found.access.owner, existing, found.folder.id, is_shown=is_subscribed
            )
        else:
            await own.folder_list.subscribe(found.folder.id, is_subscribed=is_subscribed)


def _owner_in(name: str) -> str:
    """Return the second level of a name. In a shared folder's name, it is the owner of the mailbox."""
    return name.partition(SEPARATOR)[2].partition(SEPARATOR)[0]
