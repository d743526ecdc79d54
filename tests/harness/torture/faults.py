"""Faults of a torture run, and their random generation.

The faults of a round depend only on the seed and the number of the round. Their effect also depends on the
scheduler, so runs are not repeatable.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping
from typing import Final, Protocol

from attrs import frozen

from tests.harness.memory_disk import Decay
from tests.harness.torture.damage import DECAYS, KINDS, SCRUBBED_KINDS, damage_file
from tests.harness.torture.testbed import Testbed

# Maximum duration of a fault, and the pause between faults that do not overlap.
LONGEST_S: Final = 6.0
_PAUSE_S: Final = (0.3, 3.0)
# Share of faults that begin before the previous one has ended.
_OVERLAPS: Final = 0.35
_JUMPS_S: Final = (-86_400, -3_600, -300, -5, 5, 300, 3_600, 86_400)


class Fault(Protocol):
    """`begin` runs at `at_s` of the round, `end` after `duration_s`.

    An exclusive fault begins only when the cluster is healthy and no other fault is active. The
    next fault waits until the cluster is healthy again.
    """

    @property
    def at_s(self) -> float: ...

    @property
    def duration_s(self) -> float: ...

    @property
    def kind(self) -> str: ...

    @property
    def is_exclusive(self) -> bool: ...

    async def begin(self, testbed: Testbed) -> None: ...

    def end(self, testbed: Testbed) -> None: ...


@frozen
class Kill:
    """Kills several servers at once (SIGKILL)."""

    at_s: float
    duration_s: float
    servers: tuple[str, ...]
    kind = "kill"
    is_exclusive = False

    async def begin(self, testbed: Testbed) -> None:
        await testbed.kill(*self.servers)

    def end(self, testbed: Testbed) -> None:
        for server in self.servers:
            testbed.restart(server)

    def __str__(self) -> str:
        return f"kill {', '.join(self.servers)}"


@frozen
class Pause:
    """Pauses a server (SIGSTOP, SIGCONT)."""

    at_s: float
    duration_s: float
    server: str
    kind = "pause"
    is_exclusive = False

    async def begin(self, testbed: Testbed) -> None:
        testbed.pause(self.server)

    def end(self, testbed: Testbed) -> None:
        testbed.resume(self.server)

    def __str__(self) -> str:
        return f"pause {self.server}"


@frozen
class Partition:
    """Drops packets from `sources` to `targets`, with `both_ways` also in the other direction."""

    at_s: float
    duration_s: float
    sources: tuple[str, ...]
    targets: tuple[str, ...]
    both_ways: bool
    kind = "partition"
    is_exclusive = False

    def links(self) -> set[tuple[str, str]]:
        there = {(a, b) for a in self.sources for b in self.targets if a != b}
        return there | {(b, a) for a, b in there} if self.both_ways else there

    async def begin(self, testbed: Testbed) -> None:
        for source, target in sorted(self.links()):
            testbed.cut(source, target)

    def end(self, testbed: Testbed) -> None:
        for source, target in sorted(self.links()):
            testbed.mend(source, target)

    def __str__(self) -> str:
        arrow = "<->" if self.both_ways else "->"
        return f"cut {', '.join(self.sources)} {arrow} {', '.join(self.targets)}"


@frozen
class Wipe:
    """Kills a server and deletes its data."""

    at_s: float
    duration_s: float
    server: str
    kind = "wipe"
    is_exclusive = True

    async def begin(self, testbed: Testbed) -> None:
        await testbed.kill(self.server)
        testbed.wipe(self.server)

    def end(self, testbed: Testbed) -> None:
        testbed.restart(self.server)

    def __str__(self) -> str:
        return f"wipe {self.server}"


@frozen
class Damage:
    """Damages one of a server's files of the kind `file`. `seed` chooses the file and the place.

    With `restarts`, the server is killed before, and started again at once. The rest of the duration is
    for its scrub and its repairs.
    """

    at_s: float
    duration_s: float
    server: str
    file: str
    how: Decay
    restarts: bool
    seed: int
    kind = "damage"
    is_exclusive = True

    async def begin(self, testbed: Testbed) -> None:
        if self.restarts:
            await testbed.kill(self.server)
        testbed.pause(self.server)
        damage_file(testbed.data(self.server), self.file, self.how, random.Random(self.seed))
        testbed.resume(self.server)
        if self.restarts:
            testbed.restart(self.server)

    def end(self, testbed: Testbed) -> None:
        pass

    def __str__(self) -> str:
        state = "killed" if self.restarts else "running"
        return f"damage {self.server} ({state}), {self.file}: {self.how.value}"


@frozen
class FullDisk:
    """Fills a server's disk."""

    at_s: float
    duration_s: float
    server: str
    kind = "disk-full"
    is_exclusive = False

    async def begin(self, testbed: Testbed) -> None:
        testbed.fill_disk(self.server)

    def end(self, testbed: Testbed) -> None:
        testbed.free_disk(self.server)

    def __str__(self) -> str:
        return f"fill the disk of {self.server}"


