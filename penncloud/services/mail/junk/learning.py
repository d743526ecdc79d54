"""Collects a mailbox's examples of junk and good mail, and trains its spam model.

Examples are the messages that were marked, see `training`, and those found in the folders:

- Junk: what somebody has put into the folder Junk. What a filter has put there teaches nothing.
- Good: what was imported, uploaded, filed or answered, and what was read and is still there after a day.

A message is one example however often it is found, and the latest statement about it counts. Keeping a
message does not change an earlier statement. So a run can be interrupted and repeated. "Undo" deletes the
example of the move that it reverses, and states nothing itself.
"""

from __future__ import annotations

import heapq
import re
from contextlib import suppress
from typing import Final

import msgspec
from msgspec.structs import replace

from penncloud.platform.scheduling.long_work import Pace
from penncloud.services.base.blobs import skipping_lost
from penncloud.services.base.rights import Edit
from penncloud.services.common import Common
from penncloud.services.formats.addresses import comparable
from penncloud.services.mail.authentication.dmarc import is_related
from penncloud.services.mail.junk.judging import EXPERIENCED, MIN_ADVISERS
from penncloud.services.mail.junk.model import MIN_GOOD, MIN_JUNK, Training, slots_of
from penncloud.services.mail.junk.storage import (
    Adviser,
    Lesson,
    Progress,
    SpamFilterStore,
    address_digest,
    change_adviser,
    read_advisers,
)
from penncloud.services.mail.junk.tokens import digest_of, tokens_of
from penncloud.services.mail.junk.training import TrainingRequest, marked_as_junk
from penncloud.services.mail.mailbox.cells import (
    ANSWERED,
    DELETED,
    FLAGGED,
    SEEN,
    UNDO,
    Entry,
    counters_of,
)
from penncloud.services.mail.mailbox.folders import DRAFTS, JUNK, SENT, SEPARATOR, TRASH
from penncloud.services.mail.mailbox.mailbox import FolderStatus, Mailbox
from penncloud.services.mail.mailbox.marks import TRAINING_JOB
from penncloud.services.mail.message.headers import Headers, parse_headers
from penncloud.services.mail.message.summary import HEAD_BYTES
from penncloud.services.mail.settings.mail_settings import change_settings, read_settings
from penncloud.services.mail.storage.bodies import NoSuchMessage

# Maximum number of junk examples, and of good examples.
MAX_EXAMPLES: Final = 2500
# Messages that one run reads in the folders.
MESSAGES_PER_RUN: Final = 2000
KEPT_S: Final = 86_400.0

_KEPT_FLAGS: Final = frozenset({SEEN, FLAGGED, ANSWERED})
_MAX_RECIPIENTS: Final = 50
# The domain for which SPF or DKIM has passed, in the Authentication-Results header.
_PASSED: Final = re.compile(r"=pass [\w.]+=([\w.-]+)")
# Good mail alone causes a training when it has grown by this part, or once a day.
_GROWTH: Final = 0.05


class JunkStatus(msgspec.Struct, frozen=True):
    """The status of a mailbox's spam filter, with the numbers of messages from which it has learned.

    `ready`: they are enough to recognize junk. `advised`: the filters of other users help meanwhile.
    `available` is false if the filter is turned off for the whole cloud.
    """

    enabled: bool
    available: bool
    junk: int
    good: int
    ready: bool
    advised: bool


