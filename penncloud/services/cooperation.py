"""Interfaces (`Protocol` classes) that let features call each other without importing each other.

A feature implements a protocol and lists the object in `Feature.offers`. Other features look it up with
`Common.offered`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from datetime import date, tzinfo
from typing import Final, NamedTuple, Protocol

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.mail_causes import MailCause
from penncloud.services.base.notifications import Notification, UserNotifications
from penncloud.services.base.records import Identity
from penncloud.services.formats.addresses import NamedAddress
from penncloud.services.formats.tables.sources import TableFile
from penncloud.services.identity.accounts import Account
from penncloud.services.identity.group_changes import AccessStamp
from penncloud.services.identity.rows import Group


class NoticeSender(Protocol):
    async def send(
        self,
        address: str,
        subject: str,
        text: str,
        token: str = "",
        *,
        cause: MailCause,
        reply_to: str = "",
    ) -> None:
        """Send mail from the cloud itself. With a `token`, a repeated call has no effect."""


class PushSender(Protocol):
    async def send(
        self, user: str, notifications: Sequence[Notification], news: UserNotifications
    ) -> None:
        """Send notifications to all devices of a user, oldest first. The call is retried if it raises."""


class CalendarMailer(Protocol):
    """The mail feature's interface for resolving mail addresses and sending calendar mail."""

    def is_local(self, address: str) -> bool: ...

    async def recipients(
        self, address: str, author: str, *, about: str = ""
    ) -> tuple[Sequence[str], bool, Sequence[Group]]:
        """Look up who receives a mail that `author` sends to an address.

        Return its local users, whether additional recipients need a mail, and its groups. With `about`, a
        group stands only for that user and two other members, which is enough to tell whose address it is.
        """

    async def is_personal(self, address: str, author: str, *, if_unknown: bool = True) -> bool:
        """Return whether an address is external or leads to one recipient, rather than a group or list.

        if_unknown: the result for an address that only the old mail server knows, during split delivery.
        """

    async def is_named_for(self, user: str, address: str) -> bool:
        """Return whether a local address has a name of the user, or is an alias for only that user.

        This also holds while the user gets no mail, for example during a deletion.
        """

    async def other_addresses(self, user: str) -> list[str]:
        """Return the addresses of the accounts at other providers through which a user can send now."""

    async def account_addresses(self, user: str, address: str) -> list[str]:
        """Return the normalized addresses of the user's other mail account to which an address belongs."""

    async def without_tag(self, address: str) -> str:
        """Normalize a local address, so that addresses that differ only in a `+tag` are equal."""

    async def can_send_from(self, user: str, address: str) -> bool: ...

    async def send(
        self,
        user: str,
        token: str,
        sender: NamedAddress,
        recipient: NamedAddress,
        *,
        subject: str,
        text: str,
        calendar: tuple[str, bytes],
        is_asked_for: bool = False,
    ) -> str:
        """Mail an iTIP message (a method and its data), once per token.

        Return the reason if it is refused, else "".
        """


class ReplyListener(Protocol):
    async def reply_received(self, owner: str, uid: str) -> None:
        """React to an attendee's reply to an event that `owner` owns or organizes.

        The reply is stored already, unless it was outdated. A failed delivery repeats the call.
        """


class CalendarReceiver(Protocol):
    async def receive_mail(
        self,
        owner: str,
        text: str,
        sender: str,
        author: str,
        is_named: bool,
        *,
        recipient: str = "",
    ) -> None:
        """Apply the iCalendar attachment of a mail from `sender`.

        author: the verified sender address, or "".
        is_named: the recipient was addressed directly, not only through a group or a list.
        recipient: the address at which the mail arrived, if that is not the owner's main address.
        A failed delivery repeats the call.
        """

    async def receive_bounce(self, owner: str, uid: str, addresses: Collection[str]) -> None:
        """Record that the owner's mail about an event bounced for these addresses."""


