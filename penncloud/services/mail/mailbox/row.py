"""The table row of a mailbox: creates and closes it, and guards each change with a format check.

A mailbox is created when it is first used. Every mutation that adds something requires that the cell `format`
has the current value, so that no extra read is needed to find out that the mailbox is new or closed.
A closed mailbox can be read until it is deleted. Then the reservation of its owner's name prevents that it is
created again.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Collection, Iterable, Sequence
from contextlib import suppress
from itertools import groupby
from typing import Final, Generic, TypeVar

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import account_name, tr
from penncloud.platform.scheduling.long_work import chunks, paced
from penncloud.services.base.jobs.queue import JobKind, Jobs
from penncloud.services.base.records import Column, Columns, ReadOnlyRow, Row
from penncloud.services.base.rights import Checked, Edit, Manage, Read
from penncloud.services.identity.rows import is_reserved
from penncloud.services.mail.mailbox.cells import (
    FOLDERS,
    FORMAT,
    FORMAT_VERSION,
    INDEX_ROWS,
    MAILBOX_ROWS,
    added_uids,
)
from penncloud.services.mail.mailbox.delegates import (
    DELEGATE_ACTIONS,
    ActionKind,
    Delegate,
    DelegateAction,
)
from penncloud.services.mail.mailbox.folders import Folder, default_folders
from penncloud.store.table import Conflict, MutationResult, SubOperation, Table

MAINTENANCE: Final = JobKind(
    "mail-upkeep",
    "Completes interrupted changes of a mailbox, deletes what has expired, and indexes new mail.",
    is_per_owner=True,
)
INDEXING: Final = JobKind(
    "mail-indexing",
    "Adds messages to the search index of a mailbox when many have arrived.",
    delay_s=1.0,
    is_per_owner=True,
    paces_itself=True,
)
LATER: Final = JobKind(
    "mail-later",
    "Returns snoozed messages to the inbox, and sends scheduled ones.",
    is_per_owner=True,
)
MAX_AHEAD_S: Final = 366 * 86_400
# Each time a folder has got so many messages, `INDEXING` is requested. Fewer wait for `MAINTENANCE`, because
# a search reads them in less time than another job takes.
INDEXED_TOGETHER: Final = 32
# If a smaller share of a range of UIDs is needed, only their cells are read.
_SPARSE: Final = 1 / 2
_CLOSED: Final = "closed"
_IF_OPEN: Final = FORMAT.if_value(FORMAT_VERSION)

T = TypeVar("T")


class MailboxClosed(PennCloudError):
    """The owner of the mailbox is being deleted, or was deleted."""

    def __init__(self, owner: str) -> None:
        super().__init__(tr("the mailbox of {owner} has been closed", owner=account_name(owner)))


class MailboxRow(ReadOnlyRow, Generic[Checked]):
    """The row of one owner's mailbox. Writing needs the right `Edit`.

    `index` has what follows from the mailbox. Readers bring it up to date, too.
    If a `delegate` has opened the mailbox, their changes are logged for the owner.
    """

    def __init__(
        self,
        table: Table,
        environment: Environment,
        jobs: Jobs,
        owner: str,
        delegate: Delegate | None = None,
    ) -> None:
        self.delegate = delegate
        self.environment = environment
        self.now = environment.now
        self.owner = owner
        self.jobs = jobs
        self._row = MAILBOX_ROWS.open(table, owner)
        super().__init__(table, self._row.name)

    @property
    def index(self) -> Row:
        return INDEX_ROWS.open(self.table, self.owner)

    async def select(
        self, columns: Columns[int, T], uids: Sequence[int], max_value: int | None = None
    ) -> list[tuple[int, T, int]]:
        """Return (UID, value, version) for each of the sorted `uids` whose cell exists."""
        if not uids:
            return []
        if len(uids) == 1 or len(uids) < (uids[-1] - uids[0]) * _SPARSE:
            slots = await self.read_many([columns[uid] for uid in uids], max_value=max_value)
            return [
                (uid, value, slot.version)
                for uid, slot in zip(uids, slots, strict=True)
                if (value := slot.value) is not None
            ]
        wanted, span = frozenset(uids), columns.since(uids[0]).before(uids[-1] + 1)
        return [
            (uid, each.value, each.version)
            async for page in self.pages(span, max_value=max_value)
            for uid, each in zip(page.keys(), page, strict=True)
            if uid in wanted
        ]

    def batches(self, uids: Iterable[int], size: int) -> AsyncIterator[Sequence[int]]:
        """Yield the UIDs in ascending batches, letting other requests run between the batches."""
        return paced(self.environment, chunks((uid for uid, _ in groupby(sorted(uids))), size))

    @property
    def even_if_closed(self: MailboxRow[Edit]) -> Row:
        """The mailbox's row, writable even after the mailbox was closed for deletion.

        It lacks the condition on `format`, for cleanups, repairs and the transfer to a new owner.
        """
        return self._row

    async def write(self: MailboxRow[Edit], operations: Sequence[SubOperation]) -> MutationResult:
        """Execute a mutation, see `Table.mutate`. Raises MailboxClosed."""
        operations = [_IF_OPEN, *operations]
        try:
            return await self._row.mutate(operations)
        except Conflict as conflict:
            if conflict.value not in (None, FORMAT.encode(_CLOSED)):
                raise
        await self.open()
        return await self._row.mutate(operations)

    async def change(self: MailboxRow[Edit], operations: Sequence[SubOperation]) -> MutationResult:
        """Like `write`, but also request the job `MAINTENANCE`."""
        await self.jobs.expect_change(MAINTENANCE, self.owner)
        result = await self.write(operations)
        if any(uid % INDEXED_TOGETHER == 0 for uid in added_uids(operations, result)):
            await self.jobs.report_change(INDEXING, self.owner)
        return result

    async def log_action(self, kind: ActionKind, folder_id: str, subjects: Collection[str]) -> None:
        """Log what a delegate has done to the messages with these subjects. Others are not logged."""
        if self.delegate is not None and subjects:
            action = DelegateAction.of(
                self.now(), self.delegate.identity, kind, folder_id, subjects
            )
            with suppress(Conflict):  # The mailbox has been closed.
                await self._row.mutate([_IF_OPEN, DELEGATE_ACTIONS.append(action)])

    def opened_by(self, delegate: Delegate) -> MailboxRow[Checked]:
        return MailboxRow(self.table, self.environment, self.jobs, self.owner, delegate)

    async def update(
        self: MailboxRow[Edit], column: Column[T], change: Callable[[T | None], T]
    ) -> None:
        """Read, modify and write one cell, like `Row.update`. Raises MailboxClosed."""
        await self._row.update(column, change, write=self.write)

    async def open(self) -> None:
        """Create the mailbox if that was not done before. Raises MailboxClosed."""
        found = await self.get(FORMAT)
        if found == _CLOSED:
            raise MailboxClosed(self.owner)
        if found is None:
            if await is_reserved(self.table, self.owner):
                raise MailboxClosed(self.owner)
            creation = [FORMAT.put(FORMAT_VERSION), FOLDERS.put(default_folders(self.now()))]
            with suppress(Conflict):  # Another server has just done the same.
                await self._row.mutate([FORMAT.if_missing(), *creation])

    async def exists(self) -> bool:
        return bool(await self.read(FOLDERS))

    async def is_in_use(self) -> bool:
        """Return whether the mailbox exists and its owner is not being deleted, so jobs may change it."""
        return not await is_reserved(self.table, self.owner) and await self.exists()

    async def close(self: MailboxRow[Manage]) -> None:
        """Refuse all further changes."""
        await self._row.put(FORMAT, _CLOSED)


async def waiting_folders(row: MailboxRow[Read]) -> Sequence[Folder]:
    """Return the Snoozed and Scheduled folders. Most mailboxes have neither."""
    return [each for each in await row.get(FOLDERS) or () if each.purpose]
