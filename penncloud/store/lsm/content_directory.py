"""Finds the value files of a storage server, which can be on a second disk (`content_dir`).

Then `lsm/values` in the data directory is a symbolic link to `CONTENT_DIR/penncloud-ID-MARK/lsm/values`.
MARK is random, and new for each move. Only a move creates that directory. So if the disk is not mounted, or
another one is, the link leads nowhere, and the server does not start.

Tools that work on a stopped server follow the link, after `require_contents`.
"""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Final

from penncloud.platform.disks.disk_problems import mount_advice
from penncloud.platform.errors import ConfigurationError
from penncloud.store.lsm.store import VALUES

# Exist while `content_move` copies to the new place, and until it has deleted the old one.
NEW_VALUES: Final = f"{VALUES}.new"
OLD_VALUES: Final = f"{VALUES}.old"

_ROOT_NAME: Final = re.compile(r"penncloud-[^/]+-[0-9a-f]{16}")
_TARGET: Final = re.compile(rf"(/.*/?{_ROOT_NAME.pattern})/{VALUES}")


def root_name(server_id: str, mark: bytes) -> str:
    """Return the name of a server's directory on the second disk. `mark` has eight random bytes."""
    return f"penncloud-{server_id.replace('/', '_')}-{mark.hex()}"


def roots_in(content_dir: Path) -> list[Path]:
    """Return the directories of all servers on a second disk, which can also hold other files."""
    return [x for x in content_dir.glob("penncloud-*") if _ROOT_NAME.fullmatch(x.name)]


def content_root(data: Path, link: str = VALUES) -> Path | None:
    """Return the server's directory on the second disk, or None if the data directory `data` has none."""
    found = _TARGET.fullmatch(os.readlink(data / link)) if os.path.islink(data / link) else None
    return Path(found[1]) if found else None


def is_moving(data: Path) -> bool:
    """Return whether a move has begun and not ended."""
    return os.path.lexists(data / NEW_VALUES) or os.path.lexists(data / OLD_VALUES)


def is_switching(data: Path) -> bool:
    """Return whether a move was interrupted between its two renames."""
    return os.path.lexists(data / OLD_VALUES) and not os.path.lexists(data / VALUES)


def is_missing(link: Path) -> bool:
    """Return whether a link leads nowhere."""
    return link.is_symlink() and not link.is_dir()


def require_contents(data: Path) -> None:
    """Raise ConfigurationError unless the value files of a data directory can be reached."""
    if is_switching(data):
        raise ConfigurationError(
            f"a move of the contents of {data} was interrupted; run `penncloud contents move` again"
        )
    if is_missing(data / VALUES):
        place = content_root(data) or (data / VALUES).resolve()
        advice = mount_advice(place) or "its disk is probably not mounted"
        raise ConfigurationError(
            f"{place} has the contents of files, but it is missing: {advice}. If the disk is now"
            " mounted elsewhere, name that place with `penncloud contents move DIRECTORY`"
        )
