"""The lasting address of a file or folder, which is the same for all users.

It names the owner and the id, so it survives renames and moves within the files of that owner. It gives no
right: each user reaches the entry through the user's own files, shares and team folders.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final, NamedTuple

from penncloud.services.base.concurrency import both
from penncloud.services.base.rights import Read
from penncloud.services.files.home.places import SEPARATOR, Places
from penncloud.services.files.tree.cells import is_id
from penncloud.services.files.tree.entries import ROOT, Entry, Folder
from penncloud.services.files.tree.lookups import Locator
from penncloud.services.files.tree.tree import Tree
from penncloud.services.identity.accounts import is_valid_name

PREFIX: Final = "/f/"


class Address(NamedTuple):
    owner: str
    entry_id: str

    @property
    def key(self) -> str:
        return f"{self.owner}/{self.entry_id}"

    @property
    def url(self) -> str:
        return PREFIX + self.key


def address_of(owner: str, entry_id: str) -> Address:
    """Return the address for an id as it is stored, or as a user sees it."""
    return Address(owner, entry_id.rpartition(SEPARATOR)[2])


def parse_address(text: str) -> Address | None:
    """Return the address for its `key` or `url`, or None if the text is neither."""
    owner, _, entry_id = text.removeprefix(PREFIX).partition("/")
    return Address(owner, entry_id) if is_valid_name(owner) and is_id(entry_id) else None


async def find_readable(
    places: Places, tree: Tree[Read], ids: Collection[str]
) -> list[tuple[Folder, Entry]]:
    """Return those entries of a tree that a user may read, with their folders, as the user sees them.

    Of several shares that contain an entry, the one that allows most is used.
    """
    found = [each for each in await Locator(tree).entries(ids) if not each[1].owner]
    if tree.user == places.own.user or not found:
        return found
    paths = [[*(each for each, _ in folder.path), entry.id] for folder, entry in found]
    mounts = await places.own.mounts_among(sorted({each for path in paths for each in path}))
    mounts = {each: owner for each, owner in mounts.items() if owner == tree.user}
    shared, locations = await both(
        places.read_shared(mounts), Locator(places.own).locations(mounts)
    )
    readable = []
    for (folder, entry), path in zip(found, paths, strict=True):
        ways = [shared[each][0] for each in path if each in shared and each in locations]
        if not ways:
            continue
        place = max(ways, key=lambda each: (each.right, -len(each.denied)))
        name = locations[place.shared].name
        if place.shared == entry.id:
            readable.append((Folder(ROOT, ()), place.seen_in_root(entry, name)))
        else:
            readable.append((place.seen_folder(folder, name), place.seen(entry)))
    return readable