@frozen
class ClockJump:
    """Changes a server's wall clock, and restores it at the end."""

    at_s: float
    duration_s: float
    server: str
    ahead_s: int
    kind = "clock"
    is_exclusive = False

    async def begin(self, testbed: Testbed) -> None:
        testbed.set_clock(self.server, self.ahead_s)

    def end(self, testbed: Testbed) -> None:
        testbed.set_clock(self.server, 0)

    def __str__(self) -> str:
        return f"set the clock of {self.server} by {self.ahead_s:+d} s"


# -- generation ----------------------------------------------------------------------------------


@frozen
class Victims:
    """Names of the hosts that faults can affect."""

    coordinators: tuple[str, ...]
    storages: tuple[str, ...]
    clients: tuple[str, ...]

    @property
    def servers(self) -> tuple[str, ...]:
        return self.coordinators + self.storages

    def random_server(self, rng: random.Random) -> str:
        """Return a random server, mostly a storage server."""
        return rng.choice(self.storages if rng.random() < 0.75 else self.coordinators)


Draw = Callable[[random.Random, Victims, float, float], Fault]


def _kill(rng: random.Random, victims: Victims, at_s: float, duration_s: float) -> Fault:
    roll = rng.random()
    if roll < 0.1:
        return Kill(at_s, duration_s, victims.storages)
    if roll < 0.15:
        return Kill(at_s, duration_s, victims.servers)
    if roll < 0.25:
        return Kill(
            at_s, duration_s, tuple(rng.sample(victims.storages, min(2, len(victims.storages))))
        )
    return Kill(at_s, duration_s, (victims.random_server(rng),))


def _pause(rng: random.Random, victims: Victims, at_s: float, duration_s: float) -> Fault:
    return Pause(at_s, duration_s, victims.random_server(rng))


def _partition(rng: random.Random, victims: Victims, at_s: float, duration_s: float) -> Fault:
    both_ways = rng.random() < 0.6
    shape = rng.choice(("alone", "pair", "halves", "member", "storages"))
    if shape == "alone":
        victim = victims.random_server(rng)
        others = tuple(name for name in victims.servers + victims.clients if name != victim)
        sides = [(victim,), others]
    elif shape == "halves":
        mixed = rng.sample(
            victims.servers + victims.clients, len(victims.servers + victims.clients)
        )
        at = rng.randrange(1, len(mixed))
        sides = [tuple(mixed[:at]), tuple(mixed[at:])]
    elif shape == "member":
        sides = [(rng.choice(victims.clients),), (victims.random_server(rng),)]
    elif shape == "storages" and len(victims.storages) > 1:
        # The coordinators still reach the server.
        victim = rng.choice(victims.storages)
        sides = [(victim,), tuple(name for name in victims.storages if name != victim)]
    else:
        first, second = rng.sample(victims.servers, 2)
        sides = [(first,), (second,)]
    rng.shuffle(sides)
    return Partition(at_s, duration_s, sides[0], sides[1], both_ways)


def _wipe(rng: random.Random, victims: Victims, at_s: float, duration_s: float) -> Fault:
    return Wipe(at_s, duration_s, rng.choice(victims.storages))


def _damage(rng: random.Random, victims: Victims, at_s: float, duration_s: float) -> Fault:
    server, file, how = rng.choice(victims.storages), rng.choice(KINDS), rng.choice(DECAYS)
    restarts = file not in SCRUBBED_KINDS or rng.random() < 0.4
    return Damage(at_s, duration_s, server, file, how, restarts, rng.getrandbits(32))


def _full_disk(rng: random.Random, victims: Victims, at_s: float, duration_s: float) -> Fault:
    return FullDisk(at_s, duration_s, rng.choice(victims.storages))


def _clock(rng: random.Random, victims: Victims, at_s: float, duration_s: float) -> Fault:
    return ClockJump(at_s, duration_s, victims.random_server(rng), rng.choice(_JUMPS_S))


NEMESES: Final[Mapping[str, Draw]] = {
    "kill": _kill,
    "pause": _pause,
    "partition": _partition,
    "wipe": _wipe,
    "damage": _damage,
    "disk-full": _full_disk,
    "clock": _clock,
}


def draw(
    rng: random.Random, victims: Victims, nemeses: tuple[str, ...], length_s: float
) -> list[Fault]:
    """Return the faults of a round of `length_s`, in order of time. All end with the round."""
    faults: list[Fault] = []
    at_s = rng.uniform(0.2, 2.0)
    while at_s < length_s - 0.5 and nemeses:
        kind = rng.choice(nemeses)
        wanted_s = LONGEST_S if kind == Damage.kind else rng.choice((0.3, 1.0, 2.0, 4.0, LONGEST_S))
        duration_s = min(wanted_s, length_s - at_s)
        faults.append(NEMESES[kind](rng, victims, at_s, duration_s))
        overlaps = rng.random() < _OVERLAPS
        at_s += rng.uniform(0.0, duration_s) if overlaps else duration_s + rng.uniform(*_PAUSE_S)
    return faults
