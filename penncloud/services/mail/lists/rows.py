"""The stored data of a mailing list: its settings, subscribers and posts, in one row.

Only the on/off switch is in the cell of the group, which every request reads.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Final, Literal

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Locale, tr
from penncloud.platform.stored import Stored
from penncloud.services.base.fields import Choice, Fields, Switch, Text
from penncloud.services.base.idempotency import DAY_AND_ID, IdempotencyMarks
from penncloud.services.base.jobs.queue import MARGIN_S, JobKind
from penncloud.services.base.records import COUNTER, MARK, TEXT, RowKind, json_of
from penncloud.services.base.strictness import BOTH, ranked
from penncloud.services.common import Common
from penncloud.services.identity.bindings import Bindings
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.guests.members import with_guest_addresses
from penncloud.services.identity.rows import Group
from penncloud.services.mail.storage.bodies import TOMBSTONE_CELLS, TOMBSTONES
from penncloud.store.table import SubOperation, Table

DISTRIBUTION: Final = JobKind("mail-lists", "Sends the posts of a mailing list.")
WAITING_DAYS: Final = 14

Posters = Literal["anybody", "subscribers", "members", "managers"]
State = Literal["active", "suspended", "left"]
# The mail that an address has to get: a link, a link that a reply can replace, the answer to that reply, or
# the answer to a request to leave.
Request = Literal["subscribe", "unsubscribe", "subscribe_by_reply", "welcome", "goodbye"]
HoldReason = Literal[
    "not_allowed", "unproven", "not_addressed", "automatic", "junk", "too_many", "restored"
]


class NoSuchList(PennCloudError):
    """The group does not exist, is no list, or is hidden from this user."""

    def __init__(self) -> None:
        super().__init__(tr("there is no such mailing list"))


class BadListSettings(PennCloudError):
    """A setting of a mailing list is invalid. The message gives the reason."""


class ListSettings(Stored, frozen=True):
    """A list's settings. Posts by `posters` need no approval. With `public`, anybody can subscribe."""

    posters: Annotated[
        Posters,
        Choice(
            tr("Who may post without approval"),
            {
                "subscribers": tr("Subscribers and members"),
                "members": tr("Members of the group"),
                "managers": tr("Managers (a newsletter)"),
                "anybody": tr("Anybody"),
            },
            help="who can post without approval; use `managers` for a newsletter",
        ),
        ranked("anybody", "subscribers", "members", "managers"),
    ] = "subscribers"
    public: Annotated[
        bool,
        Switch(
            tr("Anybody can subscribe"),
            help="anybody can subscribe, and then receives all new mail sent to the group",
            hint=tr("Strangers can then get all new mail to this group, without your approval."),
        ),
        BOTH,
    ] = False
    subject_prefix: Annotated[
        str, Text(tr("Subject prefix"), 40, help='such as "[club]"; "" for none')
    ] = ""


LIST_FIELDS: Final = Fields(ListSettings, BadListSettings)


class Subscriber(Stored, frozen=True, omit_defaults=True):
    """An address on a mailing list, and the state of its subscription.

    It is kept after unsubscribing, so that no import or restore subscribes it again.
    """

    address: str
    name: str = ""
    state: State = "active"
    since: int = 0  # the Unix time of the state
    source: Literal["added", "confirmed", "group"] = "added"  # "group" ends with the membership
    bounces: tuple[int, ...] = ()  # the days on which the bounced posts were sent
    confirmed: int = 0  # the Unix time at which its owner has subscribed it, also as a member
    bindings: Bindings = ()


class Post(Stored, frozen=True, omit_defaults=True):
    """A message sent to a mailing list. It goes through the stages in order, and can skip "held"."""

    id: str  # id of the body as it was received
    stage: Literal["held", "local", "outside", "done"]
    sender: str
    subject: str
    size: int
    time: float  # time of its arrival or approval, in Unix seconds
    reason: HoldReason | None = None
    own_author: str = ""  # the address of the user who has sent it after a login
    verified_author: str = ""  # otherwise, the address to tell if it is not sent
    has_expired: bool = False  # It is done, because it has waited for `WAITING_DAYS`.
    is_announced: bool = False  # the managers know that it is held
    managers_digest: int = 0  # identifies the notified managers, so new ones are notified too
    copy: str = ""  # the id of the body that subscribers get
    after: str = ""  # the last subscriber who has it in this stage
    bindings: Bindings = ()  # of the author


