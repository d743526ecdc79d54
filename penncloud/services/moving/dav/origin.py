"""Copies the calendars, address books, files and shares of an account on a DAV server."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import tzinfo
from functools import partial
from typing import Final
from urllib.parse import urlsplit

from attrs import evolve

from penncloud.platform.environment import Environment
from penncloud.platform.http.outside_http import OutsideHttp
from penncloud.platform.i18n import Number, message_of, tr
from penncloud.platform.scheduling.long_work import paced
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.files.tree.cells import MAX_DEPTH
from penncloud.services.formats.ledger import Kind, Tally
from penncloud.services.formats.sources import Skipped, SourceError, Unreadable
from penncloud.services.identity.groups import find_group
from penncloud.services.moving.checked_shares import CheckedShares
from penncloud.services.moving.dav.client import DavClient, Listing, Missing, checked_url
from penncloud.services.moving.dav.discovery import Account, discover, kind_of
from penncloud.services.moving.dav.multistatus import Resource, names_in, too_large
from penncloud.services.moving.dav.nextcloud_shares import (
    SHARES_HEADERS,
    SHARES_PATH,
    USER_PATH,
    collection_shares,
    file_shares,
    user_zone,
)
from penncloud.services.moving.destination import Destination
from penncloud.services.moving.failures import failure
from penncloud.services.moving.marks import MOVED_ROWS, SERVERS, digest_of, key_of
from penncloud.services.moving.moved_files import shown_path
from penncloud.services.moving.moved_shares import MovedShares, OldShare
from penncloud.services.moving.old_objects import Hrefs
from penncloud.services.moving.origin import Amount

_OF_FILES: Final = (
    "d:getcontentlength d:getlastmodified d:getetag oc:size oc:permissions nc:is-encrypted"
)
_OF_OBJECTS: Final = "d:getcontentlength d:getcontenttype d:getetag"
_FILES_AT_ONCE: Final = 4
_BATCH_OBJECTS: Final = 100
_BATCH_BYTES: Final = 2_000_000

_Path = tuple[str, ...]


class DavOrigin:
    """An account on a DAV server as the `Origin` of a migration.

    For `names`, see `MovedShares`. Raises SourceError if `url` is not a valid URL.

    `former_urls` are earlier URLs of the same server, the latest first. With `requires_former`, the
    owner must have imported from one of them.

    `ignores_permissions`: a group may get a team folder whose items have permissions of their own.
    """

    def __init__(
        self,
        environment: Environment,
        http: OutsideHttp,
        url: str,
        login: str,
        password: str,
        *,
        names: Mapping[str, str] | None = None,
        former_urls: Sequence[str] = (),
        requires_former: bool = False,
        ignores_permissions: bool = False,
    ) -> None:
        self._environment = environment
        self._client = DavClient(environment, http, url, login, password)
        self._login = login
        self._names = names or {}
        self._former_urls = former_urls
        self._requires_former = requires_former
        self._ignores_permissions = ignores_permissions

    async def survey(self) -> Mapping[Kind, Amount]:
        account = await discover(self._client)
        items, sizes = Counter[Kind](), Counter[Kind]()
        for collection in account.collections:
            with suppress(Unreadable):  # `copy_to` reports it.
                listing = await self._client.listing(collection.url, _OF_OBJECTS)
                async for each in paced(self._environment, _objects_in(listing)):
                    kind: Kind = "tasks" if each.is_task else kind_of(collection)
                    items[kind] += 1
                    sizes[kind] += each.size or 0
        found = {kind: Amount(items[kind], sizes[kind]) for kind in items}
        if account.files:
            found["files"] = await self._measure(account.files, bool(account.nextcloud_url))
        return found

    async def copy_to(self, destination: Destination) -> None:
        account = await discover(self._client)
        server = await self._identify_server(destination)
        for kind, skipped in account.left_out:
            destination.ledger.leave_out(kind, skipped)
        # Nextcloud lists everything, so a round number of entries means nothing there.
        is_wary = destination.is_check and not account.nextcloud_url
        for each in account.collections:
            try:
                listing = await self._client.listing(each.url, _OF_OBJECTS)
                if doubt := _why_incomplete(listing, _title(each), is_wary=is_wary):
                    destination.ledger.leave_out(kind_of(each), doubt)
                await self._copy_collection(each, _objects_in(listing), destination, server)
            except Unreadable as error:
                skipped = failure(_title(each), error, is_folder=True)
                destination.ledger.leave_out(kind_of(each), skipped)
        if account.files is None:
            return
        who = (account.user_id,) if account.user_id else (self._login, *names_in(account.files.url))
        source = key_of(server, *who)
        top = account.folder
        if top and await find_group(destination.common.table, destination.owner):
            if not (destination.is_check or self._ignores_permissions):
                await self._check_no_permissions(account.files)
            # The folder becomes the team folder, whichever member's login reads it.
            source = key_of(server, "", *top)
            top = ()
        await self._copy_files(account.files, top, destination, source, is_wary=is_wary)
        if account.nextcloud_url and not account.folder:
            await self._copy_shares(account, destination, server, source)

    async def _check_no_permissions(self, folder: Resource) -> None:
        """Raise SourceError if a team folder can hide some of its items from some members."""
        listing = await self._client.listing(folder.url, "nc:acl-enabled")
        if any(each.has_own_permissions for each in listing.resources):
            raise SourceError(
                tr(
                    "this team folder has advanced permissions, but all members here would see all its "
                    "files; import it for one user, or run `penncloud import dav` with `--ignore-permissions`"
                )
            )

    async def _identify_server(self, destination: Destination) -> str:
        """Return the server's id in the owner's import marks, which is the same for all its URLs."""
        marks = MOVED_ROWS.open(destination.common.table, destination.owner)
        own = SERVERS[self._client.host]
        if server := await marks.get(own):
            return server
        for url in self._former_urls:
            with suppress(SourceError):  # A correction can have replaced what was no address.
                server = server or await marks.get(SERVERS[urlsplit(checked_url(url)).netloc])
        if self._requires_former and not server:
            raise SourceError(
                tr("this account has imported nothing from {url}", url=", ".join(self._former_urls))
            )
        server = server or digest_of(self._client.host)
        if not destination.is_check:
            await marks.put(own, server)
        return server

    async def _copy_collection(
        self, collection: Resource, members: list[Resource], destination: Destination, server: str
    ) -> None:
        kind, title = kind_of(collection), _title(collection)
        objects = destination.objects_from(server)
        if kind == "events":
            method = objects.add_calendar
            empty = _empty_calendar(collection.color)
        else:
            method = objects.add_contacts
            empty = b""
        key = _key(server, collection)
        add = partial(method, title, position=title, key=key, is_batch=True)
        await add(empty)  # This creates it, also if it has no objects.
        for batch in _batches(members):
            found = {}
            read: list[tuple[str, bytes]] = []
            # A server can lack this report, and one damaged object can spoil it.
            with suppress(Unreadable):
                found = await self._client.objects(collection, batch)
            for each in batch:
                try:
                    data = found.get(each.name) or await self._client.get(each.url)
                    # Collections that are joined here can use the same names.
                    read.append((key_of(key, each.name), _as_lines(data)))
                except Unreadable as error:
                    skipped = failure(shown_path((title, each.name)), error)
                    destination.ledger.leave_out(kind, skipped)
                is_full = sum(len(lines) for _, lines in read) > _BATCH_BYTES
                if read and (is_full or each is batch[-1]):
                    await add(b"".join(lines for _, lines in read), hrefs=Hrefs(read))
                    read = []
        await objects.finish()

    async def _measure(self, root: Resource, knows_sizes: bool) -> Amount:
        """Return the total size of the files below `root`, and their number if the tree has to be walked.

        `knows_sizes` means that the server reports a folder's size as that of its contents.
        """
        if knows_sizes:
            members = (await self._client.listing(root.url, _OF_FILES)).resources
            own = [each for each in members if not _why_left_out(each, root, ())]
            if all(each.size is not None for each in own):
                return Amount(None, sum(each.size or 0 for each in own))
        items = size = 0
        async for _, _, files in self._walk(root, (), lambda _: None, is_wary=False):
            items += len(files)
            size += sum(each.size or 0 for each in files)
        return Amount(items, size)

    async def _copy_files(
        self, root: Resource, top: _Path, destination: Destination, source: str, *, is_wary: bool
    ) -> None:
        moved = destination.files_from(source)
        leave_out = partial(destination.ledger.leave_out, "files")

        async def copy(path: _Path, file: Resource) -> None:
            read = partial(self._client.download, file.url, file.size)
            size = file.size or 0
            add = partial(
                moved.add_file, path, size, file.modified, read, file.etag, is_current=True
            )
            try:
                await self._client.patiently(add)
            except Unreadable as error:
                leave_out(failure(shown_path(path), error))

        destination.ledger.count("files", Tally())
        async for path, folder, files in self._walk(root, top, leave_out, is_wary=is_wary):
            await moved.add_folder(path, folder.modified)
            await gather_limited(_FILES_AT_ONCE, (copy((*path, x.name), x) for x in files))
        await moved.set_folder_times()

    async def _walk(
        self, root: Resource, top: _Path, leave_out: Callable[[Skipped], None], *, is_wary: bool
    ) -> AsyncIterator[tuple[_Path, Resource, list[Resource]]]:
        """Yield each folder with its files. Most servers refuse to list a whole tree at once."""
        waiting = [(top, root)]
        while waiting:
            path, folder = waiting.pop()
            position = shown_path(path) or "/"
            try:
                listing = await self._client.listing(folder.url, _OF_FILES)
            except Unreadable as error:
                leave_out(failure(position, error, is_folder=True))
                continue
            if doubt := _why_incomplete(listing, position, is_wary=is_wary):
                leave_out(doubt)
            files = []
            async for each in paced(self._environment, listing.resources):
                if skipped := _why_left_out(each, root, path):
                    leave_out(skipped)
                elif each.is_folder:
                    waiting.append(((*path, each.name), each))
                else:
                    files.append(each)
            yield path, folder, files

    async def _copy_shares(
        self, account: Account, destination: Destination, server: str, source: str
    ) -> None:
        found = [
            x for each in account.collections for x in collection_shares(each, _key(server, each))
        ]
        are_all = not any(skipped.is_failure for _, skipped in account.left_out)
        try:
            answer = await self._client.get(account.nextcloud_url + SHARES_PATH, SHARES_HEADERS)
            zone = await self._zone(account, destination)
            async for share in paced(self._environment, file_shares(answer, account.user_id, zone)):
                found.append(share)
        except Unreadable as error:
            # Missing: sharing is switched off there.
            skipped = failure(tr("The list of shares"), error)
            found.append(evolve(skipped, is_failure=not isinstance(error, Missing)))
            are_all = False
        for each in found:
            if isinstance(each, Skipped):
                destination.ledger.leave_out("shares", each)
        shares = (each for each in found if isinstance(each, OldShare))
        moved = CheckedShares if destination.is_check else MovedShares
        await moved(destination, source, self._names).copy(shares, are_all=are_all)

    async def _zone(self, account: Account, destination: Destination) -> tzinfo:
        """Return the user's time zone on the old server, or else the one here."""
        with suppress(Unreadable):
            answer = await self._client.get(account.nextcloud_url + USER_PATH, SHARES_HEADERS)
            if zone := user_zone(answer):
                return zone
        return (await destination.common.people.get(destination.owner)).zone


