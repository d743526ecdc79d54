"""Main program of the process from which `ForkedPython` is forked. Its stdin is a socket for the requests.

A request has the command line, the working directory and the environment. Its descriptors are a socket for
the replies, the three standard streams, and the namespaces. The replies are the pid and the exit code.

This file runs as a script, because importing the package `tests` changes a process. It also runs with the
code of earlier releases, so its first imports have to exist in those.
"""

import atexit
import contextlib
import ctypes
import json
import os
import pkgutil
import runpy
import select
import socket
import sys
import threading
from functools import cache, partial
from importlib import import_module
from types import ModuleType

from jinja2 import FileSystemBytecodeCache
from twisted.internet.process import Process

import penncloud
from penncloud.deploy import fork_server
from penncloud.platform.process import set_command_line

_PACKAGE = os.path.abspath(f"{__file__}/../../../penncloud")
_REACTOR = "twisted.internet.reactor"
_SYS_PIDFD_OPEN = 434  # on all processors
# Programs that only run in a new interpreter, and their libraries.
_NOT_IMPORTED = (
    "penncloud.cli.__main__",
    "penncloud.deploy.dns.lexicon_child",
    "penncloud.services.previews.",
    "penncloud.taps.http_worker",
)


def _import_all():
    """Import all modules of PennCloud, but install no reactor, because each program chooses its own."""
    from penncloud.platform.garbage import loading_code

    # Some libraries import the reactor for functions that we do not call.
    sys.modules[_REACTOR] = ModuleType(_REACTOR)
    with loading_code():
        from penncloud.cli.running import _running

        _running.continue_in_background = partial(_detach, _running.continue_in_background)
        for module in pkgutil.walk_packages(penncloud.__path__, "penncloud."):
            if not module.name.startswith(_NOT_IMPORTED):
                import_module(module.name)
    del sys.modules[_REACTOR]
    if "PENNCLOUD_TEST_CACHE" in os.environ:
        _speed_up_frontends()
    fork_server._import_all()
    # The programs keep the code that was imported here, so no fork has to look for changed files.
    fork_server._sources = lambda: 0


def _speed_up_frontends():
    """Let the frontends of a test run share their compiled templates and the hashes of the static files."""
    from penncloud.platform.resources import static_dir
    from penncloud.web import server
    from penncloud.web.core import rendering

    compiled = _CompiledTemplates(os.environ["PENNCLOUD_TEST_CACHE"], "server-%s")
    rendering._Templates = partial(rendering._Templates, bytecode_cache=compiled)
    server.Statics = cache(server.Statics)
    server.Statics(static_dir())


class _CompiledTemplates(FileSystemBytecodeCache):
    def get_bucket(self, environment, name, filename, source):
        return super().get_bucket(environment, f"{environment.language}/{name}", filename, source)


