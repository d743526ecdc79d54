"""The job queue: background work that is recorded in the store, so that any frontend can run it.

A job has a kind and a key, often the name of an owner. Its handler gets only the key, finds in the data what
there is to do, and can be interrupted and repeated at any point. `runner` calls the handlers.

A request is the promise that a run *begins* at its time or later. So a job keeps the times of all its
requests, and a run takes only those that have passed when it begins. No run that begins earlier removes a
request, so a process can rely on a request until its time without reading it.

Each kind has its own row. A server never reads the kinds that it does not know, and a backlog of one kind
does not delay the others.
"""

from __future__ import annotations

import contextlib
import math
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping, Sequence
from functools import cached_property
from itertools import chain
from typing import Final

import msgspec
from attrs import evolve, frozen
from twisted.logger import Logger

from penncloud.platform.cache import ENTRY_BYTES, Cache
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n.encoding import decode_worded
from penncloud.platform.scheduling.long_work import chunks
from penncloud.platform.scheduling.wall_clock import is_ahead, is_pending
from penncloud.platform.stored import Stored
from penncloud.services.base.jobs.retention import ClockRecord, Retention
from penncloud.services.base.records import (
    TEXT,
    Column,
    Records,
    Row,
    RowKind,
    Slot,
    hex_digits,
    json_of,
    worded_json_of,
)
from penncloud.store.table import (
    Conflict,
    MutationResult,
    StorageFailed,
    SubOperation,
    Table,
    Unavailable,
)

# A request covers a change if it is this far ahead: the time for the mutation, and for clocks that differ.
MARGIN_S: Final = 60.0
MAX_REQUESTS: Final = 8
RUNS_PER_KIND: Final = 2
_MAX_REMEMBERED: Final = 20_000
_MAX_ATTEMPTS: Final = 16
# The change of a job takes up to seven of a mutation's 256 sub-operations.
_REQUESTED_AT_ONCE: Final = 36
# How long a user's change waits for the row of its job.
_REQUEST_DEADLINE_S: Final = 2.0

JOB_ROWS: Final = RowKind("jobs/{kind}", "The background work of one kind.")

# Does the work of a key. Returns the Unix time at which there is more to do, or None.
Handler = Callable[[str], Awaitable[float | None]]


class NoSuchJob(PennCloudError):
    """There is no job of this kind with this key."""


@frozen
class JobKind:
    """A type of background job. All jobs of a kind share one handler.

    name: in commands and metrics, such as `files-cleanup`.
    purpose: one sentence for administrators.
    delay_s: longest time from a change to the run, at least twice `MARGIN_S` for `Jobs.expect_change`.
    is_per_owner: the key is an owner, and a run without need is harmless. The sweep runs it for all owners.
    is_standing: each frontend requests a run with the empty key when it starts, for `delay_s` later.
    runs: how many one server runs at the same time. More suit a kind that mostly waits for other servers.
    paces_itself: `report_change` does not shorten the handler's own delays, which must be short.
    """

    name: str
    purpose: str
    delay_s: float = 300.0
    is_per_owner: bool = False
    is_standing: bool = False
    runs: int = RUNS_PER_KIND
    paces_itself: bool = False

    @property
    def row(self) -> bytes:
        return JOB_ROWS.row(self.name)


class Lease(Stored, frozen=True):
    """A server's claim on a job while it runs the job. `run` is unique among the runs of all servers."""

    server: str
    run: str
    renewals: int = 0


class Job(Stored, frozen=True, omit_defaults=True):
    """The stored state of a background job: requested runs, failures and lease. Times are Unix seconds."""

    requests: tuple[float, ...] = ()  # in ascending order
    again: float | None = (
        None  # as the handler has asked, or the end of the backoff after a failure
    )
    failures: int = 0  # since the last success
    error: str = ""  # of the last failure
    lease: Lease | None = None

    @property
    def due(self) -> float | None:
        """The time of the next run; None if there is nothing to do."""
        if self.failures or not self.requests:
            return self.again
        return self.requests[0] if self.again is None else min(self.again, self.requests[0])


def _decode(value: bytes) -> Job:
    try:
        return decode_worded(value, Job)
    except msgspec.MsgspecError as error:
        # A run is always allowed, and replaces the cell.
        return Job(again=0.0, failures=1, error=f"the state of the job is damaged: {error}")


# Orders the jobs of a kind: the time of the next run in milliseconds, or 0 during a run, and the key.
Position = tuple[int, str]