class Pace(Stored, frozen=True):
    untried: tuple[str, ...] = ()  # ids of queue items
    day: int = 0
    copies: int = 0  # on that day


LIST_ROWS: Final = RowKind(
    "mail-list/{owner}", "The mailing list of a group.", includes=[TOMBSTONE_CELLS]
)
SETTINGS: Final = LIST_ROWS.column("settings", json_of(ListSettings), "the choices of the managers")
SUBSCRIBERS: Final = LIST_ROWS.columns(
    "subscriber/ADDRESS", json_of(Subscriber), "a present or former subscriber"
)
ADDRESSES: Final = LIST_ROWS.columns("address/ID", TEXT, "the subscriber with this id in links")
COUNT: Final = LIST_ROWS.column("count", COUNTER, "the cells `subscriber`")
ACTIVE: Final = LIST_ROWS.column("active", COUNTER, "the subscribers who get posts")
POSTS: Final = LIST_ROWS.columns("post/ID", json_of(Post), "a post that is held or being sent")
GUARD: Final = LIST_ROWS.column("guard", MARK, "rewritten with each new post, to keep the limits")
PACE: Final = LIST_ROWS.column(
    "pace", json_of(Pace), "the copies that wait for their first attempt, and those of today"
)
REQUESTS: Final = LIST_ROWS.columns(
    "request/ADDRESS", TEXT, "the mail that the address has to get, such as a link to `subscribe`"
)
LOCALES: Final = LIST_ROWS.columns(
    "locale/ADDRESS", json_of(Locale), "the language of the page that has made the `request`"
)
_TAKEN: Final = LIST_ROWS.columns(
    "taken/DAY/ID", MARK, "idempotency mark of a post", key=DAY_AND_ID
)


class MailingList:
    """A mailing list, opened without an access check. Users open lists through `management`."""

    def __init__(self, common: Common, group: Group) -> None:
        self.common = common
        self.group = group
        self.name = group.name
        self.row = LIST_ROWS.open(common.table, group.name)
        self.taken = IdempotencyMarks(self.row, _TAKEN, common.environment.now)
        self.reference = list_reference(group.name)

    def address(self, tag: str = "") -> str:
        return f"{self.name}{'+' if tag else ''}{tag}@{self.common.cluster.domain}"

    @property
    def url(self) -> str:
        """The URL of the list's public page. Only frontends know it."""
        return f"{self.common.http.lb_url.rstrip('/')}/lists/{self.name}"

    async def settings(self) -> ListSettings:
        return await self.row.get(SETTINGS, ListSettings())

    async def moderators(self) -> list[str]:
        """Return the users who are told of held posts."""
        accounts = self.common.accounts
        managers = [await accounts.get(each) for each in self.group.managers]
        enabled = [each for each in managers if each and not each.disabled]
        return [each.name for each in enabled or await accounts.administrators()]

    async def has_author_left(self, post: Post) -> bool:
        """Return whether the address of a post's author has changed hands."""
        authors = post.own_author, post.verified_author
        return bool(await self.common.references.ended(authors, post.bindings))

    async def add_work(self, operations: Sequence[SubOperation]) -> None:
        """Apply a mutation and schedule the distribution job, which then runs even if this server dies."""
        await self.common.jobs.schedule(DISTRIBUTION, self.name, MARGIN_S)
        await self.row.mutate(operations)
        await self.common.jobs.schedule(DISTRIBUTION, self.name)


async def find_list(
    common: Common, name: str, *, with_suspended_guests: bool = False
) -> MailingList | None:
    """Return the list of a group, also if it is switched off. Its guests count as external members."""
    group = await find_group(common.table, name)
    if group is None:
        return None
    now = None if with_suspended_guests else common.environment.now()
    return MailingList(common, await with_guest_addresses(common.table, group, now))


def list_reference(name: str) -> str:
    """Return the name of the reference from a list to a body."""
    return f"list/{name}"


async def keeps_body(table: Table, name: str, message_id: str) -> bool:
    """Return whether a list still needs a message body. If not, prevent the list from using it later."""
    row = LIST_ROWS.open(table, name)
    await row.mark(TOMBSTONES[message_id])
    return any(message_id in (each.id, each.copy) for each in await row.values(POSTS))
