"""Lets the browsers of a call find each other.

A browser chooses a random secret, whose hash is its peer id. It then keeps a request waiting for changes.
Any frontend can serve each request, and repeating one is harmless.

A *signal* is a string that the cloud does not interpret. It describes the whole state of a connection, and
replaces the sender's previous signal to that peer. So there is no queue to bound, order or acknowledge.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

import msgspec
from twisted.internet.defer import Deferred

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import Row
from penncloud.services.base.rights import NotAllowed
from penncloud.services.calls.ringing import Ringing
from penncloud.services.calls.rooms import Room
from penncloud.services.calls.roster import (
    LEASE_S,
    MAX_PEERS,
    MEMORY_S,
    Call,
    Media,
    NotInCall,
    Peer,
)
from penncloud.services.calls.rows import CALL, CALL_ROWS, EXPIRY, SIGNALS
from penncloud.services.common import Common

# Two such waits fit into a lease.
WAIT_S: Final = 7.0
MAX_SIGNAL_CHARS: Final = 40_000
_MAX_SIGNALS: Final = 5 * MAX_PEERS


class Signal(NamedTuple):
    version: str
    text: str


class View(NamedTuple):
    """The state of a call for one peer. `signals` has those that it has not received, by their sender."""

    me: Peer
    others: Sequence[Peer]
    waiting: Sequence[Peer]
    signals: Mapping[str, Signal]

    @property
    def cursor(self) -> str:
        """A digest of the people, which does not change with their leases."""
        people = [
            (x.id, x.standing, x.name, x.media) for x in (self.me, *self.others, *self.waiting)
        ]
        return hashlib.sha256(msgspec.json.encode(people)).hexdigest()[:16]


def peer_id(secret: str) -> str:
    return hashlib.sha256(secret.encode()).hexdigest()[:16]


class Calls:
    """The use cases of a call. The methods raise Unavailable."""

    def __init__(self, common: Common, ringing: Ringing) -> None:
        self._common = common
        self._ringing = ringing
        self._now = common.environment.now

    async def people(self, room_name: str) -> list[Peer]:
        """Return who is in a call. The caller checks the right."""
        return (await self._row(room_name).get(CALL, Call())).live(self._now())

    async def renew(self, room: Room, secret: str, media: Media, name: str = "") -> None:
        """Join a call or its lobby, or stay in it. Raises CallIsFull, NotInCall."""
        peer = Peer(id=peer_id(secret), user=room.user, name="" if room.user else name, media=media)
        old = await self._change(room.name, lambda call: call.renewed(peer, self._now()))
        if old.find(peer.id) is None:
            await self._ringing.settle(room.name)
            if not old.live(self._now()):
                await self._ringing.call_began(room)

    async def sync(self, room: Room, secret: str, cursor: str, known: Mapping[str, str]) -> View:
        """Wait up to `WAIT_S` for a view that differs from `cursor`, or has a new signal. Raises NotInCall.

        `known` has the versions of the signals that the peer has. The caller checks the right again.
        """
        clock = self._common.environment.reactor
        changed: Deferred[None] = Deferred()

        def wake(_version: int = 0) -> None:
            if not changed.called:
                changed.callback(None)

        timer = clock.callLater(WAIT_S, wake)
        watch = self._row(room.name).watch(wake)
        try:
            while True:
                changed = Deferred()
                view = await self._view(room, peer_id(secret), known)
                if view.signals or view.cursor != cursor or not timer.active():
                    return view
                await changed
        finally:
            watch.stop()
            if timer.active():
                timer.cancel()

    async def signal(self, room: Room, secret: str, receiver: str, text: str) -> None:
        """Replace a peer's signal to another one, unless that has left. Raises NotInCall."""
        row, sender = self._row(room.name), peer_id(secret)
        call = await row.get(CALL, Call())
        if _own_peer(call, room, sender).standing != "joined":
            raise NotInCall
        if (other := call.find(receiver)) and other.standing == "joined":
            await row.put(SIGNALS[receiver, sender], text)

    async def leave(self, room_name: str, secret: str) -> None:
        """Remove a peer. Its secret is enough, because its user may have lost access."""
        await self._change(room_name, lambda call: call.without(peer_id(secret)))
        await self._ringing.settle(room_name)

    async def decide(self, room: Room, secret: str, visitor: str, *, admits: bool) -> None:
        """Admit a visitor, or remove one. Raises CallIsFull, NotAllowed, NotInCall."""

        def change(call: Call) -> Call:
            other = call.find(visitor)
            if not _own_peer(call, room, peer_id(secret)).user or (other and other.user):
                raise NotAllowed(tr("Only users can admit and remove visitors."))
            return call.admitted(visitor, self._now()) if admits else call.without(visitor)

        await self._change(room.name, change)

    @retry_on_conflict
    async def expire(self, room_name: str) -> float | None:
        """Mark expired leases, and delete old peers and signals. Return the Unix time of the next run."""
        row, now = self._row(room_name), self._now()
        slot = await row.read(CALL)
        call = slot.value_or(Call()).expired(now)
        present = {each.id for each in call.peers if each.standing == "joined"}
        keys = (await row.page(SIGNALS, _MAX_SIGNALS * MAX_PEERS, max_value=0)).keys()
        unused = [SIGNALS[each].delete() for each in keys if not present.issuperset(each)]
        new = call if call.peers else None
        if unused or new != slot.value:
            await row.mutate([*slot.replace(new), *unused])
        ends = (x.seen + (LEASE_S if x.is_live(now) else MEMORY_S) for x in call.peers)
        return min(ends, default=None)

    @retry_on_conflict
    async def _change(self, room_name: str, change: Callable[[Call], Call]) -> Call:
        """Change a call, and return it as it was before."""
        row, now = self._row(room_name), self._now()
        slot = await row.read(CALL)
        old = slot.value_or(Call())
        new = change(old)
        if new == old:
            return old
        if new.live_ids(now) - old.live_ids(now):
            await self._common.jobs.schedule_within(EXPIRY, room_name, LEASE_S)
        await row.mutate(slot.replace(new))
        return old

    async def _view(self, room: Room, own_id: str, known: Mapping[str, str]) -> View:
        row, now = self._row(room.name), self._now()
        call = await row.get(CALL, Call())
        me = _own_peer(call, room, own_id)
        if me.standing == "waiting":
            return View(me, (), (), {})
        others = [each for each in call.live(now) if each.id != own_id]
        columns = [SIGNALS[own_id, each.id] for each in others]
        heads = await row.read_many(columns, max_value=0) if others else ()
        new = [
            other.id
            for other, head in zip(others, heads, strict=True)
            if head.version and known.get(other.id) != str(head.version)
        ]
        slots = await row.read_many([SIGNALS[own_id, each] for each in new]) if new else ()
        signals = {
            sender: Signal(str(slot.version), slot.value)
            for sender, slot in zip(new, slots, strict=True)
            if slot.value is not None
        }
        return View(me, others, call.live(now, "waiting") if me.user else (), signals)

    def _row(self, room_name: str) -> Row:
        return CALL_ROWS.open(self._common.table, room_name)


def _own_peer(call: Call, room: Room, own_id: str) -> Peer:
    peer = call.find(own_id)
    if peer is None or peer.standing == "ended" or peer.user != room.user:
        raise NotInCall
    return peer
