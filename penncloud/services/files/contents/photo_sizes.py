"""Width and height of an owner's photos, with which apps lay out a gallery, and when each was taken.

A job measures them in a confined process. They are kept in one row, so a listing reads many with one request.
The job follows the records of uploads and changes. It also scans all photos and all stored sizes: at first,
and then at most daily if the tree has changed, because not every change has a record. Many photos are
scanned less often, unless a listing misses a size.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing, suppress
from itertools import accumulate
from typing import Annotated, Final

import msgspec
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.stored import Stored
from penncloud.services.base.blobs import CHUNK_BYTES, is_lost
from penncloud.services.base.records import RowKind, json_of, valid_until
from penncloud.services.base.rights import Read
from penncloud.services.files.contents.pictures import MAX_SOURCE_BYTES
from penncloud.services.files.contents.texts import by_author, is_open
from penncloud.services.files.tree.entries import Entry
from penncloud.services.files.tree.following import (
    Positions,
    changed_files,
    continue_scan,
    has_records_after,
    last_positions,
)
from penncloud.services.files.tree.index import MEDIA, latest_location
from penncloud.services.files.tree.lookups import Locator, read_entries
from penncloud.services.files.tree.rows import INDEXING
from penncloud.services.files.tree.temporary_names import is_finder_name
from penncloud.services.files.tree.tree import Tree
from penncloud.services.formats.media_types import media_type
from penncloud.services.previews.renderer import CannotRender, Renderer
from penncloud.store.table import Conflict, StorageFull, SubOperation

_SCAN_INTERVAL_S: Final = 86_400.0
# For each this many photos, the time between two scans grows by one interval.
_PHOTOS_PER_INTERVAL: Final = 1000
_FILES_PER_STEP: Final = 200
# What one process gets. Most formats tell their size in the first chunk; other files are read whole.
_BATCH_BYTES: Final = 32 * CHUNK_BYTES

_Side = Annotated[int, msgspec.Meta(ge=1, le=2**32)]
Size = tuple[_Side, _Side]
# A size and a time, see `image_sizes`.
_Facts = tuple[Size, Annotated[int, msgspec.Meta(ge=-(2**38), le=2**38)]]


class _Measured(Stored, frozen=True):
    blob: str
    size: Size | None  # None: the content cannot be read
    taken: int | None = None  # Unix seconds; 0: the photo has no date; None: not read yet


class _Progress(Stored, frozen=True):
    """The job's progress: the last column read in each log and scan. A finished scan has None."""

    recent: str
    changes: str
    begun: float  # when the scans began, in Unix seconds
    tree_version: int  # at that time
    photo_scan: str | None = ""
    size_scan: str | None = ""
    photos: int = 0  # that the scan has seen
    has_times: bool = False  # The scan reads when photos were taken, and not only their sizes.

    @property
    def next_scan(self) -> float:
        return self.begun + _SCAN_INTERVAL_S * (1 + self.photos // _PHOTOS_PER_INTERVAL)

    @property
    def positions(self) -> Positions:
        return Positions.from_stored(self.recent, self.changes)


PHOTO_SIZE_ROWS: Final = RowKind(
    "photo-sizes/{owner}", "Width and height of an owner's photos. They can be measured again."
)
_SIZES: Final = PHOTO_SIZE_ROWS.columns(
    "size/ID",
    json_of(_Measured),
    "the blob of a file, its upright size in pixels or null, and when it was taken",
)
_PROGRESS: Final = PHOTO_SIZE_ROWS.column(
    "progress",
    json_of(_Progress),
    "how far the job has read the logs of the tree, and how far its scans are",
)


def is_photo(entry: Entry) -> bool:
    return (
        not entry.is_folder
        and entry.size > 0
        and media_type(entry.name).startswith("image/")
        and not is_finder_name(entry.name)
    )


class PhotoSizes:
    """Measures and stores the pixel sizes of one owner's photos. The methods raise Unavailable."""

    def __init__(self, tree: Tree[Read]) -> None:
        self._tree = tree
        self._row = PHOTO_SIZE_ROWS.open(tree.table, tree.user)

    async def get(self, photos: Sequence[Entry]) -> dict[str, Size | None]:
        """Return the upright sizes by id, without the photos that have not been measured yet."""
        return {key: each.size for key, each in (await self._read(photos)).items()}

    async def times_taken(self, photos: Sequence[Entry]) -> dict[str, int]:
        """Like `get`, for the times at which photos were taken. 0 means that a photo does not tell."""
        measured = await self._read(photos)
        return {key: each.taken for key, each in measured.items() if each.taken is not None}

    async def _read(self, photos: Sequence[Entry]) -> dict[str, _Measured]:
        stored = await self._row.get_many([_SIZES[each.id] for each in photos])
        return {
            photo.id: measured
            for photo, measured in zip(photos, stored, strict=True)
            if measured and measured.blob == photo.blob.id
        }

    async def positions(self) -> Positions | None:
        """Return how far the measuring job has read the logs of file changes; None if it has not begun."""
        stored = await self._row.get(_PROGRESS)
        return stored.positions if stored else None

    async def report_missing(self) -> None:
        """Request the job, because a listing has photos that are not measured."""
        valid_until(0)  # The request can be lost.
        await self._hasten_scan()
        await self._tree.storage.common.jobs.report_change(INDEXING, self._tree.user)

    async def _hasten_scan(self) -> None:
        """Shorten the wait for the next scan, unless the job has work that may bring a missing size."""
        stored = await self._row.read(_PROGRESS)
        progress = stored.value
        if (
            progress
            and progress.photos >= _PHOTOS_PER_INTERVAL
            and progress.size_scan is None
            and not await has_records_after(self._tree, progress.positions)
        ):
            with suppress(Conflict, StorageFull):
                await self._row.mutate(stored.replace(replace(progress, photos=0)))

    async def scan_again(self) -> None:
        """Make the next run scan all photos."""
        await self._row.delete(_PROGRESS)

    async def delete(self) -> None:
        await self._row.delete_all()

    async def update(self, renderer: Renderer) -> float | None:
        """Measure some photos. Return the Unix time of the next step, after a pause as long as this one."""
        tree, clock = self._tree, self._tree.environment.reactor
        if not await tree.row.has_any(MEDIA) or not await is_open(tree):
            await self.delete()
            return None
        started_s = clock.seconds()
        progress = await self._read_progress()
        files, gone, advanced = await self._next_files(progress)
        if advanced == progress:
            return None
        photos = [each for each in files if each.is_own_file and is_photo(each)]
        known = await self.times_taken(photos)
        new = [each for each in photos if each.id not in known]
        batch = _first_batch(new)
        operations: list[SubOperation] = [_SIZES[each].delete() for each in gone]
        for group in by_author(batch):
            for photo, facts in zip(group, await self._measure(renderer, group), strict=True):
                size, taken = facts or (None, 0)
                operations.append(_SIZES[photo.id].put(_Measured(photo.blob.id, size, taken)))
        reached = advanced if len(batch) == len(new) else progress
        operations.append(_PROGRESS.put(reached))
        await self._row.mutate(operations)
        # The owner can have been deleted meanwhile.
        if not await is_open(tree):
            await self.delete()
        if progress.size_scan is None and not await has_records_after(tree, reached.positions):
            return None
        pause_s: float = clock.seconds() - started_s
        return tree.now() + (pause_s if batch else 0.0)

    async def _read_progress(self) -> _Progress:
        """Return the stored progress, or a new one if the next scans are due."""
        tree, stored = self._tree, await self._row.get(_PROGRESS)
        usable = stored if stored and stored.has_times else None
        if usable and (usable.size_scan is not None or tree.now() < usable.next_scan):
            return usable
        version = (await tree.root()).tree_version
        if usable and usable.tree_version == version:
            return usable
        positions = stored.positions if stored else await last_positions(tree)
        return _Progress(*positions.stored, tree.now(), version, has_times=True)

    async def _next_files(self, progress: _Progress) -> tuple[list[Entry], list[str], _Progress]:
        """Return files to look at, the ids of deleted ones, and the progress afterwards."""
        tree = self._tree
        ids, reached = await changed_files(tree, progress.positions, _FILES_PER_STEP)
        recent, changes = reached.stored
        progress = replace(progress, recent=recent, changes=changes)
        locations, gone = [], []
        if ids:
            locations = list((await Locator(tree).locations(ids)).values())
        elif progress.photo_scan is not None:
            keys, last = await continue_scan(tree.row, MEDIA, progress.photo_scan, _FILES_PER_STEP)
            locations = list(map(latest_location, keys))
            progress = replace(progress, photo_scan=last, photos=progress.photos + len(keys))
        elif progress.size_scan is not None:
            stored, last = await continue_scan(
                self._row, _SIZES, progress.size_scan, _FILES_PER_STEP
            )
            gone = sorted(stored - (await Locator(tree).locations(stored)).keys())
            progress = replace(progress, size_scan=last)
        return list(filter(None, await read_entries(tree, locations))), gone, progress

    async def _measure(self, renderer: Renderer, photos: Sequence[Entry]) -> list[_Facts | None]:
        sizes = await self._render(renderer, photos, CHUNK_BYTES)
        for number, photo in enumerate(photos):
            if sizes[number] is None and CHUNK_BYTES < photo.size <= MAX_SOURCE_BYTES:
                [sizes[number]] = await self._render(renderer, [photo], photo.size)
        return sizes

    async def _render(
        self, renderer: Renderer, photos: Sequence[Entry], max_bytes: int
    ) -> list[_Facts | None]:
        try:
            request = self._request(photos, max_bytes)
            return _decode(
                await renderer.render(self._tree.user, "sizes", "", request), len(photos)
            )
        except PennCloudError as error:
            if not (isinstance(error, CannotRender) or is_lost(error)):
                raise
        if len(photos) == 1:
            return [None]
        # One of them has ended the process.
        half = len(photos) // 2
        first = await self._render(renderer, photos[:half], max_bytes)
        return first + await self._render(renderer, photos[half:], max_bytes)

    async def _request(self, photos: Sequence[Entry], max_bytes: int) -> AsyncGenerator[bytes]:
        """Yield the input for the process that measures photos: their lengths, then their first bytes."""
        lengths = [min(each.size, max_bytes) for each in photos]
        yield msgspec.json.encode(lengths) + b"\n"
        for photo, length in zip(photos, lengths, strict=True):
            async with aclosing(self._tree.blobs.read(photo.blob, 0, length)) as pieces:
                async for piece in pieces:
                    yield piece


def _first_batch(photos: Sequence[Entry]) -> Sequence[Entry]:
    totals = accumulate(min(each.size, CHUNK_BYTES) for each in photos)
    return photos[: sum(total <= _BATCH_BYTES for total in totals)]


def _decode(output: bytes, count: int) -> list[_Facts | None]:
    """Parse the measuring process's output, and validate it, since an image may have hijacked it."""
    with suppress(msgspec.DecodeError):
        sizes = msgspec.msgpack.decode(output, type=list[_Facts | None])
        if len(sizes) == count:
            return sizes
    raise CannotRender("this file is damaged")
