"""The peer: Yjs's own server. It keeps documents only in memory, and checks no rights."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tests.processes.ports import free_ports

_PACKAGES: Final = ("@y/websocket-server@0.1.1", "yjs@13.6.33", "ws@8")


@contextmanager
def running_peer(directory: Path) -> Iterator[tuple[int, int]]:
    """Install it in a directory, and yield its port and process id."""
    options = f"--prefix={directory}", "--ignore-scripts", "--no-audit"
    subprocess.run(["npm", "install", *options, *_PACKAGES], check=True, stdout=subprocess.DEVNULL)
    port, program = free_ports(1), directory / "node_modules/.bin/y-websocket-server"
    variables = {"PATH": os.environ["PATH"], "HOST": "127.0.0.1", "PORT": str(port)}
    with subprocess.Popen([program], env=variables, stdout=subprocess.PIPE) as server:
        try:
            if not (server.stdout and server.stdout.readline()):
                raise SystemExit("Yjs's server has not started")
            yield port, server.pid
        finally:
            server.kill()
