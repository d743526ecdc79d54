"""The backup plan: the target, schedule and retention policy of automatic backups. No I/O."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Sequence
from datetime import UTC, datetime, time, timedelta
from functools import partial
from typing import Annotated, Final, Literal, get_args
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

import msgspec

from penncloud.platform.errors import ConfigurationError
from penncloud.platform.i18n import tr, trc
from penncloud.platform.stored import Stored
from penncloud.services.base.fields import Choice, Field, Fields, Integer
from penncloud.store.client.bucket_url import BucketUrl

NAME_FORMAT: Final = "%Y%m%dT%H%M%SZ"
# Upper limit for each of the `keep_*` counts.
MAX_KEPT: Final = 100
MAX_CHECK_DAYS: Final = 90
MAX_UPLOAD_LIMIT: Final = 100_000
_MAX_TARGET_CHARACTERS: Final = 1000
# Our systemd units let the agent write below these directories.
WRITABLE_PLACES: Final = ("/mnt", "/media", "/srv", "/var/backups")

Every = Literal["hour", "6-hours", "day", "week"]
HOURS: Final[dict[Every, int]] = dict(zip(get_args(Every), (1, 6, 24, 168), strict=True))
_INTERVALS: Final = {
    "hour": tr("Every hour"),
    "6-hours": tr("Every 6 hours"),
    "day": tr("Every day"),
    "week": tr("Every Sunday"),
}
_SUNDAY: Final = 6

_Count = Annotated[int, msgspec.Meta(ge=0, le=MAX_KEPT)]
# An empty input is out of range, because taking it for 0 would delete backups.
_number = partial(Integer, low=0, high=MAX_KEPT, empty=-1)


class BadPlan(ConfigurationError):
    """A value of a plan is invalid. The message tells which."""


def _parse_time(text: str) -> str:
    found = re.fullmatch(
        r"(\d\d?)(?:[:.h]([0-5]\d)(?::00)?)?\s*(?:([ap])\.?m\.?)?",
        unicodedata.normalize("NFKC", text).strip().lower(),
    )
    if found is None or int(found[1]) > (12 if found[3] else 23):
        raise BadPlan(tr("“{text}” is not a time of day such as 03:00", text=text))
    hour = int(found[1]) % 12 + 12 * (found[3] == "p") if found[3] else int(found[1])
    return f"{hour:02}:{int(found[2] or 0):02}"


def _parse_zone(text: str) -> str:
    try:
        return ZoneInfo(text.strip()).key
    except ZoneInfoNotFoundError, ValueError, OSError:
        raise BadPlan(tr("“{zone}” is not a time zone such as Europe/Berlin", zone=text)) from None


class Plan(Stored, frozen=True, kw_only=True):
    """When backups are made, and which are kept.

    `target` is the absolute path of a directory on `machine`, or s3://BUCKET/PREFIX?region=NAME&endpoint=URL.
    One backup begins `at` HH:MM in the time zone `zone`, a weekly one on Sunday. Besides the `keep_latest`
    ones, the last backup of each of the latest days, weeks and months with a backup is kept. A new backup is
    read back if the last check is `check_days` old; from a bucket, only what is new and a share of the rest.
    `upload_limit` is in Mbit/s, or 0 for none.
    """

    target: str
    machine: str = ""
    every: Annotated[Every, Choice(tr("Frequency"), _INTERVALS, help="how often")] = "day"
    at: Annotated[
        str, Field(trc("time of day", "At"), metavar="HH:MM", help="time of day", clean=_parse_time)
    ] = "03:00"
    zone: Annotated[
        str, Field(tr("Time zone"), metavar="NAME", help="its time zone", clean=_parse_zone)
    ] = "UTC"
    keep_latest: Annotated[
        int,
        msgspec.Meta(ge=1, le=MAX_KEPT),
        _number(tr("Latest backups to keep"), low=1, help="keep the last N backups"),
    ] = 3
    keep_daily: Annotated[
        _Count,
        _number(
            tr("Daily backups to keep"), help="also keep one backup for each of the last N days"
        ),
    ] = 7
    keep_weekly: Annotated[
        _Count,
        _number(
            tr("Weekly backups to keep"), help="also keep one backup for each of the last N weeks"
        ),
    ] = 4
    keep_monthly: Annotated[
        _Count,
        _number(
            tr("Monthly backups to keep"), help="also keep one backup for each of the last N months"
        ),
    ] = 12
    check_days: Annotated[
        int,
        msgspec.Meta(ge=0, le=MAX_CHECK_DAYS),
        _number(
            tr("Days between verifications"),
            high=MAX_CHECK_DAYS,
            help="verify a new backup every N days, or with 0 every backup",
        ),
    ] = 7
    upload_limit: Annotated[
        int,
        msgspec.Meta(ge=0, le=MAX_UPLOAD_LIMIT),
        Integer(
            tr("Upload limit in Mbit/s"),
            low=0,
            high=MAX_UPLOAD_LIMIT,
            help="write at most N Mbit/s to the target, or with 0 without a limit",
        ),
    ] = 0
    paused: bool = False


SCHEDULE_FIELDS: Final = Fields(Plan, BadPlan)


def is_bucket(target: str) -> bool:
    return target.startswith("s3://")


def parse_target(text: str) -> str:
    """Return the URL of a bucket, or the path of a directory. Raises ConfigurationError."""
    address = re.fullmatch(r"\s*([A-Za-z][A-Za-z0-9+]+)://(.*?)\s*", text, re.DOTALL)
    if (
        not text.strip()
        or re.match(r"(?i)\s*s3:(?!//)", text)
        or (address and address[1].lower() != "s3")
    ):
        raise BadPlan(
            tr("the target must be a directory, or a bucket in the form s3://BUCKET/PREFIX")
        )
    if address is None:
        return text
    try:
        BucketUrl.parse(url := f"s3://{address[2]}")
    except ValueError as error:
        raise BadPlan(tr("the bucket URL is invalid: {reason}", reason=error)) from error
    return url


def checked_plan(plan: Plan) -> Plan:
    """Validate a plan and return it with normalized values. Raises BadPlan."""
    try:
        target = parse_target(plan.target.strip().strip("\"'“”"))
    except ConfigurationError as error:
        raise BadPlan(str(error)) from error
    if len(target) > _MAX_TARGET_CHARACTERS or not target.isprintable():
        raise BadPlan(tr("the target is too long, or has invisible characters"))
    if not is_bucket(target):
        if not target.startswith("/"):
            raise BadPlan(tr("the path of the directory must begin with /, such as /mnt/backup"))
        target = target.rstrip("/") or "/"
    schedule = SCHEDULE_FIELDS.check(SCHEDULE_FIELDS.read(plan))
    return msgspec.structs.replace(plan, target=target, **schedule)


def next_time(plan: Plan, after: float) -> float:
    """Return the next scheduled backup time after a given time, both in Unix seconds."""
    zone, hours = ZoneInfo(plan.zone), HOURS[plan.every]
    day = datetime.fromtimestamp(after, zone).date()
    sunday = day - timedelta(days=7 + (day.weekday() - _SUNDAY) % 7)
    # Sums are in local time, so the hour stays when the clocks are changed.
    at = datetime.combine(sunday, time.fromisoformat(plan.at), zone)
    while at.timestamp() <= after:
        at += timedelta(hours=hours)
    return at.timestamp()


def names_to_remove(plan: Plan, names: Sequence[str]) -> list[str]:
    """Return the backups that the plan does not keep. Renamed backups are always kept."""
    zone = ZoneInfo(plan.zone)
    times = {}
    for name in sorted(names, reverse=True):
        try:
            times[name] = datetime.strptime(name, NAME_FORMAT).replace(tzinfo=UTC).astimezone(zone)
        except ValueError:
            continue
    periods: list[tuple[int, Callable[[datetime], object]]] = [
        (plan.keep_latest, datetime.timestamp),
        (plan.keep_daily, datetime.date),
        (plan.keep_weekly, lambda at: at.isocalendar()[:2]),
        (plan.keep_monthly, lambda at: (at.year, at.month)),
    ]
    kept: set[str] = set()
    for count, period in periods:
        last: dict[object, str] = {}
        for name, at in times.items():
            last.setdefault(period(at), name)
        kept.update(list(last.values())[:count])
    return sorted(times.keys() - kept)
