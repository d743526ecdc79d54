"""The ids of the messages in large folders, which give the UIDs of many hits with few reads.

A UID always belongs to the same message. So the lists only grow, and keep the messages that have left.
"""

from __future__ import annotations

from collections.abc import Sequence, Set
from itertools import compress
from typing import Final

from penncloud.platform.scheduling.long_work import Pace, chunks
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import TEXT, Codec, digits, json_of
from penncloud.services.base.rights import Read
from penncloud.services.base.text_index.segments import pack, unpack
from penncloud.services.mail.mailbox.cells import INDEX_ROWS
from penncloud.services.mail.mailbox.mailbox import FolderStatus, Mailbox
from penncloud.services.mail.mailbox.uid_arrays import Uids, uid_array

_UIDS_PER_CELL: Final = 2048
_CELLS_PER_READ: Final = 16
# Fewer new messages wait, because a search reads their entries quickly.
_MIN_NEW: Final = 200

_LISTED: Final = INDEX_ROWS.column(
    "ids",
    json_of(dict[str, tuple[int, int]]),
    "`Folder.created` and the last UID of each folder whose ids are listed",
)
_IDS: Final = INDEX_ROWS.columns(
    "ids/FOLDER/NUMBER",
    Codec[list[str]]("compressed MessagePack", pack, lambda data: unpack(data, list[str])),
    "the ids of the messages with 2,048 consecutive UIDs, empty for a gap",
    key=(TEXT, digits(7)),
)


def has_large_folder(folders: Sequence[FolderStatus]) -> bool:
    return any(each.last_uid >= _MIN_NEW for each in folders)


async def store_ids(mailbox: Mailbox[Read]) -> None:
    """List the new messages, and delete the lists of folders that are gone."""
    while await _store_next(mailbox):
        pass


@retry_on_conflict
async def _store_next(mailbox: Mailbox[Read]) -> bool:
    """Change one list. Return false if none needs it."""
    row = mailbox.row.index
    stored = await row.read(_LISTED)
    listed = dict(stored.value_or({}))
    folders = {each.folder.id: each for each in await mailbox.folders()}
    for id_ in listed:
        if id_ not in folders or not _last_uid(listed, folders[id_]):
            await row.delete_all(_IDS.under(id_))
            del listed[id_]
            await row.mutate(stored.replace(listed))
            return True
    for id_, status in folders.items():
        first = _last_uid(listed, status) + 1
        if status.last_uid + 1 - first < _MIN_NEW:
            continue
        cell, offset = divmod(first - 1, _UIDS_PER_CELL)
        last = min(status.last_uid, (cell + 1) * _UIDS_PER_CELL)
        ids = await row.get(_IDS[id_, cell], []) if offset else []
        uids = range(cell * _UIDS_PER_CELL + len(ids) + 1, last + 1)
        new = {uid: entry.id async for uid, entry in mailbox.entries(id_, uids.start, last)}
        listed[id_] = status.folder.created, last
        put = _IDS[id_, cell].put([*ids, *(new.get(uid, "") for uid in uids)])
        await row.mutate([*stored.replace(listed), put])
        return True
    return False


async def delete_ids(mailbox: Mailbox[Read]) -> None:
    await mailbox.row.index.delete_all(_IDS)
    await mailbox.row.index.delete(_LISTED)


async def last_listed_uid(mailbox: Mailbox[Read], folder_id: str) -> int:
    """Return up to which UID `find_listed` knows a folder. Raises NoSuchFolder."""
    listed = await mailbox.row.index.get(_LISTED, {})
    return _last_uid(listed, await mailbox.folder(folder_id)) if folder_id in listed else 0


async def find_listed(
    mailbox: Mailbox[Read], folder_id: str, first: int, last: int, groups: Sequence[Set[str]]
) -> list[Uids] | None:
    """Return the UIDs for each group of ids, at least those from `first` to `last`.

    Return None if the lists have been deleted meanwhile.
    """
    found, pace = [uid_array() for _ in groups], Pace(mailbox.environment)
    cells = range((first - 1) // _UIDS_PER_CELL, (last - 1) // _UIDS_PER_CELL + 1)
    for part in chunks(cells, _CELLS_PER_READ):
        slots = await mailbox.row.index.read_many([_IDS[folder_id, cell] for cell in part])
        for cell, slot in zip(part, slots, strict=True):
            ids, start = slot.value_or([]), cell * _UIDS_PER_CELL + 1
            if len(ids) < min(_UIDS_PER_CELL, last + 1 - start):
                return None
            for uids, wanted in zip(found, groups, strict=True):
                if wanted:
                    uids.extend(compress(range(start, last + 1), map(wanted.__contains__, ids)))
            await pace.step()
    return found


def _last_uid(listed: dict[str, tuple[int, int]], status: FolderStatus) -> int:
    created, last = listed.get(status.folder.id, (0, 0))
    return last if created == status.folder.created and last <= status.last_uid else 0
