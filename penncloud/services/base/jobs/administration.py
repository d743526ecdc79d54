"""Lists and retries jobs, and reports the state of migrations, for pages, commands and the API.

The list has two sections, each in the order of due times: the failing jobs, and then all others.
"""

from __future__ import annotations

import contextlib
import re
from collections import Counter, defaultdict
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Final, Literal, NamedTuple

import msgspec
from attrs import frozen

from penncloud.platform.i18n import Wording, tr
from penncloud.rpc.registration import COMPATIBILITY_FLOOR
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.base.concurrency import gather
from penncloud.services.base.jobs.queue import Job, JobKind, Jobs, NoSuchJob
from penncloud.services.base.migrations import Migrations
from penncloud.services.formats.times import local_message, utc_time
from penncloud.store.client.directory import NodeInfo
from penncloud.store.table import InvalidRequest

JobState = Literal["failing", "running", "waiting"]
_ORDER: Final[tuple[JobState, ...]] = ("failing", "running", "waiting")
# At most this many jobs of each kind are counted.
MAX_COUNTED: Final = 250
# The sections of the list, in their order.
_FAILING: Final = "1"
_OTHERS: Final = "2"


class _Position(NamedTuple):
    """The sort key and paging cursor of a job in the administrators' job list.

    `due` is as in the index of its kind.
    """

    section: str
    due: str
    kind: str
    key: str


class JobInfo(msgspec.Struct, frozen=True):
    """A background job as shown to administrators. `server` runs it; `error` is its last failure."""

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


class DataStatus(msgspec.Struct, frozen=True):
    """The data version, the purposes of the pending migrations, and the servers they wait for.

    `can_roll_back`: the upgrade is not finalized. That happens at the Unix time `deadline`, which is None
    until all servers are upgraded.
    """

    version: int
    latest: int
    pending: list[str]
    older_servers: list[str]
    can_roll_back: bool = False
    deadline: float | None = None

    @property
    def text(self) -> str:
        if not self.pending:
            return tr("has version {version}, the latest", version=self.version)
        if self.older_servers:
            return tr(
                "has version {version}; the migration to {latest} waits for servers of an older"
                " release: {servers}",
                version=self.version,
                latest=self.latest,
                servers=", ".join(self.older_servers),
            )
        if self.can_roll_back and self.deadline is not None:
            return tr(
                "has version {version}; the upgrade can be rolled back until {time}",
                version=self.version,
                time=local_message(self.deadline, UTC),
            )
        if self.can_roll_back:
            return tr("has version {version}; the upgrade can be rolled back", version=self.version)
        return tr(
            "has version {version}, and is being migrated to {latest}",
            version=self.version,
            latest=self.latest,
        )


@frozen
class JobAdministration:
    """Lists and retries background jobs for administrators. Every method raises Unavailable."""

    _jobs: Jobs
    _migrations: Migrations
    _audit: AuditLog

    async def all(self) -> list[JobInfo]:
        """Return all jobs: failing jobs first, then running jobs, then the rest by due time."""
        jobs = self._jobs
        found = [_info(kind, key, job) for kind in jobs.kinds async for key, job in jobs.all(kind)]
        return sorted(found, key=lambda job: (_ORDER.index(job.state), job.due, job.kind, job.key))

    async def page(self, cursor: str, limit: int) -> tuple[list[JobInfo], str]:
        """Return a page of jobs in the order of `all`, and the cursor of the next page or ""."""
        start = _Position(*[*cursor.split("/", 3), "", "", ""][:4])
        listed: list[tuple[_Position, JobKind]] = []
        for section in (_FAILING, _OTHERS):
            if section >= start.section and len(listed) <= limit:
                first = max(start, _Position(section, "", "", ""))
                kinds = self._jobs.kinds
                found = await gather(self._following(kind, first, limit + 1) for kind in kinds)
                listed += sorted((p, k) for k, each in zip(kinds, found, strict=True) for p in each)
        keys = defaultdict(list)
        for position, kind in listed[:limit]:
            keys[kind].append(position.key)
        read = await gather(self._jobs.find_all(*each) for each in keys.items())
        jobs = {kind: iter(each) for kind, each in zip(keys, read, strict=True)}
        shown = [_info(k, p.key, job) for p, k in listed[:limit] if (job := next(jobs[k]))]
        return shown, "/".join(listed[limit - 1][0]) if len(listed) > limit else ""

    async def counts(self) -> tuple[Counter[JobState], set[JobState]]:
        """Return the number of jobs by state, and the states whose count may be too low."""
        counts: Counter[JobState] = Counter()
        incomplete: set[JobState] = set()

        async def count(kind: JobKind) -> None:
            failing = await self._jobs.first_due(kind, MAX_COUNTED, only_failing=True)
            due = await self._jobs.first_due(kind, MAX_COUNTED)
            counts["failing"] += len(failing)
            counts.update(
                "running" if job.lease else "waiting" for job in due if not job.is_failing
            )
            if len(failing) == MAX_COUNTED:
                incomplete.add("failing")
            if len(due) == MAX_COUNTED:
                incomplete.add("waiting")

        await gather(map(count, self._jobs.kinds))
        return counts, incomplete

    async def _following(self, kind: JobKind, start: _Position, limit: int) -> list[_Position]:
        """Return the sort keys of the next jobs of a kind after `start`, for paging through the job list.

        Only the section of `start` is searched: the failing jobs, or the others.
        """
        due_ms = int(start.due, 16) if re.fullmatch("[0-9a-f]+", start.due) else 0
        # At the same time, the jobs of an earlier kind come before `start`, and those of a later one after.
        if kind.name == start.kind:
            position = due_ms, f"{start.key}\0"
        else:
            position = due_ms + 1 if kind.name < start.kind else due_ms, ""
        is_failing = start.section == _FAILING
        found: list[_Position] = []
        while len(found) < limit:
            jobs = await self._jobs.first_due(kind, limit, position, only_failing=is_failing)
            for job in jobs:
                position = job.due_ms, f"{job.key}\0"
                if job.is_failing == is_failing:
                    due = f"{job.due_ms:012x}"
                    found.append(_Position(start.section, due, kind.name, job.key))
            if len(jobs) < limit:
                break
        return found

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
        version = await migrations.check()
        pending = [x.purpose for x in migrations.between(version.complete, migrations.latest)]
        older = [node.id for node in migrations.older_servers(nodes)] if pending else []
        can_roll_back = COMPATIBILITY_FLOOR <= version.begun < migrations.latest
        return DataStatus(
            version=version.complete,
            latest=migrations.latest,
            pending=pending,
            older_servers=older,
            can_roll_back=can_roll_back,
            deadline=await migrations.deadline() if can_roll_back and not older else None,
        )


def _info(kind: JobKind, key: str, job: Job) -> JobInfo:
    state: JobState = "failing" if job.failures else "running" if job.lease else "waiting"
    server = job.lease.server if job.lease else ""
    due = utc_time(job.due or 0.0)
    return JobInfo(
        kind=kind.name,
        key=key,
        purpose=Wording(kind.purpose).message(),
        state=state,
        due=due,
        failures=job.failures,
        error=job.error,
        server=server,
    )
