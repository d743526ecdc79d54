"""Measures the WebDAV server beside `rclone serve webdav` in the same run.

`python -m bench.webdav [--megabytes N]` starts a local cluster and rclone's server (`apt install rclone`).
The clients are the same for both: rclone copies a large file and 1,000 small ones. A program with eight
connections uploads 10,000 tiny files, and lists them. It is needed because rclone sends at most 100 requests
per second, and three for each file. `--only-tiny` runs only these uploads.

rclone's server writes to one disk without waiting for it. PennCloud answers an upload when three storage
servers have it on their disks.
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
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from attrs import frozen

from bench.directories import temporary_directory
from tests.processes.cluster import RunningCluster
from tests.processes.ports import free_ports
from tests.processes.user import User
from tests.waiting import PATIENCE_S

MB: Final = 1_000_000
BLOCK_BYTES: Final = 1024 * 1024
SMALL_BYTES: Final = 10_000
LISTINGS: Final = 5
CONNECTIONS: Final = 8
PASSWORD: Final = "correct horse battery"
_RATE_LABEL: Final = f"files uploaded per second with {CONNECTIONS} connections"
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
        help="number of small files (default: 1000); ten times as many are listed",
    )
    parser.add_argument("--only-tiny", action="store_true", help="only upload the tiny files")
    arguments = parser.parse_args()
    labels, measure = _LABELS, _measure
    if arguments.only_tiny:
        labels, measure = (_RATE_LABEL,), _measure_rate
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with temporary_directory() as name:
        files = TestFiles(
            Path(name), arguments.megabytes * MB, arguments.files, 10 * arguments.files
        )
        if not arguments.only_tiny:
            files.create()
        with _rclone_server(files.path / "served") as url:
            theirs = measure(Client(url, files))
        cluster = RunningCluster(str(files.path / "cluster"))
        try:
            cluster.start()
            User(cluster.url, "ada").sign_up(PASSWORD)
            ours = measure(Client(f"{cluster.url}dav/", files))
        finally:
            cluster.kill_all()
    print("| | PennCloud | rclone serve webdav |\n|---|---|---|")
    for label, one, other in zip(labels, ours, theirs, strict=True):
        print(f"| {label.format(files=files)} | {one:,.3g} | {other:,.3g} |")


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

    def upload(self, folder: str) -> float:
        """Copy a folder to the server. Return the seconds."""
        return _seconds(lambda: self._copy(str(self.files.path / folder), f":webdav:{folder}"))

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
                self._request(connection, "PUT", f"listed/{number:05}.txt", b"x")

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
        return HTTPConnection(urlsplit(self.url).netloc)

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
        obscured = subprocess.run(
            ["rclone", "obscure", PASSWORD], capture_output=True, text=True, check=True
        )
        options = [f"--webdav-url={self.url}", "--webdav-user=ada"]
        options += [f"--webdav-pass={obscured.stdout.strip()}", "--transfers=8", "--retries=1"]
        environment = {**os.environ, "RCLONE_CONFIG": os.devnull}
        subprocess.run(["rclone", "copy", *options, source, target], check=True, env=environment)


def _measure(client: Client) -> list[float]:
    upload = client.upload("large")
    download = client.download("large")
    small = client.upload("small")
    [rate] = _measure_rate(client)
    listing = statistics.median(client.list_files() for _ in range(LISTINGS))
    megabytes = client.files.large_bytes / MB
    return [megabytes / upload, megabytes / download, small, rate, 1000 * listing]


def _measure_rate(client: Client) -> list[float]:
    return [client.files.listed_count / client.create_listed_files()]


def _seconds(work: Callable[[], object]) -> float:
    started = time.monotonic()
    work()
    return time.monotonic() - started


@contextmanager
def _rclone_server(directory: Path) -> Iterator[str]:
    """Run rclone's server for a new directory, and yield its URL."""
    directory.mkdir()
    port = free_ports(1)
    command = ["rclone", "serve", "webdav", str(directory), f"--addr=127.0.0.1:{port}"]
    server = subprocess.Popen([*command, "--user=ada", f"--pass={PASSWORD}"])
    url = f"http://127.0.0.1:{port}/"
    try:
        _wait_for(url)
        yield url
    finally:
        server.terminate()
        server.wait()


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