_STATE: Final = evolve(worded_json_of(Job), decode=_decode)
_POSITION: Final = hex_digits(12), TEXT
_JOBS: Final = JOB_ROWS.columns(
    "job/KEY", _STATE, "the times of the next runs, the last error, and the lease"
)
_DUE: Final = JOB_ROWS.columns(
    "due/MS/KEY", _STATE, "lease and failures. MS is the next run, or 0 during a run", key=_POSITION
)
_FAILING: Final = JOB_ROWS.columns(
    "failing/MS/KEY", _STATE, "like `due`, only if the last run has failed", key=_POSITION
)
_CLOCK: Final = JOB_ROWS.column(
    "clock",
    json_of(ClockRecord),
    "only in `jobs/clock`: the gaps in the wall clock, which count toward no retention period",
)


@frozen
class DueJob:
    """An entry in the index that orders the background jobs of one kind by due time.

    Running jobs come first, and their `due` is 0.
    """

    due_ms: int
    key: str
    lease: Lease | None
    is_failing: bool

    @property
    def due(self) -> float:
        return self.due_ms / 1000


class Jobs:
    """Schedules jobs, and reads and changes their state. The methods raise Unavailable.

    `declarations` returns the kinds to list and run, as `Feature.jobs` does. It is called at the first use,
    because the features are built later. Scheduling does not need it. `username` is the `current_username`
    of the jobs.
    """

    _log = Logger()

    def __init__(
        self,
        table: Table,
        environment: Environment,
        declarations: Callable[[], Iterable[Mapping[JobKind, Handler | None]]] = tuple,
        username: Callable[[str], str] = str,
    ) -> None:
        self._table = table
        self._now = environment.now
        self._declarations = declarations
        self.username = username
        self.retention = Retention(JOB_ROWS.open(table, "clock"), _CLOCK, environment)
        # The time of a stored request by kind and key.
        self._requested: Cache[tuple[str, str], float] = Cache(
            "requested_jobs", _MAX_REMEMBERED * ENTRY_BYTES
        )

    @cached_property
    def _declared(self) -> Mapping[JobKind, Handler | None]:
        declared: dict[JobKind, Handler | None] = {}
        for handlers in self._declarations():
            for kind, handler in handlers.items():
                if any(kind.name == known.name for known in declared):
                    raise ValueError(f"the job kind {kind.name} is declared twice")
                declared[kind] = handler
        return declared

    @cached_property
    def kinds(self) -> Sequence[JobKind]:
        return list(self._declared)

    @cached_property
    def handlers(self) -> Mapping[JobKind, Handler]:
        return {kind: handler for kind, handler in self._declared.items() if handler is not None}

    @property
    def owner_kinds(self) -> list[JobKind]:
        return [kind for kind in self.kinds if kind.is_per_owner]

    async def schedule(self, kind: JobKind, key: str = "", delay_s: float = 0.0) -> None:
        """Request a run that begins after `delay_s`. The request is durable when this returns."""
        await self._request(kind, key, delay_s, delay_s)

    async def schedule_within(self, kind: JobKind, key: str, delay_s: float) -> None:
        """Request a run that begins within `delay_s`. An existing earlier request is enough."""
        await self._request(kind, key, 0.0, delay_s)

    async def schedule_owner(self, owner: str) -> None:
        """Schedule every per-owner background job (`owner_kinds`) for one owner, to run now."""
        for kind in self.owner_kinds:
            await self._request(kind, owner, 0.0, 0.0, is_likely_new=True)

    async def mutate(
        self, row: Row, operations: Sequence[SubOperation], kind: JobKind, key: str
    ) -> MutationResult:
        """Schedule a job, and then execute the row mutation whose result that job has to process.

        See `expect_change` and `Table.mutate`.
        """
        await self.expect_change(kind, key)
        return await row.mutate(operations)

    async def expect_change(self, kind: JobKind, key: str) -> None:
        """Request a run within `kind.delay_s` that will see the change the caller is about to make.

        All changes until `MARGIN_S` before the run share the request, and cost no call to the store.

        This raises nothing if the request cannot be stored, because users must be able to work, and to
        delete, while one tablet is down or the disks are full. The next change or the sweep makes up for it.
        """
        await self._share_request(kind, key, MARGIN_S)

    async def prepare_changes(self, kind: JobKind, keys: Iterable[str]) -> None:
        """Store the requests of `expect_change` for many keys in few mutations, so that it finds them.

        After a failure, `expect_change` stores what is missing. For many members of a list, this saves a
        fifth of a delivery's CPU time.
        """
        row = self._row(kind).with_deadline(_REQUEST_DEADLINE_S)
        missing = (key for key in keys if not self._is_requested(kind, key, MARGIN_S))
        for some in chunks(missing, _REQUESTED_AT_ONCE):
            request = _Request(kind, self._now(), MARGIN_S, kind.delay_s)
            try:
                slots = await row.read_many([_JOBS[key] for key in some])
                jobs = [request.added_to(each.value_or(Job())) for each in slots]
                if operations := [*chain(*map(_replacement, some, slots, jobs, strict=True))]:
                    await row.mutate(operations)
            except Conflict:
                continue
            except Unavailable, StorageFailed:
                return
            for key, job in zip(some, jobs, strict=True):
                self._requested.put((kind.name, key), request.time_in(job))

    async def report_change(self, kind: JobKind, key: str) -> None:
        """Request a job run within `kind.delay_s`, to process a change that the caller has already stored.

        A crash, or clocks that differ, can lose the request. So this is only for doing work sooner.

        See also `expect_change`, which is called before the change.
        """
        await self._share_request(kind, key, 0.0)

    def _is_requested(self, kind: JobKind, key: str, margin_s: float) -> bool:
        at = self._requested.get((kind.name, key)) or 0.0
        return is_pending(at, self._now() + margin_s, kind.delay_s)

    async def _share_request(self, kind: JobKind, key: str, margin_s: float) -> None:
        if self._is_requested(kind, key, margin_s):
            return
        name = kind.name, key
        try:
            at = await self._request(kind, key, margin_s, kind.delay_s, _REQUEST_DEADLINE_S)
        except (Unavailable, StorageFailed) as error:
            self._log.warn("cannot schedule {job}: {error}", job=" ".join(name), error=str(error))
            return
        self._requested.put(name, at)

    async def cancel(self, kind: JobKind, key: str = "") -> None:
        """Delete a job whose data is gone. A run in progress stops at the next renewal of its lease."""
        self._requested.discard((kind.name, key))
        await self.change(kind, key, lambda _: Job())

    async def retry(self, kind: JobKind, key: str = "") -> None:
        """Make a job due now, even during the backoff after a failure. Raises NoSuchJob."""

        def make_due(job: Job) -> Job:
            if job.due is None:
                raise NoSuchJob(f"there is no job {kind.name} {key}".rstrip())
            return msgspec.structs.replace(job, again=self._now())

        await self.change(kind, key, make_due)

    async def make_all_due(self, kind: JobKind) -> None:
        """Let each handler compute its next time again, because the clock was wrong."""
        now = self._now()

        def make_due(job: Job) -> Job:
            if job.due is None:
                return job
            # Requests of other kinds can be for a date that a user has chosen.
            latest = now + kind.delay_s if kind.is_standing else math.inf
            requests = tuple(at for at in job.requests if not is_ahead(at, latest))
            return msgspec.structs.replace(job, requests=requests, again=now)

        async for key, _ in self.all(kind):
            await self.change(kind, key, make_due)

    async def find(self, kind: JobKind, key: str = "") -> Job | None:
        return await self._row(kind).get(_JOBS[key])

    async def all(self, kind: JobKind, prefix: str = "") -> AsyncIterator[tuple[str, Job]]:
        """Yield the jobs of a kind whose keys start with `prefix`, in the order of the keys."""
        async for each in self._row(kind).scan(_JOBS.starting_with(prefix) if prefix else _JOBS):
            yield each.key, each.value

    async def find_all(self, kind: JobKind, keys: Sequence[str]) -> list[Job | None]:
        return await self._row(kind).get_many([_JOBS[key] for key in keys])

    async def first_due(
        self, kind: JobKind, limit: int, start: Position = (0, ""), *, only_failing: bool = False
    ) -> list[DueJob]:
        """Return up to `limit` jobs of a kind from the cursor `start`: running ones, then by due time."""
        found = await self._row(kind).take((_FAILING if only_failing else _DUE).since(start), limit)
        return _due_jobs(found)

    async def peek(self, kind: JobKind, limit: int) -> tuple[list[DueJob], bool]:
        """Return a kind's running and next due jobs, and whether any of its jobs is failing, in one read.

        The jobs are the first `limit` of `first_due`.
        """
        loaded = await self._row(kind).load((), (_DUE.first(limit), _FAILING.first(1)))
        return _due_jobs(loaded.page(_DUE)), bool(loaded.page(_FAILING))

    async def delete_if_stray(self, kind: JobKind, entry: DueJob) -> None:
        """Delete an index entry that belongs to no job. A damaged cell can leave such an entry."""
        row, position = self._row(kind), (entry.due_ms, entry.key)
        job = await row.read(_JOBS[entry.key])
        if job.value is None or _DUE[position] not in _index_columns(entry.key, job.value):
            strays = _DUE[position].delete(), _FAILING[position].delete()
            with contextlib.suppress(Conflict):
                await row.mutate([job.if_unchanged(), *strays])

    async def change(
        self,
        kind: JobKind,
        key: str,
        change: Callable[[Job], Job],
        deadline_s: float | None = None,
        *,
        is_likely_new: bool = False,
    ) -> Job:
        """Atomically replace a job by `change(job)`, and return the new job. `Job()` stands for no job.

        `is_likely_new` saves the read for a change that would create the job. A conflict has a stored one.
        """
        row, column = self._row(kind).with_deadline(deadline_s), _JOBS[key]
        stored = Slot(column, None) if is_likely_new else await row.read(column)
        for _ in range(_MAX_ATTEMPTS):
            new = change(stored.value_or(Job()))
            if not (operations := _replacement(key, stored, new)):
                return new
            try:
                await row.mutate(operations)
            except Conflict as conflict:
                stored = column.found_by(conflict)
            else:
                return new
        raise Unavailable("too many concurrent changes of a job")

    def _row(self, kind: JobKind) -> Row:
        return JOB_ROWS.open(self._table, kind.name)

    async def _request(
        self,
        kind: JobKind,
        key: str,
        earliest_s: float,
        latest_s: float,
        deadline_s: float | None = None,
        *,
        is_likely_new: bool = False,
    ) -> float:
        """Request a job run in `latest_s`, unless one is already due from `earliest_s` to `latest_s`.

        Return the time of the run.
        """
        request = _Request(kind, self._now(), earliest_s, latest_s)
        job = await self.change(
            kind, key, request.added_to, deadline_s, is_likely_new=is_likely_new
        )
        return request.time_in(job)


