"""Folder *listings*: cached arrays of a folder's UIDs and flags, which avoid reading every message.

A job stores the listing of each folder with the search index, and a server keeps those that it has used last.
Before each use, a listing is brought up to date with the log of changes and with the messages behind its last
UID. So one that is old or missing only takes more time.

Listings also correct webmail's unread counts, which exclude messages that are marked as deleted.
The counter `unread` includes them, as IMAP requires, and `unread-kept` does not. If the two are equal, there
is nothing to subtract. Otherwise the listing tells which messages these are.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

import msgspec
import zstandard
from attrs import define, evolve, field

from penncloud.platform.cache import Cache
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.scheduling.long_work import Pace, chunks, paced
from penncloud.platform.stored import decode_json
from penncloud.services.base.records import WHOLE_ROW, Codec
from penncloud.services.base.rights import Read
from penncloud.services.mail.mailbox.apart import KEYWORDS, LEFT_OUT, views_with
from penncloud.services.mail.mailbox.cells import (
    DELETED,
    FOLDERS,
    INDEX_ROWS,
    SEEN,
    MessageFlags,
    message_size,
)
from penncloud.services.mail.mailbox.folders import INBOX
from penncloud.services.mail.mailbox.mailbox import FolderStatus, Mailbox, Overview, find_status
from penncloud.services.mail.mailbox.uid_arrays import (
    Uids,
    difference,
    from_bytes,
    intersection,
    sorted_uids,
    to_bytes,
    uid_array,
    union,
    within,
)
from penncloud.store.table import PutCell
from penncloud.store.wire.limits import MAX_VALUE_BYTES

MAX_KEPT_BYTES: Final = 16 * 1024 * 1024
_DECODED_BYTES: Final = 8 * 1024 * 1024
# Memory for an array and its name, without the UIDs.
_ARRAY_BYTES: Final = 400
# If the log has more cells since a kept listing, the stored one is probably newer.
_MAX_LOG_CELLS: Final = 1000
# About so many moved messages share a cell of the log.
_DELETIONS_PER_CELL: Final = 20
# Encoding a smaller listing takes less time than the way to a thread.
_THREAD_BYTES: Final = 8 * 1024
# A folder with fewer messages opens within seconds without its listing, even on a busy server.
_LARGE_FOLDER: Final = 5000


@define
class Listing:
    """UIDs of the messages in a folder, in ascending order. Sessions share them, and must not change them.

    It has all changes up to `version` of the mailbox and `modseq` of the folder, and may have later ones.
    `newest_modseq` is the highest one of a message. `by_flag` has the flags in use, except for `SEEN`.
    """

    version: int = 0
    modseq: int = 0
    newest_modseq: int = 0
    last_uid: int = 0
    message_bytes: int = 0
    uids: Uids = field(factory=uid_array)
    unread: Uids = field(factory=uid_array)
    by_flag: dict[str, Uids] = field(factory=dict)

    @property
    def memory_bytes(self) -> int:
        arrays = (self.uids, self.unread, *self.by_flag.values())
        return sum(_ARRAY_BYTES + each.itemsize * len(each) for each in arrays)

    def with_flag(self, flag: str) -> Uids:
        return self.by_flag.get(flag) or uid_array()

    def flags_of(self, uids: Sequence[int]) -> dict[int, frozenset[str]]:
        """Return flags by UID for the ascending `uids` that exist. The cost grows with their range."""
        span = [(uids[0], uids[-1])]
        existing = set(within(self.uids, span))
        found = dict.fromkeys(filter(existing.__contains__, uids), frozenset({SEEN}))
        found.update(dict.fromkeys(found.keys() & within(self.unread, span), frozenset()))
        for flag, flagged in self.by_flag.items():
            for uid in found.keys() & within(flagged, span):
                found[uid] |= {flag}
        return found


class _Stored(msgspec.Struct, frozen=True):
    """The stored form of a folder's cached UIDs and flags.

    If `Folder.created` changes, UIDs may belong to other messages.
    """

    created: int
    version: int
    modseq: int
    newest_modseq: int
    last_uid: int
    message_bytes: int
    uids: bytes
    unread: bytes
    by_flag: dict[str, bytes]


class _Checked(msgspec.Struct, frozen=True):
    """Each folder's last seen change counter, which shows that its cached UIDs and flags are still valid.

    So the listing of a folder that does not change is not written again, and yet needs no old changes.

    It has `Folder.created` and the modification sequence, as read some time after `version`.
    """

    version: int = 0
    folders: dict[str, tuple[int, int]] = {}


def _decode_stored(value: bytes) -> _Stored | None:
    try:
        return msgspec.msgpack.decode(zstandard.decompress(value), type=_Stored)
    except zstandard.ZstdError, msgspec.MsgspecError:
        return None  # A damaged cell must not lock the user out of the folder.


def _decode_checked(value: bytes) -> _Checked:
    try:
        return decode_json(value, _Checked)
    except msgspec.MsgspecError:
        return _Checked()


_CHECKED: Final = INDEX_ROWS.column(
    "listing",
    Codec[_Checked]("JSON", msgspec.json.encode, _decode_checked),
    "the modification sequence of each folder when the listings were last stored",
)
_LISTINGS: Final = INDEX_ROWS.columns(
    "listing/FOLDER",
    Codec[bytes]("MessagePack, compressed", bytes, bytes),
    "the UIDs, flags and total size of a folder's messages",
)
_BOTH: Final = WHOLE_ROW.starting_with("listing")
# Stored listings by owner, folder and `Folder.created`, with their cells as versions. Maintenance needs each
# three times, so this saves a sixth of its work on the listings and views of 200,000 messages.
_decoded: Final[Cache[tuple[str, str, int], Listing]] = Cache("stored_listings", _DECODED_BYTES)


class Listings:
    """One server's in-memory cache of folder listings."""

    def __init__(self, max_bytes: int = MAX_KEPT_BYTES) -> None:
        # By owner, folder and `Folder.created`.
        self._kept: Cache[tuple[str, str, int], Listing] = Cache("mail_folders", max_bytes)

    async def read(self, mailbox: Mailbox[Read], status: FolderStatus) -> Listing:
        """Return the listing of a folder, with all changes that were made before this call."""
        key = _key(mailbox, status)
        listing = self._kept.get(key)
        modseq = await _modseq(mailbox, status)
        if listing is not None:
            at_most = min(len(listing.uids), _MAX_LOG_CELLS)
            listing = await _update(mailbox, status, listing, modseq, at_most)
        listing = listing or await _from_stored(mailbox, status, modseq)
        self._kept.put(key, listing, size_bytes=listing.memory_bytes)
        return listing


