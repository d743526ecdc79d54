"""Declares calls."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from penncloud.platform.i18n import tr
from penncloud.services.base.declarations import Feature
from penncloud.services.base.findings import Finding
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.notifications import Source
from penncloud.services.base.parts import Part
from penncloud.services.calls.relays import Relays
from penncloud.services.calls.ringing import RINGING, Ringing
from penncloud.services.calls.rooms import Rooms
from penncloud.services.calls.rows import CALL_ROWS, EXPIRY
from penncloud.services.calls.signaling import Calls
from penncloud.services.common import Common


class CallsFeature(Feature):
    """Audio and video calls in channels, direct conversations and events."""

    name = "calls"
    parts = (
        Part(
            name,
            tr("Calls"),
            tr("Nobody can start or join a call, and the relay stops."),
            paths=("/call/",),
        ),
    )
    needs = ("chat",)
    rows = (CALL_ROWS,)
    has_pages = True

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self.rooms = Rooms(common)
        self._ringing = Ringing(common)
        self.calls = Calls(common, self._ringing)
        self.relays = Relays(common)

    def offers(self) -> Sequence[object]:
        return (self._ringing,)

    def notification_source(self) -> Source:
        return self._ringing

    async def findings(self) -> list[Finding]:
        return await self.relays.findings()

    def jobs(self) -> Mapping[JobKind, Handler | None]:
        return {EXPIRY: self.calls.expire, RINGING: self._ringing.settle}
