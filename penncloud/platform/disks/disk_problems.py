"""Explains disk errors and their remedies: unmounted, read-only or full disks, and wrong file owners."""

from __future__ import annotations

import errno
import os
import pwd
import re
import shlex
from contextlib import suppress
from pathlib import Path
from typing import Final

from penncloud.platform import container
from penncloud.platform.disks.plain_files import NO_SPACE
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.i18n import message_of, tr, with_advice

# In the units of `penncloud install`: the mount point at which it has found the data.
DISK_VARIABLE: Final = "PENNCLOUD_DATA_DISK"
# What a start reads first, which identifies a data directory that this user cannot list.
_IN_DATA_DIRECTORY: Final = re.compile(r"(.+)/(LEFT|etc/[a-z]+-[0-9]+\.toml)")
_FSTAB: Final = Path("/etc/fstab")


def mount_point(path: str | os.PathLike[str]) -> Path:
    real = Path(os.path.realpath(path))
    return next((each for each in (real, *real.parents) if os.path.ismount(each)), Path("/"))


def mount_advice(path: Path, fstab: Path = _FSTAB) -> str:
    """Return advice if the path belongs on a disk in `fstab` that is not mounted, else ""."""
    real = Path(os.path.realpath(path))
    with suppress(OSError):
        for fields in map(str.split, fstab.read_text(errors="replace").splitlines()):
            # `ismount` does not recognize every bind mount.
            if len(fields) < 4 or fields[0].startswith("#") or "bind" in fields[3]:
                continue
            point = re.sub(r"\\([0-7]{3})", lambda found: chr(int(found[1], 8)), fields[1])
            if real.is_relative_to(point) and not os.path.ismount(point):
                return tr("its disk is not mounted, so run `mount {path}`", path=shlex.quote(point))
    return ""


def require_disk(data_dir: str) -> None:
    """Raise ConfigurationError if an installed server would start empty because its disk is not mounted."""
    disk = os.environ.get(DISK_VARIABLE, "/")
    is_missing = not os.path.ismount(disk) and Path(data_dir).resolve().is_relative_to(disk)
    if is_missing and not os.path.exists(os.path.join(data_dir, "LOCK")):
        raise ConfigurationError(
            f"{data_dir} has no data, because its disk is not mounted: run `mount {shlex.quote(disk)}`."
            " To begin anew without that disk, run `penncloud install` again"
        )


def require_access(directory: Path) -> None:
    """Raise PermissionError if this user cannot read a file below a directory."""
    for parent, folders, files in os.walk(directory):
        for path in (os.path.join(parent, name) for name in (*folders, *files)):
            if not os.access(path, os.R_OK, effective_ids=True) and os.path.exists(path):
                raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), path)


def explained(error: BaseException) -> str:
    """Return the text of an error, with a remedy if a disk or a file has caused it."""
    text = message_of(error)
    if isinstance(error, OSError) and error.filename:
        text = f"{error.filename}: {error.strerror}"
    remedy = remedy_for(error)
    return with_advice(text, remedy) if remedy else text


def remedy_for(error: BaseException | None) -> str:
    """Return what to do about an error, or "" if that is not known."""
    while error is not None and not isinstance(error, OSError):
        error = error.__cause__
    if error is None:
        return ""
    if error.errno in NO_SPACE:
        return tr(
            "the disk is full, so delete other files on it or enlarge it (see `df -h` and `df -i`)"
        )
    path = Path(error.filename).absolute() if isinstance(error.filename, str | Path) else None
    if path is not None and (advice := mount_advice(path)):
        return advice
    if error.errno == errno.EROFS:
        return tr(
            "the disk is read-only, so look for its errors with `dmesg`, repair it, and mount it for writing"
        )
    return _owner_advice(path) if path and error.errno in (errno.EACCES, errno.EPERM) else ""


def _owner_advice(path: Path) -> str:
    """Return advice about wrong file ownership. It suggests `chown` only for data or backup directories."""
    visible = [each for each in (path, *path.parents) if os.path.exists(each)]
    user = os.geteuid()
    with suppress(OSError):
        if (owner := visible[0].stat().st_uid) == user:
            return ""
        cause = f"{visible[0]} belongs to {_name_of(owner)}"
        for root in reversed(visible):
            if os.path.isfile(root / "LOCK") and root.stat().st_uid == user:
                return (
                    f"{cause}, probably after a command as that user. As root, run {_chown(root)}"
                )
        if container.is_inside():
            return (
                f"{cause}, and the container runs as the user {user}. Give that user access on the"
                " host; a file needs the mode 644 before `docker compose cp`"
            )
        advice = f"{cause}, and this process runs as {_name_of(user)}. Run it as that user"
        if (found := _IN_DATA_DIRECTORY.fullmatch(str(path))) and Path(found[1]) in visible:
            return f"{advice}, or take the directory over: as root, run {_chown(Path(found[1]))}"
        return advice
    return ""


def _chown(directory: Path) -> str:
    return f"`chown -hR {os.geteuid()}:{os.getegid()} {shlex.quote(str(directory.resolve()))}`"


def _name_of(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return f"the user {uid}"
