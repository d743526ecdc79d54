"""Admin page "Backups": the state and the plan of automatic backups, and their recovery key."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from typing import Final

from penncloud.platform.i18n import Listed, tr
from penncloud.platform.stored import known_fields
from penncloud.services.backups.plan.edits import PlanRemoved, edited_values
from penncloud.services.backups.plan.plan import (
    SCHEDULE_FIELDS,
    BadPlan,
    Plan,
    checked_plan,
    is_bucket,
)
from penncloud.services.backups.plan.plans import DeletesBackups, NoPlan
from penncloud.services.backups.plan.recovery_key import BadKey, RecoveryKey
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.store.table import Unavailable
from penncloud.web.admin._layout import AdminPages
from penncloud.web.core.application import see_other
from penncloud.web.core.edits import Shown, ask_on_conflict, read_base
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.fields import conflict_labels
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest
from penncloud.web.core.sections import Section

_DONE: Final = {
    "saved": tr("Plan saved."),
    "pause": tr("Automatic backups are paused."),
    "resume": tr("Automatic backups resumed."),
    "remove": tr("Automatic backups are turned off. Existing backups are still in the target."),
    "start-over": tr("A full backup is starting in the empty target."),
    "test-key": tr("This is the correct recovery key."),
}
_FIELDS: Final[dict[str, str | Shown]] = {
    "place": tr("Target"),
    "access_key_id": tr("Access key ID"),
    **conflict_labels(SCHEDULE_FIELDS),
}
_SECRETS: Final = {"secret_access_key": tr("Secret access key"), "key": tr("Recovery key")}


class BackupPages(AdminPages):
    tab = "backups"
    done = _DONE
    sections = (
        Section("state", tr("Status")),
        Section("plan", tr("Plan"), ("backups",)),
        Section("key", tr("Recovery key"), ("test-key",)),
    )

    async def show(
        self,
        request: WebRequest,
        problem: str = "",
        base: Base = NO_BASE,
        deleted: Sequence[str] = (),
    ) -> bytes:
        """Show the backup status and plan. After a validation error, the form keeps its input.

        The form asks whether the backups in `deleted` may be deleted.
        """
        plans = self._cloud.backup_plans
        status = await plans.status()
        plan = status.plan
        if plan is None:
            zone = request.login.person.zone
            plan = Plan(target="", machine=self._context.cluster.machine, zone=str(zone))
        values = known_fields(plan) | {"access_key_id": status.access_key_id}
        is_entered = bool(problem and request.form().all("target"))
        if is_entered:
            values = {name: request.form().text(name, "") for name in values}
        try:
            machines = await plans.machines()
        except Unavailable:
            machines = []
        return self._page(
            request,
            "backups",
            problem,
            status=status,
            advice=Listed.of(status.advice, " "),
            unconfirmed=Listed.of(status.unconfirmed),
            values=values,
            base=base or Base.of(edited_values(status.plan, status.access_key_id)),
            schedule=SCHEDULE_FIELDS,
            is_entered=is_entered,
            deleted=deleted,
            machines=sorted({*machines, plan.machine} - {""}),
        )

    async def save(self, request: WebRequest) -> bytes:
        form, plans = request.form(), self._cloud.backup_plans
        base = read_base(form)
        try:
            typed_key, before = form.text("key", "").strip(), await plans.status()
            with ask_on_conflict(_FIELDS, form, secrets=_SECRETS):
                key = await plans.set(
                    request.login.name,
                    _read_plan(form, is_paused=before.plan is not None and before.plan.paused),
                    key=RecoveryKey.parse(typed_key) if typed_key else None,
                    is_new_key=bool(form.text("new_key", "")),
                    credentials=_read_credentials(form, before.access_key_id, base),
                    base=base,
                    may_delete=form.text("delete_backups", "").split(),
                )
        except DeletesBackups as error:
            problem = tr(
                "Nothing was saved, because this change deletes backups. To agree, select the checkbox"
                " that names them, and save again."
            )
            return await self.show(request, problem, base, error.names)
        except PlanRemoved as error:
            return await self.show(request, sentence(error))
        except (BadPlan, BadKey) as error:
            return await self.show(request, sentence(error), base)
        if key is None:
            return see_other(request, "/admin/backups?done=saved")
        # Nothing may fail from here on, so the page is made of the form.
        plan = checked_plan(_read_plan(form, is_paused=False))
        return self._page(
            request,
            "recovery_key",
            key=key,
            plan=plan,
            quoted_target=shlex.quote(plan.target),
            is_bucket=is_bucket(plan.target),
            domain=self._context.cluster.domain,
            now=self._context.environment.now(),
        )

    async def act(self, request: WebRequest, action: str) -> bytes:
        plans, actor = self._cloud.backup_plans, request.login.name
        try:
            match action:
                case "run" | "check":
                    await plans.request(actor, is_check=action == "check")
                case "pause" | "resume":
                    await plans.pause(actor, is_paused=action == "pause")
                case "start-over":
                    await plans.start_over(actor)
                case "remove":
                    await plans.remove(actor)
                case "test-key":
                    if not await plans.is_key(RecoveryKey.parse(request.form().text("key"))):
                        return await self.show(
                            request, tr("This recovery key belongs to other backups.")
                        )
                case _:
                    raise WebError(404, tr("There is no such action."))
        except (NoPlan, BadKey, BadPlan) as error:
            return await self.show(request, sentence(error))
        return see_other(request, f"/admin/backups?done={action}")


def _read_credentials(form: Form, stored_id: str, base: Base) -> tuple[str, str] | None:
    """Return the access key id and secret from the form, or None if the user has not changed them."""
    access_id, secret = form.text("access_key_id", "").strip(), form.text("secret_access_key", "")
    is_same_id = access_id == stored_id or base.has_seen("access_key_id", access_id)
    return None if is_same_id and not secret else (access_id, secret)


def _read_plan(form: Form, *, is_paused: bool) -> Plan:
    """Parse the backup plan from the form. Raises BadPlan."""
    schedule = SCHEDULE_FIELDS.check(SCHEDULE_FIELDS.parse(form.fields))
    target, machine = form.text("target", ""), form.text("machine", "")
    return Plan(target=target, machine=machine, paused=is_paused, **schedule)
