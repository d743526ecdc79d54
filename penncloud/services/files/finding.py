"""Finds the most recently modified entries below a folder that match a query, also in shared folders.

A `Query` tells what is known about the results, and so where to look: ids and names lead to the entries
directly, and times and media types to a range of the `index`. Otherwise all folders are read.

That index covers all files of an owner. Most of them can be in other folders, which may be deleted or not
shared, and then reading the folder is cheaper. So for each cell of the index that was read in vain, an entry
of the folder is read, and the way that ends first gives the answer.
"""

from __future__ import annotations

import heapq
import math
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Collection, Sequence
from itertools import compress
from typing import Final

from attrs import define, field, frozen

from penncloud.platform.scheduling.awaiting import next_or_none
from penncloud.platform.scheduling.long_work import Pace
from penncloud.services.base.concurrency import gather
from penncloud.services.base.locks import Path
from penncloud.services.base.rights import Read
from penncloud.services.files.home.places import Place, Places
from penncloud.services.files.home.searches import shared_with_names
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.search.name_search import NameSearch
from penncloud.services.files.service import Files
from penncloud.services.files.tree.entries import (
    ROOT,
    SEPARATOR,
    Entry,
    Folder,
    Location,
    if_exists,
)
from penncloud.services.files.tree.folder_sizes import TIMED_LEVELS, changed_subfolders
from penncloud.services.files.tree.index import MEDIA, OTHER, Index, latest_location, number_key
from penncloud.services.files.tree.lookups import Locator, read_entries
from penncloud.services.formats.folding import fold

# If more names contain a word, reading all folders is cheaper than looking each of them up.
_MAX_NAMED: Final = 500
_PAGE_ENTRIES: Final = 250
# Folders that are read at the same time. Each request counts as this many entries.
_PARALLEL: Final = 8
_ENTRIES_PER_REQUEST: Final = 10


@frozen
class Bounds:
    """Limits on time, type, id and name that narrow down a file search. The default excludes nothing."""

    earliest: float = -math.inf  # of `modified`, inclusive
    latest: float = math.inf
    only_media: bool = False  # see `index.is_media`
    ids: Collection[str] | None = None  # in the tree of the owner
    id_prefix: str = ""
    word: str = ""  # is a part of the name, and has only letters and digits

    @property
    def has_word(self) -> bool:
        return bool(fold(self.word).strip())


@frozen
class Query:
    """A search for the `limit` most recently modified entries for which `matches` is true.

    `matches` gets entries as the user sees them. With `is_oldest_first`, the oldest entries are wanted
    instead. Apps rarely ask for that, so all folders are read then.
    """

    matches: Callable[[Entry], bool]
    limit: int
    bounds: Bounds = Bounds()
    is_oldest_first: bool = False
    after: bytes = b""  # only entries that follow this `position` are wanted

    def position(self, entry: Entry) -> bytes:
        """Return an entry's sort key, which descends along the results. Ties follow the index's order."""
        time = number_key(-entry.modified if self.is_oldest_first else entry.modified)
        # The user can see the same entry through several shares.
        shared, _, folder_id = entry.folder.rpartition(SEPARATOR)
        return time + f"{folder_id}/{entry.name}\0{shared}".encode()


async def find_latest(
    files: Files, user: str, path: Path, query: Query
) -> list[tuple[Path, Entry]]:
    """Return entries below a folder of a user, with their paths, in the query's order. Raises NoSuchEntry.

    A search by time can miss a folder in which nothing has changed at its time, because a client has set it.
    """
    home = files.home(user)
    top = await home.resolve(path)
    if not isinstance(top, Folder) or not query.limit:
        return []
    results = _Results(query)
    place = await home.places.place(top.id)
    by_owner = defaultdict(list, {place.tree.user: [(place, top.names)]})
    if top.id == ROOT:
        mounted = await home.places.mounted()
        folders = [shared for shared, entry in mounted if entry.is_folder]
        searched = {each.shared for each in await _may_match(home.places, folders, query.bounds)}
        for shared, entry in mounted:
            results.offer((entry.name,), entry)
            if shared.shared in searched:
                by_owner[shared.tree.user].append((shared, (entry.name,)))
    searches = (_Search(tops, results, files.trees.memory.names) for tops in by_owner.values())
    await gather(search.run() for search in searches)
    return results.sorted()


