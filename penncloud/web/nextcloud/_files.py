"""WebDAV with the properties and headers that sync clients need.

Clients find the changes of a user's files by comparing ETags from the root downwards, and renamed files by
their ids.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from typing import Final, cast

from attrs import asdict, evolve, frozen

from penncloud.services.backups import get_restore_id
from penncloud.services.files import ROOT, Entry, Home, NameTaken, NoSuchEntry
from penncloud.services.files.favourites import is_shared
from penncloud.web.core.context import WebContext
from penncloud.web.core.request import WebRequest
from penncloud.web.dav import (
    OWNER_ID,
    OWNER_NAME,
    PROPERTIES,
    QUOTA_AVAILABLE,
    QUOTA_USED,
    Call,
    Context,
    Property,
    PropertyQuery,
    Resource,
    WebDav,
    escape,
)
from penncloud.web.files import has_thumbnail
from penncloud.web.nextcloud._ids import client_id, file_number

OC: Final = "{http://owncloud.org/ns}"
NC: Final = "{http://nextcloud.org/ns}"
_SHARE_TYPES: Final = f"{OC}share-types"
_FINGERPRINT: Final = f"{OC}data-fingerprint"
UNLIMITED: Final = "-3"
# Values of share types.
WITH_USER: Final = 0
BY_LINK: Final = 3


@frozen
class ClientContext(Context):
    """`share_types`: how files and folders are shared, by id.

    `share_types` and `restore_id` are empty unless they were requested.
    """

    share_types: Mapping[str, Sequence[int]] = {}
    restore_id: str = ""


def permissions(entry: Entry) -> str:
    """Return what the user may do, as letters.

    G: read; W: change a file; CK: add files and folders; DNV: delete, rename, move; R: share;
    S: it is shared with the user. M is never among them: it means external storage, which the desktop app
    does not sync unasked.
    """
    letters = "SG" if is_shared(entry) else "RG"
    if entry.id != ROOT and (entry.owner or not entry.is_read_only):
        letters += "DNV"
    if not entry.is_read_only:
        letters += "CK" if entry.is_folder else "W"
    return letters


def _property(value: Callable[[Entry, ClientContext], str | None]) -> Property:
    def of_resource(resource: Resource) -> str | None:
        return value(resource.entry, cast(ClientContext, resource.context))

    return Property(of_resource, in_allprop=False)


def _share_types(entry: Entry, context: ClientContext) -> str:
    types = context.share_types.get(entry.id, ())
    return "".join(f"<oc:share-type>{each}</oc:share-type>" for each in types)


def _owner(entry: Entry, context: ClientContext) -> str:
    return escape(entry.owner or context.sharer or context.user)


def _share_permissions(entry: Entry, _: ClientContext) -> str:
    """Return the sum of the rights to read (1), change (2), add (4), delete (8) and share (16)."""
    edit = 0 if entry.is_read_only else 2 + 4 + 8 if entry.is_folder else 2
    return str(1 + edit + (0 if is_shared(entry) else 16))


def _available(entry: Entry, context: ClientContext) -> str | None:
    if context.usage is None or not entry.is_folder:
        return None
    return str(context.usage.free) if context.usage.quota else UNLIMITED


CLIENT_PROPERTIES: Final[Mapping[str, Property]] = {
    **PROPERTIES,
    # Nextcloud includes these among all properties, and libraries ask for the free space in that way.
    QUOTA_AVAILABLE: evolve(_property(_available), in_allprop=True),
    QUOTA_USED: evolve(PROPERTIES[QUOTA_USED], in_allprop=True),
    f"{OC}id": _property(lambda entry, context: client_id(entry, context.user)),
    f"{OC}fileid": _property(lambda entry, context: str(file_number(entry, context.user))),
    f"{OC}size": _property(lambda entry, _: str(entry.size)),
    f"{OC}permissions": _property(lambda entry, _: permissions(entry)),
    OWNER_ID: _property(_owner),
    OWNER_NAME: _property(_owner),
    "{http://open-collaboration-services.org/ns}share-permissions": _property(_share_permissions),
    _SHARE_TYPES: _property(_share_types),
    # Changes when the server was restored from a backup, so that clients do not delete newer files.
    _FINGERPRINT: _property(lambda _, context: context.restore_id),
    f"{NC}upload_time": _property(
        lambda entry, _: None if entry.uploaded is None else str(int(entry.uploaded))
    ),
    f"{NC}is-encrypted": _property(lambda *_: "0"),
    f"{NC}mount-type": _property(lambda entry, _: "shared" if is_shared(entry) else ""),
    f"{NC}is-mount-root": _property(lambda entry, _: "true" if entry.owner else "false"),
    f"{NC}has-preview": _property(
        lambda entry, _: "true" if not entry.is_folder and has_thumbnail(entry) else "false"
    ),
}


async def _create_folders(home: Home, path: Sequence[str]) -> None:
    """Create the folders of a path that do not exist."""
    folder = await home.root()
    for depth, name in enumerate(path, 1):
        try:
            folder = await home.lookup(path[:depth])
        except NoSuchEntry:
            # NameTaken: another upload has just created it.
            with suppress(NameTaken):
                await home.create_folder(folder.id, name)
            folder = await home.lookup(path[:depth])


class SyncedFiles(WebDav):
    """The files of a user for sync clients."""

    def __init__(self, context: WebContext) -> None:
        super().__init__(context, context.cloud.files, CLIENT_PROPERTIES)
        self._table = context.table

    def add_headers(self, request: WebRequest, entry: Entry) -> None:
        super().add_headers(request, entry)
        request.setHeader("oc-etag", f'"{entry.etag}"')
        request.setHeader("oc-fileid", client_id(entry, request.login.name))
        if entry.checksum:
            request.setHeader("oc-checksum", entry.checksum)

    async def store(self, call: Call, create: Callable[..., Awaitable[Entry]]) -> bytes:
        if call.request.getHeader("x-nc-webdav-auto-mkcol") == "1":
            await _create_folders(call.home, call.path[:-1])
        return await super().store(call, create)

    async def context(self, call: Call, query: PropertyQuery) -> ClientContext:
        basic = await super().context(call, query)
        user = call.request.login.name
        types: defaultdict[str, list[int]] = defaultdict(list)
        if _SHARE_TYPES in query.names:
            shares = self._files.shares(user)
            for entry_id in {grant.entry_id for grant in await shares.grants()}:
                types[entry_id].append(WITH_USER)
            for entry_id in {link.entry_id for link in await shares.links()}:
                types[entry_id].append(BY_LINK)
        restore_id = await get_restore_id(self._table) if _FINGERPRINT in query.names else ""
        fields = asdict(basic, recurse=False)
        return ClientContext(**fields, share_types=types, restore_id=restore_id)
