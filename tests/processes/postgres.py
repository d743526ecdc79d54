"""A PostgreSQL server for tests, from Debian's package."""

from __future__ import annotations

import atexit
import functools
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path

import psycopg

from tests.processes.ports import free_ports
from tests.waiting import PATIENCE_S, wait_until

# Newest version first.
BINARIES = sorted(Path("/usr/lib/postgresql").glob("*/bin"), reverse=True)
MISSING = "" if BINARIES else "PostgreSQL is not installed"


@functools.cache
def shared_server() -> PostgresServer:
    """Return a server that runs until this process ends."""
    server = PostgresServer()
    atexit.register(server.stop)
    return server


class PostgresServer:
    """Runs until `stop`. Each call of `create_database` returns the URL of a new database."""

    def __init__(self) -> None:
        self._port = free_ports(1)
        self._databases = 0
        # Not below the test's directory, which the server's user may not be able to read.
        self._directory = tempfile.mkdtemp(prefix="penncloud-postgres-")
        # PostgreSQL refuses to run as root.
        self._user = "postgres" if os.geteuid() == 0 else None
        if self._user:
            shutil.chown(self._directory, self._user)
        self._run("initdb", ["--auth=trust", "--no-sync", "--username=postgres"])
        self.start()

    def _run(self, program: str, options: Sequence[str], data: str = "data") -> None:
        command = [str(BINARIES[0] / program), f"--pgdata={self._directory}/{data}", *options]
        subprocess.run(
            command, check=True, capture_output=True, cwd=self._directory, user=self._user
        )

    def start(self) -> None:
        """Start the server and wait until it accepts connections."""
        # With fsync, a start after `kill` syncs each file of all databases, and pg_ctl may give up waiting.
        options = f"-p {self._port} -k {self._directory} -c listen_addresses=127.0.0.1 -c fsync=off"
        log = f"--log={self._directory}/log"
        self._run("pg_ctl", ["start", "--wait", log, f"--options={options}"])

    def kill(self) -> None:
        """Kill the server with all its connections."""
        pid = int(Path(self._directory, "data", "postmaster.pid").read_text("ascii").split()[0])
        os.kill(pid, signal.SIGQUIT)
        wait_until(lambda: not Path(f"/proc/{pid}").exists(), "PostgreSQL runs", PATIENCE_S)

    def copy_to_standby(self) -> None:
        """Create a standby that receives no later commits."""
        options = [f"--dbname={self._url('postgres')}", "--checkpoint=fast", "--no-sync"]
        self._run("pg_basebackup", [*options, "--write-recovery-conf"], "standby")

    def fail_over(self) -> None:
        """Kill the server, and promote the standby at its address."""
        self.kill()
        shutil.rmtree(Path(self._directory, "data"))
        Path(self._directory, "standby").rename(Path(self._directory, "data"))
        self.start()
        self._run("pg_ctl", ["promote", "--wait"])

    def stop(self) -> None:
        """Stop the server and delete its data."""
        self._run("pg_ctl", ["stop", "--mode=immediate"])
        shutil.rmtree(self._directory)

    def create_database(self) -> str:
        self._databases += 1
        name = f"test{self._databases}"
        with psycopg.connect(self._url("postgres"), autocommit=True) as connection:
            connection.execute(f"create database {name}")
        return self._url(name)

    def _url(self, database: str) -> str:
        return f"postgresql://postgres@127.0.0.1:{self._port}/{database}"
