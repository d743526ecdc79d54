"""Exchanges the data of a stopped machine for data that was restored into a temporary data directory.

A marker file records the decision. From then on, the machine's next start completes the exchange, so it never
runs on incomplete data. Functions raise ConfigurationError and OSError.
"""

from __future__ import annotations

import re
import shutil
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.disks.plain_files import as_owner_of, replace_file, sync_directory
from penncloud.store.lsm.content_directory import content_root

ASIDE_PREFIX: Final = "before-rollback-"
_SERVER: Final = re.compile(r"(coordinator|storage)-[0-9]+")


def temporary_layout(layout: Layout) -> Layout:
    return Layout(layout.root / "rollback")


def aside_directory(layout: Layout, unix_s: float) -> Path:
    """Return the directory that keeps the data which a rollback replaces at this time."""
    return layout.root / f"{ASIDE_PREFIX}{datetime.fromtimestamp(unix_s, UTC):%Y%m%dT%H%M%SZ}"


def begin_exchange(layout: Layout, aside: Path) -> None:
    """Commit to using the restored data. The current data will move to `aside` in the data directory."""
    with as_owner_of(layout.root):
        copy_settings(layout, aside)
        replace_file(_marker(layout), aside.name.encode(), 0o600)


def has_begun_exchange(layout: Layout) -> bool:
    return _marker(layout).exists()


def complete_exchange(layout: Layout) -> None:
    """Swap the servers' directories for the restored ones, if a restore has committed to that.

    This can be repeated after a crash.
    """
    if not has_begun_exchange(layout):
        return
    root, temporary = layout.root, temporary_layout(layout).root
    with as_owner_of(root):
        aside = root / _marker(layout).read_text()
        for present in server_directories(root):
            if not (aside / present.name).exists():
                present.rename(aside / present.name)
        sync_directory(aside)
        for restored in server_directories(temporary):
            (aside / restored.name).mkdir(exist_ok=True)  # so that a repetition leaves it in place
            restored.rename(root / restored.name)
        sync_directory(root)
    shutil.rmtree(temporary)


def copy_settings(layout: Layout, target: Path) -> None:
    """Copy the configuration and the certificates to another data directory."""
    target.mkdir(mode=0o700, exist_ok=True)
    for each in filter(Path.exists, (layout.etc, layout.tls)):
        shutil.copytree(each, target / each.name, dirs_exist_ok=True)


def has_own_disks(layout: Layout) -> bool:
    """Return whether a server has files behind a link or mount point, which a restore cannot swap out."""
    return any(
        each.is_symlink() or each.is_mount() or content_root(each)
        for each in server_directories(layout.root)
    )


def _marker(layout: Layout) -> Path:
    return temporary_layout(layout).root / "exchange"


def server_directories(root: Path) -> list[Path]:
    return sorted(each for each in root.iterdir() if _SERVER.fullmatch(each.name))
