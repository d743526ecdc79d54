"""WebDAV with the properties and headers that sync clients need.

Clients find the changes of a user's files by comparing ETags from the root downwards, and renamed files by
their ids.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Coroutine, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final

from attrs import evolve

from penncloud.services.backups.restore import get_restore_id
from penncloud.services.base.concurrency import both, gather
from penncloud.services.base.locks import Path
from penncloud.services.files.entries import ROOT, Entry, NameTaken, NoSuchEntry
from penncloud.services.files.favourites import is_shared
from penncloud.services.files.links import LINKS
from penncloud.services.files.shares import GRANTS
from penncloud.services.identity.profiles import Persons
from penncloud.web.dav.core.resources import Property, Target
from penncloud.web.dav.core.xml import escape
from penncloud.web.dav.files.properties import (
    OWNER_ID,
    OWNER_NAME,
    PROPERTIES,
    QUOTA_AVAILABLE,
    QUOTA_USED,
    File,
)
from penncloud.web.dav.files.tree import DavFiles
from penncloud.web.files import has_thumbnail
from penncloud.web.nextcloud._ids import client_id, file_number

FILES_URL: Final = "/remote.php/dav/files/<user>"
OC: Final = "{http://owncloud.org/ns}"
NC: Final = "{http://nextcloud.org/ns}"
_SHARE_TYPES: Final = f"{OC}share-types"
_FINGERPRINT: Final = f"{OC}data-fingerprint"
UNLIMITED: Final = "-3"
# Values of share types.
WITH_USER: Final = 0
WITH_GROUP: Final = 1
BY_LINK: Final = 3


def permissions(entry: Entry) -> str:
    """Return what the user may do, as letters.

    G: read; W: change a file; CK: add files and folders; DNV: delete, rename, move; R: share;
    S: it is shared with the user. M is never among them: it means external storage, which the desktop app
    does not sync unasked.
    """
    letters = ("S" if is_shared(entry) else "") + ("RG" if _can_share(entry) else "G")
    if entry.is_team_folder:
        letters += "NV"
    elif entry.id != ROOT and (entry.owner or not entry.is_read_only):
        letters += "DNV"
    if not entry.is_read_only:
        letters += "CK" if entry.is_folder else "W"
    return letters


def _can_share(entry: Entry) -> bool:
    return not is_shared(entry) or (entry.is_in_team_folder and not entry.is_read_only)


def _mount_type(file: File, _: SyncedFiles) -> str:
    return "group" if file.entry.is_in_team_folder else "shared" if file.share else ""


def _property(value: Callable[[File, SyncedFiles], str | None]) -> Property:
    return Property(value, in_allprop=False)


def _share_types(file: File, tree: SyncedFiles) -> str:
    own_id = file.entry.id.rpartition(":")[2]
    types = [kind for kind, ids in tree.shared_ids.items() if own_id in ids]
    return "".join(f"<oc:share-type>{each}</oc:share-type>" for each in types) if types else ""


def _owner(file: File, tree: SyncedFiles) -> str:
    return file.entry.owner or file.sharer or tree.user


def _share_permissions(file: File, _: SyncedFiles) -> str:
    """Return the sum of the rights to read (1), change (2), add (4), delete (8) and share (16)."""
    edit = 0 if file.entry.is_read_only else 2 + 4 + 8 if file.is_collection else 2
    return str(1 + edit + (16 if _can_share(file.entry) else 0))


def _available(file: File, _: SyncedFiles) -> str | None:
    if file.usage is None:
        return None
    return str(file.usage.free) if file.usage.quota else UNLIMITED


CLIENT_PROPERTIES: Final[Mapping[str, Property]] = {
    **PROPERTIES,
    # Nextcloud includes these among all properties, and libraries ask for the free space in that way.
    QUOTA_AVAILABLE: Property(_available),
    QUOTA_USED: evolve(PROPERTIES[QUOTA_USED], in_allprop=True),
    # The chunks of an upload have no id.
    f"{OC}id": _property(lambda file, tree: file.entry.id and client_id(file.entry, tree.user)),
    f"{OC}fileid": _property(lambda f, tree: f.entry.id and str(file_number(f.entry, tree.user))),
    f"{OC}size": _property(lambda file, _: str(file.entry.size)),
    f"{OC}permissions": _property(lambda file, _: permissions(file.entry)),
    OWNER_ID: _property(lambda file, tree: escape(_owner(file, tree))),
    OWNER_NAME: _property(lambda file, tree: escape(tree.people[_owner(file, tree)].label)),
    "{http://open-collaboration-services.org/ns}share-permissions": _property(_share_permissions),
    _SHARE_TYPES: _property(_share_types),
    # Changes when the server was restored from a backup, so that clients do not delete newer files.
    _FINGERPRINT: _property(lambda _, tree: tree.restore_id),
    f"{NC}upload_time": _property(
        lambda file, _: None if file.entry.uploaded is None else str(int(file.entry.uploaded))
    ),
    f"{NC}is-encrypted": _property(lambda *_: "0"),
    f"{NC}mount-type": _property(_mount_type),
    f"{NC}is-mount-root": _property(lambda file, _: "true" if file.entry.owner else "false"),
    f"{NC}has-preview": _property(
        lambda file, _: "true" if not file.is_collection and has_thumbnail(file.entry) else "false"
    ),
}


class SyncedFiles(DavFiles):
    """The files of a user for sync clients."""

    properties = CLIENT_PROPERTIES
    prefixes = {**DavFiles.prefixes, _SHARE_TYPES: (GRANTS, LINKS)}
    # These are empty unless they were requested. `shared_ids` has the files and folders by share type.
    shared_ids: Mapping[int, Collection[str]] = {}
    restore_id = ""
    people: Persons = Persons()
    _is_prepared = False

    def add_headers(self, resource: File) -> None:
        super().add_headers(resource)
        self.request.setHeader("oc-etag", f'"{resource.etag}"')
        self.request.setHeader("oc-fileid", client_id(resource.entry, self.user))
        if resource.entry.checksum:
            self.request.setHeader("oc-checksum", resource.entry.checksum)

    async def prepare(self, resources: Sequence[File], names: frozenset[str]) -> Sequence[File]:
        prepared = await self._prepare_files(resources, names)
        if OWNER_NAME in names:
            missing = {_owner(file, self) for file in prepared} - self.people.keys()
            self.people = Persons(self.people | await self.cloud.people.get_many(missing))
        return prepared

    async def _prepare_files(
        self, resources: Sequence[File], names: frozenset[str]
    ) -> Sequence[File]:
        if not self._is_prepared:
            self._is_prepared = True
            reads: dict[str, Callable[[], Coroutine[Any, Any, None]]] = {
                _SHARE_TYPES: partial(self._read_shared_ids, resources),
                _FINGERPRINT: self._read_restore_id,
            }
            wanted = [read() for name, read in reads.items() if name in names]
            if wanted:
                return (await both(super().prepare(resources, names), gather(wanted)))[0]
        return await super().prepare(resources, names)

    async def _read_shared_ids(self, resources: Sequence[File]) -> None:
        """Read what the user shares, or the team if the first resource is in a team folder."""
        team = None
        if resources and (first := resources[0].entry).is_in_team_folder:
            team = await self.home.team_of(first.id if first.is_folder else first.folder)
        shares = self.files.shares(team.group.name if team else self.user)
        grants, links = await both(shares.grants(), shares.links())
        self.shared_ids = {
            WITH_USER: {grant.entry_id for grant in grants if not grant.is_group},
            WITH_GROUP: {grant.entry_id for grant in grants if grant.is_group},
            BY_LINK: {link.entry_id for link in links},
        }

    async def _read_restore_id(self) -> None:
        self.restore_id = await get_restore_id(self.cloud.table)

    async def target(self, path: Path) -> Target[File] | None:
        target = await super().target(path)
        if target is None and self.request.method == b"PUT" and self._wants_parents:
            await self.create_parents(path)
            return await super().target(path)
        return target

    @property
    def _wants_parents(self) -> bool:
        return self.request.getHeader("x-nc-webdav-auto-mkcol") == "1"

    async def create_parents(self, path: Path) -> None:
        """Create the missing folders above an uploaded file, if the client asks for that."""
        if not self._wants_parents:
            return
        folder_id = ROOT
        for depth, name in enumerate(path[:-1], 1):
            try:
                folder = await self.home.lookup(path[:depth])
            except NoSuchEntry:
                # NameTaken: another upload has just created it.
                with suppress(NameTaken):
                    await self.home.create_folder(folder_id, name)
                folder = await self.home.lookup(path[:depth])
            folder_id = folder.id