class JunkFilter:
    """The spam filter of one mailbox."""

    def __init__(self, common: Common, mailbox: Mailbox[Edit]) -> None:
        self._common = common
        self._mailbox = mailbox
        self._learned = SpamFilterStore(common.table, mailbox.name)

    async def status(self) -> JunkStatus:
        progress = await self._learned.progress() or Progress()
        junk, good = progress.junk, progress.good
        return JunkStatus(
            (await read_settings(self._mailbox)).finds_junk,
            self._common.cluster.spam_filter,
            junk,
            good,
            ready=junk >= MIN_JUNK and good >= MIN_GOOD,
            advised=min(junk, good) < EXPERIENCED and await self._has_advisers(),
        )

    async def switch(self, *, is_on: bool) -> None:
        """Turn the filter on or off. It keeps what it has learned."""
        await change_settings(self._mailbox, lambda old: replace(old, finds_junk=is_on))
        if is_on:
            await self._common.jobs.schedule(TRAINING_JOB, self._mailbox.name)
        else:
            await change_adviser(self._common.table, self._mailbox.name, None)

    async def delete(self) -> None:
        await change_adviser(self._common.table, self._mailbox.name, None)
        await self._learned.delete()

    async def is_wanted(self) -> bool:
        """Return whether scanning the folders for spam training examples is worthwhile.

        It is useless if the mailbox has no junk and there are no advisers.
        """
        if not self._common.cluster.spam_filter:
            return False
        has_junk = await self._mailbox.row.get(counters_of(JUNK).last_uid, 0) > 0
        return has_junk or await self._learned.progress() is not None or await self._has_advisers()

    async def _has_advisers(self) -> bool:
        return len(await read_advisers(self._common.table)) >= MIN_ADVISERS

    async def begin(self) -> TrainingRun | None:
        """Start a training run, or return None if the filter is off or the owner is leaving."""
        mailbox = self._mailbox
        if not self._common.cluster.spam_filter or not await mailbox.row.is_in_use():
            return None
        if not (await read_settings(mailbox)).finds_junk:
            return None
        progress = await self._learned.progress() or Progress()
        return TrainingRun(self._common, mailbox, self._learned, progress)


