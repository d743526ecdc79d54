"""Nemeses: functions that generate random faults of one kind.

All faults of a run are generated before it starts, so that a failing run can be repeated with fewer of them.
The order and number of random draws must not change, or regression seeds lose their meaning.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence

from attrs import evolve

from tests.harness.simulation.faults import (
    ClockJump,
    CorruptCoordinator,
    CorruptStorage,
    Cut,
    FailSync,
    Fault,
    FullDisk,
    IsolatePrimary,
    Kill,
    KillAll,
    NarrowLink,
    PacketLoss,
    Pause,
    PowerCutAfter,
    PowerCutWhileSlow,
    Resets,
    Restart,
    RollingKill,
    SlowDisk,
    SlowLink,
    Victims,
    Wipe,
)
from tests.harness.simulation.triggered_faults import (
    ElectionFault,
    PowerCutInFile,
    ReplicaEvent,
    ReplicaFault,
    SplitEffect,
    SplitEvent,
    SplitFault,
    SplitVictim,
)

Nemesis = Callable[[random.Random, Victims, float], Fault]


def _duration(rng: random.Random) -> float:
    """Return a duration that is mostly short and sometimes longer than every timeout."""
    longest_s = rng.choice((0.3, 2.0, 2.0, 8.0))
    return rng.uniform(0.05, longest_s)


def kills(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    return Kill(at_s, _duration(rng), victims.any_server(rng), rng.random() < 0.4)


def coordinator_kills(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    victim = rng.choice(victims.coordinators)
    return Kill(at_s, _duration(rng), victim, rng.random() < 0.4)


def coordinator_pauses(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    return Pause(at_s, _duration(rng), rng.choice(victims.coordinators))


def coordinator_cuts(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    """Cut one coordinator from the others, in one or both directions. Other servers still reach it."""
    victim = rng.choice(victims.coordinators)
    others = tuple(name for name in victims.coordinators if name != victim)
    return Cut(at_s, _duration(rng), (victim,), others, rng.random() < 0.6)


def client_kills(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    return Kill(at_s, _duration(rng), rng.choice(victims.clients), rng.random() < 0.4)


def blackouts(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    servers = victims.storages + rng.choice(((), victims.coordinators))
    return KillAll(at_s, _duration(rng), servers)


def power_cuts_in_writes(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    return PowerCutAfter(at_s, 5.0, victims.any_with_disk(rng), rng.randint(0, 40))


def power_cuts_while_slow(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    factor = rng.choice((30, 300))
    others = (rng.choice(victims.clients),) if rng.random() < 0.5 else ()
    return PowerCutWhileSlow(at_s, _duration(rng), victims.any_with_disk(rng), factor, others)


def restarts(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    return Restart(at_s, 1.0, victims.any_server(rng))


def pauses(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    return Pause(at_s, _duration(rng), rng.choice(victims.all_hosts))


def cuts(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    all_hosts = list(victims.all_hosts)
    rng.shuffle(all_hosts)
    size = rng.choice((1, 1, len(all_hosts) // 2))
    sources, targets = tuple(sorted(all_hosts[:size])), tuple(sorted(all_hosts[size:]))
    if rng.random() < 0.3:
        targets = (rng.choice(targets),)
    return Cut(at_s, _duration(rng), sources, targets, rng.random() < 0.6)


def slow_links(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    source, target = rng.sample(victims.all_hosts, 2)
    return SlowLink(at_s, _duration(rng), source, target, rng.choice((0.02, 0.3, 2.0)))


def narrow_links(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    source, target = rng.sample(victims.all_hosts, 2)
    return NarrowLink(at_s, _duration(rng), source, target, rng.choice((1e3, 1e4, 1e5)))


def clock_jumps(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    by_s = rng.choice((-86_400, -300, -5, 5, 300, 86_400)) * rng.uniform(0.5, 1)
    return ClockJump(at_s, _duration(rng), rng.choice(victims.all_hosts), round(by_s, 3))


def coordinator_corruption(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    """Corrupt the disk of the same coordinator each time, because a majority must stay intact."""
    return CorruptCoordinator(at_s, _duration(rng), victims.coordinators[-1], rng.random())


def storage_corruption(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    """Corrupt the disk of the same storage server each time, because damage may stay unnoticed for long."""
    return CorruptStorage(at_s, _duration(rng), victims.storages[-1], rng.random())


def sparing_one_server(nemesis: Nemesis) -> Nemesis:
    """Return a nemesis that never affects the second storage server, which so keeps all data."""

    def drawn(rng: random.Random, victims: Victims, at_s: float) -> Fault:
        storages = tuple(name for name in victims.storages if name != victims.storages[1])
        return nemesis(rng, evolve(victims, storages=storages), at_s)

    return drawn


def wipes(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    # A separate generator keeps the other draws unchanged, for regression seeds that are older than
    # this choice.
    back_s = random.Random(f"wipe at {at_s}").choice((0.0, 0.0, 300.0))
    return Wipe(at_s, _duration(rng), rng.choice(victims.storages), back_s)


def isolated_primaries(rng: random.Random, _victims: Victims, at_s: float) -> Fault:
    """Isolate a primary long enough for a takeover. Clients are cut off before its leases end."""
    clients_cut_after_s, restart_others = rng.uniform(0.15, 0.3), rng.random() < 0.5
    return IsolatePrimary(at_s, rng.uniform(1.0, 2.5), 1, clients_cut_after_s, restart_others)


def storage_kills(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    return Kill(at_s, _duration(rng), rng.choice(victims.storages), rng.random() < 0.4)


def storage_pauses(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    return Pause(at_s, _duration(rng), rng.choice(victims.storages))


def storage_cuts(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    """Cut one storage server from the others or from the coordinators, in one or both directions."""
    victim = rng.choice(victims.storages)
    others = tuple(name for name in victims.storages if name != victim)
    targets = rng.choice((others, others, victims.coordinators, (rng.choice(others),)))
    sources: tuple[str, ...] = (victim,)
    if rng.random() < 0.5:
        sources, targets = targets, sources
    return Cut(at_s, _duration(rng), sources, targets, rng.random() < 0.5)


def rolling_kills(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    hosts = list(victims.storages)
    rng.shuffle(hosts)
    return RollingKill(at_s, rng.uniform(0.5, 6), tuple(hosts), rng.random() < 0.4)


def majority_losses(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    """Kill a majority of the coordinators."""
    lost = len(victims.coordinators) // 2 + 1
    return KillAll(at_s, _duration(rng), tuple(rng.sample(victims.coordinators, lost)))


def packet_loss(rng: random.Random, _victims: Victims, at_s: float) -> Fault:
    return PacketLoss(at_s, _duration(rng), rng.choice((0.01, 0.2)))


def resets(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    every_s = rng.choice((0.01, 0.1, 0.5))
    return Resets(at_s, _duration(rng), rng.choice(victims.all_hosts), every_s)


def storage_resets(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    """Reset connections of a storage server, so that replies are lost."""
    every_s = rng.choice((0.003, 0.02, 0.1))
    return Resets(at_s, _duration(rng), rng.choice(victims.storages), every_s)


def slow_disks(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    return SlowDisk(at_s, _duration(rng), victims.any_with_disk(rng), rng.choice((10, 100, 1000)))


def slow_learners(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    """Make a disk so slow that its replicas stay a few entries behind while they catch up."""
    return SlowDisk(at_s, 8.0, rng.choice(victims.storages), rng.choice((100, 300)))


def failing_syncs(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    return FailSync(at_s, _duration(rng), victims.any_with_disk(rng))


def full_disks(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    return FullDisk(at_s, _duration(rng), victims.any_with_disk(rng))


def election_faults(rng: random.Random, _victims: Victims, at_s: float) -> Fault:
    leaderless_s, back_in_s = rng.uniform(0.2, 1.5), rng.choice((0.0, 0.01, 0.1))
    return ElectionFault(at_s, rng.uniform(2, 4), leaderless_s, back_in_s, rng.random() < 0.5)


def takeover_faults(rng: random.Random, _victims: Victims, at_s: float) -> Fault:
    return _replica_fault(
        rng, at_s, rng.choice(("takeover begins", "takeover ends")), primary=False
    )


def rejoin_faults(rng: random.Random, _victims: Victims, at_s: float) -> Fault:
    event: ReplicaEvent = rng.choice(("becomes learner", "joins"))
    return _replica_fault(rng, at_s, event, primary=rng.random() < 0.5)


def _replica_fault(rng: random.Random, at_s: float, event: ReplicaEvent, primary: bool) -> Fault:
    back_in_s, power = rng.choice((0.05, 1.0, 3.0)), rng.random() < 0.5
    return ReplicaFault(at_s, 4.0, event, primary, power, back_in_s)


def split_faults(rng: random.Random, _victims: Victims, at_s: float) -> Fault:
    events: tuple[SplitEvent, ...] = ("logged", "committed", "learned", "cut")
    victims: tuple[SplitVictim, ...] = (
        *("itself", "itself", "primary", "leader", "coordinators", "all"),
    )
    effects: tuple[SplitEffect, ...] = (
        *("kill", "power", "power in", "pause", "cut off", "from coordinators", "full", "reset"),
    )
    event, victim, effect = rng.choice(events), rng.choice(victims), rng.choice(effects)
    effect_s = rng.choice((0.05, 0.8, 3.0)) * rng.uniform(0.5, 1.5)
    return SplitFault(at_s, 8.0, event, victim, effect, effect_s, rng.randint(0, 12))


def power_cuts_in_files(rng: random.Random, victims: Victims, at_s: float) -> Fault:
    """Cut the power while a checkpoint, a transfer or another file of the engine is written."""
    file = rng.choice(("MANIFEST", "tables", "replicas", "incoming", "quarantine", "ends"))
    return PowerCutInFile(at_s, 6.0, rng.choice(victims.storages), file, rng.randint(0, 6))


def draw_faults(
    rng: random.Random,
    victims: Victims,
    nemeses: Sequence[Nemesis],
    from_s: float,
    to_s: float,
) -> list[Fault]:
    """Return the faults of one run, by some of the nemeses with random weights and a common rate."""
    chosen = [nemesis for nemesis in nemeses if rng.random() < 0.5] or [rng.choice(nemeses)]
    weights = [rng.uniform(0.1, 1) for _ in chosen]
    pause_s = rng.choice((0.3, 1.0, 3.0))
    faults: list[Fault] = []
    at_s = from_s
    while True:
        at_s += rng.uniform(0, 2 * pause_s)
        if at_s >= to_s:
            return faults
        nemesis = rng.choices(chosen, weights)[0]
        faults.append(nemesis(rng, victims, round(at_s, 6)))
