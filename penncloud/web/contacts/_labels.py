"""The standard labels of addresses and numbers are shown translated, and stored in English."""

from __future__ import annotations

from typing import Final

from penncloud.platform.i18n import translate, trc

_STANDARD: Final = {
    str(each): each
    for each in (
        trc("label in a contact", "work fax"),
        trc("label in a contact", "home fax"),
        trc("label in a contact", "fax"),
        trc("label in a contact", "mobile"),
        trc("label in a contact", "pager"),
        trc("label in a contact", "main"),
        trc("label in a contact", "work"),
        trc("label in a contact", "home"),
        trc("label in a contact", "other"),
    )
}


def shown_label(stored: str) -> str:
    return translate(_STANDARD.get(stored, stored))


def stored_label(typed: str) -> str:
    wanted = typed.strip().casefold()
    return next((each for each in _STANDARD if shown_label(each).casefold() == wanted), typed)
