"""Adds the words in PDF and office attachments to the search index, after their messages are in it.

The index itself tells what remains to do: the messages with the term `HAS_ATTACHMENT` that lack
`ATTACHMENTS_READ`. So new mail and mail that was indexed long ago take the same way. Their texts are first
stored, a few in each step. Then their terms are merged into the segment that has the messages.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from attrs import frozen

from penncloud.services.base.text_index.segments import (
    Document,
    Postings,
    Segment,
    add_terms,
)
from penncloud.services.mail.search.attachment_texts import (
    ATTACHMENT_TEXTS,
    documents_in,
    extract,
    folded_lines,
)
from penncloud.services.mail.search.index import MailIndex
from penncloud.services.mail.search.terms import attachment_terms
from penncloud.services.mail.search.unread_attachments import (
    ATTACHMENT_STATES,
    with_unread_attachments,
)
from penncloud.services.previews.renderer import Renderer
from penncloud.store.table import Conflict

# A segment is rewritten once for so many messages, or for so many terms, which are in memory until then.
_MESSAGES_PER_MERGE: Final = 500
_MAX_TERMS: Final = 300_000
# New messages wait for a step, so it ends after this time.
_STEP_S: Final = 3.0


@frozen
class AttachmentWords:
    """Indexes the attachments of one mailbox."""

    _index: MailIndex
    _renderer: Renderer

    async def has_work(self) -> bool:
        return await self._next_batch() is not None

    async def step(self, *, is_last_try: bool = False) -> bool:
        """Index some attachments, the newest first. Return False if there was nothing to do.

        See `read_documents` for `is_last_try` and the errors.
        """
        batch = await self._next_batch()
        if batch is None:
            return False
        segment, numbers = batch
        with suppress(Conflict):  # The segment was merged, and the next step finds its successor.
            documents = [x async for _, x in self._index.segments.documents(segment, numbers)]
            if await self._store_texts([id_ for _, id_ in documents], is_last_try):
                await self._add_terms(segment, documents)
        return True

    async def _next_batch(self) -> tuple[Segment, list[int]] | None:
        """Return a segment, and the numbers of its next messages with unread attachments."""
        _, state = await self._index.read_state()
        for segment in sorted(state.segments, key=lambda each: -each.newest):
            blocks = await self._index.segments.read_terms(segment, ATTACHMENT_STATES)
            if unread := with_unread_attachments(blocks):
                return segment, sorted(unread)[:_MESSAGES_PER_MERGE]
        return None

    async def _store_texts(self, ids: Sequence[str], is_last_try: bool) -> bool:
        """Extract the missing texts of these messages for a limited time. Return whether all are stored."""
        index, environment = self._index, self._index.environment
        end_s = environment.reactor.seconds() + _STEP_S
        stored = await index.row.read_many([ATTACHMENT_TEXTS[each] for each in ids], max_value=1)
        missing = [id_ for id_, slot in zip(ids, stored, strict=True) if not slot]
        for id_ in missing:
            documents = await environment.run_in_thread(documents_in, await index.read(id_))
            text = await extract(
                self._renderer, index.mailbox.name, documents, is_last_try=is_last_try
            )
            await index.row.put(
                ATTACHMENT_TEXTS[id_], await environment.run_in_thread(folded_lines, text)
            )
            if environment.reactor.seconds() >= end_s:
                return id_ == missing[-1]
        return True

    async def _add_terms(self, segment: Segment, documents: Sequence[Document]) -> None:
        run_in_thread = self._index.environment.run_in_thread
        postings: Postings = defaultdict(bytearray)
        added: list[Document] = []
        for document in documents:
            text = await self._index.row.get(ATTACHMENT_TEXTS[document[1]])
            await run_in_thread(
                add_terms, postings, len(added), map(attachment_terms, [text or ""])
            )
            added.append(document)
            if len(postings) > _MAX_TERMS:
                break
        await self._index.extend(segment, added, postings)
