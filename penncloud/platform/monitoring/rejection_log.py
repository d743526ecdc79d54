"""Rate-limited log of rejected connections, so that clients cannot fill the disk."""

from __future__ import annotations

from typing import Any, Final

from twisted.logger import Logger

from penncloud.platform.cache import ENTRY_BYTES, Cache

INTERVAL_S: Final = 60.0
_MAX_PEERS: Final = 1024


class RejectionLog:
    """Logs each peer at most once per `INTERVAL_S`, and counts the other rejections."""

    def __init__(self, reactor: Any, log: Logger) -> None:
        self._reactor = reactor
        self._log = log
        self._logged_s: Cache[str, float] = Cache(
            "logged_rejections", _MAX_PEERS * ENTRY_BYTES
        )  # by peer
        self._skipped = 0

    def warn(self, peer: str, reason: str) -> None:
        now = self._reactor.seconds()
        if (logged_s := self._logged_s.get(peer)) is not None and now - logged_s < INTERVAL_S:
            self._skipped += 1
            return
        self._logged_s.put(peer, now)
        skipped, self._skipped = self._skipped, 0
        self._log.warn(
            "rejected connection from {peer}: {reason} ({skipped} more since the last message)",
            peer=peer,
            reason=reason,
            skipped=skipped,
        )
