"""Measures the upload and the download of a large file, and what they cost.

`python -m bench.files [--megabytes N]` starts a cloud, uploads a file through the load balancer of each
machine and downloads it again. References from the same run: `dd` with `conv=fdatasync`, and the download of
the same file from nginx (`apt install nginx-light`), with TLS if the cloud has it.

The costs include all processes of the cluster, and the work that storage servers do after the end of the
upload, such as merging files. With `--against`, the two clouds take turns. The figures are those of the
round with the median CPU time.
"""

from __future__ import annotations

import argparse
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from uuid import uuid4

from attrs import evolve, frozen
from google_crc32c import extend

from bench import clouds
from bench.directories import temporary_directory
from penncloud.deploy.data_directory.cluster_file import ClusterFile
from tests.processes.ports import free_ports
from tests.processes.user import RequestFailed, User

MB = 1_000_000
BLOCK_BYTES = 1024 * 1024
TIMEOUT_S = 600.0
MAX_SETTLE_S = 120.0

_NGINX = """
daemon off;
master_process off;
pid {directory}/nginx.pid;
error_log {directory}/nginx.log;
events {{}}
http {{
    access_log off;
    sendfile on;
    tcp_nopush on;
    client_body_temp_path {directory};
    proxy_temp_path {directory};
    fastcgi_temp_path {directory};
    uwsgi_temp_path {directory};
    scgi_temp_path {directory};
    server {{
        listen 127.0.0.1:{port}{tls};
        root {directory};
    }}
}}
"""
_NGINX_TLS = " ssl; ssl_protocols TLSv1.3; ssl_certificate {0.cert}; ssl_certificate_key {0.key}"


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m bench.files",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--megabytes", type=int, default=1000, help="size of the file (default: 1000)")
    add("--rounds", type=int, default=3, help="default: %(default)s")
    add("--settle", type=float, default=3.0, help="seconds without writes that end a measurement")
    add("--directory", default=tempfile.gettempdir(), help="data directory, on the disk to measure")
    clouds.add_options(parser)
    arguments = parser.parse_args()
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    size = arguments.megabytes * MB
    with temporary_directory(arguments.directory) as name:
        directory = Path(name)
        file = directory / "file"
        checksum = _write_file(file, size)
        disk = size / _copy_s(file, directory / "copy")
        setup = arguments.setup
        certificate = clouds.create_certificate(setup, directory)
        nginx = size / _nginx_s(directory, checksum, certificate)
        with clouds.start_all(arguments, directory, certificate) as running:
            users = {revision: _sign_up(cloud) for revision, cloud in running.items()}
            rounds: dict[str, list[tuple[Transfer, Transfer]]] = {each: [] for each in running}
            for _ in range(arguments.rounds):
                for revision, cloud in running.items():
                    measured = _measure(cloud, users[revision], file, checksum, arguments.settle)
                    rounds[revision].append(measured)
        for revision, cloud in running.items():
            uploads, downloads = zip(*rounds[revision], strict=True)
            print(f"\n{setup}, {revision}\n")
            _print(size * len(cloud.urls), _median(uploads), _median(downloads), disk, nginx)


# -- references ----------------------------------------------------------------------------------


def _write_file(path: Path, size: int) -> int:
    """Create a file of incompressible data and return its checksum."""
    noise = random.Random(1).randbytes(BLOCK_BYTES)
    checksum = 0
    with path.open("wb") as file:
        for number, start in enumerate(range(0, size, BLOCK_BYTES)):
            block = (number.to_bytes(8, "big") + noise[8:])[: size - start]
            checksum = extend(checksum, block)
            file.write(block)
        os.fsync(file.fileno())
    return checksum


def _copy_s(source: Path, target: Path) -> float:
    """Return how long `dd` takes to copy a file durably."""
    command = ["dd", f"if={source}", f"of={target}", "bs=1M", "conv=fdatasync", "status=none"]
    started = time.monotonic()
    subprocess.run(command, check=True)
    duration_s = time.monotonic() - started
    target.unlink()
    return duration_s


