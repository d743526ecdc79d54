"""Times the first `scripts/up` and `scripts/install` of a fresh checkout, with empty caches.

    python -m bench.install --against 73be7c579

`scripts/up` is timed until the cloud has served its login page, and its CPU time includes the servers.
`scripts/install` needs root. It runs in a mount namespace, where /opt/penncloud and /usr/local/bin/penncloud
are temporary. Both download from the registries that pip and npm are configured for.
"""

from __future__ import annotations

import argparse
import os
import resource
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from attrs import frozen

from bench.idle import server_pids, server_usage
from bench.name_server import name_server
from bench.revisions import WORKING_TREE, export, short_name
from tests.processes.cluster import ROOT, RunningCluster
from tests.processes.ports import free_base_port, port_options

# Arguments: an empty directory, and a command. The other contents of the two directories stay visible.
_IN_PRIVATE_DIRECTORIES: Final = """
for directory in /opt /usr/local/bin; do
    mkdir -p "$1$directory"
    for each in "$directory"/*; do
        if [ "${each##*/}" = penncloud ] || [ ! -e "$each" ]; then continue; fi
        if [ -L "$each" ]; then cp -P "$each" "$1$each"; continue; fi
        if [ -d "$each" ]; then mkdir "$1$each"; else touch "$1$each"; fi
        mount --rbind "$each" "$1$each"
    done
    mount --rbind "$1$directory" "$directory"
done
shift
exec "$@"
"""


@frozen
class Times:
    wall_s: float
    cpu_s: float


class Trial:
    """A fresh checkout of a commit, or of the working tree, with empty caches."""

    def __init__(self, directory: Path, name: str, *, is_verbose: bool) -> None:
        self.directory = directory
        self._name = name
        self._is_verbose = is_verbose
        self._checkout = directory / "checkout"
        self._checkout.mkdir()
        if name == WORKING_TREE.name:
            _copy_working_tree(self._checkout)
        else:
            export(name, self._checkout)
        self._started_s = time.monotonic()
        self._earlier_cpu_s = _children_cpu_s()

    def run(self, *command: str | Path) -> None:
        """Run a command in the checkout. Raises SystemExit if it fails."""
        ignored = ("PYTHONPATH", "PYTHONDONTWRITEBYTECODE")
        variables = {name: value for name, value in os.environ.items() if name not in ignored}
        for name in ("XDG_CACHE_HOME", "PIP_CACHE_DIR", "UV_CACHE_DIR", "npm_config_cache"):
            variables[name] = str(self.directory / name)
        lines = []
        with subprocess.Popen(
            command,
            cwd=self._checkout,
            env=variables,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as process:
            for line in process.stdout or ():
                lines.append(f"{time.monotonic() - self._started_s:6.1f} s  {line}")
                if self._is_verbose:
                    print(lines[-1], end="", file=sys.stderr)
        if process.returncode:
            raise SystemExit(f"{self._name}: the script has failed:\n{''.join(lines)}")

    def times(self) -> Times:
        """Return the time since the checkout was made, and the CPU time of the commands that have ended."""
        return Times(time.monotonic() - self._started_s, _children_cpu_s() - self._earlier_cpu_s)


def _copy_working_tree(target: Path) -> None:
    listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    for name in subprocess.check_output(listing, cwd=ROOT, text=True).split("\0"):
        if (ROOT / name).is_file():
            (target / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, target / name)


def _children_cpu_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def time_up(trial: Trial, prefix: Sequence[str] = ()) -> Times:
    """`prefix` is a command that runs the rest of its arguments."""
    cluster = RunningCluster(str(trial.directory / "data"))
    with name_server() as dns_port:
        options = [f"--data={cluster.layout.root}", f"--set=smtp.resolver=127.0.0.1:{dns_port}"]
        try:
            trial.run(*prefix, "scripts/up", "--detach", *port_options(free_base_port()), *options)
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            opener.open(f"{cluster.url}login", timeout=120).close()
            script = trial.times()
            servers = server_usage(server_pids(cluster.layout.root)).values()
        finally:
            cluster.kill_all()
    return Times(script.wall_s, script.cpu_s + sum(each.cpu_s for each in servers))


def time_install(trial: Trial) -> Times:
    unshare = ("unshare", "--mount", "--propagation=private", "sh", "-euc", _IN_PRIVATE_DIRECTORIES)
    commands = "scripts/install && /usr/local/bin/penncloud --version"
    trial.run(*unshare, "-", trial.directory / "root", "sh", "-c", commands)
    return trial.times()


_SCRIPTS: Final[dict[str, Callable[[Trial], Times]]] = {"up": time_up, "install": time_install}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.install", description=__doc__)
    parser.add_argument("--against", metavar="COMMIT", help="also measure the code of this commit")
    parser.add_argument("--only", choices=list(_SCRIPTS), help="measure one script")
    parser.add_argument("--verbose", action="store_true", help="print the output with its times")
    arguments = parser.parse_args()
    scripts = [arguments.only] if arguments.only else list(_SCRIPTS)
    if "install" in scripts and os.geteuid() != 0:
        parser.error("scripts/install needs root: add --only up")
    names = [WORKING_TREE.name]
    if arguments.against:
        names.append(short_name(arguments.against))
    print(f"{'':32}{'wall':>10}{'CPU':>10}")
    for script in scripts:
        results = []
        for name in names:
            with tempfile.TemporaryDirectory(prefix="penncloud-install-") as directory:
                times = _SCRIPTS[script](Trial(Path(directory), name, is_verbose=arguments.verbose))
            print(
                f"scripts/{script:10}{name:14}{times.wall_s:8.1f} s{times.cpu_s:8.1f} s", flush=True
            )
            results.append(times)
        if arguments.against:
            ours, theirs = results
            ratios = f"{ours.wall_s / theirs.wall_s:10.2f}{ours.cpu_s / theirs.cpu_s:10.2f}"
            print(f"scripts/{script:10}{'ratio':14}{ratios}")


if __name__ == "__main__":
    main()
