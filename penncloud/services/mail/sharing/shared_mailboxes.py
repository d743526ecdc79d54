"""Opens a mailbox for its user and their delegates, or for the members of its group.

Only the cell of the group, or that of the delegates, gives access, and it is read at each request. So access
ends with the membership or the delegation.

The mailbox of each member names the group or the delegating user in a cell that is read together with
the folders. It gives no right, and spares all other users a search for their groups. A mailbox that is
switched off gets no more mail, and its members see it until it is empty.

The row is like that of a user, so delivery, search, quota and deletion need no case for it. Read marks are
shared, so that a team sees what nobody has looked at. Who has sent or answered a message is a keyword, so
that it is copied and exported like all flags.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final, cast

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import TaskPool, gather
from penncloud.services.base.records import MARK
from penncloud.services.base.rights import Edit, Level, NotAllowed, Read, Right, check_right
from penncloud.services.common import Common
from penncloud.services.identity.accounts import NoSuchAccount, is_valid_name
from penncloud.services.identity.grants import member_right
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.rows import USER_ROWS, Group
from penncloud.services.mail.mailbox.cells import MAILBOX_ROWS, SHARED
from penncloud.services.mail.mailbox.delegates import DELEGATES, Delegate, find_delegate
from penncloud.services.mail.mailbox.listings import shown_overview
from penncloud.services.mail.mailbox.mailbox import Mailbox, OpenMailbox, Overview
from penncloud.services.mail.mailbox.row import MailboxClosed
from penncloud.services.mail.mailbox.subscriptions import UNSUBSCRIBED
from penncloud.services.mail.settings.mail_settings import change_settings, read_settings
from penncloud.services.mail.sharing.exchange import MessageTransfer
from penncloud.store.table import Subscription

_ANNOUNCED: Final = MAILBOX_ROWS.column(
    "announced", MARK, "the owner is a group, and its members have `folders/shared/`"
)
_MEMBERS_AT_ONCE: Final = 8


class NoSuchMailbox(PennCloudError):
    """The mailbox does not exist, or the user may not see it."""

    def __init__(self) -> None:
        super().__init__(tr("there is no such mailbox, or you are not a member of its group"))


@frozen
class MailboxAccess:
    """A user's access to a mailbox. `group` is None unless a group owns the mailbox."""

    mailbox: Mailbox[Read]
    user: str
    group: Group | None = None
    _username: str = ""  # of a delegating owner

    @property
    def name(self) -> str:
        """The owner's name in URLs and folder names. Unlike `owner`, it follows a rename."""
        return self._username or self.owner

    @property
    def owner(self) -> str:
        return self.mailbox.name

    @property
    def is_shared(self) -> bool:
        return self.owner != self.user

    @property
    def delegate(self) -> Delegate | None:
        """The user's grant, if this is the mailbox of another user."""
        return self.mailbox.row.delegate

    @property
    def right(self) -> Right:
        """The user's access level. Only a user's own mailbox grants MANAGE (forwarding, subscriptions)."""
        if self.group is None:
            return Right.EDIT if self.is_shared else Right.MANAGE
        return min(member_right(self.group, self.user), Right.EDIT)

    @property
    def can_edit(self) -> bool:
        return self.group is None or self.right >= Right.EDIT

    @property
    def has_settings(self) -> bool:
        """Whether the user may see and change the mailbox's settings and filters."""
        return self.can_edit and self.delegate is None

    def require_settings(self) -> Mailbox[Edit]:
        """Return the mailbox if the user `has_settings`, or raise NotAllowed."""
        if self.delegate is not None:
            raise NotAllowed(tr("a delegate cannot see or change settings and filters"))
        return self.require(Edit)

    async def editors(self) -> list[str]:
        """Return all users who can answer mail in the mailbox."""
        if group := self.group:
            return [each for each in group.members if member_right(group, each) >= Right.EDIT]
        row = self.mailbox.row
        return [
            self.owner,
            *(x.user for x in await row.get(DELEGATES) or () if x.until > row.now()),
        ]

    def require(self, level: type[Level]) -> Mailbox[Level]:
        """Return the mailbox if the user has the given access level to it, or raise NotAllowed.

        The result is typed for that level.
        """
        check_right(
            self.right, level, tr("you can only read the mailbox of {group}", group=self.owner)
        )
        return cast("Mailbox[Level]", self.mailbox)


