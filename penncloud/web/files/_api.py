"""Endpoints of the JSON API for shares, links and the progress of large copies."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date, datetime
from typing import Annotated, Final, Literal

import msgspec
from msgspec import UNSET, Meta, UnsetType

from penncloud.services.base.records import AccountKey
from penncloud.services.files.home.transfer_records import Transfer
from penncloud.services.files.public_forms import (
    FileAccess,
    Share,
    names_in,
    path_text,
    public_access,
    public_share,
)
from penncloud.services.files.shares.links import Link as StoredLink
from penncloud.services.files.shares.links import NoSuchLink
from penncloud.services.files.shares.share_options import MAX_LABEL, MAX_NOTE, Options
from penncloud.services.files.shares.shares import NoSuchShare
from penncloud.services.files.sharing import ManagedShare, NotYours, id_of_share
from penncloud.services.files.tree.entries import BadName, Entry, FilesError, NoSuchEntry
from penncloud.services.formats.times import utc_time
from penncloud.services.identity.guests.recipients import stored_name
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Body, Name, Page, Paging, Refusal
from penncloud.web.core.links import LinkLimits, LinkPassword

api = Endpoints("files")

NO_SUCH_FILE: Final = Refusal(404, "no_such_file", (NoSuchEntry, BadName))
_NO_SUCH_LINK: Final = Refusal(404, "no_such_link", NoSuchLink)
_CANNOT_SHARE: Final = Refusal(409, "cannot_share", FilesError)
FilePath = Annotated[str, Meta(min_length=1, max_length=10_000, examples=["/Photos"])]
_Note = Annotated[str, Meta(max_length=MAX_NOTE)]
_Label = Annotated[str, Meta(max_length=MAX_LABEL)]


class NewShare(Body, frozen=True):
    """A share to create or update.

    `recipient` is a user, a group, or an external address, which becomes a guest.

    The share works until the end of `last_day`, like a link.
    An existing share keeps those of `last_day`, `hide_download` and `note` that are missing.
    """

    path: FilePath
    recipient: Name
    can_edit: bool = False
    last_day: date | UnsetType | None = UNSET
    hide_download: bool | UnsetType = UNSET
    note: _Note | UnsetType = UNSET


class NewLink(Body, frozen=True):
    """A public link to create.

    It works until the end of `last_day` in your time zone, or in UTC if you have none.

    With `upload_only`, visitors can only add files. With `can_add`, they can see the folder and add files.
    With `can_edit`, they can change text files in the editor, and with `can_edit_xlsx`, `can_edit_docx`
    or `can_edit_pdf` in addition also xlsx, docx or PDF files. `upload_only` switches these off.
    They see the `note`, but not the `label`.
    """

    path: FilePath
    password: LinkPassword = ""
    last_day: date | None = None
    upload_only: bool = False
    can_add: bool = False
    can_edit: bool = False
    can_edit_xlsx: bool = False
    can_edit_docx: bool = False
    can_edit_pdf: bool = False
    hide_download: bool = False
    note: _Note = ""
    label: _Label = ""


class LinkChange(LinkLimits, frozen=True):
    """Changes to a public link. Omitted fields stay unchanged. An empty password removes the password."""

    upload_only: bool | UnsetType = UNSET
    can_add: bool | UnsetType = UNSET
    can_edit: bool | UnsetType = UNSET
    can_edit_xlsx: bool | UnsetType = UNSET
    can_edit_docx: bool | UnsetType = UNSET
    can_edit_pdf: bool | UnsetType = UNSET
    hide_download: bool | UnsetType = UNSET
    note: _Note | UnsetType = UNSET
    label: _Label | UnsetType = UNSET


class Link(msgspec.Struct):
    """A public link to a file or folder. `path` is null while that is deleted.

    In a team folder, `owner` is the group and `creator` the member who made it. The link `is_suspended`
    while that member cannot edit there. Whoever changes it then becomes its creator.
    A link that `is_paused` after a new password does not work until you resume it in the browser.
    """

    id: str
    url: str
    path: str | None
    has_password: bool
    last_day: date | None
    upload_only: bool
    created: datetime
    owner: AccountKey
    creator: AccountKey | None
    is_suspended: bool
    is_paused: bool
    can_add: bool
    can_edit: bool
    can_edit_xlsx: bool
    can_edit_docx: bool
    can_edit_pdf: bool
    hide_download: bool
    note: str
    label: str


@api.route("GET", "/shares")
async def list_shares(call: Call, paging: Paging) -> Page[Share]:
    """List what you share with others, and what is shared from the team folders that you can edit."""
    sharing = call.cloud.sharing
    page = paging.cut(await sharing.shares(await sharing.origins(call.user)), lambda each: each.id)
    return Page([public_share(each) for each in await sharing.locate(page.items)], page.after)


@api.route("POST", "/shares", NO_SUCH_FILE, _CANNOT_SHARE, status=201)
async def create_share(call: Call, body: NewShare) -> Share:
    """Share a file or folder, or change the right of its recipient. A new recipient gets a mail."""
    entry, recipient = await _entry(call, body.path), call.name(body.recipient)
    sharing = call.cloud.sharing
    await sharing.share(
        call.user,
        entry,
        [recipient],
        can_edit=body.can_edit,
        last_day=body.last_day,
        options=Options(hides_download=body.hide_download, note=body.note),
    )
    recipient = await stored_name(call.cloud.guests, recipient)
    given = await sharing.find_share(call.user, id_of_share(entry, recipient))
    return public_share(*await sharing.locate([given]))


@api.route("DELETE", "/shares/{id}", Refusal(404, "no_such_share", NoSuchShare))
async def delete_share(call: Call, id: Name) -> None:
    """Stop sharing a file or folder with a recipient."""
    await call.cloud.sharing.delete_share(call.user, id)


class FileTransfer(msgspec.Struct, frozen=True):
    """A large copy, or a large move between owners. `problem` says why it has failed."""

    name: str
    action: Literal["copy", "move"]
    state: Literal["running", "done", "failed"]
    started: datetime
    files: int
    percent: int
    problem: str


@api.route("GET", "/transfers")
async def list_transfers(call: Call, paging: Paging) -> Page[FileTransfer]:
    """List your copies and moves of files that run in the background, or have ended there within a day."""
    page = paging.cut(await call.cloud.files.transfers(call.user), lambda each: each.stage_id)
    return Page(list(map(_transfer, page.items)), page.after)


def _transfer(transfer: Transfer) -> FileTransfer:
    outcome: Literal["done", "failed"] = "failed" if transfer.problem else "done"
    return FileTransfer(
        name=transfer.source.name,
        action="move" if transfer.is_move else "copy",
        state="running" if transfer.is_running else outcome,
        started=utc_time(transfer.started),
        files=transfer.files,
        percent=transfer.percent,
        problem=str(transfer.problem),
    )


@api.route("GET", "/access", NO_SUCH_FILE, Refusal(403, "not_allowed", NotYours))
async def get_access(call: Call, path: FilePath = "/") -> FileAccess:
    """Return who can open a file or folder that you may share, and through what, with inherited access."""
    listed = await call.cloud.sharing.access_list(call.user, await _entry(call, path))
    return await public_access(call.cloud, listed)


@api.route("GET", "/links")
async def list_links(call: Call, paging: Paging) -> Page[Link]:
    """List your public links and those of the team folders that you can edit, also expired ones."""
    sharing = call.cloud.sharing
    page = paging.cut(await sharing.links(await sharing.origins(call.user)), lambda each: each.id)
    return Page(await _links(call, page.items), page.after)


@api.route("POST", "/links", NO_SUCH_FILE, _CANNOT_SHARE, status=201)
async def create_link(call: Call, body: NewLink) -> Link:
    """Create a public link to a file or folder."""
    link = await call.cloud.sharing.create_link(
        call.user,
        await _entry(call, body.path),
        last_day=body.last_day,
        password=body.password,
        can_upload=body.upload_only,
        options=_options(body),
    )
    return (await _links(call, [link]))[0]


@api.route("PATCH", "/links/{id}", _NO_SUCH_LINK, NO_SUCH_FILE, _CANNOT_SHARE)
async def change_link(call: Call, id: Name, body: LinkChange) -> Link:
    """Change a public link."""
    link = await call.cloud.sharing.change_link(
        call.user,
        id,
        last_day=body.last_day,
        password=body.password,
        can_upload=body.upload_only,
        options=_options(body),
    )
    return (await _links(call, [link]))[0]


@api.route("DELETE", "/links/{id}", _NO_SUCH_LINK)
async def delete_link(call: Call, id: Name) -> None:
    """Delete a public link."""
    await call.cloud.sharing.delete_link(call.user, id)


async def _entry(call: Call, path: str) -> Entry:
    return await call.cloud.files.home(call.user).lookup(names_in(path))


def _options(body: NewLink | LinkChange) -> Options:
    return Options(
        can_add=body.can_add,
        can_edit=body.can_edit,
        can_edit_xlsx=body.can_edit_xlsx,
        can_edit_docx=body.can_edit_docx,
        can_edit_pdf=body.can_edit_pdf,
        hides_download=body.hide_download,
        note=body.note,
        label=body.label,
    )


async def _links(call: Call, links: Sequence[ManagedShare[StoredLink]]) -> list[Link]:
    creators = await call.cloud.people.identify(each.access.creator for each in links)
    located = await call.cloud.sharing.locate(links)
    return [_link(call, each, creators[each.access.creator].name) for each in located]


def _link(call: Call, given: ManagedShare[StoredLink], creator: str) -> Link:
    link = given.access
    return Link(
        id=link.token,
        url=f"{call.context.config.lb_url.rstrip('/')}/s/{link.token}",
        path=None if given.path is None else path_text(given.path),
        has_password=bool(link.password_hash),
        last_day=link.last_day,
        upload_only=link.can_upload,
        created=utc_time(link.created),
        owner=given.origin.owner,
        creator=creator or None,
        is_suspended=given.is_orphaned,
        is_paused=link.is_paused,
        can_add=link.can_add,
        can_edit=link.can_edit,
        can_edit_xlsx=link.can_edit_xlsx,
        can_edit_docx=link.can_edit_docx,
        can_edit_pdf=link.can_edit_pdf,
        hide_download=link.hides_download,
        note=link.note,
        label=link.label,
    )