def _nginx_s(directory: Path, checksum: int, certificate: clouds.Certificate | None) -> float:
    """Return how long the download of `directory`/file from nginx takes."""
    program = shutil.which("nginx") or shutil.which("nginx", path="/usr/sbin")
    if program is None:
        raise SystemExit("nginx is not installed (Debian: nginx-light)")
    port = free_ports(1)
    configuration = directory / "nginx.conf"
    scheme = "https" if certificate else "http"
    tls = _NGINX_TLS.format(certificate) if certificate else ""
    configuration.write_text(_NGINX.format(directory=directory, port=port, tls=tls))
    nginx = subprocess.Popen([program, "-c", str(configuration), "-e", f"{directory}/nginx.log"])
    try:
        user = User(f"{scheme}://127.0.0.1:{port}", "")
        deadline = time.monotonic() + TIMEOUT_S
        while True:
            try:
                return _download(user, "/file", checksum)
            except RequestFailed:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.1)
    finally:
        nginx.terminate()
        nginx.wait()


# -- the cluster ---------------------------------------------------------------------------------


@frozen
class Usage:
    """Totals since the start of the servers, by role."""

    cpu_s: Counter[str]
    written_bytes: Counter[str]  # by id of a storage server


@frozen
class Transfer:
    """A transfer and its costs. `peak_memory` is that of the largest process of each role, in bytes."""

    seconds: float
    cpu_s: Counter[str]
    written_bytes: Counter[str]
    peak_memory: dict[str, int]


