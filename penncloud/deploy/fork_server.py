"""Main program of the fork server from which the servers of a local cluster are forked.

    python -m penncloud.deploy.fork_server AGENT_PID PADDING

It has imported the code of all roles, so that the servers share this memory and start quickly. It has no
reactor, because each server installs its own.

A request on the socket CHANNEL_FD is the command line `python -m MODULE ARGUMENTS` as a JSON list, for which
PADDING is room. The agent adopts the new process, so that keeps running if the fork server is killed.

A forked server needs about 15 MB instead of 50. Gaps in the heap are filled first, because each small
allocation in one would copy a page. The fork server ends when the installed files change, so that a restarted
server runs the new program. Until another is ready, servers start as separate programs, as the workers of a
frontend and the servers of systemd always do.
"""

from __future__ import annotations

import json
import os
import socket
import sys
from functools import partial
from importlib import import_module
from types import ModuleType
from typing import Final

from OpenSSL import SSL
from twisted.scripts.twistd import ServerOptions  # type: ignore[attr-defined]

import penncloud
from penncloud.deploy.agents.processes import CHANNEL_FD
from penncloud.platform.allocator import fill_gaps
from penncloud.platform.children.fork_server import ForkServer, Task
from penncloud.platform.garbage import loading_code
from penncloud.platform.process import end_with_parent, set_command_line
from penncloud.platform.resources import version

# These import everything that the roles need.
_MODULES: Final = (
    "penncloud.taps.coordinator",
    "penncloud.taps.storage",
    "penncloud.taps.http",
    "penncloud.taps.smtp",
    "penncloud.taps.imap",
    "penncloud.taps.lb",
    "penncloud.store.coordinator.node",
    "penncloud.store.server.node",
    "penncloud.store.lsm.merge_process",
    "penncloud.taps._data_guard",
    "penncloud.web.job_metrics",
    "penncloud.web.node",
    "penncloud.web.workers",
    "penncloud.smtp.node",
    "penncloud.imap.node",
    "penncloud.lb.node",
    "penncloud.deploy.agent_client",
    "penncloud.deploy.child",
    "penncloud.platform.disks.lockfile",
    "penncloud.platform.scheduling.prompt_reactor",
    "penncloud.platform.disks.real_disk",
)
_REACTOR: Final = "twisted.internet.reactor"


def main() -> None:
    # Ctrl-C in a terminal must reach only the agent, which stops the servers.
    os.setsid()
    end_with_parent(int(sys.argv[1]))
    sources = _sources()
    _import_all()
    channel = socket.socket(fileno=CHANNEL_FD)
    ForkServer(channel, partial(_prepare, sources), keeps_children=False).serve()


def _prepare(sources: int, request: bytes) -> Task:
    if sources != _sources():
        raise SystemExit("the installed program has changed")
    return Task(partial(_run, json.loads(request)))


def _run(command: list[str]) -> None:
    set_command_line(command)
    _, _, name, *arguments = command
    module = sys.modules[name]
    sys.argv = [str(module.__file__), *arguments]
    module.main(arguments)


def _import_all() -> None:
    # Klein imports the reactor, but uses it only in `Klein.run`.
    sys.modules[_REACTOR] = ModuleType(_REACTOR)
    # Garbage collection of these objects in the servers would write to the shared memory.
    with loading_code():
        for name in _MODULES:
            import_module(name)
        del sys.modules[_REACTOR]
        list(ServerOptions().subCommands)  # imports the plugins
        # Each server would fill the caches of these.
        version()
        SSL.Context(SSL.TLS_METHOD)
    fill_gaps()


def _sources() -> int:
    """Return a hash of the names and modification times of the installed program's modules."""
    total = 0
    for directory, below, names in os.walk(penncloud.__path__[0]):
        below[:] = [each for each in below if each != "__pycache__"]
        for path in (f"{directory}/{name}" for name in names if name.endswith(".py")):
            total += hash((path, os.stat(path).st_mtime_ns))
    return total


if __name__ == "__main__":
    main()
