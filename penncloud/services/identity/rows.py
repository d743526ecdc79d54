"""The stored records of users, groups, guests, aliases and deletions.

Users, groups and aliases share one namespace, because each name is a mail address. Code that creates one of
them must check the others.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import AsyncIterator, Callable, Iterable
from functools import cached_property
from itertools import filterfalse
from typing import Annotated, Final, Literal

import msgspec
from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import account_name, tr, trc
from penncloud.platform.stored import Stored
from penncloud.services.base.audit.entries import AuditEntry
from penncloud.services.base.fields import BadField, Fields, Switch
from penncloud.services.base.records import (
    MARK,
    TEXT,
    UNKNOWN,
    AccountKey,
    Identity,
    LargeValues,
    RowKind,
    Slot,
    digest,
    identity_of,
    json_of,
    valid_until,
    with_digest,
)
from penncloud.services.base.strictness import BOTH, EARLIEST, EITHER, INTERSECTION
from penncloud.store.table import Table

Stage = Literal["locking", "transferring", "handing-over", "deleting", "deleted"]
_GUEST_NAME: Final = re.compile("_[0-9a-f]{12}")
_MAX_KEPT_GROUP_BYTES: Final = 32 * 1024 * 1024


class RecordedChange(Stored, frozen=True, array_like=True):
    """The record of whom one write of a group has affected, see `group_changes`."""

    replaced: int  # the version of the group's cell before
    users: tuple[int, ...]  # hashes of their names
    checksum: int  # of the group afterwards


@frozen
class Toggle(Switch):
    """A switch of a group. The form hides it while the cloud's `part` is turned off."""

    part: str = ""


class Group(Stored, frozen=True, omit_defaults=True):
    """A group. `members` are names of users and guests. They and the other lists are sorted."""

    members: tuple[AccountKey, ...] = ()
    description: str = ""
    quota: int | None = None  # in bytes, see `quotas`; 0: no limit; None: the default
    readers: tuple[AccountKey, ...] = ()  # members who cannot change what the group owns
    managers: tuple[AccountKey, ...] = ()  # members who add and remove members
    outside: Annotated[tuple[str, ...], INTERSECTION] = ()  # addresses that only get its mail
    has_folder: Annotated[
        bool,
        BOTH,
        Toggle(
            tr("Team folder"),
            hint=tr("Appears in the files of every member. Turning it off keeps the files."),
            help="a team folder for all members; turning it off keeps its files",
        ),
    ] = False
    has_mailbox: Annotated[
        bool,
        BOTH,
        Toggle(
            tr("Shared mailbox"),
            hint=tr(
                "Members work in one mailbox, instead of getting a copy each. If you turn it off, they see"
                " it until it is empty."
            ),
            help="one shared mailbox, instead of a copy of each message for each member",
        ),
    ] = False
    has_channel: Annotated[
        bool,
        BOTH,
        Toggle(
            tr("Channel"),
            part="chat",
            hint=tr(
                "A private channel in chat for all members. Turning it off keeps the messages."
            ),
            help="a private channel in chat for all members; turning it off keeps its messages",
        ),
    ] = False
    has_calendar: Annotated[
        bool,
        BOTH,
        Toggle(
            tr("Calendar"),
            part="calendars",
            hint=tr("A calendar for all members. Turning it off keeps the events."),
            help="a calendar for all members; turning it off keeps its events",
        ),
    ] = False
    has_address_book: Annotated[
        bool,
        BOTH,
        Toggle(
            tr("Address book"),
            part="contacts",
            hint=tr("Shared contacts for all members except guests. Turning it off keeps them."),
            help="an address book for all members except guests; turning it off keeps its contacts",
        ),
    ] = False
    members_only: Annotated[
        bool,
        EITHER,
        Toggle(
            tr("Only accept mail from members"),
            hint=tr("Mail from others is rejected."),
            help="accept mail only from members",
        ),
    ] = False
    is_list: Annotated[
        bool,
        BOTH,
        Toggle(
            tr("Mailing list"),
            part="lists",
            hint=tr(
                "The managers choose who may post and subscribe. The shared mailbox is the archive."
            ),
            help="a mailing list; `penncloud list set GROUP --public` then lets anybody subscribe",
        ),
    ] = False
    former_readers: tuple[AccountKey, ...] = ()  # were readers when they left, see `Groups.add`
    absent_readers: tuple[AccountKey, ...] = ()  # those of them whom no administrator has removed
    former_managers: tuple[
        AccountKey, ...
    ] = ()  # may have made the shares and links that name no maker
    absent_managers: tuple[AccountKey, ...] = ()  # were managers when a directory removed them
    changes: tuple[RecordedChange, ...] = ()  # the latest ones, oldest first
    name: str = ""
    tag: str = ""  # see `Identity`
    created: float = 0.0  # Unix seconds; only with a tag, see `References.ended`
    digest: str = ""  # only in the cell, see `LargeValues`
    before_lock: Group | None = None  # members and settings of a deleted group, see `Groups.lock`

    @property
    def is_leaving(self) -> bool:
        """Whether the group has been deleted, and its data waits to be erased."""
        return self.before_lock is not None

    @property
    def identity(self) -> Identity:
        return identity_of(self.name, self.tag)

    @property
    def guests(self) -> tuple[str, ...]:
        """The members who are guests, also if their access has ended. Only their names begin with "_"."""
        return self.members[bisect_left(self.members, "_") : bisect_left(self.members, "`")]

    @property
    def users(self) -> tuple[str, ...]:
        """The members who are not guests."""
        return tuple(filterfalse(is_guest, self.members)) if self.guests else self.members

    @property
    def takes_mail_without_members(self) -> bool:
        return self.is_list or self.has_mailbox or bool(self.outside)

    @property
    def editing_managers(self) -> frozenset[str]:
        return frozenset(self.managers).difference(self.readers)


