"""`penncloud calendar`: the calendars of users and groups."""

from __future__ import annotations

from typing import Any

from penncloud.cli._calendar_sharing import add_sharing_actions
from penncloud.cli._command import add_group


def add_to(commands: Any) -> None:
    add_sharing_actions(add_group(commands, "calendar", "manage the calendars of users and groups"))
