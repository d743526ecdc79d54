"""WebDAV for files, with the extra properties and headers that Nextcloud's sync clients need.

Clients find the changes of a user's files by comparing ETags from the root downwards, and renamed files by
their ids.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import aclosing, suppress
from typing import Final, cast

from attrs import evolve

from penncloud.services.base.concurrency import both, gather
from penncloud.services.base.locks import Path
from penncloud.services.base.restoration import get_restore_id
from penncloud.services.base.rights import Read
from penncloud.services.files.contents.photo_sizes import Size
from penncloud.services.files.shares.links import LINKS
from penncloud.services.files.shares.shares import Shares
from penncloud.services.files.tree.entries import (
    FAVOURITE,
    ROOT,
    Entry,
    NameTaken,
    NoSuchEntry,
    is_shared,
    share_of,
    stored_id,
)
from penncloud.services.files.tree.rows import FILES
from penncloud.services.files.tree.tree import Tree
from penncloud.services.formats.media_types import media_type
from penncloud.services.identity.grants import INLINE_GRANTS
from penncloud.services.identity.profiles import Persons
from penncloud.web.core.errors import ClientGone, WebError
from penncloud.web.dav.core.call import Call, respond
from penncloud.web.dav.core.errors import not_allowed
from penncloud.web.dav.core.properties import LOCKDISCOVERY
from penncloud.web.dav.core.resources import Property, Target
from penncloud.web.dav.core.xml import OK, PropertyChange, escape, stored_text
from penncloud.web.dav.files.metadata import compute_checksum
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
_SHAREES: Final = f"{NC}sharees"
_PHOTO_SIZE: Final = f"{NC}metadata-photos-size"
# The iOS app sets it on both files of a Live Photo.
_LIVE_PHOTO: Final = f"{NC}metadata-files-live-photo"
UNLIMITED: Final = "-3"
# Values of share types.
WITH_USER: Final = 0
WITH_GROUP: Final = 1
BY_LINK: Final = 3
# What a share can deny, in `permissions` and in `_share_permissions`.
_LETTERS: Final = {"add": "CK", "change": "WNV", "delete": "D", "download": "G"}
_BITS: Final = {"change": 2, "add": 4, "delete": 8}
_NO_DOWNLOAD: Final = '[{"scope":"permissions","key":"download","value":false,"enabled":false}]'


def permissions(entry: Entry) -> str:
    """Return the user's permissions on a file, as Nextcloud's permission letters.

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
    if not entry.denied:
        return letters
    denied = "".join(_LETTERS[each] for each in entry.denied)
    # The name of something shared in the root belongs to the user.
    kept = "DNV" if entry.owner else ""
    return "".join(each for each in letters if each in kept or each not in denied)


def _can_share(entry: Entry) -> bool:
    return not is_shared(entry) or (entry.is_in_team_folder and not entry.is_read_only)


def _mount_type(file: File, _: SyncedFiles) -> str:
    return "group" if file.entry.is_in_team_folder else "shared" if file.share else ""


def _property(value: Callable[[File, SyncedFiles], str | None]) -> Property:
    return Property(value, in_allprop=False)


def _common(value: Callable[[File, SyncedFiles], str | None]) -> Property:
    """Define a WebDAV property whose value can be computed once for all ordinary files of a folder.

    See `File.at`.
    """
    return Property(value, in_allprop=False, is_common=True)


def _settable(name: str, value: Callable[[File, SyncedFiles], str | None]) -> Property:
    """Return a property with the server's value, or the value that a client set if the server has none."""

    def either(file: File, tree: SyncedFiles) -> str | None:
        computed = value(file, tree)
        if name in file.properties and computed in (None, "", "false", "[]"):
            return escape(stored_text(file.properties[name]))
        return computed

    return _property(either) if name in (_SHAREES, _PHOTO_SIZE) else _common(either)


async def _all_recipients(tree: Tree[Read]) -> Mapping[str, Sequence[tuple[int, str]]]:
    grants, links = await both(tree.storage.grants.given(FILES, tree.user), Shares(tree).links())
    recipients: defaultdict[str, list[tuple[int, str]]] = defaultdict(list)
    for grant in grants:
        if grant.terms.has_expired(tree.now()):
            continue
        kind = WITH_GROUP if grant.is_group else WITH_USER
        recipients[grant.item].append((kind, grant.grantee))
    for entry_id in {link.entry_id for link in links}:
        recipients[entry_id].append((BY_LINK, ""))
    return recipients


def _recipients(file: File, tree: SyncedFiles) -> Sequence[tuple[int, str]]:
    return tree.recipients.get(stored_id(file.entry.id), ())


def _share_types(file: File, tree: SyncedFiles) -> str:
    if not (recipients := _recipients(file, tree)):
        return ""
    types = sorted({kind for kind, _ in recipients})
    return "".join(f"<oc:share-type>{each}</oc:share-type>" for each in types)


