"""Which messages are in a folder, and which flags they have, without reading all of them each time.

A server keeps the listings of the folders that were used last. Before each use, it brings a listing up to
date with the log of changes and with the messages behind the last UID.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left, insort
from collections import OrderedDict
from collections.abc import Iterator, Set
from typing import Final

from attrs import define, evolve, field

from penncloud.services.mail.mailbox_cells import SEEN
from penncloud.services.mail.mailbox_reader import FolderStatus, MailboxReader, MessageFlags

MAX_KEPT_BYTES: Final = 16 * 1024 * 1024
# Memory for an array and its name, without the UIDs.
_ARRAY_BYTES: Final = 400
# After more changes, a folder is read again, which does not keep other clients waiting.
_MAX_CHANGES: Final = 1000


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
    uids: array[int] = field(factory=lambda: array("I"))
    unread: array[int] = field(factory=lambda: array("I"))
    by_flag: dict[str, array[int]] = field(factory=dict)

    @property
    def size_bytes(self) -> int:
        return sum(_ARRAY_BYTES + each.itemsize * len(each) for each in self._arrays())

    def _arrays(self) -> Iterator[array[int]]:
        yield from (self.uids, self.unread, *self.by_flag.values())

    def without(self, uids: Set[int]) -> Listing:
        """Return a copy without these messages."""
        by_flag = ((flag, _without(each, uids)) for flag, each in self.by_flag.items())
        return evolve(
            self,
            uids=_without(self.uids, uids),
            unread=_without(self.unread, uids),
            by_flag={flag: each for flag, each in by_flag if each},
        )

    def add(self, message: MessageFlags) -> None:
        uid = message.uid
        insert = array.append if uid > self.last_uid else insort
        insert(self.uids, uid)
        if SEEN not in message.flags:
            insert(self.unread, uid)
        for flag in message.flags:
            if flag != SEEN:
                insert(self.by_flag.setdefault(flag, array("I")), uid)
        self.last_uid = max(self.last_uid, uid)
        self.newest_modseq = max(self.newest_modseq, message.modseq)


def _without(uids: array[int], removed: Set[int]) -> array[int]:
    if len(uids) <= len(removed):
        return array("I", (uid for uid in uids if uid not in removed))
    left = uids[:]
    for uid in removed:
        index = bisect_left(left, uid)
        if index < len(left) and left[index] == uid:
            del left[index]
    return left


class Listings:
    """The listings that one server keeps."""

    def __init__(self) -> None:
        # By owner, folder and `Folder.created`, which changes if UIDs may belong to other messages.
        self._kept: OrderedDict[tuple[str, str, int], Listing] = OrderedDict()
        self._kept_bytes = 0

    async def read(self, mailbox: MailboxReader, status: FolderStatus) -> Listing:
        """Return the listing of a folder, with all changes that were made before this call."""
        folder_id = status.folder.id
        key = mailbox.name, folder_id, status.folder.created
        known = self._kept.get(key)
        # Not that of `status`: many folders take several reads, so it can be older than `mailbox_version`.
        modseq = await mailbox.modseq(folder_id) or 0
        if known is not None and known.modseq == modseq:
            listing = known
        else:
            listing = await _apply_changes(mailbox, status, known, modseq) or Listing()
            async for each in mailbox.flags(folder_id, listing.last_uid + 1):
                listing.add(each)
            listing.modseq, listing.last_uid = modseq, max(listing.last_uid, status.last_uid)
        listing.version = status.mailbox_version
        self._keep(key, listing)
        return listing

    def _keep(self, key: tuple[str, str, int], listing: Listing) -> None:
        if key in self._kept:
            self._kept_bytes -= self._kept.pop(key).size_bytes
        if listing.size_bytes <= MAX_KEPT_BYTES:
            self._kept[key] = listing
            self._kept_bytes += listing.size_bytes
        while self._kept_bytes > MAX_KEPT_BYTES:
            self._kept_bytes -= self._kept.popitem(last=False)[1].size_bytes


async def _apply_changes(
    mailbox: MailboxReader, status: FolderStatus, known: Listing | None, modseq: int
) -> Listing | None:
    """Return a copy of `known` with the logged changes, or None if the folder has to be read."""
    if known is None or not known.uids or known.modseq > modseq:
        return None
    folder_id = status.folder.id
    changes = await mailbox.changes(folder_id, known.version, at_most=len(known.uids))
    touched = {uid for uid in changes.changed | changes.deleted if uid <= known.last_uid}
    if not changes.is_complete or len(touched) > _MAX_CHANGES:
        return None
    listing = known.without(touched)
    for each in await mailbox.flags_of(folder_id, touched - changes.deleted):
        listing.add(each)
    return listing
