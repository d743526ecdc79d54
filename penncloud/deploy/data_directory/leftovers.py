"""Finds what the cloud has set aside in a data directory: earlier data that no purge reaches."""

from __future__ import annotations

import glob
from collections.abc import Iterable, Iterator
from pathlib import Path

from penncloud.deploy.data_directory.exchange import (
    ASIDE_PREFIX,
    server_directories,
    temporary_layout,
)
from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.i18n import tr
from penncloud.services.cluster.agent_calls import Leftover


def find_leftovers(layout: Layout) -> list[Leftover]:
    """Return the leftovers in a data directory. Raises OSError."""
    return [*_directories(layout), *kept_originals(layout.etc.glob("*.toml"))]


def _directories(layout: Layout) -> Iterator[Leftover]:
    for path in sorted(layout.root.glob(f"{ASIDE_PREFIX}*")):
        yield Leftover(str(path), tr("all data and keys from before a rollback"))
    if (restored := temporary_layout(layout).root).exists():
        yield Leftover(str(restored), tr("the restored backup of an unfinished rollback"))
    for path in server_directories(layout.root):
        if not layout.configuration(path.name).exists() and any(path.iterdir()):
            yield Leftover(str(path), tr("the data of a removed server"))


def kept_originals(files: Iterable[Path]) -> list[Leftover]:
    """Return the copies that an upgrade has kept of some configuration files."""
    contents = tr("the configuration from before an upgrade, with its passwords")
    copies = (
        x for file in files for x in file.parent.glob(f"{glob.escape(file.name)}.before-upgrade*")
    )
    return [Leftover(str(each), contents) for each in sorted(copies)]
