"""Lists and retries jobs, and reports the state of migrations, for pages, commands and the API."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from datetime import datetime
from typing import Final, Literal

import msgspec
from attrs import frozen

from penncloud.services.base.audit import AuditLog
from penncloud.services.base.jobs import Job, JobKind, Jobs, NoSuchJob
from penncloud.services.base.migrations import Migrations
from penncloud.services.base.times import utc_time
from penncloud.store.client.directory import NodeInfo
from penncloud.store.table import InvalidRequest

JobState = Literal["failing", "running", "waiting"]
_ORDER: Final[tuple[JobState, ...]] = ("failing", "running", "waiting")


class JobInfo(msgspec.Struct, frozen=True):
    """Work in the background. `server` is running it, and `error` is that of its last failure."""

    kind: str
    key: str
    purpose: str
    state: JobState
    due: datetime
    failures: int
    error: str
    server: str

    @property
    def name(self) -> str:
        return f"{self.kind} {self.key}".rstrip()

    @property
    def position(self) -> str:
        """A text by which jobs are sorted: failing ones first, and then in the order of their runs."""
        return f"{_ORDER.index(self.state)}-{self.due:%Y%m%d%H%M%S}-{self.kind}-{self.key}"


class DataStatus(msgspec.Struct, frozen=True):
    """The version of the data, the purposes of the migrations to come, and the servers they wait for."""

    version: int
    latest: int
    pending: list[str]
    older_servers: list[str]

    @property
    def text(self) -> str:
        if not self.pending:
            return f"has version {self.version}, the latest"
        if self.older_servers:
            return (
                f"has version {self.version}; the migration to {self.latest} waits for servers of an older"
                f" release: {', '.join(self.older_servers)}"
            )
        return f"has version {self.version}, and is being migrated to {self.latest}"


@frozen
class JobAdministration:
    """Every method raises Unavailable."""

    _jobs: Jobs
    _migrations: Migrations
    _audit: AuditLog

    async def all(self) -> list[JobInfo]:
        """Return the jobs in the order of their `position`."""
        jobs = self._jobs
        found = [_info(kind, key, job) for kind in jobs.kinds async for key, job in jobs.all(kind)]
        return sorted(found, key=lambda job: job.position)

    async def retry(self, actor: str, kind_name: str, key: str = "") -> None:
        """Make a job due now, and record that in the audit log. Raises NoSuchJob."""
        kinds = {kind.name: kind for kind in self._jobs.kinds}
        if kind_name not in kinds:
            raise NoSuchJob(
                f"“{kind_name}” is none of the kinds of jobs: {', '.join(sorted(kinds))}"
            )
        try:
            await self._jobs.retry(kinds[kind_name], key)
        except InvalidRequest as error:
            raise NoSuchJob("no job has such a long key") from error
        await self._audit.record(actor, "retry job", f"{kind_name} {key}".rstrip())

    async def retry_failing(self, actor: str) -> int:
        """Retry all jobs whose last run has failed, and return their number."""
        failing = [job for job in await self.all() if job.failures]
        for job in failing:
            with contextlib.suppress(NoSuchJob):  # It has just succeeded.
                await self.retry(actor, job.kind, job.key)
        return len(failing)

    async def data_status(self, nodes: Sequence[NodeInfo]) -> DataStatus:
        """Return the state of the migrations in a cloud with these servers. Raises DataTooNew."""
        migrations = self._migrations
        version = (await migrations.check()).complete
        pending = [each.purpose for each in migrations.between(version, migrations.latest)]
        older = [node.id for node in migrations.older_servers(nodes)] if pending else []
        return DataStatus(version, migrations.latest, pending, older)


def _info(kind: JobKind, key: str, job: Job) -> JobInfo:
    state: JobState = "failing" if job.failures else "running" if job.lease else "waiting"
    server = job.lease.server if job.lease else ""
    due = utc_time(job.due or 0.0)
    return JobInfo(kind.name, key, kind.purpose, state, due, job.failures, job.error, server)
