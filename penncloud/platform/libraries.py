"""Compares the installed Python libraries with the versions that this release is tested with."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from packaging.version import InvalidVersion, Version

# Written by scripts/lock.
LOCK: Final = Path(__file__).parents[1] / "constraints.txt"


def locked_versions() -> dict[str, str]:
    """Return the tested version of each library, including the optional ones."""
    return dict(re.findall(r"(?m)^([\w-]+)==(\S+)", LOCK.read_text()))


def outdated_libraries(search_path: Sequence[str]) -> list[str]:
    """Return the names of the libraries on `search_path` that are older than their tested versions."""
    installed: dict[str, str] = {}
    for directory in search_path:
        # The names of these directories suffice. importlib.metadata would add 60 ms to each start.
        for path in Path(directory).glob("*-[0-9]*.*-info"):  # dist-info and egg-info
            name, version = path.stem.split("-")[:2]
            installed.setdefault(re.sub(r"[-_.]+", "-", name).lower(), version)
    return [
        name
        for name, locked in locked_versions().items()
        if name in installed and _is_older(installed[name], locked)
    ]


def _is_older(version: str, other: str) -> bool:
    try:
        return Version(version) < Version(other)
    except InvalidVersion:
        return False
