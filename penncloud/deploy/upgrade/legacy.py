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
_ROLLBACK_HEADING: Final = "These protections end with the rollback to 0.8:"
_ENDED_PROTECTIONS: Final = (
    "Sign-up is open by default, published passwords work through a proxy, and HTTP is not refused.",
    "Mail from private addresses is trusted, and mail is delivered unchecked while DNS is down.",
    "Paused shares and links work again, and so do the shares and forwarding of lapsed accounts.",
    "A new password, also in LDAP, leaves app passwords and forwarding. Unused tokens do not expire.",
    "Recipients of a share see everything that was removed before it, and an author's last version"
    " can be deleted.",
    "Every member manages a channel without managers, and its documents stay with their creator.",
    "Invitation emails name the members of groups, and anonymous responses appear at once.",
    "Pages and the API ignore locks, a lossy Word save replaces the file, and regional formula results"
    " are not marked.",
    "A deletion is final at once. `purge` erases the accounts that are still kept, and empties the trash.",
    "The backup plan deletes manual backups, and a restore revives access and sends delivered mail again.",
    "A used Idempotency-Key drops a different request, and a wrong clock can empty the trash.",
    "Turning on Private misses the attendees, and a reply to a list's post comes from the list's address.",
    "An import gives a pending account to a namesake, and the iOS app grants all rights.",
    "A deleted group leaves the channels that were transferred to it to the next group with its name.",
    "A calendar's public link names the people who booked before it was created.",
    "Saving the backup plan turns off the guard for an unmounted disk.",
)
_ROLLBACK_ADVICE: Final = (
    "Before you roll back, choose who can sign up with `penncloud settings --sign-up`, and delete the"
    " paused links and shares that must stay closed. Restore the deleted groups that you need, and"
    " reopen what a restore has closed, because 0.8 can do neither."
)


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
    """Return the protections that end after a rollback to a release with this data version, or ""."""
    if data_version != 12:
        return ""
    items = (f"  - {each}" for each in _ENDED_PROTECTIONS)
    return "\n".join((_ROLLBACK_HEADING, *items, _ROLLBACK_ADVICE))


async def has_backup_key(common: Common) -> bool:
    """Return whether the store has the key of automatic backups, which is where 0.4 needs it."""
    plan, _ = await BackupPlans(common).read()
    return plan is not None and plan.has_key
