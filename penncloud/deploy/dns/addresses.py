"""Decides from health probes which machines' addresses are published in DNS."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored, keep_unknown

# Longer than a server restart or an election.
OUT_AFTER_S: Final = 5.0
BACK_AFTER_S: Final = 20.0
MAX_BACK_AFTER_S: Final = 600.0
# Each failure within this time beyond the tolerated ones doubles the time until a machine is back.
FLAP_MEMORY_S: Final = 3600.0
_TOLERATED_FAILURES: Final = 2


@frozen
class Observation:
    """The result of probing a machine.

    problem: why it does not serve, or "". for_s: how long it has been in this state.
    """

    problem: str = ""
    for_s: float = 0.0
    is_withdrawn: bool = False


class Standing(Stored, frozen=True):
    """Whether one machine's IP addresses are currently published in round-robin DNS, and why not.

    problem: why it should be out. is_planned: it has not failed, but was withdrawn.
    failed_at: the Unix times of its recent failures.
    """

    is_in: bool
    problem: str = ""
    failed_at: tuple[float, ...] = ()
    is_planned: bool = False

    @property
    def back_after_s(self) -> float:
        doublings = max(0, len(self.failed_at) - _TOLERATED_FAILURES)
        return min(MAX_BACK_AFTER_S, BACK_AFTER_S * 2.0**doublings)


class Rotation(Stored, frozen=True):
    """Tracks which machines are in round-robin DNS, for all machines that have a public address."""

    machines: dict[str, Standing] = {}

    @property
    def members(self) -> list[str]:
        return [name for name, each in self.machines.items() if each.is_in]

    def after(self, observations: Mapping[str, Observation], now: float) -> Rotation:
        """Return the round-robin DNS membership updated with these health check results.

        At least one observed machine stays in it.
        """
        serving = [name for name, seen in observations.items() if not seen.problem]
        after = {
            name: _standing(self.machines.get(name), seen, now)
            for name, seen in observations.items()
        }
        if not serving:
            # The store or the observer has probably failed, so the addresses stay.
            for name in [name for name in self.members if name in after] or list(after):
                before = self.machines.get(name, after[name])
                after[name] = replace(before, is_in=True, problem=after[name].problem)
        elif not any(each.is_in for each in after.values()):
            after |= {name: Standing(True, "", after[name].failed_at) for name in serving}
        kept = {name: keep_unknown(self.machines.get(name), each) for name, each in after.items()}
        return replace(self, machines=kept)


def _standing(before: Standing | None, seen: Observation, now: float) -> Standing:
    if before is None:
        return Standing(not seen.problem, seen.problem, is_planned=seen.is_withdrawn)
    recent = tuple(each for each in before.failed_at if now - each < FLAP_MEMORY_S)
    before = replace(before, failed_at=recent)
    if not seen.problem:
        if before.is_in or seen.for_s >= before.back_after_s:
            return Standing(True, "", recent)
        text = tr(
            "it returns when it has served for {seconds} s", seconds=f"{before.back_after_s:g}"
        )
        if len(recent) > _TOLERATED_FAILURES:
            text = tr(
                "{problem}, because it has failed {number} times within an hour",
                problem=text,
                number=len(recent),
            )
        return replace(before, problem=text)
    if seen.is_withdrawn or not before.is_in:
        return Standing(False, seen.problem, recent, seen.is_withdrawn)
    return Standing(False, seen.problem, (*recent, now)) if seen.for_s >= OUT_AFTER_S else before
