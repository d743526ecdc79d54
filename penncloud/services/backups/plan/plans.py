"""Sets the plan of automatic backups, and records what has been done.

Both are cells of `BACKUPS_ROW`, which no release puts into backups. The raw view hides the plan, because it
has the recovery key and the credentials of the bucket until they are in `confirmations`.
"""

from __future__ import annotations

import hmac
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from contextlib import suppress
from hashlib import sha256
from typing import Final

import msgspec
from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.stored import keep_unknown, known_fields
from penncloud.services.backups.plan.edits import PlanEdit
from penncloud.services.backups.plan.key_folders import key_folder, outer_target
from penncloud.services.backups.plan.plan import (
    BadPlan,
    Plan,
    checked_plan,
    is_bucket,
    names_to_remove,
)
from penncloud.services.backups.plan.recovery_key import RecoveryKey, key_id
from penncloud.services.backups.plan.state import (
    CLOSED,
    HOLDERS,
    PLAN,
    PROGRESS,
    SHARES_DISK,
    STATE,
    Check,
    Made,
    RunProgress,
    State,
    StoredPlan,
    last_regular,
    next_backup,
)
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.jobs.queue import Job, JobKind
from penncloud.services.base.restoration import BACKUPS_ROW
from penncloud.services.common import Common
from penncloud.services.cooperation import BackupSetup
from penncloud.store.coordinator.machines import by_machine
from penncloud.store.table import IfVersion, Unavailable

BACKUP: Final = JobKind("backup", "Makes, checks and thins the automatic backups.", runs=1)
# For this long, a restore of which only a part was reopened is a likely cause of a failed login.
_REOPENING_S: Final = 30 * 86400
_PROGRESS_S: Final = 120
_MAX_LISTED: Final = 400
_MAX_CREDENTIAL_CHARACTERS: Final = 500


class NoPlan(PennCloudError):
    def __init__(self) -> None:
        super().__init__(tr("automatic backups are not set up"))


class DeletesBackups(BadPlan):
    """A change of the plan would delete the backups `names`, and nobody has agreed to that."""

    def __init__(self, names: Sequence[str]) -> None:
        super().__init__(
            tr("this change permanently deletes these backups: {names}", names=", ".join(names))
        )
        self.names = names


class BackupStatus(msgspec.Struct, frozen=True):
    """The backup plan without its secrets, and the status of its backups. Times are Unix seconds.

    `latest` can also be a backup by command; `backups` are those in the target of the plan, newest first.
    `problem` tells why the last attempt has failed, and `next` when the next one begins. `unconfirmed` is
    what the latest backup has left out until `penncloud backup-plan set` confirms the plan. `advice` is about
    the target, such as the settings of a bucket. `is_target_empty` tells that backups have stopped because
    the earlier ones are missing from the target. `progress` is that of the present run.
    """

    plan: Plan | None
    key_id: str
    access_key_id: str
    latest: Made | None
    backups: list[Made]
    check: Check | None
    running: bool
    problem: str
    next: float | None
    unconfirmed: list[str]
    advice: list[str]
    is_target_empty: bool = False
    progress: RunProgress | None = None


@frozen
class _Cells:
    stored: StoredPlan | None
    state: State


