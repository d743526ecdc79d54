"""Measures the WebDAV server beside `rclone serve webdav` in the same run.

`python -m bench.webdav [--megabytes N]` starts a cloud and rclone's server (`apt install rclone`).
The clients are the same for both: rclone copies a large file and 1,000 small ones. A program with eight
connections uploads 10,000 tiny files, and lists them. It is needed because rclone sends at most 100 requests
per second, and three for each file. `--only-tiny` runs only these uploads.

The same program uploads a mix of documents and photos, one after the other. The servers take turns of ten
files. `--only-mix` runs only that.

PennCloud answers an upload when all its copies are on their disks. rclone's server cannot wait for its disk,
so the client does that for it: it syncs each uploaded file and its folder. Both have HTTPS, or neither.
"""

from __future__ import annotations

import argparse
import base64
import os
import random
import signal
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from http.client import HTTPConnection
from itertools import cycle, islice
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from attrs import frozen

from bench import clouds
from bench.directories import temporary_directory
from bench.files import usage
from tests.processes.ports import free_ports
from tests.processes.user import User, connect
from tests.waiting import PATIENCE_S

MB: Final = 1_000_000
BLOCK_BYTES: Final = 1024 * 1024
SMALL_BYTES: Final = 10_000
LISTINGS: Final = 5
CONNECTIONS: Final = 8
PASSWORD: Final = "correct horse battery"
_RATE_LABEL: Final = f"files uploaded per second with {CONNECTIONS} connections"
# Of 100 files, how many are between two sizes: notes, documents, scans and pictures, and photos.
MIX: Final = ((20, 200, 4_000), (45, 4_000, 100_000), (25, 100_000, MB), (10, MB, 5 * MB))
_FILES_PER_TURN: Final = 10
_MIX_LABELS: Final = (
    "upload of a file of the mix, mean, ms",
    "upload of a file of the mix, median, ms",
    "CPU time of the servers for a file of the mix, ms",
)
_LABELS: Final[tuple[str, ...]] = (
    "upload of a large file, MB/s",
    "download of a large file, MB/s",
    "upload of {files.small_count:,} files of 10 kB with rclone, s",
    _RATE_LABEL,
    "PROPFIND of {files.listed_count:,} files, ms",
)


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m bench.webdav",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        "--megabytes", type=int, default=1000, help="size of the large file (default: 1000)"
    )
    parser.add_argument(
        "--files",
        type=int,
        default=1000,
        help="number of small files, and of the mix (default: 1000); ten times as many are listed",
    )
    parser.add_argument("--only-tiny", action="store_true", help="only upload the tiny files")
    parser.add_argument("--only-mix", action="store_true", help="only upload the mix of sizes")
    clouds.add_options(parser)
    arguments = parser.parse_args()
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with temporary_directory() as name, ExitStack() as stack:
        files = TestFiles(
            Path(name), arguments.megabytes * MB, arguments.files, 10 * arguments.files
        )
        certificate = clouds.create_certificate(arguments.setup, files.path)
        running = stack.enter_context(clouds.start_all(arguments, files.path, certificate))
        clients = [_sign_up(cloud, files) for cloud in running.values()]
        clients.append(stack.enter_context(_rclone_client(files, certificate)))
        print(f"| {arguments.setup} | {' | '.join(running)} | rclone serve webdav |")
        print(f"|---|{'---|' * len(clients)}")
        if arguments.only_tiny:
            _print_rows([_RATE_LABEL], map(_measure_rate, clients))
            return
        if not arguments.only_mix:
            files.create()
            _print_rows([label.format(files=files) for label in _LABELS], map(_measure, clients))
        _print_rows(_MIX_LABELS, _measure_mix(clients, _mixed_sizes(files.small_count)))


def _print_rows(labels: Sequence[str], columns: Iterable[Sequence[float]]) -> None:
    for label, *figures in zip(labels, *columns, strict=True):
        print(f"| {label} |", *(f"{each:,.1f} |" for each in figures))


