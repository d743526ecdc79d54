"""`scripts/torture`: run a cluster of real processes under faults and check its histories.

Exit code 0: no violation; 1: a violation, or the run was interrupted; 2: usage error.
"""

from __future__ import annotations

import argparse
import random
import shutil
import signal
import tempfile
from pathlib import Path
from typing import Final

import msgspec
from attrs import define, field
from twisted.internet.defer import Deferred
from twisted.internet.stdio import StandardIO
from twisted.logger import globalLogBeginner, textFileLogObserver

from penncloud.cli._command import DONE, FAILED, run_command
from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.children.supervisor import SupervisedProcess
from penncloud.platform.disks.lockfile import DirectoryLock
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.process import end_with_parent
from penncloud.platform.tls import Credentials
from tests.harness.torture.chart import svg
from tests.harness.torture.client import Client
from tests.harness.torture.client_process import ClientFailed
from tests.harness.torture.client_protocol import ClientConfig
from tests.harness.torture.faults import NEMESES
from tests.harness.torture.network import (
    LoopbackNetwork,
    NamespaceNetwork,
    NamespacesUnavailable,
    Network,
)
from tests.harness.torture.results import Results, verdict
from tests.harness.torture.run import Run, RunOptions
from tests.harness.torture.testbed import Size, Testbed
from tests.harness.torture.tmpfs import MountError, TmpfsDisks

_MAX_MINUTES: Final = 24 * 60
# Marks the directory of a run. Other non-empty directories are never used.
_MARK: Final = "torture"
# With these settings, a server soon has tables to damage, and finds the damage before the next fault.
_DAMAGE_SETTINGS: Final = (
    ("storage", "memtable_bytes", 2**22),
    ("storage", "scrub_rest_s", 2),
    ("storage", "scrub_bytes_per_s", 2**28),
)


def parser() -> argparse.ArgumentParser:
    top = argparse.ArgumentParser(
        prog="scripts/torture",
        description="Starts a cluster of real processes, injects faults while clients use it, and"
        " checks the results of all operations.",
        epilog="See docs/developing/torture.md.",
    )
    add = top.add_argument
    add("--minutes", type=float, default=1.0, metavar="M", help="duration (default: %(default)g)")
    known = ",".join(NEMESES)
    add(
        "--nemesis",
        default=known,
        metavar="KINDS",
        help=f"faults to inject: some of {known} (default: all)",
    )
    add("--seed", type=int, metavar="S", help="seed of faults and operations (default: random)")
    add(
        "--data",
        metavar="DIR",
        help="directory for logs and data, kept afterwards (default: temporary)",
    )
    add(
        "--report",
        default="torture.svg",
        metavar="FILE",
        help="SVG chart of the run (default: ./%(default)s)",
    )
    add(
        "--storage", type=int, default=3, metavar="N", help="storage servers (default: %(default)s)"
    )
    add(
        "--clients",
        type=int,
        default=3,
        metavar="N",
        help="client processes (default: %(default)s)",
    )
    add("--client", help=argparse.SUPPRESS)
    top.set_defaults(run=run)
    return top


def run(arguments: argparse.Namespace) -> int:
    if arguments.client is not None:
        return _run_client(msgspec.json.decode(arguments.client, type=ClientConfig))
    if not 0 < arguments.minutes <= _MAX_MINUTES:
        raise ConfigurationError(f"--minutes must be above 0 and at most {_MAX_MINUTES}")
    if not (1 <= arguments.storage <= 20 and 1 <= arguments.clients <= 20):
        raise ConfigurationError("--storage and --clients must be from 1 to 20")
    seed = random.SystemRandom().randrange(10**6) if arguments.seed is None else arguments.seed
    directory = _directory(arguments.data)
    lock = DirectoryLock(str(directory))
    kept = True
    try:
        code = _torture(arguments, directory, seed)
        kept = code != DONE or arguments.data is not None
    finally:
        lock.release()
        if kept:
            print(f"logs and configuration: {directory}")
        else:
            shutil.rmtree(directory)
    return code


def _directory(data: str | None) -> Path:
    """Create the working directory. Raises ConfigurationError if it contains other files."""
    if data is None:
        directory = Path(tempfile.mkdtemp(prefix="penncloud-torture-"))
    else:
        directory = Path(data).absolute()
        try:
            directory.mkdir(parents=True, exist_ok=True, mode=0o700)
            has_other_files = any(directory.iterdir()) and not (directory / _MARK).exists()
        except OSError as error:
            raise ConfigurationError(f"--data {directory}: {error.strerror}") from error
        if has_other_files:
            raise ConfigurationError(f"--data {directory}: the directory contains other files")
    (directory / _MARK).write_text("Created by `scripts/torture`, which deletes its contents.\n")
    for path in (directory / "logs").glob("*"):
        path.unlink()
    return directory


# -- capabilities of this machine ----------------------------------------------------------------


