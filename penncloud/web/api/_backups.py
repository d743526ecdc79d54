"""Endpoints for automatic backups."""

from __future__ import annotations

from typing import Final, Literal

import msgspec

from penncloud.services.backups.plan.plan import BadPlan, Plan
from penncloud.services.backups.plan.plans import BackupStatus, DeletesBackups, NoPlan
from penncloud.services.backups.plan.recovery_key import BadKey, RecoveryKey
from penncloud.services.identity.logins.api_tokens import ADMIN_SCOPE
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Refusal

api = Endpoints(ADMIN_SCOPE)

_NO_PLAN: Final = Refusal(409, "no_plan", NoPlan)


class NewPlan(Plan, frozen=True, kw_only=True):
    """A backup plan with its secrets. Secrets that are null stay unchanged.

    `recovery_key` is the key of the backups that the target already has; `new_key` generates a key for a new
    target. With an empty access key, a bucket is accessed with the machines' AWS credentials. A change that
    would delete backups is refused with their names, unless `delete_backups` lists them all.
    """

    is_strict_input = True

    recovery_key: str | None = None
    new_key: bool = False
    access_key_id: str | None = None
    secret_access_key: str | None = None
    delete_backups: tuple[str, ...] = ()


class PlanSaved(msgspec.Struct):
    """The result of saving a backup plan.

    `recovery_key` is null unless this request generated it, and is never returned again.
    """

    recovery_key: str | None


@api.route("GET", "/backups")
async def get_backups(call: Call) -> BackupStatus:
    """Return the plan of automatic backups, and their state."""
    return await call.cloud.backup_plans.status()


@api.route(
    "PUT",
    "/backups/plan",
    Refusal(409, "deletes_backups", DeletesBackups),
    Refusal(409, "bad_plan", BadPlan),
    Refusal(409, "bad_key", BadKey),
)
async def set_backup_plan(call: Call, body: NewPlan) -> PlanSaved:
    """Set the plan of automatic backups. With a new target, a backup begins at once.

    Backups lack the configuration's secrets until `penncloud backup-plan set` confirms a new target or key.
    """
    has_credentials = (body.access_key_id, body.secret_access_key) != (None, None)
    credentials = body.access_key_id or "", body.secret_access_key or ""
    key = await call.cloud.backup_plans.set(
        call.user,
        Plan(**{name: getattr(body, name) for name in Plan.__struct_fields__}),
        key=None if body.recovery_key is None else RecoveryKey.parse(body.recovery_key),
        is_new_key=body.new_key,
        credentials=credentials if has_credentials else None,
        may_delete=body.delete_backups,
    )
    return PlanSaved(key.text if key else None)


@api.route("DELETE", "/backups/plan")
async def remove_backup_plan(call: Call) -> None:
    """Stop automatic backups, and discard unconfirmed keys. Existing backups stay in the target."""
    await call.cloud.backup_plans.remove(call.user)


@api.route("POST", "/backups/plan/{action}", _NO_PLAN, Refusal(409, "bad_plan", BadPlan))
async def control_backups(
    call: Call, action: Literal["run", "check", "pause", "resume", "start-over"]
) -> None:
    """Start a backup or a check of the latest backup, or pause or resume the schedule.

    `start-over` continues in a target that has lost its backups, such as a new disk.
    """
    if action == "start-over":
        await call.cloud.backup_plans.start_over(call.user)
    elif action in ("run", "check"):
        await call.cloud.backup_plans.request(call.user, is_check=action == "check")
    else:
        await call.cloud.backup_plans.pause(call.user, is_paused=action == "pause")
