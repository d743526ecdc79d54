"""Runs the backup plan: creates a backup if one is due, verifies it, and prunes old backups.

Each step is recorded when it is complete, so a run after a crash repeats only the interrupted one.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from itertools import pairwise
from typing import Final

from attrs import field, frozen
from msgspec.structs import replace
from twisted.internet.task import deferLater

from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, DirectoryLocked, PennCloudError
from penncloud.platform.i18n import message_of, shortened_cause, tr
from penncloud.platform.text.sizes import size_text
from penncloud.rpc.registration import DATA_VERSION
from penncloud.services.backups.plan.permission import Permission
from penncloud.services.backups.plan.plan import is_bucket
from penncloud.services.backups.plan.plans import BackupPlans
from penncloud.services.backups.plan.state import (
    HOW_TO_CONFIRM,
    Check,
    Made,
    State,
    StoredPlan,
    next_backup,
)
from penncloud.services.backups.storage.contents import describe_gaps, verify_backup
from penncloud.services.backups.storage.files import BackupDamaged, TargetFull, lacks_space
from penncloud.services.backups.storage.pruning import last_copies, prune
from penncloud.services.backups.storage.repository import (
    Manifest,
    NoSuchBackup,
    Repository,
    ShowProgress,
    no_progress,
)
from penncloud.services.backups.storage.restore import saved_data_version
from penncloud.services.base.declarations import Feature
from penncloud.services.base.migrations import DataTooNew

_MAX_PROBLEM_CHARACTERS: Final = 500
# Downloads from a bucket cost money, so routine checks read each pack once in this time.
ROTATION_S: Final = 8 * 7 * 86400
# The age up to which the last backup that the previous release can read is kept.
_ROLLBACK_KEPT_S: Final = 30 * 86400
# The lock that a killed run has left in a bucket expires within this time.
LOCK_WAIT_S: Final = 150
_LOCK_RETRY_S: Final = 10


def target_of(repository: Repository) -> str:
    return repository.label if is_bucket(repository.label) else os.path.abspath(repository.label)


def made_of(repository: Repository, manifest: Manifest, shares_disk: bool | None = None) -> Made:
    return Made(
        name=manifest.name,
        at=manifest.at,
        target=target_of(repository),
        bytes=manifest.bytes,
        new_bytes=manifest.new_bytes,
        missing=manifest.missing,
        holes=len(manifest.holes),
        shares_disk=shares_disk,
    )


def _is_due(pack: str, previous: Check, now: float) -> bool:
    """Return whether a backup's pack file must be verified: it is new, or its periodic recheck is due.

    The name fixes its moment in the rotation, so late checks and removed packs cause no gaps.
    """
    turn = int.from_bytes(hashlib.sha256(pack.encode()).digest()[:8], "big") % ROTATION_S
    is_new = pack.partition(".")[0] > previous.name
    return is_new or (now - turn) // ROTATION_S != (previous.at - turn) // ROTATION_S


def _without_limit(stored: StoredPlan) -> StoredPlan:
    return replace(stored, plan=replace(stored.plan, upload_limit=0))


@frozen
class PlannedRun:
    """One run of the backup plan `stored`: back up, verify and prune, as far as each is due.

    `back_up(is_full)` writes a backup to `repository`, the plan's target. `confirmed` is as in
    `Permission`, and `withheld` are the configuration keys that need a confirmation. `shares_disk` finds
    the value of `Made.shares_disk`. `progress` is that of a verification. The run waits for a locked target
    for `lock_wait_s`.
    """

    environment: Environment
    plans: BackupPlans
    stored: StoredPlan
    repository: Repository
    back_up: Callable[[bool], Awaitable[Manifest]]
    report: Callable[[str], None]
    progress: ShowProgress
    confirmed: StoredPlan | None = None
    withheld: Sequence[str] = ()
    features: Sequence[type[Feature]] = field(kw_only=True)
    shares_disk: Callable[[], Awaitable[bool | None]] | None = field(kw_only=True, default=None)
    pruning_progress: ShowProgress = field(kw_only=True, default=no_progress)
    lock_wait_s: int = field(kw_only=True, default=0)

    @property
    def _permission(self) -> Permission:
        return Permission(self.stored, self.confirmed)

    async def run(self, *, backup: bool = False, check: bool = False) -> State:
        """Run the steps that are due or requested, and return the new state.

        If the plan moves to the folder of its key, the next run makes the backup.
        """
        state = await self._state()
        await self._require_earlier_backups(state)
        if state.is_key_new and self.repository.has_other_key():
            # The administrator has written down the new key, so it must open the next backup.
            await self.plans.use_key_folder(self.stored)
            self.report(f"The backups in {self.repository.label} stay, and need their own key.")
            return await self._state()
        if self.repository.exists() and not self._permission.is_key_confirmed:
            self.repository.prove_key()
        await self._open_to_write()
        # Read under the lock, because another run may just have ended.
        state = await self._state()
        due = next_backup(self.stored.plan, state, self.environment.now())
        if backup or (not check and due is not None and due <= self.environment.now()):
            manifest = await self._back_up_or_thin(state)
            waiting = self._permission.waiting(self.withheld)
            if waiting or state.unconfirmed:
                await self.plans.record_unconfirmed(self.stored, waiting)
            for text in waiting:
                self.report(f"Until the plan is confirmed, {text}: {HOW_TO_CONFIRM}")
            shares_disk = await self.shares_disk() if self.shares_disk else None
            made = made_of(self.repository, manifest, shares_disk)
            await self.plans.record_backup(made, self.stored)
            advice = tuple(self.repository.advice())
            if advice or state.advice:
                await self.plans.record_advice(self.stored, advice)
            for text in advice:
                self.report(text)
            state = await self._state()
        if state.kept and (check or state.wants_check):
            is_partial = state.is_check_routine and not check and is_bucket(self.stored.plan.target)
            await self._check(state.kept[-1].name, state.check if is_partial else None)
        await self._thin()
        return await self._state()

    async def _open_to_write(self) -> None:
        for _ in range(self.lock_wait_s // _LOCK_RETRY_S):
            with contextlib.suppress(DirectoryLocked):
                self.repository.open_to_write()
                return
            await deferLater(self.environment.reactor, _LOCK_RETRY_S)
        self.repository.open_to_write()

    async def _back_up_or_thin(self, state: State) -> Manifest:
        """Back up. If the target is full, apply the retention, which may have been shortened for that."""
        try:
            return await self.back_up(state.is_damaged)
        except (OSError, PennCloudError) as error:
            if not (lacks_space(error) and await self._thin()):
                raise
        return await self.back_up(state.is_damaged)

    async def _require_earlier_backups(self, state: State) -> None:
        """Refuse a target that has become empty, or the backups would fill the disk below a mount point."""
        is_empty = state.expects_backups and not self.repository.exists()
        if is_empty != state.is_target_empty:
            await self.plans.record_emptiness(self.stored, is_empty=is_empty)
        if is_empty:
            raise ConfigurationError(
                tr(
                    "the backups in {target} are gone. Is their disk mounted? If it is a new disk, run"
                    " `penncloud backup-plan start-over`",
                    target=self.repository.label,
                )
            )

    async def _state(self) -> State:
        return (await self.plans.read())[1]

    async def _check(self, name: str, previous: Check | None) -> None:
        """Verify a backup and record the result. After a `previous` check, read only the pack files due.

        The layers are always read. Without `previous`, the whole backup is.
        """
        now = self.environment.now()

        def find_problem() -> str:
            try:
                self.repository.check_latest()
                manifest = self.repository.manifest(name)
                if previous is not None:
                    packs = {each for each in manifest.packs if _is_due(each, previous, now)}
                    self.repository.verify_cells(manifest, packs)
                    return ""
                gaps = verify_backup(self.repository, manifest, self.features, self.progress)
            except (BackupDamaged, NoSuchBackup) as error:
                return message_of(error)
            return describe_gaps(gaps) if gaps and not manifest.missing else ""

        # In a thread, so that the connections to the store stay alive.
        problem = shortened_cause(
            await self.environment.run_in_thread(find_problem), _MAX_PROBLEM_CHARACTERS
        )
        await self.plans.record_check(self.stored, Check(name, now, problem))
        if not problem:
            self.report(f"{name}: ok")

    async def _thin(self) -> bool:
        """Delete the backups that the plan no longer keeps, and free space. Return whether there were any."""
        stored, state = await self.plans.read()
        # The plan may have changed during a long backup. If only its limit has, it keeps the same backups.
        if not stored or _without_limit(stored) != _without_limit(self.stored):
            return False
        needed = last_copies(self.repository)
        if not state.kept or state.is_damaged or needed is None:
            return False
        latest = state.kept[-1].name
        # Backups with later names are from a clock that was wrong, and must not displace the others.
        earlier = [name for name in self.repository.names() if name <= latest]
        automatic = [name for name in state.automatic_names if name in earlier]
        removed = [x for x in self._permission.names_to_remove(automatic) if x not in needed]
        for name, successor in pairwise(earlier):
            if name in removed and self._is_needed_for_rollback(name, successor):
                removed.remove(name)
        if removed:
            await self.environment.run_in_thread(self.repository.remove, *removed)
            self.report(f"Removed {', '.join(removed)}")
        known = {each.name: each for each in state.kept}
        kept = []
        for name in (each for each in earlier if each not in removed):
            with contextlib.suppress(BackupDamaged, NoSuchBackup):
                kept.append(
                    known.get(name) or made_of(self.repository, self.repository.manifest(name))
                )
        await self.plans.record_kept(self.stored, kept)
        await self._prune(next_backup(stored.plan, state, self.environment.now()))
        return bool(removed)

    async def _prune(self, next_backup_at: float | None) -> None:
        """Free space, but interrupt that for the next backup."""
        now = self.environment.now

        def is_backup_due() -> bool:
            return next_backup_at is not None and now() >= next_backup_at

        work = partial(
            prune, self.repository, now, self.pruning_progress, should_stop=is_backup_due
        )
        try:
            if freed := await self.environment.run_in_thread(work):
                self.report(f"Freed {size_text(freed)}")
        except (BackupDamaged, OSError, TargetFull) as error:
            self.report(f"No space was freed: {error}")

    def _is_needed_for_rollback(self, name: str, successor: str) -> bool:
        """Return whether a backup is recent, and the last one before the upgrade was finalized."""
        repository = self.repository
        try:
            manifest = repository.manifest(name)
            return (
                self.environment.now() - manifest.at < _ROLLBACK_KEPT_S
                and saved_data_version(repository, manifest) < DATA_VERSION
                and saved_data_version(repository, repository.manifest(successor)) >= DATA_VERSION
            )
        except BackupDamaged, NoSuchBackup, DataTooNew:
            return False