@frozen
class _Request:
    """A request for a run from `earliest_s` to `latest_s` after `now`."""

    kind: JobKind
    now: float
    earliest_s: float
    latest_s: float

    def added_to(self, job: Job) -> Job:
        if self._suitable(job):
            return job
        requests = sorted((*job.requests, self.now + self.latest_s))
        if len(requests) > MAX_REQUESTS:
            # Drop the request that is closest to its successor. That delays a run the least.
            del requests[min(range(MAX_REQUESTS), key=lambda i: requests[i + 1] - requests[i])]
        return msgspec.structs.replace(job, requests=tuple(requests))

    def time_in(self, job: Job) -> float:
        """Return the time of the run, given the job to which the request was added."""
        return max(self._suitable(job), default=self.now + self.latest_s)

    def _suitable(self, job: Job) -> list[float]:
        now, earliest_s, latest_s = self.now, self.earliest_s, self.latest_s
        is_pausing = job.again is not None and job.lease is None and not job.failures
        if self.kind.paces_itself and is_pausing and earliest_s == 0 < latest_s:
            return [now]  # Not `again`, which an earlier run would replace.
        return [at for at in job.requests if now + earliest_s <= max(at, now) <= now + latest_s]


def _replacement(key: str, stored: Slot[Job], new: Job) -> list[SubOperation]:
    """Return the operations that replace a job and its index entries, or none if it stays the same."""
    old = stored.value_or(Job())
    if new == old:
        return []
    operations: list[SubOperation] = [stored.if_unchanged()]
    if old.due is not None:
        operations += (each.delete() for each in (stored.column, *_index_columns(key, old)))
    if new.due is not None:
        summary = Job(failures=new.failures, lease=new.lease)
        operations += stored.column.put(new), *(x.put(summary) for x in _index_columns(key, new))
    return operations


def _due_jobs(records: Records[Position, Job]) -> list[DueJob]:
    jobs = zip(records.keys(), records.values(), strict=True)
    return [DueJob(*position, job.lease, job.failures > 0) for position, job in jobs]


def _index_columns(key: str, job: Job) -> list[Column[Job]]:
    due = 0.0 if job.lease is not None else job.due or 0.0
    position = int(max(due, 0.0) * 1000), key
    return [_DUE[position], _FAILING[position]] if job.failures else [_DUE[position]]