def _sign_up(cloud: clouds.Cloud, files: TestFiles) -> Client:
    User(cloud.urls[0], "ada").sign_up(PASSWORD)
    documents = [machine.document for machine in cloud.machines]

    def cpu_s() -> float:
        return usage(*documents).cpu_s.total()

    return Client(f"{cloud.urls[0]}dav/", files, cpu_s)


def _mixed_sizes(count: int) -> list[int]:
    """Return sizes as in `MIX`, the same in each run. Within a class, small ones are more frequent."""
    chance = random.Random(1)
    bounds = [(low, high) for share, low, high in MIX for _ in range(share)]
    chance.shuffle(bounds)
    return [
        round(low * (high / low) ** chance.random()) for low, high in islice(cycle(bounds), count)
    ]


@frozen
class TestFiles:
    """Files for the measurements, in folders of `path`."""

    path: Path
    large_bytes: int
    small_count: int
    listed_count: int

    def create(self) -> None:
        noise = random.Random(1)
        (self.path / "large").mkdir()
        block = noise.randbytes(BLOCK_BYTES)
        with (self.path / "large" / "file").open("wb") as file:
            for start in range(0, self.large_bytes, BLOCK_BYTES):
                file.write(block[: self.large_bytes - start])
        (self.path / "small").mkdir()
        for number in range(self.small_count):
            (self.path / "small" / f"{number} report.txt").write_bytes(noise.randbytes(SMALL_BYTES))


@frozen
class Client:
    """Copies `files` to and from the WebDAV server at `url`."""

    url: str
    files: TestFiles
    server_cpu_s: Callable[[], float]
    # The directory of a server that does not wait for its disk.
    unsynced: Path | None = None

    def upload(self, folder: str) -> float:
        """Copy a folder to the server. Return the seconds."""
        source = self.files.path / folder
        started = time.monotonic()
        self._copy(str(source), f":webdav:{folder}")
        for file in source.iterdir():
            self._sync(f"{folder}/{file.name}")
        return time.monotonic() - started

    def upload_mix(self, sizes: Sequence[int]) -> Iterator[float]:
        """Upload a file of each size over one connection, and yield the seconds after each."""
        noise = random.Random(1).randbytes(max(sizes))
        connection = self._connect()
        self._request(connection, "MKCOL", "mix")
        for number, size in enumerate(sizes):
            # The search does not read archives, and the other server has no search.
            yield _seconds(partial(self._put, connection, f"mix/{number}.zip", noise[:size]))

    def download(self, folder: str) -> float:
        """Copy a folder from the server. Return the seconds."""
        # rclone would not copy a file that exists.
        with tempfile.TemporaryDirectory(dir=self.files.path) as target:
            return _seconds(lambda: self._copy(f":webdav:{folder}", target))

    def create_listed_files(self) -> float:
        """Create the folder "listed" with files of one byte. Return the seconds."""
        self._request(self._connect(), "MKCOL", "listed")
        numbers = [
            range(first, self.files.listed_count, CONNECTIONS) for first in range(CONNECTIONS)
        ]

        def upload(numbers: range) -> None:
            connection = self._connect()
            for number in numbers:
                self._put(connection, f"listed/{number:05}.txt", b"x")

        with ThreadPoolExecutor(CONNECTIONS) as pool:
            return _seconds(lambda: list(pool.map(upload, numbers)))

    def list_files(self) -> float:
        """Request the properties of all files in the folder "listed". Return the seconds."""

        def send() -> None:
            listing = self._request(self._connect(), "PROPFIND", "listed", Depth="1")
            if listing.count(b".txt</") < self.files.listed_count:
                raise SystemExit(f"{self.url}: files are missing in the list")

        return _seconds(send)

    def _connect(self) -> HTTPConnection:
        return connect(self.url, PATIENCE_S)

    def _put(self, connection: HTTPConnection, path: str, content: bytes) -> None:
        self._request(connection, "PUT", path, content)
        self._sync(path)

    def _sync(self, path: str) -> None:
        if self.unsynced is None:
            return
        file = self.unsynced / path
        for each in (file, file.parent):
            descriptor = os.open(each, os.O_RDONLY)
            os.fsync(descriptor)
            os.close(descriptor)

    def _request(
        self, connection: HTTPConnection, method: str, path: str, body: bytes = b"", **headers: str
    ) -> bytes:
        credentials = base64.b64encode(f"ada:{PASSWORD}".encode()).decode()
        headers["Authorization"] = f"Basic {credentials}"
        connection.request(method, urlsplit(self.url).path + path, body, headers)
        response = connection.getresponse()
        content = response.read()
        if response.status >= 300:
            raise SystemExit(f"{method} {self.url}{path}: {response.status}")
        return content

    def _copy(self, source: str, target: str) -> None:
        rclone(self.url, "copy", source, target)


