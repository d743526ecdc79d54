"""Endpoints of the JSON API for shares and links."""

from __future__ import annotations

from datetime import date, datetime
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from penncloud.services.base.concurrency import gather
from penncloud.services.base.times import utc_time
from penncloud.services.files.entries import BadName, Entry, FilesError, NoSuchEntry
from penncloud.services.files.shares import CannotShare, NoSuchLink, NoSuchShare
from penncloud.services.files.shares import Link as StoredLink
from penncloud.services.files.shares import Share as StoredShare
from penncloud.services.files.sharing import last_day_of
from penncloud.services.identity.passwords import MAX_BYTES
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Body, Name, Page, Paging, Refusal

api = Endpoints("files")

_NO_SUCH_FILE: Final = Refusal(404, "no_such_file", (NoSuchEntry, BadName))
_NO_SUCH_LINK: Final = Refusal(404, "no_such_link", NoSuchLink)
_CANNOT_SHARE: Final = Refusal(409, "cannot_share", FilesError)
_Path = Annotated[str, Meta(min_length=1, max_length=10_000, examples=["/Photos"])]
# A character has at most four bytes.
_Password = Annotated[str, Meta(max_length=MAX_BYTES // 4)]


class NewShare(Body, frozen=True):
    path: _Path
    recipient: Name
    can_edit: bool = False


class Share(msgspec.Struct):
    """The access of somebody else to a file or folder. `path` is null while that is deleted."""

    id: str
    path: str | None
    recipient: str
    can_edit: bool
    created: datetime


class NewLink(Body, frozen=True):
    """A link works until the end of `last_day` in UTC. With `upload_only`, visitors can only add files."""

    path: _Path
    password: _Password = ""
    last_day: date | None = None
    upload_only: bool = False


class LinkChange(Body, frozen=True):
    """Missing fields stay as they are. An empty password removes it."""

    password: _Password | UnsetType = UNSET
    last_day: date | UnsetType | None = UNSET
    upload_only: bool | UnsetType = UNSET


class Link(msgspec.Struct):
    """A public link to a file or folder. `path` is null while that is deleted."""

    id: str
    url: str
    path: str | None
    has_password: bool
    last_day: date | None
    upload_only: bool
    created: datetime


@api.route("GET", "/shares")
async def list_shares(call: Call, paging: Paging) -> Page[Share]:
    """List what you share with others."""
    page = paging.cut(await call.cloud.files.shares(call.user).grants(), _share_id)
    return Page(await gather(_share(call, each) for each in page.items), page.after)


@api.route("POST", "/shares", _NO_SUCH_FILE, _CANNOT_SHARE, status=201)
async def create_share(call: Call, body: NewShare) -> Share:
    """Share a file or folder, or change the right of its recipient. A new recipient gets a mail."""
    entry, recipient = await _entry(call, body.path), call.name(body.recipient)
    await call.cloud.sharing.share(call.user, entry, [recipient], can_edit=body.can_edit)
    return await _share(call, await _grant(call, f"{entry.id}:{recipient}"))


@api.route("DELETE", "/shares/{id}", Refusal(404, "no_such_share", NoSuchShare))
async def delete_share(call: Call, id: Name) -> None:
    """End a share."""
    grant = await _grant(call, id)
    await call.cloud.files.shares(call.user).unshare(grant.entry_id, grant.user)


@api.route("GET", "/links")
async def list_links(call: Call, paging: Paging) -> Page[Link]:
    """List your public links, also expired ones."""
    page = paging.cut(await call.cloud.files.shares(call.user).links(), lambda each: each.token)
    return Page(await gather(_link(call, each) for each in page.items), page.after)


@api.route("POST", "/links", _NO_SUCH_FILE, _CANNOT_SHARE, status=201)
async def create_link(call: Call, body: NewLink) -> Link:
    """Create a public link to a file or folder."""
    link = await call.cloud.sharing.create_link(
        call.user,
        await _entry(call, body.path),
        last_day=body.last_day,
        password=body.password,
        can_upload=body.upload_only,
    )
    return await _link(call, link)


@api.route("PATCH", "/links/{id}", _NO_SUCH_LINK, _NO_SUCH_FILE, _CANNOT_SHARE)
async def change_link(call: Call, id: Name, body: LinkChange) -> Link:
    """Change a link."""
    link = await call.cloud.sharing.change_link(
        call.user, id, last_day=body.last_day, password=body.password, can_upload=body.upload_only
    )
    return await _link(call, link)


@api.route("DELETE", "/links/{id}", _NO_SUCH_LINK)
async def delete_link(call: Call, id: Name) -> None:
    """Delete a link."""
    shares = call.cloud.files.shares(call.user)
    await shares.delete_link((await shares.find_link(id)).token)


async def _entry(call: Call, path: str) -> Entry:
    home, names = call.cloud.files.home(call.user), [each for each in path.split("/") if each]
    if owner := (await home.lookup(names[:1])).owner:
        raise CannotShare(f"“{names[0]}” belongs to {owner}, who alone can share it")
    return await home.lookup(names)


async def _path(call: Call, entry_id: str) -> str | None:
    try:
        folder, entry = await call.cloud.files.tree(call.user).find_id(entry_id)
    except NoSuchEntry:
        return None
    return "/" + "/".join((*folder.names, entry.name))


def _share_id(grant: StoredShare) -> str:
    return f"{grant.entry_id}:{grant.user}"


async def _grant(call: Call, share_id: str) -> StoredShare:
    for grant in await call.cloud.files.shares(call.user).grants():
        if _share_id(grant) == share_id:
            return grant
    raise NoSuchShare("this share does not exist")


async def _share(call: Call, grant: StoredShare) -> Share:
    path = await _path(call, grant.entry_id)
    return Share(_share_id(grant), path, grant.user, grant.can_edit, utc_time(grant.created))


async def _link(call: Call, link: StoredLink) -> Link:
    return Link(
        id=link.token,
        url=f"{call.context.config.lb_url.rstrip('/')}/s/{link.token}",
        path=await _path(call, link.entry_id),
        has_password=bool(link.password_hash),
        last_day=last_day_of(link),
        upload_only=link.can_upload,
        created=utc_time(link.created),
    )
