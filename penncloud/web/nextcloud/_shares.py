"""Nextcloud's sharing API: shares with users and groups, and public links."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from typing import Any, Final
from urllib.parse import quote

from penncloud.services.base.concurrency import both
from penncloud.services.base.rights import Read
from penncloud.services.files.home.places import Place
from penncloud.services.files.public_forms import names_in, path_text
from penncloud.services.files.shares.links import Link
from penncloud.services.files.shares.shares import CannotShare, Share
from penncloud.services.files.sharing import ManagedShare, NotYours, id_of_share
from penncloud.services.files.tree.entries import ROOT, Entry, FilesError, Folder, NoSuchEntry
from penncloud.services.files.tree.lookups import Locator
from penncloud.services.formats.media_types import media_type
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.links.limits import PASSWORD_PLACEHOLDER
from penncloud.services.identity.links.link import last_day_of
from penncloud.services.identity.profiles import Person, Persons
from penncloud.web.core.application import Application, ErrorStatuses
from penncloud.web.core.context import Pages
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import parse_number
from penncloud.web.core.request import WebRequest
from penncloud.web.nextcloud._files import BY_LINK, WITH_GROUP, WITH_USER
from penncloud.web.nextcloud._ids import file_number
from penncloud.web.nextcloud._ocs import fields, ocs_route
from penncloud.web.nextcloud._share_fields import (
    ShareFields,
    describe_limits,
    link_permissions,
    share_permissions,
)

_URL: Final = "/apps/files_sharing/api/v1"
_SUGGESTED: Final = 50
_MAX_SUGGESTED: Final = 200
# The Android app shows no suggestions if one of the first five lists is missing.
_SHAREE_KINDS: Final = ("users", "groups", "remotes", "remote_groups", "emails", "circles")
_MAX_JAVA_INT: Final = 2**31 - 1
_ERRORS: Final[ErrorStatuses] = {NoSuchEntry: 404, FilesError: 403}


class ShareRoutes(Pages):
    def mount(self, app: Application) -> None:
        ocs_route(app, f"{_URL}/shares")(self.show_all)
        ocs_route(app, f"{_URL}/shares", methods=["POST"], errors=_ERRORS)(self.create)
        # Shares take effect at once, and recipients cannot share further.
        for name in ("shares/pending", "deletedshares", "remote_shares"):
            ocs_route(app, f"{_URL}/{name}")(lambda _: [])
        ocs_route(app, f"{_URL}/shares/inherited")(self.show_inherited)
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
        if query.text("subfiles", "") != "true":
            shares, links = await both(sharing.shares([origin], entry.id), sharing.links([origin]))
            links = [each for each in links if each.access.entry_id == entry.id]
            return await self._describe_all(request, [*shares, *links])
        given = await sharing.given([origin])
        locator = Locator(self._cloud.files.tree(origin.owner))
        locations = await locator.locations({each.access.entry_id for each in given})
        ids = {key for key, each in locations.items() if each.folder_id == entry.id}
        return await self._describe_all(request, [x for x in given if x.access.entry_id in ids])

    async def show_inherited(self, request: WebRequest) -> list[dict[str, Any]]:
        """Return the shares and links of the enclosing folders that give access to a file or folder."""
        user, sharing = request.login.name, self._cloud.sharing
        entry = await self._lookup(user, request.query.text("path", ""))
        try:
            origin, _ = await sharing.origin(user, entry)
        except NotYours:
            return []
        listed = await sharing.access_list(user, entry)
        working: list[Share | Link] = [*listed.working_shares, *listed.working_links]
        given = [ManagedShare(origin, each) for each in working if listed.is_inherited(each)]
        return await self._describe_all(request, given)

    async def show(self, request: WebRequest, number: str) -> list[dict[str, Any]]:
        return [await self._described(request, await self._find(request, number))]

    async def create(self, request: WebRequest) -> dict[str, Any]:
        form, user, sharing = fields(request), request.login.name, self._cloud.sharing
        entry = await self._lookup(user, form.text("path"))
        kind = form.integer("shareType", -1, -1, 100)
        sent = ShareFields(form, entry)
        given: ManagedShare[Share | Link]
        if kind == BY_LINK:
            given = await sharing.create_link(user, entry, **sent.of_link(None))
        elif kind in (WITH_USER, WITH_GROUP):
            recipient = self._user_name(form.text("shareWith"))
            # A client that means one person must not reach a whole group.
            if (kind == WITH_GROUP) != bool(await find_group(self._cloud.table, recipient)):
                what = "group" if kind == WITH_GROUP else "user"
                raise CannotShare(f"there is no {what} “{recipient}”")
            if "@" in recipient:  # Nor somebody outside.
                raise CannotShare(f"there is no user “{recipient}”, and no such group")
            sends_mail = form.text("sendMail", "") != "false"
            await sharing.share(
                user, entry, [recipient], sends_mail=sends_mail, **sent.of_share(None)
            )
            given = await sharing.find_share(user, id_of_share(entry, recipient))
        else:
            raise WebError(400, "Files can only be shared with users, with groups and by links.")
        return await self._described(request, given, sent.warnings)

    async def change(self, request: WebRequest, number: str) -> dict[str, Any]:
        """Update a share with the settings that the client sends. An empty value removes a setting."""
        form, user, sharing = fields(request), request.login.name, self._cloud.sharing
        given = await self._find(request, number)
        access = given.access
        found = await self._cloud.files.tree(given.origin.owner).find_id(access.entry_id)
        _, entry = given.origin.seen(*found)
        sent = ShareFields(form, entry)
        if isinstance(access, Link):
            given = await sharing.change_link(user, access.token, **sent.of_link(access))
        else:
            try:
                settings = sent.of_share(access)
                await sharing.share(user, entry, [access.user], is_change=True, **settings)
            except CannotShare as error:
                # Scripts rely on the success of every request without permissions.
                if form.text("permissions", ""):
                    raise
                sent.warnings.append(f"Nothing was changed: {error}.")
            given = await sharing.find_share(user, given.id)
        return await self._described(request, given, sent.warnings)

    async def delete(self, request: WebRequest, number: str) -> list[str]:
        given = await self._find(request, number)
        if isinstance(given.access, Share):
            await given.origin.shares.unshare(given.access.entry_id, given.access.user)
        else:
            await given.origin.shares.delete_link(given.access.token, request.login.name)
        return []

    async def find_users(self, request: WebRequest) -> dict[str, Any]:
        """Return the users and groups that match the text typed so far, as share recipients."""
        text = self._user_name(request.query.text("search", ""))
        page = parse_number(request.query.text("page", "")) or 1
        size = parse_number(request.query.text("perPage", "")) or _SUGGESTED
        # One more, because the user can be among them.
        limit = min(page * size + 1, _MAX_SUGGESTED)
        if text:
            people = (await self._cloud.people.search(text, limit)).people
        else:
            names = await self._cloud.accounts.find_names("", limit)
            people = list((await self._cloud.people.get_many(names)).values())
        people = [x for x in people if x.name != request.login.name and not x.is_disabled]
        people = people[(page - 1) * size : page * size]
        exact = _sharees([each for each in people if each.name == text])
        return {"exact": exact, **_sharees([each for each in people if each.name != text])}

    async def _all(self, user: str) -> list[ManagedShare[Share | Link]]:
        return await self._cloud.sharing.given(await self._cloud.sharing.origins(user))

    async def _find(self, request: WebRequest, number: str) -> ManagedShare[Share | Link]:
        given = await self._all(request.login.name)
        found = [each for each in given if number in _share_ids(each.access)]
        if not found:
            raise WebError(404, "This share does not exist.")
        if len(found) > 1:
            raise WebError(409, "Two shares have this id. Change this one in the browser.")
        return found[0]

    async def _lookup(self, user: str, path: str) -> Entry:
        try:
            return await self._cloud.files.home(user).lookup(names_in(path))
        except FilesError as error:
            raise WebError(404, sentence(error)) from error

    async def _described(
        self, request: WebRequest, given: ManagedShare[Share | Link], warnings: Sequence[str] = ()
    ) -> dict[str, Any]:
        for described in await self._describe_all(request, [given]):
            return described | ({"warnings": warnings} if warnings else {})
        raise WebError(404, "The file or folder has been deleted.")

    async def _describe_all(
        self, request: WebRequest, given: Sequence[ManagedShare[Share | Link]]
    ) -> list[dict[str, Any]]:
        """Describe shares in Nextcloud's format, skipping those of entries in the trash."""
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
        mounted = await self._cloud.files.home(user).places.mounted()
        places = {entry.id: place for place, entry in mounted}
        entries = [entry for _, entry in mounted if not entry.is_team_folder]
        if top := request.query.text("path", "").strip("/"):
            entries = [each for each in entries if each.name == top]
        people = await self._cloud.people.get_many([user, *(each.owner for each in entries)])
        return [
            _describe_entry(entry, Folder(ROOT, ()), people[entry.owner])
            | _describe_received(places[entry.id])
            | {
                "id": _short_id(file_number(entry, user)),
                "share_type": WITH_USER,
                "share_with": user,
                "share_with_displayname": people[user].label,
                "permissions": share_permissions(
                    entry, entry.denied, can_edit=not entry.is_read_only
                ),
            }
            for entry in sorted(
                entries, key=lambda each: (not each.is_folder, each.name.casefold())
            )
        ]


