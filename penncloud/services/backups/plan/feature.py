"""Declares the automatic backups feature: its background job and its health findings."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from typing import Final

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import tr
from penncloud.services.backups.plan.agent_calls import BackupFailed, run_at_agent
from penncloud.services.backups.plan.plan import Plan, is_bucket
from penncloud.services.backups.plan.plans import BACKUP, BackupPlans
from penncloud.services.backups.plan.state import (
    CLOSED,
    HOLDERS,
    RESTORE_ROWS,
    findings,
    machine_is_gone,
    next_run,
    unfinished_restore,
)
from penncloud.services.base.declarations import Feature
from penncloud.services.base.findings import Finding
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.restoration import BACKUPS_ROW
from penncloud.services.base.secrets import Secret, StoredSecret
from penncloud.services.common import Common
from penncloud.store.coordinator.machines import machine_of
from penncloud.store.table import Unavailable

# After a run that has left something due, for example because the agent's clock is behind.
_PAUSE_S: Final = 60.0
_CLOSED: Final = "/help/running/restore-access#when-the-old-cloud-is-gone"
_INTERRUPTED: Final = "/help/running/restore-access#if-the-restore-is-interrupted"


class BackupPlanFeature(Feature):
    """The plan of automatic backups, and their state."""

    name = "backup_plan"
    rows = (BACKUPS_ROW, RESTORE_ROWS)

    def __init__(
        self, common: Common, run: Callable[[Environment, str], Awaitable[None]] = run_at_agent
    ) -> None:
        super().__init__(common.table)
        self._common = common
        self._run_at_agent = run
        self.plans = BackupPlans(common)

    def offers(self) -> Sequence[object]:
        return (self.plans,)

    def secrets(self) -> Sequence[Secret]:
        return [
            Secret(
                "recovery-key",
                tr("the recovery key of the backups"),
                self._recovery_key,
                remedy=tr(
                    "give the backups a new target and a new key, and delete the old ones when you can"
                ),
            ),
            Secret(
                "backup-access",
                tr("the access key for the bucket of the backups"),
                self._access_key,
                remedy=tr(
                    "delete it at the provider, and give the backups a new one; if they use "
                    "the key of the machines, dismiss this warning afterwards"
                ),
            ),
        ]

    async def _recovery_key(self) -> AsyncIterator[StoredSecret]:
        stored, _ = await self.plans.read()
        if stored is not None:
            yield StoredSecret(stored.fingerprint.hex())

    async def _access_key(self) -> AsyncIterator[StoredSecret]:
        stored, _ = await self.plans.read()
        if stored is not None and is_bucket(stored.plan.target):
            yield StoredSecret(stored.credentials[0] if stored.credentials else "")

    def jobs(self) -> Mapping[JobKind, Handler]:
        return {BACKUP: self._follow_plan}

    async def findings(self) -> list[Finding]:
        stored, state = await self.plans.read()
        plan = stored.plan if stored else None
        found = findings(plan, state, self._common.environment.now())
        if await unfinished_restore(BACKUPS_ROW.open(self._table)):
            text = tr("a restore was interrupted, so data may be missing")
            advice = tr("run the same `penncloud restore` command again")
            found.append(
                Finding("bad", "restore", text, advice, key="unfinished", help=_INTERRUPTED)
            )
        closed = await BACKUPS_ROW.open(self._table).get(CLOSED)
        if closed is not None and not closed.reopened:
            text = tr(
                "the restore of {name} has closed all accounts, links and shares,"
                " because it could not tell what was revoked after that backup",
                name=closed.backup,
            )
            advice = tr(
                "`penncloud restore TARGET --access-only` lists them. Add `--reopen all:NAME` for one"
                " person, or `--reopen all` if nothing was revoked"
            )
            found.append(Finding("warn", "restore", text, advice, key="closed", help=_CLOSED))
        if (
            plan is not None
            and plan.machine
            and not plan.paused
            and self._common.directory is not None
        ):
            with suppress(Unavailable):  # Other checks report that.
                if plan.machine not in await self.plans.machines():
                    found.append(machine_is_gone(plan))
        return found

    async def _follow_plan(self, _: str) -> float | None:
        environment = self._common.environment
        stored, state = await self.plans.read()
        due = None if stored is None else next_run(stored.plan, state, environment.now())
        if stored is None or due is None or due > environment.now():
            return due
        try:
            await self._run_at_agent(environment, await self.find_agent(stored.plan))
        except BackupFailed:
            # A killed backup cannot clear its progress. A backup that still runs writes it again.
            await self.plans.record_progress(None)
            raise
        stored, state = await self.plans.read()
        due = None if stored is None else next_run(stored.plan, state, environment.now())
        return None if due is None else max(due, environment.now() + _PAUSE_S)

    async def find_agent(self, plan: Plan) -> str:
        """Return the agent of the machine with the directory. Any machine can write to a bucket.

        Hosts that are configured by hand may lack the administrator's key. Those in `HOLDERS` have used it.
        """
        holders = [] if plan.machine else await BACKUPS_ROW.open(self._table).keys(HOLDERS)
        if not (plan.machine or holders) and self._common.role.agent:
            return self._common.role.agent
        assert self._common.directory is not None
        nodes = (await self._common.directory.view()).nodes
        for node in sorted(nodes, key=lambda node: node.id not in holders):
            if node.agent and node.state != "dead" and plan.machine in ("", machine_of(node)):
                return node.agent
        if plan.machine:
            raise BackupFailed(
                tr(
                    "{machine}, which has the directory {path}, is not running; start it, or choose"
                    " another machine",
                    machine=plan.machine,
                    path=plan.target,
                )
            )
        raise BackupFailed(tr("no machine of this cloud has an agent, which makes the backups"))
