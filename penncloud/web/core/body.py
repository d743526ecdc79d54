"""A streaming request body, with back-pressure to the client.

A streamed route reads the body in pieces: `async for piece in request.body`. At most `HIGH_WATER` unread
bytes are kept in memory; above that, the connection is paused. Clients that send too slowly are
disconnected, because a body in transfer takes memory and a slot. Time in which the reader is busy, for
example because the store is slow, does not count.
"""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncIterator, Callable
from typing import Any, Final

from twisted.internet.defer import Deferred

from penncloud.platform.errors import PennCloudError
from penncloud.web.core.errors import BodyTooLarge, ClientGone, TooManyBodies, TooSlow
from penncloud.web.core.held_rights import HeldRights

# Unread bytes at which the connection is paused. One read from the socket (up to 512 KiB) can be added.
HIGH_WATER: Final = 256 * 1024
# Minimum rate: this many bytes in this many seconds of waiting for the client. That is 2 KiB/s, less than
# each of several parallel uploads gets on the slowest lines, and allows pauses of a minute.
RATE_WINDOW_S: Final = 120.0
RATE_WINDOW_BYTES: Final = 240 * 1024
# Large bodies in transfer at a time. An upload takes up to 3 MB of memory besides the chunks that are being
# written, and a form 1 MB.
MAX_BODIES: Final = 64
MAX_BODIES_PER_ACCOUNT: Final = 16
# The same for bodies above 1 MiB that a route needs whole: mail with attachments in the JSON API.
MAX_WHOLE_BODIES: Final = 4
MAX_WHOLE_BODIES_PER_ACCOUNT: Final = 2


class Body:
    """Body of a request. It can be read once, by one reader.

    clock: has IReactorTime.
    length: the announced length, or None.
    limit: maximum length.
    pause, resume: stop and continue reading from the connection.
    rights: are confirmed before each piece, and before the end.
    """

    def __init__(
        self,
        clock: Any,
        length: int | None,
        limit: int,
        pause: Callable[[], None],
        resume: Callable[[], None],
        *,
        rights: HeldRights | None = None,
        on_first_read: Callable[[], None] | None = None,
    ) -> None:
        self._clock = clock
        self.length = length
        self._limit = limit
        self._pause = pause
        self._resume = resume
        self._rights = rights
        self._pieces: deque[bytes] = deque()
        self._unread_bytes = 0
        self.received_bytes = 0
        # In the present rate window.
        self._window_bytes = 0
        self._waited_s = 0.0
        self._is_paused = False
        self.is_complete = False
        self._is_discarded = False
        self._error: PennCloudError | None = None
        self._reader: Deferred[None] | None = None
        # Called before the first read, to send "100 Continue".
        self._on_first_read = on_first_read

    @property
    def is_one_piece(self) -> bool:
        """Whether the next read returns all that is left."""
        return self.is_complete and len(self._pieces) == 1

    async def read(self) -> bytes:
        """Return the next piece, or b"" at the end.

        Raises ClientGone, BodyTooLarge, TooSlow, AccessEnded, and the error passed to `interrupt`.
        """
        piece = await self._next_piece()
        if self._rights is not None:
            await self._rights.confirm()
        return piece

    async def _next_piece(self) -> bytes:
        if self._on_first_read is not None:
            on_first_read, self._on_first_read = self._on_first_read, None
            on_first_read()
        while not self._pieces:
            if self._error is not None:
                raise self._error
            if self.is_complete:
                return b""
            self._resume_if_low()
            waiting_since = self._clock.seconds()
            self._reader = Deferred()
            await self._reader
            self._waited_s += self._clock.seconds() - waiting_since
            self._check_rate()
        piece = self._pieces.popleft()
        self._unread_bytes -= len(piece)
        self._resume_if_low()
        return piece

    async def __aiter__(self) -> AsyncIterator[bytes]:
        while piece := await self.read():
            yield piece

    def hold(self) -> None:
        """Stop receiving from the connection until somebody first reads the request body."""
        self._is_paused = True
        self._pause()

    def interrupt(self, error: PennCloudError) -> None:
        """Make the reader fail with `error`."""
        self._pieces.clear()
        self._unread_bytes = 0
        self._error = error
        self._resume_if_low()
        self._wake_reader()

    def discard(self) -> None:
        """Discard all data that was not read, also what still arrives."""
        self._is_discarded = True
        self._pieces.clear()
        self._unread_bytes = 0
        self._resume_if_low()

    # Called by the connection.

    def data_received(self, data: bytes) -> None:
        self.received_bytes += len(data)
        self._window_bytes += len(data)
        if self._is_discarded or self._error is not None or not data:
            return
        if self.received_bytes > self._limit:
            self.interrupt(BodyTooLarge(f"at most {self._limit} bytes are accepted"))
            return
        self._pieces.append(data)
        self._unread_bytes += len(data)
        # First, because a waiting reader takes the piece, and then no pause is needed.
        self._wake_reader()
        if self._unread_bytes > HIGH_WATER and not self._is_paused:
            self.hold()

    def end(self) -> None:
        """Mark the body as complete."""
        self.is_complete = True
        self._wake_reader()

    def connection_lost(self) -> None:
        if not self.is_complete:
            self.interrupt(ClientGone("the client closed the connection"))
        # After a timeout, a balancer uses the connection for other requests.
        self._is_paused = False

    def _resume_if_low(self) -> None:
        if self._is_paused and self._unread_bytes <= HIGH_WATER // 2:
            self._is_paused = False
            self._resume()

    def _check_rate(self) -> None:
        if self._waited_s < RATE_WINDOW_S:
            return
        if self._window_bytes < RATE_WINDOW_BYTES and not self.is_complete:
            self.interrupt(TooSlow("the client sends too slowly"))
        self._waited_s = 0.0
        self._window_bytes = 0

    def _wake_reader(self) -> None:
        reader, self._reader = self._reader, None
        if reader is not None:
            reader.callback(None)


class BodySlots:
    """Limits how many large request bodies are received at once, and shares the slots fairly among accounts.

    If no slot is free, an account gets one from the account with the most, if that has at least two more.
    """

    def __init__(self, total: int = MAX_BODIES, per_account: int = MAX_BODIES_PER_ACCOUNT) -> None:
        self._total = total
        self._per_account = per_account
        self._bodies: dict[str, list[Body]] = {}  # by account

    def acquire(self, account: str, body: Body) -> None:
        """Admit an upload within the concurrency limits, interrupting another one if necessary.

        Raises TooManyBodies.
        """
        own = len(self._bodies.get(account, ()))
        if own >= self._per_account:
            raise TooManyBodies(f"{own} uploads of this account are in progress")
        if sum(map(len, self._bodies.values())) >= self._total:
            self._interrupt_one(own)
        self._bodies.setdefault(account, []).append(body)

    def release(self, account: str, body: Body) -> None:
        """Release the slot of `body`, if it has one."""
        bodies = self._bodies.get(account, [])
        if body in bodies:
            bodies.remove(body)
            if not bodies:
                del self._bodies[account]

    def _interrupt_one(self, own: int) -> None:
        account = max(self._bodies, key=lambda each: len(self._bodies[each]))
        bodies = self._bodies[account]
        unfinished = [body for body in bodies if not body.is_complete]
        if len(bodies) < own + 2 or not unfinished:
            raise TooManyBodies(f"{self._total} uploads are in progress")
        # Its client has the least to resend, and it is probably one of the slowest bodies.
        chosen = min(unfinished, key=lambda body: body.received_bytes)
        self.release(account, chosen)
        chosen.interrupt(TooManyBodies("another account needs the slot"))
