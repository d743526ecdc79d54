"""Lets an interrupted backup continue, by saving its state now and then.

A checkpoint is a manifest whose tablets are partly of this backup, and partly of the previous one. It cannot
be restored. The next attempt takes a new snapshot, and uses the checkpoint as its previous backup. So it
sends only what differs, and its result is that one snapshot.

A snapshot keeps the servers from deleting files. So a long backup interrupts itself, and continues with a new
snapshot.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

from msgspec.structs import replace
from twisted.internet.task import deferLater

from penncloud.platform.environment import Environment
from penncloud.services.backups.storage.files import TargetUnreachable
from penncloud.services.backups.storage.repository import (
    BackupWriter,
    Checkpoint,
    Manifest,
    Repository,
    SavedTablet,
    ShowProgress,
    Totals,
)
from penncloud.store.client.snapshot import SnapshotLost

# An interruption loses about this share of the backup's new data, within these limits. Two of them stay
# below 5%.
_SHARE: Final = 0.018
MIN_INTERVAL_BYTES: Final = 3 * 1024 * 1024
_MAX_INTERVAL_BYTES: Final = 128 * 1024 * 1024
# Values that are in memory together.
_MAX_STEP_BYTES: Final = 8 * 1024 * 1024
# A snapshot is used for so long after the backup has caught up with the changes since the one before. Thus
# each snapshot takes the backup further, however much has changed.
SNAPSHOT_S: Final = 2 * 3600
# A backup fails after so many lost snapshots, or so long an outage of its target, without getting further.
_ATTEMPTS: Final = 3
MAX_OUTAGE_S: Final = 3600
_RETRY_S: Final = 20.0


class SnapshotTooOld(SnapshotLost):
    """The backup has saved a checkpoint, and is to be continued with a new snapshot."""


async def keep_trying(
    environment: Environment,
    repository: Repository,
    attempt: Callable[[ShowProgress], Awaitable[Manifest]],
    report: Callable[[str], None],
    progress: ShowProgress,
) -> Manifest:
    """Repeat an `attempt` to back up after a lost snapshot or an outage of the target, while it gets further.

    Each attempt takes its own snapshot. Raises the error of the last one.
    """
    farthest, saved = 0.0, repository.saved_checkpoints
    losses = 0
    failing_since: float | None = None
    is_open = True

    def show(step: str, part: float) -> None:
        nonlocal farthest, saved, losses, failing_since
        # The part stays the same while an attempt catches up, which can take days.
        if part > farthest or repository.saved_checkpoints > saved:
            farthest, saved = max(farthest, part), repository.saved_checkpoints
            losses, failing_since = 0, None
        progress(step, part)

    while True:
        try:
            if not is_open:  # The lock may have expired.
                await environment.run_in_thread(repository.open_to_write)
                is_open = True
            return await attempt(show)
        except SnapshotTooOld:
            report("Taking a new snapshot, so that the servers can free the space of the old one")
        except SnapshotLost as error:
            losses += 1
            if losses == _ATTEMPTS:
                raise
            report(f"Taking a new snapshot: {error}")
        except TargetUnreachable as error:
            if is_open:
                report(f"Waiting for the target: {error}")
            if failing_since is None:
                failing_since = environment.now()
            if environment.now() - failing_since >= MAX_OUTAGE_S:
                raise
            is_open = False
            progress("Waiting for the target", farthest)  # It may end the backup.
            await deferLater(environment.reactor, _RETRY_S)


class Checkpoints:
    """Decides when one attempt of a backup saves a checkpoint, and saves it.

    `blank` is the backup's manifest without cells. `resumed` is the checkpoint that the attempt continues.
    """

    def __init__(
        self,
        environment: Environment,
        repository: Repository,
        writer: BackupWriter,
        blank: Manifest,
        resumed: Checkpoint | None,
        *,
        is_full: bool,
    ) -> None:
        self.is_resumed = resumed is not None
        self.part = resumed.part if resumed else 0.0
        self._environment = environment
        self._repository = repository
        self._writer = writer
        self._blank = blank
        self._is_full = resumed.is_full if resumed else is_full
        self._earlier_bytes = resumed.manifest.new_bytes if resumed else 0
        self._saved_bytes = self._earlier_bytes
        self._caught_up_at: float | None = None

    @property
    def new_bytes(self) -> int:
        """What all attempts have added to the target."""
        return self._earlier_bytes + self._writer.written_bytes

    @property
    def step_bytes(self) -> int:
        """How much may be written between two calls of `is_due`."""
        return min(self._interval_bytes() // 4, _MAX_STEP_BYTES)

    def advance(self, part: float) -> None:
        """Note the part of the rows that the attempt has done, from 0 to 1."""
        if part > self.part:
            self.part = part
            if self._caught_up_at is None:
                self._caught_up_at = self._environment.now()

    def is_due(self, *, is_cheap: bool = False) -> bool:
        """Return whether to save a checkpoint. Between tablets it `is_cheap`, because it adds no layer."""
        interval = self._interval_bytes() // 2 if is_cheap else self._interval_bytes()
        return self.new_bytes - self._saved_bytes >= interval

    async def save(self, tablets: list[SavedTablet], totals: Totals) -> None:
        """Save a checkpoint. Raises SnapshotTooOld after that, and the errors of `Files`."""
        await self._environment.run_in_thread(self._writer.finish_pack)
        self._writer.keep_files()
        self._saved_bytes = self.new_bytes
        manifest = replace(
            totals.written_to(self._blank), tablets=tablets, new_bytes=self.new_bytes
        )
        checkpoint = Checkpoint(manifest, self.part, self._is_full)
        await self._environment.run_in_thread(self._repository.save_checkpoint, checkpoint)
        since = self._caught_up_at
        if since is not None and self._environment.now() - since >= SNAPSHOT_S:
            raise SnapshotTooOld("the snapshot has been in use for hours")

    def _interval_bytes(self) -> int:
        # Hashes are evenly spread, so the part tells the total. At first, one large row can mislead.
        share = min(_SHARE / max(self.part, _SHARE), 0.25)
        return min(max(int(share * self.new_bytes), MIN_INTERVAL_BYTES), _MAX_INTERVAL_BYTES)
