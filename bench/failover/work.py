"""Keeps a client at work, and judges its attempts."""

from __future__ import annotations

import re
import threading
import time
from collections import Counter
from collections.abc import Sequence

from attrs import frozen

from bench.failover.clients import Client

_REST_S = 2.0


@frozen
class Attempt:
    name: str
    began: float
    ended: float
    is_confirmed: bool


def longest_pause_s(attempts: Sequence[Attempt]) -> float:
    """Return the longest time from the beginning of an attempt to the next confirmation."""
    longest, waits_since = 0.0, float("inf")
    for each in attempts:
        waits_since = min(waits_since, each.began)
        longest = max(longest, each.ended - waits_since)
        if each.is_confirmed:
            waits_since = float("inf")
    return longest


def damage(attempts: Sequence[Attempt], stored: Sequence[str]) -> list[str]:
    """Describe what is lost or doubled. An unconfirmed attempt may be missing."""
    counts = Counter(stored)
    lost = [f"{x.name} is lost" for x in attempts if x.is_confirmed and not counts[x.name]]
    return lost + [f"{name} is stored {count} times" for name, count in counts.items() if count > 1]


def has_open_alert(texts: Sequence[str], machine: str) -> bool:
    """Return whether the last of the administrator's mails about a machine itself reports a problem."""
    return re.findall(rf"(?m)^\* {machine}(:| \(it was)", "\n".join(texts))[-1:] == [":"]


class Worker(threading.Thread):
    """Makes one attempt after the other until `finishing` is set, and then sets `damage`."""

    def __init__(self, client: Client) -> None:
        super().__init__(name=client.title, daemon=True)
        self._client = client
        self.finishing = threading.Event()
        self.attempts: list[Attempt] = []
        self.damage = ["the client has failed"]

    def run(self) -> None:
        self._client.start()
        try:
            while not self.finishing.wait(_REST_S):
                name, began = f"{self._client.user}-{len(self.attempts):05}", time.monotonic()
                is_confirmed = self._client.attempt(name)
                self.attempts.append(Attempt(name, began, time.monotonic(), is_confirmed))
                self._log(self.attempts[-1])
            stored = self._client.stored()
            self.damage = [] if stored is None else damage(self.attempts, stored)
        finally:
            self._client.stop()

    def _log(self, attempt: Attempt) -> None:
        outcome = "confirmed" if attempt.is_confirmed else "failed"
        text = f"{attempt.name} {outcome} after {attempt.ended - attempt.began:.1f} s"
        with (self._client.lab.directory / "attempts.log").open("a") as log:
            log.write(f"{time.strftime('%X')} {self.name}: {text}\n")

    def works_since(self, moment: float) -> bool:
        assert self.is_alive(), f"{self.name} has failed"
        return any(each.began > moment and each.is_confirmed for each in self.attempts[-1:])