@frozen
class ListedMailbox:
    """A mailbox with its folders."""

    access: MailboxAccess
    overview: Overview


@frozen
class SharedMailboxes:
    """Opens mailboxes for users. `_mailbox` returns that of an owner. Every method raises Unavailable."""

    _common: Common
    _mailbox: OpenMailbox

    @property
    def exchange(self) -> MessageTransfer:
        return MessageTransfer(self._common.quotas)

    def own(self, user: str) -> MailboxAccess:
        return MailboxAccess(self._mailbox(user), user)

    async def open(self, owner: str, user: str) -> MailboxAccess:
        """Return a mailbox that the user may read. The user's own takes no read. Raises NoSuchMailbox."""
        owner = self._common.renamed.key(owner)
        if user and owner == user:
            return self.own(user)
        group = await find_group(self._common.table, owner)
        if group is None:
            return await self._open_delegated(owner, user)
        if not member_right(group, user) or not await self._has_or_had_one(group):
            raise NoSuchMailbox
        return MailboxAccess(self._mailbox(owner), user, group)

    async def _open_delegated(self, owner: str, user: str) -> MailboxAccess:
        if not is_valid_name(owner):
            raise NoSuchMailbox
        mailbox = self._mailbox(owner)
        delegate = await find_delegate(mailbox.row, owner, user, mailbox.row.now())
        if delegate is None:
            raise NoSuchMailbox
        opened = Mailbox(mailbox.row.opened_by(delegate), mailbox.bodies)
        return MailboxAccess(opened, user, username=self._common.renamed.username(owner))

    async def check_owner(self, name: str) -> None:
        """Raise NoSuchAccount unless this is the name of a user, or of a group whose members see its mail."""
        if await self._common.accounts.exists(name):
            return
        group = await find_group(self._common.table, name)
        if group is None:
            raise NoSuchAccount(f"There is no account {name}.")
        if not await self._has_or_had_one(group):
            raise NoSuchAccount(
                f"The group {name} has no mailbox. Switch it on with “penncloud group set {name} --mailbox”."
            )

    async def all(self, user: str, *, only_inbox: bool = False) -> list[ListedMailbox]:
        """Return the user's own mailbox, then those of groups, and then those of delegating users.

        `only_inbox`: see `Mailbox.inbox_overview`.
        """
        own = self.own(user)
        overview = await shown_overview(own.mailbox, only_inbox=only_inbox)
        return [ListedMailbox(own, overview), *await self.of(user, overview, only_inbox=only_inbox)]

    async def of(
        self, user: str, own: Overview, *, only_inbox: bool = False
    ) -> list[ListedMailbox]:
        """Return the mailboxes that others share with a user. `own` is the user's overview, with groups."""
        groups = await self._common.groups.find_all(own.groups) if own.groups else []
        joined = [each for each in groups if user in each.members]
        asked = [(each.name, only_inbox and each.has_mailbox) for each in joined]
        overviews = await self._common.reads.map(self._overview, asked)
        found = [
            ListedMailbox(MailboxAccess(self._mailbox(group.name), user, group), overview)
            for group, overview in zip(joined, overviews, strict=True)
            if overview and _is_listed(group, overview)
        ]
        users = sorted(set(own.groups) - {each.name for each in groups})
        delegated = await gather(self._listed_delegated(each, user, only_inbox) for each in users)
        return [each for each in (*found, *delegated) if each is not None]

    async def find_shared(self, name: str, user: str) -> ListedMailbox | None:
        """Return one of the mailboxes `of` a user by its `MailboxAccess.name`, without unread counts."""
        with suppress(NoSuchMailbox, MailboxClosed):
            access = await self.open(name, user)
            if access.is_shared:
                overview = await access.mailbox.overview()
                if access.group is None or _is_listed(access.group, overview):
                    return ListedMailbox(access, overview)
        return None

    async def _listed_delegated(
        self, owner: str, user: str, only_inbox: bool
    ) -> ListedMailbox | None:
        with suppress(NoSuchMailbox, MailboxClosed):
            access = await self._open_delegated(owner, user)
            overview = await shown_overview(access.mailbox, only_inbox=only_inbox)
            return ListedMailbox(access, overview)
        return None

    async def follow_push(self, user: str, *, has_push: bool) -> None:
        """Turn push notifications for new mail on or off for a user's mailboxes. Raises MailboxClosed."""
        mailboxes = await self.all(user, only_inbox=True)
        await _set_has_push(self._mailbox(user), has_push)
        if not has_push:  # Other members of a group may have devices.
            return
        groups = [each.access.owner for each in mailboxes if each.access.group]
        states = await self._common.reads.map(self._has_push, groups)
        for name, is_on in zip(groups, states, strict=True):
            if not is_on:
                await _set_has_push(self._mailbox(name), True)

    async def _has_push(self, owner: str) -> bool:
        return (await read_settings(self._mailbox(owner))).has_push

    async def _overview(self, asked: tuple[str, bool]) -> Overview | None:
        owner, only_inbox = asked
        try:
            return await shown_overview(self._mailbox(owner), only_inbox=only_inbox)
        except MailboxClosed:
            return None

    def watch_access(
        self, access: MailboxAccess, changed: Callable[[], None]
    ) -> Sequence[Subscription]:
        """Call `changed` after each later change that can change the result of `open` for a shared mailbox.

        When a delegation expires, its job changes the mailbox.
        """
        if access.group is not None:
            return [self._common.group_watches.watch_user(access.user, [access.owner], changed)]
        rows = access.mailbox.row, USER_ROWS.open(self._common.table, access.owner)
        return [each.watch(lambda _: changed()) for each in rows]

    async def follow_group(self, name: str) -> None:
        """Add a group's mailbox to all members' lists when it is first switched on."""
        group, row = await find_group(self._common.table, name), self._mailbox(name).row
        if group is None or not group.has_mailbox or await row.get(_ANNOUNCED):
            return
        pool = TaskPool(_MEMBERS_AT_ONCE)
        for user in group.users:
            await pool.start(self._show, name, user)
        await pool.finish()
        with suppress(MailboxClosed):
            await row.write([_ANNOUNCED.mark()])

    async def follow_member(self, name: str, user: str, *, is_member: bool) -> None:
        """Show the mailbox of a group to a new member, or remove it from the list of a former one."""
        if not is_member:
            row = self._mailbox(user).row.even_if_closed
            await row.mutate([SHARED[name].delete(), UNSUBSCRIBED[name].delete()])
            return
        group = await find_group(self._common.table, name)
        if group is not None and await self._has_or_had_one(group):
            await self._show(name, user)

    async def _has_or_had_one(self, group: Group) -> bool:
        return group.has_mailbox or await self._mailbox(group.name).row.get(_ANNOUNCED) is not None

    async def _show(self, name: str, user: str) -> None:
        with suppress(MailboxClosed):
            await self._mailbox(user).row.write([SHARED[name].mark()])
        if await self._common.notifications.has_push(user):
            await _set_has_push(self._mailbox(name), True)


def _is_listed(group: Group, overview: Overview) -> bool:
    return group.has_mailbox or any(each.messages for each in overview.folders)


async def _set_has_push(mailbox: Mailbox[Edit], has_push: bool) -> None:
    """Set whether a new message in a mailbox triggers push notifications for its readers."""
    with suppress(MailboxClosed):
        if (await read_settings(mailbox)).has_push != has_push:
            await change_settings(mailbox, lambda old: replace(old, has_push=has_push))
