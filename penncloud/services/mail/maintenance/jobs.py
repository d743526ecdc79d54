"""The background jobs that run after a mailbox changes: maintenance, indexing and timed mail."""

from __future__ import annotations

from typing import Final

from attrs import field, frozen

from penncloud.services.base.concurrency import gather
from penncloud.services.base.rights import Edit, Read
from penncloud.services.common import Common
from penncloud.services.mail.bulk_changes import BulkChanges
from penncloud.services.mail.conversations.lists import Conversations
from penncloud.services.mail.imports.rush import ImportLoad
from penncloud.services.mail.junk.learning import JunkFilter
from penncloud.services.mail.later.scheduling import Scheduling
from penncloud.services.mail.later.snoozing import wake_due
from penncloud.services.mail.mailbox.mailbox import Mailbox, OpenMailbox
from penncloud.services.mail.mailbox.marks import TRAINING, TRAINING_JOB
from penncloud.services.mail.mailbox.row import INDEXING, LATER, MAINTENANCE, waiting_folders
from penncloud.services.mail.mailbox.views import maintain_views
from penncloud.services.mail.maintenance.cleanup import clean_up, request_purge
from penncloud.services.mail.search.attachment_words import AttachmentWords
from penncloud.services.mail.search.index import MailIndex
from penncloud.services.previews.renderer import Renderer

_DAY_S: Final = 86_400.0

# A burst has ended if no message was added for this time.
QUIET_S: Final = 0.5
# Messages wait at most so long for that.
MAX_WAIT_S: Final = 10.0
# During a burst, the job runs about once for so many messages. A search adds as many in one step.
_MESSAGES_PER_PAUSE: Final = 250
# After so many failures of the job, an attachment that cannot be read is skipped.
_LAST_TRY: Final = 2


@frozen
class MailboxJobs:
    """Runs a mailbox's background jobs, such as maintenance, search indexing and snoozed or scheduled mail.

    They are `MAINTENANCE`, `INDEXING`, `GROUPING` and `LATER`. Each returns the time of its next run, if any.
    """

    _common: Common
    _mailbox: OpenMailbox
    _scheduling: Scheduling
    _import_rush: ImportLoad
    _renderer: Renderer = field(init=False)

    @_renderer.default
    def _new_renderer(self) -> Renderer:
        return Renderer(self._common.environment.reactor)

    async def maintain(self, owner: str) -> float | None:
        mailbox = self._mailbox(owner)
        if not await mailbox.row.is_in_use():
            return None
        if (
            await mailbox.row.has_any(TRAINING)
            or await JunkFilter(self._common, mailbox).is_wanted()
        ):
            await self._common.jobs.schedule(TRAINING_JOB, owner)
        if await waiting_folders(mailbox.row):  # A message may have been moved back into one.
            await self._common.jobs.schedule(LATER, owner)
        await request_purge(self._common, mailbox)
        if self._import_rush.remaining_s():
            return mailbox.row.now() + MAINTENANCE.delay_s
        # If one of them fails, the others are still completed.
        has_expiring, has_running_changes, *_ = await gather(
            (
                clean_up(mailbox),
                BulkChanges(mailbox).complete_abandoned(),
                self._keep_index(mailbox),
                Conversations(mailbox, self._common.jobs).maintain(),
            )
        )
        await maintain_views(mailbox)
        now = mailbox.row.now()
        if has_running_changes:
            return now + MAINTENANCE.delay_s
        return now + _DAY_S if has_expiring else None

    async def _keep_index(self, mailbox: Mailbox[Edit]) -> None:
        """Update the search index, unless the `INDEXING` job is pending; schedule it if work remains.

        Two jobs would read the same messages.
        """
        jobs = self._common.jobs
        index = MailIndex(mailbox)
        if (
            await jobs.find(INDEXING, mailbox.name)
            or await index.update()
            or await AttachmentWords(index, self._renderer).has_work()
        ):
            await jobs.schedule(INDEXING, mailbox.name)

    async def index_new(self, owner: str) -> float | None:
        mailbox = self._mailbox(owner)
        if not await mailbox.row.is_in_use():
            return None
        index = MailIndex(mailbox)
        if pause_s := self._import_rush.remaining_s() or await _pause_for_burst_s(index, mailbox):
            return mailbox.row.now() + pause_s
        if await index.update():
            return mailbox.row.now()
        return await self._index_attachments(index)

    async def _index_attachments(self, index: MailIndex) -> float | None:
        """Do one step. Return when to do the next, after a pause as long as this one took."""
        words, environment = AttachmentWords(index, self._renderer), self._common.environment
        if not await words.has_work():
            return None
        job = await self._common.jobs.find(INDEXING, index.mailbox.name)
        started_s = environment.reactor.seconds()
        await words.step(is_last_try=job is not None and job.failures >= _LAST_TRY)
        pause_s: float = environment.reactor.seconds() - started_s
        return environment.now() + pause_s

    async def follow_time(self, owner: str) -> float | None:
        mailbox = self._mailbox(owner)
        if not await mailbox.row.is_in_use():
            return None
        times = await gather((wake_due(mailbox), self._scheduling.send_due(owner)))
        return min(filter(None, times), default=None)

    async def group(self, owner: str) -> float | None:
        mailbox = self._mailbox(owner)
        has_more = (
            await mailbox.row.is_in_use()
            and await Conversations(mailbox, self._common.jobs).group_more()
        )
        return mailbox.row.now() if has_more else None


async def _pause_for_burst_s(index: MailIndex, mailbox: Mailbox[Read]) -> float:
    """Return how long to delay indexing because messages are still arriving in a burst, or 0.

    Senders and imports wait for their messages to be stored, but nobody waits for the index. And one large
    segment takes less time than many small ones.
    """
    status = max(await mailbox.folders(), key=lambda each: each.modseq)
    _, state = await index.read_state()
    progress = await index.progress(state, status.folder.id)
    oldest_uid = 1 if progress.first > 1 else progress.last + 1
    now = mailbox.row.now()
    ages_s = [
        abs(now - entry.filed)  # Clocks differ.
        async for _, entry in mailbox.messages(status.folder.id, (oldest_uid, status.last_uid))
    ]
    if len(ages_s) < 2 or ages_s[0] >= MAX_WAIT_S or ages_s[1] >= QUIET_S:
        return 0.0
    interval_s = ages_s[0] / max(1, status.last_uid - oldest_uid)
    return max(QUIET_S, min(_MESSAGES_PER_PAUSE * interval_s, MAX_WAIT_S - ages_s[0]))