def rclone(url: str, *arguments: str) -> None:
    """Run a command of rclone, in which `:webdav:` is the server at `url`."""
    obscured = subprocess.run(
        ["rclone", "obscure", PASSWORD], capture_output=True, text=True, check=True
    )
    options = [f"--webdav-url={url}", "--webdav-user=ada"]
    options += [f"--webdav-pass={obscured.stdout.strip()}", "--transfers=8", "--retries=1"]
    environment = {**os.environ, "RCLONE_CONFIG": os.devnull}
    subprocess.run(["rclone", *arguments, *options], check=True, env=environment)


def _measure(client: Client) -> list[float]:
    upload = client.upload("large")
    download = client.download("large")
    small = client.upload("small")
    [rate] = _measure_rate(client)
    listing = statistics.median(client.list_files() for _ in range(LISTINGS))
    megabytes = client.files.large_bytes / MB
    return [
        megabytes / upload,
        megabytes / download,
        small,
        rate,
        1000 * listing,
    ]


def _measure_mix(clients: Sequence[Client], sizes: Sequence[int]) -> Iterator[list[float]]:
    """Yield the figures for `_MIX_LABELS` of each server."""
    uploads = {client: client.upload_mix(sizes) for client in clients}
    times_s: dict[Client, list[float]] = {client: [] for client in clients}
    before_s = {client: client.server_cpu_s() for client in clients}
    for _ in range(0, len(sizes), _FILES_PER_TURN):
        for client in clients:
            times_s[client] += islice(uploads[client], _FILES_PER_TURN)
    for client, own_s in times_s.items():
        cpu_s = (client.server_cpu_s() - before_s[client]) / len(sizes)
        yield [1000 * statistics.mean(own_s), 1000 * statistics.median(own_s), 1000 * cpu_s]


def _measure_rate(client: Client) -> list[float]:
    return [client.files.listed_count / client.create_listed_files()]


def _seconds(work: Callable[[], object]) -> float:
    started = time.monotonic()
    work()
    return time.monotonic() - started


@contextmanager
def _rclone_client(files: TestFiles, certificate: clouds.Certificate | None) -> Iterator[Client]:
    directory = files.path / "served"
    with rclone_server(directory, certificate) as (url, pid):
        yield Client(url, files, partial(_cpu_s, pid), directory)


@contextmanager
def rclone_server(
    directory: Path, certificate: clouds.Certificate | None
) -> Iterator[tuple[str, int]]:
    """Run rclone's server for a new directory, and yield its URL and pid."""
    directory.mkdir()
    port = free_ports(1)
    command = ["rclone", "serve", "webdav", str(directory), f"--addr=127.0.0.1:{port}"]
    if certificate:
        command += [f"--cert={certificate.cert}", f"--key={certificate.key}"]
    scheme = "https" if certificate else "http"
    server = subprocess.Popen([*command, "--user=ada", f"--pass={PASSWORD}"])
    url = f"{scheme}://127.0.0.1:{port}/"
    try:
        _wait_for(url)
        yield url, server.pid
    finally:
        server.terminate()
        server.wait()


def _cpu_s(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return sum(map(int, fields[11:13])) / os.sysconf("SC_CLK_TCK")


def _wait_for(url: str) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while True:
        try:
            urllib.request.urlopen(url).close()
        except urllib.error.HTTPError:
            return  # It requires a password.
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


if __name__ == "__main__":
    main()
