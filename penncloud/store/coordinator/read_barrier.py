"""Linearizable reads on any coordinator (ReadIndex, section 6.4 of the Raft dissertation).

A read asks the leader for its commit index. The leader confirms by a round of heartbeats that it still
leads, and the read continues when this node has applied that index. Reads that begin at the same time share
one request.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, Final

from twisted.internet.defer import Deferred

from penncloud.store.raft.messages import ReadState
from penncloud.store.raft.node import NotLeader, Overloaded, RaftNode

# Requests are repeated after this time, because messages can be lost.
RETRY_S: Final = 0.25
# Pause while there is no leader.
NO_LEADER_PAUSE_S: Final = 0.05


class ReadBarriers:
    """Holds reads back until this coordinator has applied all earlier writes, so that they are linearizable.

    `wake` must make the node's messages be sent.
    `first_request` must differ between runs of a coordinator, so that a delayed answer to an earlier run does
    not confirm a read of this one.
    """

    def __init__(
        self, node: RaftNode, clock: Any, first_request: int, wake: Callable[[], None]
    ) -> None:
        self._node = node
        self._clock = clock
        self._wake = wake
        self._first_request = first_request
        self._last_request = first_request - 1
        # The first request that was sent after the read began: its answer or a later one confirms the read.
        self._unconfirmed: dict[Deferred[None], int] = {}
        # The index that must be applied before the read can continue.
        self._confirmed: dict[Deferred[None], int] = {}
        self._timer: Any = None

    def __len__(self) -> int:
        return len(self._unconfirmed) + len(self._confirmed)

    def add(self, read: Deferred[None]) -> None:
        """Fire `read` when the applied state contains everything that was acknowledged before this call."""
        self._unconfirmed[read] = self._last_request + 1
        read.addBoth(self._remove, read)
        self._schedule(0)

    def _remove(self, result: Any, read: Deferred[None]) -> Any:
        self._unconfirmed.pop(read, None)
        self._confirmed.pop(read, None)
        return result

    def _schedule(self, delay_s: float) -> None:
        if self._timer is None:
            self._timer = self._clock.callLater(delay_s, self._request)
        elif self._timer.getTime() > self._clock.seconds() + delay_s:
            self._timer.reset(delay_s)

    def _request(self) -> None:
        self._timer = None
        if not self._unconfirmed:
            return
        self._last_request += 1
        try:
            self._node.read(self._last_request)
        except NotLeader, Overloaded:
            self._schedule(NO_LEADER_PAUSE_S)
        else:
            self._schedule(RETRY_S)
            self._wake()

    def confirm(self, answers: Iterable[ReadState]) -> None:
        """Handle answers of the leader. Index 0 means that it could not confirm its leadership."""
        for answer in answers:
            if not self._first_request <= answer.context <= self._last_request:
                continue
            if not answer.index:
                self._schedule(NO_LEADER_PAUSE_S)
                continue
            for read, request in list(self._unconfirmed.items()):
                if request <= answer.context:
                    del self._unconfirmed[read]
                    self._confirmed[read] = answer.index

    def release(self, applied: int) -> None:
        """Resume the reads whose required index is at most `applied`."""
        for read, index in list(self._confirmed.items()):
            if index <= applied:
                read.callback(None)

    def stop(self, error: Exception) -> None:
        """Fail all reads and cancel the timer."""
        for read in [*self._unconfirmed, *self._confirmed]:
            read.errback(error)
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
