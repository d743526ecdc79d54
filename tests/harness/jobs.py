"""Runs jobs in tests without a server. The jobs' own errors are raised."""

from __future__ import annotations

from types import SimpleNamespace

from attrs import evolve

from penncloud.platform.environment import Environment
from penncloud.services.base.jobs.queue import Jobs
from penncloud.services.base.jobs.runner import JobRunner
from penncloud.store.table import Table
from tests.harness import documents  # noqa: F401 - for its effect

_MAX_RUNS = 10_000


def count_jumps_as_time(jobs: Jobs, table: Table, environment: Environment) -> None:
    """Let data expire in a test that skips time by setting the wall clock, without running the timers."""
    following = evolve(environment, reactor=SimpleNamespace(seconds=environment.now))
    jobs.retention = Jobs(table, following).retention


async def run_due_jobs(jobs: Jobs, table: Table, environment: Environment) -> list[tuple[str, str]]:
    """Run the declared jobs until none is due at the present time. Return kind and key of each run."""
    runner = JobRunner(jobs, table, environment, "test", 0)
    runs: list[tuple[str, str]] = []
    while True:
        due = [
            (kind, key)
            for kind in jobs.handlers
            async for key, job in jobs.all(kind)
            if job.lease is None and job.due is not None and job.due <= environment.now()
        ]
        if not due:
            return runs
        for kind, key in due:
            await runner.run_now(kind, key)
            runs.append((kind.name, key))
        assert len(runs) < _MAX_RUNS, f"{runs[-1]} is always due"