class DirectoryScope(NamedTuple):
    """Whom a directory gives accounts, in words, and its name for each group that it fills."""

    people: str
    groups: Mapping[Identity, str]


class DirectoryScopes(Protocol):
    async def read(self) -> DirectoryScope | None:
        """Return what the cloud takes from its directory, or None if it has none."""


class DirectoryPerson(NamedTuple):
    """What the LDAP directory says about a user. A string is empty if it is unknown.

    directory_address: the user's main address there, unless it belongs to somebody else.
    is_disputed: the directory lists the user's address in the cloud for somebody else.
    """

    given_name: str
    family_name: str
    directory_address: str
    is_disputed: bool


class DirectoryPeople(Protocol):
    async def person(self, user: str) -> DirectoryPerson | None:
        """Return a user's details as of the last sync, or None if the account is local."""


class ClusterSetup(Protocol):
    async def progress(self) -> tuple[bool, bool]:
        """Return whether the cloud's DNS is set up, and whether it has several machines."""


class BackupSetup(Protocol):
    async def is_set_up(self) -> bool:
        """Return whether the cloud has a backup schedule or at least one backup."""


class Checklists(Protocol):
    async def of(self, user: str) -> tuple[Account | None, Mapping[str, Mapping[str, bool]]]:
        """Return a user's account and home page checklists, as {checklist: {step: is done}}."""


class BirthdayCalendar(Protocol):
    async def show(self, user: str, birthdays: Collection[tuple[str, int, int, int]]) -> None:
        """Replace the contents of a user's birthday calendar, as far as its limits allow.

        Each birthday is (name, year or 0 if unknown, month, day).
        """


# `OWNER/ID` follows.
DOCUMENT_PATH: Final = "/file/edit?id="


class CannotCreateDocument(PennCloudError):
    """A shared document cannot be created. The message tells the user why."""


class Document(NamedTuple):
    """A shared Markdown document: its name, its file path and the URL of its editor."""

    name: str
    path: str
    url: str


class DocumentFolder(NamedTuple):
    """The folder for documents shared with an audience, such as a channel (see `identity.audiences`)."""

    audience: str
    label: str  # names the audience in lists of shares
    name: str
    parent: str = ""  # the name of a folder in the creator's root
    team: str = ""  # a group whose team folder is used instead, if the creator can edit it


class SharedDocuments(Protocol):
    async def create(
        self, user: str, folder: DocumentFolder, title: str, token: str = ""
    ) -> Document:
        """Create an empty shared document.

        The call is idempotent per token, or per title if there is no token.

        The caller checks the user's right. Raises CannotCreateDocument, QuotaExceeded.
        """

    async def find(self, audience: str, urls: Iterable[str]) -> Document | None:
        """Return the first of some documents that still exists and is shared with an audience."""

    async def rename_audience(self, old: str, new: str) -> None:
        """Share the documents of an audience with its new name instead. This can be repeated."""

    async def audience_changed(self, prefix: str) -> None:
        """Make open editors recheck permissions, because people may have left matching audiences.

        Audiences match by the prefix of their names.
        """


class TableSource(Protocol):
    """A feature whose items can be imported as tables, such as files or the responses to forms."""

    async def read(self, user: str, url: str, zone: tzinfo, max_bytes: int) -> TableFile | None:
        """Return the table behind a link, or None if the link is not to an item of this feature.

        Only its path and query count. Times are in `zone`. Raises NotATable, also if the user has no right.
        """


class ResponseLinks(Protocol):
    """The feature that has forms, whose responses a `TableSource` reads."""

    async def answered_forms(self, user: str) -> Mapping[str, str]:
        """Return the titles of the newest forms whose responses a user can import, by their links."""


class CannotWriteSheet(PennCloudError):
    """The user cannot write rows into a spreadsheet. The message tells why."""


class SheetIsBusy(PennCloudError):
    """Somebody is changing a spreadsheet, or has locked it. A later attempt can succeed."""


# A string is never a formula.
type SheetValue = str | float


