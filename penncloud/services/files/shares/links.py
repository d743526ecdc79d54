"""Public links: how they are stored, and whether they work.

Everyone who knows the URL of a link has access, unless it has a password. A link is a cell of its owner,
so one mutation revokes it. The row `link/TOKEN` and the index of all links only help to find it.

A link in a team folder works only while the member who made it may edit there. Otherwise, that member would
keep access through it after leaving. The same holds for each member who has lifted one of its limits.
"""

from __future__ import annotations

import math
from datetime import UTC, date, timedelta, tzinfo
from typing import Final, Generic, cast

import msgspec
from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import both, gather, retry_on_conflict
from penncloud.services.base.records import (
    MARK,
    TEXT,
    UNKNOWN,
    Identity,
    RowKind,
    json_of,
    valid_until,
)
from penncloud.services.base.rights import Checked, Level, Read, Right
from penncloud.services.files.tree.entries import VISITOR, Denied, Entry, FilesError, NoSuchEntry
from penncloud.services.files.tree.rows import FILE_ROWS, POINTER_ROWS
from penncloud.services.files.tree.tree import Storage, Tree
from penncloud.services.formats.times import end_of_day
from penncloud.services.identity.accounts import Account, find_account
from penncloud.services.identity.grants import has_lost_right
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.public_links import LinkState
from penncloud.services.identity.rows import Group
from penncloud.services.sheets.spreadsheets import kind_of
from penncloud.services.word.word_files import is_word_file
from penncloud.store.table import Table

# Stands for a link's password in Nextcloud's apps. It opens no link, because older releases have stored it
# as the password when an app sent it back.
PASSWORD_PLACEHOLDER: Final = "***"

_DAY_S: Final = 86_400
_FIRST_DAY: Final = date(1970, 1, 1)
# A link ends at most this long before or after midnight UTC. So its time gives its last day without a zone.
_EARLIEST_END_S: Final = -13 * 3600
_LATEST_END_S: Final = 10 * 3600


class NoSuchLink(FilesError):
    """The link does not exist, has expired, leads to something deleted, or is paused or suspended."""

    def __init__(self) -> None:
        super().__init__(tr("this link does not exist or has expired"))


class Link(Stored, frozen=True, omit_defaults=True):
    """A public link to a file or folder.

    `can_upload`: visitors can add files to the folder, but neither see nor change its contents.
    `can_add`: they see the folder, and can add files to it.
    `can_edit`: they can change text files in the editor.
    `can_edit_xlsx`: they can also change xlsx files, which the makers of earlier links have not allowed.
    `can_edit_docx`: the same for Word files.
    """

    entry_id: str
    created: float  # Unix seconds
    expires: float | None = None
    password_hash: str = ""
    can_upload: bool = False
    creator: Identity = (
        UNKNOWN  # in a team folder, the member who made it; "" if it was handed over
    )
    token: str = ""  # not stored
    opened_by: tuple[tuple[Identity, float], ...] = ()  # who else has lifted a limit, and when
    can_add: bool = False
    hides_download: bool = False
    note: str = ""  # for visitors
    label: str = ""  # for the owner
    can_edit: bool = False
    can_edit_xlsx: bool = False
    can_edit_docx: bool = False
    is_paused: bool = False  # see `identity.given_access`
    widened: float = 0.0  # the Unix time at which a limit was last lifted, or it was resumed

    @property
    def accepts_files(self) -> bool:
        return self.can_upload or self.can_add

    def lets_edit(self, file: Entry) -> bool:
        if is_word_file(file.name):
            return self.can_edit_docx
        return self.can_edit_xlsx if kind_of(file.name) == "xlsx" else self.can_edit

    def seen(self, entry: Entry) -> Entry:
        """Return a file or folder as this link's visitors get it: marked if downloading is forbidden."""
        return msgspec.structs.replace(entry, denied=("download",) if self.hides_download else ())

    @property
    def last_day(self) -> date | None:
        """The last day on which the link works, in the time zone of the user who chose that day."""
        return last_day_of(self.expires)

    def has_expired(self, now: float) -> bool:
        if self.expires is not None and self.expires > now:
            valid_until(self.expires)
        return self.expires is not None and self.expires <= now

    def shows_files(self, now: float) -> bool:
        """Return whether the link's own settings let visitors read what it leads to."""
        return not (self.can_upload or self.is_paused or self.has_expired(now))

    def lifts_limit_of(self, old: Link) -> bool:
        """Return whether somebody can do more through this version of a link than through `old`."""
        return (
            old.password_hash not in ("", self.password_hash)
            or (old.can_upload and not self.can_upload)
            or (old.hides_download and not self.hides_download)
            or (self.can_add and not old.can_add)
            or (self.can_edit and not old.can_edit)
            or (self.can_edit_xlsx and not old.can_edit_xlsx)
            or (self.can_edit_docx and not old.can_edit_docx)
            or (self.expires or math.inf) > (old.expires or math.inf)
        )

    def state(self, now: float, *, exists: bool, is_suspended: bool) -> LinkState:
        """Return "active", or why the link does not work. `exists`: its file or folder is not deleted."""
        if not exists:
            return "deleted"
        if self.has_expired(now):
            return "expired"
        if self.is_paused:
            return "paused"
        return "suspended" if is_suspended else "active"


