"""Running commands and copying files to machines over SSH."""

from __future__ import annotations

import io
import shlex
import subprocess
import tarfile
import time
from collections.abc import Mapping
from typing import Final, Protocol

from penncloud.platform.errors import PennCloudError

_OPTIONS: Final = (
    "-o", "BatchMode=yes",
    "-o", "StrictHostKeyChecking=accept-new",
    "-o", "ConnectTimeout=10",
    "-o", "ServerAliveInterval=15",
)  # fmt: skip
# Those of Ubuntu's and Debian's images. A cluster that is older than release 0.9 can have both.
_USUAL_USERS: Final = ("ubuntu", "admin")
_COMMAND_TIMEOUT_S: Final = 900
_BOOT_TIMEOUT_S: Final = 300.0
_POLL_S: Final = 5.0


class CommandFailed(PennCloudError):
    """A command failed, or the machine cannot be reached. The text includes its output."""


class Connection(Protocol):
    """Connects to machines by their address. Methods raise CommandFailed."""

    def run(self, address: str, command: str, stdin: bytes = b"") -> str:
        """Run a shell command as root and return its output."""
        ...

    def write_files(self, address: str, files: Mapping[str, bytes]) -> None:
        """Write files by their absolute path. Only root can read .key and .toml files."""
        ...

    def wait_until_prepared(self, address: str) -> None:
        """Wait until user-data.sh has run at the first boot."""
        ...


class Ssh:
    """Uses the program `ssh` with its configuration and agent. Without `user`, it tries the usual ones."""

    def __init__(self, user: str = "", identity: str = "") -> None:
        self._user = user
        self._found_users: dict[str, str] = {}
        self._options = [*_OPTIONS, *(["-i", identity] if identity else [])]

    def run(self, address: str, command: str, stdin: bytes = b"") -> str:
        return self._run_as(self._user or self._find_user(address), address, command, stdin)

    def _find_user(self, address: str) -> str:
        if address in self._found_users:
            return self._found_users[address]
        failures = []
        for user in _USUAL_USERS:
            try:
                self._run_as(user, address, "true")
            except CommandFailed as error:
                failures.append(f"as {user}: {error}")
            else:
                self._found_users[address] = user
                return user
        raise CommandFailed("\n".join(["cannot log in", *failures]))

    def _run_as(self, user: str, address: str, command: str, stdin: bytes = b"") -> str:
        remote = f"sudo sh -c {shlex.quote(command)}"
        arguments = ["ssh", *self._options, f"{user}@{address}", remote]
        try:
            done = subprocess.run(
                arguments, input=stdin, capture_output=True, timeout=_COMMAND_TIMEOUT_S, check=False
            )
        except subprocess.TimeoutExpired as error:
            raise CommandFailed(f"{address}: {command}: timed out") from error
        except OSError as error:
            raise CommandFailed(f"cannot run ssh: {error.strerror}") from error
        output = done.stdout.decode("utf-8", "replace")
        if done.returncode != 0:
            text = (done.stderr.decode("utf-8", "replace") + output).strip()[-2000:]
            raise CommandFailed(f"{address}: {command}: exit code {done.returncode}: {text}")
        return output

    def write_files(self, address: str, files: Mapping[str, bytes]) -> None:
        self.run(address, "tar -C / --no-same-owner -xf -", create_tar(files))

    def wait_until_prepared(self, address: str) -> None:
        deadline = time.monotonic() + _BOOT_TIMEOUT_S
        while True:
            try:
                self.run(address, "test -e /var/lib/penncloud-prepared")
                return
            except CommandFailed:
                if time.monotonic() >= deadline:
                    raise
                time.sleep(_POLL_S)


def create_tar(files: Mapping[str, bytes]) -> bytes:
    """Return a tar archive in which .key and .toml files have mode 600."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        for path, content in files.items():
            entry = tarfile.TarInfo(path.lstrip("/"))
            entry.size = len(content)
            entry.mode = 0o600 if path.endswith((".key", ".toml")) else 0o644
            tar.addfile(entry, io.BytesIO(content))
    return out.getvalue()
