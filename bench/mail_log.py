"""Measures the share of the mail log in the CPU time of a delivery.

`python -m bench.mail_log` starts a local cluster, and needs `smtp-source` of Postfix. Deliveries with and
without the log differ by less than two equal runs on a busy machine. So each round measures both parts
directly, one after the other:

1. It delivers messages, and takes the CPU time of the mail and storage servers. That includes the log.
2. It records, stores and expires the steps of such messages with the code of the mail server, and takes its
   own CPU time and that of the storage servers, less what these use in the same time while idle.

A server stores its steps once a second, so the cost of a message depends on how many arrive in a second.
"""

from __future__ import annotations

import argparse
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path

from twisted.internet.task import deferLater
from twisted.internet.threads import deferToThread

from bench.directories import temporary_directory
from bench.grown.meter import exact_cpu_s
from bench.mail import MESSAGE_BYTES, TIMEOUT_S, _penncloud
from penncloud.cli._cluster import with_table
from penncloud.cli._main import parser as commands
from penncloud.deploy.data_directory.cluster_file import ClusterFile
from penncloud.platform.config import Cluster
from penncloud.platform.environment import Environment
from penncloud.services.base.jobs.retention import Timeline
from penncloud.services.cloud import Cloud
from penncloud.services.mail.trace.recorder import MessageTrace, Traced
from penncloud.services.mail.trace.storage import KEPT_S
from penncloud.store.table import Table

# Messages in a second, the clients that send them, and the number of seconds whose steps a round stores.
PACES = ((100, 16, 20), (10, 1, 50), (1, 1, 100))
MESSAGES_PER_CLIENT = 20
# For the job that indexes the delivered messages.
SETTLE_S = 4.0
IDLE_S = 1.0


class Meter:
    """Takes the CPU time of this thread and of some servers."""

    def __init__(self, document: ClusterFile, roles: tuple[str, ...]) -> None:
        self._pids = [each.pid for each in document.servers if each.id.startswith(roles)]

    def _servers_s(self) -> float:
        return sum(map(exact_cpu_s, self._pids))

    async def measure(self, work: Callable[[], Awaitable[object]], idle_rate: float = 0.0) -> float:
        before_s, started = self._servers_s() + time.thread_time(), time.monotonic()
        await work()
        idle_s = idle_rate * (time.monotonic() - started)
        return self._servers_s() + time.thread_time() - before_s - idle_s


async def _record(environment: Environment, trace: MessageTrace, pace: int, seconds: int) -> None:
    for _ in range(seconds):
        for _ in range(pace):
            id_, to = environment.entropy(16).hex(), "ada@penncloud"
            message = Traced(id_, f"<{id_}@example.org>", "friend@example.org")
            trace.record("received", message, to, "spf=none dkim=none", remote="127.0.0.1")
            trace.record("delivered", message, to, mailbox="ada", folder="inbox")
        await trace.flush()


def _deliver(port: int, clients: int) -> None:
    command = [
        "smtp-source",
        f"-s{clients}",
        f"-m{clients * MESSAGES_PER_CLIENT}",
        f"-l{MESSAGE_BYTES}",
    ]
    command += ["-ffriend@example.org", "-tada@penncloud", f"127.0.0.1:{port}"]
    subprocess.run(command, check=True, timeout=TIMEOUT_S)


async def _rounds(document: ClusterFile, count: int, table: Table, environment: Environment) -> int:
    trace = Cloud(table, environment, Cluster()).mail.trace
    servers, storage = Meter(document, ("smtp", "storage")), Meter(document, ("storage",))
    deliver = partial(deferToThread, _deliver, document.smtp[0].port)
    wait = partial(deferLater, environment.reactor)

    def expire() -> Awaitable[object]:
        return trace.accepted.expire(Timeline(environment.now() + KEPT_S + 1))

    costs: dict[int, list[tuple[float, float, float]]] = {pace: [] for pace, _, _ in PACES}
    for _ in range(count):
        delivery_s = {
            clients: await servers.measure(partial(deliver, clients))
            / clients
            / MESSAGES_PER_CLIENT
            for clients in sorted({each for _, each, _ in PACES})
        }
        await wait(SETTLE_S)
        await expire()
        idle_rate = await storage.measure(partial(wait, IDLE_S)) / IDLE_S
        for pace, clients, seconds in PACES:
            record = partial(_record, environment, trace, pace, seconds)
            storing_s = await storage.measure(record, idle_rate) / (pace * seconds)
            expiry_s = await storage.measure(expire, idle_rate) / (pace * seconds)
            costs[pace].append((delivery_s[clients], storing_s, expiry_s))
    print(
        "| messages a second | delivery, ms | storing, ms | expiry, ms | share (lowest, highest) |"
    )
    for pace, rounds in costs.items():
        times = (f"{1000 * statistics.median(each):.3f}" for each in zip(*rounds, strict=True))
        shares = [(storing + expiry) / delivery for delivery, storing, expiry in rounds]
        share = f"{statistics.median(shares):.1%} ({min(shares):.1%}, {max(shares):.1%})"
        print(f"| {pace} | {' | '.join(times)} | {share} |")
    return 0


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m bench.mail_log",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--rounds", type=int, default=9, help="default: 9")
    arguments = parser.parse_args()
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with temporary_directory() as name, _penncloud(directory := Path(name, "cluster")) as document:
        command = commands("mail").parse_args(["mail", "queue", f"--data={directory}"])
        with_table(command, partial(_rounds, document, arguments.rounds))


if __name__ == "__main__":
    main()