class SheetRows(NamedTuple):
    """Rows for a spreadsheet, with a value for each heading. The first value is the row's key.

    A row of the sheet whose key `is_deleted` keeps only that key, and gets the `deleted` values by heading.
    A missing heading replaces its entry in `former_headings`, if the sheet has that.
    """

    headings: Sequence[str]
    rows: Sequence[Sequence[SheetValue]]
    is_deleted: Callable[[str], bool] = lambda _: False
    deleted: Mapping[str, SheetValue] = {}
    former_headings: Mapping[str, str] = {}


class SheetWriter(Protocol):
    """Writes rows into xlsx files with a user's rights. The methods raise CannotWriteSheet, SheetIsBusy."""

    async def create(self, user: str, title: str, headings: Sequence[str], token: str) -> str:
        """Create a spreadsheet in the user's files, once for each token. Return its permanent link."""

    async def check(self, user: str, link: str, key_heading: str) -> str:
        """Check that `put` can write to a spreadsheet, and return its permanent link."""

    async def columns(self, user: str, link: str, key_heading: str) -> dict[str, bool]:
        """Return whether each column of a spreadsheet has values, by the `field_key` of its heading."""

    async def put(self, user: str, link: str, rows: SheetRows) -> None:
        """Replace the rows with the same keys, and append the others. This can be repeated."""


class CallChannel(NamedTuple):
    """The channel of a call. A direct conversation has `people` instead of a `name`."""

    id: str
    name: str
    group: str
    people: tuple[str, ...]


class CallChannels(Protocol):
    async def open(self, user: str, channel_id: str) -> CallChannel | None:
        """Return a channel in which the user can write, or None."""

    async def stamp(self, channel: CallChannel) -> AccessStamp:
        """Return a stamp that changes whenever somebody may have lost access to a channel."""

    async def post(self, user: str, channel_id: str, text: str, token: str) -> None:
        """Post a message as a user, once for each token, unless the user can no longer write there."""


class MeetingLinks(Protocol):
    async def link_posted(
        self, caller: str, callee: str, channel_id: str, *, url: str, sent: float
    ) -> None:
        """Ring the recipient of a direct message with a meeting link. `url` leads to the message."""


class BadPoll(PennCloudError):
    """A poll is invalid. The message tells the user why."""


class Poll(NamedTuple):
    question: str
    options: Sequence[str]
    is_multiple: bool = False


class Polls(Protocol):
    """Creates and deletes polls for an audience, such as a channel (see `identity.audiences`).

    A poll's page is `/polls/ID`.
    """

    async def create(self, user: str, audience: str, poll: Poll, token: str) -> str:
        """Create a poll and return its id. Repeating the call with the same token creates no duplicate.

        Raises BadPoll, NotAllowed, QuotaExceeded.
        """

    async def delete(self, poll_id: str) -> None:
        """Delete a poll if it exists. The caller checks the right."""

    async def delete_all(self, audience: str) -> None: ...


class CannotPlan(PennCloudError):
    """The calendar rejects an event. The message tells the user why."""


class PlannedEvent(NamedTuple):
    """A calendar event to create. `start` and `end` are aware datetimes or dates; `end` is exclusive."""

    uid: str
    title: str
    description: str
    start: date
    end: date


class Planner(Protocol):
    """The calendar's interface for scheduling: finds a user's conflicts and creates events."""

    async def conflicts(
        self, user: str, spans: Sequence[tuple[float, float]], zone: tzinfo
    ) -> list[list[str]]:
        """Return the titles of the user's conflicting events for each span (in Unix seconds)."""

    async def create(
        self, user: str, event: PlannedEvent, users: Sequence[str], addresses: Sequence[str]
    ) -> None:
        """Create an event unless it exists, and invite users and addresses. Raises CannotPlan."""

    async def send_copy(self, user: str, event: PlannedEvent, address: str) -> bool:
        """Mail an event without its attendees to one person, once. Return False if that is refused."""