def _sharees(file: File, tree: SyncedFiles) -> str:
    """Return with whom a file is shared. The Android app marks shared files by this property."""
    if not (_recipients(file, tree) and _can_share(file.entry)):
        return ""
    return "".join(
        f"<nc:sharee><nc:id>{escape(name)}</nc:id><nc:display-name>"
        f"{escape(tree.people[name].label if kind == WITH_USER else name)}"
        f"</nc:display-name><nc:type>{kind}</nc:type></nc:sharee>"
        for kind, name in _recipients(file, tree)
    )


def _photo_size(file: File, tree: SyncedFiles) -> str | None:
    size = tree.photo_sizes.get(file.entry.id)
    # The apps look for these names without a prefix.
    return None if size is None else f"<width>{size[0]}</width><height>{size[1]}</height>"


def _hidden(file: File, _: SyncedFiles) -> str:
    """Return whether a file is the video of a Live Photo, which apps show as a part of the picture."""
    partner = file.properties.get(_LIVE_PHOTO)
    is_part = partner and media_type(file.entry.name).startswith("video/") and stored_text(partner)
    return "true" if is_part else "false"


def _owner(file: File, tree: SyncedFiles) -> str:
    return file.entry.owner or file.sharer or tree.user


def _share_permissions(file: File, _: SyncedFiles) -> str:
    """Return the sum of the rights to read (1), change (2), add (4), delete (8) and share (16)."""
    edit = 0 if file.entry.is_read_only else 2 + 4 + 8 if file.is_collection else 2
    edit &= ~sum(_BITS.get(each, 0) for each in file.entry.denied)
    return str(1 + edit + (16 if _can_share(file.entry) else 0))


def _available(file: File, _: SyncedFiles) -> str | None:
    if file.usage is None:
        return None
    return UNLIMITED if file.usage.available is None else str(file.usage.available)


# Clients may store these, like any unknown property.
_SETTABLE: Final[Mapping[str, Callable[[File, SyncedFiles], str | None]]] = {
    _SHAREES: _sharees,
    _PHOTO_SIZE: _photo_size,
    f"{NC}hide-download": lambda file, _: "false" if file.entry.can_download else "true",
    f"{NC}share-attributes": lambda file, _: "[]" if file.entry.can_download else _NO_DOWNLOAD,
    f"{NC}note": lambda file, _: escape(file.entry.note),
    f"{NC}hidden": _hidden,
}
CLIENT_PROPERTIES: Final[Mapping[str, Property]] = {
    **PROPERTIES,
    # Nextcloud includes these among all properties, and libraries ask for the free space in that way.
    QUOTA_AVAILABLE: Property(_available, is_common=True),
    QUOTA_USED: evolve(PROPERTIES[QUOTA_USED], in_allprop=True),
    # The chunks of an upload have no id.
    f"{OC}id": _property(lambda file, tree: file.entry.id and client_id(file.entry, tree.user)),
    f"{OC}fileid": _property(lambda f, tree: f.entry.id and str(file_number(f.entry, tree.user))),
    f"{OC}size": _property(lambda file, _: str(file.entry.size)),
    f"{OC}permissions": _common(lambda file, _: permissions(file.entry)),
    OWNER_ID: _common(lambda file, tree: escape(_owner(file, tree))),
    OWNER_NAME: _common(lambda file, tree: escape(tree.people[_owner(file, tree)].label)),
    "{http://open-collaboration-services.org/ns}share-permissions": _common(_share_permissions),
    _SHARE_TYPES: _property(_share_types),
    **{name: _settable(name, value) for name, value in _SETTABLE.items()},
    # Changes when the server was restored from a backup, so that clients do not delete newer files.
    _FINGERPRINT: _common(lambda _, tree: tree.restore_id),
    f"{NC}upload_time": _property(
        lambda file, _: None if file.entry.uploaded is None else str(int(file.entry.uploaded))
    ),
    f"{NC}is-encrypted": _common(lambda *_: "0"),
    f"{NC}mount-type": _common(_mount_type),
    f"{NC}is-mount-root": _common(lambda file, _: "true" if file.entry.owner else "false"),
    f"{NC}has-preview": _property(
        lambda file, _: "true" if not file.is_collection and has_thumbnail(file.entry) else "false"
    ),
}


# Of the others, a member of a shared folder has the same values for all users with the same rights to it,
# as long as the folder's version and `SyncedFiles.prepared_values` are the same.
PERSONAL_PROPERTIES: Final = frozenset({FAVOURITE, LOCKDISCOVERY, _SHAREES, _PHOTO_SIZE})


