"""Restores from backups, as features see them: the id of the latest one, and per-owner options."""

from __future__ import annotations

import unicodedata
from collections.abc import Callable, Sequence
from typing import Any, Final

from attrs import define, field

from penncloud.platform.stored import Stored
from penncloud.services.base.records import MARK, TEXT, Row, RowKind, Span, json_of
from penncloud.store.table import BACKUP_ROW, Table

BACKUPS_ROW: Final = RowKind(
    BACKUP_ROW.decode(), "What backups know about this cloud. It is not in backups."
)
RESTORED: Final = BACKUPS_ROW.column(
    "restored", TEXT, "the Unix time at which the latest restore began"
)
MOVED: Final = BACKUPS_ROW.column("moved", MARK, "the latest restore was that of a final backup")


class CheckProgress(Stored, frozen=True):
    """The progress of the check of a backup before a restore into a running cloud, at the Unix time `at`.

    The values of the first `checked` cells are intact, unless they are in the `damaged_packs`.
    """

    backup: str
    at: float = 0.0
    checked: int = 0
    damaged_packs: tuple[str, ...] = ()


RESTORE_CHECK: Final = BACKUPS_ROW.column(
    "restore-check", json_of(CheckProgress), "how far an interrupted restore has checked its backup"
)
RESTORE_WRITES: Final = BACKUPS_ROW.column(
    "restore-writes",
    TEXT,
    "the backup that a restore is writing, after it has deleted the old data",
)


async def was_moved(table: Table) -> bool:
    """Return whether the old cloud has done nothing since the backup that was restored last."""
    return await BACKUPS_ROW.open(table).get(MOVED) is not None


async def get_restore_id(table: Table) -> str:
    """Return a non-empty string that changes whenever the cloud is restored. Raises Unavailable."""
    return await BACKUPS_ROW.open(table).get(RESTORED, "0")


@define
class Restoration:
    """The options and progress counters for restoring one owner's data in one feature from a backup.

    day: the date of the backup, for names. folder: only this one, with all below it; levels as a tuple.
    replaces: the saved content of a changed file becomes the current one. Otherwise it is put beside that.
    report: called with each restored item and the empty text, or with an item and its problem.
    saved_hash: returns the SHA-256 of a saved value by row and column, if that is known without reading it.
    """

    owner: str
    day: str
    report: Callable[[str, str], None]
    folder: Sequence[str] = ()
    replaces: bool = False
    saved_hash: Callable[[bytes, bytes], bytes | None] = lambda *_: None
    actor: str = field(init=False, default="")  # for the audit log
    # The owner was created after the backup. Otherwise, a missing setting was probably removed on purpose.
    is_new_owner: bool = field(init=False, default=False)
    restored: int = field(init=False, default=0)
    present: int = field(init=False, default=0)
    failed: int = field(init=False, default=0)
    remarks: list[str] = field(init=False, factory=list)
    # For the progress, in a unit of the feature's choice. `total` is 0 if it is not known.
    total: int = field(init=False, default=0)
    done: int = field(init=False, default=0)

    @property
    def checks_contents(self) -> bool:
        """Whether to read what is still there, and replace it if it is damaged.

        That takes long for a whole account, so the request has to name a folder or allow replacing.
        """
        return self.replaces or bool(self.folder)

    def includes(self, path: Sequence[str]) -> bool:
        """Return whether a path is the wanted folder, or below it."""
        return _folded(path[: len(self.folder)]) == _folded(self.folder)

    def leads_to_folder(self, path: Sequence[str]) -> bool:
        return _folded(self.folder[: len(path)]) == _folded(path)

    def remark(self, item: str, text: str) -> None:
        """Record what was not restored with an item, such as its shares. This is not a failure."""
        self.remarks.append(f"{item}: {text}")

    def add(self, item: str, problem: str = "") -> None:
        self.restored += not problem
        self.failed += bool(problem)
        self.report(item, problem)


async def lacks_cells(row: Row, saved: Row, span: Span[Any, Any]) -> bool:
    """Return whether the backup of a row has columns in a span that the live row lacks."""
    async for page in saved.pages(span, max_value=0):
        if page and not all(await row.read_many([each.column for each in page], max_value=0)):
            return True
    return False


def _folded(names: Sequence[str]) -> list[str]:
    return [unicodedata.normalize("NFC", each).casefold() for each in names]
