"""Simulated hosts: namespaces with their own network address, /etc and /var/lib.

    lan = NamespaceNetwork()
    host = Host(lan, "cloud-1")
    host.write("/etc/penncloud/penncloud.toml", text)
    host.start("storage", ["--config", "/etc/penncloud/penncloud.toml"])
    client.call(User(f"https://{host.address}", "alice").sign_up, password)

Files are written to memory. Requires root: otherwise `NamespaceNetwork` and `Host` raise
NamespacesUnavailable.
"""

from __future__ import annotations

import ctypes
import os
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Final, TypeVar

from tests.harness.torture.network import NamespacesUnavailable, Network
from tests.processes.role_process import start_role
from tests.waiting import PATIENCE_S

_Result = TypeVar("_Result")

_NEW_NETWORK: Final = 0x40000000  # CLONE_NEWNET
# $1 is an empty directory. The process keeps the namespaces until its stdin is closed.
_SETUP: Final = r"""
set -e
mount --make-rprivate /
mount -t tmpfs -o mode=755 tmpfs "$1"
for each in etc var/lib; do
    mkdir -p "$1/$each/new" "$1/$each/work"
    mount -t overlay overlay -o lowerdir="/$each",upperdir="$1/$each/new",workdir="$1/$each/work" "/$each"
done
echo ready
exec cat
"""


class Host:
    """A host in the network `lan`."""

    def __init__(self, lan: Network, name: str) -> None:
        self.name = name
        self.address = lan.add(name)
        self.directory = Path(tempfile.mkdtemp(prefix="penncloud-host-"))
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._keeper = subprocess.Popen(
            [
                *lan.command_prefix(name),
                "unshare",
                "--mount",
                "sh",
                "-c",
                _SETUP,
                "sh",
                str(self.directory),
            ],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )
        assert self._keeper.stdout is not None
        if self._keeper.stdout.readline() != b"ready\n":
            _, error = self._keeper.communicate()
            shutil.rmtree(self.directory)
            raise NamespacesUnavailable(f"{name}: {error.decode().strip()}")

    @property
    def namespaces(self) -> dict[str, str]:
        """The files of the namespaces of this host, by their kind."""
        directory = f"/proc/{self._keeper.pid}/ns"
        return {"net": f"{directory}/net", "mount": f"{directory}/mnt"}

    def write(self, path: str, data: bytes) -> None:
        """Write a file on this host with mode 600."""
        file = Path(f"/proc/{self._keeper.pid}/root{path}")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch(0o600)
        file.write_bytes(data)

    def start(self, role: str, options: Sequence[str]) -> None:
        """Start a server."""
        self._processes[role] = start_role(
            role, options, self.directory, namespaces=self.namespaces
        )

    def errors(self) -> list[str]:
        """Return the logs of servers that have ended unexpectedly."""
        return [
            f"{self.name}: {role}: {(self.directory / f'{role}.out').read_text('utf-8', 'replace')}"
            for role, process in self._processes.items()
            if process.poll() is not None
        ]

    def kill(self) -> None:
        """Kill all servers of this host."""
        for process in self._processes.values():
            process.kill()
        for process in self._processes.values():
            process.communicate()
        self._processes.clear()

    def destroy(self) -> None:
        self.kill()
        self._keeper.kill()
        self._keeper.communicate()
        shutil.rmtree(self.directory)


class NetworkThread:
    """A thread of this process in the network namespace of another host."""

    def __init__(self, lan: Network, name: str = "client") -> None:
        lan.add(name)
        self._namespace = Path("/run/netns") / lan.command_prefix(name)[-1]
        self._thread = ThreadPoolExecutor(1, initializer=self._enter)

    def _enter(self) -> None:
        libc = ctypes.CDLL(None, use_errno=True)
        descriptor = os.open(self._namespace, os.O_RDONLY)
        try:
            if libc.setns(descriptor, _NEW_NETWORK) != 0:
                raise OSError(ctypes.get_errno(), "setns")
        finally:
            os.close(descriptor)

    def call(self, function: Callable[..., _Result], *arguments: Any) -> _Result:
        """Call a function in the thread, and return its result."""
        return self._thread.submit(function, *arguments).result(timeout=PATIENCE_S)

    def stop(self) -> None:
        self._thread.shutdown()
