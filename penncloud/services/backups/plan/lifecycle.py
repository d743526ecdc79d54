"""Advice about the versioning and the lifecycle rules of a bucket with backups. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from penncloud.platform.i18n import tr

KEEPS_VERSIONS: Final = tr(
    "The bucket keeps versions, so removing backups frees no space without a lifecycle "
    "rule. Make sure that it has one that deletes noncurrent versions, for example after "
    "30 days, and expired delete markers."
)
EXPIRES_OBJECTS: Final = tr(
    "A lifecycle rule of the bucket will delete current objects. That destroys new "
    "backups too, because they share files with old ones. Let the rule delete only "
    "noncurrent versions."
)


def has_versions(put_response: Mapping[str, Any], endpoint: str) -> bool:
    # R2 can name a version, although it keeps none.
    is_r2 = ".r2.cloudflarestorage.com" in endpoint
    return put_response.get("VersionId", "") not in ("", "null") and not is_r2


def expires_versions(rules: Sequence[Mapping[str, Any]], prefix: str) -> bool:
    """Return whether a lifecycle rule deletes the noncurrent versions of all objects below a prefix."""
    return any(
        rule.get("Status") == "Enabled"
        and "NoncurrentVersionExpiration" in rule
        and set(rule.get("Filter", ())) <= {"Prefix"}
        and prefix.startswith(rule.get("Filter", rule).get("Prefix", ""))
        for rule in rules
    )
