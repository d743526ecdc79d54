"""Runs large merges in a child process (`merge_child`).

Merging a tablet of 50 MB in small cells takes a second of processor time. In the server, even in slices, this
halves the throughput of requests. With a child process, it stays the same while a processor core is free.

The child reads tables, which never change, and writes a file to which the manifest does not refer yet. If the
parent or the child is killed, the file is removed at the next start.
"""

from __future__ import annotations

import contextlib
import os
import sys
from typing import Any, Final

import msgspec
from twisted.internet.defer import Deferred
from twisted.internet.error import ProcessDone, ProcessExitedAlready
from twisted.internet.protocol import ProcessProtocol
from twisted.python.failure import Failure

from penncloud.platform.errors import DiskError, DiskFull, PennCloudError
from penncloud.platform.python_children import child_environment, python_command
from penncloud.store.lsm.errors import TableDamaged
from penncloud.store.lsm.merge_job import InputDamaged, Merged, MergeFailed, MergeJob, MergeRequest

_CHILD: Final = "penncloud.store.lsm.merge_child"
_MAX_ERROR_BYTES: Final = 2000


class ChildFailed(PennCloudError):
    """The child process was killed or crashed."""


class ProcessMerger:
    """Implements `compaction.Merger`. `directory` is the data directory of the server."""

    def __init__(self, reactor: Any, directory: str) -> None:
        self._reactor = reactor
        self._directory = directory
        self._child: _ChildProtocol | None = None
        self._stopped = False

    def merge(self, job: MergeJob) -> Deferred[bool]:
        return Deferred.fromCoroutine(self._merge(job))

    async def _merge(self, job: MergeJob) -> bool:
        if self._stopped:
            raise ChildFailed("the server is stopping")
        request = msgspec.msgpack.encode(MergeRequest(self._directory, job))
        self._child = _ChildProtocol(request)
        self._reactor.spawnProcess(
            self._child,
            sys.executable,
            python_command(_CHILD),
            env=child_environment(os.environ),
        )
        try:
            data = await self._child.result
        finally:
            self._child = None
        match msgspec.msgpack.decode(data, type=Merged | InputDamaged | MergeFailed):
            case InputDamaged(path, offset, reason):
                raise TableDamaged(path, offset, reason)
            case MergeFailed(full, text):
                # Only the output can be affected, and it is discarded, so this is not a failed disk.
                raise DiskFull(text) if full else DiskError(text)
            case Merged(written):
                pass
        return written

    def stop(self) -> None:
        self._stopped = True
        if self._child is not None:
            self._child.kill()


class _ChildProtocol(ProcessProtocol):
    """Writes the request to the child's stdin. `result` fires with its stdout, or fails with ChildFailed."""

    transport: Any

    def __init__(self, request: bytes) -> None:
        self.result: Deferred[bytes] = Deferred()
        self._request = request
        self._output = b""
        self._errors = b""

    def connectionMade(self) -> None:
        self.transport.write(self._request)
        self.transport.closeStdin()

    def outReceived(self, data: bytes) -> None:
        self._output += data

    def errReceived(self, data: bytes) -> None:
        self._errors = (self._errors + data)[-_MAX_ERROR_BYTES:]

    def processEnded(self, reason: Failure) -> None:
        if reason.check(ProcessDone):
            self.result.callback(self._output)
        else:
            errors = self._errors.decode("utf-8", "replace")
            self.result.errback(ChildFailed(f"{reason.getErrorMessage()} {errors}".strip()))

    def kill(self) -> None:
        with contextlib.suppress(ProcessExitedAlready):
            self.transport.signalProcess("KILL")
