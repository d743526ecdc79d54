"""The participants of a call, and the rules for joining and leaving it. No I/O.

Each browser window is a *peer*. It renews its lease with its requests, so a closed laptop drops out.
A peer whose lease has expired can come back with the same id, as all do after the servers were down.
"""

from __future__ import annotations

from typing import Final, Literal

from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.services.base.records import AccountKey

MAX_PEERS: Final = 12
MAX_WITH_VIDEO: Final = 6
MAX_WAITING: Final = 10
LEASE_S: Final = 20.0
# A lease is written again after this time.
RENEWAL_S: Final = 5.0
# For so long, the call remembers whom it has admitted or refused, and who has left.
MEMORY_S: Final = 900.0
_MAX_REMEMBERED: Final = 50

# `waiting`: a visitor in the lobby. `ended`: it has left, or was refused or removed.
Standing = Literal["waiting", "joined", "ended"]


class CallIsFull(PennCloudError):
    """The call or its lobby has no room for another peer."""


class NotInCall(PennCloudError):
    """The peer has left the call, or may not be in it."""

    def __init__(self) -> None:
        super().__init__(tr("You are no longer in this call."))


class Media(Stored, frozen=True):
    """The tracks that a peer has turned on. The other peers get each change."""

    audio: bool = False
    video: bool = False
    screen: bool = False


class Peer(Stored, frozen=True, kw_only=True):
    """A browser window in a call. A visitor without an account has a `name` instead of a `user`."""

    id: str
    user: AccountKey = ""
    name: str = ""
    media: Media = Media()
    standing: Standing = "joined"
    seen: float = 0.0  # Unix seconds; when the lease was renewed
    is_lost: bool = False  # The job has noticed that the lease has expired.

    def is_live(self, now: float) -> bool:
        return self.standing != "ended" and not self.is_lost and now < self.seen + LEASE_S


class Call(Stored, frozen=True):
    """The call in a room. `started` is when the first of the present peers joined, in Unix seconds."""

    peers: tuple[Peer, ...] = ()
    started: float = 0.0

    def find(self, peer_id: str) -> Peer | None:
        return next((each for each in self.peers if each.id == peer_id), None)

    def live(self, now: float, standing: Standing = "joined") -> list[Peer]:
        return [each for each in self.peers if each.standing == standing and each.is_live(now)]

    def live_ids(self, now: float) -> set[str]:
        """Return the ids of the peers that have a lease, including those in the lobby."""
        return {each.id for each in self.peers if each.is_live(now)}

    def renewed(self, sent: Peer, now: float) -> Call:
        """Return the call after a peer has joined or renewed its lease. Raises CallIsFull, NotInCall."""
        call = self._without_forgotten(now)
        old = call.find(sent.id)
        if old and (old.standing == "ended" or old.user != sent.user):
            raise NotInCall
        # Visitors stay only in a call in which a user has been recently.
        is_admitted = old and old.standing == "joined" and any(x.user for x in call.peers)
        standing: Standing = "joined" if sent.user or is_admitted else "waiting"
        new = replace(sent, standing=standing, seen=now)
        if old and old.is_live(now) and old.standing == standing:
            is_fresh = abs(now - old.seen) < RENEWAL_S and replace(old, seen=now) == new
            return self if is_fresh else call._with(new)
        call._check_room(standing, now)
        if standing == "joined" and not call.live(now):
            call = replace(call, started=now)
        return call._with(new)

    def admitted(self, peer_id: str, now: float) -> Call:
        """Return the call with a visitor of the lobby in it. Raises CallIsFull."""
        peer = self.find(peer_id)
        if peer is None or peer.standing != "waiting":
            return self
        self._check_room("joined", now)
        return self._with(replace(peer, standing="joined"))

    def without(self, peer_id: str) -> Call:
        peer = self.find(peer_id)
        return self if peer is None else self._with(replace(peer, standing="ended"))

    def expired(self, now: float) -> Call:
        """Return the call with its expired leases marked, so that those who watch it see a change."""
        peers = self._without_forgotten(now).peers
        return replace(self, peers=tuple(replace(x, is_lost=not x.is_live(now)) for x in peers))

    def _check_room(self, standing: Standing, now: float) -> None:
        if standing == "joined" and len(self.live(now)) >= MAX_PEERS:
            raise CallIsFull(tr("A call can have up to {count} people.", count=MAX_PEERS))
        if standing == "waiting" and len(self.live(now, "waiting")) >= MAX_WAITING:
            raise CallIsFull(tr("Too many people are waiting to join. Try again in a minute."))

    def _with(self, peer: Peer) -> Call:
        peers = {each.id: each for each in self.peers} | {peer.id: peer}
        return replace(self, peers=tuple(peers.values()))

    def _without_forgotten(self, now: float) -> Call:
        recent = [each for each in self.peers if abs(now - each.seen) < MEMORY_S]
        by_need = sorted(recent, key=lambda each: (each.is_live(now), each.seen), reverse=True)
        kept = {each.id for each in by_need[:_MAX_REMEMBERED]}
        return replace(self, peers=tuple(each for each in recent if each.id in kept))
