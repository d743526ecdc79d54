"""Helpers for concurrent coroutines and for concurrent changes of the store."""

from __future__ import annotations

import contextlib
import functools
from collections.abc import AsyncIterator, Callable, Coroutine, Hashable, Iterable
from contextvars import copy_context
from itertools import islice
from typing import Any, Final

from twisted.internet.defer import Deferred, DeferredList, DeferredSemaphore, succeed
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.interfaces import IReactorTime
from twisted.internet.task import deferLater
from twisted.python.failure import Failure

from penncloud.platform.environment import Environment
from penncloud.platform.scheduling.long_work import Pace
from penncloud.store.table import Conflict, Unavailable

# Each conflict means that another change has succeeded. Of two processes that keep changing the same cell,
# one can lose many times in a row.
_MAX_ATTEMPTS: Final = 64
MAX_LOCK_WAIT_S: Final = 30.0
MAX_LOCK_QUEUE: Final = 1000
MAX_WORKER_WAIT_S: Final = 3.0
_LOCK_POLL_S: Final = 0.01
# So many reads take about one time slice.
_READS_AT_ONCE: Final = 32


def retry_on_conflict[**P, T](
    function: Callable[P, Coroutine[Any, Any, T]],
) -> Callable[P, Coroutine[Any, Any, T]]:
    """Decorate a function that reads the store and writes conditionally, to retry it on Conflict.

    The function is called again when it raises Conflict, a limited number of times. Then Unavailable is
    raised.
    """

    @functools.wraps(function)
    async def retrying(*args: P.args, **kwargs: P.kwargs) -> T:
        for _ in range(_MAX_ATTEMPTS):
            with contextlib.suppress(Conflict):
                return await function(*args, **kwargs)
        raise Unavailable("too many concurrent changes")

    return retrying


async def gather[T](coroutines: Iterable[Coroutine[Any, Any, T]]) -> list[T]:
    """Run all coroutines concurrently and return their results.

    If some fail, wait for the others and raise the first failure.
    """
    coroutines = list(coroutines)
    if len(coroutines) <= 1:  # the usual case, in which Deferreds would only take time
        return [await coroutines[0]] if coroutines else []
    outcomes: list[Any] = [copy_context().run(begin, each) for each in coroutines]
    waiting = {at: each for at, each in enumerate(outcomes) if type(each) is Deferred}
    if waiting:
        ended = await DeferredList(waiting.values(), consumeErrors=True)
        for at, (_, outcome) in zip(waiting, ended, strict=True):
            outcomes[at] = outcome
    for outcome in outcomes:
        if isinstance(outcome, Failure):
            outcome.raiseException()
    return outcomes


def begin[T](coroutine: Coroutine[Any, Any, T]) -> T | Failure | Deferred[T]:
    """Start a coroutine. Return its result or Failure if it ends at once, otherwise a Deferred.

    Reads from a replica in this process do not wait, and take less time than creating a Deferred.
    """
    try:
        coroutine.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    except Exception:  # noqa: BLE001 - `gather` raises it
        return Failure()
    # An awaited Deferred yields itself again until it has a result.
    return Deferred.fromCoroutine(coroutine)


async def gather_limited[T](limit: int, coroutines: Iterable[Coroutine[Any, Any, T]]) -> list[T]:
    """Like `gather`, but run the coroutines in batches of `limit`.

    Pass a generator, so that no coroutine is created after a failure.
    """
    results: list[T] = []
    waiting = iter(coroutines)
    while group := list(islice(waiting, limit)):
        results += await gather(group)
    return results


async def gather_paced[T](
    environment: Environment, coroutines: Iterable[Coroutine[Any, Any, T]]
) -> AsyncIterator[T]:
    """Run many short reads like `gather_limited`, and yield their results. Other requests run in between.

    Reads from a replica in this process do not wait, so a plain loop over all accounts stalls the server.
    """
    pace, waiting = Pace(environment), iter(coroutines)
    while batch := list(islice(waiting, _READS_AT_ONCE)):
        for result in await gather(batch):
            yield result
        if len(batch) == _READS_AT_ONCE:
            await pace.step()


