"""A user's files, including those shared with the user, as a WebDAV resource tree."""

from __future__ import annotations

import math
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from functools import cached_property
from typing import Any, ClassVar, Final, Unpack

from penncloud.services.base.blobs import UploadExpired
from penncloud.services.base.locks import Locks, Path
from penncloud.services.base.records import Span
from penncloud.services.base.rights import Read
from penncloud.services.cloud import Cloud
from penncloud.services.files.home.favourites import FAVOURITES, Favourites
from penncloud.services.files.home.latest import with_edits, with_script_values
from penncloud.services.files.home.places import Shared
from penncloud.services.files.home.team_lookups import Found, find_in_team, find_team_folders
from penncloud.services.files.home.transfer_records import StillRunning
from penncloud.services.files.tree.entries import (
    FAVOURITE,
    Changed,
    Entry,
    FilesError,
    IntoItself,
    Item,
    NameTaken,
    NoSuchEntry,
    ReadOnly,
    SharedEntry,
    TooManyProperties,
    if_exists,
    share_of,
)
from penncloud.services.files.tree.paths import (
    CHANGE,
    DOWNLOAD,
    PLAIN_DOWNLOAD,
    UPLOAD,
    PrefetchOptions,
)
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.space import Space
from penncloud.services.files.writing.unread_uploads import create_unread, find_hint
from penncloud.services.files.writing.uploads import FileOptions
from penncloud.services.identity.quotas import Usage
from penncloud.store.table import PAGE_CELLS
from penncloud.web.core.errors import sentence
from penncloud.web.core.request import WebRequest
from penncloud.web.dav.core.addresses import Root
from penncloud.web.dav.core.errors import not_allowed
from penncloud.web.dav.core.properties import LOCKDISCOVERY
from penncloud.web.dav.core.resources import ResourceTree, Target
from penncloud.web.dav.core.xml import BAD_VALUE, OK, PROTECTED, PropertyChange
from penncloud.web.dav.files.metadata import CREATED, MODIFIED, Checksum, Times, parse_time
from penncloud.web.dav.files.properties import (
    CHECKSUMS,
    OWNER_ID,
    OWNER_NAME,
    PROPERTIES,
    QUOTA_AVAILABLE,
    QUOTA_USED,
    File,
)
from penncloud.web.files import aborted_on_error, send_content

_NEEDS: Final = {
    b"GET": DOWNLOAD,
    b"HEAD": DOWNLOAD,
    b"PUT": UPLOAD,
    b"PROPFIND": PrefetchOptions(),
}
_REVALIDATIONS: Final = ("if-none-match", "if-modified-since")
_BOOLEANS: Final = {"1": True, "true": True, "0": False, "false": False, "": False}


