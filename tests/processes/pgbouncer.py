"""PgBouncer in transaction mode for tests, from Debian's package."""

from __future__ import annotations

import atexit
import functools
import os
import shutil
import socket
import subprocess
import tempfile
from pathlib import Path
from urllib.parse import urlsplit

from tests.processes import postgres
from tests.processes.ports import free_ports
from tests.waiting import PATIENCE_S, wait_until

PROGRAM = shutil.which("pgbouncer", path=f"{os.environ['PATH']}:/usr/sbin")
MISSING = postgres.MISSING or ("" if PROGRAM else "PgBouncer is not installed")
# Connections to each database. A table has more, so they have to share these.
POOL_SIZE = 3

_CONFIGURATION = """
[databases]
* = host=127.0.0.1 port={server_port}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {port}
unix_socket_dir =
auth_type = trust
auth_file = users
pool_mode = transaction
default_pool_size = {pool_size}
server_round_robin = 1
server_login_retry = 0
server_idle_timeout = 2
"""


def pooled(url: str) -> str:
    """Return the URL of the same database behind a PgBouncer that runs until this process ends."""
    server_port = urlsplit(url).port
    return url.replace(f":{server_port}/", f":{_start(server_port)}/")


@functools.cache
def _start(server_port: int) -> int:
    port = free_ports(1)
    directory = Path(tempfile.mkdtemp(prefix="penncloud-pgbouncer-"))
    # PgBouncer refuses to run as root.
    user = "postgres" if os.geteuid() == 0 else None
    if user:
        shutil.chown(directory, user)
    (directory / "users").write_text('"postgres" ""\n')
    (directory / "pgbouncer.ini").write_text(
        _CONFIGURATION.format(server_port=server_port, port=port, pool_size=POOL_SIZE)
    )
    process = subprocess.Popen([PROGRAM, "--quiet", "pgbouncer.ini"], cwd=directory, user=user)

    def stop() -> None:
        process.kill()
        process.wait()
        shutil.rmtree(directory)

    def is_listening() -> bool:
        with socket.socket() as client:
            return client.connect_ex(("127.0.0.1", port)) == 0

    atexit.register(stop)
    wait_until(is_listening, "PgBouncer does not start", PATIENCE_S)
    return port
