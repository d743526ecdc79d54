"""How much data a cloud can hold, given the disks of its storage servers. Pure.

The *room* of a file system is what replicas may take on it: their present size and the free space, without
the reserve. A machine holds at most one replica of a tablet, so `n` replicas of C bytes fit if the sum of
min(room, C) over the machines is at least n * C. Three machines therefore hold what the smallest one holds.

The second and third machine add replicas, so a small one would take space away from the cloud. Its servers
are *optional* instead: they get only the replicas that fit, and the other tablets keep as many replicas as
they had before that machine joined.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable
from typing import Final

import msgspec

# Machines are optional if they would reduce the capacity to less than this share.
_OPTIONAL_BELOW: Final = 0.9
# The smallest number of tablets that fill a server of average size. More tablets fill the disks more evenly.
_TABLETS_PER_SERVER: Final = 16
# The share of the capacity that can remain unused, because disks fill unevenly.
_UNEVEN_SHARE: Final = 0.05
_MAX_DEFAULT_RESERVE_BYTES: Final = 1024**3
_NEW: Final = "the new machine"
_MIN_TABLET_BYTES: Final = 4 * 1024 * 1024


class ServerDisk(msgspec.Struct, frozen=True):
    """The disk that limits a storage server. `held_bytes` is the size of the server's replicas.

    `joined` orders the machines by the time at which they joined. Servers of one machine with the same
    `file_system` share its space.
    """

    server: str
    machine: str
    free_bytes: int
    reserve_bytes: int = 0
    held_bytes: int = 0
    file_system: str = ""
    joined: int = 0

    @property
    def is_nearly_full(self) -> bool:
        """Whether the server may be refusing large writes. It accepts them again above 9/8 of the reserve."""
        return 8 * self.free_bytes < 9 * self.reserve_bytes


class FileSystem(msgspec.Struct, frozen=True):
    """A file system with the storage servers on it, and the room for their replicas."""

    machine: str
    servers: tuple[str, ...]
    room_bytes: int


class Space(msgspec.Struct, frozen=True):
    """The space of a cloud. Sizes are those of one replica of the data.

    Writes are accepted up to `capacity_bytes`. Up to `replicated_bytes`, all data has all its replicas. That
    is less only if there are `optional` servers. `copies` is the configured number of replicas.
    """

    used_bytes: int
    capacity_bytes: int
    replicated_bytes: int
    copies: int
    disks: tuple[ServerDisk, ...]
    optional: tuple[str, ...] = ()

    @property
    def free_bytes(self) -> int:
        return max(0, self.capacity_bytes - self.used_bytes)

    @property
    def tablet_bytes(self) -> int:
        """The size up to which tablets can fill the disks evenly, or 0 if all servers hold all tablets."""
        if len(self.disks) <= self.copies and not self.optional:
            return 0
        replicas = min(self.copies, len(self.disks))
        per_server = replicas * self.replicated_bytes // len(self.disks)
        # A nearly full disk must not cause a great number of tablets, because they are never merged.
        least = max(_MIN_TABLET_BYTES, self.used_bytes // (_TABLETS_PER_SERVER * len(self.disks)))
        return max(least, per_server // _TABLETS_PER_SERVER)

    @property
    def can_make_room(self) -> bool:
        """Whether other disks have clearly enough space to relieve a full one."""
        return self.tablet_bytes > 0 and self.free_bytes > _UNEVEN_SHARE * self.capacity_bytes

    def with_machine(self, room_bytes: int) -> Space:
        """Return the space that the cloud will have after a machine with one storage server has joined."""
        last = max(disk.joined for disk in self.disks)
        added = ServerDisk(_NEW, _NEW, room_bytes, joined=last + 1)
        return space_of([*self.disks, added], self.used_bytes, self.copies)


def space_of(disks: Collection[ServerDisk], used_bytes: int, copies: int) -> Space:
    """Return the space of a cloud whose storage servers have these disks."""
    capacity = replicated = _capacity(disks, copies)
    optional: tuple[str, ...] = ()
    # From `copies` machines on, each further one can only add space.
    for last in reversed(sorted({disk.joined for disk in disks})[: copies - 1]):
        earlier = _capacity([disk for disk in disks if disk.joined <= last], copies)
        if capacity < _OPTIONAL_BELOW * earlier:
            capacity = earlier
            optional = tuple(disk.server for disk in disks if disk.joined > last)
    return Space(
        used_bytes=used_bytes,
        capacity_bytes=capacity,
        replicated_bytes=replicated,
        copies=copies,
        disks=tuple(disks),
        optional=optional,
    )


def default_reserve_bytes(disk_bytes: int, working_bytes: int = 0) -> int:
    """Return how much disk space to keep free by default: a twentieth of the disk, at most 1 GiB.

    It is at least `working_bytes`, which flushes and merges need for a while, where that is no more than a
    quarter of the disk.
    """
    usual = min(disk_bytes // 20, _MAX_DEFAULT_RESERVE_BYTES)
    return max(usual, min(working_bytes, disk_bytes // 4))


def file_systems(disks: Iterable[ServerDisk]) -> list[FileSystem]:
    shared: dict[tuple[str, str], list[ServerDisk]] = defaultdict(list)
    for disk in disks:
        shared[disk.machine, disk.file_system].append(disk)
    return [
        FileSystem(machine, tuple(disk.server for disk in on_it), _room_bytes(on_it))
        for (machine, _), on_it in shared.items()
    ]


def _room_bytes(on_one_file_system: Collection[ServerDisk]) -> int:
    held = sum(disk.held_bytes for disk in on_one_file_system)
    available = min(disk.free_bytes - disk.reserve_bytes for disk in on_one_file_system)
    return max(0, held + available)


def _capacity(disks: Collection[ServerDisk], copies: int) -> int:
    """Return the largest size of the data at which all its replicas fit on these disks."""
    systems = file_systems(disks)
    replicas = min(copies, len(disks))
    spread = min(replicas, len({each.machine for each in systems}))
    per_machine = replicas - spread + 1

    def fits(size: int) -> bool:
        by_machine: Counter[str] = Counter()
        for each in systems:
            by_machine[each.machine] += min(each.room_bytes, len(each.servers) * size)
        in_all = sum(min(room, per_machine * size) for room in by_machine.values())
        first_replicas = sum(min(room, size) for room in by_machine.values())
        return in_all >= replicas * size and first_replicas >= spread * size

    low, high = 0, sum(each.room_bytes for each in systems)
    while low < high:
        middle = (low + high + 1) // 2
        if fits(middle):
            low = middle
        else:
            high = middle - 1
    return low
