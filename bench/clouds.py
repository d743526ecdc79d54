"""Clouds as people install them, for the benchmarks of files.

single      what `penncloud setup` installs: one process, with HTTPS
machines    three of those that have joined each other, with encryption between them
cluster     what `penncloud up` starts: three copies in ten processes, without any encryption
"""

from __future__ import annotations

import argparse
import os
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final

from attrs import frozen

from bench.name_server import name_server
from bench.revisions import WORKING_TREE, Revision, checked_out
from tests.processes.cluster import RunningCluster
from tests.processes.ports import free_base_port, port_options
from tests.waiting import wait_until

# Connections to these addresses come from 127.0.0.1, so servers encrypt them as between machines.
_MACHINES: Final = ("127.0.0.2", "127.0.0.3", "127.0.0.4")
_START_S: Final = 600


def add_options(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add(
        "--setup",
        choices=("single", "machines", "cluster"),
        default="single",
        help="one process with HTTPS (default), three machines with encryption, or a cluster without",
    )
    add("--against", metavar="COMMIT", help="also measure the code of this commit")
    add("--set", action="append", default=[], help="setting for `penncloud up`, SECTION.KEY=VALUE")


@contextmanager
def revisions(against: str | None) -> Iterator[list[Revision]]:
    if against is None:
        yield [WORKING_TREE]
        return
    with checked_out(against) as earlier:
        yield [WORKING_TREE, earlier]


@frozen
class Certificate:
    cert: Path
    key: Path


def create_certificate(setup: str, directory: Path) -> Certificate | None:
    """Return the certificate for a setup with HTTPS. This process and its children trust it from now on."""
    if setup == "cluster":
        return None
    made = Certificate(directory / "https.pem", directory / "https.key")
    names = ",".join(f"IP:{host}" for host in ("127.0.0.1", *_MACHINES))
    command = ["openssl", "req", "-x509", "-nodes", "-subj", "/CN=bench", "-days", "90"]
    command += ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
    command += ["-addext", f"subjectAltName={names}"]
    subprocess.run(
        [*command, "-out", made.cert, "-keyout", made.key], check=True, capture_output=True
    )
    os.environ["SSL_CERT_FILE"] = str(made.cert)
    return made


@frozen
class Cloud:
    """`urls` are those of the load balancers, one for each machine."""

    machines: list[RunningCluster]
    urls: list[str]


@contextmanager
def start_all(
    arguments: argparse.Namespace, directory: Path, certificate: Certificate | None
) -> Iterator[dict[str, Cloud]]:
    """Run the clouds that `add_options` asks for, by the name of their revision.

    They run side by side. If one followed the other, it would reuse its pages of memory, which in a virtual
    machine cost less than new ones.
    """
    with ExitStack() as stack:
        running = {}
        for number, revision in enumerate(stack.enter_context(revisions(arguments.against))):
            data = directory / f"data-{number}"
            cloud = start(arguments.setup, data, certificate, revision, arguments.set)
            running[revision.name] = stack.enter_context(cloud)
        yield running


@contextmanager
def start(
    setup: str,
    directory: Path,
    certificate: Certificate | None,
    revision: Revision,
    settings: Sequence[str],
    *,
    options: Sequence[str] = (),
) -> Iterator[Cloud]:
    """Run a new cloud. `settings` have the form SECTION.KEY=VALUE, and `options` are for `penncloud up`."""
    hosts = _MACHINES if setup == "machines" else ("127.0.0.1",)
    scheme = "http" if certificate is None else "https"
    detached = ["--detach", f"--timeout={_START_S}"]
    cloud = Cloud([], [])
    with ExitStack() as stack:
        up = [
            "up",
            *detached,
            *options,
            f"--set=smtp.resolver=127.0.0.1:{stack.enter_context(name_server())}",
        ]
        if setup != "cluster":
            up.append("--single")
        if certificate is not None:
            up += [f"--set=lb.tls_cert={certificate.cert}", f"--set=lb.tls_key={certificate.key}"]
        up += [f"--set={each}" for each in settings]
        for host in hosts:
            machine = RunningCluster(str(directory / host))
            stack.callback(machine.kill_all)
            port = free_base_port()
            address = [f"--host={host}", *port_options(port)]
            if cloud.machines:
                token = revision.penncloud(cloud.machines[0], ["node", "invite"]).split()[-1]
                join = ["join", token.decode(), "--no-systemd", *detached, *address]
                revision.penncloud(machine, join, _START_S)
                # Only `up` takes the files of a certificate.
                revision.penncloud(machine, ["down"])
            revision.penncloud(machine, [*up, *address], _START_S)
            cloud.machines.append(machine)
            cloud.urls.append(f"{scheme}://{host}:{port}/")
        if setup == "machines":
            first = cloud.machines[0]
            wait_until(lambda: _is_spread(first), "the data is not spread", _START_S, look_s=3)
        yield cloud


def _is_spread(machine: RunningCluster) -> bool:
    status = machine.status
    has_copies = all(len(each["members"]) == len(_MACHINES) for each in status["tablets"])
    return has_copies and status["balanced"]
