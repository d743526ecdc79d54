"""The release that this process runs: its date, its build, and the libraries that it is tested with."""

from __future__ import annotations

import re
import sys
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

import msgspec
from packaging.version import InvalidVersion, Version

from penncloud.platform.i18n import tr, trn
from penncloud.platform.resources import version

# Written by scripts/lock.
LOCK: Final = Path(__file__).parents[1] / "constraints.txt"

# As in CHANGELOG.md. A development version counts from the latest release.
RELEASE_DATE: Final = "2027-01-10"
# `penncloud upgrade` writes this file into a virtual environment when that is complete.
BUILD_FILE: Final = "penncloud-build"
_DAY_S: Final = 86400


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


class Release(msgspec.Struct, frozen=True):
    """An installed release. `build` hashes the code ("" if installed by hand). `date` is Unix time, or 0."""

    version: str
    build: str = ""
    date: float = 0.0

    @property
    def name(self) -> str:
        return f"{self.version}+{self.build}" if self.build else self.version

    def age_days(self, now: float) -> int | None:
        return max(0, int((now - self.date) // _DAY_S)) if self.date else None

    def text(self, now: float) -> str:
        """Return the name and the age: "VERSION, 3 months old"."""
        days = self.age_days(now)
        if days is None:
            return self.name
        if days == 0:
            return tr("{version}, released today", version=self.name)
        if days > 60:
            return trn(
                "{version}, {count} month old",
                "{version}, {count} months old",
                days * 12 // 365,
                version=self.name,
            )
        return trn(
            "{version}, {count} day old", "{version}, {count} days old", days, version=self.name
        )


def build_of(installation: Path) -> str:
    try:
        return (installation / BUILD_FILE).read_text("ascii", "replace").strip()
    except OSError:
        return ""


def own_release() -> Release:
    date = datetime.fromisoformat(RELEASE_DATE).replace(tzinfo=UTC).timestamp()
    return Release(version(), build_of(Path(sys.prefix)), date)
