"""Maps a request's URL to a mailbox: the user's at `/mail`, or a shared one at `/mail/@OWNER`.

The live update topics `mail` and `mailbox:GROUP` report changes in these mailboxes. Each event, and the
beginning of its cursor, has the `overview_stamp`. A page that shows a different stamp reloads its list.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from functools import partial, wraps
from typing import Any
from weakref import WeakKeyDictionary

from attrs import field, frozen

from penncloud.services.base.rights import Edit, NotAllowed
from penncloud.services.cloud import Cloud
from penncloud.services.identity.accounts import find_unrevoked
from penncloud.services.identity.group_changes import AccessStamp, read_group_state
from penncloud.services.identity.logins.sessions import Session
from penncloud.services.identity.rows import USER_ROWS
from penncloud.services.mail.mailbox.cells import MAILBOX_ROWS, OVERVIEW
from penncloud.services.mail.mailbox.delegates import DELEGATES
from penncloud.services.mail.mailbox.folders import INBOX
from penncloud.services.mail.mailbox.mailbox import overview_stamp
from penncloud.services.mail.mailbox.row import MailboxClosed
from penncloud.services.mail.sharing.shared_mailboxes import MailboxAccess, NoSuchMailbox
from penncloud.store.table import Table
from penncloud.web.core.application import Application, ErrorStatuses
from penncloud.web.core.context import WebContext
from penncloud.web.core.request import WebRequest
from penncloud.web.core.topics import Batch, Event, Feed, FullyStampedFeed

_Handler = Callable[..., Awaitable[bytes | None]]


@frozen
class MailboxLocation:
    """A mailbox that the user has opened, with the URLs of its pages."""

    access: MailboxAccess

    @property
    def owner(self) -> str:
        return self.access.owner

    @property
    def is_shared(self) -> bool:
        return self.access.is_shared

    @property
    def url(self) -> str:
        return f"/mail/@{self.access.name}" if self.is_shared else "/mail"

    def folder_path(self, folder_id: str) -> str:
        return folder_path(folder_id, self.url)

    def target(self, other: MailboxLocation, folder_id: str) -> str:
        """Return the form value that names a folder, in this or another mailbox, as the target of a move."""
        return folder_id if other.owner == self.owner else f"{other.access.name}/{folder_id}"


def folder_path(folder_id: str, mail_url: str = "/mail") -> str:
    return mail_url if folder_id == INBOX else f"{mail_url}/{folder_id}"


_places: WeakKeyDictionary[WebRequest, MailboxLocation] = WeakKeyDictionary()


def place_of(request: WebRequest) -> MailboxLocation:
    """Return the mailbox, the user's own or a group's, that was opened for this request.

    The request's route must be registered with `MailboxRouter`.
    """
    return _places[request]


@frozen
class MailboxRouter:
    """Registers each webmail route for both personal and group mailboxes, with an access check."""

    _app: Application
    _context: WebContext

    def route(
        self,
        path: str,
        *,
        methods: Sequence[str] = ("GET",),
        is_for_readers: bool | None = None,
        is_personal: bool = False,
        is_for_delegates: bool | None = None,
        errors: ErrorStatuses | None = None,
        **options: Any,
    ) -> Callable[[_Handler], None]:
        """Register a route for all mailboxes, like `Application.route`, below `MailboxLocation.url`.

        is_for_readers: by default, the readers of a group may use GET, and nothing else.
        is_personal: the mailboxes of groups do not have this route.
        is_for_delegates: by default, they may use all routes except those below `/settings`.
        """
        is_setting = (
            path.startswith("/settings") if is_for_delegates is None else not is_for_delegates
        )
        needs_editor = "GET" not in methods if is_for_readers is None else not is_for_readers
        statuses = {NoSuchMailbox: 404, MailboxClosed: 404, NotAllowed: 403, **(errors or {})}
        shared = self._context.cloud.mail.shared

        async def open_mailbox(owner: str, user: str) -> MailboxAccess:
            access = await shared.open(owner, user)
            if needs_editor:
                access.require(Edit)
            if is_setting:
                access.require_settings()
            return access

        def register(handler: _Handler) -> None:
            @wraps(handler)
            async def respond(request: WebRequest, group: str = "", **values: Any) -> bytes | None:
                user = request.login.name
                _places[request] = MailboxLocation(await open_mailbox(group or user, user))
                request.rights.hold(partial(open_mailbox, group or user, user))
                return await handler(request, **values)

            for start in ["/mail"] if is_personal else ["/mail", "/mail/@<group>"]:
                self._app.route(start + path, methods=methods, errors=statuses, **options)(respond)

        return register


@frozen
class MailboxTopic:
    """Lets a page subscribe to live updates of a shared mailbox, as `mailbox:OWNER`.

    A stream without a current cursor begins with an event.
    """

    _cloud: Cloud

    async def feed(self, session: Session, parameter: str) -> Feed | None:
        try:
            access = await self._cloud.mail.shared.open(parameter, session.name)
        except NoSuchMailbox:
            return None
        if access.group is None:
            return _DelegatedFeed(access.owner, self._cloud.table, self._cloud.environment.now)
        return _MailboxFeed(parameter, self._cloud.table)


@frozen
class _DelegatedFeed:
    """Produces a live update event whenever the mailbox of a delegating user changes."""

    _owner: str
    _table: Table = field(eq=False)
    _now: Callable[[], float] = field(eq=False)

    @property
    def rows(self) -> Sequence[bytes]:
        return MAILBOX_ROWS.row(self._owner), USER_ROWS.row(self._owner)

    async def read(self, cursor: str, version: int) -> Batch:
        folders = await _read_stamp(self._table, self._owner)
        delegates = await MAILBOX_ROWS.open(self._table, self._owner).read(DELEGATES)
        active = sum(each.until > self._now() for each in delegates.value or ())
        account = await find_unrevoked(self._table, self._owner)
        stamp = AccessStamp(f"{delegates.version} {active} {account and account.version}")
        event = Event(folders, {"stamp": folders, "group": ""})
        return Batch([] if event.cursor == cursor else [event], stamp=stamp)


@frozen
class _MailboxFeed:
    """Produces a live update event whenever a group's mailbox changes.

    The cursor has the versions of the folders and of the group, so other groups cause no event.
    """

    _group: str
    _table: Table = field(eq=False)

    @property
    def rows(self) -> Sequence[bytes]:
        return (MAILBOX_ROWS.row(self._group),)

    async def read(self, cursor: str, version: int) -> Batch:
        folders = await _read_stamp(self._table, self._group)
        state = await read_group_state(self._table, self._group)
        group = str(state.version or "deleted")
        event = Event(f"{folders}-{group}", {"stamp": folders, "group": group})
        return Batch([] if event.cursor == cursor else [event], stamp=AccessStamp(groups=(state,)))


@frozen
class OwnMailboxTopic:
    """Lets a page subscribe to live updates of the user's own mailbox, as `mail`.

    Each stream begins with an event.
    """

    _table: Table

    async def feed(self, session: Session, parameter: str) -> Feed | None:
        return None if parameter else _OwnFeed(session.name, self._table)


@frozen
class _OwnFeed(FullyStampedFeed):
    _user: str
    _table: Table = field(eq=False)

    @property
    def rows(self) -> Sequence[bytes]:
        return (MAILBOX_ROWS.row(self._user),)

    async def read(self, cursor: str, version: int) -> Batch:
        stamp = await _read_stamp(self._table, self._user)
        return Batch([Event(stamp, {"version": version, "stamp": stamp})])


async def _read_stamp(table: Table, owner: str) -> str:
    cells = MAILBOX_ROWS.open(table, owner).scan(OVERVIEW, max_value=0)
    return overview_stamp([each.version async for each in cells])
