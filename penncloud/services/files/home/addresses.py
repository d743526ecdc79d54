"""The lasting address (permalink) of a file or folder, which is the same for all users.

It names the owner and the id, so it survives renames and moves within the files of that owner. It gives no
right: each user reaches the entry through the user's own files, shares and team folders.

An address also survives the deletion of its owner, because one row names the new owner of the files.
A name that was used again can have several new owners. The row keeps only a digest of the name.
"""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Sequence
from itertools import compress
from typing import Final, NamedTuple

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import both, gather
from penncloud.services.base.records import MARK, TEXT, RowKind
from penncloud.services.base.rights import Read
from penncloud.services.files.home.places import Places
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.tree.audience_index import find_moved
from penncloud.services.files.tree.cells import is_id
from penncloud.services.files.tree.document_marks import is_markdown
from penncloud.services.files.tree.entries import Entry, Folder, NoSuchEntry, share_of, stored_id
from penncloud.services.files.tree.lookups import Locator
from penncloud.services.files.tree.tree import Tree
from penncloud.services.identity.accounts import find_account, is_valid_name
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.renamed_users import RenamedUsers, shown_name
from penncloud.services.sheets.spreadsheets import kind_of
from penncloud.services.word.word_files import is_word_file
from penncloud.store.table import Table

NEW_OWNER_ROW: Final = RowKind("file-heirs", "Who has the files of deleted owners.")
_NEW_OWNERS: Final = NEW_OWNER_ROW.columns(
    "DIGEST/HEIR", MARK, "HEIR has files of the owner whose name has this SHA-256", key=(TEXT, TEXT)
)

PREFIX: Final = "/f/"
DOCUMENT_QUERY: Final = "?open=1"


class Address(NamedTuple):
    owner: str
    entry_id: str

    @property
    def key(self) -> str:
        return f"{self.owner}/{self.entry_id}"

    @property
    def id(self) -> str:
        """The address in URLs. Unlike `key`, it has the owner's current username."""
        return f"{shown_name(self.owner)}/{self.entry_id}"

    @property
    def url(self) -> str:
        return PREFIX + self.id


def address_of(owner: str, entry_id: str) -> Address:
    """Return the permalink of a file or folder, given the id that its owner or a share's recipient sees."""
    return Address(owner, stored_id(entry_id))


def parse_address(text: str, renamed: RenamedUsers) -> Address | None:
    """Parse a file's permalink, given as its `key`, `id` or `url`. Return None if the string is neither."""
    owner, _, entry_id = text.removeprefix(PREFIX).partition("/")
    return (
        Address(renamed.key(owner), entry_id) if is_valid_name(owner) and is_id(entry_id) else None
    )


def page_query(entry: Entry) -> str:
    """Return the query string for the URL that opens a file or folder."""
    if entry.is_folder:
        return ""
    has_editor = is_markdown(entry.name) or kind_of(entry.name) or is_word_file(entry.name)
    return DOCUMENT_QUERY if has_editor else "?preview=1"


async def addresses_of(places: Places, entries: Sequence[Entry]) -> Sequence[Address]:
    """Return the permalinks of files and folders. Those within shared folders take one read together."""
    shares = sorted({share_of(each) for each in entries if not each.owner} - {""})
    owners = await places.own.mounts_among(shares) if shares else {}
    return [address_of(x.owner or owners.get(share_of(x), places.own.user), x.id) for x in entries]


async def find_address(places: Places, address: Address) -> tuple[Folder, Entry]:
    """Return the file or folder that a permalink points to, and its parent folder. Raises NoSuchEntry."""
    for found in await _find_in(places, address.owner, address.entry_id):
        return found
    # The new owner of a deleted owner has the files with the same ids.
    table = places.trees.table
    for new_owner in await new_owners_of(table, address.owner):
        for found in await _find_in(places, new_owner, address.entry_id):
            return found
    # The documents of a channel or event move when their owner leaves it. They get new ids each time.
    if moved := await find_moved(table, address.entry_id):
        return await find_address(places, Address(*moved))
    # Not every deleted owner has a recorded new owner. Finding one reads each sharer's tree.
    if not any(await both(find_account(table, address.owner), find_group(table, address.owner))):
        for found in await find_ids(places, [address.entry_id]):
            return found
    raise NoSuchEntry(tr("this does not exist, or is not shared with you"))


async def _find_in(places: Places, owner: str, entry_id: str) -> Sequence[tuple[Folder, Entry]]:
    tree = places.trees.tree(owner)
    readable = await find_readable(places, tree, [entry_id])
    if not any(entry.can_change for _, entry in readable):
        shares = places.trees.shares(owner)
        if await shares.mount_for_audience(entry_id, places.own.user):
            return await find_readable(places, tree, [entry_id])
    return readable


async def find_ids(places: Places, ids: Collection[str]) -> Sequence[tuple[Folder, Entry]]:
    """Return the readable entries of any owner that have these ids, with their folders."""
    owners = sorted({places.own.user, *(each.owner for each in await places.sharers())})
    trees = places.trees
    have_any = await trees.reads.map(_has_any, owners, trees.direct, frozenset(ids))
    found = await gather(
        find_readable(places, trees.tree(owner), ids) for owner in compress(owners, have_any)
    )
    return [each for of_owner in found for each in of_owner]


async def _has_any(trees: Trees, ids: frozenset[str], owner: str) -> bool:
    return bool(await Locator(trees.tree(owner)).locations(sorted(ids)))


async def find_readable(
    places: Places, tree: Tree[Read], ids: Collection[str]
) -> list[tuple[Folder, Entry]]:
    """Return the given entries of a tree that a user may read, with their folders, as the user sees them.

    Of several shares that contain an entry, the one that allows most is used.
    """
    found = [each for each in await Locator(tree).entries(ids) if not each[1].owner]
    if tree.user == places.own.user or not found:
        return found
    paths = [[*folder.ids, entry.id] for folder, entry in found]
    mounts = await places.own.mounts_among(sorted({each for path in paths for each in path}))
    mounts = {each: owner for each, owner in mounts.items() if owner == tree.user}
    shared = {place.shared: (place, top.name) for place, top in await places.mounted(mounts)}
    readable = []
    for (folder, entry), path in zip(found, paths, strict=True):
        ways = [shared[each] for each in path if each in shared]
        if not ways:
            continue
        place, name = max(ways, key=lambda way: (way[0].right, -len(way[0].denied)))
        readable.append(place.seen_with_folder(folder, entry, name))
    return readable


async def new_owners_of(table: Table, owner: str) -> list[str]:
    return await NEW_OWNER_ROW.open(table).keys(_NEW_OWNERS.under(_digest(owner)))


async def add_new_owner(table: Table, owner: str, new_owner: str) -> None:
    """Record the new owner of a deleted owner's files, including files that this owner had inherited."""
    row = NEW_OWNER_ROW.open(table)
    earlier = [digest for digest, name in await row.keys(_NEW_OWNERS) if name == owner]
    for digest in (*earlier, _digest(owner)):
        await row.mark(_NEW_OWNERS[digest, new_owner])


async def remove_new_owner(table: Table, new_owner: str) -> None:
    row = NEW_OWNER_ROW.open(table)
    for digest, name in await row.keys(_NEW_OWNERS):
        if name == new_owner:
            await row.delete(_NEW_OWNERS[digest, name])


def _digest(name: str) -> str:
    return hashlib.sha256(name.encode()).hexdigest()
