"""Snoozed messages leave their folder, and come to the top of the inbox at a chosen time.

The time is a keyword of the message, which mail programs and servers of 0.4 keep when they change it. Each
way is one mutation of the mailbox, so a message returns once. In the mailbox of a group, it leaves and
returns for all members, like any move.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Number, tr
from penncloud.services.base.notifications import PUSH
from penncloud.services.base.rights import Edit
from penncloud.services.mail.bulk_changes import BulkChange
from penncloud.services.mail.conversations.members import with_threads
from penncloud.services.mail.later.job import LATER, waiting_folders
from penncloud.services.mail.mailbox.cells import (
    DELETED,
    SEEN,
    SNOOZED_UNTIL,
    Entry,
    StoredMessage,
    wake_time,
)
from penncloud.services.mail.mailbox.folders import DRAFTS, INBOX, SENT, find_folder
from penncloud.services.mail.mailbox.mailbox import Mailbox, MailboxMessage
from penncloud.services.mail.settings.mail_settings import read_settings

# The job reads all snoozed messages of a mailbox.
MAX_SNOOZED: Final = 1000


class CannotSnooze(PennCloudError):
    """Nothing was snoozed. The text tells why."""


@frozen
class Snoozed:
    """`undo` moves the messages back. It is None if some were already snoozed."""

    count: int
    undo: BulkChange | None


async def snooze(
    mailbox: Mailbox[Edit],
    messages: Iterable[tuple[str, int]],
    until: float,
    conversations: int | None = None,
) -> Snoozed:
    """Snooze messages, given by folder and UID, or give them a new time. `conversations`: see `BulkChange`.

    Raises CannotSnooze, NoSuchFolder, BadFolder.
    """
    chosen = await _by_folder(mailbox, messages, conversations)
    target = await mailbox.folder((await mailbox.folder_list.for_purpose("snoozed")).id)
    target_id, jobs = target.folder.id, mailbox.row.jobs
    added = sum(len(uids) for folder_id, uids in chosen.items() if folder_id != target_id)
    if added and target.messages + added > MAX_SNOOZED:
        raise CannotSnooze(
            tr(
                "a mailbox can have at most {limit} snoozed messages",
                limit=Number(MAX_SNOOZED, has_commas=True),
            )
        )
    operation, count = mailbox.environment.entropy(16).hex(), 0
    await jobs.expect_change(LATER, mailbox.name)
    for folder_id, uids in chosen.items():
        moved = await mailbox.editor.move(
            folder_id, uids, target_id, operation=operation, rewrite=partial(_asleep, until)
        )
        count += len(moved)
    await jobs.schedule(LATER, mailbox.name)
    undo = BulkChange("move", target_id, is_undo=True, id=operation, target_uid=target.last_uid)
    return Snoozed(count, None if target_id in chosen else undo)


async def _by_folder(
    mailbox: Mailbox[Edit], messages: Iterable[tuple[str, int]], conversations: int | None
) -> Mapping[str, Sequence[int]]:
    folders = [each.folder for each in await mailbox.folders()]
    chosen: dict[str, list[int]] = defaultdict(list)
    for folder_id, uid in messages:
        if (
            folder_id not in (DRAFTS, SENT)
            and find_folder(folders, folder_id).purpose != "scheduled"
        ):
            chosen[folder_id].append(uid)
    if not chosen:
        raise CannotSnooze(tr("only received messages can be snoozed"))
    span = range(0 if conversations is None else conversations + 1)
    return {id_: await with_threads(mailbox, id_, uids, span) for id_, uids in chosen.items()}


async def wake_due(mailbox: Mailbox[Edit]) -> float | None:
    """Move the snoozed messages whose time has come to the inbox. Return the time of the next one."""
    now, times = mailbox.row.now(), []
    for folder in await waiting_folders(mailbox.row):
        if folder.purpose != "snoozed":
            continue
        due: list[int] = []
        async for each in mailbox.flags(folder.id):
            at = wake_time(each.flags)
            if at is not None and at > now:
                times.append(at)
            elif at is not None and DELETED not in each.flags:
                due.append(each.uid)
        if due:
            await _wake(mailbox, folder.id, await mailbox.get_many(folder.id, due))
    return min(times, default=None)


async def _wake(mailbox: Mailbox[Edit], folder_id: str, due: Sequence[MailboxMessage]) -> None:
    """Only the newest message of a conversation becomes new, so that their order stays."""
    oldest_first = sorted(due, key=lambda each: each.position)
    newest = {each.entry.thread: each.uid for each in oldest_first}.values()
    others = {each.uid for each in due}.difference(newest)
    # The others go first, so that a repetition finds the same newest ones.
    await mailbox.editor.move(folder_id, others, INBOX, rewrite=_awake)
    await mailbox.editor.move(folder_id, newest, INBOX, rewrite=partial(_new, mailbox.row.now()))
    if (await read_settings(mailbox)).has_push:
        await mailbox.row.jobs.report_change(PUSH, mailbox.name)


def _awake(flags: frozenset[str], entry: Entry) -> StoredMessage:
    return frozenset(each for each in flags if not each.lower().startswith(SNOOZED_UNTIL)), entry


def _asleep(until: float, flags: frozenset[str], entry: Entry) -> StoredMessage:
    flags, _ = _awake(flags, entry)
    return flags - {DELETED} | {f"{SNOOZED_UNTIL}{int(until)}"}, entry


def _new(now: float, flags: frozenset[str], entry: Entry) -> StoredMessage:
    """Return a message as if it had just been delivered, which also makes it a notification."""
    entry = replace(entry, date=now, added=None, first_date=entry.first_date or entry.date)
    return _awake(flags - {SEEN}, entry)
