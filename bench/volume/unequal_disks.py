"""The part `unequal-disks`: how many files fit on disks of different sizes, with three replicas.

The disks are tmpfs mounts, so this module runs itself in a mount namespace. They take 1.3 GB of memory.
"""

from __future__ import annotations

import os
import pickle
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

from bench.directories import temporary_directory
from bench.revisions import WORKING_TREE, Revision
from bench.volume.data import MB, File
from bench.volume.servers import Dav, Figures, Run, cloud_in

_DISKS_MB: Final = (120, 400, 400, 400)
# The largest C for which the sum of min(disk, C) is at least 3 C.
_POSSIBLE_MB: Final = sum(_DISKS_MB) // 3
_OPTIONS: Final = (
    f"--storage={len(_DISKS_MB)}",
    "--coordinators=1",
    "--http=1",
    "--set=http.workers=0",
    "--set=coordinator.heartbeat_ms=500",
)
_FILE_BYTES: Final = 2 * MB
# A refusal is final once it has lasted so long. Until then, replicas may be moving.
_MAX_REFUSED_S: Final = 60.0


def measure(run: Run, revision: Revision) -> Figures:
    as_root = [] if os.geteuid() == 0 else ["--map-root-user"]
    with temporary_directory(str(run.directory)) as name:
        done = subprocess.run(
            ["unshare", "--mount", *as_root, sys.executable, "-m", __name__, name],
            input=pickle.dumps((run, revision)),
            stdout=subprocess.PIPE,
            cwd=WORKING_TREE.code,
            check=True,
        )
    first, last = (int(each) / MB for each in done.stdout.split())
    label = f"disks of {', '.join(map(str, _DISKS_MB))} MB"
    return {
        f"{label}: MB stored before the first refusal": f"{first:.0f}",
        f"{label}: MB stored in the end": f"{last:.0f}",
        f"{label}: share of the possible {_POSSIBLE_MB} MB, %": f"{100 * last / _POSSIBLE_MB:.0f}",
    }


def _fill(directory: Path, run: Run, revision: Revision) -> tuple[int, int]:
    """Return the bytes that were stored before the first refusal, and in the end."""
    for number, megabytes in enumerate(_DISKS_MB, 1):
        disk = directory / "127.0.0.1" / f"storage-{number}"
        disk.mkdir(parents=True)
        options = f"size={megabytes * MB},mode=0700"
        subprocess.run(["mount", "-t", "tmpfs", "-o", options, "tmpfs", disk], check=True)
    with cloud_in(directory, run, revision, *_OPTIONS) as cloud:
        dav, stored, refused_at = Dav(cloud.server.url), 0, []
        last_success = time.monotonic()
        while True:
            if _is_accepted(dav, File(f"{stored}.bin", _FILE_BYTES)):
                stored += _FILE_BYTES
                last_success = time.monotonic()
                continue
            refused_at.append(stored)
            if time.monotonic() - last_success > min(_MAX_REFUSED_S, run.wait_s):
                return refused_at[0], stored
            dav.reconnect()
            time.sleep(1)


def _is_accepted(dav: Dav, file: File) -> bool:
    with suppress(OSError):  # A server may close the connection of an upload that it refuses.
        return dav.put(file.path, file) < 300
    return False


if __name__ == "__main__":
    print(*_fill(Path(sys.argv[1]), *pickle.load(sys.stdin.buffer)))
