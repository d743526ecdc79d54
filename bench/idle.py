"""Measures what an idle cluster costs: CPU time and memory of each server.

    python -m bench.idle                        # 1 and 1,000 tablets, about three minutes
    python -m bench.idle --tablets 1 --set http.workers=1

It starts a local cluster with each number of tablets, waits until nothing changes any more, and reads the
counters of the kernel twice. CPU is the percentage of a core, PSS the memory of a process with its share of
what several processes use together. Child processes count for their server.
"""

from __future__ import annotations

import argparse
import json
import os
import signal
import subprocess
import sys
import time
from collections import defaultdict
from itertools import repeat
from pathlib import Path

from attrs import frozen

from bench.directories import temporary_directory
from bench.files import MB
from tests.processes.ports import free_base_port, port_options
from tests.processes.user import User

_START_TIMEOUT_S = 600


@frozen
class Usage:
    """Resource usage of one server, with its child processes."""

    cpu_s: float
    pss_mb: float


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.idle", description=__doc__)
    add = parser.add_argument
    add("--tablets", default="1,1000", help="numbers of tablets, one cluster for each")
    add("--megabytes", type=int, default=0, help="size of a file that is uploaded first")
    add("--seconds", type=float, default=20.0, help="duration of each measurement")
    add("--settle", type=float, default=15.0, help="seconds between the start and the measurement")
    add("--base-port", type=int, default=free_base_port(), help="first of 30 free ports")
    add("--set", action="append", default=[], metavar="SECTION.KEY=VALUE", help="configuration")
    arguments = parser.parse_args()
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    counts = [int(count) for count in arguments.tablets.split(",")]
    _print(counts, [_measure(arguments, count) for count in counts])


def _measure(arguments: argparse.Namespace, tablets: int) -> dict[str, tuple[float, float]]:
    """Return percentage of a core and MB by server."""
    settings = [*arguments.set, f"coordinator.initial_tablets={tablets}"]
    ports = port_options(arguments.base_port)
    with temporary_directory() as directory:
        data = Path(directory) / "data"
        try:
            _penncloud(
                data,
                "up",
                "--detach",
                f"--timeout={_START_TIMEOUT_S}",
                *ports,
                *(f"--set={setting}" for setting in settings),
            )
            _wait_until_complete(data, tablets)
            if arguments.megabytes:
                _upload(arguments.base_port, arguments.megabytes)
            time.sleep(arguments.settle)
            servers = server_pids(data)
            before, began = server_usage(servers), time.monotonic()
            time.sleep(arguments.seconds)
            after, elapsed_s = server_usage(servers), time.monotonic() - began
        finally:
            _penncloud(data, "down")
    return {
        name: ((after[name].cpu_s - before[name].cpu_s) / elapsed_s * 100, after[name].pss_mb)
        for name in servers
    }


def _upload(port: int, megabytes: int) -> None:
    user = User(f"http://localhost:{port}", "lena")
    user.sign_up("correct horse battery")
    user.upload_stream("file", megabytes * MB, repeat(os.urandom(MB), megabytes))


def _penncloud(data: Path, *arguments: str) -> str:
    command = [sys.executable, "-m", "penncloud.cli", *arguments, f"--data={data}"]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def _wait_until_complete(data: Path, tablets: int) -> None:
    """Wait until every tablet has all its replicas, and none is moved any more."""
    deadline = time.monotonic() + _START_TIMEOUT_S
    while time.monotonic() < deadline:
        status = json.loads(_penncloud(data, "status", "--json", f"--timeout={_START_TIMEOUT_S}"))
        found = status["tablets"]
        is_complete = len(found) == tablets and all(tablet["state"] == "ok" for tablet in found)
        if is_complete and status["balanced"]:
            return
        time.sleep(1)
    raise SystemExit(f"the cluster does not complete its {tablets} tablets")


def server_pids(data: Path) -> dict[str, int]:
    """Return the process ids of the agent and of all servers by name."""
    cluster = json.loads((data / "cluster.json").read_text("utf-8"))
    servers = {"agent": cluster["agent"]["pid"]}
    for value in cluster.values():
        for entry in value if isinstance(value, list) else ():
            servers[entry["id"]] = entry["pid"]
    return servers


def server_usage(servers: dict[str, int]) -> dict[str, Usage]:
    """Return the resource usage of each server, including descendants that are not servers."""
    children = defaultdict(list)
    cpu_s = {}
    for path in Path("/proc").glob("[0-9]*/stat"):
        try:
            fields = path.read_text("utf-8", "replace").rpartition(")")[2].split()
        except FileNotFoundError, ProcessLookupError:
            continue
        pid = int(path.parent.name)
        children[int(fields[1])].append(pid)
        # Including children that have ended.
        cpu_s[pid] = sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")
    others = set(servers.values())
    found = {}
    for name, server in servers.items():
        family = [server]
        for pid in family:
            family += [child for child in children[pid] if child not in others]
        found[name] = Usage(sum(cpu_s.get(pid, 0.0) for pid in family), sum(map(_pss_mb, family)))
    return found


def _pss_mb(pid: int) -> float:
    try:
        text = Path(f"/proc/{pid}/smaps_rollup").read_text("utf-8")
    except FileNotFoundError, ProcessLookupError:
        return 0.0
    line = next(line for line in text.splitlines() if line.startswith("Pss:"))
    return int(line.split()[1]) / 1024


def _print(counts: list[int], results: list[dict[str, tuple[float, float]]]) -> None:
    print(f"{'':16}" + "".join(f"{f'{count:,} tablets':>20}" for count in counts))
    print(f"{'server':16}" + f"{'CPU %':>11}{'PSS MB':>9}" * len(counts))
    for result in results:
        cpu, memory = zip(*result.values(), strict=True)
        result["total"] = sum(cpu), sum(memory)
    for name in results[0]:
        figures = "".join(f"{cpu:>11.2f}{pss:>9.0f}" for cpu, pss in (r[name] for r in results))
        print(f"{name:16}{figures}")


if __name__ == "__main__":
    main()
