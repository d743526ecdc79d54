"""Decides which messages of clients reach coturn. No I/O.

coturn checks credentials, counts allocations, and forwards. The gate adds what coturn cannot do:

- Data goes only to a live allocation of the same call. coturn limits the addresses of peers but not their
  ports, so it would reach every UDP service that listens on all addresses.
- A session ends when its credentials expire. coturn checks them only for the first request.
- Bandwidth is limited for each person and for the machine, not for each allocation.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Final

from attrs import define, field

from penncloud.deploy.relay import messages
from penncloud.deploy.relay.messages import Message
from penncloud.platform.turn_credentials import Ticket

PERSON_BYTES_PER_S: Final = 1_000_000
MACHINE_BYTES_PER_S: Final = 25_000_000
# Sessions without an allocation, which anybody can open. The oldest makes room for a new one.
MAX_PENDING: Final = 500
PENDING_S: Final = 15.0
_MAX_CHANNELS: Final = 64
_REQUESTS: Final = (messages.ALLOCATE, messages.REFRESH, messages.CREATE_PERMISSION)


@define(eq=False)
class Session:
    """A client's UDP flow or TCP connection. `disconnect` closes its connections, which ends the allocation.

    Addresses are the values of XOR attributes, which for IPv4 are the same in all messages.
    """

    disconnect: Callable[[], None]
    ends_at: float
    ticket: Ticket | None = None
    relayed_address: bytes = b""
    channels: dict[bytes, bytes] = field(factory=dict)


class Gate:
    """The sessions of one machine. `now` returns the Unix time. Call `tick` once a second."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._pending: dict[Session, None] = {}
        self._allocations: dict[bytes, Session] = {}
        self._person_bytes: Counter[str] = Counter()
        self._machine_bytes = 0

    def open(self, disconnect: Callable[[], None]) -> Session:
        if len(self._pending) >= MAX_PENDING:
            self.close(next(iter(self._pending)))
        session = Session(disconnect, self._now() + PENDING_S)
        self._pending[session] = None
        return session

    def close(self, session: Session) -> None:
        self._pending.pop(session, None)
        if self._allocations.get(session.relayed_address) is session:
            del self._allocations[session.relayed_address]
        session.disconnect()

    def tick(self) -> None:
        self._person_bytes.clear()
        self._machine_bytes = 0
        now = self._now()
        for session in [*self._pending, *self._allocations.values()]:
            if session.ends_at <= now:
                self.close(session)

    def admits(self, session: Session, data: bytes) -> bool:
        """Return whether a client's message may go to coturn. Raises BadMessage."""
        if messages.is_channel_data(data):
            peer = session.channels.get(data[:2], b"")
            is_allowed = self._is_in_call(session, peer)
        else:
            is_allowed = self._admits_stun(session, messages.parse(data))
        return is_allowed and self._charge(session, len(data))

    def note_response(self, session: Session, data: bytes) -> None:
        """Learn from a message of coturn whether the session has an allocation. Raises BadMessage."""
        kind = int.from_bytes(data[:2])
        if kind not in (messages.ALLOCATE | messages.SUCCESS, messages.REFRESH | messages.SUCCESS):
            return
        response = messages.parse(data)
        if session.ticket is None:
            raise messages.BadMessage
        for address in response.values(messages.RELAYED_ADDRESS):
            self._pending.pop(session, None)
            session.relayed_address = address
            self._allocations[address] = session
        for lifetime in response.values(messages.LIFETIME):
            session.ends_at = min(session.ticket.expires_at, self._now() + int.from_bytes(lifetime))

    def _admits_stun(self, session: Session, message: Message) -> bool:
        peers = message.values(messages.PEER_ADDRESS)
        if message.type == messages.SEND:
            return len(peers) == 1 and self._is_in_call(session, peers[0])
        if not all(self._accepts_name(session, each) for each in message.values(messages.USERNAME)):
            return False
        if message.type != messages.CHANNEL_BIND:
            return message.type in _REQUESTS
        numbers = message.values(messages.CHANNEL_NUMBER)
        if len(peers) != 1 or len(numbers) != 1 or not self._is_in_call(session, peers[0]):
            return False
        if len(session.channels) < _MAX_CHANNELS:
            session.channels.setdefault(numbers[0][:2], peers[0])
        # A channel keeps its first peer, so it does not matter which of its requests coturn accepts.
        return session.channels.get(numbers[0][:2]) == peers[0]

    def _accepts_name(self, session: Session, username: bytes) -> bool:
        """A session keeps its first name, so that is the one which coturn has checked."""
        ticket = Ticket.parse(username)
        session.ticket = session.ticket or ticket
        return ticket is not None and ticket == session.ticket

    def _is_in_call(self, session: Session, peer_address: bytes) -> bool:
        peer = self._allocations.get(peer_address)
        if not (session.relayed_address and session.ticket and peer and peer.ticket):
            return False
        return peer.ticket.call == session.ticket.call and self._now() < peer.ends_at

    def _charge(self, session: Session, size: int) -> bool:
        if not (session.relayed_address and session.ticket):
            return True  # Otherwise, strangers could use up the budgets.
        person = session.ticket.person
        if self._person_bytes[person] + size > PERSON_BYTES_PER_S:
            return False
        if self._machine_bytes + size > MACHINE_BYTES_PER_S:
            return False
        self._person_bytes[person] += size
        self._machine_bytes += size
        return True
