"""Finds the file system and the disks below a directory, as far as Linux can tell without root."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Final

from attrs import frozen

# These devices keep their data in a file, in memory or on another machine.
INDIRECT: Final = ("loop", "nbd", "rbd", "zd", "zram", "ram")
_NETWORK: Final = ("nfs", "nfs4", "cifs", "smb3", "ceph", "fuse.sshfs", "fuse.glusterfs")


@frozen
class Mount:
    """A mounted file system. Its bind mounts and btrfs subvolumes have the same device `number`."""

    number: str
    kind: str
    source: str


@frozen
class Devices:
    """Reads mounts and block devices. `_root` contains /proc, /sys and /dev."""

    _root: Path = Path("/")

    def mount_of(self, path: Path) -> Mount:
        """Return the mount of a path without symbolic links. See proc(5). Raises OSError, ValueError."""
        mounts = {}
        for line in os.fsdecode((self._root / "proc/self/mountinfo").read_bytes()).splitlines():
            fields = [_unescape(each) for each in line.split(" ")]
            kind, source, *_ = fields[fields.index("-") + 1 :]
            if path.is_relative_to(fields[4]):
                mounts[fields[4]] = Mount(fields[2], kind, source)
        return mounts[max(mounts, key=len)]

    def named(self, path: str) -> Path:
        """Return the directory in /sys of a device in /dev."""
        return self._root / "sys/class/block" / (self._root / path.lstrip("/")).resolve().name

    def below(self, mount: Mount) -> list[Path]:
        """Return the directories in /sys of a file system's devices. They may not exist."""
        if mount.kind != "btrfs":
            return [self._root / "sys/dev/block" / mount.number]
        # Its number is not that of a device, and it can have several.
        own = self._root.glob(f"sys/fs/btrfs/*/devices/{self.named(mount.source).name}")
        return [each for found in own for each in found.parent.iterdir()]

    def share_disk(self, first: str, second: str) -> bool | None:
        """Return whether two directories have a disk in common, or None if unknown. They need not exist."""
        try:
            one, other = (self.mount_of(Path(os.path.realpath(x))) for x in (first, second))
            if one.number == other.number:
                return True
            if one.kind == other.kind == "zfs" and _pool(one) == _pool(other):
                return True
            if (one.kind in _NETWORK) != (other.kind in _NETWORK):
                return False
            disks, other_disks = self._disks_of(one), self._disks_of(other)
        except OSError, ValueError:
            return None
        if disks & other_disks:
            return True
        return None if any(name.startswith(INDIRECT) for name in disks | other_disks) else False

    def _disks_of(self, mount: Mount) -> set[str]:
        """Return the names of a file system's disks. Raises OSError if it has no block device."""
        devices = self.below(mount) or [self.named(mount.source)]
        return {name for device in devices for name in _disks_below(device)}


def _unescape(field: str) -> str:
    """Decode the octal escapes of /proc/self/mountinfo, such as that of a space."""
    return re.sub(r"\\([0-7]{3})", lambda match: chr(int(match[1], 8)), field)


def _disks_below(link: Path) -> set[str]:
    """Follow partitions, LVM, RAID and dm-crypt down to whole disks, and return their names."""
    device = link.resolve(strict=True)
    if (device / "partition").exists():
        device = device.parent
    lower_disks = {name for each in device.glob("slaves/*") for name in _disks_below(each)}
    return lower_disks or {device.name}


def _pool(mount: Mount) -> str:
    return mount.source.partition("/")[0]