async def both[T, U](first: Coroutine[Any, Any, T], second: Coroutine[Any, Any, U]) -> tuple[T, U]:
    """Run two coroutines concurrently, like `gather`."""
    results: list[Any] = await gather((first, second))
    return results[0], results[1]


class KeyedLock:
    """An in-process lock per key. The number of waiters and their waiting time are bounded.

    Of many requests that change the same cell, only one succeeds in each round of reading and writing. With
    a lock, only different processes conflict.
    """

    def __init__(self, clock: IReactorTime, max_wait_s: float = MAX_LOCK_WAIT_S) -> None:
        self._clock = clock
        self._max_wait_s = max_wait_s
        self._queues: dict[Hashable, tuple[Deferred[None], set[Deferred[None]]]] = {}

    @contextlib.asynccontextmanager
    async def hold(self, *key: Hashable) -> AsyncIterator[bool]:
        """Hold the lock of a key, and yield whether the caller had to wait. Raises Unavailable."""
        chain, queued = self._queues.setdefault(key, (succeed(None), set()))
        if len(queued) >= MAX_LOCK_QUEUE:
            raise Unavailable("too many concurrent changes")
        started: Deferred[None] = Deferred()
        ended: Deferred[None] = Deferred()
        queued.add(ended)
        # A `DeferredLock` would recurse for each holder that ends without waiting for the store.
        chain.addCallback(started.callback).addCallback(lambda _: ended)
        try:
            if has_to_wait := not started.called:
                try:
                    await started.addTimeout(self._max_wait_s, self._clock)
                except DeferredTimeout as error:
                    raise Unavailable("earlier changes are still being stored") from error
            yield has_to_wait
        finally:
            queued.remove(ended)
            if not queued:
                del self._queues[key]
            ended.callback(None)


@contextlib.asynccontextmanager
async def exclude_other_workers(environment: Environment, *key: Hashable) -> AsyncIterator[None]:
    """Extend an in-process lock, which the caller holds for `key`, to all workers of the frontend.

    A worker that hangs must not block the others. So after MAX_WORKER_WAIT_S, this worker goes on without
    the lock, as another frontend would, and does not wait for it again until it has been free.
    Outside a worker, this does nothing.
    """
    memory, clock = environment.shared_memory, environment.reactor
    if memory is None:
        yield
        return
    deadline = clock.seconds() + MAX_WORKER_WAIT_S
    while not (is_locked := memory.try_lock(key)) and key not in memory.overdue_locks:
        if clock.seconds() >= deadline:
            memory.overdue_locks.append(key)
            break
        await deferLater(clock, _LOCK_POLL_S)
    if is_locked and key in memory.overdue_locks:
        memory.overdue_locks.remove(key)
    try:
        yield
    finally:
        if is_locked:
            memory.unlock(key)


class TaskPool:
    """Runs coroutines concurrently, at most `limit` at a time, until one of them fails."""

    def __init__(self, limit: int) -> None:
        self.failure: Failure | None = None
        self._limit = limit
        self._slots = DeferredSemaphore(limit)
        self._is_closed = False

    async def start(self, function: Callable[..., Coroutine[Any, Any, object]], *args: Any) -> None:
        """Wait for a free slot and start `function(*args)`. Raise the failure of an earlier task."""
        await self._slots.acquire()
        try:
            self.check()
        except BaseException:
            self._slots.release()
            raise
        task = Deferred.fromCoroutine(function(*args))
        task.addErrback(self._fail).addBoth(lambda _: self._slots.release())

    def check(self) -> None:
        """Raise the failure of a task, if there is one, or ValueError if the pool is closed."""
        if self.failure is not None:
            self.failure.raiseException()
        if self._is_closed:
            raise ValueError("already closed")

    async def finish(self) -> None:
        """Wait until all tasks have ended, start no more, and raise the failure if there is one."""
        await self.close()
        if self.failure is not None:
            self.failure.raiseException()

    async def close(self) -> None:
        """Start no more tasks and wait until all have ended."""
        self._is_closed = True
        await self.wait()

    async def wait(self) -> None:
        """Wait until the tasks that have been started have ended."""
        for _ in range(self._limit):
            await self._slots.acquire()
        for _ in range(self._limit):
            self._slots.release()

    def _fail(self, failure: Failure) -> None:
        self.failure = self.failure or failure
