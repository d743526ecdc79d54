"""The process that forks each `render_child`: `render_parent LIFETIME_S`. `forking` starts it.

It has imported the decoders, which takes far longer than most files. It never reads a file, a name or a
result, so a child inherits nothing of another. A request is a message on stdin, a socket: the kind, with the
descriptors of a status socket and of the child's stdin, stdout and stderr. The child is killed when the
frontend writes to the status socket, or ends. Its exit code is written there, negative for a signal.
The reader's language and region can follow the kind, after spaces.

After its lifetime, the process refuses requests, and ends with its last child. That returns its memory, and
gives later children other addresses, which an exploit has to guess.

The agent's `fork_server` does not suit: it has loaded all servers, and does not keep its children.
"""

from __future__ import annotations

import gc
import json
import os
import select
import signal
import socket
import sys
import traceback
from collections.abc import Sequence
from contextlib import suppress
from typing import Final, NoReturn

from penncloud.services.previews import render_child
from penncloud.services.previews.scratch import Scratch

_MAX_MESSAGE_BYTES: Final = 100
_MEASURE_S: Final = 0.25


class _Parent:
    def __init__(self, requests: socket.socket) -> None:
        self._requests = requests
        # The status socket of each child by pid. A pid is not reused before `_reap` has removed it.
        self._children: dict[int, int] = {}
        self._scratches: dict[int, Scratch] = {}
        self._overfull: set[int] = set()
        self._signals, wakeup = os.pipe2(os.O_NONBLOCK)
        self._watched = {requests.fileno(), self._signals}
        signal.set_wakeup_fd(wakeup)
        signal.signal(signal.SIGCHLD, lambda *_: None)

    def serve(self, lifetime_s: float) -> None:
        # The lifetime begins with the first request, which therefore is never refused.
        self._accept()
        # Requests that were already sent can still be read.
        signal.signal(signal.SIGALRM, lambda *_: self._requests.shutdown(socket.SHUT_RD))
        signal.setitimer(signal.ITIMER_REAL, lifetime_s)
        while self._requests.fileno() in self._watched or self._children:
            timeout_s = _MEASURE_S if self._scratches else None
            ready, _, _ = select.select(self._watched, (), (), timeout_s)
            for pid, scratch in self._scratches.items():
                if scratch.is_overfull():
                    self._overfull.add(pid)
                    os.kill(pid, signal.SIGKILL)
            for pid, status in self._children.items():
                if status in ready:
                    self._watched.remove(status)
                    os.kill(pid, signal.SIGKILL)
            if self._signals in ready:
                os.read(self._signals, _MAX_MESSAGE_BYTES)
                self._reap()
            if self._requests.fileno() in ready:
                self._accept()

    def _accept(self) -> None:
        message, descriptors, _, _ = socket.recv_fds(self._requests, _MAX_MESSAGE_BYTES, 4)
        if not message:
            self._watched.remove(self._requests.fileno())
            return
        kind, *locale = message.decode().split()
        (status, *streams), own_pid = descriptors, os.getpid()
        render_child.prepare(kind)
        if locale:
            render_child.prepare_language(locale[0])
        # A garbage collection in the child would copy the pages of these objects.
        gc.freeze()
        scratch = None
        try:
            scratch = Scratch() if kind == "pdf" else None
            pid = os.fork()
        except OSError as error:
            if scratch:
                scratch.remove()
            _send(streams[2], f"cannot fork: {error}")
            os.close(status)
        else:
            if not pid:
                _run_child(kind, locale, streams, own_pid, scratch)
            if scratch:
                self._scratches[pid] = scratch
            self._children[pid] = status
            self._watched.add(status)
        for each in streams:
            os.close(each)

    def _reap(self) -> None:
        for pid in list(self._children):
            has_ended, outcome = os.waitpid(pid, os.WNOHANG)
            if has_ended:
                status = self._children.pop(pid)
                self._watched.discard(status)
                if scratch := self._scratches.pop(pid, None):
                    scratch.remove()
                code = os.waitstatus_to_exitcode(outcome)
                _send(status, str(render_child.TOO_LARGE if pid in self._overfull else code))
                self._overfull.discard(pid)
                os.close(status)


def _send(descriptor: int, text: str) -> None:
    with suppress(ConnectionError):  # The frontend has ended.
        os.write(descriptor, text.encode())


def _run_child(
    kind: str,
    locale: Sequence[str],
    streams: Sequence[int],
    parent_pid: int,
    scratch: Scratch | None,
) -> NoReturn:
    """Render the file on stdin, which follows a line with its path in JSON."""
    try:
        signal.set_wakeup_fd(-1)
        for standard, descriptor in enumerate(streams):
            os.dup2(descriptor, standard)
        # With the parent's sockets, a child could receive the files of others.
        os.closerange(len(streams), max(map(int, os.listdir("/proc/self/fd"))) + 1)
        render_child.limit_resources(kind)
        if scratch:
            os.chdir(scratch.path)
        if locale:
            render_child.set_locale(*locale)
        if os.getppid() == parent_pid:
            render_child.render_input(kind, json.loads(sys.stdin.buffer.readline()))
    except Exception:  # noqa: BLE001 - the frontend reports it
        traceback.print_exc()
    finally:
        os._exit(1)


def main() -> None:
    # Ctrl-C in a terminal must reach only the frontend.
    os.setpgid(0, 0)
    _Parent(socket.socket(fileno=0)).serve(float(sys.argv[1]))
    os._exit(0)  # without the libraries' cleanup


if __name__ == "__main__":
    main()
