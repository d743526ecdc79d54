"""Python programs in forks of one process, because the imports take most of the time of a command or server.

    with ForkedPython(["-m", "penncloud.cli", "status"], env=..., stdout=subprocess.PIPE) as process:
        ...

That process, `fork_parent`, has imported PennCloud. A program still has its own process, arguments,
environment, working directory, standard streams and namespaces. It is no child of this process.
"""

from __future__ import annotations

import json
import os
import socket
import subprocess
import sys
import threading
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

# Python reads the variables with these beginnings when it starts.
_EARLY_VARIABLES = ("PYTHON", "LANG", "LC_", "TZ")
# Room for the command line of a program. Agents and servers are recognized by it.
_PADDING = " " * 4096
_PARENT = str(Path(__file__).absolute().with_name("fork_parent.py"))
_PARENTS_LOCK = threading.Lock()
_parents: dict[frozenset[tuple[str, str]], tuple[socket.socket, subprocess.Popen[bytes]]] = {}


class ForkedPython(subprocess.Popen[Any]):
    """`Popen` for `python -m MODULE ...` or `python -c CODE ...`. `arguments` begins with `-m` or `-c`.

    `namespaces` has the files of those that the program enters, by their kind: "net" or "mount". Without one
    for the network, the program has that of the calling thread.
    """

    def __init__(
        self, arguments: Sequence[str], *, namespaces: Mapping[str, str] = {}, **options: Any
    ) -> None:
        self._namespaces = {"net": "/proc/thread-self/ns/net", **namespaces}
        super().__init__([sys.executable, *arguments], **options)

    def _execute_child(self, command, _program, _before, _close, _passed, cwd, env, *more) -> None:
        ends = more[3:9]
        streams = [ends[0], ends[3], ends[5]]
        variables = dict(os.environ if env is None else env)
        request = [command, os.path.abspath(cwd or "."), variables]
        self._replies, other = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with other, ExitStack() as files:
            descriptors = [
                other.fileno(),
                *(number if given == -1 else given for number, given in enumerate(streams)),
                *(files.enter_context(open(x, "rb")).fileno() for x in self._namespaces.values()),
            ]
            socket.send_fds(_channel(variables), [json.dumps(request).encode()], descriptors)
        self._close_pipe_fds(*ends)
        self.pid = self._read_reply()

    def _read_reply(self) -> int:
        reply = self._replies.recv(32)
        assert reply, "the process that forks has ended"
        return int(reply)

    def poll(self) -> int | None:
        with suppress(subprocess.TimeoutExpired):
            self.wait(0)
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        if self.returncode is None:
            self._replies.settimeout(timeout and max(timeout, 0))
            try:
                self.returncode = self._read_reply()
            except TimeoutError, BlockingIOError:
                raise subprocess.TimeoutExpired(self.args, timeout or 0) from None
            self._replies.close()
        return self.returncode


def start_python(
    arguments: Sequence[str],
    *,
    is_forked: bool = True,
    prefix: Sequence[str] = (),
    namespaces: Mapping[str, str] = {},
    **options: Any,
) -> subprocess.Popen[Any]:
    """Start a `ForkedPython`, or a new interpreter if it is not to be forked or has a prefix.

    `prefix` is a command that runs the rest of its arguments.
    """
    if is_forked and not prefix:
        return ForkedPython(arguments, namespaces=namespaces, **options)
    enter = ["nsenter", *(f"--{kind}={path}" for kind, path in namespaces.items())]
    command = [*(enter if namespaces else ()), *prefix, sys.executable, *arguments]
    return subprocess.Popen(command, **options)


def _channel(variables: Mapping[str, str]) -> socket.socket:
    """Return the connection to a parent for programs with these variables. It ends with this process."""
    early = frozenset(each for each in variables.items() if each[0].startswith(_EARLY_VARIABLES))
    with _PARENTS_LOCK:
        if early not in _parents:
            channel, other = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
            command = [sys.executable, "-P", _PARENT, _PADDING]
            with other:
                parent = subprocess.Popen(
                    command, stdin=other, stdout=other, env=variables, cwd="/"
                )
            _parents[early] = channel, parent
        return _parents[early][0]
