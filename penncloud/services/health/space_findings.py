"""Health checks of disks and of the space of the whole cloud, with forecasts. No I/O."""

from __future__ import annotations

import math
import statistics
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from penncloud.platform.i18n import Listed, Number, Size, tr, trc, trn
from penncloud.services.base.findings import LEVELS, Finding, Level
from penncloud.services.cluster.history import DiskUse, Figures
from penncloud.services.cluster.space_texts import (
    LARGER_DISKS,
    advice_for_full_cloud,
    replica_limit,
)
from penncloud.services.health.reports import ServerReport
from penncloud.store.placement.capacity import Space

SUBJECT: Final = trc("what is checked", "space")
# Shares of free disk space.
_DISK_WARN: Final = 0.15
_DISK_BAD: Final = 0.05
FULL_WARN_DAYS: Final = 30
_FULL_BAD_DAYS: Final = 2
# A larger disk takes weeks to buy and install, so the warning about the whole cloud comes first.
_CLOUD_WARN: Final = 0.2
CLOUD_WARN_DAYS: Final = 60
_SYNC_WARN_S: Final = 0.05
_DAY_S: Final = 86400.0
_MAX_FORECAST_DAYS: Final = 365

_FREE_DISK: Final = tr("delete other files on this disk, or enlarge it")


def check_cloud(space: Space, past: Iterable[Figures]) -> list[Finding]:
    """Check the free space of the cloud, and whether all data fits with all its replicas."""
    sizes = [(x.start.timestamp(), x.data_bytes) for x in past if x.data_bytes is not None]
    per_day = _growth_per_day(sizes)
    days = _days_left(space.free_bytes, per_day)
    free = tr(
        "{free} of {total} free", free=Size(space.free_bytes), total=Size(space.capacity_bytes)
    )
    level = _level(space.free_bytes, space.capacity_bytes, days)
    if level == "ok" and _is_short(space.free_bytes, space.capacity_bytes, days):
        level = "warn"
    advice = "" if level == "ok" else advice_for_full_cloud(space)
    findings = [Finding(level, SUBJECT, _with_forecast(free, days), advice)]
    replicable = space.replicated_bytes - space.used_bytes
    days = _days_left(replicable, per_day)
    if space.optional and _is_short(replicable, space.replicated_bytes, days):
        findings.append(Finding("warn", SUBJECT, replica_limit(space), LARGER_DISKS, "replicas"))
    return findings


def check_disk(path: str, free: int, total: int, sync_s: float) -> Finding:
    """Check a data directory. `free` and `total` are in bytes; `sync_s` is the duration of a small fsync."""
    text = tr(
        "{free_space}, fsync takes {milliseconds} ms",
        free_space=_free_text(free, total),
        milliseconds=Number(sync_s * 1000, 1),
    )
    if (level := _level(free, total)) != "ok":
        return Finding(level, path, text, _FREE_DISK)
    if sync_s > _SYNC_WARN_S:
        return Finding("warn", path, text, tr("use a faster disk: every write waits for fsync"))
    return Finding("ok", path, text)


def check_disks(
    subject: str,
    reports: Iterable[ServerReport],
    history: Mapping[str, Sequence[DiskUse]],
    space: Space | None,
) -> Finding | None:
    """Check the disks of a machine's storage servers; return the worst finding. `history` is by server."""
    found: list[tuple[Level, float, float, str, str]] = []
    for report in reports:
        free = report.highest("penncloud_storage_disk_free_bytes")
        total = report.highest("penncloud_storage_disk_capacity_bytes")
        if not total:
            continue
        # The past of a disk that has been enlarged says nothing about its free space.
        past = [x for x in history.get(report.id, ()) if abs(x.capacity_bytes / total - 1) < 0.05]
        days = _days_left(free, _growth_per_day([(x.at, -x.free_bytes) for x in past]))
        text = _with_forecast(_free_text(free, total), days)
        content_total = report.highest("penncloud_storage_content_capacity_bytes")
        content_free = report.highest("penncloud_storage_content_free_bytes")
        # Without a second disk, a server reports the same figures twice.
        if content_total and (content_free, content_total) != (free, total):
            found.append((_level(free, total, days), days, free / total, text, _FREE_DISK))
            free, total = content_free, content_total
            days = math.inf
            text = Listed.of((tr("file contents"), _free_text(free, total)), ": ")
        # An optional server stays nearly full, and gives up replicas before it refuses writes.
        is_optional = space is not None and report.id in space.optional
        level = "ok" if is_optional else _level(free, total, days)
        found.append((level, days, free / total, text, advice_for_full_cloud(space)))
    if not found:
        return None
    level, _, _, text, advice = min(found, key=lambda each: (LEVELS.index(each[0]), *each[1:3]))
    return Finding(level, subject, text, "" if level == "ok" else advice)


def _level(free: float, total: float, days: float = math.inf) -> Level:
    share = free / total if total else 0.0
    if share < _DISK_BAD or days < _FULL_BAD_DAYS:
        return "bad"
    return "warn" if share < _DISK_WARN or days < FULL_WARN_DAYS else "ok"


def _is_short(free: float, total: float, days: float) -> bool:
    return free < _CLOUD_WARN * total or days < CLOUD_WARN_DAYS


def _growth_per_day(sizes: Sequence[tuple[float, int]]) -> float:
    """Return the usual daily growth of a size; 0 if it is too new to tell. `sizes` has times and bytes."""
    rates = []
    for start, first in sizes:
        if later := next((each for each in sizes if each[0] - start >= _DAY_S), None):
            end, last = later
            rates.append((last - first) / (end - start) * _DAY_S)
    # Rates over whole days do not depend on the time of day, and their median ignores a single import.
    return statistics.median(rates) if rates else 0.0


def _days_left(free: float, per_day: float) -> float:
    return free / per_day if per_day > 0 else math.inf


def _free_text(free: float, total: float) -> str:
    return tr(
        "{free} GB of {total} GB free", free=Number(free / 1e9, 1), total=Number(total / 1e9, 1)
    )


def _with_forecast(free_space: str, days: float) -> str:
    if math.isinf(days):
        return free_space
    if days > _MAX_FORECAST_DAYS:
        return tr(
            "{free_space}, enough for more than a year at the present rate", free_space=free_space
        )
    if days < 2:
        return tr("{free_space}, full within two days at the present rate", free_space=free_space)
    return trn(
        "{free_space}, full in about {count} day at the present rate",
        "{free_space}, full in about {count} days at the present rate",
        round(days),
        free_space=free_space,
    )
