"""Merges an edit of the backup plan with the stored plan. No I/O."""

from __future__ import annotations

from attrs import evolve, field, frozen
from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.services.backups.plan.plan import SCHEDULE_FIELDS, BadPlan, Plan
from penncloud.services.backups.plan.recovery_key import RecoveryKey
from penncloud.services.backups.plan.state import StoredPlan
from penncloud.services.base.edits import Base


class PlanRemoved(BadPlan):
    def __init__(self) -> None:
        super().__init__(
            tr(
                "Automatic backups were turned off while you were editing. To set them up, save again."
            )
        )


@frozen
class PlanEdit:
    """A plan with the secrets that were given for its target."""

    plan: Plan
    key: RecoveryKey | None = field(default=None, repr=False)
    credentials: tuple[str, str] | None = field(default=None, repr=False)

    def merged(self, old: StoredPlan | None, base: Base) -> PlanEdit:
        """Merge this edit with the stored plan, and return the result. Raises EditConflict, PlanRemoved."""
        if not base:
            return self
        if old is None:
            if not base.has_seen("place", None):
                raise PlanRemoved
            return self
        plan = base.merge_fields(self.plan, old.plan, SCHEDULE_FIELDS)
        has_secret = bool(self.key or self.credentials)
        if not base.takes_typed("place", _place(self.plan), _place(plan), has_secret=has_secret):
            return PlanEdit(plan)
        plan = replace(plan, target=self.plan.target, machine=self.plan.machine)
        stored_id = old.credentials[0] if old.credentials else ""
        if self.credentials and not base.takes_typed(
            "access_key_id", self.credentials[0], stored_id, has_secret=True
        ):
            return PlanEdit(plan, self.key)
        return evolve(self, plan=plan)


def edited_values(plan: Plan | None, access_key_id: str) -> dict[str, object]:
    """Return the editable fields of a plan, as recorded in a `Base` to detect conflicting edits."""
    if plan is None:
        return dict.fromkeys(("place", *SCHEDULE_FIELDS)) | {"access_key_id": ""}
    return SCHEDULE_FIELDS.read(plan) | {"place": _place(plan), "access_key_id": access_key_id}


def _place(plan: Plan) -> str:
    return f"{plan.target} ({plan.machine})" if plan.machine else plan.target
