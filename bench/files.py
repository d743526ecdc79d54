"""Measures the upload and the download of a large file, and what they cost.

`python -m bench.files [--megabytes N]` starts a local cluster, uploads a file through the load balancer and
downloads it again. References from the same run: `dd` with `conv=fdatasync`, and the download of the same
file from nginx (`apt install nginx-light`).

The costs include all processes of the cluster, and the work that storage servers do after the end of the
upload, such as merging files.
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
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from attrs import frozen
from google_crc32c import extend

from bench.directories import temporary_directory
from penncloud.deploy.data_directory import cluster_file
from penncloud.deploy.data_directory.cluster_file import ClusterFile
from penncloud.deploy.data_directory.layout import Layout
from tests.processes.ports import free_base_port, free_ports, port_options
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
        listen 127.0.0.1:{port};
        root {directory};
    }}
}}
"""


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m bench.files",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--megabytes", type=int, default=1000, help="size of the file (default: 1000)")
    add("--settle", type=float, default=3.0, help="seconds without writes that end a measurement")
    add("--directory", default=tempfile.gettempdir(), help="data directory, on the disk to measure")
    add("--set", action="append", default=[], help="setting for `penncloud up`, SECTION.KEY=VALUE")
    arguments = parser.parse_args()
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    size = arguments.megabytes * MB
    with temporary_directory(arguments.directory) as name:
        directory = Path(name)
        file = directory / "file"
        checksum = _write_file(file, size)
        disk = size / _copy_s(file, directory / "copy")
        nginx = size / _nginx_s(directory, checksum)
        layout = Layout.at(str(directory / "data"))
        ports = port_options(free_base_port())
        settings = [f"--set={text}" for text in arguments.set]
        try:
            _penncloud("up", "--detach", f"--timeout={TIMEOUT_S}", *ports, *settings, layout=layout)
            upload, download = _measure(layout, file, checksum, arguments.settle)
        finally:
            _penncloud("down", layout=layout)
    _print(size, upload, download, disk, nginx)


def _penncloud(*arguments: str, layout: Layout) -> None:
    command = [sys.executable, "-m", "penncloud.cli", *arguments, f"--data={layout.root}"]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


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


def _nginx_s(directory: Path, checksum: int) -> float:
    """Return how long the download of `directory`/file from nginx takes."""
    program = shutil.which("nginx") or shutil.which("nginx", path="/usr/sbin")
    if program is None:
        raise SystemExit("nginx is not installed (Debian: nginx-light)")
    port = free_ports(1)
    configuration = directory / "nginx.conf"
    configuration.write_text(_NGINX.format(directory=directory, port=port))
    nginx = subprocess.Popen([program, "-c", str(configuration), "-e", f"{directory}/nginx.log"])
    try:
        user = User(f"http://127.0.0.1:{port}", "")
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


def _measure(
    layout: Layout, path: Path, checksum: int, quiet_s: float
) -> tuple[Transfer, Transfer]:
    document = cluster_file.read(layout)
    assert document is not None
    user = User(f"http://localhost:{document.lb[0].port}", "lena", timeout_s=TIMEOUT_S)
    user.sign_up("correct horse battery")
    _settle(document, quiet_s)

    def upload() -> float:
        started = time.monotonic()
        with path.open("rb") as file:
            blocks: Iterator[bytes] = iter(lambda: file.read(BLOCK_BYTES), b"")
            user.upload_stream("file", path.stat().st_size, blocks)
        return time.monotonic() - started

    return (
        _transfer(document, quiet_s, upload),
        _transfer(document, quiet_s, lambda: _download(user, "/files/file", checksum)),
    )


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


def _transfer(document: ClusterFile, quiet_s: float, run: object) -> Transfer:
    assert callable(run)
    for pid in _processes(document):
        with suppress(FileNotFoundError, ProcessLookupError):  # Child processes end at any time.
            Path(f"/proc/{pid}/clear_refs").write_text("5")
    before = usage(document)
    seconds = run()
    after = _settle(document, quiet_s)
    peak: dict[str, int] = {}
    for pid, server in _processes(document).items():
        role = server.partition("-")[0]
        peak[role] = max(peak.get(role, 0), _peak_memory(pid))
    return Transfer(
        seconds, after.cpu_s - before.cpu_s, after.written_bytes - before.written_bytes, peak
    )


def _settle(document: ClusterFile, quiet_s: float) -> Usage:
    """Wait until the storage servers write no more. Return the usage at their last write."""
    deadline = time.monotonic() + MAX_SETTLE_S
    last = usage(document)
    changed = time.monotonic()
    while time.monotonic() < min(changed + quiet_s, deadline):
        time.sleep(0.2)
        present = usage(document)
        if present.written_bytes != last.written_bytes:
            last, changed = present, time.monotonic()
    return last


def usage(document: ClusterFile) -> Usage:
    """Return the totals of all servers of a cluster on this machine."""
    usage = Usage(Counter(), Counter())
    for pid, server in _processes(document).items():
        try:
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            written = Path(f"/proc/{pid}/io").read_text()
        except OSError:
            continue  # The process has ended, and counts as a child of its parent.
        # With children that have ended.
        usage.cpu_s[server.partition("-")[0]] += sum(map(int, fields[11:15]))
        if server.startswith("storage"):
            usage.written_bytes[server] += int(written.partition("\nwrite_bytes: ")[2].split()[0])
    ticks = os.sysconf("SC_CLK_TCK")
    return Usage(Counter({k: v / ticks for k, v in usage.cpu_s.items()}), usage.written_bytes)


def _processes(document: ClusterFile) -> dict[int, str]:
    """Return the server of each process of the cluster by pid. Child processes belong to their parent's."""
    parents = {}
    for entry in Path("/proc").iterdir():
        if entry.name.isdecimal():
            try:
                stat = (entry / "stat").read_text()
            except OSError:
                continue
            parents[int(entry.name)] = int(stat.rpartition(")")[2].split()[1])
    servers = {server.pid: server.id for server in document.servers}
    servers[document.agent.pid] = document.agent.id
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