@define
class _Capabilities:
    """Capabilities of this machine. `nemeses` are the requested faults that are available."""

    network: Network
    disks: TmpfsDisks | None
    nemeses: tuple[str, ...] = ()
    missing: list[str] = field(factory=list)


def _check_capabilities(wanted: str, directory: Path) -> _Capabilities:
    """Raise ConfigurationError for an unknown fault, or if none of the requested faults is available."""
    kinds = tuple(dict.fromkeys(kind.strip() for kind in wanted.split(",") if kind.strip()))
    unknown = [kind for kind in kinds if kind not in NEMESES]
    if unknown:
        raise ConfigurationError(
            f"--nemesis: unknown fault {unknown[0]} (known: {', '.join(NEMESES)})"
        )
    capabilities = _Capabilities(LoopbackNetwork(), None)
    why: dict[str, str] = {}
    try:
        capabilities.network = NamespaceNetwork()
    except NamespacesUnavailable as error:
        why["partition"] = str(error)
    if "disk-full" in kinds:
        try:
            capabilities.disks = TmpfsDisks()
            capabilities.disks.check_available(directory)
        except MountError as error:
            capabilities.disks = None
            why["disk-full"] = str(error)
    capabilities.nemeses = tuple(kind for kind in kinds if kind not in why)
    capabilities.missing = [f"not available: {kind}: {why[kind]}" for kind in kinds if kind in why]
    if kinds and not capabilities.nemeses:
        capabilities.network.remove()
        raise ConfigurationError("; ".join(capabilities.missing))
    return capabilities


# -- the run -------------------------------------------------------------------------------------


def _torture(arguments: argparse.Namespace, directory: Path, seed: int) -> int:
    capabilities = _check_capabilities(arguments.nemesis, directory)
    for line in capabilities.missing:
        print(line)
    where = "separate hosts" if capabilities.network.can_cut else "all servers on one host"
    print(f"seed {seed}; {', '.join(capabilities.nemeses) or 'no faults'}; {where}", flush=True)
    results = Results(notes=list(capabilities.missing))
    options = RunOptions(seed, arguments.minutes * 60, capabilities.nemeses)

    async def torture(environment: Environment) -> int:
        testbed = Testbed(
            environment.reactor,
            Layout.at(str(directory)),
            capabilities.network,
            Size(storages=arguments.storage, clients=arguments.clients),
            now=environment.now,
            disks=capabilities.disks,
            clocks="clock" in capabilities.nemeses,
            settings=_DAMAGE_SETTINGS if "damage" in capabilities.nemeses else (),
            changed=_report_exit,
        )
        running = Run(environment, testbed, options, directory, _print, results)
        return await _execute(environment, testbed, running)

    with (directory / "torture.log").open("w") as log:
        globalLogBeginner.beginLoggingTo([textFileLogObserver(log)], redirectStandardIO=False)
        code = run_command(torture)
    for line in verdict(results):
        print(line)
    title = f"scripts/torture --seed {seed} --minutes {arguments.minutes:g}"
    Path(arguments.report).write_text(svg(results, title))
    print(f"chart: {arguments.report}")
    return code


async def _execute(environment: Environment, testbed: Testbed, run: Run) -> int:
    """Set up the testbed, execute the run and clean up, also after SIGINT or SIGTERM."""
    interrupted = False
    running: Deferred[None] = Deferred()

    def interrupt() -> None:
        nonlocal interrupted
        if not interrupted:
            interrupted = True
            _print("stopping")
            running.cancel()

    def on_signal(*_: object) -> None:
        environment.reactor.callFromThread(interrupt)

    signal.signal(signal.SIGINT, on_signal)
    signal.signal(signal.SIGTERM, on_signal)
    try:
        testbed.make()
        running = Deferred.fromCoroutine(run.execute())
        await running
    except ClientFailed as error:
        run.results.add_violations([str(error)])
    except BaseException:
        if not interrupted:
            raise
        run.results.add_violations(["interrupted: the last round was not checked"])
    finally:
        await run.end()
    return FAILED if run.results.violations else DONE


def _print(line: str) -> None:
    print(line, flush=True)


def _report_exit(process: SupervisedProcess) -> None:
    if process.state == "waiting":
        _print(f"{process.id} exited ({process.last_exit}); restarting")


# -- client process ------------------------------------------------------------------------------


def _run_client(client_config: ClientConfig) -> int:
    """Run one client process. It exits with its parent or when stdin is closed."""
    end_with_parent(client_config.parent)
    # The parent handles Ctrl-C and kills this process.
    signal.signal(signal.SIGINT, signal.SIG_IGN)

    async def serve(environment: Environment) -> int:
        client = Client(environment, client_config)
        StandardIO(client, reactor=environment.reactor)
        await client.ended
        await client.close()
        return DONE

    return run_command(serve, Credentials.at(client_config.tls_dir, client_config.name))