# -- in the store --------------------------------------------------------------------------------


async def read_listings(
    mailbox: Mailbox[Read], statuses: Sequence[FolderStatus]
) -> Mapping[str, Listing]:
    """Return the message UIDs and flags (`Listing`) of each given folder, keyed by folder id.

    All unchanged listings are loaded with one read.
    """
    columns = [_LISTINGS[each.folder.id] for each in statuses if each.messages]
    loaded = await mailbox.row.index.load([_CHECKED, *columns])
    checked = loaded[_CHECKED].value_or(_Checked())
    found = {}
    async for status in paced(mailbox.environment, statuses):
        stored = loaded[_LISTINGS[status.folder.id]].value if status.messages else None
        listing = _listing(mailbox, stored, status, checked)
        if status.messages and listing.modseq != status.modseq:
            modseq = await _modseq(mailbox, status)
            listing = await _update_or_read(mailbox, status, listing, modseq)
        found[status.folder.id] = listing
    return found


async def store_listings(mailbox: Mailbox[Read], known: Sequence[FolderStatus] = ()) -> None:
    """Store the listings of the folders that have changed. Servers can do this at the same time.

    `known`: the folders, if the caller has just read them.
    """
    row = mailbox.row.index
    # Before the folders, which can take several reads.
    version = (known or await mailbox.folders())[0].mailbox_version
    statuses = [each for each in await mailbox.folders() if each.last_uid]
    new = {each.folder.id: (each.folder.created, each.modseq) for each in statuses}
    old = (await row.get(_CHECKED, _Checked())).folders
    if new == old:
        return
    for folder_id in old.keys() - new.keys():
        await row.delete(_LISTINGS[folder_id])
    held: list[PutCell] = []  # for the last mutation, which is mostly the only one
    for status in statuses:
        if new[status.folder.id] == old.get(status.folder.id):
            continue
        listing = await _from_stored(mailbox, status, await _modseq(mailbox, status))
        if listing.memory_bytes < _THREAD_BYTES:
            put = _put(listing, status)
        else:
            put = await mailbox.environment.run_in_thread(_put, listing, status)
        if len(put.value) <= MAX_VALUE_BYTES:
            if held:
                await row.mutate(held)
            held = [put]
            _keep_decoded(_key(mailbox, status), listing, put.value)
    await row.mutate([*held, _CHECKED.put(_Checked(version, new))])


