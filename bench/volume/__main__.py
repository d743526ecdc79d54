"""Measures a cloud with a large amount of files, beside `rclone serve webdav` where that applies.

`python -m bench.volume [--gigabytes N]` runs these parts, each with a new cloud:

files           uploads photos, videos and small files over WebDAV, downloads and verifies them, moves them
                into a team folder, copies them, restores a version of a video, and deletes everything
slow-disk       lists a folder during four downloads, with 12 ms for each read and 7 ms for each MB
unequal-disks   fills four storage servers with disks of 120, 400, 400 and 400 MB; it needs `unshare`
import          runs `penncloud import directory`, and `rclone copy` to rclone's server

The data is generated as a stream and deleted afterwards. The disk needs room for twice its size.
PennCloud answers when the data is on its disk. rclone's server does not, so its times include a `sync`.
The times of the import include the start of the command.
"""

from __future__ import annotations

import argparse
import os
import signal
import sys
import tempfile
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from bench import clouds
from bench.directories import temporary_directory
from bench.revisions import Revision
from bench.volume import files, imports, slow_listing, unequal_disks
from bench.volume.servers import Figures, Run

_PARTS: Final[Mapping[str, Callable[[Run, Revision], Figures]]] = {
    "files": files.measure,
    "slow-disk": slow_listing.measure,
    "unequal-disks": unequal_disks.measure,
    "import": imports.measure,
}
_PARTS_OF_RCLONE: Final[Mapping[str, Callable[[Run], Figures]]] = {
    "files": files.measure_rclone,
    "import": imports.measure_rclone,
}
# `scripts/test --install` puts a current rclone here.
_RCLONE_DIRECTORY: Final = Path(sys.prefix, "rclone/bin")


def main() -> None:
    arguments = _parser().parse_args()
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    os.environ["PATH"] = f"{_RCLONE_DIRECTORY}{os.pathsep}{os.environ['PATH']}"
    with ExitStack() as stack:
        directory = Path(stack.enter_context(temporary_directory(arguments.directory)))
        revisions = stack.enter_context(clouds.revisions(arguments.against))
        run = Run(
            size=round(arguments.gigabytes * 1e9),
            directory=directory,
            certificate=clouds.create_certificate("single", directory),
            settings=arguments.set,
            wait_s=arguments.wait,
        )
        names = [*(each.name for each in revisions), "rclone"]
        print(f"| {arguments.gigabytes:g} GB | {' | '.join(names)} |")
        print(f"|---|{'---|' * len(names)}", flush=True)
        for part in arguments.only or _PARTS:
            columns = [_PARTS[part](run, each) for each in revisions]
            columns.append(_PARTS_OF_RCLONE[part](run) if part in _PARTS_OF_RCLONE else {})
            for label in columns[0]:
                cells = " | ".join(each.get(label, "") for each in columns)
                print(f"| {label} | {cells} |", flush=True)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m bench.volume",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--gigabytes", type=float, default=1.0, help="size of the files (default: 1)")
    add("--only", action="append", choices=_PARTS, help="run only this part; may be repeated")
    add(
        "--wait",
        type=float,
        default=2400,
        metavar="SECONDS",
        help="how long to wait for the space of deleted files (default: %(default)s)",
    )
    add("--directory", default=tempfile.gettempdir(), help="data directory, on the disk to measure")
    add("--against", metavar="COMMIT", help="also measure the code of this commit")
    add("--set", action="append", default=[], help="setting for `penncloud up`, SECTION.KEY=VALUE")
    return parser


if __name__ == "__main__":
    main()