def _objects_in(listing: Listing) -> list[Resource]:
    return [each for each in listing.resources if not each.is_folder]


def _why_incomplete(listing: Listing, position: str, *, is_wary: bool) -> Skipped | None:
    """Return a report entry if a listing is truncated, or with `is_wary` if its length suggests that."""
    if listing.is_cut_off:
        return Skipped(position, message_of(too_large()), verdict="hidden")
    if is_wary and listing.looks_cut_off:
        problem = tr(
            "the server lists exactly {number} entries, which may be its limit; count them there",
            number=Number(len(listing.resources)),
        )
        # This is too weak a sign to keep a migration from ending.
        return Skipped(position, problem, is_failure=False, is_warning=True)
    return None


def _why_left_out(member: Resource, root: Resource, folder: _Path) -> Skipped | None:
    # Nextcloud marks what is shared with the user by S, and other mounts by M.
    letters = set(member.permissions) - set(root.permissions)
    if "S" in letters:
        problem = tr("it belongs to somebody else, and is migrated with its owner")
    elif "M" in letters:
        problem = tr(
            "it is a team folder or external storage; import it once, from {url}", url=member.url
        )
    elif member.is_encrypted and member.is_folder:
        problem = tr("it is encrypted end to end; upload it from a computer")
    elif not member.is_readable:
        problem = tr("the server does not let this login read it")
    elif member.is_folder and len(folder) >= MAX_DEPTH:
        problem = tr("folders can be nested up to {limit} levels deep", limit=Number(MAX_DEPTH))
    else:
        return None
    position = shown_path((*folder, member.name))
    is_own = letters.isdisjoint("SM")
    return Skipped(position, problem, is_failure=is_own, verdict="refused")