async def renew_restored_listings(mailbox: Mailbox[Read]) -> None:
    """Rebuild a large mailbox's cached lists of UIDs and flags after a restore has invalidated them.

    Otherwise each mail client reads all entries, and yields to the jobs that rebuild all indexes.
    """
    # Listings only save time, so a damaged entry or a full disk must not end the restore.
    with suppress(PennCloudError, msgspec.MsgspecError):
        folders = await mailbox.folders() if await mailbox.row.read(FOLDERS) else []
        if any(x.messages >= _LARGE_FOLDER for x in folders) and await mailbox.row.is_in_use():
            await store_listings(mailbox, folders)


async def delete_listings(mailbox: Mailbox[Read]) -> None:
    await mailbox.row.index.delete_all(_BOTH)


async def _from_stored(mailbox: Mailbox[Read], status: FolderStatus, modseq: int) -> Listing:
    stored, checked = await mailbox.row.index.read_many((_LISTINGS[status.folder.id], _CHECKED))
    known = _listing(mailbox, stored.value, status, checked.value_or(_Checked()))
    return await _update_or_read(mailbox, status, known, modseq)


def _put(listing: Listing, status: FolderStatus) -> PutCell:
    stored = _Stored(
        created=status.folder.created,
        version=listing.version,
        modseq=listing.modseq,
        newest_modseq=listing.newest_modseq,
        last_uid=listing.last_uid,
        message_bytes=listing.message_bytes,
        uids=to_bytes(listing.uids),
        unread=to_bytes(listing.unread),
        by_flag={flag: to_bytes(uids) for flag, uids in sorted(listing.by_flag.items())},
    )
    return _LISTINGS[status.folder.id].put(zstandard.compress(msgspec.msgpack.encode(stored)))


def _key(mailbox: Mailbox[Read], status: FolderStatus) -> tuple[str, str, int]:
    return mailbox.name, status.folder.id, status.folder.created


def _keep_decoded(key: tuple[str, str, int], listing: Listing, value: bytes) -> None:
    if (size_bytes := listing.memory_bytes) >= _THREAD_BYTES:
        _decoded.put(key, listing, value, size_bytes=size_bytes + len(value))


def _listing(
    mailbox: Mailbox[Read], value: bytes | None, status: FolderStatus, checked: _Checked
) -> Listing:
    """Return a stored listing, or an empty one if there is none for this folder."""
    if value is None:
        return Listing()
    key, folder = _key(mailbox, status), status.folder
    if (listing := _decoded.get(key, value)) is None:
        stored = _decode_stored(value)
        if stored is None or stored.created != folder.created:
            return Listing()
        listing = _unpacked(stored)
        _keep_decoded(key, listing, value)
    is_checked = checked.folders.get(folder.id) == (folder.created, listing.modseq)
    return evolve(listing, version=max(listing.version, checked.version if is_checked else 0))


def _unpacked(stored: _Stored) -> Listing:
    return Listing(
        version=stored.version,
        modseq=stored.modseq,
        newest_modseq=stored.newest_modseq,
        last_uid=stored.last_uid,
        message_bytes=stored.message_bytes,
        uids=from_bytes(stored.uids),
        unread=from_bytes(stored.unread),
        by_flag={flag: from_bytes(uids) for flag, uids in stored.by_flag.items()},
    )


# -- changes -------------------------------------------------------------------------------------


async def _modseq(mailbox: Mailbox[Read], status: FolderStatus) -> int:
    # Not that of `status`: many folders take several reads, so it can be older than `mailbox_version`.
    return await mailbox.modseq(status.folder.id) or 0


async def _update_or_read(
    mailbox: Mailbox[Read], status: FolderStatus, known: Listing, modseq: int
) -> Listing:
    listing = await _update(mailbox, status, known, modseq, len(known.uids))
    return listing or await _add_new(mailbox, status, Listing(), modseq)


