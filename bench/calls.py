"""Measures calls between Chromium and Firefox: `python -m bench.calls`.

It needs root, coturn and nftables. The cloud has three machines, and each browser is behind a router,
all in network namespaces of this computer. The browsers share its processors with the cloud, so their
cameras are tiny.
"""

from __future__ import annotations

import argparse
import statistics
import time
from typing import Final

from tests.processes.calls.stage import Stage

PAGES: Final = ("/", "/mail", "/chat/c/general", "/files/")
CALLS: Final = 3


def _join_s(stage: Stage, *, chromium_offers: bool) -> float:
    """Return the time from the second person's click until both browsers decode video."""
    stage.preview(chromium_offers=chromium_offers)
    stage.firefox.join()
    stage.firefox.wait_for_text("Nobody else is here.")
    started = time.monotonic()
    stage.chromium.join()
    for window in stage.windows:
        window.expect_first_frame()
    elapsed_s = time.monotonic() - started
    stage.hang_up()
    return elapsed_s


def _report_joining(stage: Stage, title: str, repetitions: int) -> None:
    times = [_join_s(stage, chromium_offers=each % 2 == 0) for each in range(repetitions)]
    print(f"{title}: median {statistics.median(times):.2f} s, slowest {max(times):.2f} s")


def _report_pages(stage: Stage, title: str, requests: int) -> None:
    times = []
    for number in range(requests):
        started = time.monotonic()
        stage.users[0].get(PAGES[number % len(PAGES)])
        times.append(1000 * (time.monotonic() - started))
    slow = statistics.quantiles(times, n=20)[-1]
    print(f"{title}: median {statistics.median(times):.1f} ms, 95 % within {slow:.1f} ms")


def _begin_calls(stage: Stage) -> None:
    for number in range(CALLS):
        if number:
            for window in stage.windows:
                window.set_aside()
        stage.call()


def _end_calls(stage: Stage) -> None:
    stage.hang_up()
    for window in stage.windows:
        window.close_others()


def _run(stage: Stage, arguments: argparse.Namespace) -> None:
    stage.start_three_machines()
    for page in PAGES:
        stage.users[0].get(page)
    _report_pages(stage, "pages without calls", arguments.requests)
    _report_joining(stage, "from joining to video, behind ordinary NAT", arguments.repetitions)
    # These calls cost the browsers as much as relayed ones, but the cloud only their signaling.
    _begin_calls(stage)
    _report_pages(stage, f"pages beside {CALLS} direct calls", arguments.requests)
    _end_calls(stage)

    stage.configure_sites(is_symmetric=True)
    _report_joining(stage, "from joining to video, relayed", arguments.repetitions)
    _begin_calls(stage)
    _report_pages(stage, f"pages beside {CALLS} relayed calls", arguments.requests)
    _end_calls(stage)

    stage.force_relay()
    stage.call(chromium_offers=False)
    (dead,) = stage.relaying_machines()
    started = time.monotonic()
    stage.cut_power(dead)
    stage.expect_other_relay(dead)
    print(f"from the death of the relay's machine to video: {time.monotonic() - started:.1f} s")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.calls", description=__doc__)
    parser.add_argument("--repetitions", type=int, default=6, help="calls to join, of each kind")
    parser.add_argument("--requests", type=int, default=200, help="pages to load, for each figure")
    arguments = parser.parse_args()
    with Stage.open() as stage:
        _run(stage, arguments)


if __name__ == "__main__":
    main()
