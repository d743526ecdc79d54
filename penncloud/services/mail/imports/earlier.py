"""Determines whether an earlier import has already added a message to a mailbox.

An import stores a *mark* (`ImportedCopy`) in the mailbox for each message that it adds to a folder. The
mark's key, its *token*, consists of the message's content digest and a hash of the target folder's name.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping, Sequence, Set
from typing import Final

from attrs import frozen

from penncloud.services.base.concurrency import gather
from penncloud.services.base.rights import Read
from penncloud.services.mail.imports.folder_names import is_discarded
from penncloud.services.mail.imports.source import SourceFolder, SourceMessage
from penncloud.services.mail.mailbox.cells import BY_MESSAGE_ID, FOLDERS, PLACES
from penncloud.services.mail.mailbox.folders import DEFAULT_FOLDERS, INBOX, JUNK, SEPARATOR, TRASH
from penncloud.services.mail.mailbox.import_marks import IMPORTED, ImportedCopy
from penncloud.services.mail.mailbox.row import MailboxRow
from penncloud.services.mail.message.headers import parse_headers
from penncloud.services.mail.message.summary import message_id_of

EXPIRING_FOLDERS: Final = (JUNK, TRASH)


def token_of(digest: str, target: str) -> str:
    """Return the key of the record that the message with this digest was imported into a target folder."""
    return f"{digest}/{hashlib.sha256(target.encode()).hexdigest()[:32]}"


def digest_in(token: str) -> str:
    return token.partition("/")[0]


@frozen
class EarlierImports:
    _row: MailboxRow[Read]

    async def have_added(
        self, messages: Sequence[SourceMessage], folder: SourceFolder, target: str
    ) -> list[bool]:
        """Return for each message whether it was imported before, and must be skipped for this folder."""
        if folder.has_copies or any(x.former_digest or x.root is not None for x in messages):
            return await gather(self.has_added(each, folder, target) for each in messages)
        # Each has only one possible mark, so one read finds them all.
        marks = await self._row.get_many([IMPORTED[token_of(x.id, target)] for x in messages])
        return [each is not None for each in marks]

    async def copies_of(self, digest: str) -> Mapping[str, ImportedCopy]:
        """Return the records of earlier imports of the message with this digest, one per target folder.

        They are keyed by token.
        """
        marks = self._row.scan(IMPORTED.starting_with(f"{digest}/"))
        return {each.key: each.value async for each in marks}

    async def places_of(self, copy: ImportedCopy) -> list[tuple[str, int]]:
        """Return the current (folder id, UID) locations of an imported message."""
        return await self._row.keys(PLACES.under(copy.id).under("i")) if copy.id else []

    async def is_kept(self, copy: ImportedCopy) -> bool:
        """Return whether a message is in a folder in which it does not expire."""
        return any(folder not in EXPIRING_FOLDERS for folder, _ in await self.places_of(copy))

    async def has_added(
        self,
        message: SourceMessage,
        folder: SourceFolder,
        target: str,
        message_id: str | None = None,
    ) -> bool:
        """Like `have_added`, for one message. Its `message_id` is needed if its content is closed."""
        digests = list(filter(None, (message.id, message.former_digest)))
        if folder.has_copies:
            is_rescued = not (is_discarded(target) or folder.shows_junk)
            return any([await self._has_any_mark(x, ignores_junk=is_rescued) for x in digests])
        marks: dict[str, ImportedCopy] = {}
        for digest in digests:
            marks |= await self.copies_of(digest)
        if any(token_of(digest, target) in marks for digest in digests):
            return True
        # The imports that left empty marks can have derived other folders from the same file.
        expected = {token_of(message.id, each) for each in message.targets}
        others = {token for token, copy in marks.items() if not copy.id} - expected
        if not others or message.root is None:
            return False
        if message_id is None:
            message_id = message_id_of(parse_headers(message.content.head())[0])
        return await self._is_within(message.root, others, message_id)

    async def _is_within(self, root: str, tokens: Set[str], message_id: str) -> bool:
        """Return whether a message was imported into an existing folder within `root`, or is in one now."""
        prefix = "" if root == DEFAULT_FOLDERS[INBOX] else f"{root}{SEPARATOR}".casefold()
        names = {
            each.id: each.name
            for each in await self._row.get(FOLDERS) or ()
            if f"{each.name}{SEPARATOR}".casefold().startswith(prefix)
        }
        if any(token_of(digest_in(x), name) == x for x in tokens for name in names.values()):
            return True
        threaded = await self._row.get(BY_MESSAGE_ID[message_id]) if message_id else None
        places = await self.places_of(ImportedCopy(threaded.id)) if threaded else []
        return any(folder_id in names for folder_id, _ in places)

    async def _has_any_mark(self, digest: str, *, ignores_junk: bool) -> bool:
        """Return whether a message was imported into any folder before.

        With `ignores_junk`, Junk and Trash do not count.
        """
        copies = await self.copies_of(digest)
        if not (copies and ignores_junk):
            return bool(copies)
        expiring = {token_of(digest, DEFAULT_FOLDERS[each]) for each in ("junk", "trash")}
        if copies.keys() - expiring:
            return True
        return any(await gather(map(self.is_kept, copies.values())))
