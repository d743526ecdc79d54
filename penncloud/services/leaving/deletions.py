"""Deletes users and groups (*owners*) in stages, optionally transferring their data to a new owner.

`base.declarations` lists the stages, and what each requires of a feature. A deletion is one cell with its
stage, and a job that is requested before the cell is written. The job does the work of the stage and then
advances it, on the condition that the cell is unchanged. Cancelling deletes the cell on the same condition.
So a deletion is either cancelled or passes the point of no return. The cell also reserves the name, and stays
until the name is released.

Unless the administrator asks to erase it at once, the data is *kept* for `KEPT_S`: the job waits before the
first step that destroys anything. Without a new owner, the deletion can be cancelled until then, which
restores the owner. After a transfer, what the new owner did not get can still be exported.

A feature skips an item that it cannot process (see `skipped_items`). If a whole feature fails, the others
still do their work of that stage, and the stage is repeated.

Requests that were in flight can write to the owner's rows after those were deleted. So the stages run again
after `LATE_ROUND_S` (the *late round*), and before a name is released.

Every deletion starts on the condition that no other has started since its checks. So two deletions cannot
remove the last two administrators, or both an owner and the new owner.
"""

from __future__ import annotations

import contextlib
from collections.abc import Awaitable, Callable, Collection, Iterable
from datetime import datetime
from typing import Final

import msgspec
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Listed, Size, account_name, message_of, tr
from penncloud.services.base.audit.entries import AuditEntry
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.consequences import Action
from penncloud.services.base.declarations import Feature, Inheritance
from penncloud.services.base.jobs.queue import MARGIN_S, JobKind, NoSuchJob
from penncloud.services.base.records import MARK, AccountKey
from penncloud.services.common import Common
from penncloud.services.formats.times import utc_time
from penncloud.services.identity.accounts import (
    Account,
    NoSuchAccount,
    check_not_foreign,
    get_account,
    is_valid_name,
)
from penncloud.services.identity.bindings import retire_name
from penncloud.services.identity.feature import IdentityFeature
from penncloud.services.identity.groups import find_group, find_owner
from penncloud.services.identity.rows import (
    ADMINISTRATOR_DELETED,
    DELETION_ROW,
    DELETIONS,
    TAGS,
    Deletion,
    Group,
    Stage,
    is_reserved,
)
from penncloud.services.identity.skipped_items import stops_deletion
from penncloud.services.leaving.notifications import announce_transfer
from penncloud.store.table import (
    Conflict,
    SubOperation,
    Table,
)

DELETION: Final = JobKind(
    "deletion",
    "Hands over and deletes the data of a user or group, and an hour later what has arrived since.",
)
DELAYED_DELETION: Final = JobKind(
    "delayed-deletion",
    "Hands over the data of a deleted user or group, and erases the rest after 14 days.",
)
KEPT_DAYS: Final = 14
KEPT_S: Final = KEPT_DAYS * 24 * 3600.0
LATE_ROUND_S: Final = 3600.0
_PAUSED_CHECK_S: Final = 3600.0
_STARTS: Final = DELETION_ROW.column(
    "starts", MARK, "each deletion that starts changes its version"
)


class DeletionRefused(PennCloudError):
    """A deletion cannot be started, cancelled or released. The message tells why; nothing was changed."""


class NotConfirmed(DeletionRefused):
    """The group has data, members or shares, so it is deleted only after a confirmation."""


class GroupInUse(NotConfirmed):
    """The group has no data, but members or shares."""