TOGGLES: Final = Fields(Group, BadField)
# The name of each toggle in the form and the command.
TOGGLE_NAMES: Final = {each: each.removeprefix("has_").removeprefix("is_") for each in TOGGLES}
GROUP_JSON_KEYS: Final = TOGGLE_NAMES | {"is_list": "mailing_list", "quota": "quota_bytes"}


class Deletion(Stored, frozen=True, omit_defaults=True):
    """The stored state of deleting a user or group.

    Times are Unix seconds. `problem` and `version` are not stored.
    """

    entry: AuditEntry
    name: AccountKey
    new_owner: AccountKey = msgspec.field(default="", name="heir")
    stage: Stage = "locking"
    is_group: bool = False
    account_created: float = 0.0  # tells the account from a later one with its name
    finished: float | None = None  # when the data was gone for the first time
    had_late_round: bool = False
    releases_name: bool = False  # at the end of this round
    problem: str = ""  # why the last attempt has failed
    version: int = 0
    erase_at: float | None = None  # None: the data was never to be kept; 0: it is kept no longer
    # By a restore that cannot tell whether it was canceled.
    is_paused: Annotated[bool, EITHER] = False
    skipped: tuple[str, ...] = ()  # see `skipped_items`

    @property
    def started(self) -> float:
        return self.entry.at

    @property
    def can_cancel(self) -> bool:
        return self.stage in ("locking", "transferring")

    @property
    def restores_closed(self) -> bool:
        """Whether canceling brings back an account without its access, see `Deletions.cancel`."""
        return self.is_paused and self.can_cancel and not self.is_group

    @property
    def is_kept(self) -> bool:
        """Whether the deletion only waits for `erase_at`. It does so before its first destructive step."""
        waiting_stage = "deleting" if self.new_owner else "locking"
        return bool(self.erase_at) and self.stage == waiting_stage and self.finished is None

    @property
    def state(self) -> str:
        """The deletion's stage, in words for administrators."""
        if self.stage == "deleted" or self.is_kept:
            return trc("account", "deleted")
        if self.new_owner and self.stage != "deleting":
            return tr("transferring to {new_owner}", new_owner=account_name(self.new_owner))
        return trc("account", "deleting")


class Guest(Stored, frozen=True, omit_defaults=True):
    """An outside person who is invited by mail address to use shared items without a user account.

    See `guests`. Times are Unix seconds. `name` is not stored.
    """

    address: str
    created: float
    inviter: Identity = UNKNOWN
    expires: Annotated[float | None, EARLIEST] = None
    is_leaving: bool = False  # is being removed, or turned into the user `successor`
    successor: Identity = UNKNOWN
    name: str = ""

    def has_ended(self, now: float) -> bool:
        if self.expires is not None and self.expires > now:
            valid_until(self.expires)
        return self.is_leaving or (self.expires is not None and self.expires <= now)


USER_ROWS: Final = RowKind("user/{owner}", "An account, with everything that it needs to log in.")
GUEST: Final = USER_ROWS.column(
    "guest",
    json_of(Guest, stored=lambda guest: replace(guest, name="")),
    "instead of `account`: a guest's address, inviter and expiry",
)

USER_INDEX_ROW: Final = RowKind("users/index", "The names of all accounts.")
USER_NAMES: Final = USER_INDEX_ROW.columns("NAME", MARK, "written before the account")

GUEST_INDEX_ROW: Final = RowKind("guests", "The addresses of all guests.")
GUEST_NAMES: Final = GUEST_INDEX_ROW.columns(
    "ADDRESS", TEXT, "the name of the guest; written before the guest's row"
)

GROUP_ROW: Final = RowKind("groups", "All groups.")
GROUPS: Final = GROUP_ROW.columns(
    "NAME",
    with_digest(json_of(Group, stored=lambda group: replace(group, name=""))),
    "members, present and former roles, and settings",
    complete=lambda group, name, _: replace(group, name=name, digest=""),
)


class _Names(tuple[str, ...]):
    """A tuple of names in which `in` takes constant time."""

    @cached_property
    def _set(self) -> frozenset[str]:
        return frozenset(self)

    def __contains__(self, name: object) -> bool:
        return name in self._set


