"""The part `import`: `penncloud import directory`, beside `rclone copy` to rclone's server."""

from __future__ import annotations

import resource
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Final

from bench.directories import temporary_directory
from bench.revisions import WORKING_TREE, Revision
from bench.volume.data import MB, large_files, small_files
from bench.volume.servers import Figures, Run, Server, new_cloud, new_rclone, sync
from bench.webdav import rclone

_BYTES_PER_SMALL_FILE: Final = 200_000
_MAX_SMALL_FILES: Final = 20_000


def measure(run: Run, revision: Revision) -> Figures:
    if revision is not WORKING_TREE:
        return {}
    with new_cloud(run, revision) as cloud:

        def copy(source: Path, *options: str) -> None:
            words = ["import", "directory", "ada", str(source), f"--folder={source.name}"]
            revision.run(
                "-m", "penncloud.cli", *words, *options, f"--data={cloud.server.directory}"
            )

        return _measure(run, cloud.server, copy, lambda source: copy(source, "--check"))


def measure_rclone(run: Run) -> Figures:
    unthrottled = _unthrottling_options()
    with new_rclone(run) as server:

        def call(command: str, source: Path) -> None:
            options = [*unthrottled, "--webdav-vendor=rclone", "--quiet"]
            if command == "check":
                options.append("--size-only")
            rclone(server.url, command, str(source), f":webdav:{source.name}", *options)

        return _measure(run, server, partial(call, "copy"), partial(call, "check"))


def _unthrottling_options() -> list[str]:
    """Return the options that lift rclone's limit of 100 requests a second. Debian's has none."""
    option = "--webdav-pacer-min-sleep"
    if option in subprocess.check_output(["rclone", "help", "flags"], text=True):
        return [f"{option}=0"]
    print("This rclone sends at most 100 requests a second. Use a newer one.", file=sys.stderr)
    return []


def _measure(
    run: Run, server: Server, copy: Callable[[Path], None], check: Callable[[Path], None]
) -> Figures:
    figures = {}
    with _sources(run) as sources:
        for label, source in sources.items():
            before_s = _children_cpu_s()
            cost = server.cost_of(partial(copy, source))
            cpu_s = cost.cpu_s + _children_cpu_s() - before_s
            figures[f"import of {label}, s"] = f"{cost.seconds:,.1f}"
            figures[f"import of {label}, CPU s of both sides"] = f"{cpu_s:,.1f}"
        for label, work in (("repeating both imports", copy), ("checking both imports", check)):
            seconds = sum(server.cost_of(partial(work, x)).seconds for x in sources.values())
            figures[f"{label}, s"] = f"{seconds:,.1f}"
    return figures


@contextmanager
def _sources(run: Run) -> Iterator[dict[str, Path]]:
    """Yield a directory with large files and one with small files, by their labels."""
    count = min(max(run.size // _BYTES_PER_SMALL_FILE, 1), _MAX_SMALL_FILES)
    with temporary_directory(str(run.directory)) as name:
        large, small = Path(name, "large"), Path(name, "small")
        for directory, files in ((large, large_files(run.size)), (small, small_files(count))):
            for file in files:
                file.write(directory)
        sync(Path(name))
        yield {f"{run.size / MB:,.0f} MB of large files": large, f"{count:,} files of 10 kB": small}


def _children_cpu_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
