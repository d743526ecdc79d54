"""Decides when to alert administrators that a problem has begun or ended. No I/O.

A problem is announced once it has lasted for `CONFIRM_S`, which is longer than a restart, and again if it
gets serious. Its end is announced once it has been absent for equally long. If it recurs within a day, it
must be absent for longer each time, so a flapping problem causes few messages.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final

from attrs import define, evolve, field
from msgspec.structs import replace

from penncloud.platform.stored import Stored, keep_unknown
from penncloud.services.base.findings import LEVELS, Finding, Level
from penncloud.services.health.checks import SERVERS, Checkup
from penncloud.services.health.cluster_findings import COPYING, DOWN, MISSING_COPIES

# The time between the checks that confirm a change.
RECHECK_S: Final = 60.0
CONFIRM_S: Final = 2 * RECHECK_S
REMEMBERED_S: Final = 86400.0
# How long a problem has to stay away, by the number of its earlier ends.
_AWAY_S: Final = (CONFIRM_S, 3600.0, REMEMBERED_S)
# After a longer pause between checks, the confirmation of a change starts again.
_MAX_GAP_S: Final = 900.0
MAX_ALERTS: Final = 100


class Change(Stored, frozen=True):
    """An unconfirmed change of a problem's severity: all checks from `since` to `seen` found `level`."""

    level: Level
    since: float
    seen: float


class Alert(Stored, frozen=True, omit_defaults=True):
    """A problem, with the finding that has confirmed it. Times are Unix seconds.

    level: the highest that is confirmed; `ok` before that, and after the end.
    is_told: the administrators know that level.
    change: what the latest checks have found instead of `level`, if anything.
    ends, ended: how often it has ended lately, and when last.
    """

    check: str
    finding: Finding
    level: Level = "ok"
    is_told: bool = False
    change: Change | None = None
    ends: int = 0
    ended: float = 0.0

    def is_confirming(self, now: float) -> bool:
        """Return whether a change awaits confirmation, so that the next check should run soon."""
        return self.change is not None and now - self.change.since < CONFIRM_S


@define
class Changes:
    """The result of updating alerts after health checks: the new alerts, and what began or ended.

    It has the alerts by id, the problems to announce, and the ids of all problems that are over.
    """

    alerts: dict[str, Alert] = field(factory=dict)
    begun: list[Finding] = field(factory=list)
    ended: list[Finding] = field(factory=list)
    over: list[str] = field(factory=list)


def follow(
    alerts: Mapping[str, Alert],
    checkup: Checkup,
    now: float,
    is_silent: Callable[[str, Finding], bool],
    delays: Mapping[str, float],
) -> Changes:
    """Update the alerts from a checkup. `is_silent(check, finding)` suppresses a problem's announcement.

    delays: by the id of a problem, the seconds that it has to last instead of `CONFIRM_S`.
    """
    checkup = _with_recovery(alerts, checkup)
    present: dict[str, tuple[str, Finding]] = {}
    for level in LEVELS[:-1]:
        for check, result in checkup.results.items():
            for each in result.findings:
                if each.level == level and result.knows(each):
                    present.setdefault(each.id, (check, replace(each, details=())))
    new = [id_ for id_ in present if id_ not in alerts][: max(0, MAX_ALERTS - len(alerts))]
    changes = Changes()
    for id_, known in {**alerts, **{id_: Alert(*present[id_]) for id_ in new}}.items():
        alert, found = known, checkup.results.get(known.check)
        if id_ in present:
            check, finding = present[id_]
            delay_s = delays.get(id_, CONFIRM_S)
            alert = _follow_present(replace(known, check=check), finding, now, delay_s)
            if alert.level != "ok" and not alert.is_told and not is_silent(check, finding):
                alert = replace(alert, is_told=True)
                changes.begun.append(finding)
        elif found is not None and found.knows(known.finding):
            alert = _follow_absent(known, now)
            if alert.level != known.level:
                changes.over.append(id_)
                changes.ended += [known.finding] if known.is_told else []
        elif known.level == "ok":
            alert = replace(known, change=None)
        if alert.level != "ok" or alert.change or (alert.ends and now - alert.ended < REMEMBERED_S):
            changes.alerts[id_] = alert
    return changes


def _with_recovery(alerts: Mapping[str, Alert], checkup: Checkup) -> Checkup:
    """Treat re-replication as part of the server failure that caused it: no new alert, but a later end."""
    down = {id_ for id_, each in alerts.items() if each.is_told and each.finding.key == DOWN}
    servers = checkup.results.get(SERVERS)
    if not down or servers is None or all(each.key != COPYING for each in checkup.findings):
        return checkup
    back = down - {each.id for each in servers.findings}
    servers = evolve(servers, unknown={*servers.unknown, *back, *MISSING_COPIES})
    return evolve(checkup, results={**checkup.results, SERVERS: servers})


def _follow_present(alert: Alert, finding: Finding, now: float, delay_s: float) -> Alert:
    if LEVELS.index(finding.level) >= LEVELS.index(alert.level):
        return replace(alert, change=None)
    change = _continued(alert.change, finding.level, now)
    if now < change.since + delay_s:
        return replace(alert, change=change)
    return replace(alert, finding=finding, level=change.level, is_told=False, change=None)


def _follow_absent(alert: Alert, now: float) -> Alert:
    if alert.level == "ok":
        return replace(alert, change=None)
    change = _continued(alert.change, "ok", now)
    if now - change.since < _AWAY_S[min(alert.ends, len(_AWAY_S) - 1)]:
        return replace(alert, change=change)
    return keep_unknown(alert, Alert(alert.check, alert.finding, ends=alert.ends + 1, ended=now))


def _continued(change: Change | None, level: Level, now: float) -> Change:
    if change is None or (change.level == "ok") != (level == "ok"):
        return Change(level, now, now)
    return Change(level, change.since if 0 <= now - change.seen <= _MAX_GAP_S else now, now)