class TrainingRun:
    """One training run: call `read_folders`, `learn` for each training request, and `finish`."""

    def __init__(
        self, common: Common, mailbox: Mailbox[Edit], learned: SpamFilterStore, progress: Progress
    ) -> None:
        self._common = common
        self._environment = common.environment
        self._mailbox = mailbox
        self._learned = learned
        self._progress = progress
        self._remaining = MESSAGES_PER_RUN
        self._written_to: list[bytes] = []
        self._has_young = False

    async def read_folders(self) -> None:
        progress, now = self._progress, self._environment.now()
        folders = [x for x in await self._mailbox.folders() if _name(x) not in (DRAFTS, TRASH)]
        # Junk is last, because a message that is also in another folder was copied there.
        folders.sort(key=_has_junk)
        progress.new = {x.folder.id: _start(x, progress.new) for x in folders}
        kept = [each for each in folders if each.folder.id != SENT and not _has_junk(each)]
        progress.aged = {x.folder.id: _start(x, progress.aged) for x in kept}
        for each in folders:
            if progress.new[each.folder.id] < each.last_uid:
                await self._read_new(each.folder.id, is_junk=_has_junk(each))
        if abs(now - progress.aged_at) >= KEPT_S:
            for each in kept:
                if progress.aged[each.folder.id] < each.last_uid:
                    await self._read_aged(each.folder.id, now - KEPT_S)
            if self._remaining:
                progress.aged_at, progress.is_urgent = now, True
        self._has_young = any(progress.aged[x.folder.id] < x.last_uid and x.messages for x in kept)

    async def _read_new(self, folder_id: str, *, is_junk: bool) -> None:
        last, sent = self._progress.new, 0
        async for known, entry in self._mailbox.messages_after(folder_id, last[folder_id]):
            if not self._remaining:
                break
            is_upload = entry.return_path is None
            added = entry.filed
            if folder_id == SENT:
                await self._read_sent(entry)
                sent = known.uid
                continue
            if DELETED not in known.flags and _is_filed(entry):
                if is_junk:
                    await self._learn(entry.id, entry.date, is_junk=True, stated=added)
                elif entry.junk_reason:
                    await self._learn(
                        entry.id, entry.date, is_junk=False, stated=added, was_flagged=True
                    )
                elif marked_as_junk(known.flags):  # The keyword can be older than a correction.
                    if SEEN in known.flags:  # else a mail client may have guessed it
                        await self._learn(entry.id, entry.date, is_junk=True)
                elif entry.reference == "inbox":
                    # Some clients move a message out of Junk by uploading it again.
                    stated = added if is_upload else None
                    await self._learn(entry.id, entry.date, is_junk=False, stated=stated)
            last[folder_id] = known.uid
        if sent:
            await self._learned.change_correspondents(self._written_to, ())
            last[folder_id] = sent

    async def _read_aged(self, folder_id: str, until: float) -> None:
        last = self._progress.aged
        async for known, entry in self._mailbox.messages_after(folder_id, last[folder_id]):
            if not _is_filed(entry):  # else see `_read_new`
                if entry.delivered > until or not self._remaining:
                    return
                is_kept = known.flags & _KEPT_FLAGS and DELETED not in known.flags
                if is_kept and not marked_as_junk(known.flags):
                    await self._learn(entry.id, entry.date, is_junk=False)
            last[folder_id] = known.uid

    async def _read_sent(self, entry: Entry) -> None:
        fields = entry.fields.encode("latin-1") or await self._head(entry.id)
        headers, _ = parse_headers(fields)
        for name in ("to", "cc", "bcc"):
            found = headers.addresses(name, _MAX_RECIPIENTS)
            self._written_to += [address_digest(each.address) for each in found if each.address]
        if entry.parent != "0" and headers.raw("in-reply-to"):
            await self._learn(entry.parent, entry.date, is_junk=False)

    async def learn(self, request: TrainingRequest) -> None:
        now = self._environment.now()
        if request.is_undo:
            await self._forget(request.message_id, was_junk=not request.is_spam)
        else:
            await self._learn(request.message_id, now, is_junk=request.is_spam, stated=now)

    async def _forget(self, message_id: str, *, was_junk: bool) -> None:
        """Undo the user's junk or not-junk marking of a message, if it has been learned."""
        if not (head := await self._head(message_id)):
            return
        digest = digest_of(head)
        old = await self._learned.lesson(digest)
        if old is None or old.is_junk != was_junk or not old.stated:
            return
        if old.changed_sender:
            await self._set_known(parse_headers(head)[0], is_known=was_junk)
        self._progress.untrained += 1
        self._progress.is_urgent = True
        await self._learned.set_lesson(digest, None, self._progress)

    async def _learn(
        self,
        message_id: str,
        date: float,
        *,
        is_junk: bool,
        stated: float | None = None,
        was_flagged: bool = False,
    ) -> None:
        """Store a message as a training example. Only a later `stated` time replaces an existing example.

        If it `was_flagged` wrongly, its sender becomes known: one example would not outweigh much junk.
        """
        progress = self._progress
        if not is_junk and date < progress.oldest_good:
            return
        self._remaining = max(0, self._remaining - 1)
        if not (head := await self._head(message_id)):
            return
        digest = digest_of(head)
        old = await self._learned.lesson(digest)
        if old is not None and (stated is None or stated < old.stated):
            return
        # What was only found in a folder is stored again, so that the statement causes a training.
        if old is not None and old.is_junk == is_junk and old.stated:
            return
        slots = await self._environment.run_in_thread(lambda: slots_of(tokens_of(head)))
        headers, _ = parse_headers(head)
        changed_sender = old is not None and old.is_junk == is_junk and old.changed_sender
        # A flagged message that is uploaded again has the field.
        was_flagged = was_flagged or bool(headers.raw("x-junk-reason"))
        if (is_junk and not _may_be_forged(headers)) or (was_flagged and not is_junk):
            changed_sender |= await self._set_known(headers, is_known=not is_junk)
        progress.untrained += 1
        progress.is_urgent |= stated is not None
        lesson = Lesson.of(
            slots, date, stated or 0.0, is_junk=is_junk, changed_sender=changed_sender
        )
        await self._learned.set_lesson(digest, lesson, progress)

    async def _set_known(self, headers: Headers, *, is_known: bool) -> bool:
        """Add a message's sender to the known senders, or remove it. Return whether that changed anything."""
        senders = [address_digest(each.address) for each in headers.addresses("from", 1)]
        added, removed = (senders, []) if is_known else ([], senders)
        return await self._learned.change_correspondents(added, removed)

    async def _head(self, message_id: str) -> bytes:
        with suppress(NoSuchMessage), skipping_lost():  # The owner may have deleted it.
            return await self._mailbox.bodies.read_all(message_id, HEAD_BYTES)
        return b""

    async def finish(self) -> float | None:
        """Train and publish the model if that is due. Return the time of the next run."""
        progress = self._progress
        if progress.untrained > (0 if progress.is_urgent else _GROWTH * progress.good):
            await self._train()
        progress.is_urgent = False
        await self._learned.set_progress(progress)
        await self._publish()
        if not self._remaining:
            return self._environment.now()
        return progress.aged_at + KEPT_S if self._has_young or progress.untrained else None

    async def _train(self) -> None:
        progress = self._progress
        # By kind, heaps of the newest examples.
        kinds: dict[bool, list[tuple[float, str, Lesson]]] = {True: [], False: []}
        forgotten: list[str] = []
        async for digest, lesson in self._learned.lessons():
            heapq.heappush(kinds[lesson.is_junk], (lesson.time, digest, lesson))
            if len(kinds[lesson.is_junk]) > MAX_EXAMPLES:
                forgotten.append(heapq.heappop(kinds[lesson.is_junk])[1])
        await self._learned.delete_lessons(forgotten)
        progress.oldest_good = kinds[False][0][0] if len(kinds[False]) == MAX_EXAMPLES else 0.0
        counts = len(kinds[True]), len(kinds[False])
        # With more junk than good mail, the model would take unknown good mail for junk.
        kinds[True] = heapq.nlargest(max(MIN_GOOD, len(kinds[False])), kinds[True])
        pace = Pace(self._environment)
        examples = []
        for _, _, lesson in sorted((*kinds[True], *kinds[False]), key=lambda each: each[1]):
            examples.append(lesson.example)
            await pace.step()
        kinds.clear()
        training = Training(examples)
        for _ in training.steps():
            await pace.step()
        await self._learned.set_model(training.model)
        progress.junk, progress.good, progress.untrained = *counts, 0

    async def _publish(self) -> None:
        mailbox, table = self._mailbox, self._common.table
        version, settings = await self._learned.version(), await read_settings(mailbox)
        experience = min(self._progress.junk, self._progress.good)
        # With the mailboxes of groups, one person could have several votes.
        advises = experience >= EXPERIENCED and await self._common.accounts.exists(mailbox.name)
        candidate = Adviser(mailbox.name, version, experience)
        await change_adviser(
            table, mailbox.name, candidate if advises and settings.finds_junk else None
        )
        # The deletion of the owner may have overtaken this run.
        if not await mailbox.row.is_in_use():
            await JunkFilter(self._common, mailbox).delete()
        elif settings.junk_model != version:
            await change_settings(mailbox, lambda old: replace(old, junk_model=version))


