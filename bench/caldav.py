"""Measures CalDAV beside Radicale in the same run.

`python -m bench.caldav [--events N]` starts a local cluster and the Radicale that `scripts/interop` installs.
Both get the same calendar: events over ten years, of which one in fifty repeats weekly for a year. A second
calendar has a hundredth of them. Each figure is the median of several runs, after one that fills the caches.

A first sync lists the calendar with sync-collection and fetches the events with multigets of 100, as
Thunderbird does. Radicale writes to one disk. PennCloud answers a PUT when three storage servers have it.
"""

from __future__ import annotations

import argparse
import re
import signal
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta
from itertools import count
from pathlib import Path
from typing import Final

from attrs import frozen

from penncloud.platform.scheduling.long_work import chunks
from tests.interop.dav_servers import JUDGES, USERS, penncloud, radicale, send
from tests.web.dav.homes import calendar, component, xml

_FIRST_DAY: Final = datetime(2020, 1, 1, 8)
_DAYS: Final = 3650
_MONTH: Final = '<c:time-range start="20250301T000000Z" end="20250401T000000Z"/>'
_CONTENTS: Final = "<prop><getetag/><c:calendar-data/></prop>"
_HREF: Final = re.compile(r"<(?:\w+:)?href>([^<]*\.ics)<")
_TOKEN: Final = re.compile(r"sync-token>([^<]+)<")


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m bench.caldav",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--events", type=int, default=10_000, help="default: 10000")
    parser.add_argument("--single", action="store_true", help="run PennCloud as one process")
    arguments = parser.parse_args()
    sizes = arguments.events, max(1, arguments.events // 100)
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with tempfile.TemporaryDirectory(prefix="penncloud-bench-") as name:
        theirs: dict[str, float] = {}
        expected = None
        if (JUDGES / "bin/radicale").exists():
            with radicale(Path(name, "radicale")) as url:
                large, small = (Calendar(url, f"{USERS[0]}/{size}/", size) for size in sizes)
                for each in (large, small):
                    each.put_as_one_file()
                theirs, expected = _measure(large, small), large.month()
        with penncloud(Path(name, "cloud"), ["--single"] if arguments.single else []) as url:
            large, small = (Calendar(url, f"calendars/{USERS[0]}/{size}/", size) for size in sizes)
            for each in (large, small):
                each.put_one_by_one()
            ours = _measure(large, small)
            if theirs and large.month() != expected:
                raise SystemExit("the servers find different events in the month")
    print("| milliseconds | PennCloud | Radicale |\n|---|---|---|")
    for label, milliseconds in ours.items():
        other = f"{theirs[label]:,.1f}" if theirs else "not installed"
        print(f"| {label} | {milliseconds:,.1f} | {other} |")


@frozen
class Calendar:
    url: str
    path: str
    size: int

    def put_as_one_file(self) -> None:
        """Radicale takes a whole calendar at once, and would need very long for single events."""
        content = calendar(*map(self._event, range(self.size)))
        send(self.url, "PUT", self.path, content, **{"Content-Type": "text/calendar"})

    def put_one_by_one(self) -> None:
        send(self.url, "MKCALENDAR", self.path)
        with ThreadPoolExecutor(2) as pool:
            list(pool.map(self.put, range(self.size)))

    def put(self, number: int) -> None:
        headers = {"Content-Type": "text/calendar", "If-None-Match": "*"}
        content = calendar(self._event(number))
        send(self.url, "PUT", f"{self.path}event-{number}.ics", content, **headers)

    def sync(self, token: str = "") -> str:
        """Fetch what has changed, and return the new token."""
        content = (
            f"<sync-token>{token}</sync-token><sync-level>1</sync-level><prop><getetag/></prop>"
        )
        listing, fetched = self._report("sync-collection", content), 0
        for some in chunks(_HREF.findall(listing), 100):
            hrefs = "".join(f"<href>{each}</href>" for each in some)
            fetched += self._report("c:calendar-multiget", _CONTENTS + hrefs).count("BEGIN:VEVENT")
        if fetched != (0 if token else self.size):
            raise SystemExit(f"{self.url}: a sync has fetched {fetched} events")
        return str(_TOKEN.findall(listing)[0])

    def month(self) -> set[str]:
        """Return the UIDs of the events in one month."""
        events = f'<c:comp-filter name="VEVENT">{_MONTH}</c:comp-filter>'
        content = f'{_CONTENTS}<c:filter><c:comp-filter name="VCALENDAR">{events}</c:comp-filter></c:filter>'
        return set(re.findall(r"UID:(event-\d+)", self._report("c:calendar-query", content)))

    def _report(self, root: str, content: str) -> str:
        answer: bytes = send(self.url, "REPORT", self.path, xml(root, content), Depth="1")
        return answer.decode()

    def _event(self, number: int) -> list[str]:
        start = _FIRST_DAY + timedelta(days=number * _DAYS // self.size, hours=number % 10)
        lines: list[str] = component(
            f"event-{number}",
            f"DTSTART:{start:%Y%m%dT%H%M%SZ}",
            f"DTEND:{start + timedelta(hours=1):%Y%m%dT%H%M%SZ}",
            f"SUMMARY:Meeting {number}",
            "LOCATION:Room 101",
            "DESCRIPTION:We talk about the results of the week and plan the next one.",
            *(["RRULE:FREQ=WEEKLY;COUNT=52"] if number % 50 == 0 else []),
        )
        return lines


def _measure(large: Calendar, small: Calendar) -> dict[str, float]:
    large_token, small_token, numbers = large.sync(), small.sync(), count(large.size)
    return {
        f"first sync of {large.size:,} events": _milliseconds(large.sync, 3),
        "query for a month": _milliseconds(large.month, 5),
        f"sync without changes, {large.size:,} events": _milliseconds(
            lambda: large.sync(large_token), 9
        ),
        f"sync without changes, {small.size:,} events": _milliseconds(
            lambda: small.sync(small_token), 9
        ),
        "PUT of a new event": _milliseconds(lambda: large.put(next(numbers)), 9),
    }


def _milliseconds(work: Callable[[], object], runs: int) -> float:
    times = []
    for _ in range(runs + 1):
        start_s = time.perf_counter()
        work()
        times.append(time.perf_counter() - start_s)
    return 1000 * statistics.median(times[1:])


if __name__ == "__main__":
    main()