async def _update(
    mailbox: Mailbox[Read], status: FolderStatus, known: Listing, modseq: int, at_most: int
) -> Listing | None:
    """Return a copy of a folder's cached UIDs and flags, brought up to date from the change log.

    Return None if that needs over `at_most` change log cells.
    """
    if known.modseq == modseq:
        return evolve(known, version=max(known.version, status.mailbox_version))
    if not known.uids or known.modseq > modseq:
        return None
    if len(known.uids) > _DELETIONS_PER_CELL * status.messages:
        return None  # The remaining messages are fewer cells than the log.
    environment, folder_id = mailbox.environment, status.folder.id
    changes = await mailbox.changes(folder_id, known.version, at_most=at_most)
    deleted, changed = [
        await intersection(environment, known.uids, await sorted_uids(environment, each))
        for each in (changes.deleted, changes.changed)
    ]
    if not changes.is_complete or not all(map(changes.sizes.__contains__, deleted)):
        return None
    current = Listing()
    async for uids in paced(environment, chunks(changed)):
        for each in await mailbox.flags_of(folder_id, uids):
            _append(current, each)
    replaced = await union(environment, deleted, current.uids)

    async def replace(old: Uids, new: Uids) -> Uids:
        return (await union(environment, await difference(environment, old, replaced), new))[:]

    by_flag = {
        flag: await replace(known.with_flag(flag), current.with_flag(flag))
        async for flag in paced(environment, known.by_flag | current.by_flag)
    }
    listing = evolve(
        known,
        newest_modseq=max(known.newest_modseq, current.newest_modseq),
        message_bytes=known.message_bytes - sum(map(changes.sizes.__getitem__, deleted)),
        uids=(await difference(environment, known.uids, deleted))[:],
        unread=await replace(known.unread, current.unread),
        by_flag={flag: uids for flag, uids in by_flag.items() if uids},
    )
    return await _add_new(mailbox, status, listing, modseq)


async def _add_new(
    mailbox: Mailbox[Read], status: FolderStatus, listing: Listing, modseq: int
) -> Listing:
    """Append a folder's new messages to its cached UIDs and flags, in place, and return the listing.

    The listing must share no array with another.
    """
    pace = Pace(mailbox.environment)
    async for flags, entry in mailbox.messages_after(status.folder.id, listing.last_uid):
        _append(listing, flags)
        listing.message_bytes += message_size(entry)
        await pace.step()
    listing.version, listing.modseq = status.mailbox_version, modseq
    listing.last_uid = max(listing.last_uid, status.last_uid)
    return listing


def _append(listing: Listing, message: MessageFlags) -> None:
    uid = listing.last_uid = message.uid
    listing.uids.append(uid)
    if SEEN not in message.flags:
        listing.unread.append(uid)
    for flag in message.flags:
        if flag != SEEN:
            listing.by_flag.setdefault(flag, uid_array()).append(uid)
    listing.newest_modseq = max(listing.newest_modseq, message.modseq)


# -- unread counts -------------------------------------------------------------------------------


async def shown_overview(mailbox: Mailbox[Read], *, only_inbox: bool = False) -> Overview:
    """Return a mailbox's overview for a page of webmail, with its groups and `with_unread_counts`."""
    read = mailbox.inbox_overview() if only_inbox else mailbox.overview(with_groups=True)
    return await with_unread_counts(mailbox, await read)


async def with_unread_counts(mailbox: Mailbox[Read], overview: Overview) -> Overview:
    """Return an overview with the unread counts that webmail shows, usually with no extra read."""
    if overview.inbox_view:
        overview = evolve(overview, unread_by_view=await _unread_by_view(mailbox, overview))
    found = await find_unseen_deleted(mailbox, [x for x in overview.folders if x.may_have_deleted])
    if not any(found.values()):
        return overview
    folders = [evolve(x, unseen_deleted=found.get(x.folder.id, ())) for x in overview.folders]
    return evolve(overview, folders=folders)


async def _unread_by_view(mailbox: Mailbox[Read], overview: Overview) -> dict[str, int]:
    environment = mailbox.environment
    listing = (await read_listings(mailbox, [find_status(overview.folders, INBOX)]))[INBOX]
    unread = await difference(environment, listing.unread, listing.with_flag(DELETED))
    counts = {}
    for view in views_with(overview.inbox_view):
        if uids := await uids_by_keywords(environment, view, listing):
            counts[view] = len(await intersection(environment, uids, unread))
    return counts


async def uids_by_keywords(environment: Environment, view: str, listing: Listing) -> Uids:
    """Return the UIDs in a view that is defined by keywords, such as an inbox category (see `apart`)."""
    found = listing.with_flag(KEYWORDS[view]) if view in KEYWORDS else listing.uids
    for keyword in sorted(LEFT_OUT.get(view, ())):
        found = await difference(environment, found, listing.with_flag(keyword))
    return found


async def find_unseen_deleted(
    mailbox: Mailbox[Read], folders: Sequence[FolderStatus]
) -> Mapping[str, Sequence[int]]:
    listings = await read_listings(mailbox, folders) if folders else {}
    return {
        folder_id: await intersection(mailbox.environment, each.unread, each.with_flag(DELETED))
        for folder_id, each in listings.items()
    }