class DeletionStatus(msgspec.Struct, frozen=True):
    """The deletion of a user or group. `problem` tells why its last attempt has failed.

    In the stage `deleted`, nobody has access any more. The data is then kept until `erase_at`, or has been
    erased if that is null. `can_restore` tells whether the deletion can still be canceled.

    `skipped` names the first 20 items that could not be transferred or canceled. If `restores_closed` is
    true, canceling brings the account back disabled, and without its password and administrator rights.
    """

    name: AccountKey
    transfer_to: AccountKey | None
    stage: Stage
    started: datetime
    problem: str | None
    erase_at: datetime | None
    can_restore: bool
    restores_closed: bool
    skipped: tuple[str, ...]

    @classmethod
    def of(cls, deletion: Deletion) -> DeletionStatus:
        """Convert a `Deletion` to the status that the API and `--json` output."""
        erase_at = deletion.erase_at if deletion.finished is None else None
        return cls(
            name=deletion.name,
            transfer_to=deletion.new_owner or None,
            stage="deleted" if deletion.is_kept else deletion.stage,
            started=utc_time(deletion.started),
            problem=deletion.problem or None,
            erase_at=utc_time(erase_at) if erase_at else None,
            can_restore=deletion.can_cancel,
            restores_closed=deletion.restores_closed,
            skipped=deletion.skipped,
        )


async def find_deletion(table: Table, name: str) -> Deletion | None:
    if not is_valid_name(name):
        return None
    return await DELETION_ROW.open(table).get(DELETIONS[name])


def _job_of(deletion: Deletion) -> JobKind:
    return DELETION if deletion.erase_at is None else DELAYED_DELETION


def _outcome(deletion: Deletion) -> str:
    return f"done, but skipped {'; '.join(deletion.skipped)}" if deletion.skipped else "done"


async def _in_each(features: Iterable[Feature], step: Callable[[Feature], Awaitable[None]]) -> None:
    """Run a step in all features, and then raise the first failure. An outage is raised at once."""
    failures = []
    for feature in features:
        try:
            await step(feature)
        except Exception as error:
            if stops_deletion(error):
                raise
            failures.append(error)
    if failures:
        raise failures[0]


