"""Notifications as they are sent to a device."""

from __future__ import annotations

from datetime import tzinfo

from msgspec.structs import replace

from penncloud.services.base.notifications import Notification


def translated(notification: Notification, zone: tzinfo) -> Notification:
    """Return a notification with only its final texts, in the reader's language."""
    return replace(
        notification,
        title=notification.translated_title,
        text=notification.text_in(zone),
        period=None,
        title_wording=None,
        text_wording=None,
    )
