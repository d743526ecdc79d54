"""Rings the other person of a direct conversation, and records a missed call.

A ring is an urgent notification. So it reaches all tabs and devices, obeys quiet hours, and stops everywhere
when one of them clears it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from penncloud.platform.i18n import speaking, tr, translate
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.notifications import (
    Kind,
    Notification,
    Settings,
    Source,
    SourceNotifications,
)
from penncloud.services.base.records import AccountKey, json_of, valid_until
from penncloud.services.calls.rooms import Room
from penncloud.services.calls.roster import Call
from penncloud.services.calls.rows import CALL, CALL_ROWS
from penncloud.services.common import Common
from penncloud.services.cooperation import CallChannels, MeetingLinks

RING_S: Final = 45.0
RINGING: Final = JobKind("calls-ringing", "Ends ringing, and records missed calls.", RING_S)
INCOMING: Final = Kind("call", tr("Incoming calls"), is_mailed=False, is_urgent=True)


class _Ring(Stored, frozen=True):
    caller: AccountKey
    callee: AccountKey
    channel: str
    started: float  # Unix seconds

    @property
    def key(self) -> str:
        return f"calls/{self.channel}/{int(self.started * 1000)}"


_RING: Final = CALL_ROWS.column("ring", json_of(_Ring), "who is being called, and since when")


class Ringing(Source, MeetingLinks):
    """Starts and ends rings. The methods raise Unavailable."""

    name = "calls"
    kinds = (INCOMING,)

    def __init__(self, common: Common) -> None:
        self._common = common
        self._now = common.environment.now

    async def current(
        self, user: str, stored: Sequence[Notification], settings: Settings
    ) -> SourceNotifications:
        ringing = [each for each in stored if self._now() < each.time + RING_S]
        for each in ringing:
            valid_until(each.time + RING_S)
        return SourceNotifications(ringing, len(ringing))

    async def call_began(self, room: Room) -> None:
        """Ring the other person, if the room is that of a conversation of two."""
        if room.channel is None or len(room.channel.people) != 2:
            return
        [callee] = set(room.channel.people) - {room.user}
        ring = _Ring(room.user, callee, room.channel.id, self._now())
        await self._common.jobs.schedule(RINGING, room.name, RING_S)
        await CALL_ROWS.open(self._common.table, room.name).put(_RING, ring)
        await self._notify(ring, room.url)

    async def link_posted(
        self, caller: str, callee: str, channel_id: str, *, url: str, sent: float
    ) -> None:
        if self._now() < sent + RING_S:
            await self._notify(_Ring(caller, callee, channel_id, sent), url)

    @retry_on_conflict
    async def settle(self, room_name: str) -> float | None:
        """End a ring that was answered, given up or unheard. Otherwise return the Unix time of its end."""
        row, now = CALL_ROWS.open(self._common.table, room_name), self._now()
        slot, call = await row.read_many((_RING, CALL))
        if (ring := slot.value) is None:
            return None
        peers = call.value_or(Call()).peers
        is_answered = any(x.user == ring.callee and x.seen >= ring.started for x in peers)
        is_calling = any(x.user == ring.caller and x.is_live(now) for x in peers)
        if is_calling and not is_answered and now < ring.started + RING_S:
            return ring.started + RING_S
        await self._common.notifications.withdraw(ring.callee, ring.key)
        if not is_answered:
            await self._record_missed(ring)
        await row.mutate(slot.replace(None))
        return None

    async def _notify(self, ring: _Ring, url: str) -> None:
        caller = await self._common.people.get(ring.caller)
        title = tr("{name} is calling", name=caller.label)
        notification = Notification(
            key=ring.key, kind=INCOMING.name, title=title, text="", url=url, actor=ring.caller
        )
        await self._common.notifications.add(ring.callee, notification)

    async def _record_missed(self, ring: _Ring) -> None:
        with speaking(await self._common.locales.of(ring.callee)):
            text = f"📞 {translate(tr('Missed call'))}"
        token = f"call-{int(ring.started * 1000)}"
        await self._common.offered(CallChannels).post(ring.caller, ring.channel, text, token)
