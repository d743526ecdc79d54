"""The `Feature` declaration of mail merges. Their messages are ordinary sent mail."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import suppress
from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.declarations import ExportedFile, Feature, Inheritance
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.restoration import was_moved
from penncloud.services.base.revocable import Revocable, pending_work
from penncloud.services.common import Common
from penncloud.services.mail.feature import MailFeature
from penncloud.services.mail.merge.merges import Merges
from penncloud.services.mail.merge.messages import Messages
from penncloud.services.mail.merge.records import MERGE_JOB, MERGE_ROWS, Merge, NoSuchMerge
from penncloud.services.mail.merge.sender import MergeSender
from penncloud.services.mail.sending.delayed import DISABLED

_RESTORED: Final = tr(
    "the cloud was restored from a backup, and more rows may have been sent since"
)


class MailMergeFeature(Feature):
    """Mail merges with their previews and results."""

    name = "mail_merges"
    needs = ("mail",)
    rows = (MERGE_ROWS,)
    left_in_backup = (("merge/ID", "mail merges"),)

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self._common = common
        mail = common.feature(MailFeature)
        self.merges = Merges(common, mail, Messages(common.table, common.environment, mail.sending))
        self._sender = MergeSender(common, mail, self.merges)

    def jobs(self) -> Mapping[JobKind, Handler | None]:
        return {MERGE_JOB: self._sender.run}

    async def revocable(self, user: str) -> Sequence[Revocable]:
        return [pending_work(tr("Mail merges"))] if await self._sending(user) else []

    async def account_disabled(self, user: str) -> None:
        for each in await self._sending(user):
            with suppress(NoSuchMerge):
                await self.merges.stop(user, each.id, DISABLED)

    async def consequences(self, action: Action) -> AsyncIterator[Consequence]:
        running = [] if action.is_group else await self._sending(action.name)
        text = tr("A mail merge stops before it has reached all rows.")
        for each in running:
            yield Consequence("loss", "mail_merge", each.id, text)

    def inheritance(self) -> Inheritance:
        return Inheritance()  # What was sent is in the mailbox, and the rest expires anyway.

    async def export(self, owner: str) -> AsyncIterator[ExportedFile]:
        for each in await self.merges.all(owner):
            if each.sent or each.failed:  # Otherwise it has only copies of other data.
                results = self.merges.as_csv(owner, each)
                yield ExportedFile(f"{each.id}.csv", results, each.changed_s)

    async def repair_restored(self, row: bytes) -> None:
        """End all merges for good, also previews: each may have been sent since the backup."""

        def end(merge: Merge) -> Merge:
            return (
                merge if merge.state == "done" else self.merges.in_state(merge, "ended", _RESTORED)
            )

        for user in MERGE_ROWS.values_of(row) or ():
            if not await was_moved(self._table):
                for each in await self.merges.all(user):
                    await self.merges.change(user, each.id, end)
            await self._common.jobs.schedule(MERGE_JOB, user)

    async def _sending(self, user: str) -> list[Merge]:
        return [each for each in await self.merges.all(user) if each.state == "sending"]
