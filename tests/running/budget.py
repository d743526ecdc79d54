"""The budget of the first tier: no module takes more than a fixed share of the run's CPU time."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from tests.running.report import Times

_MAX_SHARE: Final = 0.1


def budget_warnings(modules: Mapping[str, Times]) -> list[str]:
    """Return a warning for each module that is over the budget. `modules` are those of a whole run."""
    total_s = sum(times.processor_s for times in modules.values())
    return [
        f"WARNING: {name} takes {times.processor_s / total_s:.1%} of the CPU time, and the budget"
        f" is {_MAX_SHARE:.0%}. See docs/developing/testing.md#the-budget."
        for name, times in modules.items()
        if times.processor_s > _MAX_SHARE * total_s
    ]