def _title(collection: Resource) -> str:
    return collection.title or shown_path([collection.name])


def _key(server: str, collection: Resource) -> str:
    """Return a key for a calendar or address book that stays the same if its title changes."""
    return key_of(server, *names_in(collection.url)[-2:])


def _batches(members: Sequence[Resource]) -> Iterator[list[Resource]]:
    batch: list[Resource] = []
    size = 0
    for each in members:
        batch.append(each)
        size += each.size or 0
        if len(batch) == _BATCH_OBJECTS or size > _BATCH_BYTES or each is members[-1]:
            yield batch
            batch, size = [], 0


def _as_lines(data: bytes) -> bytes:
    """Return an event or contact with the line endings that XML parsing has removed. Raises Unreadable."""
    if not re.search(rb"(?i)BEGIN: ?V(CARD|EVENT|TODO|JOURNAL)", data):
        raise Unreadable(tr("it has no event, task or contact"))
    return b"\r\n".join([*data.strip().splitlines(), b""])


def _empty_calendar(color: str) -> bytes:
    color = color[:7] if re.match("#[0-9A-Fa-f]{6}", color) else ""
    return f"BEGIN:VCALENDAR\r\nX-APPLE-CALENDAR-COLOR:{color}\r\nEND:VCALENDAR\r\n".encode()
