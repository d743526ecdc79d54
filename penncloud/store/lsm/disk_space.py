"""The size and free space of a storage server's disks."""

from __future__ import annotations

from attrs import frozen

from penncloud.platform.disks.disk import Disk


@frozen
class Space:
    """The space of one disk. `free_bytes` includes `reserve_bytes`, which large values must leave free."""

    capacity_bytes: int
    free_bytes: int
    reserve_bytes: int

    @classmethod
    def of(cls, disk: Disk, reserve_bytes: int) -> Space:
        return cls(disk.capacity_bytes, disk.free_bytes(), reserve_bytes)

    @property
    def is_low(self) -> bool:
        return self.free_bytes < self.reserve_bytes

    @property
    def is_critical(self) -> bool:
        return 2 * self.free_bytes < self.reserve_bytes


@frozen
class ServerSpace:
    """The space of the data directory's disk, and of the disk for large values if that is another."""

    data: Space
    content: Space | None = None

    @property
    def for_contents(self) -> Space:
        """The disk that limits the contents of files."""
        return self.content or self.data

    @property
    def is_low(self) -> bool:
        """Whether a disk has less than its reserve."""
        return self.data.is_low or self.for_contents.is_low