LINKS: Final = FILE_ROWS.columns(
    "link/TOKEN",
    json_of(Link, stored=lambda link: msgspec.structs.replace(link, token="")),
    "a public link",
    complete=lambda link, token, _: msgspec.structs.replace(link, token=token),
)
OWNER: Final = POINTER_ROWS.column("owner", TEXT, "the owner whose row has the link")
LINK_INDEX: Final = RowKind("link-index", "The public links of all owners.")
# The space keeps the owners in the order of their names.
INDEXED_LINKS: Final = LINK_INDEX.columns("OWNER TOKEN", MARK, "a link", key=(TEXT, TEXT))


@frozen
class OpenLink(Generic[Checked]):
    """A valid link and the file or folder to which it leads, in the tree of its owner."""

    link: Link
    tree: Tree[Checked]
    entry: Entry

    @property
    def owner(self) -> str:
        return self.tree.user

    def require(self, level: type[Level]) -> OpenLink[Level]:
        """Raise Denied unless visitors have this right. For them, editing means only adding files."""
        if level.right > (Right.EDIT if self.link.accepts_files else Right.READ):
            raise Denied("add")
        return cast("OpenLink[Level]", self)


async def open_link(storage: Storage, token: str) -> OpenLink[Read]:
    """Return the file or folder that the link with this token leads to. Raises NoSuchLink."""
    table = storage.table
    owner = await find_link_owner(table, token)
    tree: Tree[Read] = Tree(storage, owner, VISITOR)
    link, account = await both(tree.row.get(LINKS[token]), find_account(table, tree.user))
    if link is None or await link_state(table, tree.user, account, link, tree.now()) != "active":
        raise NoSuchLink
    try:
        _, entry = await tree.find_id(link.entry_id)
    except NoSuchEntry as error:
        raise NoSuchLink from error
    return OpenLink(link, tree, await tree.with_size(entry))


async def find_link_owner(table: Table, token: str) -> str:
    """Look up which user or group owns the public link with this token. Raises NoSuchLink."""
    if token.isascii() and len(token) == 22:
        owner = await POINTER_ROWS.open(table, token).get(OWNER)
        if owner is not None:
            return owner
    raise NoSuchLink


@retry_on_conflict
async def pause_link(table: Table, owner: str, token: str) -> None:
    row = FILE_ROWS.open(table, owner)
    slot = await row.read(LINKS[token])
    if slot.value:
        await row.mutate(slot.replace(msgspec.structs.replace(slot.value, is_paused=True)))


async def link_state(
    table: Table, owner: str, account: Account | None, link: Link, now: float
) -> LinkState:
    """Return whether a link to an existing entry works, or why not. `account` is that of its owner."""
    return link.state(
        now, exists=True, is_suspended=await is_suspended(table, owner, account, link, now)
    )


async def is_suspended(
    table: Table, owner: str, account: Account | None, link: Link, now: float
) -> bool:
    """Return whether a public link is blocked because of the state of the user or group that owns it.

    The user is disabled or has lapsed, or the group has no folder, or the link `is_orphaned`.
    """
    if account is not None:
        return account.is_suspended(now)
    group = await find_group(table, owner)
    return group is not None and (
        not group.has_folder or await is_orphaned(table, group, link, now)
    )


async def is_orphaned(table: Table, group: Group | None, link: Link, now: float) -> bool:
    """Return whether a group's public link was created or widened by a member who can no longer edit."""
    if group is None:
        return bool(link.creator)
    makers = [(link.creator, link.created), *link.opened_by]
    return any(await gather(has_lost_right(table, group, *each, now) for each in makers if each[0]))


def last_day_of(expires: float | None) -> date | None:
    """Return the last day of a link from its `expires` time: the inverse of `expiry_for`."""
    if expires is None:
        return None
    return _FIRST_DAY + timedelta(days=(expires - _LATEST_END_S - 1) // _DAY_S)


def expiry_for(last_day: date, zone: tzinfo) -> float:
    """Return `Link.expires` for the end of a day in a zone."""
    midnight = end_of_day(last_day, UTC)
    return min(
        max(end_of_day(last_day, zone), midnight + _EARLIEST_END_S), midnight + _LATEST_END_S
    )
