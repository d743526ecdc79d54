"""Which requests stay on the balancer's machine, and when it gives up other machines or its own.

A machine without power closes no connection, so the balancer has to. Only named machines count.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from typing import Any, Final

from twisted.internet.interfaces import IDelayedCall

from penncloud.platform.http.http_head import Head
from penncloud.store.client.directory import NodeInfo
from penncloud.store.coordinator.machines import by_machine

# A busy machine can count as dead for a moment.
LOST_AFTER_S: Final = 3.0
CUT_OFF_AFTER_S: Final = 10.0
_SHORT_BODY_BYTES: Final = 64 * 1024
_STREAMS_AND_DOWNLOADS: Final = re.compile(
    rb"^/(events$|push/ws$|files/.*[^/]$|dav/|s/|remote\.php/|public\.php/)"
    rb"|/(zip|version|export|raw|download|attachments)($|/)"
)


def is_lasting(head: Head) -> bool:
    """Return whether a request may be a stream, an upload or a download."""
    if head.method == b"PUT" or head.length is None or head.length > _SHORT_BODY_BYTES:
        return True
    path = head.target.partition(b"?")[0]
    return head.method in (b"GET", b"POST") and _STREAMS_AND_DOWNLOADS.search(path) is not None


class LostMachines:
    """Calls `on_lost` with the name of a machine that stays dead, or with `own` if that one is cut off."""

    def __init__(self, clock: Any, own: str, on_lost: Callable[[str], None]) -> None:
        self._clock = clock
        self._own = own
        self._on_lost = on_lost
        self._timers: dict[str, IDelayedCall] = {}

    def update(self, nodes: Sequence[NodeInfo]) -> None:
        others = by_machine(node for node in nodes if node.machine not in ("", self._own))
        delays = {each.name: LOST_AFTER_S for each in others if each.state == "dead"}
        # One of two machines can go on alone, and so can any with PostgreSQL.
        voters = [x for x in others if any(node.role == "coordinator" for node in x.nodes)]
        if self._own and len(delays) == len(others) and len(voters) > 1:
            delays[self._own] = CUT_OFF_AFTER_S
        for name in sorted(self._timers.keys() - delays.keys()):
            if (timer := self._timers.pop(name)).active():
                timer.cancel()
        for name in sorted(delays.keys() - self._timers.keys()):
            self._timers[name] = self._clock.callLater(delays[name], self._on_lost, name)

    def stop(self) -> None:
        self.update(())
