"""Runs jobs: in frontends when they are due, and in commands that wait for one.

A run has a lease, which it renews. Since the clocks of servers differ, another server ends a lease only after
it has seen it unchanged for `LEASE_S` on its own monotonic clock. A run counts from before its last renewal
was sent, and is cancelled before that. A run that has lost its lease counts as a failure, so a job that
crashes its server gets the same exponential backoff as one that raises an error.
"""

from __future__ import annotations

import contextlib
import itertools
import math
from collections import Counter
from collections.abc import Callable, Coroutine
from typing import Any, Final, TypeVar

from msgspec.structs import replace
from twisted.internet.defer import CancelledError, Deferred, DeferredList
from twisted.internet.task import deferLater
from twisted.logger import Logger

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import current_username, message_of, shortened_cause, tr
from penncloud.platform.scheduling.wall_clock import ClockWatch, is_ahead
from penncloud.services.base.jobs.migrator import SWEEP
from penncloud.services.base.jobs.queue import JOB_ROWS, DueJob, Job, JobKind, Jobs, Lease
from penncloud.store.table import Subscription, Table, Unavailable

LEASE_S: Final = 15.0
RENEW_S: Final = 4.0
# The backoff after failures, which doubles each time.
FIRST_PAUSE_S: Final = 5.0
LONGEST_PAUSE_S: Final = 3600.0
MAX_ERROR_CHARACTERS: Final = 500
# Time between two reads of a row that changes all the time. It also spreads a backlog over time.
_READ_PAUSE_S: Final = 0.1
# That allows 20 runs a second. The pause is shorter while jobs wait too long, and runs keep ending.
_LATE_S: Final = 60.0
_LATE_READ_PAUSE_S: Final = 0.01
# A row that does not change is read this often, because the wall clock may have been set.
_LONGEST_WAIT_S: Final = 900.0
# Another server may have had a wrong clock, and have stopped before its correction.
_CLOCK_CHECK_S: Final = 3600.0
_RETRY_S: Final = 5.0
_POLL_S: Final = 0.5
_RELEASE_DEADLINE_S: Final = 1.0
_STOP_S: Final = 2.0
_JOBS_PER_READ: Final = 100

_T = TypeVar("_T")

_log = Logger()


