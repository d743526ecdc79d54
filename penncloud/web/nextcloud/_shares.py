"""Sharing with users, with groups and by links, as the clients request it."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from datetime import date
from typing import Any, Final
from urllib.parse import quote

from msgspec import UNSET

from penncloud.services.base.media_types import media_type
from penncloud.services.files.entries import ROOT, Entry, FilesError, Folder, NoSuchEntry
from penncloud.services.files.links import Link
from penncloud.services.files.lookups import Locator
from penncloud.services.files.shares import CannotShare, Share
from penncloud.services.files.sharing import Given, NotYours
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.profiles import Person, Persons
from penncloud.web.core.application import Application, ErrorStatuses
from penncloud.web.core.context import Pages
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest
from penncloud.web.files import parse_day
from penncloud.web.nextcloud._addresses import base_url
from penncloud.web.nextcloud._files import BY_LINK, WITH_GROUP, WITH_USER
from penncloud.web.nextcloud._ids import file_number
from penncloud.web.nextcloud._ocs import fields, ocs_route

_URL: Final = "/apps/files_sharing/api/v1"
# Bits of `permissions`.
_READ, _CHANGE, _ADD, _DELETE = 1, 2, 4, 8
_SUGGESTED: Final = 50
_ERRORS: Final[ErrorStatuses] = {NoSuchEntry: 404, FilesError: 403}


class ShareRoutes(Pages):
    def mount(self, app: Application) -> None:
        ocs_route(app, f"{_URL}/shares")(self.show_all)
        ocs_route(app, f"{_URL}/shares", methods=["POST"], errors=_ERRORS)(self.create)
        # Shares take effect at once, and recipients cannot share further.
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
        sharing, path = self._cloud.sharing, query.text("path", "")
        if not path:
            return await self._describe_all(request, await self._all(user))
        try:
            origin, entry = await sharing.origin(user, await self._lookup(user, path))
        except NotYours:
            return []
        given, ids = await sharing.given([origin]), {entry.id}
        if query.text("subfiles", "") == "true":
            locator = Locator(self._cloud.files.tree(origin.owner))
            locations = await locator.locations({each.access.entry_id for each in given})
            ids = {key for key, each in locations.items() if each.folder_id == entry.id}
        return await self._describe_all(request, [x for x in given if x.access.entry_id in ids])

    async def show(self, request: WebRequest, number: str) -> list[dict[str, Any]]:
        return [await self._described(request, await self._find(request, number))]

    async def create(self, request: WebRequest) -> dict[str, Any]:
        form, user, sharing = fields(request), request.login.name, self._cloud.sharing
        entry = await self._lookup(user, form.text("path"))
        kind = form.integer("shareType", -1, -1, 100)
        permissions = form.integer("permissions", 0, 0, 31)
        given: Given[Share | Link]
        if kind == BY_LINK:
            given = await sharing.create_link(
                user,
                entry,
                last_day=_last_day(form),
                password=form.text("password", ""),
                can_upload=_is_upload_only(permissions),
            )
        elif kind in (WITH_USER, WITH_GROUP):
            recipient = self._user_name(form.text("shareWith"))
            # A client that means one person must not reach a whole group.
            if (kind == WITH_GROUP) != bool(await find_group(self._cloud.table, recipient)):
                what = "group" if kind == WITH_GROUP else "user"
                raise CannotShare(f"there is no {what} “{recipient}”")
            can_edit = _can_edit(permissions or _CHANGE)
            given = await sharing.share_with_one(user, entry, recipient, can_edit=can_edit)
        else:
            raise WebError(400, "Files can only be shared with users, with groups and by links.")
        return await self._described(request, given)

    async def change(self, request: WebRequest, number: str) -> dict[str, Any]:
        """Change what the client sends: permissions, password, expiry. An empty value removes it."""
        form, user, sharing = fields(request), request.login.name, self._cloud.sharing
        given = await self._find(request, number)
        access, permissions = given.access, form.integer("permissions", 0, 0, 31)
        if isinstance(access, Link):
            given = await sharing.change_link(
                user,
                access.token,
                can_upload=_is_upload_only(permissions) if permissions else UNSET,
                password=form.text("password") if "password" in form.fields else UNSET,
                last_day=_last_day(form) if "expireDate" in form.fields else UNSET,
            )
        elif permissions:
            found = await self._cloud.files.tree(given.origin.owner).find_id(access.entry_id)
            _, entry = given.origin.seen(*found)
            can_edit = _can_edit(permissions)
            given = await sharing.share_with_one(user, entry, access.user, can_edit=can_edit)
        return await self._described(request, given)

    async def delete(self, request: WebRequest, number: str) -> list[str]:
        given = await self._find(request, number)
        if isinstance(given.access, Share):
            await given.origin.shares.unshare(given.access.entry_id, given.access.user)
        else:
            await given.origin.shares.delete_link(given.access.token)
        return []

    async def find_users(self, request: WebRequest) -> dict[str, Any]:
        """Return the users and groups that the user may mean with what is typed so far."""
        text = self._user_name(request.query.text("search", ""))
        if text:
            people = (await self._cloud.people.search(text, _SUGGESTED)).people
        else:
            names = await self._cloud.accounts.find_names("", _SUGGESTED)
            people = list((await self._cloud.people.get_many(names)).values())
        people = [x for x in people if x.name != request.login.name and not x.is_disabled]
        exact = _sharees([each for each in people if each.name == text])
        return {"exact": exact, **_sharees([each for each in people if each.name != text])}

    async def _all(self, user: str) -> list[Given[Share | Link]]:
        return await self._cloud.sharing.given(await self._cloud.sharing.origins(user))

    async def _find(self, request: WebRequest, number: str) -> Given[Share | Link]:
        for given in await self._all(request.login.name):
            if str(_share_number(given.access)) == number:
                return given
        raise WebError(404, "This share does not exist.")

    async def _lookup(self, user: str, path: str) -> Entry:
        try:
            return await self._cloud.files.home(user).lookup(
                [each for each in path.split("/") if each]
            )
        except FilesError as error:
            raise WebError(404, sentence(error)) from error

    async def _described(self, request: WebRequest, given: Given[Share | Link]) -> dict[str, Any]:
        for described in await self._describe_all(request, [given]):
            return described
        raise WebError(404, "The file or folder has been deleted.")

    async def _describe_all(
        self, request: WebRequest, given: Sequence[Given[Share | Link]]
    ) -> list[dict[str, Any]]:
        """Return shares for clients, without those of what is in the trash."""
        names = [each.access.user for each in given if isinstance(each.access, Share)]
        people = await self._cloud.people.get_many([request.login.name, *names] if given else [])
        return [
            _describe(request, each.access, *each.found, people)
            for each in await self._cloud.sharing.locate(given)
            if each.found is not None
        ]

    async def _shared_with(self, request: WebRequest) -> list[dict[str, Any]]:
        """Return what other users share with the user."""
        user = request.login.name
        entries = [entry for _, entry in await self._cloud.files.home(user).places.mounted()]
        entries = [each for each in entries if not each.is_team_folder]
        people = await self._cloud.people.get_many([user, *(each.owner for each in entries)])
        return [
            _describe_entry(entry, Folder(ROOT, ()), people[entry.owner])
            | {
                "id": str(file_number(entry, user)),
                "share_type": WITH_USER,
                "share_with": user,
                "share_with_displayname": people[user].label,
                "permissions": _permissions(entry, can_edit=not entry.is_read_only),
            }
            for entry in sorted(
                entries, key=lambda each: (not each.is_folder, each.name.casefold())
            )
        ]


def _describe(
    request: WebRequest, share: Share | Link, folder: Folder, entry: Entry, people: Persons
) -> dict[str, Any]:
    """Return a share of an entry for clients."""
    # Also in a team folder, because clients let only the owner of a share change it.
    described = _describe_entry(entry, folder, people[request.login.name])
    described |= {"id": str(_share_number(share)), "stime": int(share.created)}
    if isinstance(share, Share):
        return described | {
            "share_type": WITH_GROUP if share.is_group else WITH_USER,
            "share_with": share.user,
            "share_with_displayname": people[share.user].label,
            "permissions": _permissions(entry, can_edit=share.can_edit),
        }
    last_day = share.last_day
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


def _describe_entry(entry: Entry, folder: Folder, person: Person) -> dict[str, Any]:
    """Return what all kinds of shares have. `person` is the owner."""
    owner = person.name
    path = "/" + "/".join((*folder.names, entry.name))
    number = file_number(entry, owner)
    parent = Entry(folder.id, "", "folder", 0.0)
    return {
        "uid_owner": owner,
        "displayname_owner": person.label,
        "uid_file_owner": owner,
        "displayname_file_owner": person.label,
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


def _sharees(people: Sequence[Person]) -> dict[str, Any]:
    found: dict[str, Any] = {"users": [], "groups": [], "remotes": [], "emails": [], "circles": []}
    for each in people:
        kind = WITH_GROUP if each.is_group else WITH_USER
        sharee = {"label": each.label, "value": {"shareType": kind, "shareWith": each.name}}
        if each.full_name:
            sharee["shareWithDisplayNameUnique"] = each.name
        found["groups" if each.is_group else "users"].append(sharee)
    return found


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
