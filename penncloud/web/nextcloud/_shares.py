"""Sharing with users and by links, as the clients request it."""

from __future__ import annotations

import hashlib
from datetime import date
from typing import Any, Final
from urllib.parse import quote

from msgspec import UNSET

from penncloud.services.base.media_types import media_type
from penncloud.services.files.entries import ROOT, Entry, FilesError, Folder, NoSuchEntry
from penncloud.services.files.lookups import Locator
from penncloud.services.files.shares import Link, Share, Shares
from penncloud.services.files.sharing import last_day_of
from penncloud.web.core.application import Application, ErrorStatuses
from penncloud.web.core.context import Pages
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest
from penncloud.web.files import parse_day
from penncloud.web.nextcloud._addresses import base_url
from penncloud.web.nextcloud._files import BY_LINK, WITH_USER
from penncloud.web.nextcloud._ids import file_number
from penncloud.web.nextcloud._ocs import fields, ocs_route

_URL: Final = "/apps/files_sharing/api/v1"
# Bits of `permissions`.
_READ, _CHANGE, _ADD, _DELETE = 1, 2, 4, 8
_SUGGESTED_USERS: Final = 50
_ERRORS: Final[ErrorStatuses] = {NoSuchEntry: 404, FilesError: 403}


class ShareRoutes(Pages):
    def mount(self, app: Application) -> None:
        ocs_route(app, f"{_URL}/shares")(self.show_all)
        ocs_route(app, f"{_URL}/shares", methods=["POST"], errors=_ERRORS)(self.create)
        # Shares take effect at once, and only owners can share.
        for name in ("shares/pending", "shares/inherited", "deletedshares", "remote_shares"):
            ocs_route(app, f"{_URL}/{name}")(lambda _: [])
        ocs_route(app, f"{_URL}/shares/<number>")(self.show)
        ocs_route(app, f"{_URL}/shares/<number>", methods=["PUT"], errors=_ERRORS)(self.change)
        ocs_route(app, f"{_URL}/shares/<number>", methods=["DELETE"])(self.delete)
        ocs_route(app, f"{_URL}/sharees")(self.find_users)
        ocs_route(app, f"{_URL}/sharees_recommended")(self.find_users)

    async def show_all(self, request: WebRequest) -> list[dict[str, Any]]:
        """Return all shares, or those of one file or folder, or of the files in a folder."""
        query, user = request.query, request.login.name
        if query.text("shared_with_me", "") == "true":
            return await self._shared_with(request)
        shares, locator = await self._all(user), Locator(self._cloud.files.tree(user))
        if path := query.text("path", ""):
            entry = await self._lookup(user, path)
            if query.text("subfiles", "") == "true":
                locations = await locator.locations({each.entry_id for each in shares})
                ids = {key for key, each in locations.items() if each.folder_id == entry.id}
            else:
                ids = {entry.id}
            shares = [each for each in shares if each.entry_id in ids]
        # Shares of what is in the trash are left out.
        entries = await locator.entries({each.entry_id for each in shares})
        by_id = {entry.id: (folder, entry) for folder, entry in entries}
        return [_describe(request, s, *by_id[s.entry_id]) for s in shares if s.entry_id in by_id]

    async def show(self, request: WebRequest, number: str) -> list[dict[str, Any]]:
        return [await self._described(request, await self._find(request, number))]

    async def create(self, request: WebRequest) -> dict[str, Any]:
        form, user = fields(request), request.login.name
        entry = await self._lookup(user, form.text("path"))
        shares = self._cloud.files.shares(user)
        kind = form.integer("shareType", -1, -1, 100)
        permissions = form.integer("permissions", 0, 0, 31)
        share: Share | Link
        if kind == BY_LINK:
            share = await self._cloud.sharing.create_link(
                user,
                entry,
                last_day=_last_day(form),
                password=form.text("password", ""),
                can_upload=_is_upload_only(permissions),
            )
        elif kind == WITH_USER:
            recipient = self._user_name(form.text("shareWith"))
            can_edit = _can_edit(permissions or _CHANGE)
            await self._cloud.sharing.share(user, entry, [recipient], can_edit=can_edit)
            share = await self._grant(shares, entry.id, recipient)
        else:
            raise WebError(400, "Files can only be shared with users and by links.")
        return await self._described(request, share)

    async def change(self, request: WebRequest, number: str) -> dict[str, Any]:
        """Change what the client sends: permissions, password, expiry. An empty value removes it."""
        form = fields(request)
        shares = self._cloud.files.shares(request.login.name)
        share = await self._find(request, number)
        permissions = form.integer("permissions", 0, 0, 31)
        if isinstance(share, Share):
            if permissions:
                _, entry = await self._cloud.files.tree(request.login.name).find_id(share.entry_id)
                await shares.share(entry, share.user, can_edit=_can_edit(permissions))
            share = await self._grant(shares, share.entry_id, share.user)
        else:
            share = await self._cloud.sharing.change_link(
                request.login.name,
                share.token,
                can_upload=_is_upload_only(permissions) if permissions else UNSET,
                password=form.text("password") if "password" in form.fields else UNSET,
                last_day=_last_day(form) if "expireDate" in form.fields else UNSET,
            )
        return await self._described(request, share)

    async def delete(self, request: WebRequest, number: str) -> list[str]:
        share = await self._find(request, number)
        shares = self._cloud.files.shares(request.login.name)
        if isinstance(share, Share):
            await shares.unshare(share.entry_id, share.user)
        else:
            await shares.delete_link(share.token)
        return []

    async def find_users(self, request: WebRequest) -> dict[str, Any]:
        """Return users whose names begin with the text that the user has typed."""
        text = self._user_name(request.query.text("search", ""))
        names = await self._cloud.accounts.find_names(text, _SUGGESTED_USERS)
        users = [
            {"label": name, "value": {"shareType": WITH_USER, "shareWith": name}}
            for name in names
            if name != request.login.name
        ]
        exact = [user for user in users if user["label"] == text]
        others = [user for user in users if user["label"] != text]
        nobody: dict[str, Any] = {"groups": [], "remotes": [], "emails": [], "circles": []}
        return {"exact": {"users": exact, **nobody}, "users": others, **nobody}

    async def _all(self, user: str) -> list[Share | Link]:
        shares = self._cloud.files.shares(user)
        return [*await shares.grants(), *await shares.links()]

    async def _find(self, request: WebRequest, number: str) -> Share | Link:
        for share in await self._all(request.login.name):
            if str(_share_number(share)) == number:
                return share
        raise WebError(404, "This share does not exist.")

    async def _grant(self, shares: Shares, entry_id: str, user: str) -> Share:
        for grant in await shares.grants():
            if (grant.entry_id, grant.user) == (entry_id, user):
                return grant
        raise WebError(404, "This share does not exist.")

    async def _lookup(self, user: str, path: str) -> Entry:
        try:
            return await self._cloud.files.home(user).lookup(
                [each for each in path.split("/") if each]
            )
        except FilesError as error:
            raise WebError(404, sentence(error)) from error

    async def _described(self, request: WebRequest, share: Share | Link) -> dict[str, Any]:
        try:
            found = await self._cloud.files.tree(request.login.name).find_id(share.entry_id)
        except NoSuchEntry as error:
            raise WebError(404, "The file or folder has been deleted.") from error
        return _describe(request, share, *found)

    async def _shared_with(self, request: WebRequest) -> list[dict[str, Any]]:
        """Return what other users share with the user."""
        user = request.login.name
        entries = [entry for _, entry in await self._cloud.files.home(user).places.mounted()]
        return [
            _describe_entry(entry, Folder(ROOT, ()), entry.owner)
            | {
                "id": str(file_number(entry, user)),
                "share_type": WITH_USER,
                "share_with": user,
                "share_with_displayname": user,
                "permissions": _permissions(entry, can_edit=not entry.is_read_only),
            }
            for entry in sorted(
                entries, key=lambda each: (not each.is_folder, each.name.casefold())
            )
        ]


