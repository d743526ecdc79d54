"""Starts the servers of the benchmark, talks WebDAV to them, and reads what their work costs."""

from __future__ import annotations

import base64
import os
import re
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from http.client import HTTPResponse
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from attrs import frozen

from bench import clouds
from bench.directories import temporary_directory
from bench.files import processes
from bench.revisions import Revision
from bench.volume.data import File, folders_of
from bench.webdav import PASSWORD, rclone_server
from tests.processes.cluster import RunningCluster
from tests.processes.user import User, connect

# The results of one server, by their labels.
Figures = dict[str, str]

TIMEOUT_S: Final = 3600.0
_LOGIN: Final = f"Basic {base64.b64encode(f'ada:{PASSWORD}'.encode()).decode()}"


@frozen
class Run:
    """The options of a run. `size` is in bytes."""

    size: int
    directory: Path
    certificate: clouds.Certificate | None
    settings: Sequence[str]
    wait_s: float


class Dav:
    """One connection to a WebDAV server."""

    def __init__(self, url: str) -> None:
        self.url = url
        self._connection = connect(url, TIMEOUT_S)

    def status(
        self, method: str, path: str, body: Iterable[bytes] | None = None, **headers: str
    ) -> int:
        response = self._send(method, path, body, headers)
        response.read()
        return response.status

    def request(self, method: str, path: str, **headers: str) -> None:
        if (status := self.status(method, path, None, **headers)) >= 300:
            raise SystemExit(f"{method} {self.url}{path}: {status}")

    def put(self, path: str, file: File) -> int:
        return self.status("PUT", path, file.blocks(), **{"Content-Length": str(file.size)})

    def upload(self, folder: str, files: Sequence[File]) -> None:
        for each in ("", *folders_of(files)):
            self.request("MKCOL", f"{folder}/{each}")
        for file in files:
            if (status := self.put(f"{folder}/{file.path}", file)) >= 300:
                raise SystemExit(f"PUT {self.url}{folder}/{file.path}: {status}")

    def verify(self, path: str, file: File) -> None:
        """Download a file, which must have the content of `file`."""
        response = self._send("GET", path, None, {})
        if any(response.read(len(each)) != each for each in file.blocks()) or response.read():
            raise SystemExit(f"GET {self.url}{path}: {response.status}, with a wrong content")

    def count_files(self, folder: str) -> int:
        listing = self._send("PROPFIND", folder, None, {"Depth": "1"}).read()
        return len(re.findall(rb"\.bin</\w+:href>", listing))

    def reconnect(self) -> None:
        """Use a new connection, because servers close idle ones."""
        self._connection.close()

    def _send(
        self, method: str, path: str, body: Iterable[bytes] | None, headers: dict[str, str]
    ) -> HTTPResponse:
        target = urlsplit(self.url).path + path
        self._connection.request(method, target, body, {"Authorization": _LOGIN, **headers})
        return self._connection.getresponse()


@frozen
class Cost:
    """What some work has taken. `read` counts reads from files, also cached ones."""

    seconds: float
    cpu_s: float
    read: float
    written: float


@frozen
class Server:
    url: str
    directory: Path
    pids: Callable[[], Iterable[int]]
    is_durable: bool

    def cost_of(self, work: Callable[[], object]) -> Cost:
        before, started = self._totals(), time.monotonic()
        work()
        if not self.is_durable:
            sync(self.directory)
        seconds, used = time.monotonic() - started, self._totals() - before
        cpu_s = used["ticks"] / os.sysconf("SC_CLK_TCK")
        return Cost(seconds, cpu_s, used["rchar"], used["write_bytes"])

    def disk_bytes(self) -> int:
        total = 0
        for folder, _, names in os.walk(self.directory, followlinks=True):
            for name in names:
                with suppress(FileNotFoundError):
                    total += 512 * os.lstat(f"{folder}/{name}").st_blocks
        return total

    def peak_memory(self) -> int:
        return 1024 * max(_numbers(pid, "status")["VmHWM"] for pid in self.pids())

    def _totals(self) -> Counter[str]:
        totals = Counter[str]()
        for pid in self.pids():
            totals += _numbers(pid, "io")
            with suppress(OSError):
                fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
                totals["ticks"] += sum(map(int, fields[11:15]))
        return totals


def _numbers(pid: int, name: str) -> Counter[str]:
    """Return the numbers in a file of /proc, or none if the process has ended."""
    with suppress(OSError):
        lines = re.findall(r"(\w+):\s+(\d+)", Path(f"/proc/{pid}/{name}").read_text())
        return Counter({key: int(number) for key, number in lines})
    return Counter()


def sync(directory: Path) -> None:
    """Make all below a directory durable. Unlike `os.sync`, this does not wait for others' files."""
    for path in (directory, *directory.rglob("*")):
        descriptor = os.open(path, os.O_RDONLY)
        os.fsync(descriptor)
        os.close(descriptor)


@frozen
class Cloud:
    """A running cloud with the user ada."""

    server: Server
    machine: RunningCluster
    user: User


@contextmanager
def new_cloud(run: Run, revision: Revision) -> Iterator[Cloud]:
    with temporary_directory(str(run.directory)) as name, cloud_in(Path(name), run, revision) as x:
        yield x


@contextmanager
def cloud_in(directory: Path, run: Run, revision: Revision, *options: str) -> Iterator[Cloud]:
    """Run a cloud in one process, or with `options` of `penncloud up` in a process for each server."""
    setup = "cluster" if options else "single"
    with clouds.start(
        setup, directory, run.certificate, revision, run.settings, options=options
    ) as up:
        [machine], [url] = up.machines, up.urls
        user = User(url, "ada", timeout_s=TIMEOUT_S)
        user.sign_up(PASSWORD)
        server = Server(
            f"{url}dav/", machine.layout.root, lambda: processes(machine.document), is_durable=True
        )
        yield Cloud(server, machine, user)


@contextmanager
def new_rclone(run: Run) -> Iterator[Server]:
    with temporary_directory(str(run.directory)) as name:
        served = Path(name, "served")
        with rclone_server(served, run.certificate) as (url, pid):
            yield Server(url, served, lambda: [pid], is_durable=False)
