"""The part `files`: the life of a large folder, from its upload until its space has returned."""

from __future__ import annotations

import re
import time
from collections.abc import Sequence
from functools import partial
from typing import Final

from bench.revisions import Revision
from bench.volume.data import MB, File, folders_of, large_files, size_of, small_files, video
from bench.volume.servers import (
    TIMEOUT_S,
    Cloud,
    Cost,
    Dav,
    Figures,
    Run,
    Server,
    new_cloud,
    new_rclone,
)
from penncloud.services.files.tree.entries import ROOT
from tests.waiting import wait_until

_BYTES_PER_SMALL_FILE: Final = 3 * MB
_TEAM: Final = "team"
# A cloud answers with one of these if the work goes on after the request.
_STILL_RUNNING: Final = (503, 504)
# The part of the space that has to be free again.
_RETURNED: Final = 0.9


def measure(run: Run, revision: Revision) -> Figures:
    with new_cloud(run, revision) as cloud:
        for words in (
            ["create", _TEAM],
            ["add", _TEAM, "ada"],
            ["set", _TEAM, "--folder", "--managers", "ada"],
        ):
            revision.penncloud(cloud.machine, ["group", *words])
        empty_bytes = cloud.server.disk_bytes()
        figures = _use(cloud.server, run.size)
        figures |= _restore_version(cloud, run.size)
        figures |= _delete(cloud, empty_bytes, run.wait_s)
        return figures | _memory(cloud.server)


def measure_rclone(run: Run) -> Figures:
    with new_rclone(run) as server:
        Dav(server.url).request("MKCOL", _TEAM)
        return _use(server, run.size) | _memory(server)


def _use(server: Server, size: int) -> Figures:
    dav = Dav(server.url)
    files = large_files(size) + small_files(size // _BYTES_PER_SMALL_FILE)
    total = size_of(files)

    def download(folder: str) -> None:
        dav.reconnect()
        for file in files:
            dav.verify(f"{folder}/{file.path}", file)

    empty_bytes = server.disk_bytes()
    up = server.cost_of(partial(dav.upload, "own", files))
    stored = server.disk_bytes() - empty_bytes
    down = server.cost_of(partial(download, "own"))
    move = server.cost_of(partial(_transfer, dav, "MOVE", "own", f"{_TEAM}/moved", files))
    copy = server.cost_of(partial(_transfer, dav, "COPY", f"{_TEAM}/moved", "copy", files))
    download("copy")
    return {
        "files": f"{len(files):,}",
        "upload, MB/s": f"{total / MB / up.seconds:,.0f}",
        "upload, CPU s per GB": f"{up.cpu_s / total * 1e9:.1f}",
        "upload, bytes written per byte": f"{up.written / total:.2f}",
        "disk space per byte": f"{stored / total:.2f}",
        "download, MB/s": f"{total / MB / down.seconds:,.0f}",
        "download, CPU s per GB": f"{down.cpu_s / total * 1e9:.1f}",
        **_time_and_writes("move into a team folder", move),
        **_time_and_writes("copy", copy),
    }


def _transfer(dav: Dav, method: str, source: str, target: str, files: Sequence[File]) -> None:
    """Move or copy a folder, and wait until that is complete."""

    def is_complete() -> bool:
        found = sum(dav.count_files(f"{target}/{each}") for each in folders_of(files))
        is_left = method == "MOVE" and dav.status("PROPFIND", source, Depth="0") != 404
        return found == len(files) and not is_left

    dav.reconnect()
    status = dav.status(method, f"{source}/", Destination=f"{dav.url}{target}/")
    if status in _STILL_RUNNING:
        wait_until(is_complete, f"{method} does not end", TIMEOUT_S, look_s=1)
    elif status >= 300:
        raise SystemExit(f"{method} {dav.url}{source}: {status}")


def _restore_version(cloud: Cloud, size: int) -> Figures:
    dav, name = Dav(cloud.server.url), "video.bin"
    first, second = video("first", size), video("second", size)
    for each in (first, second):
        dav.put(name, each)
    page = cloud.user.get(f"/file/details?folder={ROOT}&name={name}").decode()
    form = page.partition('action="/file/restore-version"')[2].partition("</form>")[0]
    fields = dict(re.findall(r'name="(\w+)" value="([^"]*)"', form))
    cost = cloud.server.cost_of(partial(cloud.user.post_form, "/file/restore-version", fields))
    dav.reconnect()
    dav.verify(name, first)
    return _time_and_writes(f"restoring a version of {first.size / MB:,.0f} MB", cost)


def _delete(cloud: Cloud, empty_bytes: int, wait_s: float) -> Figures:
    server, dav = cloud.server, Dav(cloud.server.url)
    goal = empty_bytes + (1 - _RETURNED) * (server.disk_bytes() - empty_bytes)

    def delete_and_wait() -> None:
        for path in (f"{_TEAM}/moved", "copy", "video.bin"):
            dav.request("DELETE", path)
        for query in ("", f"?team={_TEAM}"):
            cloud.user.post_form(f"/file/trash/empty{query}", {})
        deadline = time.monotonic() + wait_s
        while server.disk_bytes() > goal and time.monotonic() < deadline:
            time.sleep(1)

    cost = server.cost_of(delete_and_wait)
    minutes = f"{cost.seconds / 60:.1f}"
    return {
        "deleting everything, MB read": f"{cost.read / MB:,.1f}",
        f"minutes until {100 * _RETURNED:.0f} % of the space has returned": (
            minutes if server.disk_bytes() <= goal else f"more than {minutes}"
        ),
    }


def _time_and_writes(label: str, cost: Cost) -> Figures:
    return {
        f"{label}, s": f"{cost.seconds:,.2f}",
        f"{label}, MB written": f"{cost.written / MB:,.1f}",
    }


def _memory(server: Server) -> Figures:
    return {"peak memory, MB": f"{server.peak_memory() / MB:,.0f}"}
