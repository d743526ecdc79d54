"""Who has the files of deleted owners, so that their lasting addresses keep working. This gives no right.

A name that was used again can have several heirs. Only its digest stays.
"""

from __future__ import annotations

import hashlib
from typing import Final

from penncloud.services.base.records import MARK, TEXT, RowKind
from penncloud.store.table import Table

HEIR_ROW: Final = RowKind("file-heirs", "Who has the files of deleted owners.")
_HEIRS: Final = HEIR_ROW.columns(
    "DIGEST/HEIR", MARK, "HEIR has files of the owner whose name has this SHA-256", key=(TEXT, TEXT)
)


async def heirs_of(table: Table, owner: str) -> list[str]:
    return await HEIR_ROW.open(table).keys(_HEIRS.under(_digest(owner)))


async def add_heir(table: Table, owner: str, heir: str) -> None:
    """Note the heir of an owner, also for the files that the owner has inherited."""
    row = HEIR_ROW.open(table)
    earlier = [digest for digest, name in await row.keys(_HEIRS) if name == owner]
    for digest in (*earlier, _digest(owner)):
        await row.mark(_HEIRS[digest, heir])


async def remove_heir(table: Table, heir: str) -> None:
    row = HEIR_ROW.open(table)
    for digest, name in await row.keys(_HEIRS):
        if name == heir:
            await row.delete(_HEIRS[digest, name])


def _digest(name: str) -> str:
    return hashlib.sha256(name.encode()).hexdigest()
