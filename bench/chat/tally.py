"""Sends messages at a fixed rate, and counts which listener has got which one when."""

from __future__ import annotations

import asyncio
import random
import re
import time
from collections import defaultdict
from collections.abc import Sequence
from typing import Final, Protocol

from attrs import frozen

_TOKEN: Final = re.compile(rb"sample (\d+) is done")


class Person(Protocol):
    """A client that looks at one channel."""

    channel: int

    async def say(self, number: int, text: str) -> None: ...


@frozen
class Result:
    """`shown` counts a message for each listener. Times are from when it was due, in ascending order."""

    messages: int
    shown: int
    missing: int
    repeated: int
    disordered: int  # listeners who saw another order than the first one of their channel
    delays_s: Sequence[float]

    def percentile_ms(self, fraction: float) -> float:
        return 1000 * self.delays_s[min(len(self.delays_s) - 1, int(len(self.delays_s) * fraction))]


class Tally:
    def __init__(self) -> None:
        self._first = 0
        self._due: list[float] = []
        self._sent: dict[int, list[int]] = defaultdict(list)  # by channel
        self._seen: dict[Person, list[int]] = defaultdict(list)
        self._delays_s: list[float] = []

    def forget(self) -> None:
        """Count only the messages that are sent from now on."""
        self._first = len(self._due)
        for each in (self._sent, self._seen, self._delays_s):
            each.clear()

    def notice(self, person: Person, data: bytes) -> None:
        """Count the messages in whole events or stanzas that a listener has received."""
        now = time.monotonic()
        for number in map(int, _TOKEN.findall(data)):
            if number >= self._first:
                self._seen[person].append(number)
                self._delays_s.append(now - self._due[number])

    async def talk(self, people: Sequence[Person], rate: float, seconds: float) -> None:
        """Let random people write. Nobody waits for an earlier message."""
        chance, began, tasks = random.Random(1), time.monotonic(), []
        for step in range(int(rate * seconds)):
            due = began + step / rate
            await asyncio.sleep(due - time.monotonic())
            person, number = chance.choice(people), len(self._due)
            self._due.append(due)
            self._sent[person.channel].append(number)
            text = f"The *second* run of sample {number} is done, see https://example.org/runs/2"
            tasks.append(asyncio.create_task(person.say(number, text)))
        await asyncio.gather(*tasks)

    async def finish(self, people: Sequence[Person], patience_s: float) -> Result:
        """Wait until everybody has everything, or until nothing has arrived for `patience_s`."""
        expected = sum(len(self._sent[each.channel]) for each in people)
        count, progress_at = 0, time.monotonic()
        while count < expected and time.monotonic() < progress_at + patience_s:
            await asyncio.sleep(0.2)
            if len(self._delays_s) > count:
                count, progress_at = len(self._delays_s), time.monotonic()
        orders: dict[int, list[int]] = {}
        missing = repeated = disordered = 0
        for person in people:
            seen = self._seen[person]
            missing += len({*self._sent[person.channel]} - {*seen})
            repeated += len(seen) - len({*seen})
            disordered += orders.setdefault(person.channel, seen) != seen
        delays_s = sorted(self._delays_s)
        messages = len(self._due) - self._first
        return Result(messages, len(delays_s), missing, repeated, disordered, delays_s)
