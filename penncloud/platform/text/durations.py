"""Lengths of time, for people."""

from __future__ import annotations

from penncloud.platform.i18n import Number, tr, trn


def duration_message(seconds: float) -> str:
    """Return a length of time as a translatable message, rounded to one unit."""
    if seconds >= 2 * 86400:
        return trn("{count} day", "{count} days", round(seconds / 86400))
    if seconds >= 2 * 3600:
        return trn("{count} hour", "{count} hours", round(seconds / 3600))
    if seconds >= 2 * 60:
        return trn("{count} minute", "{count} minutes", round(seconds / 60))
    return tr("{seconds} s", seconds=Number(seconds))
