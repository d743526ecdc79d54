"""Measures how long a host receives no mail after its mail server was killed.

`python -m bench.mail_takeover [--kills N]` starts a local cluster with a frontend on standby for
the mail server, and repeatedly kills (SIGKILL) the mail server while it has the port.
It measures the time from the kill to the greeting of the next connection, which is
attempted every `_PAUSE_S`.
"""

from __future__ import annotations

import argparse
import json
import os
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from penncloud.smtp.standby import YIELD_S

_PAUSE_S = 0.002
_PATIENCE_S = 120.0
_PORTS = 29


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.mail_takeover", description=__doc__)
    parser.add_argument("--kills", type=int, default=10)
    parser.add_argument("--base-port", type=int, default=26_100, help="first of 30 free ports")
    arguments = parser.parse_args()
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with tempfile.TemporaryDirectory(prefix="penncloud-bench-") as directory:
        data = Path(directory) / "data"
        port = arguments.base_port + _PORTS
        ports = [f"--base-port={arguments.base_port}", f"--smtp-port={port}"]
        try:
            _penncloud("up", "--detach", "--http=1", *ports, data=data)
            gaps = [_gap_s(data, port) for _ in range(arguments.kills)]
        finally:
            _penncloud("down", data=data)
    print(
        f"{len(gaps)} kills: median {statistics.median(gaps):.3f} s,"
        f" shortest {min(gaps):.3f} s, longest {max(gaps):.3f} s"
    )


def _penncloud(*arguments: str, data: Path) -> str:
    command = [sys.executable, "-m", "penncloud.cli", *arguments, f"--data={data}"]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def _mail_server(data: Path) -> dict[str, Any] | None:
    """Return the mail server if it has the port, and the frontend stands by."""
    nodes = json.loads(_penncloud("status", "--json", data=data))["nodes"]
    found = {node["role"]: node for node in nodes if node["state"] == "live"}
    if not {"smtp", "http"} <= set(found) or found["smtp"]["mail"]:
        return None
    return found["smtp"] if found["http"]["mail"] == "stands by for mail" else None


def _gap_s(data: Path, port: int) -> float:
    deadline = time.monotonic() + _PATIENCE_S
    before = None
    # Wait for two equal results, because a killed process may still be listed as live.
    while (server := _mail_server(data)) is None or server != before:
        before = server
        if time.monotonic() > deadline:
            raise SystemExit("the mail servers do not start")
        time.sleep(YIELD_S)
    os.kill(server["pid"], signal.SIGKILL)
    killed = time.monotonic()
    while not _greets(port):
        if time.monotonic() > deadline:
            raise SystemExit("no server accepts mail")
        time.sleep(_PAUSE_S)
    return time.monotonic() - killed


def _greets(port: int) -> bool:
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=5) as connection:
            return connection.recv(100).startswith(b"220")
    except OSError:
        return False


if __name__ == "__main__":
    main()