async def _may_match(
    places: Places, folders: Sequence[Place[Read]], bounds: Bounds
) -> Sequence[Place[Read]]:
    """Return the shared folders that can have results. Owners without a change take no read of their own."""
    if bounds.ids is not None:
        trees, owners = places.trees.direct, sorted({each.tree.user for each in folders})
        answers = await trees.reads.map(_has_any, owners, trees, frozenset(bounds.ids))
        matching = set(compress(owners, answers))
        return [each for each in folders if each.tree.user in matching]
    return await shared_with_names(places, bounds.word) if bounds.has_word else folders


async def _has_any(trees: Trees, ids: frozenset[str], owner: str) -> bool:
    return bool(await Locator(trees.tree(owner)).locations(sorted(ids)))


@define
class _Results:
    """Collects the best `limit` matches among the candidates that are passed to `offer`."""

    query: Query
    _heap: list[bytes] = field(factory=list)
    _found: dict[bytes, tuple[Path, Entry]] = field(factory=dict)

    @property
    def earliest(self) -> float:
        """The oldest modification time that a file may have and still get into the search results."""
        if len(self._heap) < self.query.limit:
            return self.query.bounds.earliest
        return self._found[self._heap[0]][1].modified

    @property
    def lowest(self) -> bytes:
        """The lowest sort key that a file may have and still get into the search results."""
        if len(self._heap) < self.query.limit:
            return number_key(self.query.bounds.earliest)
        return self._heap[0]

    def offer(self, path: Path, entry: Entry) -> bool:
        """Keep an entry if it is among the latest matches. Return whether it matches."""
        query = self.query
        if not query.matches(entry):
            return False
        position = query.position(entry)
        if position not in self._found and (not query.after or position < query.after):
            self._found[position] = path, entry
            heapq.heappush(self._heap, position)
            if len(self._heap) > query.limit:
                del self._found[heapq.heappop(self._heap)]
        return True

    def sorted(self) -> list[tuple[Path, Entry]]:
        return [self._found[each] for each in sorted(self._heap, reverse=True)]


