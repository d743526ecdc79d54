"""Compares one person's old system with their account here, and copies the items that are missing."""

from __future__ import annotations

from typing import Final

from penncloud.services.common import Common
from penncloud.services.formats.check_results import CheckResult
from penncloud.services.formats.ledger import MAX_KEPT, Kind, Ledger, Tally
from penncloud.services.formats.sources import Skipped
from penncloud.services.mail.imports.source import MissingMail
from penncloud.services.moving.check import Check
from penncloud.services.moving.destination import Destination
from penncloud.services.moving.origin import Origin
from penncloud.services.moving.plans.rows import Absence, stored_text
from penncloud.services.moving.plans.stored_ledger import MAX_LISTED, StoredLedger

# The worst are listed first.
_ORDER: Final = ("hidden", "missing", "refused", "expiring", "deleted", "note")


class _Pass(Ledger):
    """Collects the results of verifying or repairing an import, apart from the import's own counts.

    It only increases the run's `reports`, because a worker gives up a run that reports nothing.
    """

    def __init__(self, run: StoredLedger) -> None:
        super().__init__()
        self._run = run
        self._absences: dict[str, list[Absence]] = {each: [] for each in _ORDER}

    @property
    def absences(self) -> list[Absence]:
        return [each for listed in self._absences.values() for each in listed]

    def count(self, kind: Kind, step: Tally) -> None:
        super().count(kind, step)
        self._run.reports += 1

    def leave_out(self, kind: Kind, skipped: Skipped) -> None:
        super().leave_out(kind, skipped)
        self._run.reports += 1
        is_note = not skipped.is_failure and skipped.verdict != "hidden"
        position = stored_text(skipped.position)
        cause = stored_text(skipped.problem)
        absence = Absence(kind, position, cause, "note" if is_note else skipped.verdict)
        listed = self._absences[absence.verdict]
        if len(listed) < (MAX_KEPT if is_note else MAX_LISTED):
            listed.append(absence)


async def check(common: Common, origin: Origin, run: StoredLedger, *, repairs: bool) -> CheckResult:
    """Verify one person's migration, and record the result. With `repairs`, copy what is missing.

    A repair is followed by a second check.
    """
    owner = run.person.name
    found = _Pass(run)
    missing: MissingMail = {}
    await origin.copy_to(Check(common, owner, found, missing))
    if repairs and CheckResult.of(found).missing:
        await origin.copy_to(Destination(common, owner, _Pass(run), missing))
        found = _Pass(run)
        await origin.copy_to(Check(common, owner, found))
    result = CheckResult.of(found)
    if repairs and not (result.missing or result.refused):
        # Mail that the run has failed to copy is here now. Other kinds can fail in ways that a check does
        # not see, so their failures stay.
        run.forget_failures("mail")
    run.note_check(result, found.absences, common.environment.now())
    return result
