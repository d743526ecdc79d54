"""The two measurements of a running cloud: a fixed number of users, and the search for the most users."""

from __future__ import annotations

import asyncio
import gc
import sys
import time
from collections.abc import Awaitable
from typing import Final

from attrs import frozen

from bench.day import capacity
from bench.day.meter import ENDED, read_cpu
from bench.day.record import Record, all_times, percentile
from bench.day.setups import Servers, run_requested_jobs
from bench.day.workload import Day
from bench.idle import server_usage

# Each size of a message and of an upload occurs equally often in so many repetitions.
_REPETITIONS: Final = 20
_IDLE_S: Final = 3.0
_LEAST_SHOWN_S: Final = 0.05


@frozen
class Phase:
    """`cpu_s` is by process. `client_cpu_s` is that of the benchmark itself."""

    record: Record
    seconds: float
    cpu_s: dict[str, float]
    client_cpu_s: float

    @property
    def total_cpu_s(self) -> float:
        return sum(self.cpu_s.values())

    @property
    def busiest_percent(self) -> float:
        """The largest share of a process. Those that have ended, such as a backup, do not dilute it."""
        lasting = [cpu_s for name, cpu_s in self.cpu_s.items() if name != ENDED]
        return 100 * max(lasting) / sum(lasting)


@frozen
class Outcome:
    """The figures that can be compared between revisions, by their description."""

    figures: dict[str, float]
    errors: int


async def measure_load(day: Day, servers: Servers, users: int, seconds: float) -> Outcome:
    """Print latencies and CPU time with all users, and then the CPU time of each kind of activity."""
    arrival = await run_phase(day, servers, arrive(day, users))
    work = await run_phase(day, servers, day.work(seconds))
    _print_latencies(work.record)
    _print_processes(work, servers)
    jobs = await run_phase(day, servers, asyncio.to_thread(run_requested_jobs, servers))
    figures = {
        "connecting, CPU s": arrival.total_cpu_s,
        "work, CPU s": work.total_cpu_s,
        "work, % in the busiest process": work.busiest_percent,
        "work, p99 ms": 1000 * percentile(work.record.requests, 99),
        "later jobs for this work, CPU s": jobs.total_cpu_s,
    }
    costs = await _measure_costs(day, servers)
    errors = costs.errors + sum(each.record.error_count for each in (arrival, work, jobs))
    return Outcome(figures | costs.figures, errors)


async def _measure_costs(day: Day, servers: Servers) -> Outcome:
    """Run each activity alone. Its cost includes what the programs do in response, but not idling."""
    idle = await run_phase(day, servers, asyncio.sleep(_IDLE_S))
    idle_load = idle.total_cpu_s / idle.seconds
    figures = {"idle, CPU ms per second": 1000 * idle_load}
    errors = 0
    for name in (*day.activities, *day.events):
        if name in day.events:
            times, running = 1, day.run_event(name)
        else:
            times, running = _REPETITIONS, day.repeat(name, _REPETITIONS)
        phase = await run_phase(day, servers, running)
        figures[f"{name}, CPU ms"] = 1000 * (phase.total_cpu_s - idle_load * phase.seconds) / times
        errors += phase.record.error_count
    return Outcome(figures, errors)


async def measure_capacity(
    day: Day, servers: Servers, most: int, seconds: float, steps: int
) -> Outcome:
    """Search for the most users that meet the target, and print each step. Errors only fail their step."""
    phases: dict[int, Phase] = {}

    async def passes(users: int) -> bool:
        arrival = await run_phase(day, servers, arrive(day, users))
        phases[users] = await run_phase(day, servers, day.work(seconds))
        # Programs that could not connect would make the step easier.
        for kind, errors in arrival.record.errors.items():
            phases[users].record.errors[kind] += errors
        _print_step(users, phases[users])
        return phases[users].record.meets_target

    print(
        "| users | requests | p99 ms | p99 ms, foreground | longest delay s | errors"
        " | servers, % of a core | % in the busiest process | clients, % of a core | target |"
    )
    print("|---" * 10 + "|")
    found = await capacity.search(passes, most, steps)
    for users in filter(None, (found.passed, found.failed)):
        print(f"\n### {users:,} users\n")
        _print_latencies(phases[users].record)
        _print_processes(phases[users], None)
    print(f"Capacity: {found}")
    return Outcome({"users that meet the target": found.passed or 0}, errors=0)


async def arrive(day: Day, users: int) -> None:
    await day.set_staff(users)
    await day.warm_up()


async def run_phase(day: Day, servers: Servers, work: Awaitable[None]) -> Phase:
    # A full collection would stop all clients, and count as latency.
    gc.collect()
    gc.freeze()
    record = day.record = Record()
    before, began, client_began = read_cpu(servers.pids), time.monotonic(), time.process_time()
    await work
    seconds, client_cpu_s = time.monotonic() - began, time.process_time() - client_began
    for kind, errors in record.errors.items():
        print(f"{kind}: {len(errors):,} errors, first {errors[0]}", file=sys.stderr)
    day.record = Record()
    return Phase(record, seconds, read_cpu(servers.pids).since(before), client_cpu_s)


def _print_step(users: int, phase: Phase) -> None:
    record = phase.record
    figures = (
        users,
        len(record.requests),
        1000 * percentile(record.requests, 99),
        1000 * percentile(all_times(record.foreground), 99),
        record.longest_delay_s,
        record.error_count,
        100 * phase.total_cpu_s / phase.seconds,
        phase.busiest_percent,
        100 * phase.client_cpu_s / phase.seconds,
    )
    verdict = "met" if record.meets_target else "missed"
    print(f"| {' | '.join(f'{each:,.0f}' for each in figures)} | {verdict} |", flush=True)


def _print_latencies(record: Record) -> None:
    print("| request or delay | count | median ms | p99 ms | slowest ms |\n|---|---|---|---|---|")
    rows = [*sorted(record.foreground.items()), *sorted(record.background.items())]
    rows.append(("all requests", record.requests))
    rows += [(f"until {kind}", times) for kind, times in sorted(record.delays.items())]
    for kind, times in rows:
        shown = [f"{1000 * percentile(times, percent):,.0f}" for percent in (50, 99, 100)]
        print(f"| {kind} | {len(times):,} | {' | '.join(shown)} |")


def _print_processes(phase: Phase, servers: Servers | None) -> None:
    """Print the CPU time of each process. With `servers`, also print the memory that they use now."""
    print(f"\n| process, in {phase.seconds:,.0f} s | CPU s | % of a core | % of all servers |")
    print("|---|---|---|---|")
    rows = sorted(phase.cpu_s.items(), key=lambda row: -row[1])
    for name, cpu_s in [*rows, ("all servers", phase.total_cpu_s)]:
        if cpu_s >= _LEAST_SHOWN_S:
            load, share = 100 * cpu_s / phase.seconds, 100 * cpu_s / phase.total_cpu_s
            print(f"| {name} | {cpu_s:,.1f} | {load:,.0f} | {share:,.0f} |")
    print(f"\nThe clients took {phase.client_cpu_s:,.1f} s of CPU time.")
    if servers:
        memory_mb = sum(each.pss_mb for each in server_usage(servers.pids).values())
        print(f"The servers use {memory_mb:,.0f} MB of memory.", flush=True)
