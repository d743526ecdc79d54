"""The migration that permits the formats that the previous release cannot handle."""

from __future__ import annotations

from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.base.migrations import Migration

NEW_FORMATS: Final = Migration(
    13, tr("Enables the new features, and prevents release 0.8 from running on the data.")
)