class DavFiles(ResourceTree[File]):
    properties = PROPERTIES
    # The cells in the user's row that properties need.
    spans: ClassVar[Mapping[str, tuple[Span[Any, Any], ...]]] = {FAVOURITE: (FAVOURITES,)}
    is_cacheable = True
    listed_together = 25
    not_found = NoSuchEntry
    errors = {
        NoSuchEntry: 404,
        **dict.fromkeys((Changed, NameTaken), 412),
        **dict.fromkeys((IntoItself, UploadExpired), 409),
        **dict.fromkeys((ReadOnly, SharedEntry), 403),
        TooManyProperties: 507,
        StillRunning: 503,
        FilesError: 400,
    }

    def __init__(self, cloud: Cloud, request: WebRequest, root: Root) -> None:
        super().__init__(cloud, request, root)
        self.files = cloud.files.for_request(request.login.account)
        self.home = self.files.home(self.user)
        self._needs = _NEEDS.get(request.method, CHANGE)
        if request.method == b"GET" and not any(map(request.getHeader, _REVALIDATIONS)):
            self._needs = PLAIN_DOWNLOAD
        # Owner and space are read once for the user's own files, and once for each shared folder.
        self._owners: dict[Path, tuple[str, Usage | None]] = {}
        # A listing of the root reads this once, for its ETag and for its first page.
        self._shared: Shared | None = None
        # Set if the request needs nothing but the entry, so that it can be looked up for a whole team.
        self.needs_only_entry = self._needs.content
        # The results of such lookups, by the id of the team folder.
        self.teams: dict[str, Found] = {}

    @cached_property
    def favourites(self) -> Favourites:
        return Favourites(self.home.own)

    # Reading

    def expect_listing(self, names: frozenset[str], *, has_members: bool) -> None:
        spans = [each for name in self.spans if name in names for each in self.spans[name]]
        self._needs = PrefetchOptions(
            members=PAGE_CELLS if has_members else 0, spans=tuple(dict.fromkeys(spans))
        )

    def forget(self) -> None:
        self.home.own.forget()
        self._shared = None
        self.teams = {}

    async def lookup(self, path: Path) -> File:
        places = self.home.places
        if self.needs_only_entry and (found := await find_in_team(places, path, self._needs)):
            self.teams = {found.place.shared: found}
            entry = found.entry
            if self._needs.content:
                entry = await with_edits(found.place.tree, entry)
            return File.at(path, found.place.seen_on_path(entry, path))
        await self.home.own.read_ahead(path, self._needs)
        if self._needs.members and not path:
            mounts = await self.home.own.mounts()
            if len(mounts) <= PAGE_CELLS:
                self._shared = await self._read_shared(mounts)
        entry = await self.home.lookup(path, self._shared)
        if self._needs.content:
            entry = await with_edits(self.home, entry)
        elif self._needs.is_change:
            entry = await with_script_values(self.home, entry)
        return File.at(path, entry)

    async def _read_shared(self, mounts: Mapping[str, str]) -> Shared:
        places = self.home.places
        self.teams = await find_team_folders(places, mounts)
        shared = {key: (each.place, each.entry) for key, each in self.teams.items()}
        if others := {key: owner for key, owner in mounts.items() if key not in shared}:
            shared |= await places.read_shared(others)
        return shared

    async def target(self, path: Path) -> Target[File] | None:
        await self.home.own.read_ahead(path, self._needs)
        slot = await if_exists(self.home.slot(path))
        if slot is None:
            return None
        existing = None if slot.existing is None else File.at(path, slot.existing)
        return Target(path, slot.folder.id, existing)

    async def members(self, collection: File, cursor: str | None) -> tuple[list[File], str | None]:
        page = await self.home.list(collection.entry.id, cursor, PAGE_CELLS, self._shared)
        path = collection.path
        return [File.at((*path, each.name), each) for each in page.entries], page.cursor

    async def locks(self, path: Path, *, is_new: bool = False) -> Locks:
        if self._needs.is_change:
            await self.home.own.read_ahead(path, self._needs)
        return await self.home.places.locks(path, is_new=is_new)

    async def prepare(self, resources: Sequence[File], names: frozenset[str]) -> Sequence[File]:
        if FAVOURITE in names:
            await self.favourites.load([file.entry for file in resources])
            for file in resources:
                file.is_favourite = self.favourites.includes(file.entry)
        await self._prepare_shared([file for file in resources if file.entry.owner], names)
        if names.isdisjoint((QUOTA_AVAILABLE, QUOTA_USED, OWNER_ID, OWNER_NAME)):
            return resources
        existing = []
        for file in resources:
            if file.share not in self._owners:
                try:
                    self._owners[file.share] = await self._read_owner(file, names)
                except NoSuchEntry:
                    continue  # The share has just ended.
            file.sharer, usage = self._owners[file.share]
            file.usage = usage if file.is_collection else None
            if file.usage and QUOTA_AVAILABLE in names:
                file.usage = await self.cloud.space.added_to(file.usage)
            existing.append(file)
        return existing

    async def _prepare_shared(self, shared: Sequence[File], names: frozenset[str]) -> None:
        """Read storage use and locks once per owner of these shared entries. Access is already checked."""
        if len(shared) <= 1 and not (shared and self._shared):
            return  # What it needs may have been read ahead.
        files, owners = self.cloud.files, sorted({file.entry.owner for file in shared})
        usages: dict[str, Usage | None] = {}
        if QUOTA_AVAILABLE in names or QUOTA_USED in names:
            usages = {each.place.tree.user: each.room for each in self.teams.values()}
            others = [owner for owner in owners if owner not in usages]
            usages.update(await files.room_of_each(others))
        unlocked = await files.without_locks(owners) if LOCKDISCOVERY in names else set()
        for file in shared:
            self._owners[file.share] = file.entry.owner, usages.get(file.entry.owner)
            file.is_unlocked = file.entry.owner in unlocked

    async def _read_owner(self, file: File, names: frozenset[str]) -> tuple[str, Usage | None]:
        needs_usage = QUOTA_AVAILABLE in names or QUOTA_USED in names
        sharer = ""
        tree: Tree[Read] = self.home.own
        if file.share:
            if (team := self.teams.get(share_of(file.entry))) and team.room:
                return team.place.tree.user, team.room if needs_usage else None
            tree = (await self.home.places.shared(share_of(file.entry))).tree
            sharer = tree.user
            needs_usage = needs_usage and (file.is_collection or not file.entry.owner)
        if not needs_usage:
            return sharer, None
        space = Space(tree)
        # Only the root shows how much all features use. It is the first resource of its listing.
        read = space.usage if QUOTA_USED in names and not file.path else space.room
        return sharer, await read()

    async def read(self, resource: File) -> None:
        await send_content(self.request, self.home, resource.entry, view=False)

    # Changing

    async def write(
        self, target: Target[File], content: bytes | AsyncIterator[bytes], *, overwrite: bool
    ) -> File:
        checksum = Checksum(self.request.getHeader("oc-checksum"))

        async def create(folder_id: str, name: str, **options: Unpack[FileOptions]) -> Entry:
            if isinstance(content, bytes):
                checksum.update(content)
                checksum.check()
                return await self.home.create_file(folder_id, name, content, **options)
            size_bytes = self.request.body.length or 0
            upload = await self.home.upload(folder_id, name, size_bytes=size_bytes, **options)
            with aborted_on_error(upload):
                async for piece in content:
                    checksum.update(piece)
                    await upload.write(piece)
                checksum.check()
                return await upload.finish()

        return await self.write_with(create, checksum, target, overwrite)

    async def write_new(self, path: Path, content: bytes) -> File | None:
        hint = find_hint(self.home.own, path)
        if hint is None:
            return None
        checksum, times = Checksum(self.request.getHeader("oc-checksum")), Times.of(self.request)
        checksum.update(content)
        checksum.check()
        entry = await create_unread(
            self.home.own,
            hint,
            path[-1],
            content,
            modified=times.modified,
            created=times.created,
            checksum=checksum.text,
        )
        if entry is None:
            return None
        times.confirm(self.request)
        return File.at(path, entry)

    async def write_with(
        self,
        create: Callable[..., Awaitable[Entry]],
        checksum: Checksum,
        target: Target[File],
        overwrite: bool,
    ) -> File:
        """Store a file by calling `create`, passing it the client's checksum and timestamps.

        `create` takes the arguments of `Home.upload`.
        """
        times = Times.of(self.request)
        entry = await create(
            target.parent_id,
            target.name,
            overwrite=overwrite,
            replace=target.existing.entry.version if target.existing and not overwrite else None,
            has_checked_locks=True,
            modified=times.modified,
            created=times.created,
            checksum=checksum.text,
        )
        times.confirm(self.request)
        return File.at(target.path, entry)

    async def create_collection(self, target: Target[File]) -> File:
        times = Times.of(self.request)
        try:
            folder = await self.home.create_folder(
                target.parent_id, target.name, modified=times.modified, created=times.created
            )
        except NameTaken as error:
            raise not_allowed(sentence(error)) from error
        times.confirm(self.request)
        return File.at(target.path, folder)

    async def delete(self, resource: File) -> None:
        await self.home.delete_replaced(self._item(resource))

    async def move(self, source: File, target: Target[File], *, overwrite: bool) -> File:
        item = self._item(source)
        # rclone never moves onto a file: it deletes that one first.
        is_rclone = (self.request.getHeader("user-agent") or "").startswith("rclone/")
        if is_rclone and overwrite and target.existing is None:
            await self.home.transfers.undelete_target(item, target.parent_id, target.name)
        endings = await self.cloud.sharing.ended_by_move(self.user, [item], target.parent_id)
        moved = await self.home.move([item], target.parent_id, target.name, overwrite=overwrite)
        if all(isinstance(error, StillRunning) and error.is_new for _, error in moved.failed):
            await self.cloud.sharing.tell_ended(self.user, endings, target.path)
        entry = moved.single()
        if entry.owner:
            # Only the name of something shared is stored with the user. Its ETag and times are the owner's.
            entry = await self.home.lookup(target.path)
        return await self._set_times(target, entry)

    async def copy(
        self, source: File, target: Target[File], *, overwrite: bool, is_shallow: bool
    ) -> File:
        item = Item(target.parent_id, target.name)
        if is_shallow:
            if target.existing:
                (await self.home.delete([item])).single()
            entry = await self.home.create_folder(item.folder, item.name)
            if source.properties:
                entry = await self.home.change(item, properties=source.properties)
        else:
            original = self._item(source)
            entry = await self.home.copy(original, item.folder, item.name, overwrite=overwrite)
        return await self._set_times(target, entry)

    async def _set_times(self, target: Target[File], entry: Entry) -> File:
        """Give the entry at the destination the times in the headers of the request."""
        times = Times.of(self.request)
        # rclone sends the file's current time with each move, in whole seconds.
        is_same = times.modified in (None, entry.modified, math.floor(entry.modified))
        if not is_same or times.created is not None:
            # Readers can rename what is shared with them, but not change it.
            if entry.is_read_only:
                return File.at(target.path, entry)
            item = Item(target.parent_id, target.name)
            entry = await self.home.change(item, modified=times.modified, created=times.created)
        times.confirm(self.request)
        return File.at(target.path, entry)

    def check_property(self, resource: File, change: PropertyChange) -> str:
        if change.name == FAVOURITE:
            return OK if change.text.lower() in _BOOLEANS else BAD_VALUE
        if change.name == CHECKSUMS:
            # rclone repeats the checksum with each new time, because ownCloud would forget it.
            is_same = resource.entry.checksum.lower() in change.text.lower().split()
            return OK if is_same else PROTECTED
        if not resource.path:
            return PROTECTED  # The root has no stored entry.
        if change.xml is not None and change.name in (*MODIFIED, *CREATED):
            return BAD_VALUE if parse_time(change.text) is None else OK
        return super().check_property(resource, change)

    async def change_properties(self, resource: File, changes: Sequence[PropertyChange]) -> None:
        modified = created = is_favourite = None
        dead = {}
        for change in changes:
            if change.name in MODIFIED:
                modified = parse_time(change.text)
            elif change.name in CREATED:
                created = parse_time(change.text)
            elif change.name == FAVOURITE:
                is_favourite = _BOOLEANS[change.text.lower()]
            elif change.name != CHECKSUMS:
                dead[change.name] = change.xml
        if dead or modified is not None or created is not None:
            item = self._item(resource)
            await self.home.change(item, modified=modified, created=created, properties=dead)
        if is_favourite is not None:
            await self.favourites.mark(resource.entry, is_favourite=is_favourite)

    def _item(self, file: File) -> Item:
        """Return the reference (folder, name, version) by which the file service changes a file.

        For a conditional request, it is pinned to the version that was read.
        """
        entry = file.entry
        return Item(entry.folder, entry.name, entry.version if self.is_conditional else None)
