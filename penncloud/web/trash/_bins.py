"""Helpers for both the page and the API of the trash."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.base.user_trash import Position, UserTrash
from penncloud.services.cloud import Cloud
from penncloud.web.core.errors import WebError

_LAST_TIME: Final = 2**36  # Unix seconds, in the year 4147


def open_trash(cloud: Cloud, user: str, includes: Callable[[str], bool]) -> UserTrash:
    """Return a user's trash of the features that are switched on, and whose name `includes` accepts."""
    features = [x for x in cloud.features if includes(x.name) and cloud.parts.is_on(x.name)]
    bins = {each.name: found for each in features if (found := each.trash()) is not None}
    return UserTrash(bins, user)


def position_text(position: Position) -> str:
    deleted_at, key = position
    return f"{deleted_at} {key}"


def split_time(text: str) -> Position:
    """Split a string into its leading time and the rest after the space. Raises WebError."""
    number, _, rest = text.partition(" ")
    try:
        seconds = float(number)
    except ValueError:
        seconds = -1
    if not 0 <= seconds < _LAST_TIME:
        raise WebError(400, tr("Invalid request."))
    return seconds, rest
