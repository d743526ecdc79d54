"""The real environment of a process: clocks, random numbers and threads."""

from __future__ import annotations

import contextlib
import ctypes
import os
import random
import secrets
import signal
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, ClassVar, Final, TypeVar

from twisted.internet.defer import Deferred, fail
from twisted.python.threadpool import ThreadPool

from penncloud.platform.allocator import keep_freed_memory
from penncloud.platform.capacity import usable_cores, usable_memory_bytes
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.resources import connection_limit, raise_descriptor_limit
from penncloud.platform.scheduling.long_work import IdleQueue
from penncloud.platform.tls import Credentials

_T = TypeVar("_T")

# prctl(2): set the signal that this process receives when its parent ends.
_PR_SET_PDEATHSIG: Final = 1
# prctl(2): set whether descendants whose parent has ended become children of this process.
_PR_SET_CHILD_SUBREAPER: Final = 36
# While a thread computes, the reactor waits this long for the interpreter's lock after each system call. A
# small request makes dozens of them, and Python's default is 5 ms.
SWITCH_INTERVAL_S: Final = 0.0001


def use_monotonic_clock(reactor: Any) -> None:
    """Make the reactor's timers independent of the wall clock. Call this before the first timer.

    By default, timers stop for an hour if the wall clock is set back by an hour.
    """
    reactor.seconds = time.monotonic


def choose_reactor(name: str) -> None:
    """Install the reactor that `[cluster] reactor` names, unless `twistd --reactor` has installed one.

    Without epoll, Twisted chooses the reactor.
    """
    if name != "prompt" or "twisted.internet.reactor" in sys.modules:
        return
    try:
        from penncloud.platform.scheduling import prompt_reactor
    except ImportError:
        return
    prompt_reactor.install()


def real_environment(reactor: Any, credentials: Credentials | None = None) -> Environment:
    """Return the real clock, randomness and thread pools for a server, as opposed to test doubles.

    It first adjusts the memory, threads and open files of this process.
    """
    keep_freed_memory()
    sys.setswitchinterval(SWITCH_INTERVAL_S)
    idle_queue = IdleQueue(reactor)
    return Environment(
        reactor=reactor,
        now=time.time,
        random=random.Random(secrets.randbits(64)),
        entropy=secrets.token_bytes,
        run_in_thread=BoundedThreadPool(reactor),
        hash_in_thread=BoundedThreadPool(reactor),
        max_clients=raise_descriptor_limit(),
        max_connections=connection_limit(usable_cores(), usable_memory_bytes()),
        credentials=credentials,
        give_way=idle_queue.wait,
        busy_s=idle_queue.busy_s,
    )


class TooManyCalls(PennCloudError):
    """The thread pool has no room for another call; nothing was done."""

    retryable: ClassVar[bool] = True


class BoundedThreadPool:
    """Thread pool with a limited queue. It runs as long as the reactor.

    At most `workers` calls run and `waiting` calls wait. Another call fails with TooManyCalls.
    """

    def __init__(self, reactor: Any, workers: int = 2, waiting: int = 64) -> None:
        self._reactor = reactor
        self._limit = workers + waiting
        self._pending = 0
        self._pool = ThreadPool(minthreads=0, maxthreads=workers, name="penncloud")
        reactor.callWhenRunning(self._pool.start)
        reactor.addSystemEventTrigger("during", "shutdown", self._pool.stop)

    def __call__(self, f: Callable[..., _T], *args: Any, **kwargs: Any) -> Deferred[_T]:
        if self._pending >= self._limit:
            return fail(TooManyCalls("too many calls wait for a thread"))
        self._pending += 1
        result: Deferred[_T] = Deferred()

        def finished(has_succeeded: bool, value: Any) -> None:
            fire = result.callback if has_succeeded else result.errback
            self._reactor.callFromThread(self._finish, fire, value)

        self._pool.callInThreadWithCallback(finished, f, *args, **kwargs)
        return result

    def _finish(self, fire: Callable[[Any], None], value: Any) -> None:
        # A cancelled call counts until now, because it has used its thread.
        self._pending -= 1
        fire(value)


def end_with_parent(parent_pid: int) -> None:
    """Let the kernel send SIGTERM to this process when its parent ends for any reason.

    Raises SystemExit if the parent has already ended.
    """
    _prctl(_PR_SET_PDEATHSIG, signal.SIGTERM)
    if os.getppid() != parent_pid:
        raise SystemExit("the parent process has ended")


@contextlib.contextmanager
def adopting_orphans() -> Iterator[None]:
    """Within the block, make this process the subreaper: the new parent of its orphaned descendants."""
    _prctl(_PR_SET_CHILD_SUBREAPER, 1)
    try:
        yield
    finally:
        _prctl(_PR_SET_CHILD_SUBREAPER, 0)


def _prctl(option: int, value: int) -> None:
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.prctl(option, value, 0, 0, 0) != 0:
        error = ctypes.get_errno()
        raise OSError(error, f"prctl({option}): {os.strerror(error)}")


def set_command_line(arguments: Sequence[str]) -> None:
    """Change the arguments that `ps` shows for this process.

    They are truncated to the size of the original ones, whose memory they replace.
    """
    stat = Path("/proc/self/stat").read_text("utf-8", "replace")
    # Fields 48 and 49 of proc_pid_stat(5), counted from the third one.
    start, end = map(int, stat.rpartition(")")[2].split()[45:47])
    text = b"".join(os.fsencode(argument) + b"\0" for argument in arguments)
    size = end - start
    ctypes.memmove(start, text[: size - 1].ljust(size, b"\0"), size)