def _is_filed(entry: Entry) -> bool:
    """Return whether somebody has chosen the folder of a message, by an upload or a move."""
    is_undone = entry.moved is not None and entry.moved[0] == UNDO
    return not is_undone and (entry.return_path is None or entry.added is not None)


def _may_be_forged(headers: Headers) -> bool:
    """Return whether the sender was checked, and neither SPF nor DKIM has confirmed the domain in From."""
    results = headers.text("authentication-results")  # Ours is the first.
    if not results or "dmarc=pass" in results:
        return False
    domains = [comparable(x.address).rpartition("@")[2] for x in headers.addresses("from", 1)]
    passed = [] if "dmarc=fail" in results else _PASSED.findall(results)
    return not any(is_related(domain, other) for domain in domains for other in passed)


def _name(status: FolderStatus) -> str:
    """Return a folder's role, such as "junk", or else the last level of its name in lower case.

    Mail from a deleted account has its own Junk and Trash within a folder.
    """
    return status.folder.role or status.folder.name.rpartition(SEPARATOR)[2].lower()


def _has_junk(status: FolderStatus) -> bool:
    return _name(status) in (JUNK, "spam")


def _start(status: FolderStatus, last: dict[str, int]) -> int:
    """Return the UID after which to start reading a folder. Old messages of a large folder are skipped."""
    known = last.get(status.folder.id, 0)
    return (
        known
        if status.messages <= 2 * MAX_EXAMPLES
        else max(known, status.last_uid - 2 * MAX_EXAMPLES)
    )
