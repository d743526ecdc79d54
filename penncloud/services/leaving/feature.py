"""Declares the feature that exports and deletes users and groups."""

from __future__ import annotations

from collections.abc import Mapping

from penncloud.platform.i18n import trc
from penncloud.services.base.declarations import Feature, Inheritance
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.notifications import Source
from penncloud.services.common import Common
from penncloud.services.identity.rows import DELETION_ROW
from penncloud.services.leaving.access_rules import ACCESS_RULES
from penncloud.services.leaving.deletions import DELAYED_DELETION, DELETION, Deletions
from penncloud.services.leaving.exports import Exports
from penncloud.services.leaving.notifications import TransferNotifications
from penncloud.services.leaving.previews import Previews


class LeavingFeature(Feature):
    """The feature that deletes users and groups, and keeps their names reserved afterwards."""

    name = "leaving"
    rows = (DELETION_ROW,)
    access_rules = ACCESS_RULES

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self.deletions = Deletions(common)
        self.previews = Previews(common, self.deletions)
        self.exports = Exports(common)

    def notification_source(self) -> Source:
        return TransferNotifications()

    def inheritance(self) -> Inheritance:
        # No feature transfers what is in its `TrashBin`.
        return Inheritance(
            deleted=(trc("data of a deleted account", "the items on the Trash page"),)
        )

    def jobs(self) -> Mapping[JobKind, Handler]:
        return {DELETION: self.deletions.run, DELAYED_DELETION: self.deletions.run}
