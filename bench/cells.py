"""Appends rows to spreadsheets through the API, and measures the CPU time of the whole cloud.

    python -m bench.cells
    python -m bench.cells --rows 20000 --format xlsx --against HEAD~1

A script sends one row in each request, at a steady rate or as fast as the cloud allows. Then it downloads the
file, which must have all rows. The time for a row includes all saves, the child processes and the jobs. It
leaves out the first write after the upload, and what the idle cloud uses. Each read asks for ten rows. The
cloud is one process.
"""

from __future__ import annotations

import argparse
import csv
import io
import json
import signal
import sys
import time
from base64 import b64encode
from contextlib import closing
from http.client import HTTPConnection
from itertools import product
from pathlib import Path
from typing import Final

import msgspec

from bench.clouds import revisions
from bench.day.meter import read_cpu
from bench.day.setups import Servers, start
from bench.directories import temporary_directory
from penncloud.services.sheets.child import perform
from penncloud.services.sheets.model import Format, SetCells
from penncloud.services.sheets.protocol import Request

_USER: Final = "ann"
_PASSWORD: Final = "correct horse battery"
_READS: Final = 20
_INDEXING_S: Final = 15.0  # of the uploaded file


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.cells", description=__doc__)
    add = parser.add_argument
    add("--rows", type=int, action="append", help="in the file; default: 2,000 and 20,000")
    add("--format", choices=("xlsx", "csv"), action="append", help="default: both")
    add("--rate", type=float, default=5.0, help="requests a second")
    add("--seconds", type=float, default=120.0, help="for each file")
    add("--against", metavar="COMMIT", help="also measure the code of this commit")
    arguments = parser.parse_args()
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    files = list(product(arguments.format or ("xlsx", "csv"), arguments.rows or (2000, 20_000)))
    print("| code | format | rows | appended | CPU for a row, ms | for a repeated read, ms |")
    print("|---|---|---|---|---|---|")
    with revisions(arguments.against) as measured:
        for revision in measured:
            with temporary_directory() as name, start("single", Path(name), revision) as servers:
                servers.cluster.penncloud("user", "add", _USER, stdin=f"{_PASSWORD}\n".encode())
                idle_cores = _idle_cores(servers, arguments.seconds / 5)
                for extension, rows in files:
                    figures = _measure(servers, (extension, rows), idle_cores, arguments)
                    print(f"| {revision.name} | {extension} | {rows:,} | {figures} |", flush=True)


def _idle_cores(servers: Servers, duration_s: float) -> float:
    """Return the least load in several intervals, so that no job of the start counts."""
    loads = []
    for _ in range(3):
        cpu_s, began_s = read_cpu(servers.pids).total_s, time.monotonic()
        time.sleep(duration_s / 3)
        loads.append((read_cpu(servers.pids).total_s - cpu_s) / (time.monotonic() - began_s))
    return min(loads)


def _measure(
    servers: Servers, file: tuple[str, int], idle_cores: float, arguments: argparse.Namespace
) -> str:
    extension, rows = file
    name = f"{rows}.{extension}"
    cells = f"/api/v1/cells?path=/{name}"

    def append(number: int) -> None:
        _send(servers, "POST", cells, json.dumps({"values": [_row(number)]}).encode())

    _send(servers, "PUT", f"/dav/{name}", _content(extension, rows - 1))
    append(rows - 1)
    time.sleep(min(arguments.seconds, _INDEXING_S))

    cpu_s, began_s, count = read_cpu(servers.pids).total_s, time.monotonic(), 0
    while not count or time.monotonic() < began_s + arguments.seconds:
        append(rows + count)
        count += 1
        time.sleep(max(0.0, began_s + count / arguments.rate - time.monotonic()))
    content = _send(servers, "GET", f"/dav/{name}")
    idle_s = idle_cores * (time.monotonic() - began_s)
    row_s = (read_cpu(servers.pids).total_s - cpu_s - idle_s) / count
    kind: Format = "xlsx" if extension == "xlsx" else "csv"
    if perform(Request("apply", kind, msgspec.Raw(b"[]")), content).sheets[0].rows != rows + count:
        sys.exit(f"{name} lacks some rows")

    _send(servers, "GET", f"{cells}&range=A1")
    cpu_s = read_cpu(servers.pids).total_s
    for first in range(1, _READS + 1):
        _send(servers, "GET", f"{cells}&range={first}:{first + 9}")
    read_s = (read_cpu(servers.pids).total_s - cpu_s) / _READS
    return f"{count} | {row_s * 1000:.1f} | {read_s * 1000:.1f}"


def _row(number: int) -> list[str | float]:
    return [f"reading {number}", f"door {number % 50}", number, number / 8, "ok"]


def _content(extension: str, rows: int) -> bytes:
    if extension == "csv":
        text = io.StringIO()
        csv.writer(text).writerows(map(_row, range(rows)))
        return text.getvalue().encode()
    cells = SetCells(1, [(y, x, each) for y in range(rows) for x, each in enumerate(_row(y))])
    return perform(Request("apply", "xlsx", msgspec.Raw(msgspec.json.encode([cells]))), b"").data


def _send(servers: Servers, method: str, path: str, body: bytes | None = None) -> bytes:
    login = b64encode(f"{_USER}:{_PASSWORD}".encode()).decode()
    headers = {"authorization": f"Basic {login}", "content-type": "application/json"}
    with closing(HTTPConnection("localhost", servers.web_port, timeout=120)) as connection:
        connection.request(method, path, body, headers)
        response = connection.getresponse()
        answer = response.read()
    if response.status >= 300:
        sys.exit(f"{method} {path}: {response.status} {answer[:200]!r}")
    return answer


if __name__ == "__main__":
    main()
