"""Runs `penncloud` commands in forks of one process, because the imports take most of a command's time.

That process imports what most commands import. A command still has its own process, arguments,
working directory and standard streams.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path
from threading import Lock

_RUNNING = Lock()
# Room for the command line of a command. The agent is recognized by it.
_PADDING = " " * 4096


def run(
    arguments: Sequence[str], stdin: bytes, environment: Mapping[str, str], timeout_s: float
) -> subprocess.CompletedProcess[bytes] | None:
    """Run a command, and end it with SIGALRM after `timeout_s`.

    Return None if another command is running, or if this thread is in a network namespace of its own.
    """
    is_usual_network = os.readlink("/proc/thread-self/ns/net") == os.readlink("/proc/self/ns/net")
    if not is_usual_network or not _RUNNING.acquire(blocking=False):
        return None
    try:
        return _run(arguments, stdin, environment, timeout_s)
    finally:
        _RUNNING.release()


def _run(
    arguments: Sequence[str], stdin: bytes, environment: Mapping[str, str], timeout_s: float
) -> subprocess.CompletedProcess[bytes]:
    parent = _parent(frozenset(environment.items()))
    assert parent.stdin is not None
    assert parent.stdout is not None
    with tempfile.TemporaryDirectory(prefix="penncloud-command-") as directory:
        streams = [Path(directory, name) for name in ("stdin", "stdout", "stderr")]
        streams[0].write_bytes(stdin)
        request = [arguments, os.getcwd(), list(map(str, streams)), timeout_s]
        print(json.dumps(request), file=parent.stdin, flush=True)
        code = int(parent.stdout.readline())
        return subprocess.CompletedProcess(
            arguments, code, streams[1].read_bytes(), streams[2].read_bytes()
        )


@cache
def _parent(environment: frozenset[tuple[str, str]]) -> subprocess.Popen[str]:
    """Start the process that forks. It ends with this one, which closes its input.

    Each environment needs its own, because modules read variables when they are imported.
    """
    return subprocess.Popen(
        [sys.executable, "-P", __file__, _PADDING],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env=dict(environment),
        cwd="/",
        text=True,
    )


def _serve() -> None:
    from penncloud.platform.process import loading_code, set_command_line

    with loading_code():
        import penncloud.services.cloud  # noqa: F401
        from penncloud.cli import main

    # The commands must find sys.stdin and sys.stdout unused.
    with open(os.dup(0)) as requests:
        for line in requests:
            arguments, directory, streams, timeout_s = json.loads(line)
            pid = os.fork()
            if pid == 0:
                break
            os.write(1, b"%d\n" % os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
        else:
            return
    for number, path in enumerate(streams):
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT)
        os.dup2(descriptor, number)
        os.close(descriptor)
    os.chdir(directory)
    signal.alarm(int(timeout_s))
    set_command_line([sys.executable, "-m", "penncloud.cli", *arguments])
    sys.argv = ["penncloud", *arguments]
    main()


if __name__ == "__main__":
    _serve()
