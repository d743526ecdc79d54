"""The names of devices, which sessions store in English, as texts for a reader."""

from __future__ import annotations

from typing import Final

from penncloud.platform.i18n import tr

_UNKNOWN: Final = tr("Unknown device")


def device_label(stored: str) -> str:
    """Return the message for a name such as "Firefox on Linux"."""
    browser, _, system = stored.partition(" on ")
    if system:
        return tr("{browser} on {system}", browser=browser, system=system)
    return _UNKNOWN if stored in ("", _UNKNOWN) else stored
