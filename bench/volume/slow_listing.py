"""The part `slow-disk`: how long a folder listing takes while others download from a hard disk."""

from __future__ import annotations

import os
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final
from unittest.mock import patch

from bench.revisions import Revision
from bench.volume.data import MB, File, small_files
from bench.volume.servers import Dav, Figures, Run, new_cloud

_DOWNLOADS: Final = 4
_MAX_FILE_BYTES: Final = 250 * MB
_LISTED_FILES: Final = 20
_LISTINGS: Final = 100
_PAUSE_S: Final = 0.02


def measure(run: Run, revision: Revision) -> Figures:
    size = min(run.size // _DOWNLOADS, _MAX_FILE_BYTES)
    large = [File(f"{number}.bin", size) for number in range(_DOWNLOADS)]
    slow_disk = patch.dict(os.environ, PYTHONPATH=str(Path(__file__).with_name("slow_disk")))
    with slow_disk, new_cloud(run, revision) as cloud:
        dav, is_over = Dav(cloud.server.url), threading.Event()
        dav.upload("own", large + small_files(_LISTED_FILES))

        def download(file: File) -> int:
            """Download a file again and again. Return the bytes."""
            own, total = Dav(dav.url), 0
            while not is_over.is_set():
                own.verify(f"own/{file.path}", file)
                total += file.size
            return total

        idle_ms = _listings_ms(dav)
        started = time.monotonic()
        with ThreadPoolExecutor(_DOWNLOADS) as pool:
            totals = pool.map(download, large)
            try:
                busy_ms = _listings_ms(dav)
            finally:
                is_over.set()
        rate = sum(totals) / MB / (time.monotonic() - started)
    p90 = statistics.quantiles(busy_ms, n=10)[-1]
    return {
        "slow disk: listing, median, ms": f"{statistics.median(idle_ms):.1f}",
        "slow disk: listing during four downloads, median, ms": f"{statistics.median(busy_ms):.1f}",
        "slow disk: listing during four downloads, p90, ms": f"{p90:.1f}",
        "slow disk: four downloads together, MB/s": f"{rate:.0f}",
    }


def _listings_ms(dav: Dav) -> list[float]:
    times = []
    for _ in range(_LISTINGS):
        time.sleep(_PAUSE_S)
        started = time.monotonic()
        if dav.count_files("own/documents/0") != _LISTED_FILES:
            raise SystemExit("files are missing in the listing")
        times.append(1000 * (time.monotonic() - started))
    return times
