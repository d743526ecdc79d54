"""Searches the mail log for administrators."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from datetime import UTC, datetime
from typing import Final

import msgspec
from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import gather
from penncloud.services.base.records import AccountKey
from penncloud.services.common import Common
from penncloud.services.identity.renamed_users import RenamedUsers
from penncloud.services.mail.mailbox.folders import NoSuchFolder
from penncloud.services.mail.mailbox.mailbox import OpenMailbox
from penncloud.services.mail.mailbox.row import MailboxClosed
from penncloud.services.mail.trace.recorder import MessageTrace
from penncloud.services.mail.trace.steps import MAX_NAME_CHARS, Step
from penncloud.services.mail.trace.storage import (
    BATCH_SPAN_S,
    BATCHES,
    GAPS,
    HOUR_S,
    KEPT_S,
    StepRow,
    hour_of,
    position_at,
)

_CURSOR: Final = re.compile(r"(\d{13}-[0-9a-f]{1,32})\.(\d{1,4})", re.ASCII)
_BATCHES_AT_ONCE: Final = 10
_MAX_POSITIONS: Final = 500


class LogEntry(msgspec.Struct, frozen=True):
    """One thing that has happened to a message, for one recipient. Fields that do not apply are empty.

    `id` is the cloud's id of an accepted message, `sender` that of the envelope, and `from` the address in
    the header if it differs. `user` has sent the message, it is for `mailbox`, and the address `via`
    has passed it on. `remote` is the other mail server, and `server` ours.
    """

    time: datetime
    event: str
    id: str
    message_id: str
    sender: str
    author: str = msgspec.field(name="from")
    recipient: str
    user: AccountKey
    mailbox: AccountKey
    folder: str
    via: str
    remote: str
    queue_id: str
    server: str
    detail: str


class Gap(msgspec.Struct, frozen=True):
    """Entries about any mail that are missing between two times.

    `reason` is overload, refusal_limit, replaced, purged or crash. For a crash, `count` counts the crashes.
    """

    reason: str
    count: int
    since: datetime
    until: datetime

    @property
    def explanation(self) -> str:
        count = self.count
        return {
            "overload": tr("Entries not recorded because of overload: {count}", count=count),
            "refusal_limit": tr(
                "Refusals not recorded because their client had too many: {count}", count=count
            ),
            "replaced": tr("Entries deleted early because the log was full: {count}", count=count),
            "purged": tr("Entries of deleted messages that were purged: {count}", count=count),
            "crash": tr("A server stopped unexpectedly. Its last entries may be missing."),
        }.get(self.reason, self.reason)


class LogPage(msgspec.Struct, frozen=True):
    """Entries of the mail log, the newest first. `next_cursor` leads to older ones.

    The log has nothing about accepted mail from before `begins`, which is null while it is empty. `pending`
    entries of the answering server are not stored yet; other servers store theirs within a second or two.
    """

    entries: list[LogEntry]
    next_cursor: str | None
    begins: datetime | None
    gaps: list[Gap]
    pending: int


@frozen
class Found:
    """Steps, the newest first, and the cursor of the older ones, or ""."""

    steps: list[Step]
    older: str


async def find_steps(
    rows: Sequence[StepRow],
    keys: Collection[str] | None,
    times: tuple[float, float],
    limit: int,
    cursor: str = "",
) -> Found:
    """Return the newest steps that have one of the keys (None: all steps). Raises Unavailable."""
    since, until = times
    first, last = position_at(since - BATCH_SPAN_S), position_at(until) + "~"
    resumed = _CURSOR.fullmatch(cursor)
    before = (resumed[1], int(resumed[2])) if resumed else (last, 0)
    last = min(last, before[0])
    if first > last:
        return Found([], "")
    scans = [(row, key) for row in rows for key in ([None] if keys is None else sorted(keys))]
    count = min(limit + 2, _MAX_POSITIONS)
    pages = await gather(row.positions(key, first, last, count) for row, key in scans)
    # Beyond the end of a truncated page, batches could be missing.
    end = max((positions[-1] for positions, more in pages if more), default="")
    row_at = {
        position: row
        for (row, _), (positions, _) in zip(scans, pages, strict=True)
        for position in positions
        if position >= end
    }
    newest = sorted(row_at, reverse=True)
    steps: list[Step] = []
    for start in range(0, len(newest), _BATCHES_AT_ONCE):
        part = newest[start : start + _BATCHES_AT_ONCE]
        batches = await gather(row_at[each].row.get(BATCHES[each], []) for each in part)
        for position, batch in zip(part, batches, strict=True):
            keys_of = row_at[position].keys.of_step
            for number, step in reversed(list(enumerate(batch))):
                if (position, number) >= before or not since <= step.at <= until:
                    continue
                if keys is None or not keys_of(step).isdisjoint(keys):
                    if len(steps) == limit:
                        return _found(steps, f"{position}.{number + 1}")
                    steps.append(step)
    return _found(steps, f"{end}.0" if end else "")


def _found(steps: list[Step], older: str) -> Found:
    # The batches of different servers overlap in time.
    return Found(sorted(steps, key=lambda each: -each.at), older)


@frozen
class MailLog:
    """The mail log as administrators see it. It tells who writes to whom, so each search is audited."""

    _common: Common
    _trace: MessageTrace
    _mailbox: OpenMailbox

    async def search(
        self,
        actor: str,
        query: str = "",
        *,
        since: float | None = None,
        until: float | None = None,
        limit: int = 100,
        cursor: str = "",
    ) -> LogPage:
        """Return the entries for an address, a domain, a Message-ID or a refused client, or else all.

        Raises Unavailable.
        """
        trace, now = self._trace, self._common.environment.now()
        query = query.encode(errors="replace").decode().strip()
        await self._common.audit.record(actor, "search the mail log", query[:MAX_NAME_CHARS] or "*")
        await trace.flush()
        latest = now + KEPT_S  # The clock of another server may be ahead.
        times = max(since or 0, now - KEPT_S), latest if until is None else min(until, latest)
        renamed = await self._common.settings.read_renamed()
        keys = None
        if query:
            keys = trace.keys.of_query(query, lambda name: renamed.all_names(renamed.key(name)))
        found = await find_steps(trace.rows, keys, times, limit, cursor)
        places = {(each.mailbox, each.folder) for each in found.steps if each.folder}
        folders = {each: await self._folder_name(*each) for each in places}
        oldest = await trace.accepted.oldest()
        return LogPage(
            entries=[
                _entry(x, folders.get((x.mailbox, x.folder), ""), renamed) for x in found.steps
            ],
            next_cursor=found.older or None,
            begins=None if oldest is None else _time(max(oldest, now - KEPT_S)),
            gaps=await self._gaps(*times),
            pending=trace.pending,
        )

    async def _folder_name(self, owner: str, folder_id: str) -> str:
        """Return a folder's present name. The log has only its id, so that a deleted name is gone."""
        try:
            return (await self._mailbox(owner).folder(folder_id)).folder.name
        except NoSuchFolder, MailboxClosed:
            return "(deleted)"

    async def _gaps(self, since: float, until: float) -> list[Gap]:
        if since > until:
            return []
        span = GAPS.from_start_of(GAPS.under(hour_of(since)))
        span = span.to_start_of(GAPS.under(hour_of(until) + 1))
        by_reason: dict[str, list[tuple[int, int]]] = {}
        for row in self._trace.rows:
            async for each in row.row.scan(span):
                hour, reason = each.key
                by_reason.setdefault(reason, []).append((hour, each.value))
        return [
            Gap(
                reason,
                sum(count for _, count in hours),
                _time(min(hours)[0] * HOUR_S),
                _time((max(hours)[0] + 1) * HOUR_S),
            )
            for reason, hours in sorted(by_reason.items())
        ]


def _time(seconds: float) -> datetime:
    return datetime.fromtimestamp(seconds, UTC)


def _entry(step: Step, folder: str, renamed: RenamedUsers) -> LogEntry:
    return LogEntry(
        time=_time(step.at),
        event=step.event,
        id=step.id,
        message_id=step.message_id,
        sender=step.sender,
        author=step.author,
        recipient=step.recipient,
        user=renamed.username(step.user),
        mailbox=renamed.username(step.mailbox),
        folder=folder,
        via=step.via,
        remote=step.remote,
        queue_id=step.item,
        server=step.server,
        detail=step.detail,
    )