class Deletions:
    """Starts, runs and cancels deletions of users and groups.

    `actor` is the name for the audit log. Every method raises Unavailable.
    """

    def __init__(self, common: Common) -> None:
        self._common = common
        self._table = common.table
        self._row = DELETION_ROW.open(common.table)
        self._accounts = common.accounts
        self._jobs = common.jobs

    # -- what administrators do ------------------------------------------------------------------------

    async def start(
        self, name: str, new_owner: str = "", *, actor: str, erase_now: bool = False
    ) -> None:
        """Lock an account and start deleting it. With `new_owner`, first transfer its data.

        The data is kept for `KEPT_S`, unless `erase_now` is set. Starting the same deletion again retries it
        immediately. Raises NoSuchAccount, DeletionRefused.
        """
        check_not_foreign(name, NoSuchAccount)
        await self._start(name, new_owner, actor, is_group=False, erase_now=erase_now)

    async def start_group(
        self, name: str, new_owner: str = "", *, actor: str, erase_now: bool = False
    ) -> None:
        """Begin to delete a group, like `start`. Raises NoSuchGroup, DeletionRefused."""
        await self._start(name, new_owner, actor, is_group=True, erase_now=erase_now)

    @retry_on_conflict
    async def erase(self, name: str, *, actor: str) -> None:
        """Start erasing the kept data of a deleted owner now, after any transfer. Raises DeletionRefused."""
        deletion = await find_deletion(self._table, name)
        if deletion is None:
            raise DeletionRefused(tr("{name} is not being deleted.", name=account_name(name)))
        if (deletion.erase_at or deletion.is_paused) and deletion.finished is None:
            await self._jobs.schedule(_job_of(deletion), name, MARGIN_S)
            erase_at = None if deletion.erase_at is None else 0.0  # It decides the kind of the job.
            await self._store(replace(deletion, erase_at=erase_at, is_paused=False))
            await self._common.audit.record(actor, "erase deleted data", name)
        await self.retry(name)

    async def delete_group(self, name: str, *, actor: str, is_confirmed: bool = False) -> None:
        """Delete a group that has no data, and wait until it is gone. Raises NoSuchGroup, NotConfirmed.

        This cannot be undone, so a group that is in use needs `is_confirmed`.
        """
        group = await self._common.groups.get(name)
        if await self.has_data(name):
            size = (await self._common.quotas.usage(name)).total
            raise NotConfirmed(
                tr("The group {name} has {size} of data.", name=name, size=Size(size))
                if size
                else tr("The group {name} has empty files or folders, or a chat.", name=name)
            )
        if not is_confirmed and await self._is_in_use(group):
            raise GroupInUse(
                tr(
                    "The group {name} has members or shares. Deleting it cannot be undone, so you have to"
                    " confirm it.",
                    name=name,
                )
            )
        await self.start_group(name, actor=actor)
        await self.complete(name)

    async def _is_in_use(self, group: Group) -> bool:
        if group.members or group.outside:
            return True
        action = Action("delete", group.name, is_group=True)
        for feature in self._common.features:
            if "received_share" in [each.kind async for each in feature.consequences(action)]:
                return True
        return False

    async def retry(self, name: str, *, actor: str = "") -> None:
        """Make the deletion's job run now, even during its backoff after a failure."""
        if deletion := await find_deletion(self._table, name):
            kind = _job_of(deletion)
            await self._jobs.schedule(kind, name)
            with contextlib.suppress(NoSuchJob):
                await self._jobs.retry(kind, name)
            if actor:
                await self._common.audit.record(actor, "retry job", f"{kind.name} {name}")

    async def complete(self, name: str) -> None:
        """Run a deletion in this process, or wait for another process, until the data is kept or gone.

        Raises the error that stops it, after which the servers keep trying.
        """
        if deletion := await find_deletion(self._table, name):
            await self._common.job_runner.run_now(_job_of(deletion), name)

    @retry_on_conflict
    async def hurry(self, name: str) -> None:
        """Complete a deletion now, and also delete data that has arrived since it finished.

        Kept data stays, and the repeat after `LATE_ROUND_S` still follows.
        """
        deletion = await find_deletion(self._table, name)
        if deletion is None or (deletion.had_late_round and deletion.stage == "deleted"):
            return
        if deletion.stage == "deleted":
            await self._store(replace(deletion, stage="handing-over"))
        await self.complete(name)

    @retry_on_conflict
    async def cancel(self, name: str, *, actor: str) -> bool:
        """Restore a user or group whose data has been neither moved nor erased. Raises DeletionRefused.

        If a restore has paused the deletion, nothing tells what was revoked after the backup. So the account
        returns closed, like all others in that backup. Return whether it does.
        """
        deletion = await find_deletion(self._table, name)
        is_closed = False
        if deletion is None:
            owner = await find_owner(self._table, name)
            if owner is None or not owner.is_leaving:
                raise DeletionRefused(tr("{name} is not being deleted.", name=account_name(name)))
        elif deletion.can_cancel:
            is_closed = deletion.restores_closed and await self._accounts.close_locked(name)
            await self._remove(deletion)
            await self._common.audit.finish(deletion.entry, "cancelled")
        else:
            raise DeletionRefused(
                tr("It is too late to cancel the deletion of {name}.", name=account_name(name))
            )
        await self._resume(name)
        if is_closed:
            await self._common.revocations.revoke(actor, name, pauses_all=True)
        await self._common.audit.record(actor, "cancel deletion", name)
        # This stops a check in progress. Its run may have locked the account again, which the next undoes.
        kind = DELAYED_DELETION if deletion is None else _job_of(deletion)
        await self._jobs.cancel(kind, name)
        await self._jobs.schedule(kind, name, MARGIN_S)
        return is_closed

    @retry_on_conflict
    async def release(self, name: str, *, actor: str) -> None:
        """Make all names of a deleted owner available again, or one that a renamed user no longer uses.

        Raises DeletionRefused, and the errors of `complete`.
        """
        if await self._common.renaming.release_unused(actor, name):
            return
        typed, name = name, self._common.renamed.key(name)
        deletion = await find_deletion(self._table, name)
        if deletion is None and len(self._common.renamed.all_names(name)) > 1:
            raise DeletionRefused(
                tr(
                    "{name} is the first or the current name of an account, and is released only after its"
                    " deletion.",
                    name=typed,
                )
            )
        if deletion is None:
            raise DeletionRefused(tr("The name {name} is not reserved.", name=name))
        if deletion.is_kept:
            raise DeletionRefused(
                tr(
                    "The data of {name} is still kept. To release the name now, first erase the data under"
                    " “Deleted users”, or with “penncloud user erase {name}”.",
                    name=account_name(name),
                )
            )
        if deletion.finished is None:
            raise DeletionRefused(
                tr("The name {name} can be released only after its data is gone.", name=name)
            )
        await self._jobs.schedule(_job_of(deletion), name, MARGIN_S)
        stage = "handing-over" if deletion.stage == "deleted" else deletion.stage
        await self._store(replace(deletion, stage=stage, releases_name=True))
        await self._common.audit.record(actor, "release name", name)
        await self.complete(name)

    async def get(self, name: str) -> Deletion | None:
        """Return the deletion of an owner, as long as it reserves the name."""
        deletion = await find_deletion(self._table, name)
        return None if deletion is None else await self._with_problem(deletion)

    async def all(self) -> list[Deletion]:
        """Return all deletions that reserve a name, in the order of the names."""
        return [await self._with_problem(each) for each in await self._row.values(DELETIONS)]

    async def following(self, name: str, limit: int) -> list[Deletion]:
        """Return up to `limit` deletions whose names sort after `name`."""
        found = await self._row.take(DELETIONS.after(name), limit)
        return [await self._with_problem(each) for each in found.values()]

    async def unfinished(self) -> list[Deletion]:
        """Return the deletions whose data is not gone yet, including the kept ones.

        They are found through their jobs, which only they and recently finished deletions have.
        """
        kinds = DELETION, DELAYED_DELETION
        names = {name for kind in kinds async for name, _ in self._jobs.all(kind)}
        columns = [DELETIONS[name] for name in sorted(names)]
        found = [each for each in await self._row.get_many(columns) if each is not None]
        return [await self._with_problem(each) for each in found if each.stage != "deleted"]

    async def check(self, name: str, new_owner: str, *, is_group: bool) -> None:
        """Raise the error with which `start` or `start_group` would refuse. This changes nothing."""
        if not is_group:
            check_not_foreign(name, NoSuchAccount)
        if not await self._exists(name, new_owner, is_group=is_group):
            await self._check(name, new_owner, is_group=is_group)

    def inheritance(self) -> Inheritance:
        """Describe, for all features, which data a new owner receives and which is always deleted."""
        parts = [feature.inheritance() for feature in self._common.features]
        return Inheritance(
            given=tuple(text for part in parts for text in part.given),
            deleted=tuple(text for part in parts for text in part.deleted),
        )

    # -- starting --------------------------------------------------------------------------------------

    async def _start(
        self, name: str, new_owner: str, actor: str, *, is_group: bool, erase_now: bool
    ) -> None:
        await self._create(name, new_owner, actor, is_group=is_group, erase_now=erase_now)
        deletion = await find_deletion(self._table, name)
        if deletion is None or deletion.stage == "deleted":
            return
        if deletion.stage == "locking":
            await self._accounts.lock(name, new_owner)
            if deletion.is_kept:
                await self._keep(deletion)
            account = await self._accounts.get(name)
            if account is not None and account.is_admin:
                await self._common.revocations.follow_lost_role(name)
        if erase_now:
            await self.erase(name, actor=actor)
        else:
            await self.retry(name)

    async def _exists(self, name: str, new_owner: str, *, is_group: bool) -> bool:
        """Return whether this deletion has started. Raises DeletionRefused if it has another new owner."""
        earlier = await find_deletion(self._table, name)
        if earlier and earlier.is_group == is_group:
            is_done = earlier.finished is not None or earlier.is_kept
            if new_owner != earlier.new_owner and (new_owner or not is_done):
                text = (
                    tr(
                        "Deleting {name} transfers its data to {new_owner}.",
                        name=account_name(name),
                        new_owner=account_name(earlier.new_owner),
                    )
                    if earlier.new_owner
                    else tr(
                        "Deleting {name} does not transfer its data to anyone.",
                        name=account_name(name),
                    )
                )
                raise DeletionRefused(
                    Listed.of((text, tr("Cancel it first.")), " ") if earlier.can_cancel else text
                )
            return True
        return False

    @retry_on_conflict
    async def _create(
        self, name: str, new_owner: str, actor: str, *, is_group: bool, erase_now: bool
    ) -> None:
        """Store a deletion, unless it exists."""
        starts = await self._row.read(_STARTS)
        if await self._exists(name, new_owner, is_group=is_group):
            return
        account = await self._check(name, new_owner, is_group=is_group)
        # A group without data is only an address, whose name is free at once, like that of an alias.
        is_address = is_group and not new_owner and not await self.has_data(name)
        environment = self._common.environment
        action = "delete group" if is_group else "delete account"
        target = f"{name} (data to {new_owner})" if new_owner else name
        entry = AuditEntry(
            environment.now(), actor, action, target, id=environment.entropy(4).hex()
        )
        deletion = Deletion(entry, name, new_owner, is_group=is_group, releases_name=is_address)
        if erase_now:
            deletion = replace(deletion, entry=replace(entry, details="erase now"))
        elif not is_address:
            deletion = replace(deletion, erase_at=entry.at + KEPT_S)
        if account is not None:
            deletion = replace(deletion, account_created=account.created)
        operations: list[SubOperation] = [
            starts.if_unchanged(),
            _STARTS.mark(),
            DELETIONS[name].put(deletion),
        ]
        if account is not None and account.is_admin:
            operations.append(ADMINISTRATOR_DELETED.mark())
        await self._jobs.schedule(_job_of(deletion), name, MARGIN_S)
        await self._row.mutate(operations)

    async def _check(self, name: str, new_owner: str, *, is_group: bool) -> Account | None:
        """Raise an error if a deletion cannot start. Return the account, if the owner is a user."""
        account = None
        if is_group:
            await self._common.groups.get(name)
        else:
            account = await get_account(self._table, name)
        deletions = {each.name: each for each in await self._row.values(DELETIONS)}
        for other in deletions.values():
            if other.new_owner == name and other.stage != "deleted" and not other.is_kept:
                raise DeletionRefused(
                    tr(
                        "{name} is receiving the data of {other_name}.",
                        name=account_name(name),
                        other_name=account_name(other.name),
                    )
                )
        if account is not None and account.is_admin:
            await self._check_other_administrator({name, *deletions})
        if new_owner:
            await self._check_new_owner(name, new_owner, deletions)
        return account

    async def _check_other_administrator(self, leaving: Collection[str]) -> None:
        if await self._accounts.has_administrator(lambda each: each.name not in leaving):
            return
        raise DeletionRefused(
            tr(
                "The last administrator cannot be deleted. Make another user an administrator first."
            )
        )

    async def _check_new_owner(self, name: str, new_owner: str, leaving: Collection[str]) -> None:
        check_not_foreign(new_owner, DeletionRefused)
        if new_owner == name:
            raise DeletionRefused(
                tr("{name} cannot receive its own data.", name=account_name(name))
            )
        if new_owner in leaving and await find_owner(self._table, new_owner):
            raise DeletionRefused(
                tr(
                    "{new_owner} is being deleted, and cannot receive the data.",
                    new_owner=account_name(new_owner),
                )
            )
        await self._check_transfer(name, new_owner)

    async def _check_transfer(self, name: str, new_owner: str) -> None:
        receiver = await find_owner(self._table, new_owner)
        if receiver is None:
            raise DeletionRefused(
                tr(
                    "There is no account {new_owner} that could receive the data.",
                    new_owner=account_name(new_owner),
                )
            )
        if isinstance(receiver, Group):
            if not receiver.has_folder:
                raise DeletionRefused(
                    tr(
                        "The group {new_owner} has no team folder that could receive the files. Give it"
                        " one on its page, or with “penncloud group set {new_owner} --folder”.",
                        new_owner=new_owner,
                    )
                )
        elif receiver.disabled:
            raise DeletionRefused(
                tr(
                    "{new_owner} is disabled, so the transferred shares and links would not work. "
                    "Enable {new_owner}, or choose another user.",
                    new_owner=account_name(new_owner),
                )
            )
        try:
            size = sum(
                [await each.check_transfer(name, new_owner) for each in self._common.features]
            )
        except PennCloudError as error:
            if error.retryable:
                raise
            raise DeletionRefused(message_of(error)) from error
        free = (await self._common.quotas.usage(new_owner)).free
        if size > free:
            raise DeletionRefused(
                tr(
                    "The data of {name} needs {size}, but {new_owner} has only {free} of free space. Raise"
                    " the quota of {new_owner}.",
                    name=account_name(name),
                    size=Size(size),
                    new_owner=account_name(new_owner),
                    free=Size(free),
                )
            )

    async def has_data(self, name: str) -> bool:
        """Return whether an owner stores anything. A group that does not is only an address."""
        if (await self._common.quotas.usage(name)).total:
            return True
        return any([await feature.has_data(name) for feature in self._common.features])

    # -- the job ---------------------------------------------------------------------------------------

    async def run(self, name: str) -> float | None:
        """Run the pending stages of deleting a user or group, and return when to run again, or None.

        The next run erases the kept data, or is the late round, which deletes what requests in flight have
        written meanwhile.
        """
        while (deletion := await find_deletion(self._table, name)) is not None:
            # Conflict: an administrator has cancelled the deletion or released the name.
            with contextlib.suppress(Conflict):
                if deletion.is_paused:
                    return self._common.environment.now() + _PAUSED_CHECK_S
                if deletion.is_kept:
                    if erase_at := await self._check_period(deletion):
                        await self._keep(deletion)
                        await self._common.groups.follow_lock(name)
                        return erase_at
                elif deletion.stage != "deleted":
                    await self._pass_stage(deletion)
                elif deletion.had_late_round or deletion.finished is None:
                    return None
                elif self._common.environment.now() < deletion.finished + LATE_ROUND_S:
                    return deletion.finished + LATE_ROUND_S
                else:
                    await self._store(replace(deletion, stage="handing-over"))
        await self._resume(name)
        return None

    async def _check_period(self, deletion: Deletion) -> float:
        """Store and return a kept deletion's `erase_at`, which moves if the clock was wrong. 0: it is due."""
        timeline = await self._jobs.retention.timeline()
        erase_at = timeline.end(deletion.started, KEPT_S)
        if erase_at <= timeline.now:
            erase_at = 0.0
        if erase_at != deletion.erase_at:
            await self._store(replace(deletion, erase_at=erase_at))
        return erase_at

    async def _keep(self, deletion: Deletion) -> None:
        """End all access to an owner whose data is kept. A group needs its members until after a transfer."""
        name = deletion.name
        if deletion.is_group:
            await self._common.groups.lock(name)
        else:
            await self._accounts.lock(name, await self._remaining_new_owner(deletion))
            await self._common.people.try_to_follow(name)
            if account := await self._accounts.get(name):
                await self._common.revocations.follow_disabling(account)
        await self._common.audit.finish(deletion.entry, _outcome(deletion))

    async def _resume(self, name: str) -> None:
        """Unlock an owner whose deletion was cancelled, and reschedule its background jobs.

        The jobs may have dropped work during the lock.
        """
        await self._accounts.unlock(name)
        await self._common.groups.unlock(name)
        if await find_owner(self._table, name):
            await self._common.people.try_to_follow(name)
            for kind in self._jobs.owner_kinds:
                await self._jobs.schedule(kind, name)

    async def _pass_stage(self, deletion: Deletion) -> None:
        name, features = deletion.name, self._common.features
        new_owner = await self._remaining_new_owner(deletion)
        # Each time, so that no stage works on an enabled account or with an outdated new owner.
        await self._accounts.lock(name, new_owner)
        match deletion.stage:
            case "locking":
                await self._common.audit.finish(deletion.entry, "started")
                await self._store(
                    replace(deletion, stage="transferring" if new_owner else "deleting")
                )
            case "transferring":
                # Both may have changed between the first check and the lock.
                await self._check_transfer(name, new_owner)
                await self._store(replace(deletion, stage="handing-over"))
            case "handing-over":
                if new_owner:
                    await _in_each(features, lambda feature: feature.hand_over(name, new_owner))
                if new_owner and deletion.finished is None:
                    await announce_transfer(self._common, deletion)
                await self._store(replace(deletion, stage="deleting"))
            case "deleting":
                await self._common.renaming.remember_username(name)
                # The features that follow `IdentityFeature` need the account until they have succeeded.
                later = features.index(self._common.feature(IdentityFeature)) + 1
                await _in_each(reversed(features[later:]), lambda feature: feature.delete(name))
                for feature in reversed(features[:later]):
                    await feature.delete(name)
                await self._finish(deletion)

    async def _finish(self, deletion: Deletion) -> None:
        if deletion.finished is None:
            await self._common.audit.finish(deletion.entry, _outcome(deletion))
        if deletion.releases_name:
            # Otherwise the next owner of the name would get the mail of those kept accounts.
            for other in await self._row.values(DELETIONS):
                if other.is_kept and other.new_owner == deletion.name:
                    await self._accounts.lock(other.name, "")
            renamed = await self._common.settings.read_renamed()
            for name in sorted({*renamed.all_names(deletion.name)} - {deletion.name}):
                await retire_name(self._table, name)
            await self._common.renaming.release(deletion.name)
            await self._remove(deletion, TAGS[deletion.name].put(deletion.entry.id))
        elif deletion.finished is None:
            await self._store(
                replace(deletion, stage="deleted", finished=self._common.environment.now())
            )
        else:
            is_late = self._common.environment.now() >= deletion.finished + LATE_ROUND_S
            await self._store(replace(deletion, stage="deleted", had_late_round=is_late))

    async def _remaining_new_owner(self, deletion: Deletion) -> str:
        """Return a deletion's new owner, or "" if that one has been deleted since the transfer."""
        if deletion.finished is None and deletion.stage != "deleting":
            return deletion.new_owner
        account = await self._accounts.get(deletion.name)
        was_replaced = account is not None and account.is_leaving and not account.new_owner
        return "" if was_replaced or await self._is_gone(deletion.new_owner) else deletion.new_owner

    async def _is_gone(self, new_owner: str) -> bool:
        account = await self._accounts.get(new_owner)
        if account is not None:
            return account.is_leaving
        return await find_group(self._table, new_owner) is None or await is_reserved(
            self._table, new_owner
        )

    # -- cells -----------------------------------------------------------------------------------------

    async def _with_problem(self, deletion: Deletion) -> Deletion:
        if deletion.stage == "deleted":
            return deletion
        if deletion.is_paused:
            problem = tr(
                "A restore from a backup has paused this deletion. Cancel it, or erase the data."
            )
            return replace(deletion, problem=problem)
        job = await self._jobs.find(_job_of(deletion), deletion.name)
        return deletion if job is None else replace(deletion, problem=job.error)

    async def _store(self, deletion: Deletion) -> None:
        await self._row.put_if_version(DELETIONS[deletion.name], deletion.version, deletion)

    async def _remove(self, deletion: Deletion, *more: SubOperation) -> None:
        column = DELETIONS[deletion.name]
        await self._row.mutate([column.if_version(deletion.version), column.delete(), *more])
