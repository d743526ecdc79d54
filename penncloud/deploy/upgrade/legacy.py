"""Recognizes the installations of earlier releases, and what they support."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Final

from packaging.version import InvalidVersion, Version

from penncloud.services.backups.plan.plans import BackupPlans
from penncloud.services.common import Common

WITHOUT_LOCK: Final = "release 0.4 or older"
_FIRST_WITH_ROLLBACK: Final = (0, 8)


def series(version: str) -> tuple[int, ...]:
    """Return (0, 7) for "0.7.1", and () for an invalid version."""
    try:
        return Version(version).release[:2]
    except InvalidVersion:
        return ()


def undeclared_data_version(version: str) -> int | None:
    """Return the data version of a release that has no constant `DATA_VERSION`."""
    return 9 if series(version) in ((0, 4), (0, 5)) else None


def has_dry_run(version: str) -> bool:
    return series(version) >= _FIRST_WITH_ROLLBACK


def unrecorded_previous(versions: Mapping[Path, str], running: str) -> Path | None:
    """Infer the previous installation after an upgrade by 0.7 or earlier, which did not record it.

    It deletes all others but the first one, and perhaps failed attempts, which have a later release.
    Of equal releases, the last one in `versions` counts.
    """
    limit = min(series(running), _FIRST_WITH_ROLLBACK)
    older = [path for path, version in versions.items() if () < series(version) < limit]
    return max(reversed(older), key=lambda path: Version(versions[path]), default=None)


def rollback_warning(data_version: int) -> str:
    """Return what is lost after a rollback to a release with this data version, or ""."""
    if data_version != 11:
        return ""
    return (
        "When 0.7 rewrites a record, it drops the fields that are new, such as a user's pronouns."
        " Its `upgrade` command has no --rollback or --dry-run."
    )


async def has_backup_key(common: Common) -> bool:
    """Return whether the store has the key of automatic backups, which is where 0.4 needs it."""
    plan, _ = await BackupPlans(common).read()
    return plan is not None and plan.has_key