def _serve():
    """Handle requests until the socket is closed. In each fork, return the request and its descriptors."""
    # For each running fork: a descriptor that is readable when it has ended, its pid and the replies.
    running = {}
    with socket.socket(fileno=os.dup(0)) as channel:
        while True:
            ready = select.select([channel, *running], [], [])[0][0]
            if ready is not channel:
                pid, replies = running.pop(ready)
                _reply(replies, os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
                _close(ready, replies)
                continue
            request, descriptors, _, _ = socket.recv_fds(channel, 1 << 18, 8)
            if not request:
                return None
            replies, *descriptors = descriptors
            pid = os.fork()
            if pid == 0:
                _close(replies, *running, *(each for _, each in running.values()))
                return *json.loads(request), descriptors
            _close(*descriptors)
            running[open_pidfd(pid)] = pid, replies
            _reply(replies, pid)


def open_pidfd(pid):
    """Return a descriptor that is readable once a process has ended. Portable builds lack `os.pidfd_open`."""
    descriptor = ctypes.CDLL(None, use_errno=True).syscall(_SYS_PIDFD_OPEN, pid, 0)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return descriptor


def _reply(descriptor, number):
    with contextlib.suppress(ConnectionError):
        os.write(descriptor, b"%d" % number)


def _close(*descriptors):
    for each in descriptors:
        os.close(each)


def _run(command, directory, variables, descriptors):
    """Do what a new interpreter with this command line does."""
    for number, descriptor in enumerate(descriptors[:3]):
        os.dup2(descriptor, number)
    _enter(descriptors[3:])
    _close(*descriptors)
    _become(command, directory, variables)
    _, kind, program, *arguments = command
    sys.argv = [kind, *arguments]
    if kind == "-c":
        exec(program, {"__name__": "__main__"})
    else:
        runpy.run_module(program, run_name="__main__", alter_sys=True)


def _enter(namespaces):
    libc = ctypes.CDLL(None, use_errno=True)
    for each in namespaces:
        # Only root may enter one, even the present one.
        is_present = os.path.samestat(os.fstat(each), os.stat("/proc/self/ns/net"))
        if not is_present and libc.setns(each, 0) != 0:
            raise OSError(ctypes.get_errno(), "setns")


def _become(command, directory, variables):
    set_command_line(command)
    os.chdir(directory)
    os.environ.clear()
    os.environ.update(variables)


def _exit_after(main) -> None:
    """End the process after `main`, without freeing all modules. That takes longer than many commands."""
    code = 0
    try:
        main()
    except SystemExit as exit_:
        code = exit_.code or 0
    if not isinstance(code, int):
        print(code, file=sys.stderr)
        code = 1
    threading._shutdown()
    atexit._run_exitfuncs()
    for stream in (sys.__stdout__, sys.__stderr__):
        with contextlib.suppress(OSError, ValueError):
            stream.flush()
    os._exit(code)


def _detach(continue_in_background, log):
    code = continue_in_background(log)
    if code is None and "--single" not in sys.argv:
        _Standby()
    return code


class _Standby:
    """A fork of the agent from before it has a reactor. It becomes the next fork server of the agent."""

    def __init__(self) -> None:
        from penncloud.deploy.agents import processes

        self._processes, self._create = processes, processes.ServerChild
        self._channel, other = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self._pid = os.fork()
        if self._pid == 0:
            self._channel.close()
            _exit_after(partial(self._become_fork_server, other))
        other.close()
        processes.ServerChild = self._create_once

    def _create_once(self, reactor, *arguments):
        self._processes.ServerChild, self._reactor = self._create, reactor
        return self._create(self, *arguments)

    def spawnProcess(self, protocol, executable, command, *, env, path, childFDs):
        channel, pid = self._channel, self._pid

        class Forked(Process):
            def _fork(self, *_, fdmap):
                request = json.dumps([command, env, path]).encode()
                with channel:
                    socket.send_fds(channel, [request], [fdmap[each] for each in sorted(fdmap)])
                self.pid, self.status = pid, -1

        return Forked(self._reactor, executable, command, env, path, protocol, childFDs=childFDs)

    def _become_fork_server(self, channel: socket.socket) -> None:

        # The command waits until the agent's output is closed.
        with open(os.devnull, "r+b") as null:
            for number in range(3):
                os.dup2(null.fileno(), number)
        with channel:
            request, descriptors, _, _ = socket.recv_fds(channel, 1 << 20, 4)
        if not request:
            return
        command, environment, directory = json.loads(request)
        # The descriptors are in ascending order, so none is replaced before it is copied.
        for number, descriptor in enumerate(descriptors):
            os.dup2(descriptor, number)
        for descriptor in descriptors:
            if descriptor >= len(descriptors):
                os.close(descriptor)
        _become(command, directory, environment)
        sys.argv = command[2:]
        fork_server.main()


if __name__ == "__main__":
    if os.path.samefile(penncloud.__path__[0], _PACKAGE):
        _import_all()
    else:  # Of an earlier release, only servers are forked.
        fork_server._import_all()
    if request := _serve():
        _exit_after(partial(_run, *request))
