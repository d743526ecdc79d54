"""Verifies an import: looks for each message of a source in a mailbox, and changes nothing.

The source is listed afresh, and the mailbox is read. A message is found if a mailbox entry has its
Message-ID, and its size or date. Each entry accounts for one message, which *claims* it. A message is
downloaded if no entry matches, if several messages claim the same entry, or if the entry may be another
version of it. `unmatched` then compares the contents.

An *identity* is a hash that the copies of a message share (see `holdings`). For *marks*, see `earlier`; for
*sightings*, see `follower`.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import closing
from functools import partial
from typing import Final, NamedTuple, TypeVar

from attrs import evolve
from twisted.internet.task import deferLater

from penncloud.platform.i18n import Number, message_of, tr, trn
from penncloud.services.base.rights import Read
from penncloud.services.common import Common
from penncloud.services.formats.ledger import Ledger, Tally
from penncloud.services.formats.sources import Skipped, SourceError, TryLater, Unreadable
from penncloud.services.mail.imports.earlier import token_of
from penncloud.services.mail.imports.folder_names import is_discarded
from penncloud.services.mail.imports.holdings import MailboxInventory, identity_of
from penncloud.services.mail.imports.inventories import chosen, inventory
from penncloud.services.mail.imports.rows import IMPORT_ROWS, SIGHTINGS, checkpoint_of, folder_key
from penncloud.services.mail.imports.source import (
    Listed,
    Listing,
    MissingMail,
    Server,
    Source,
    SourceFolder,
    SourceMessage,
    thread_for,
)
from penncloud.services.mail.imports.unmatched import UnmatchedMessage, UnmatchedMessages, must_last
from penncloud.services.mail.mailbox.folders import DEFAULT_FOLDERS
from penncloud.services.mail.mailbox.import_marks import IMPORTED
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.message.headers import Headers, parse_headers
from penncloud.services.mail.message.summary import listed_subject, message_id_of

# A check has no checkpoint, so it waits for a server that asks for a short backoff.
_USUAL_WAIT_S: Final = 10.0
_MAX_WAIT_S: Final = 120.0
_MAX_PAUSES: Final = 5  # without progress
# The listed messages are in memory. Their limit is a fixed number, plus some for each entry here.
_MAX_ABSENT: Final = 1_000_000
_MAX_LISTED_PER_ENTRY: Final = 4
# More unconfirmed messages than this are not downloaded. They are usually a whole mailbox that was copied
# without sightings, and providers limit the downloads of a day.
_MAX_UNCONFIRMED: Final = 1000
_EXPIRING: Final = (DEFAULT_FOLDERS["junk"], DEFAULT_FOLDERS["trash"])

_T = TypeVar("_T")


class _Similar(NamedTuple):
    """A source message whose Message-ID is in the mailbox, with the same size (`has_size`) or only date."""

    listed: Listed
    has_size: bool


class _Claims:
    """Counts how many stored messages are needed to account for the source messages seen so far.

    The counts are by identity, a hash that the copies of a message share.
    An identity is `contested` if the mailbox has fewer entries than that.
    """

    def __init__(self, holdings: MailboxInventory) -> None:
        self.contested: set[int] = set()
        self._holdings = holdings
        self._all = Counter[int]()
        self._lasting = Counter[int]()
        self._of_junk = Counter[int]()
        self._is_junk = False

    def begin(self, folder: SourceFolder) -> None:
        """Reset the counts that the next source folder may reuse. Call this before matching its messages."""
        # Gmail's All Mail repeats the messages of earlier folders, so their entries are free again.
        # Entries in Junk and Trash stay claimed, unless All Mail repeats them too.
        if folder.has_copies and not is_discarded(folder.target):
            self._all = Counter() if folder.shows_junk else self._of_junk.copy()
            self._lasting.clear()
        self._is_junk = is_discarded(folder.target)

    def add(self, identity: int, entries: int, *, must_last: bool) -> None:
        self._all[identity] += entries
        if self._is_junk:
            self._of_junk[identity] += entries
        if must_last:
            self._lasting[identity] += entries
        everywhere = self._holdings.everywhere[identity]
        lasting = everywhere - self._holdings.discarded[identity]
        if self._all[identity] > everywhere or self._lasting[identity] > lasting:
            self.contested.add(identity)


class Checker:
    """Verifies an import by looking for each message of the import source in the mailbox.

    It adds the messages that need a re-import to `missing`.
    """

    def __init__(
        self,
        common: Common,
        mailbox: Mailbox[Read],
        ledger: Ledger,
        source: Source,
        missing: MissingMail,
    ) -> None:
        self._mailbox = mailbox
        self._ledger = ledger
        self._source = source
        self._clock = common.environment.reactor
        self._row = IMPORT_ROWS.open(common.table, mailbox.name)
        self._unmatched = UnmatchedMessages(mailbox, self._row, ledger, source.id, missing)
        self._max_bytes = common.cluster.max_message_bytes
        self._run_in_thread = thread_for(source, common.environment)
        self._holdings = MailboxInventory()
        self._expiring = Counter[str]()
        self._last_keys: dict[SourceFolder, int] = {}  # last listed key of each listable folder
        self._room = 0  # the number of messages that may still be listed
        # The keys of messages whose Message-ID and size are here, but of whose UIDs no import has a record.
        self._unconfirmed: defaultdict[SourceFolder, set[int]] = defaultdict(set)

    async def run(self) -> None:
        """Look for every source message in the mailbox, and report it. Raises SourceError, Unavailable."""
        folders = await self._run_in_thread(self._source.folders)
        self._holdings = await MailboxInventory.of(self._mailbox)
        self._room = _MAX_ABSENT + _MAX_LISTED_PER_ENTRY * self._holdings.everywhere.total()
        claims = _Claims(self._holdings)
        claimants: dict[SourceFolder, dict[int, int | None]] = {}
        for folder in folders:
            if isinstance(folder, Skipped):
                self._report(folder)
                continue
            claims.begin(folder)
            claimants[folder] = await self._list(folder, claims)
        can_confirm = sum(map(len, self._unconfirmed.values())) <= _MAX_UNCONFIRMED
        for folder, identities in claimants.items():
            doubtful = {key for key, x in identities.items() if x is None or x in claims.contested}
            if can_confirm:
                doubtful |= self._unconfirmed[folder]
            elif unconfirmed := self._unconfirmed[folder] - doubtful:
                self._warn_of_unconfirmed(folder, len(unconfirmed))
            self._ledger.count("mail", Tally(present=len(identities) - len(doubtful)))
            await self._fetch(folder, doubtful)
        if isinstance(self._source, Server):
            await self._take_newcomers()
        await self._unmatched.finish()
        self._warn_of_expiry()

    def _warn_of_unconfirmed(self, folder: SourceFolder, number: int) -> None:
        problem = tr(
            "messages that were compared only by Message-ID and size: {number}",
            number=Number(number),
        )
        self._report(Skipped(folder.name, problem, is_failure=False, is_warning=True))

    def _warn_of_expiry(self) -> None:
        for target, number in self._expiring.items():
            problem = trn(
                "the source has {count} message in this folder; here, it is deleted after 30 days",
                "the source has {count} messages in this folder; here, they are deleted after 30 days",
                number,
            )
            self._report(Skipped(target, problem, is_failure=False, is_warning=True))

    async def _list(self, folder: SourceFolder, claims: _Claims) -> dict[int, int | None]:
        """Match a source folder's messages to the mailbox by their headers, without downloading them.

        Return the identities of the messages by key, with None where no entry clearly matches.
        Messages that are certainly absent are named at once, and not returned.
        """
        identities: dict[int, int | None] = {}
        digests: set[int] = set()
        may_be_copied = await self._may_be_copied(folder)
        self._last_keys[folder] = 0
        async for page in self._pages(folder):
            similar: list[_Similar] = []
            for listed in page.messages:
                if listed.digest:  # A file can have a message twice, which is stored once.
                    if (digest := hash((listed.digest, listed.target))) in digests:
                        continue
                    digests.add(digest)
                if listed.target in _EXPIRING:
                    self._expiring[listed.target] += 1
                identity = self._claim(folder, listed, claims)
                if identity is None and await self._name_if_absent(folder, listed, may_be_copied):
                    continue
                identities[listed.key] = identity
                if identity is not None:
                    similar.append(_Similar(listed, self._holdings.has_size(identity, listed.size)))
            identities |= dict.fromkeys(await self._other_versions(folder, similar))
            if page.note:
                self._report(page.note)
        return identities

    async def _other_versions(self, folder: SourceFolder, similar: Sequence[_Similar]) -> list[int]:
        """Return the keys of the source messages whose local match may have different content.

        A missing mark or sighting only raises the doubt; the contents decide.
        """
        if isinstance(self._source, Server):
            return await self._other_versions_on_server(folder, similar)
        tokens = [token_of(each.listed.digest, each.listed.target) for each in similar]
        marks = await self._mailbox.row.get_many([IMPORTED[each] for each in tokens])
        return [
            each.listed.key
            for each, mark in zip(similar, marks, strict=True)
            if mark is None or not each.has_size
        ]

    async def _other_versions_on_server(
        self, folder: SourceFolder, similar: Sequence[_Similar]
    ) -> list[int]:
        """Return the keys of the server's messages that probably differ from their local copies.

        Messages that are only slightly doubtful are added to `_unconfirmed` instead.
        """
        columns = SIGHTINGS.under(folder_key(self._source.id, folder.name))
        sightings = await self._row.get_many([columns[each.listed.key] for each in similar])
        doubtful = []
        for (listed, has_size), sighting in zip(similar, sightings, strict=True):
            if sighting and sighting.fits(listed.date):
                continue  # This very message was copied, so its size can be an estimate.
            if has_size and not _is_draft(listed):
                self._unconfirmed[folder].add(listed.key)
            else:
                doubtful.append(listed.key)
        return doubtful

    async def _may_be_copied(self, folder: SourceFolder) -> bool:
        """Return whether a folder may have been imported. False only for a server folder never read."""
        if not isinstance(self._source, Server):
            return True
        return bool(await self._row.get(checkpoint_of(self._source.id, folder.name)))

    async def _take_newcomers(self) -> None:
        """Check the messages that arrived in each folder after it was listed.

        Otherwise no list would have a message that was moved meanwhile into a folder that was listed earlier.
        """
        # All Mail comes first. A new message that only its list had would be taken for archived.
        for folder in sorted(self._last_keys, key=lambda each: not each.has_copies):
            pages = self._pages(folder)
            await self._fetch(folder, {each.key async for page in pages for each in page.messages})

    async def _pages(self, folder: SourceFolder) -> AsyncIterator[Listing]:
        """Yield pages of a source folder's message list, resuming after the last listed message."""

        def start() -> Iterator[Listing]:
            return inventory(self._source, folder, self._max_bytes, self._last_keys[folder])

        async for page in self._patiently(folder, start):
            if page.messages:
                self._last_keys[folder] = page.messages[-1].key
            self._room -= len(page.messages)
            if self._room < 0:
                raise SourceError(tr("too many messages are not here yet; copy them first"))
            yield page

    async def _name_if_absent(
        self, folder: SourceFolder, listed: Listed, may_be_copied: bool
    ) -> bool:
        """Report a message whose Message-ID is not in the mailbox. Return whether it was reported."""
        if listed.headers is None or not (message_id := message_id_of(listed.headers)):
            return False
        if identity_of(message_id, "", 0, None) in self._holdings.everywhere:
            return False
        subject = listed_subject(listed.headers)
        return await self._unmatched.explain_absent(
            folder, listed, subject, may_be_copied=may_be_copied
        )

    def _claim(self, folder: SourceFolder, listed: Listed, claims: _Claims) -> int | None:
        """Match a source message to stored messages by headers, and count those as accounted for.

        Return its identity, or None if no entry fits.
        """
        if listed.headers is None:
            return None
        identity = _identity(listed.headers, listed.size, listed.date)
        if not self._holdings.has_similar(identity, listed.size, listed.date):
            return None
        claims.add(identity, listed.copies, must_last=must_last(folder, listed))
        return identity

    async def _fetch(self, folder: SourceFolder, keys: set[int]) -> None:
        """Download these messages, and pass them to `UnmatchedMessages` to be compared by content."""

        def start() -> Iterator[SourceMessage | UnmatchedMessage]:
            if not keys:  # Each key is removed when its message is done.
                return
            for message in chosen(self._source, folder, self._max_bytes, set(keys)):
                with closing(message.content):
                    yield self._as_unmatched(folder, message) if message.is_mail else message

        if not keys:
            return
        async for each in self._patiently(folder, start):
            if isinstance(each, UnmatchedMessage):
                keys.discard(each.message.key)
                await self._unmatched.add(each)
            elif each.note:
                self._report(each.note)
            elif failure := each.omission:
                keys.discard(each.key)
                await self._unmatched.add_withheld(folder, each.key, failure)

    def _as_unmatched(self, folder: SourceFolder, message: SourceMessage) -> UnmatchedMessage:
        headers = parse_headers(message.content.head())[0]
        size = message.content.size
        identity = _identity(headers, size, message.date)
        is_similar = self._holdings.has_similar(identity, size, message.date)
        return UnmatchedMessage(
            folder, message, message_id_of(headers), listed_subject(headers), is_similar
        )

    def _report(self, skipped: Skipped) -> None:
        # For a check, an item that no import can copy is always a failure.
        is_failure = skipped.is_failure or skipped.verdict == "refused"
        self._ledger.leave_out("mail", evolve(skipped, is_failure=is_failure))

    async def _patiently(
        self, folder: SourceFolder, start: Callable[[], Iterator[_T]]
    ) -> AsyncIterator[_T]:
        """Yield the items of a blocking iterator, with backoff after TryLater. `start` has to resume it."""
        items = start()
        pauses = 0
        while True:
            try:
                item = await self._run_in_thread(partial(next, items, None))
            except Unreadable as error:
                self._report(Skipped(folder.name, message_of(error), is_folder=True))
                self._last_keys.pop(folder, None)
                return
            except TryLater as error:
                if error.wait_s > _MAX_WAIT_S or pauses == _MAX_PAUSES:
                    raise
                await deferLater(self._clock, error.wait_s or _USUAL_WAIT_S)
                items = start()
                pauses += 1
                continue
            if item is None:
                return
            pauses = 0
            self._ledger.count(
                "mail", Tally()
            )  # A migration aborts a run that reports no progress.
            yield item


def _is_draft(listed: Listed) -> bool:
    """Return whether a message is a draft, which mail clients replace without changing its Message-ID."""
    return listed.target == DEFAULT_FOLDERS["drafts"] or "\\Draft" in listed.flags


def _identity(headers: Headers, size: int, date: float | None) -> int:
    message_id = message_id_of(headers)
    return identity_of(message_id, "" if message_id else listed_subject(headers), size, date)
