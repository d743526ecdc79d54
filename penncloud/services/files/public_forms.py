"""Paths, shares, trash and activity as the API and `--json` output represent them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import date, datetime
from typing import Literal

import msgspec
from msgspec import UNSET, UnsetType

from penncloud.platform.i18n import tr
from penncloud.services.base.records import AccountKey
from penncloud.services.base.rights import Right
from penncloud.services.common import Common
from penncloud.services.files.history.trash import TrashedEntry
from penncloud.services.files.service import Files
from penncloud.services.files.shares.access_list import AccessList, LinkRole, Reader
from penncloud.services.files.shares.shares import Share as StoredShare
from penncloud.services.files.sharing import ManagedShare
from penncloud.services.files.tree.changes import Action
from penncloud.services.files.tree.entries import EDITS, Folder, Kind, NoSuchEntry
from penncloud.services.formats.times import utc_time
from penncloud.services.identity.people import People
from penncloud.services.identity.rows import is_guest


class Share(msgspec.Struct):
    """The access of a user or group to a file or folder. `path` is null while that is deleted.

    `owner` is you, or the group in whose team folder it is. `denied_edits` has those of `add`, `change` and
    `delete` that `can_edit` does not include. Only the share with a guest has an `address`.
    A share that `is_paused` after a new password gives no access until you resume it, or share again.
    """

    id: str
    path: str | None
    recipient: AccountKey
    can_edit: bool
    created: datetime
    is_group: bool
    owner: AccountKey
    last_day: date | None
    hide_download: bool
    denied_edits: list[str]
    note: str
    is_paused: bool
    address: str | UnsetType = UNSET


class AccessSource(msgspec.Struct):
    """One reason why a person has access: as the owner, as a member of a team folder, or by a share.

    `path` is the file or folder that is shared. An `audience` is the people of a channel or event.
    `recipient` is the owner, the team, or the recipient of the share whose id is `share`.
    """

    kind: Literal["owner", "team", "user", "guest", "group", "audience"]
    recipient: AccountKey
    path: str
    can_edit: bool
    share: str | None = None


class PersonWithAccess(msgspec.Struct):
    """A user or guest who can open a file or folder. Only a guest has an `address`."""

    user: AccountKey
    can_edit: bool
    can_download: bool
    through: list[AccessSource]
    address: str | UnsetType = UNSET


class LinkWithAccess(msgspec.Struct):
    """A working public link to a file or folder, or to the enclosing folder `path`."""

    id: str
    path: str
    role: LinkRole
    has_password: bool


class FileAccess(msgspec.Struct):
    """Everybody who can open a file or folder now.

    `unlisted` has the shares whose people you may not see: with groups and channels that you are not in, and
    with the attendees of events. `people` leaves out the access that they give.
    """

    people: list[PersonWithAccess]
    links: list[LinkWithAccess]
    unlisted: list[AccessSource]


class Deleted(msgspec.Struct):
    """A file or folder in the trash, and the `path` that it had."""

    id: str
    path: str
    kind: Kind
    size_bytes: int
    deleted: datetime
    deleted_by: AccountKey | None


class Activity(msgspec.Struct):
    """One change of a file or folder in a folder's activity list, in its public JSON form.

    `old_path` is set for a move or renaming; a path outside of the folder is null.
    `actor` is `*` for the visitor of a link.
    """

    action: Action
    actor: AccountKey | None
    time: datetime
    kind: Kind
    path: str | None
    old_path: str | None


def names_in(path: str) -> list[str]:
    return [each for each in path.split("/") if each]


def path_text(names: Iterable[str]) -> str:
    return "/" + "/".join(names)


def public_share(given: ManagedShare[StoredShare]) -> Share:
    grant = given.access
    return Share(
        id=given.id,
        is_paused=grant.is_paused,
        path=None if given.path is None else path_text(given.path),
        recipient=grant.user,
        can_edit=grant.can_edit,
        created=utc_time(grant.created),
        is_group=grant.is_group,
        owner=given.origin.owner,
        last_day=grant.last_day,
        hide_download=grant.hides_download,
        denied_edits=[use for use in EDITS if use in grant.terms.denied],
        note=grant.terms.note,
        address=given.address or UNSET,
    )


async def public_access(common: Common, listed: AccessList) -> FileAccess:
    readers = await listed.readers()
    addresses = await common.guests.addresses(each.user for each in readers)
    people = [
        PersonWithAccess(
            user=each.user,
            can_edit=each.can_edit,
            can_download=each.can_download,
            through=_sources(listed, each),
            address=addresses.get(each.user, UNSET),
        )
        for each in readers
    ]
    links = [
        LinkWithAccess(
            x.token, path_text(listed.names_of(x)), listed.role_of(x), bool(x.password_hash)
        )
        for x in listed.working_links
    ]
    unlisted = [_share_source(listed, each) for each in await listed.unlisted_shares()]
    return FileAccess(people, links, unlisted)


def _sources(listed: AccessList, reader: Reader) -> list[AccessSource]:
    sources = [_share_source(listed, each) for each in reader.shares]
    if not reader.access.inherent:
        return sources
    if listed.group is None:
        return [AccessSource("owner", listed.owner, "/", can_edit=True), *sources]
    top, can_edit = path_text([listed.path[0][1]]), reader.access.inherent >= Right.EDIT
    return [AccessSource("team", listed.owner, top, can_edit), *sources]


def _share_source(listed: AccessList, share: StoredShare) -> AccessSource:
    kind: Literal["user", "guest", "group", "audience"]
    if share.is_group:
        kind = "audience" if share.audience else "group"
    else:
        kind = "guest" if is_guest(share.user) else "user"
    path = path_text(listed.names_of(share))
    return AccessSource(kind, share.user, path, share.can_edit, f"{share.entry_id}:{share.user}")


async def public_deleted(people: People, entries: Sequence[TrashedEntry]) -> list[Deleted]:
    actors = await people.identify(each.actor for each in entries)
    return [_deleted(each, actors[each.actor].name) for each in entries]


def _deleted(trashed: TrashedEntry, actor: str) -> Deleted:
    return Deleted(
        id=trashed.id.replace("/", "-"),  # The API has it in URLs.
        path=path_text((*trashed.path, trashed.entry.name)),
        kind=trashed.entry.kind,
        size_bytes=trashed.entry.size,
        deleted=utc_time(trashed.deleted),
        deleted_by=actor or None,
    )


def stored_trash_id(public_id: str) -> str:
    return public_id.replace("-", "/")


async def public_activity(files: Files, user: str, path: str) -> list[Activity]:
    """Return `read_activity` for the folder that a user sees at a path. Raises NoSuchEntry."""
    folder = await files.home(user).resolve(names_in(path))
    if not isinstance(folder, Folder):
        raise NoSuchEntry(tr("“{name}” is not a folder", name=folder.name))
    changes = await files.activity(user, folder.id)
    actors = await files.trees.storage.common.people.identify(each.actor for each in changes)
    return [
        Activity(
            action=each.action,
            actor=actors[each.actor].name or None,
            time=utc_time(each.time),
            kind=each.kind,
            path=None if each.folder is None else path_text((*each.folder, each.name)),
            old_path=None
            if each.old_folder is None
            else path_text((*each.old_folder, each.old_name)),
        )
        for each in changes
    ]