class _Search:
    """One search for matching files below some folders of a single owner.

    `tops` has these folders, with the paths at which the user sees them.
    """

    def __init__(
        self, tops: Sequence[tuple[Place[Read], Path]], results: _Results, names: NameSearch
    ) -> None:
        self._tops = {place.folder_id: (place, path) for place, path in tops}
        self._tree = tops[0][0].tree
        self._results = results
        self._bounds = results.query.bounds
        self._names = names
        self._locator = Locator(self._tree)
        self._pace = Pace(self._tree.environment)

    async def run(self) -> None:
        bounds = self._bounds
        is_latest_first = not self._results.query.is_oldest_first
        has_times = (bounds.earliest, bounds.latest) != (-math.inf, math.inf)
        if bounds.ids is not None or bounds.id_prefix:
            await self._find_ids()
        elif bounds.has_word and await self._find_word():
            pass
        elif is_latest_first and (bounds.only_media or has_times):
            await self._find_by_time()
        else:
            async for _ in self._walk(_PAGE_ENTRIES):
                pass

    async def _find_ids(self) -> None:
        ids = self._bounds.ids
        if ids is None:
            entry_id = await if_exists(self._tree.complete_id(self._bounds.id_prefix))
            ids = [entry_id] if entry_id else []
        for folder, entry in await self._locator.entries(ids):
            self._offer(folder, entry)

    async def _find_word(self) -> bool:
        """Add to the results the entries whose names contain a word. Return False if there are too many."""
        for folder_id in self._tops:
            found = await self._names.search(self._tree, folder_id, self._bounds.word, _MAX_NAMED)
            if len(found) == _MAX_NAMED:
                return False
            folders = await self._locator.folders(entry.folder for entry in found)
            for entry in found:
                if entry.folder in folders:
                    self._offer(folders[entry.folder], entry)
        return True

    async def _find_by_time(self) -> None:
        walk, in_vain = self._walk(_ENTRIES_PER_REQUEST), 0
        for group in (MEDIA,) if self._bounds.only_media else (MEDIA, OTHER):
            async for count in self._scan(group):
                in_vain += count
                while in_vain > 0:
                    walked = await next_or_none(walk)
                    if walked is None:
                        return
                    in_vain -= walked
        if not self._bounds.only_media:
            await self._find_changed_folders()

    async def _scan(self, group: Index) -> AsyncIterator[int]:
        """Add the matching files from a by-time index to the results, latest first.

        Yield how many files of each page did not match.
        """
        tree, results = self._tree, self._results
        stop = number_key(self._bounds.latest)[:-1] + b"0"  # "0" follows the slash of that time.
        limit, in_vain = results.query.limit, 0
        if results.query.after:
            # The range includes the last entry of the previous page.
            stop, limit = min(stop, results.query.after), limit + 1
        limit = min(limit, _PAGE_ENTRIES)
        while (start := results.lowest) < stop:
            yield in_vain
            page = await tree.row.page(group.since(start).before(stop), limit, reverse=True)
            locations = list(map(latest_location, page.keys()))
            folders = await self._locator.folders(each.folder_id for each in locations)
            wanted = {key for key, folder in folders.items() if self._seen_paths(folder)}
            entries = await read_entries(tree, [e for e in locations if e.folder_id in wanted])
            matches = sum(self._offer(folders[entry.folder], entry) for entry in entries if entry)
            if not page.more:
                return
            stop, in_vain = page[-1].key, len(locations) - matches
            limit = min(2 * limit, _PAGE_ENTRIES)
            await self._pace.step()

    async def _find_changed_folders(self) -> None:
        """Add to the results the folders with a recent enough change in them or anywhere below them."""
        tree = self._tree

        async def read(folder: Folder) -> list[Folder]:
            # Only the upper levels get the time of each change.
            since = self._results.earliest if folder.depth + 1 < TIMED_LEVELS else -math.inf
            names = await changed_subfolders(tree.row, folder.id, since)
            found = await read_entries(tree, [Location(folder.id, "folder", n) for n in names])
            for entry in filter(None, found):
                self._offer(folder, entry)
            return [folder.subfolder(entry) for entry in found if entry]

        pending = list((await self._locator.folders(self._tops)).values())
        while pending:
            for below in await gather(map(read, _take(pending))):
                pending += below
            await self._pace.step()

    async def _walk(self, limit: int) -> AsyncIterator[int]:
        """Read all folders, and add their matching entries to the results.

        The page size starts at `limit` and doubles. After each step, yield its cost, measured in entries.
        """
        tops = await self._locator.folders(self._tops)
        pending: list[tuple[Folder, str | None]] = [(each, None) for each in tops.values()]
        while pending:
            batch = _take(pending)
            pages = await gather(self._tree.list(f.id, at, limit) for f, at in batch)
            limit = min(2 * limit, _PAGE_ENTRIES)
            for (folder, _), page in zip(batch, pages, strict=True):
                if page.cursor is not None:
                    pending.append((folder, page.cursor))
                for entry in page.entries:
                    self._offer(folder, entry)
                    if entry.is_folder and not entry.owner and entry.id not in tops:
                        pending.append((folder.subfolder(entry), None))
                await self._pace.step()
            if pending:
                yield sum(_ENTRIES_PER_REQUEST + len(page.entries) for page in pages)

    def _offer(self, folder: Folder, entry: Entry) -> bool:
        """Add an entry to the results under each path where the user sees it. Return whether it matches."""
        # What somebody shares with the owner is not in this tree.
        paths = [] if entry.owner else self._seen_paths(folder)
        offer = self._results.offer
        return sum(offer((*path, entry.name), place.seen(entry)) for place, path in paths) > 0

    def _seen_paths(self, folder: Folder) -> list[tuple[Place[Read], Path]]:
        """Return the paths at which the user sees a folder. Nested shares can give it several."""
        found = []
        for depth, folder_id in enumerate((ROOT, *folder.ids)):
            if folder_id in self._tops:
                place, path = self._tops[folder_id]
                found.append((place, (*path, *folder.names[depth:])))
        return found


def _take[T](pending: list[T]) -> list[T]:
    """Pop a batch from the end of `pending`. Going depth-first keeps that list short."""
    return [pending.pop() for _ in range(min(_PARALLEL, len(pending)))]
