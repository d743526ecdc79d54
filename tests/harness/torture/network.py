"""Networks of a torture run: an address for each host, and one-way cuts between hosts.

`NamespaceNetwork` gives each host a network namespace, connected by a bridge in a namespace of its
own, so the machine's network is not changed. To cut a link, the sender gets a wrong link-layer
address for the receiver: packets are lost silently, in one direction, and no firewall is needed.

`LoopbackNetwork` needs no privileges: every host is 127.0.0.1, and links cannot be cut.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Final, Protocol

from penncloud.platform.errors import PennCloudError

_COMMAND_S: Final = 20.0
# A locally administered address that no interface has.
_NOBODY: Final = "02:00:00:00:00:00"
_NAME: Final = "pctorture"
_BRIDGE: Final = "bridge"
_INTERFACE: Final = "eth0"


class NamespacesUnavailable(PennCloudError):
    """Network namespaces cannot be used on this machine."""


class Network(Protocol):
    """Hosts are identified by name. `cut` and `mend` affect one direction."""

    @property
    def can_cut(self) -> bool: ...

    def add(self, host: str) -> str:
        """Add a host and return its address."""
        ...

    def command_prefix(self, host: str) -> list[str]:
        """Return the prefix that makes a command run on that host."""
        ...

    def cut(self, source: str, target: str) -> None: ...

    def mend(self, source: str, target: str) -> None: ...

    def remove(self) -> None:
        """Remove everything. No process may run on the hosts any more."""
        ...


class LoopbackNetwork:
    """All hosts share 127.0.0.1."""

    can_cut = False

    def add(self, host: str) -> str:
        return "127.0.0.1"

    def command_prefix(self, host: str) -> list[str]:
        return []

    def cut(self, source: str, target: str) -> None:
        raise NamespacesUnavailable("hosts without namespaces cannot be cut off")

    mend = cut

    def remove(self) -> None:
        """Do nothing."""


class NamespaceNetwork:
    """One namespace for each host, and one for the bridge.

    Their names contain the pid of this process, so that the next run can remove those of a killed run. Raises
    NamespacesUnavailable.
    """

    can_cut = True

    def __init__(self) -> None:
        if os.geteuid() != 0:
            raise NamespacesUnavailable("only root can make network namespaces")
        if shutil.which("ip") is None:
            raise NamespacesUnavailable("the program `ip` (Debian: iproute2) is not installed")
        remove_stale_namespaces()
        self._run = f"{_NAME}-{os.getpid()}"
        self._addresses: dict[str, str] = {}
        self._made: list[str] = []
        try:
            self._namespace(self._bridge_namespace)
            _ip("-n", self._bridge_namespace, "link", "add", _BRIDGE, "type", "bridge")
            _ip("-n", self._bridge_namespace, "link", "set", _BRIDGE, "up")
        except NamespacesUnavailable:
            self.remove()
            raise

    @property
    def _bridge_namespace(self) -> str:
        return f"{self._run}-hub"

    def add(self, host: str) -> str:
        number = len(self._addresses) + 1
        address, port, name = f"10.77.0.{number}", f"port{number}", self._name(host)
        self._namespace(name)
        _ip("-n", self._bridge_namespace, "link", "add", port, "type", "veth", *_peer(name))
        _ip("-n", self._bridge_namespace, "link", "set", port, "master", _BRIDGE, "up")
        _ip("-n", name, "addr", "add", f"{address}/24", "dev", _INTERFACE)
        _ip("-n", name, "link", "set", _INTERFACE, "up")
        self._addresses[host] = address
        return address

    def _namespace(self, name: str) -> None:
        _ip("netns", "add", name)
        self._made.append(name)
        _ip("-n", name, "link", "set", "lo", "up")

    def _name(self, host: str) -> str:
        return f"{self._run}-{host}"

    def command_prefix(self, host: str) -> list[str]:
        return ["ip", "netns", "exec", self._name(host)]

    def cut(self, source: str, target: str) -> None:
        neighbour = ("neigh", "replace", self._addresses[target], "lladdr", _NOBODY)
        _ip("-n", self._name(source), *neighbour, "nud", "permanent", "dev", _INTERFACE)

    def mend(self, source: str, target: str) -> None:
        # The kernel then resolves the right address again.
        _ip("-n", self._name(source), "neigh", "del", self._addresses[target], "dev", _INTERFACE)

    def remove(self) -> None:
        while self._made:
            _remove(self._made.pop())


def remove_stale_namespaces() -> list[str]:
    """Remove the namespaces of ended processes and return their names."""
    with contextlib.suppress(OSError):
        names = [path.name for path in Path("/run/netns").iterdir()]
        stale = [
            name for name in names if name.startswith(f"{_NAME}-") and not _is_owner_running(name)
        ]
        for name in stale:
            _remove(name)
        return stale
    return []


def _is_owner_running(name: str) -> bool:
    pid = name.split("-")[1]
    return pid.isdecimal() and Path(f"/proc/{pid}").exists()


def _remove(name: str) -> None:
    with contextlib.suppress(NamespacesUnavailable):  # Another process has removed it.
        _ip("netns", "del", name)


def _peer(namespace: str) -> Sequence[str]:
    return ("peer", "name", _INTERFACE, "netns", namespace)


def _ip(*arguments: str) -> None:
    """Run `ip`. Raises NamespacesUnavailable."""
    command = ["ip", *arguments]
    try:
        done = subprocess.run(
            command, capture_output=True, timeout=_COMMAND_S, check=False, text=True
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise NamespacesUnavailable(f"{' '.join(command)}: {error}") from error
    if done.returncode != 0:
        raise NamespacesUnavailable(f"{' '.join(command)}: {done.stderr.strip()}")
