"""Checks a backup before a restore deletes anything. The cloud keeps the progress, for an interruption."""

from __future__ import annotations

from typing import Final

from attrs import define, field
from msgspec.structs import replace

from penncloud.cli._progress import Progress
from penncloud.cli.backups._restore_steps import naming_damage
from penncloud.platform.environment import Environment
from penncloud.platform.scheduling.long_work import Pace
from penncloud.services.backups.storage.access import AccessCells
from penncloud.services.backups.storage.checking import Checked, check_backup, identity_of
from penncloud.services.backups.storage.contents import ContentsMissing, describe_gaps
from penncloud.services.backups.storage.layers import SavedCell
from penncloud.services.backups.storage.repository import Manifest, Repository
from penncloud.services.base.restoration import BACKUPS_ROW, RESTORE_CHECK, CheckProgress
from penncloud.services.cloud import DECLARATIONS
from penncloud.store.client.loader import DEADLINE_S
from penncloud.store.table import Table

# After a longer interruption, the whole backup is checked again.
_VALID_S: Final = 7 * 24 * 3600.0


@define
class BackupCheck:
    """The check of a backup. Without a `table`, as in a dry run, its progress is not kept."""

    _repository: Repository
    _manifest: Manifest
    _progress: Progress
    _environment: Environment
    _table: Table | None
    # The backup's cells that have access rules.
    access: list[SavedCell] = field(init=False, factory=list)

    async def run(self, *, allow_missing: bool) -> Checked:
        """Check what is not checked yet. Raises BackupDamaged, ContentsMissing."""
        self._progress.print(f"Checking {self._manifest.name}")
        access, pace = AccessCells(DECLARATIONS), Pace(self._environment)

        async def save(reached: CheckProgress) -> None:
            await self.save(reached)
            await pace.step()

        with naming_damage(self._repository, self._manifest):
            checked = await check_backup(
                self._repository,
                self._manifest,
                DECLARATIONS,
                progress=self._progress.show,
                observe=access.add,
                earlier=await self._earlier(),
                save=save,
            )
            # Without one of these cells, some access might lose its limits.
            self._repository.values([x for x in access.found if (x.row, x.col) in checked.lost])
        self.access = access.found
        # If the restore is refused now, the backup may change before the next attempt.
        await self.save(None)
        if checked.gaps and not allow_missing:
            advice = "Nothing was changed. To restore everything else, use --allow-missing."
            raise ContentsMissing(checked.gaps, advice)
        if checked.gaps:
            self._progress.print(describe_gaps(checked.gaps))
        return checked

    async def save(self, reached: CheckProgress | None) -> None:
        """Store the progress for the next attempt. None deletes it, so that all values are checked again."""
        if self._table is None:
            return
        row = BACKUPS_ROW.open(self._table).with_deadline(DEADLINE_S)
        if reached is not None:
            await row.put(RESTORE_CHECK, replace(reached, at=self._environment.now()))
        elif await row.get(RESTORE_CHECK):
            await row.delete(RESTORE_CHECK)

    async def _earlier(self) -> CheckProgress:
        start = CheckProgress(identity_of(self._manifest))
        if self._table is None:
            return start
        found = await BACKUPS_ROW.open(self._table).get(RESTORE_CHECK, start)
        is_recent = 0 <= self._environment.now() - found.at < _VALID_S
        return found if found.backup == start.backup and is_recent else start
