"""The second stage of the import check: compares unmatched messages by content, and reports missing ones.

These are source messages that the check could not match by their headers. One is present if a mailbox entry
has the same content. Import marks (see `earlier`) explain why a message is absent. They are used to match an
entry only if contents cannot be compared: if the server withholds a message, or an export changes it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final

from attrs import frozen

from penncloud.platform.i18n import Number, tr
from penncloud.services.base.records import Row
from penncloud.services.base.rights import Read
from penncloud.services.formats.ledger import Ledger, Tally
from penncloud.services.formats.sources import Skipped, Verdict
from penncloud.services.mail.imports.earlier import EarlierImports
from penncloud.services.mail.imports.folder_names import is_discarded
from penncloud.services.mail.imports.holdings import find_exactly
from penncloud.services.mail.imports.rows import SIGHTINGS, folder_key
from penncloud.services.mail.imports.source import (
    Listed,
    MissingMail,
    SourceFolder,
    SourceMessage,
    with_subject,
)
from penncloud.services.mail.mailbox.cells import DELETED
from penncloud.services.mail.mailbox.import_marks import IMPORTED, ImportedCopy
from penncloud.services.mail.mailbox.mailbox import Mailbox

# Each batch of unmatched messages costs one pass through the mailbox.
_AT_ONCE: Final = 10_000


@frozen
class UnmatchedMessage:
    """A downloaded source message, without its content, that the check could not match by headers.

    It `is_similar` if an entry has its identity, and its size or date.
    """

    folder: SourceFolder
    message: SourceMessage
    message_id: str
    subject: str
    is_similar: bool


def must_last(folder: SourceFolder, listed: Listed) -> bool:
    """Return whether the old system keeps a message permanently, so that its copy must not expire."""
    return not (is_discarded(listed.target) or folder.shows_junk or DELETED in listed.flags)


class UnmatchedMessages:
    """Decides whether the messages that a check could not match by their headers are really missing.

    Adds the messages that another import should bring to `missing`. Call `finish` at the end.
    """

    def __init__(
        self, mailbox: Mailbox[Read], row: Row, ledger: Ledger, source_id: str, missing: MissingMail
    ) -> None:
        self._mailbox = mailbox
        self._row = row
        self._ledger = ledger
        self._source_id = source_id
        self._missing = missing
        self._earlier = EarlierImports(mailbox.row)
        self._waiting: list[UnmatchedMessage] = []
        self._emptied = Counter[str]()

    async def add(self, unmatched: UnmatchedMessage) -> None:
        self._waiting.append(unmatched)
        if len(self._waiting) == _AT_ONCE:
            await self._judge_waiting()

    async def add_withheld(self, folder: SourceFolder, key: int, failure: Skipped) -> None:
        """Report a message that the server fails to send, or count it if an earlier import has kept it."""
        copy = await self._copy_of(folder, key)
        if copy is not None and await self._earlier.is_kept(copy):
            self._ledger.count("mail", Tally(present=1))
        else:
            self._ledger.leave_out("mail", failure)

    async def explain_absent(
        self, folder: SourceFolder, listed: Listed, subject: str, *, may_be_copied: bool
    ) -> bool:
        """Report a source message whose Message-ID is not in the mailbox as missing or deleted.

        Return False if only its content can tell why it is absent.
        It `may_be_copied` unless it is in a folder that no import has read.
        """
        if not may_be_copied:
            self._name_missing(folder, listed, subject, tr("it is missing"))
            return True
        is_deleted = await self._is_deleted(await self._copy_of(folder, listed.key, listed.date))
        if is_deleted:
            self._name_deleted(listed, subject)
        return is_deleted

    async def finish(self) -> None:
        await self._judge_waiting()
        for target, number in self._emptied.items():
            problem = tr(
                "messages that were copied into this folder, and have been deleted here since: {number}",
                number=Number(number),
            )
            self._ledger.leave_out(
                "mail", Skipped(target, problem, is_failure=False, is_warning=True)
            )

    async def _judge_waiting(self) -> None:
        batch, self._waiting = self._waiting, []
        if not batch:
            return
        copies = [await self._copies_for(each) for each in batch]
        body_ids = {copy.id for each in copies for copy in each}
        shapes = {(x.message_id or x.subject, x.message.content.size) for x in batch}
        is_discarded_by_key = await find_exactly(self._mailbox, shapes, body_ids)
        for unmatched, own in zip(batch, copies, strict=True):
            keys = [unmatched.message.content.digest, *(each.id for each in own)]
            found = [is_discarded_by_key[each] for each in keys if each in is_discarded_by_key]
            if found:
                await self._judge(unmatched, is_here=True, expires_here=all(found))
            else:
                # An empty mark points to no entry, so a similar one has to be enough.
                is_here = unmatched.is_similar and ImportedCopy() in own
                await self._judge(unmatched, is_here=is_here, expires_here=False)

    async def _copies_for(self, unmatched: UnmatchedMessage) -> Sequence[ImportedCopy]:
        """Return the import records that may belong to a message whose content changed after its import."""
        if digests := list(
            filter(None, (unmatched.message.digest, unmatched.message.former_digest))
        ):
            return [x for each in digests for x in (await self._earlier.copies_of(each)).values()]
        if not unmatched.is_similar:
            return []
        copy = await self._copy_of(unmatched.folder, unmatched.message.key, unmatched.message.date)
        return [copy] if copy else []

    async def _judge(
        self, unmatched: UnmatchedMessage, *, is_here: bool, expires_here: bool
    ) -> None:
        folder, message, subject = unmatched.folder, unmatched.message, unmatched.subject
        listed = message.as_listed(folder)
        if is_here and not (expires_here and must_last(folder, listed)):
            self._ledger.count("mail", Tally(present=1))
            return
        problem = tr("it is missing")
        if is_here:
            problem = tr("here it is only in Junk or Trash, where it expires")
        if not await self._was_added(unmatched):
            self._name_missing(folder, listed, subject, problem)
        elif is_here:
            self._name(listed, subject, problem, "expiring")
        else:
            self._name_deleted(listed, subject)

    async def _was_added(self, unmatched: UnmatchedMessage) -> bool:
        """Return whether the next import would skip a message because it was already imported."""
        folder, message = unmatched.folder, unmatched.message
        marks = [
            await self._earlier.has_added(message, folder, each, unmatched.message_id)
            for each in message.targets or [folder.target]
        ]
        if all(marks):
            return True
        return await self._is_deleted(await self._copy_of(folder, message.key, message.date))

    async def _copy_of(
        self, folder: SourceFolder, key: int, date: float | None = None
    ) -> ImportedCopy | None:
        """Return the record that a remote message was imported earlier, or None if there is none."""
        sighting = await self._row.get(SIGHTINGS[folder_key(self._source_id, folder.name), key])
        if sighting is None or not sighting.fits(date):
            return None
        copy = await self._mailbox.row.get(IMPORTED[sighting.token])
        return copy if copy and copy.id else None

    async def _is_deleted(self, copy: ImportedCopy | None) -> bool:
        return copy is not None and not await self._earlier.places_of(copy)

    def _name_missing(
        self, folder: SourceFolder, listed: Listed, subject: str, problem: str
    ) -> None:
        self._name(listed, subject, problem, "missing")
        self._missing.setdefault((self._source_id, folder.name), set()).add(listed.key)

    def _name_deleted(self, listed: Listed, subject: str) -> None:
        if is_discarded(listed.target):  # It is in Junk or Trash there too, so it is only counted.
            self._emptied[listed.target] += 1
        else:
            self._name(
                listed, subject, tr("it was copied, and has been deleted here since"), "deleted"
            )

    def _name(self, listed: Listed, subject: str, problem: str, verdict: Verdict) -> None:
        position = with_subject(listed.position, subject)
        self._ledger.leave_out("mail", Skipped(position, problem, verdict=verdict))
