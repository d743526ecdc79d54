"""Mail results for the global search, from a user's own mailbox and from group mailboxes."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final
from urllib.parse import quote

from attrs import frozen

from penncloud.platform.i18n import Listed, reader_locale, tr
from penncloud.services.base.concurrency import both, gather
from penncloud.services.base.search_results import Found, Result, ResultKind
from penncloud.services.base.text_index.query import BadQuery, SearchQuery, parse_position, snippet
from penncloud.services.base.text_index.segments import Document
from penncloud.services.common import Common
from penncloud.services.formats.addresses import parse_address_list
from penncloud.services.identity.profiles import Persons
from penncloud.services.mail.addresses.local_addresses import LocalAddresses, claimed_local_sender
from penncloud.services.mail.mailbox.folders import DRAFTS, JUNK, TRASH
from penncloud.services.mail.mailbox.mailbox import MailboxMessage
from penncloud.services.mail.message.summary import shown_snippet
from penncloud.services.mail.search.index import MailIndex, Snapshot, document_of
from penncloud.services.mail.search.query import (
    MAX_ADDRESSES,
    Circumstances,
    mentions_me,
    parse_query,
)
from penncloud.services.mail.search.searcher import MailSearch, SearchResult
from penncloud.services.mail.sharing.shared_mailboxes import MailboxAccess, SharedMailboxes

MAIL: Final = ResultKind("mail", tr("Mail"), "mail")
_INCOMPLETE: Final = tr("Mail is still being indexed for search, so some results may be missing.")
_INTERRUPTED: Final = tr(
    "This search has to read a lot of mail, and has not reached the oldest messages."
)

_Match = tuple[MailboxAccess, MailboxMessage]


@frozen
class MailResults:
    _common: Common
    _addresses: LocalAddresses
    _shared: SharedMailboxes

    async def find(self, user: str, query: SearchQuery, limit: int, after: str) -> Found:
        """Return the newest matches of all mailboxes, with each conversation once. Raises BadQuery."""
        if any(each.startswith("#") for each in query.filters.get("in", ())):
            return Found()
        listed, person = await both(
            self._shared.all(user, only_inbox=True), self._common.people.get(user)
        )
        before, zone = parse_position(after), str(person.zone)
        snapshots = await self._common.reads.map(self._snapshot, [x.access.owner for x in listed])
        outcomes = await gather(
            self._search(each.access, snapshot, query.text, zone, before=before, limit=limit)
            for each, snapshot in zip(listed, snapshots, strict=True)
        )
        pages = [
            (each.access, page)
            for each, page in zip(listed, outcomes, strict=True)
            if isinstance(page, SearchResult)
        ]
        places = (*query.filters.get("in", ()), *query.filters.get("-in", ()))
        if not pages and any(each.startswith(("#", "@")) for each in places):
            return Found()  # It is no folder, so it means a channel or a conversation.
        if not pages:
            raise next(each for each in outcomes if isinstance(each, BadQuery))
        # A mailbox whose page ends here may have messages between the older ones of the others.
        end = max((page.next for _, page in pages if page.next), default=None)
        messages = {
            document: (access, each)
            for access, page in reversed(pages)
            for each in page.messages
            if (document := document_of(each.entry)) >= (end or document)
        }
        shown = sorted(messages, reverse=True)[:limit]
        if len(messages) > limit:
            end = shown[-1]
        note = _INTERRUPTED if end and len(shown) < limit else ""
        rows = _first_of_conversations([messages[each] for each in shown])
        if len(rows) < len(shown) and not await _shows_conversations(x.access for x in listed):
            rows = [messages[each] for each in shown]
        people = await self._common.people.get_many(self._colleague(each) for _, each in rows)
        return Found(
            [self._result(*each, people, query) for each in rows],
            has_more=end is not None,
            next="-".join(map(str, end or ())),
            note=note if all(page.is_complete for _, page in pages) else _INCOMPLETE,
        )

    async def _snapshot(self, owner: str) -> Snapshot:
        return await MailIndex(self._shared.own(owner).mailbox).snapshot()

    async def _search(
        self,
        access: MailboxAccess,
        known: Snapshot,
        text: str,
        zone: str,
        *,
        before: Document | None,
        limit: int,
    ) -> SearchResult | BadQuery:
        """Search one mailbox. Errors are returned, not raised: a folder need not exist in every mailbox."""
        now = self._common.environment.now()
        circumstances = await reader_circumstances(self._addresses, access.owner, text, now, zone)
        try:
            query = parse_query(text, circumstances)
            return await MailSearch(access.mailbox).search(
                query, before=before, limit=limit, known=known
            )
        except BadQuery as error:
            return error

    def _colleague(self, message: MailboxMessage) -> str:
        """Return the user who has sent a message, or ""."""
        address = next((each.address for each in parse_address_list(message.entry.sender, 1)), "")
        return "" if message.entry.is_external else self._common.renamed.parse(address)

    def _result(
        self, access: MailboxAccess, message: MailboxMessage, people: Persons, query: SearchQuery
    ) -> Result:
        entry, mailbox = message.entry, f"/mail/@{access.name}" if access.is_shared else "/mail"
        url = f"{mailbox}/{message.folder}/{message.uid}"
        if message.folder == DRAFTS:
            url += f"?id={quote(entry.message_id)}"
        place = next((x.name or x.address for x in parse_address_list(entry.sender, 1)), "")
        place = people[self._colleague(message)].full_name or place
        if claimed_local_sender(entry, domains=self._common.cluster.domains):
            place = tr("Unverified sender: {sender}", sender=entry.sender)
        if access.is_shared:
            place = Listed.of((place, access.name), " · ")
        title = entry.subject or tr("(no subject)")
        return Result(
            kind=MAIL.name,
            title=title,
            url=url,
            snippet=snippet(shown_snippet(entry.own_text), query),
            place=place,
            time=entry.date,
        )


def _first_of_conversations(matches: Iterable[_Match]) -> list[_Match]:
    """Keep the first match of each conversation. Drafts, Junk and Trash have a row for each message."""
    rows: dict[tuple[str, ...], _Match] = {}
    for access, message in matches:
        own_id = message.entry.id if message.folder in (DRAFTS, JUNK, TRASH) else ""
        rows.setdefault((access.owner, message.entry.thread, own_id), (access, message))
    return list(rows.values())


async def _shows_conversations(accesses: Iterable[MailboxAccess]) -> bool:
    """Return the user's choice, which is stored in their own mailbox."""
    own = next((each for each in accesses if not each.is_shared), None)
    return own is None or (await own.mailbox.overview()).shows_conversations


async def reader_circumstances(
    addresses: LocalAddresses, owner: str, text: str, now: float, zone: str
) -> Circumstances:
    """Return the context of the current user's search: time, time zone, own addresses and locale."""
    own = await addresses.sender_addresses(owner) if mentions_me(text) else ()
    return Circumstances(int(now), zone, tuple(own[:MAX_ADDRESSES]), *reader_locale.get())