class SyncedFiles(DavFiles):
    """A user's files as a WebDAV tree, with the additions for Nextcloud's sync clients."""

    properties = CLIENT_PROPERTIES
    spans = {
        **DavFiles.spans,
        _SHARE_TYPES: (INLINE_GRANTS, LINKS),
        _SHAREES: (INLINE_GRANTS, LINKS),
    }
    # These are empty unless they were requested. `recipients` has types and names of shares by id.
    recipients: Mapping[str, Sequence[tuple[int, str]]] = {}
    photo_sizes: Mapping[str, Size | None] = {}
    restore_id = ""
    people: Persons = Persons()
    _is_prepared = False

    @property
    def prepared_values(self) -> object:
        """What `prepare` has read for a listing in one share, without the `PERSONAL_PROPERTIES`."""
        return tuple(self._owners.values()), self.recipients, self.restore_id, self.people

    def expect_listing(self, names: frozenset[str], *, has_members: bool) -> None:
        if self.files.share_summaries.is_kept(self.user):
            names -= {_SHARE_TYPES, _SHAREES}
        super().expect_listing(names, has_members=has_members)

    def add_headers(self, resource: File) -> None:
        super().add_headers(resource)
        self.request.setHeader("oc-etag", f'"{resource.etag}"')
        self.request.setHeader("oc-fileid", client_id(resource.entry, self.user))
        if resource.entry.checksum:
            self.request.setHeader("oc-checksum", resource.entry.checksum)

    def check_property(self, resource: File, change: PropertyChange) -> str:
        is_settable = resource.path and change.name in _SETTABLE
        return OK if is_settable else super().check_property(resource, change)

    async def prepare(self, resources: Sequence[File], names: frozenset[str]) -> Sequence[File]:
        prepared = await self._prepare_files(resources, names)
        users = {_owner(file, self) for file in prepared} if OWNER_NAME in names else set()
        if _SHAREES in names:
            recipients = (each for file in prepared for each in _recipients(file, self))
            users |= {name for kind, name in recipients if kind == WITH_USER}
        if missing := users - self.people.keys():
            self.people = Persons(self.people | await self.cloud.people.get_many(missing))
        return prepared

    async def _prepare_files(
        self, resources: Sequence[File], names: frozenset[str]
    ) -> Sequence[File]:
        reads = [self._read_photo_sizes(resources)] if _PHOTO_SIZE in names else []
        if not self._is_prepared:
            self._is_prepared = True
            if _SHARE_TYPES in names or _SHAREES in names:
                reads.append(self._read_recipients(resources))
            if _FINGERPRINT in names:
                reads.append(self._read_restore_id())
        if reads:
            return (await both(super().prepare(resources, names), gather(reads)))[0]
        return await super().prepare(resources, names)

    async def _read_photo_sizes(self, resources: Sequence[File]) -> None:
        entries = [file.entry for file in resources]
        self.photo_sizes = await self.files.photo_sizes(self.user, entries)

    async def _read_recipients(self, resources: Sequence[File]) -> None:
        """Load the recipients of the user's shares, or of the team's if listing a team folder."""
        tree = self.files.tree(self.user)
        place = team = None
        if resources and (first := resources[0].entry).is_in_team_folder:
            team = self.teams.get(share_of(first))
            place = team.place if team else await self.home.places.find_shared(share_of(first))
        if place and place.access.inherent:  # The user is a member.
            tree = place.tree
        elif self.request.method == b"PROPFIND" and resources and resources[0].share:
            return  # Nothing in this listing belongs to the user.
        self.recipients = await self.files.share_summaries.get(
            tree, _all_recipients, has_many_readers=team is not None
        )

    async def _read_restore_id(self) -> None:
        self.restore_id = await get_restore_id(self.cloud.table)

    async def delete(self, resource: File) -> None:
        if self.request.getHeader("x-nc-skip-trashbin") == "true":
            await self.home.delete_forever(self._item(resource))
        else:
            await super().delete(resource)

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


async def recalculate(call: Call) -> bytes:
    """Compute a stored file's checksum, and return it in the `OC-Checksum` header.

    Nothing changes, so read access is enough.

    The desktop app sends PATCH with X-Recalculate-Hash if a download has an unexpected checksum.
    """
    request = call.request
    kind = request.getHeader("x-recalculate-hash")
    if kind is None or (entry := cast(File, await call.resource()).entry).is_folder:
        raise not_allowed("PATCH only computes the checksum of a file.")
    if not entry.can_download:
        raise WebError(403, "The owner does not allow downloads of this file.")

    async def content() -> AsyncIterator[bytes]:
        async with aclosing(cast(SyncedFiles, call.tree).home.read(entry)) as pieces:
            async for piece in pieces:
                if request.is_gone:
                    raise ClientGone("the client closed the connection")
                yield piece

    request.setHeader("oc-checksum", await compute_checksum(kind, content()))
    return respond(request, 204)
