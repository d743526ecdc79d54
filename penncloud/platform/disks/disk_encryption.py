"""Finds out whether a directory is encrypted on its disk, as far as Linux can tell without root."""

from __future__ import annotations

import errno
import fcntl
import os
import re
import shutil
import subprocess
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Final

from attrs import frozen

from penncloud.platform.disks.devices import INDIRECT, Devices, Mount

_ENCRYPTING: Final = ("ecryptfs", "fuse.gocryptfs", "fuse.encfs", "fuse.cryfs")
# cryptsetup also sets up dm-verity and dm-integrity, which do not encrypt.
_CRYPT_UUID: Final = re.compile("CRYPT-(?!VERITY|INTEGRITY|SUBDEV)")
_GET_ENCRYPTION_POLICY_EX: Final = 0xC0096616  # linux/fscrypt.h
_TIMEOUT_S: Final = 5.0


def _output_of(program: str, *arguments: str) -> str:
    path = shutil.which(program) or f"/sbin/{program}"
    return subprocess.run(
        [path, *arguments], capture_output=True, text=True, timeout=_TIMEOUT_S, check=True
    ).stdout


@frozen
class DiskEncryption:
    """Detects disk encryption. `_root` contains /proc, /sys and /dev; `_run` returns a program's output."""

    _root: Path = Path("/")
    _run: Callable[..., str] = _output_of

    def covers(self, directory: str) -> bool | None:
        """Return whether a path is encrypted, or None if unknown, as in containers or on network mounts."""
        path = Path(os.path.realpath(directory))
        try:
            return _has_fscrypt(path) or self._covers_mount(Devices(self._root).mount_of(path))
        except OSError, ValueError, subprocess.SubprocessError:
            return None

    def _covers_mount(self, mount: Mount) -> bool | None:
        devices, kind, source = Devices(self._root), mount.kind, mount.source
        if kind in _ENCRYPTING:
            return True
        if kind == "zfs":
            if self._run("zfs", "get", "-Ho", "value", "encryption", source).startswith("aes"):
                return True
            pool = self._run("zpool", "list", "-HPv", source.partition("/")[0])
            return self._covers_all(devices.named(x) for x in pool.split() if x.startswith("/dev/"))
        if kind == "bcachefs":  # It may encrypt by itself.
            return None
        return self._covers_all(devices.below(mount))

    def _covers_device(self, link: Path) -> bool | None:
        device = link.resolve(strict=True)
        if (device / "partition").exists():
            device = device.parent
        uuid = device / "dm/uuid"
        if uuid.exists() and _CRYPT_UUID.match(uuid.read_text()):
            return True
        if below := list(device.glob("slaves/*")):
            return self._covers_all(below)
        return None if device.name.startswith(INDIRECT) else False

    def _covers_all(self, devices: Iterable[Path]) -> bool | None:
        found = set(map(self._covers_device, devices))
        return False if False in found else found == {True} or None


def _has_fscrypt(path: Path) -> bool:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        # The buffer has no room for a policy, so the call reports an overflow if there is one.
        fcntl.ioctl(descriptor, _GET_ENCRYPTION_POLICY_EX, bytes(32))
    except OSError as error:
        return error.errno == errno.EOVERFLOW
    finally:
        os.close(descriptor)
    return False
