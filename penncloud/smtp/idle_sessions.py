"""Keeps the connections to other mail servers open for a moment, so that further messages can use them."""

from __future__ import annotations

from typing import Final, NamedTuple

from attrs import define, field

from penncloud.smtp.client import ClientSession

MAX_IDLE_SESSIONS: Final = 30
IDLE_S: Final = 2.0


class OpenSession(NamedTuple):
    """A session with `host`. It can send the mail whose route is equal to `route`."""

    route: object
    host: str
    session: ClientSession


@define
class IdleSessions:
    """Sessions that have delivered a message, and wait up to `IDLE_S` for the next one."""

    _sessions: list[OpenSession] = field(factory=list, init=False)  # the latest last
    _is_closed: bool = field(default=False, init=False)

    def take(self, route: object) -> OpenSession | None:
        """Remove and return the session for a route that was used last, so that surplus ones expire."""
        for at in reversed(range(len(self._sessions))):
            if self._sessions[at].route == route and self._sessions[at].session.is_reusable:
                return self._sessions.pop(at)
        return None

    def keep(self, used: OpenSession) -> None:
        """Keep a session whose transaction has ended, or close it if it cannot send another message."""
        if self._is_closed or not used.session.is_reusable:
            used.session.close()
            return
        used.session.setTimeout(IDLE_S)
        self._sessions.append(used)
        if len(self._sessions) > MAX_IDLE_SESSIONS:
            self._sessions.pop(0).session.close()

    def close(self) -> None:
        """Close all sessions, and keep no more."""
        self._is_closed = True
        while self._sessions:
            self._sessions.pop().session.close()