_LARGE_GROUPS: Final[LargeValues[Group]] = LargeValues(
    "large_groups",
    _MAX_KEPT_GROUP_BYTES,
    lambda group: replace(group, members=_Names(group.members), readers=_Names(group.readers)),
)

ALIAS_ROW: Final = RowKind(
    "mail-aliases", "Addresses whose mail goes to users, groups and outside addresses."
)
ALIASES: Final = ALIAS_ROW.columns(
    "LOCAL\0DOMAIN",
    json_of(tuple[str, ...]),
    "the targets; DOMAIN is empty for all domains",
    key=(TEXT, TEXT),
)

DELETION_ROW: Final = RowKind(
    "deletions", "Users and groups that are being deleted, or whose names are still reserved."
)
DELETIONS: Final = DELETION_ROW.columns(
    "owner/NAME",
    json_of(Deletion, stored=lambda deletion: replace(deletion, version=0)),
    "stage of the deletion, new owner, and its entry in the audit log",
    complete=lambda deletion, _, version: replace(deletion, version=version),
)
TAGS: Final = DELETION_ROW.columns(
    "tag/NAME",
    TEXT,
    "tells the next owner of a released name from the earlier ones",
    key=digest(32),
)


class LastUsername(Stored, frozen=True):
    """The username that a renamed account had when it was deleted. `tag` and `created` are the account's."""

    tag: str
    created: float
    username: str


LAST_USERNAMES: Final = DELETION_ROW.columns(
    "last-usernames/NAME",
    json_of(tuple[LastUsername, ...]),
    "how the deleted accounts that were created with this name and then renamed are shown",
    key=digest(32),
)
ADMINISTRATOR_DELETED: Final = DELETION_ROW.column(
    "administrator-deleted", MARK, "the first administrator is not created again"
)


def is_guest(name: str) -> bool:
    """Return whether a name or identity has the form of a guest's, which no user or group can have."""
    return name[:1] == "_" and _GUEST_NAME.fullmatch(name) is not None


def new_guest_name(entropy: Callable[[int], bytes]) -> str:
    return "_" + entropy(6).hex()


async def find_guest(table: Table, name: str) -> Guest | None:
    """Return the guest with a name, or None. The name can be any string. Raises Unavailable."""
    guest = await USER_ROWS.open(table, name).get(GUEST) if is_guest(name) else None
    return guest and replace(guest, name=name)


async def guest_names(table: Table) -> AsyncIterator[str]:
    """Yield the names of all guests, possibly including some whose row was never written."""
    async for each in GUEST_INDEX_ROW.open(table).scan(GUEST_NAMES):
        yield each.value


async def read_group(table: Table, name: str) -> Slot[Group]:
    """Read a group. A large one is transferred and decoded only after a change. Raises Unavailable."""
    return await _LARGE_GROUPS.read(GROUP_ROW.open(table), GROUPS[name])


async def read_groups(table: Table, names: Iterable[str]) -> list[Group]:
    """Read several groups like `read_group`, skipping any that don't exist."""
    slots = await _LARGE_GROUPS.read_many(GROUP_ROW.open(table), [GROUPS[x] for x in names])
    return [each.value for each in slots if each.value is not None]


async def read_all_groups(table: Table) -> list[Group]:
    """Read all groups like `read_group`, in the order of their names."""
    return await _LARGE_GROUPS.values(GROUP_ROW.open(table), GROUPS)


async def group_version(table: Table, name: str) -> int:
    """Return a number that changes with a group, or 0 if there is none. Raises Unavailable."""
    return (await read_group(table, name)).version


async def find_name(table: Table, name: str, *, owner: str = "") -> Literal["group", "alias", ""]:
    """Return whether there is a group or an alias with this name. Raises Unavailable.

    Aliases that lead only to `owner` do not count.
    """
    if await group_version(table, name):
        return "group"
    if owner:
        targets = await ALIAS_ROW.open(table).values(ALIASES.under(name))
        return "alias" if any(each != (owner,) for each in targets) else ""
    return "alias" if await ALIAS_ROW.open(table).first(ALIASES.under(name)) else ""


async def next_owners(table: Table, last: str, limit: int) -> list[str]:
    """Return up to `limit` user and group names that sort after `last`. Raises Unavailable."""
    users = await USER_INDEX_ROW.open(table).page(USER_NAMES.after(last), limit, max_value=0)
    groups = await GROUP_ROW.open(table).page(GROUPS.after(last), limit, max_value=0)
    return sorted({*users.keys(), *groups.keys()})[:limit]


async def is_reserved(table: Table, name: str) -> bool:
    """Return whether an owner with this name is being deleted, or was deleted and has not been released."""
    return bool(await DELETION_ROW.open(table).read(DELETIONS[name]))


async def was_administrator_deleted(table: Table) -> bool:
    return bool(await DELETION_ROW.open(table).read(ADMINISTRATOR_DELETED))