class BackupPlans(BackupSetup):
    """Reads and changes the backup plan and its state. Methods raise Unavailable."""

    def __init__(self, common: Common) -> None:
        self._common = common
        self._row = BACKUPS_ROW.open(common.table)
        self._now = common.environment.now

    async def read(self) -> tuple[StoredPlan | None, State]:
        cells, _ = await self._read()
        return cells.stored, cells.state

    async def is_set_up(self) -> bool:
        stored, state = await self.read()
        return stored is not None or state.latest is not None

    async def is_access_closed(self) -> bool:
        """Return whether a restore has closed all access, and people probably still wait for theirs."""
        closed = await self._row.get(CLOSED)
        if closed is None or "all" in closed.reopened:
            return False
        return not closed.reopened or self._now() < closed.at + _REOPENING_S

    async def status(self) -> BackupStatus:
        stored, state = await self.read()
        job = (stored and await self._common.jobs.find(BACKUP)) or Job()
        due = None if stored is None else next_backup(stored.plan, state, self._now())
        is_due = state.wants_check or (due is not None and due <= self._now())
        regular = last_regular(stored.plan if stored else None, state)
        about_disk = [SHARES_DISK] if regular and regular.shares_disk else []
        progress = await self._row.get(PROGRESS) if stored else None
        # A run that is killed leaves its progress behind.
        if progress and abs(self._now() - progress.at) > _PROGRESS_S:
            progress = None
        # An attempt that continues after an interruption can take days.
        problem = job.error if job.failures and is_due and not progress else ""
        return BackupStatus(
            plan=stored.plan if stored else None,
            key_id=key_id(stored.fingerprint) if stored else "",
            access_key_id=stored.credentials[0] if stored and stored.credentials else "",
            latest=state.latest,
            backups=list(reversed(state.kept)),
            check=state.check,
            running=bool(progress) or (is_due and (job.lease is not None or not problem)),
            problem=problem,
            next=job.due if problem else None if due is None else max(due, self._now()),
            unconfirmed=list(state.unconfirmed),
            advice=[*state.advice, *about_disk],
            is_target_empty=state.is_target_empty,
            progress=progress,
        )

    async def machines(self) -> list[str]:
        """Return the machines that can make backups."""
        assert self._common.directory is not None
        nodes = (await self._common.directory.view()).nodes
        return [each.name for each in by_machine(node for node in nodes if node.agent)]

    async def set(
        self,
        actor: str,
        plan: Plan,
        *,
        key: RecoveryKey | None = None,
        is_new_key: bool = False,
        credentials: tuple[str, str] | None = None,
        confirm: Callable[[StoredPlan, bool], Awaitable[StoredPlan]] | None = None,
        base: Base = NO_BASE,
        may_delete: Collection[str] = (),
        adopts_backups: bool = False,
        confirmed_plan: Plan | None = None,
    ) -> RecoveryKey | None:
        """Store a plan. Return the recovery key if this call generated it; it is never shown again.

        Without `key` or `credentials`, those of the current plan stay; two empty strings remove the
        credentials. `is_new_key` generates a key, or tells that the caller has generated `key`. With another
        target or key, a backup begins at once. Only commands can pass `Confirmations.confirm`, and the
        `confirmed_plan` that it replaces.

        With `adopts_backups`, the retention also applies to the listed backups that the plan has not made.
        Raises BadPlan, EditConflict, and DeletesBackups unless `may_delete` has all that the change deletes.
        """
        plan = await self._with_machine(checked_plan(plan))
        credentials = credentials and _checked_credentials(credentials)
        fresh = RecoveryKey.generate(self._common.environment.entropy)
        typed = PlanEdit(plan, key or (fresh if is_new_key else None), credentials)

        def merged(cells: _Cells) -> StoredPlan:
            old = cells.stored
            edit = typed.merged(old, base)
            access = edit.credentials or (old.credentials if old else None)
            has_access = is_bucket(edit.plan.target) and access != ("", "")
            secret = (edit.key or old or fresh).secret
            new = keep_unknown(old, StoredPlan(edit.plan, secret, access if has_access else None))
            if adopts_backups and not (_is_current(new, cells) and cells.state.kept):
                raise BadPlan(
                    tr(
                        "the plan does not know the backups there yet: set it without --adopt, and "
                        "repeat the command with --adopt after its first backup"
                    )
                )
            if old is not None and _is_current(new, cells):
                state = _adopted(cells.state) if adopts_backups else cells.state
                deleted = set(names_to_remove(new.plan, state.automatic_names))
                deleted -= _overdue(cells.state, old.plan, confirmed_plan)
                if not deleted.issubset(may_delete):
                    raise DeletesBackups(sorted(deleted))
            if old is not None and new.fingerprint == old.fingerprint:
                # A confirmed key that is typed into the console stays out of the table.
                return new if confirm else replace(new, secret=old.secret)
            # Until there is a backup, the right key for a target with older backups can be given.
            if _is_current(new, cells) and (secret == fresh.secret or cells.state.kept):
                raise BadPlan(
                    tr("all backups in a target use the same key: choose a new target, too")
                )
            return new

        confirmed = None
        if confirm is not None:
            new = merged((await self._read())[0])
            confirmed = await confirm(new, key is not None or new.secret == fresh.secret)

        def change(cells: _Cells) -> _Cells:
            stored = confirmed or merged(cells)
            state = cells.state if _is_current(stored, cells) else _state_for(stored.plan, cells)
            if cells.stored is None or cells.stored.fingerprint != stored.fingerprint:
                is_generated = is_new_key or stored.fingerprint == fresh.fingerprint
                state = replace(state, is_key_new=is_generated)
            if adopts_backups:
                state = _adopted(state)
            if confirmed and state.unconfirmed and not plan.paused:
                state = replace(state, wants_backup=True, unconfirmed=())
            return _Cells(stored, state)

        stored = _required((await self._change_and_run(change)).stored)
        settings = ", ".join(f"{key}: {each}" for key, each in known_fields(stored.plan).items())
        await self._common.audit.record(actor, "plan backups", stored.plan.target, settings)
        return fresh if stored.fingerprint == fresh.fingerprint else None

    async def exchange(self, old: StoredPlan, new: StoredPlan) -> None:
        """Replace the stored plan `old` with the equivalent `new`, unless it has changed meanwhile."""
        await self._change(
            lambda cells: _Cells(new if cells.stored == old else cells.stored, cells.state)
        )

    async def add_holders(self, confirmed: StoredPlan, servers: Iterable[str]) -> list[str]:
        """Record the servers whose machine holds a plan's secrets. Return all servers recorded so far."""
        digest = sha256(msgspec.json.encode((confirmed.secret, confirmed.credentials))).digest()
        for each in servers:
            await self._row.put(HOLDERS[each], digest)
        return [each.key async for each in self._row.scan(HOLDERS) if each.value == digest]

    async def pause(self, actor: str, *, is_paused: bool) -> None:
        """Stop or continue the schedule. A backup in progress ends normally. Raises NoPlan."""

        def change(cells: _Cells) -> _Cells:
            stored = _required(cells.stored)
            state = replace(cells.state, wants_backup=False, wants_check=False)
            return _Cells(
                replace(stored, plan=replace(stored.plan, paused=is_paused)),
                state if is_paused else cells.state,
            )

        await self._change_and_run(change)
        await self._common.audit.record(
            actor, "pause backups" if is_paused else "resume backups", ""
        )

    async def remove(self, actor: str) -> None:
        """Forget the plan, its key and its credentials. The backups stay."""
        await self._change(lambda cells: _Cells(None, State(cells.state.latest)))
        await self._common.jobs.cancel(BACKUP)
        await self._common.audit.record(actor, "end automatic backups", "")

    async def request(self, actor: str, *, is_check: bool) -> None:
        """Request a backup, or a check of the latest backup. Raises NoPlan."""

        def change(cells: _Cells) -> _Cells:
            wish = {"wants_backup": True}
            if is_check and cells.state.kept:
                wish = {"wants_check": True, "is_check_routine": False}
            return _Cells(_required(cells.stored), replace(cells.state, **wish))

        await self._change_and_run(change)
        await self._common.audit.record(actor, "check backup" if is_check else "back up", "")

    async def start_over(self, actor: str) -> None:
        """Accept that the target has lost its backups, and make a full one there. Raises BadPlan, NoPlan."""

        def change(cells: _Cells) -> _Cells:
            stored, old = _required(cells.stored), cells.state
            if not old.is_target_empty:
                raise BadPlan(tr("the last backup attempt did not find the target empty"))
            latest = None if _is_in_target(old.latest, stored.plan) else old.latest
            return _Cells(stored, State(latest, wants_backup=True, is_key_new=old.is_key_new))

        stored = _required((await self._change_and_run(change)).stored)
        await self._common.audit.record(actor, "start backups over", stored.plan.target)

    async def is_key(self, key: RecoveryKey) -> bool:
        """Return whether this is the recovery key of the plan. Raises NoPlan."""
        return hmac.compare_digest(_required((await self.read())[0]).fingerprint, key.fingerprint)

    async def record_key_shown(self, actor: str, key: RecoveryKey) -> None:
        """Add to the audit log that a command has printed a recovery key."""
        await self._common.audit.record(actor, "show recovery key", key.id)

    async def adopt(self, saved: StoredPlan | None, only_machine: str = "") -> bool:
        """After a restore, take the backup's plan if the cloud has none, and return whether it was taken.

        It is paused, because the cloud that has made the backup may still be writing to the target.
        `only_machine` names the machine of a cloud that does not run yet.
        """
        is_new = saved is not None and (await self.read())[0] is None
        if saved is not None and is_new:
            plan = replace(saved.plan, paused=True)
            # The machines of another cloud have other names. With only one, there is no choice.
            if plan.machine:
                machines = [only_machine] if only_machine else await self.machines()
                if len(machines) == 1:
                    plan = replace(plan, machine=machines[0])
            paused = replace(saved, plan=plan)
            await self._change(lambda cells: _Cells(cells.stored or paused, cells.state))
        await self._common.jobs.cancel(BACKUP)
        if (await self.read())[0] is not None:
            await self._run_soon()
        return is_new

    # -- what the process that makes backups reports -------------------------------------------------

    async def record_backup(self, made: Made, stored: StoredPlan | None = None) -> None:
        """Record a completed backup, made either by the plan `stored` or from the command line."""
        made = replace(made, is_automatic=stored is not None)

        def change(cells: _Cells) -> _Cells:
            state = replace(cells.state, latest=made)
            if stored is not None and _is_current(stored, cells):
                # Half a day less, so that a check does not move to the backup after the intended one.
                age_s = abs(self._now() - (state.check.at if state.check else 0)) + 43200
                is_check_due = state.is_damaged or age_s >= stored.plan.check_days * 86400
                is_requested = state.wants_check and not state.is_check_routine
                state = replace(
                    state,
                    kept=(*state.kept, made)[-_MAX_LISTED:],
                    wants_backup=False,
                    wants_check=state.wants_check or is_check_due,
                    is_check_routine=not (is_requested or state.is_damaged),
                    is_target_known=True,
                    is_key_new=False,
                )
            return _Cells(cells.stored, state)

        await self._change(change)

    async def record_disk(self, made: Made, *, shares_disk: bool) -> None:
        """Add to a recorded backup whether it is on the same disk as the data."""
        examined = replace(made, shares_disk=shares_disk)

        def change(cells: _Cells) -> _Cells:
            latest = examined if cells.state.latest == made else cells.state.latest
            kept = tuple(examined if each == made else each for each in cells.state.kept)
            return _Cells(cells.stored, replace(cells.state, latest=latest, kept=kept))

        await self._change(change)

    async def record_progress(self, progress: RunProgress | None) -> None:
        await self._row.mutate([PROGRESS.put(progress) if progress else PROGRESS.delete()])

    async def record_emptiness(self, stored: StoredPlan, *, is_empty: bool) -> None:
        await self._record(stored, is_target_empty=is_empty)

    async def use_key_folder(self, stored: StoredPlan) -> None:
        """Move the plan to its key's folder in the target, unless it has changed meanwhile."""
        folder = key_folder(stored.plan.target, key_id(stored.fingerprint))
        moved = replace(stored, plan=replace(stored.plan, target=folder))

        def change(cells: _Cells) -> _Cells:
            if cells.stored != stored:
                return cells
            return _Cells(moved, State(cells.state.latest, wants_backup=True))

        await self._change_and_run(change)

    async def record_check(self, stored: StoredPlan, check: Check) -> None:
        await self._record(stored, check=check, wants_check=False)

    async def record_unconfirmed(self, stored: StoredPlan, texts: tuple[str, ...]) -> None:
        await self._record(stored, unconfirmed=texts)

    async def record_advice(self, stored: StoredPlan, texts: tuple[str, ...]) -> None:
        await self._record(stored, advice=texts)

    async def record_kept(self, stored: StoredPlan, kept: Sequence[Made]) -> None:
        await self._record(stored, kept=tuple(kept[-_MAX_LISTED:]))

    async def _record(self, stored: StoredPlan, **fields: object) -> None:
        def change(cells: _Cells) -> _Cells:
            state = replace(cells.state, **fields) if _is_current(stored, cells) else cells.state
            return _Cells(cells.stored, state)

        await self._change(change)

    # -- helpers -------------------------------------------------------------------------------------

    async def _with_machine(self, plan: Plan) -> Plan:
        if is_bucket(plan.target):
            return replace(plan, machine="")
        machines = await self.machines()
        if not machines:
            raise BadPlan(tr("no machine of this cloud has an agent, which makes the backups"))
        machine = plan.machine.strip().lower() or (machines[0] if len(machines) == 1 else "")
        if machine not in machines:
            raise BadPlan(
                tr(
                    "specify which machine has the directory: {machines}",
                    machines=", ".join(machines),
                )
            )
        return replace(plan, machine=machine)

    async def _change_and_run(self, change: Callable[[_Cells], _Cells]) -> _Cells:
        # Scheduled first, so that the job also runs after a crash right after the change.
        await self._common.jobs.schedule(BACKUP, "", BACKUP.delay_s)
        cells = await self._change(change)
        # The caller must learn of the change, because it may have to show a new key.
        with suppress(Unavailable):
            await self._run_soon()
        return cells

    async def _run_soon(self) -> None:
        """Request a run of the backup job, cancelling any backoff after a failure."""
        now = self._now()
        await self._common.jobs.change(BACKUP, "", lambda job: Job((now,), lease=job.lease))

    @retry_on_conflict
    async def _change(self, change: Callable[[_Cells], _Cells]) -> _Cells:
        old, unchanged = await self._read()
        new = change(old)
        plan = PLAN.delete() if new.stored is None else PLAN.put(new.stored)
        await self._row.mutate([*unchanged, plan, STATE.put(new.state)])
        return new

    async def _read(self) -> tuple[_Cells, list[IfVersion]]:
        plan, state = await self._row.read_many((PLAN, STATE))
        cells = _Cells(plan.value, state.value_or(State()))
        return cells, [plan.if_unchanged(), state.if_unchanged()]


