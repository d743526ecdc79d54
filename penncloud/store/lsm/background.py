"""Background work in the reactor: a queue of jobs on tablets, and time slices for long jobs."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Collection
from typing import Any, Final

from twisted.internet.defer import Deferred, fail
from twisted.internet.interfaces import IDelayedCall, IReactorTime
from twisted.python.failure import Failure

from penncloud.store.lsm.errors import NoSuchTablet, Overloaded

# Duration of a time slice, and of the pause after it: background work uses at most half of the time.
_SLICE_S: Final = 0.002
_PAUSE_S: Final = 0.002
# Maximum number of steps (blocks of a table) in a slice.
_SLICE_STEPS: Final = 32
# Freeing fewer cells takes about one slice. More are freed in this number of slices.
MANY_CELLS: Final = 10_000
_FREEING_SLICES: Final = 16


class Pacer:
    """Divides long work into time slices, so that requests are answered in between.

    A thread would be worse: it holds the interpreter's lock for milliseconds at a time.

    Call `due` after every small step, and await `rest` if it returns true.
    """

    def __init__(self, clock: IReactorTime) -> None:
        self._clock = clock
        self._steps = 0
        self._started = clock.seconds()

    def due(self) -> bool:
        """Return whether the time slice is over. This is cheaper than an `await` per step."""
        self._steps += 1
        return self._steps >= _SLICE_STEPS or self._clock.seconds() - self._started >= _SLICE_S

    async def rest(self) -> None:
        """Pause, then start a new time slice."""
        waiting: Deferred[None] = Deferred()
        self._clock.callLater(_PAUSE_S, waiting.callback, None)
        await waiting
        self.restart()

    def restart(self) -> None:
        """Start a new time slice. Call this after waiting for something else."""
        self._steps = 0
        self._started = self._clock.seconds()


def free_in_slices(clock: IReactorTime, unused: list[Any] | dict[Any, Any]) -> None:
    """Empty a container in the background. Freeing all cells of a checkpoint takes up to 50 ms."""
    remove = unused.popitem if isinstance(unused, dict) else unused.pop
    count = len(unused) // _FREEING_SLICES + 1

    def free() -> None:
        for _ in range(min(count, len(unused))):
            remove()
        if unused:
            clock.callLater(_PAUSE_S, free)

    clock.callLater(_PAUSE_S, free)


class BackgroundWorker[J](ABC):
    """Runs jobs on tablets, one at a time. Subclasses choose and execute the jobs.

    Each job starts in a new reactor turn. After some failures, the next job starts `retry_s` seconds later.
    """

    def __init__(self, clock: Any, retry_s: float) -> None:
        self._clock = clock
        self._retry_s = retry_s
        # A job is running or about to start.
        self.is_running = False
        # No more jobs are started.
        self.is_closed = False
        self._retry: IDelayedCall | None = None
        # Tablets for which a job was requested, with the callers that wait for it.
        self._requested: dict[int, list[Deferred[None]]] = {}
        self._closing: list[Deferred[None]] = []

    # -- implemented by subclasses ------------------------------------------------------------

    @abstractmethod
    def _choose(self, requested: Collection[int]) -> tuple[int, J] | None:
        """Return the next job and its tablet, or None. Tablets in `requested` come first."""

    @abstractmethod
    async def _run(self, job: J) -> None:
        """Execute a job."""

    @abstractmethod
    def _must_pause(self, job: J, failure: Failure | None) -> bool:
        """Handle the result of a job. Return whether to back off before the next job."""

    @abstractmethod
    def _job_ended(self) -> None:
        """Called after each job, when `is_paused` is up to date."""

    # -- used by others -----------------------------------------------------------------------

    @property
    def is_paused(self) -> bool:
        """Whether the last job has failed and will be retried later."""
        return self._retry is not None

    def request(self, tablet: int) -> Deferred[None]:
        """Run a job on a tablet. Fires when it has ended, or fails with its error."""
        if self.is_closed:
            return fail(Overloaded("the engine is closing"))
        waiter: Deferred[None] = Deferred()
        self._requested.setdefault(tablet, []).append(waiter)
        self.check()
        return waiter

    def forget(self, tablet: int) -> None:
        """Cancel the requests for a tablet that was removed."""
        for waiter in self._requested.pop(tablet, []):
            waiter.errback(NoSuchTablet(tablet))

    def check(self) -> None:
        """Start a job if one is due."""
        if self.is_running or self.is_closed or self._retry is not None:
            return
        if self._choose(self._requested) is not None:
            self.is_running = True
            self._clock.callLater(0, self._start)

    def close(self) -> Deferred[None]:
        """Refuse new and waiting jobs. Fires when the current job has ended."""
        self.is_closed = True
        requested, self._requested = self._requested, {}
        for waiter in (waiter for waiters in requested.values() for waiter in waiters):
            waiter.errback(Overloaded("the engine is closing"))
        if self._retry is not None:
            self._retry.cancel()
            self._retry = None
        ended: Deferred[None] = Deferred()
        self._closing.append(ended)
        if not self.is_running:
            self._start_next()
        return ended

    # -- jobs ---------------------------------------------------------------------------------

    def _start(self) -> None:
        # The state may have changed since `check`, so the job is chosen again.
        chosen = None if self.is_closed else self._choose(self._requested)
        if chosen is None:
            self.is_running = False
            self._start_next()
            return
        tablet, job = chosen
        waiters = self._requested.pop(tablet, [])
        Deferred.fromCoroutine(self._run(job)).addBoth(self._finish, job, waiters)

    def _finish(self, result: Failure | None, job: J, waiters: list[Deferred[None]]) -> None:
        failure = result if isinstance(result, Failure) else None
        self.is_running = False
        if self._must_pause(job, failure) and not self.is_closed:
            self._retry = self._clock.callLater(self._retry_s, self._end_pause)
        self._job_ended()
        self._start_next()
        for waiter in waiters:
            if failure is None:
                waiter.callback(None)
            else:
                waiter.errback(failure)

    def _end_pause(self) -> None:
        self._retry = None
        self.check()

    def _start_next(self) -> None:
        self.check()
        if not self.is_running:
            closing, self._closing = self._closing, []
            for waiter in closing:
                waiter.callback(None)