def _describe(
    request: WebRequest, share: Share | Link, folder: Folder, entry: Entry, people: Persons
) -> dict[str, Any]:
    """Describe one share of an entry in Nextcloud's format."""
    # Also in a team folder, because clients let only the owner of a share change it.
    described = _describe_entry(entry, folder, people[request.login.name])
    described |= {"id": _share_ids(share)[0], "stime": int(share.created)}
    described |= describe_limits(share.last_day, hides_download=share.hides_download)
    texts = share.terms if isinstance(share, Share) else share
    described |= {"note": texts.note, "label": texts.label}
    if isinstance(share, Share):
        return described | {
            "share_type": WITH_GROUP if share.is_group else WITH_USER,
            "share_with": share.user,
            "share_with_displayname": share.terms.label
            if share.audience
            else people[share.user].label,
            "permissions": share_permissions(entry, share.terms.denied, can_edit=share.can_edit),
        }
    return described | {
        "share_type": BY_LINK,
        # Clients see here that there is a password.
        "share_with": PASSWORD_PLACEHOLDER if share.password_hash else None,
        "password": PASSWORD_PLACEHOLDER if share.password_hash else None,
        "permissions": link_permissions(share),
        "token": share.token,
        "url": f"{request.base_url_for_others}/s/{quote(share.token)}",
    }