def _describe(
    request: WebRequest, share: Share | Link, folder: Folder, entry: Entry
) -> dict[str, Any]:
    """Return a share of an entry for clients."""
    described = _describe_entry(entry, folder, request.login.name)
    described |= {"id": str(_share_number(share)), "stime": int(share.created)}
    if isinstance(share, Share):
        return described | {
            "share_type": WITH_USER,
            "share_with": share.user,
            "share_with_displayname": share.user,
            "permissions": _permissions(entry, can_edit=share.can_edit),
        }
    last_day = last_day_of(share)
    return described | {
        "share_type": BY_LINK,
        # Clients see here that there is a password.
        "share_with": "***" if share.password_hash else None,
        "password": "***" if share.password_hash else None,
        "permissions": _ADD if share.can_upload else _READ,
        "expiration": last_day and f"{last_day} 00:00:00",
        "token": share.token,
        "url": f"{base_url(request)}/s/{quote(share.token)}",
    }


def _describe_entry(entry: Entry, folder: Folder, owner: str) -> dict[str, Any]:
    """Return what all kinds of shares have."""
    path = "/" + "/".join((*folder.names, entry.name))
    number = file_number(entry, owner)
    parent = Entry(folder.id, "", "folder", 0.0)
    return {
        "uid_owner": owner,
        "displayname_owner": owner,
        "uid_file_owner": owner,
        "displayname_file_owner": owner,
        "stime": int(entry.modified),
        "parent": None,
        "expiration": None,
        "token": None,
        "note": "",
        "label": "",
        "path": path,
        "file_target": path,
        "item_type": "folder" if entry.is_folder else "file",
        "mimetype": "httpd/unix-directory" if entry.is_folder else media_type(entry.name),
        "has_preview": False,
        "storage": 1,
        "storage_id": "home::" + owner,
        "item_source": number,
        "file_source": number,
        "file_parent": file_number(parent, owner),
        "mail_send": 0,
        "hide_download": 0,
        "attributes": None,
        "can_edit": True,
        "can_delete": True,
    }


def _share_number(share: Share | Link) -> int:
    """Return the id of a share, which has to be a number."""
    key = f"{share.entry_id} {share.user}" if isinstance(share, Share) else share.token
    return int(hashlib.sha256(key.encode()).hexdigest()[:15], 16)


def _permissions(entry: Entry, *, can_edit: bool) -> int:
    """Return the bits for the right to read or edit a file or folder."""
    if not can_edit:
        return _READ
    return _READ | _CHANGE | (_ADD | _DELETE if entry.is_folder else 0)


def _can_edit(permissions: int) -> bool:
    return bool(permissions & (_CHANGE | _ADD | _DELETE))


def _is_upload_only(permissions: int) -> bool:
    """Return whether a link only accepts files. Raises WebError if it would do more than that and reading."""
    if permissions & _ADD and permissions & _READ:
        raise WebError(400, "A link can show a folder or accept files, but not both.")
    return bool(permissions & _ADD)


def _last_day(form: Form) -> date | None:
    # Some clients send a time, too.
    return parse_day(form.text("expireDate", "")[:10])