def _median(transfers: Sequence[Transfer]) -> Transfer:
    by_cost = sorted(transfers, key=lambda transfer: transfer.cpu_s.total())
    return by_cost[len(by_cost) // 2]


def _sign_up(cloud: clouds.Cloud) -> User:
    user = User(cloud.urls[0], "lena", timeout_s=TIMEOUT_S)
    user.sign_up("correct horse battery")
    return user


def _measure(
    cloud: clouds.Cloud, owner: User, path: Path, checksum: int, quiet_s: float
) -> tuple[Transfer, Transfer]:
    documents = [machine.document for machine in cloud.machines]
    users = {f"file-{uuid4()}": evolve(owner, url=url) for url in cloud.urls}
    _settle(documents, quiet_s)

    def upload() -> float:
        started = time.monotonic()
        for name, user in users.items():
            user.upload_stream(name, path.stat().st_size, _blocks(path))
        return time.monotonic() - started

    def download() -> float:
        return sum(_download(user, f"/files/{name}", checksum) for name, user in users.items())

    return _transfer(documents, quiet_s, upload), _transfer(documents, quiet_s, download)


def _blocks(path: Path) -> Iterator[bytes]:
    with path.open("rb") as file:
        while block := file.read(BLOCK_BYTES):
            yield block


def _download(user: User, path: str, checksum: int) -> float:
    """Return how long it takes to download a file, which must have this checksum."""
    buffer = memoryview(bytearray(BLOCK_BYTES))
    found = 0
    started = time.monotonic()
    with user.open("GET", path) as response:
        while count := response.readinto(buffer):
            found = extend(found, bytes(buffer[:count]))
    duration_s = time.monotonic() - started
    if found != checksum:
        raise SystemExit(f"{path}: the downloaded file is damaged")
    return duration_s


def _transfer(documents: list[ClusterFile], quiet_s: float, run: Callable[[], float]) -> Transfer:
    for pid in processes(*documents):
        with suppress(FileNotFoundError, ProcessLookupError):  # Child processes end at any time.
            Path(f"/proc/{pid}/clear_refs").write_text("5")
    before = usage(*documents)
    seconds = run()
    after = _settle(documents, quiet_s)
    peak: dict[str, int] = {}
    for pid, server in processes(*documents).items():
        role = server.partition("-")[0]
        peak[role] = max(peak.get(role, 0), _peak_memory(pid))
    return Transfer(
        seconds, after.cpu_s - before.cpu_s, after.written_bytes - before.written_bytes, peak
    )


def _settle(documents: list[ClusterFile], quiet_s: float) -> Usage:
    """Wait until the storage servers write no more. Return the usage at their last write."""
    deadline = time.monotonic() + MAX_SETTLE_S
    last = usage(*documents)
    changed = time.monotonic()
    while time.monotonic() < min(changed + quiet_s, deadline):
        time.sleep(0.2)
        present = usage(*documents)
        if present.written_bytes != last.written_bytes:
            last, changed = present, time.monotonic()
    return last


def usage(*documents: ClusterFile) -> Usage:
    """Return the totals of all servers of a cluster on this machine."""
    usage = Usage(Counter(), Counter())
    for pid, server in processes(*documents).items():
        try:
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            written = Path(f"/proc/{pid}/io").read_text()
        except OSError:
            continue  # The process has ended, and counts as a child of its parent.
        # With children that have ended.
        usage.cpu_s[server.partition("-")[0]] += sum(map(int, fields[11:15]))
        if server.startswith(("storage", "machine")):
            usage.written_bytes[server] += int(written.partition("\nwrite_bytes: ")[2].split()[0])
    ticks = os.sysconf("SC_CLK_TCK")
    return Usage(Counter({k: v / ticks for k, v in usage.cpu_s.items()}), usage.written_bytes)


def processes(*documents: ClusterFile) -> dict[int, str]:
    """Return the server of each process of the cluster by pid. Child processes belong to their parent's."""
    parents = {}
    for entry in Path("/proc").iterdir():
        if entry.name.isdecimal():
            try:
                stat = (entry / "stat").read_text()
            except OSError:
                continue
            parents[int(entry.name)] = int(stat.rpartition(")")[2].split()[1])
    servers = {}
    for document in documents:
        own = {server.pid: server.id for server in document.servers}
        agent = document.agent
        own[agent.pid] = f"machine-{agent.id}" if agent.pid in own else agent.id
        servers |= own
    found = {}
    for pid in parents:
        ancestor = pid
        while ancestor in parents and ancestor not in servers:
            ancestor = parents[ancestor]
        if ancestor in servers:
            found[pid] = servers[ancestor]
    return found


def _peak_memory(pid: int) -> int:
    """Return 0 for a process that has ended."""
    with suppress(FileNotFoundError, ProcessLookupError):
        if found := re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text()):
            return int(found[1]) * 1024
    return 0


def _print(size: int, upload: Transfer, download: Transfer, disk: float, nginx: float) -> None:
    rates = [size / transfer.seconds for transfer in (upload, download)]
    print(f"| {size / MB:,.0f} MB | upload | download |\n|---|---|---|")
    print(f"| MB/s | {rates[0] / MB:.0f} | {rates[1] / MB:.0f} |")
    print(f"| reference, MB/s | {disk / MB:.0f} (dd) | {nginx / MB:.0f} (nginx) |")
    gigabytes = size / 1e9
    for role in sorted(upload.cpu_s | download.cpu_s):
        costs = [transfer.cpu_s[role] / gigabytes for transfer in (upload, download)]
        print(f"| CPU s per GB, {role} | {costs[0]:.1f} | {costs[1]:.1f} |")
    totals = [transfer.cpu_s.total() / gigabytes for transfer in (upload, download)]
    print(f"| CPU s per GB, all processes | {totals[0]:.1f} | {totals[1]:.1f} |")
    written = ", ".join(f"{count / size:.2f}" for count in upload.written_bytes.values())
    print(f"| bytes written per uploaded byte, by storage server | {written} | |")
    for role in sorted(upload.peak_memory):
        peaks = [transfer.peak_memory[role] / MB for transfer in (upload, download)]
        print(f"| peak memory of a process, MB, {role} | {peaks[0]:.0f} | {peaks[1]:.0f} |")


if __name__ == "__main__":
    main()
