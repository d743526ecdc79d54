"""Single servers, started with twistd as systemd does.

`start_role` is blocking, `RoleProcess` uses the reactor.
"""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import tomli_w
from twisted.internet.defer import Deferred
from twisted.internet.process import ProcessReader
from twisted.python.failure import Failure

from tests.processes.cluster import ROOT, program_environment
from tests.processes.forked_python import start_python
from tests.waiting import PATIENCE_S

ROLES: Final = ("coordinator", "storage", "http", "smtp", "lb")
_TWISTD: Final = "from twisted.scripts.twistd import run; run()"


def start_role(
    role: str,
    options: Sequence[str],
    directory: Path,
    *,
    namespaces: Mapping[str, str] = {},
    code: Path = ROOT,
    is_forked: bool = True,
) -> subprocess.Popen[bytes]:
    """Start a server in `directory`. Its log is written to ROLE.out there, and stderr is a pipe.

    `code` is a directory with PennCloud's code.
    """
    with (directory / f"{role}.out").open("ab") as log:
        return start_python(
            ["-c", _TWISTD, "-n", "--pidfile=", f"penncloud-{role}", *options],
            is_forked=is_forked,
            namespaces=namespaces,
            cwd=directory,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=subprocess.PIPE,
            env=program_environment(code),
        )


def wait_for_exit(process: subprocess.Popen[bytes]) -> tuple[int, list[str]]:
    """Return the exit code and the lines of stderr."""
    try:
        _, error = process.communicate(timeout=PATIENCE_S)
    except subprocess.TimeoutExpired:
        process.kill()
        process.communicate()
        raise AssertionError(f"{process.args!r} does not end") from None
    return process.returncode, error.decode("utf-8", "replace").splitlines()


def write_configuration(
    path: Path, role: str, keys: Mapping[str, Any], cluster: Mapping[str, Any]
) -> None:
    path.write_text(tomli_w.dumps({"cluster": dict(cluster), role: dict(keys)}))


class RoleProcess:
    """A server whose output is collected in `output`.

    `file_limit_bytes` is the maximum size of files. Larger writes fail with EFBIG.
    """

    def __init__(
        self, reactor: Any, role: str, options: Mapping[str, object], file_limit_bytes: int = 0
    ) -> None:
        self.output = ""
        self.ended: Deferred[int] = Deferred()
        self._waiting: list[tuple[str, Deferred[None]]] = []
        limit = "import resource as r; r.setrlimit(r.RLIMIT_FSIZE, (%d, %d));"
        program = (limit % ((file_limit_bytes,) * 2) if file_limit_bytes else "") + _TWISTD
        arguments = [f"--{key}={value}" for key, value in options.items()]
        output, other = os.pipe()
        self._process = start_python(
            ["-c", program, "-n", "--pidfile=", f"penncloud-{role}", *arguments],
            cwd=ROOT,
            stdin=subprocess.DEVNULL,
            stdout=other,
            stderr=other,
            env=program_environment(),
        )
        os.close(other)
        ProcessReader(reactor, self, "output", output)

    def wait_for_output(self, text: str) -> Deferred[None]:
        """Fires when the output contains `text`. Fails if the process ends without it."""
        found: Deferred[None] = Deferred()
        self._waiting.append((text, found))
        self.childDataReceived("output", b"")
        return found

    def signal(self, number: signal.Signals) -> Deferred[int]:
        """Send a signal. Fires with the exit code, or minus the signal that ended the process."""
        if not self.ended.called:
            self._process.send_signal(number)
        return self.ended

    def childDataReceived(self, _name: str, data: bytes) -> None:
        self.output += data.decode("utf-8", "replace")
        for waiting in list(self._waiting):
            if waiting[0] in self.output:
                self._waiting.remove(waiting)
                waiting[1].callback(None)

    def childConnectionLost(self, _name: str, _reason: Failure) -> None:
        self.ended.callback(self._process.wait(PATIENCE_S))
        for text, found in self._waiting:
            found.errback(AssertionError(f"the process ended without {text!r}:\n{self.output}"))
        self._waiting.clear()