def _required(stored: StoredPlan | None) -> StoredPlan:
    if stored is None:
        raise NoPlan
    return stored


def _state_for(plan: Plan, cells: _Cells) -> State:
    """Return the state after a change of the target, or after backups are turned on again."""
    latest = cells.state.latest
    was_automatic = cells.stored is None and latest is not None and latest.is_automatic
    is_target_known = was_automatic and _is_in_target(latest, plan)
    return State(latest, is_target_known=is_target_known, is_key_new=cells.state.is_key_new)


def _is_in_target(made: Made | None, plan: Plan) -> bool:
    if made is None:
        return False
    # The record of a backup has no region or endpoint.
    label = plan.target.partition("?")[0] if is_bucket(plan.target) else plan.target
    return label.rstrip("/") in (made.target, outer_target(made.target))


def _adopted(state: State) -> State:
    return replace(state, kept=tuple(replace(each, is_automatic=True) for each in state.kept))


def _overdue(state: State, plan: Plan, confirmed: Plan | None) -> set[str]:
    """Return the backups that the next run deletes even if the plan does not change."""
    names = state.automatic_names
    return set(names_to_remove(plan, names)).intersection(names_to_remove(confirmed or plan, names))


def _place(plan: Plan) -> tuple[str, str]:
    return plan.target, plan.machine


def _is_current(stored: StoredPlan, cells: _Cells) -> bool:
    return cells.stored is not None and _place(cells.stored.plan) == _place(stored.plan)


def _checked_credentials(credentials: tuple[str, str]) -> tuple[str, str]:
    access_id, secret = (each.strip() for each in credentials)
    if bool(access_id) != bool(secret):
        raise BadPlan(tr("a bucket needs both the access key ID and the secret access key"))
    both = access_id + secret
    if len(both) > _MAX_CREDENTIAL_CHARACTERS or not (both.isascii() and both.isprintable()):
        raise BadPlan(tr("the access key is too long, or has characters other than ASCII"))
    return access_id, secret
