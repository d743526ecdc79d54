"""The number of the previous release, and the protections that end with a rollback to it."""

from __future__ import annotations

import re
from typing import Final

# The release that has the data version `COMPATIBILITY_FLOOR`.
_FLOOR_RELEASE: Final = (0, 8)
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
    "With oidc_allow = *, everybody at the provider gets into each application for all users.",
    "Forwards, meetings and recovery emails reach whoever gets the name of a deleted user, group or alias.",
)
_ROLLBACK_ADVICE: Final = (
    "Before you roll back, choose who can sign up with `penncloud settings --sign-up`, and delete the"
    " paused links and shares that must stay closed. Restore the deleted groups that you need, and"
    " reopen what a restore has closed, because 0.8 can do neither."
)


def is_below_floor(version: str) -> bool:
    """Return whether a version such as "0.6.1" is known to be too old to run beside this release."""
    found = re.match(r"(\d+)\.(\d+)", version)
    return found is not None and (int(found[1]), int(found[2])) < _FLOOR_RELEASE


def rollback_warning(data_version: int) -> str:
    """Return the protections that end after a rollback to a release with this data version, or ""."""
    if data_version != 12:
        return ""
    items = (f"  - {each}" for each in _ENDED_PROTECTIONS)
    return "\n".join((_ROLLBACK_HEADING, *items, _ROLLBACK_ADVICE))
