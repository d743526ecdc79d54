"""Runs a command whose tests get their frontends as forks, because imports take most of a frontend's start.

    python -m tests.static.frontends npm test

`browser.js` connects to the socket that the variable PENNCLOUD_FRONTENDS names. The connection is the
standard input and output of a new `frontend`.
"""

from __future__ import annotations

import os
import select
import socket
import subprocess
import sys
import traceback
from importlib import import_module
from tempfile import TemporaryDirectory
from types import ModuleType

from penncloud.platform.garbage import loading_code

_REACTOR = "twisted.internet.reactor"
# Not every build of Python has `os.pidfd_open`, so the end of the command is polled for.
_POLL_S = 0.1


def _import_without_reactor() -> None:
    """Forks cannot share a reactor. Klein imports it, but uses it only in `Klein.run`."""
    sys.modules[_REACTOR] = ModuleType(_REACTOR)
    with loading_code():
        import_module("tests.web.frontend")
    del sys.modules[_REACTOR]


def _become_frontend(connection: socket.socket) -> None:
    try:
        for number in (0, 1):
            os.dup2(connection.fileno(), number)
        import_module("tests.static.frontend").main()
    except Exception:  # noqa: BLE001 - the fork must not return to the parent's loop
        traceback.print_exc()
    finally:
        os._exit(0)


def main() -> int:
    _import_without_reactor()
    with TemporaryDirectory() as directory, socket.socket(socket.AF_UNIX) as listener:
        listener.bind(f"{directory}/socket")
        listener.listen()
        variables = os.environ | {"PENNCLOUD_FRONTENDS": listener.getsockname()}
        command = subprocess.Popen(sys.argv[1:], env=variables)
        while command.poll() is None:
            if not select.select([listener], [], [], _POLL_S)[0]:
                continue
            with listener.accept()[0] as connection:
                if os.fork() == 0:
                    _become_frontend(connection)
        return command.returncode


if __name__ == "__main__":
    sys.exit(main())