class JobRunner:
    """Runs the jobs of the declared kinds. `server` is shown to administrators; `incarnation` is unique."""

    def __init__(
        self, jobs: Jobs, table: Table, environment: Environment, server: str, incarnation: int
    ) -> None:
        self._jobs = jobs
        self._table = table
        self._environment = environment
        self._clock = environment.reactor
        self._server = server
        self._run_ids = (f"{incarnation:x}.{number}" for number in itertools.count())
        self._watches: list[Subscription] = []
        self._tasks: list[Deferred[None]] = []
        self._running: Counter[JobKind] = Counter()
        self._changed: dict[JobKind, Deferred[None]] = {}
        self._late_start_at: dict[JobKind, float] = {}
        self._is_stopped = False
        # Ended runs by the name of their kind, and "success" or "failure".
        self.outcomes: Counter[tuple[str, str]] = Counter()
        self.first_due: dict[JobKind, list[DueJob]] = {}  # as last read

    def start(self) -> None:
        """Start running jobs as they become due."""
        for kind in self._jobs.handlers:
            self._watch(kind)
            self._spawn(self._serve(kind))
        if SWEEP in self._jobs.handlers:
            self._spawn(self._follow_clock())

    async def stop(self) -> None:
        """Interrupt the runs, and leave their jobs to other servers."""
        self._is_stopped = True
        while self._watches:
            self._watches.pop().stop()
        tasks = list(self._tasks)
        for task in tasks:
            task.cancel()
        # A handler may catch the error of its cancellation and go on. Then its lease expires.
        ended: Deferred[Any] = Deferred()
        DeferredList(tasks).chainDeferred(ended)
        await ended.addTimeout(_STOP_S, self._clock, onTimeoutCancel=lambda *_: None)

    async def run_now(self, kind: JobKind, key: str = "") -> float | None:
        """Run a job in this process, due or not, and return or raise what its handler does.

        If another process is running it, wait until that has ended or died. If this one fails or dies, the
        frontends continue. Raises Unavailable.
        """
        seen: dict[Lease, float] = {}
        while (run := await self._claim(kind, key, only_if_due=False)) is None:
            job = await self._jobs.find(kind, key)
            if job is not None and job.lease is not None:
                seen = {job.lease: seen.get(job.lease, self._clock.seconds())}
                await self._end_if_expired(kind, key, job.lease, seen[job.lease])
                await deferLater(self._clock, _POLL_S)
        return await self._execute(kind, key, *run)

    # -- finding due jobs ------------------------------------------------------------------------------

    def _watch(self, kind: JobKind) -> None:
        row = JOB_ROWS.open(self._table, kind.name)
        self._watches.append(row.watch(lambda _: self._wake(kind)))

    def _wake(self, kind: JobKind) -> None:
        changed = self._changed.pop(kind, None)
        if changed is not None and not changed.called:
            changed.callback(None)

    async def _serve(self, kind: JobKind) -> None:
        is_requested = not kind.is_standing
        seen: dict[Lease, float] = {}
        while True:
            changed = self._changed[kind] = Deferred()
            wait_s = _RETRY_S
            try:
                if not is_requested:
                    await self._jobs.schedule(kind, "", kind.delay_s)
                    is_requested = True
                wait_s = await self._start_due(kind, seen)
            except PennCloudError as error:
                _log.info("jobs {kind} have to wait: {error}", kind=kind.name, error=str(error))
            except CancelledError:
                raise
            except Exception:  # noqa: BLE001 - a damaged cell can be repaired while the server runs
                _log.failure("cannot read the jobs {kind}", kind=kind.name)
                wait_s = _LONGEST_WAIT_S
            if self._is_stopped:
                return  # Network clients report a cancellation as another error.
            now = self._clock.seconds()
            is_late = now - self._late_start_at.get(kind, -math.inf) < _READ_PAUSE_S
            next_read_at = now + (_LATE_READ_PAUSE_S if is_late else _READ_PAUSE_S)
            changed.addTimeout(wait_s, self._clock, onTimeoutCancel=lambda *_: None)
            await changed
            await deferLater(self._clock, max(0.0, next_read_at - self._clock.seconds()))

    async def _start_due(self, kind: JobKind, seen: dict[Lease, float]) -> float:
        """Start the due jobs of a kind, and return the seconds until the next one is due.

        `seen` has the time at which each lease was first read.
        """
        entries = self.first_due[kind] = await self._read_first(kind, len(seen))
        for ended in seen.keys() - {entry.lease for entry in entries}:
            del seen[ended]
        wait_s = _LONGEST_WAIT_S
        for entry in entries:
            if entry.lease is not None:
                since = seen.setdefault(entry.lease, self._clock.seconds())
                wait_s = min(
                    wait_s, await self._end_if_expired(kind, entry.key, entry.lease, since)
                )
            elif self._running[kind] == kind.runs:
                break
            elif (due_in_s := entry.due - self._environment.now()) > 0:
                return min(wait_s, due_in_s)
            elif (run := await self._claim(kind, entry.key, only_if_due=True)) is not None:
                if -due_in_s > _LATE_S:
                    self._late_start_at[kind] = self._clock.seconds()
                self._spawn(self._run_in_background(kind, entry.key, *run))
            else:
                await self._jobs.delete_if_stray(kind, entry)
                wait_s = 0.0
        return wait_s

    async def _read_first(self, kind: JobKind, known_leases: int) -> list[DueJob]:
        """Return the running jobs and the next due jobs: one more than this server can start, if possible."""
        limit = min(known_leases + 2 * kind.runs + 1, _JOBS_PER_READ)
        entries, has_failing = await self._jobs.peek(kind, limit)
        waiting = sum(entry.lease is None for entry in entries)
        # The metrics count the failing ones.
        if has_failing or (len(entries) == limit and waiting <= kind.runs):
            return await self._jobs.first_due(kind, _JOBS_PER_READ)
        return entries

    def _spawn(self, coroutine: Coroutine[Any, Any, None]) -> None:
        task = Deferred.fromCoroutine(coroutine)
        self._tasks.append(task)
        task.addErrback(lambda failure: failure.trap(CancelledError))
        task.addErrback(lambda failure: _log.failure("the job runner has failed", failure))
        task.addCallback(lambda _: self._tasks.remove(task))

    # -- wrong clocks ----------------------------------------------------------------------------------

    async def _follow_clock(self) -> None:
        clock = ClockWatch(self._environment)
        while True:
            pause_s = _RETRY_S
            with contextlib.suppress(PennCloudError):
                await self._jobs.retention.note_time()
                await self._reschedule_if_set_back()
                pause_s = _CLOCK_CHECK_S
            if self._is_stopped:
                return
            if await clock.wait(pause_s):
                for kind in self._jobs.handlers:
                    self._wake(kind)

    async def _reschedule_if_set_back(self) -> None:
        """Make all jobs due if they were scheduled by a clock that was ahead.

        The sweep shows that, because it always exists and has a known pause. So it is changed last.
        """
        sweep = await self._jobs.find(SWEEP) or Job()
        latest = self._environment.now() + (LONGEST_PAUSE_S if sweep.failures else SWEEP.delay_s)
        if is_ahead(max((sweep.again or 0.0, *sweep.requests)), latest):
            _log.warn("a clock was ahead, or this one is behind: all jobs run now")
            for kind in sorted(self._jobs.kinds, key=lambda each: each == SWEEP):
                await self._jobs.make_all_due(kind)

    # -- one run ---------------------------------------------------------------------------------------

    async def _claim(
        self, kind: JobKind, key: str, *, only_if_due: bool
    ) -> tuple[Lease, float] | None:
        """Take the lease of an unleased job. Return the lease with its expiry on the reactor's clock."""
        lease, now = Lease(self._server, next(self._run_ids)), self._environment.now()
        valid_until = self._clock.seconds() + LEASE_S

        def claim(job: Job) -> Job:
            if job.lease is not None or (only_if_due and (job.due is None or job.due > now)):
                return job
            later = tuple(at for at in job.requests if at > now)
            return replace(job, requests=later, again=now, lease=lease)

        job = await self._jobs.change(kind, key, claim)
        return (lease, valid_until) if job.lease == lease else None

    async def _run_in_background(
        self, kind: JobKind, key: str, lease: Lease, valid_until: float
    ) -> None:
        self._running[kind] += 1
        try:
            await self._execute(kind, key, lease, valid_until)
        except PennCloudError as error:
            _log.warn("job {kind} {key} failed: {error}", kind=kind.name, key=key, error=str(error))
        except CancelledError:
            pass  # `stop` has interrupted it.
        except Exception:  # noqa: BLE001 - damaged data of one job must not stop the others
            _log.failure("job {kind} {key} failed", kind=kind.name, key=key)
        self._running[kind] -= 1
        self._wake(kind)

    async def _execute(
        self, kind: JobKind, key: str, lease: Lease, valid_until: float
    ) -> float | None:
        """Call the handler, and store its outcome."""
        try:
            again = await self._call_handler(kind, key, lease, valid_until)
        except Exception as error:
            with contextlib.suppress(PennCloudError):  # Then the lease expires.
                if self._is_stopped:
                    await self._end(kind, key, lease, lambda job: job, _RELEASE_DEADLINE_S)
                else:
                    text = _error_text(error)
                    self.outcomes[kind.name, "failure"] += 1
                    await self._end(kind, key, lease, lambda job: self._failed(job, text))
            raise
        self.outcomes[kind.name, "success"] += 1
        await self._end(kind, key, lease, lambda job: _after_run(job, again))
        return again

    async def _call_handler(
        self, kind: JobKind, key: str, lease: Lease, valid_until: float
    ) -> float | None:
        """Call the handler while the lease is renewed. Raises Unavailable if the lease is lost."""

        async def call() -> float | None:
            current_username.set(self._jobs.username)
            return await self._jobs.handlers[kind](key)

        work = Deferred.fromCoroutine(call())
        keeping = Deferred.fromCoroutine(self._keep(kind, key, lease, valid_until))
        is_lost = False

        def interrupt(_: None) -> None:
            nonlocal is_lost
            is_lost = True
            work.cancel()

        def stop_keeping(outcome: _T) -> _T:
            keeping.cancel()
            return outcome

        keeping.addCallbacks(interrupt, lambda failure: failure.trap(CancelledError))
        work.addBoth(stop_keeping)
        try:
            return await work
        except CancelledError:
            if is_lost:
                raise Unavailable(
                    tr("the run was interrupted because its lease has ended")
                ) from None
            raise

    async def _keep(self, kind: JobKind, key: str, lease: Lease, valid_until: float) -> None:
        """Keep renewing a lease, and return when it is lost."""

        def renew(job: Job) -> Job:
            if job.lease is None or job.lease.run != lease.run:
                return job
            return replace(job, lease=replace(lease, renewals=job.lease.renewals + 1))

        while True:
            await deferLater(self._clock, max(0, min(RENEW_S, valid_until - self._clock.seconds())))
            before = self._clock.seconds()
            if before >= valid_until:
                return
            # A renewal is a read and a mutation, which both have to end in time.
            with contextlib.suppress(PennCloudError):
                job = await self._jobs.change(kind, key, renew, (valid_until - before) / 2)
                if job.lease is None or job.lease.run != lease.run:
                    return
                valid_until = before + LEASE_S

    async def _end(
        self,
        kind: JobKind,
        key: str,
        lease: Lease,
        outcome: Callable[[Job], Job],
        deadline_s: float | None = None,
    ) -> None:
        def end(job: Job) -> Job:
            is_own = job.lease is not None and job.lease.run == lease.run
            return replace(outcome(job), lease=None) if is_own else job

        await self._jobs.change(kind, key, end, deadline_s)

    async def _end_if_expired(self, kind: JobKind, key: str, lease: Lease, since: float) -> float:
        """End a lease if it is unchanged for too long. Return the seconds that it has left."""
        left_s: float = since + LEASE_S - self._clock.seconds()
        if left_s > 0:
            return left_s
        error = tr("{server} has stopped or lost the store during the run", server=lease.server)
        await self._jobs.change(
            kind, key, lambda job: self._failed(job, error) if job.lease == lease else job
        )
        return 0.0

    def _failed(self, job: Job, error: str) -> Job:
        pause_s = min(FIRST_PAUSE_S * 2 ** min(job.failures, 20), LONGEST_PAUSE_S)
        again = self._environment.now() + pause_s * self._environment.random.uniform(0.8, 1.0)
        return _after_run(job, again, job.failures + 1, error)


def _after_run(job: Job, again: float | None, failures: int = 0, error: str = "") -> Job:
    return replace(job, again=again, failures=failures, error=error, lease=None)


def _error_text(error: Exception) -> str:
    name = type(error).__name__
    text = message_of(error) if isinstance(error, PennCloudError) else f"{name}: {error}"
    return shortened_cause(text, MAX_ERROR_CHARACTERS) or name
