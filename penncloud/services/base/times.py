"""Times in the JSON of the API and of commands."""

from __future__ import annotations

from datetime import UTC, datetime


def utc_time(unix_s: float) -> datetime:
    """Return a time in whole seconds, which msgspec encodes as in 2026-01-31T12:00:00Z."""
    return datetime.fromtimestamp(int(unix_s), UTC)