def _describe_received(place: Place[Read]) -> dict[str, Any]:
    terms = place.terms
    limits = describe_limits(last_day_of(terms.expires), hides_download="download" in terms.denied)
    return limits | {"note": terms.note}


def _describe_entry(entry: Entry, folder: Folder, person: Person) -> dict[str, Any]:
    """Return the fields that all kinds of shares have in common. `person` is the owner."""
    owner = person.name
    path = path_text((*folder.names, entry.name))
    number = file_number(entry, owner)
    parent = Entry(folder.id, "", "folder", 0.0)
    return {
        "uid_owner": owner,
        "displayname_owner": person.label,
        "uid_file_owner": owner,
        "displayname_file_owner": person.label,
        "stime": int(entry.modified),
        "parent": None,
        "token": None,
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
        "can_edit": True,
        "can_delete": True,
    }


def _sharees(people: Sequence[Person]) -> dict[str, Any]:
    found: dict[str, Any] = {kind: [] for kind in _SHAREE_KINDS}
    for each in people:
        kind = WITH_GROUP if each.is_group else WITH_USER
        sharee = {"label": each.label, "value": {"shareType": kind, "shareWith": each.name}}
        if each.full_name:
            sharee["shareWithDisplayNameUnique"] = each.username
        found["groups" if each.is_group else "users"].append(sharee)
    return found


def _share_ids(share: Share | Link) -> tuple[str, str]:
    """Return the id of a share, and the longer one that a client may have stored from an older release."""
    key = f"{share.entry_id} {share.user}" if isinstance(share, Share) else share.token
    number = int(hashlib.sha256(key.encode()).hexdigest()[:15], 16)
    return _short_id(number), str(number)


def _short_id(number: int) -> str:
    """Return an id for a share. The Android app cannot read a list of shares that has a larger one."""
    return str(number % _MAX_JAVA_INT + 1)
