"""Lists and searches contacts, reading only the index.

The index has one order for all languages. For the reader's alphabet, a page reads the whole list, unless that
has more than `MAX_COLLATED` contacts.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from attrs import frozen

from penncloud.platform.scheduling.long_work import paced
from penncloud.services.base.concurrency import gather, gather_limited
from penncloud.services.base.rights import Read
from penncloud.services.contacts.books import AddressBook
from penncloud.services.contacts.groups import card_members, group_titles
from penncloud.services.contacts.index import (
    BY_NAME,
    Summary,
    group_prefix,
    national_numbers,
    word_key,
)
from penncloud.services.formats.collation import is_collated, name_order
from penncloud.services.formats.folding import fold
from penncloud.services.identity.profiles import is_match, words_of

# Entries of the index that a search reads for each word.
MAX_CANDIDATES: Final = 200
MAX_SUGGESTIONS: Final = 8
# A larger group is not suggested, because a message cannot have so many recipients.
MAX_SUGGESTED_MEMBERS: Final = 100
MAX_COLLATED: Final = 2000
# In a cursor for the reader's alphabet, this and the label follow the cursor for the index.
_BEFORE_LABEL: Final = "\x1f"
_MAX_TYPED_WORDS: Final = 3
_MAX_TYPED_CHARS: Final = 100
_PARALLEL_BOOKS: Final = 8


@frozen
class Listing:
    """A page of contacts by name. `next` is the next cursor. `is_incomplete`: others may match, too."""

    contacts: Sequence[Summary]
    next: str = ""
    is_incomplete: bool = False


@frozen
class Suggested:
    """A suggested recipient, a contact or a group: its name, and each name and address to write to."""

    label: str
    addresses: Sequence[tuple[str, str]]
    is_group: bool = False


async def find_contacts(
    books: Sequence[AddressBook[Read]], after: str, limit: int, *, text: str = "", group: str = ""
) -> Listing:
    """Return a page of the contacts that match `text`, or of all contacts if it is empty.

    `books` are address books with cards, or only the directory of the cloud's users.
    """
    position, has_label, _ = after.partition(_BEFORE_LABEL)
    # A list that has begun in the order of the index continues in it.
    may_collate = is_collated() and (has_label or not after)
    if may_collate and (whole := await _whole_list(books, text, group)):
        return await _collated_page(books[0], whole, after, limit)
    return await _find(books, position, limit, text, group)


async def _whole_list(books: Sequence[AddressBook[Read]], text: str, group: str) -> Listing | None:
    """Return all matching contacts, or None if there are more than `MAX_COLLATED`."""
    if text or group or books[0].people:
        found = await _find(books, "", MAX_COLLATED, text, group)
        return None if found.next else found
    if sum(each.collection.count for each in books) > MAX_COLLATED:
        return None
    reads = (each.first_summaries(MAX_COLLATED) for each in books if each.collection.count)
    return Listing([x for each in await gather_limited(_PARALLEL_BOOKS, reads) for x in each])


async def _collated_page(
    book: AddressBook[Read], whole: Listing, after: str, limit: int
) -> Listing:
    position, _, label = after.partition(_BEFORE_LABEL)
    order = name_order()
    start, following = (order(label), position), {}
    async for each in paced(book.environment, whole.contacts):
        cursor = each.name.rpartition(".")[0] if book.people else each.position.replace("\0", "\t")
        if (key := (order(each.label), cursor)) > start:
            following[key] = each
    keys, last = sorted(following)[:limit], ""
    if len(following) > limit:
        last = keys[-1][1] + _BEFORE_LABEL + following[keys[-1]].label
    return Listing([following[each] for each in keys], last, whole.is_incomplete)


async def _find(
    books: Sequence[AddressBook[Read]], after: str, limit: int, text: str, group: str
) -> Listing:
    if people := books[0].people:
        found, last = await people.listing(text, after, limit) if not group else ([], "")
        return Listing(found, last)
    if text:
        return await search_contacts(books, text, limit, after)
    return await list_contacts(books, after, limit, group)


async def list_contacts(
    books: Sequence[AddressBook[Read]], after: str, limit: int, group: str = ""
) -> Listing:
    """Return the contacts of some address books, or only those in a group."""
    after = after.replace("\t", "\0")
    pages = await gather_limited(
        _PARALLEL_BOOKS, (_page(x, after, limit + 1, group) for x in books)
    )
    return _listing([each for page in pages for each in page], after, limit)


async def search_contacts(
    books: Sequence[AddressBook[Read]], text: str, limit: int, after: str = ""
) -> Listing:
    """Return the contacts that match all words of a query, as prefixes in names, addresses or numbers."""
    results = await _search(books, text, MAX_CANDIDATES)
    listing = _listing([x for found, _ in results for x in found], after.replace("\t", "\0"), limit)
    return Listing(listing.contacts, listing.next, not all(is_all for _, is_all in results))


async def all_groups(books: Sequence[AddressBook[Read]]) -> list[str]:
    found = await gather_limited(_PARALLEL_BOOKS, map(group_titles, books))
    return sorted(
        {key: title for each in found for key, title in each.items()}.values(), key=name_order(fold)
    )


async def suggest_recipients(books: Sequence[AddressBook[Read]], text: str) -> list[Suggested]:
    """Return the contacts and groups that complete what is typed in a recipient field."""
    books = [each for each in books if each.collection.count]
    typed, start = words_of(text[:_MAX_TYPED_CHARS]), fold(text[:_MAX_TYPED_CHARS]).strip()
    if not typed:
        return []
    suggested = []
    for group in [each for each in await all_groups(books) if is_match(typed, each)][:2]:
        members = await list_contacts(books, "", MAX_SUGGESTED_MEMBERS, group)
        addresses = [(x.label, usable[0]) for x in members.contacts if (usable := _usable(x))]
        if addresses and not members.next:
            suggested.append(Suggested(group, addresses, is_group=True))
    contacts = [x for found, _ in await _search(books, text, 5 * MAX_SUGGESTIONS) for x in found]
    order = name_order(fold)
    contacts.sort(key=lambda x: (not fold(x.label).startswith(start), order(x.label), x.position))
    single: dict[str, Suggested] = {}
    for contact in contacts:
        usable = _usable(contact)
        matching = [each for each in usable if is_match(typed, contact.label, each)]
        for address in matching or usable:
            single.setdefault(address.lower(), Suggested(contact.label, [(contact.label, address)]))
    return [*suggested, *single.values()][:MAX_SUGGESTIONS]


def _usable(contact: Summary) -> list[str]:
    return [each for each in contact.emails if "@" in each and each.isprintable()]


def _listing(found: list[Summary], after: str, limit: int) -> Listing:
    following = {position: x for x in found if (position := x.position) > after}
    contacts = [following[each] for each in sorted(following)]
    last = contacts[limit - 1].position.replace("\0", "\t") if len(contacts) > limit else ""
    return Listing(contacts[:limit], last)


async def _page(book: AddressBook[Read], after: str, limit: int, group: str) -> list[Summary]:
    if not book.collection.count:
        return []
    prefix = group_prefix(group) if group else BY_NAME
    position, _, key = after.rpartition("\0")
    # A later address book can have an entry at the same position.
    entries = await book.stored().index_after(prefix, position, limit, is_inclusive=key < book.key)
    names = [name for _, name, _ in entries] + (await card_members(book, group) if group else [])
    return await book.summaries(names)


async def _search(
    books: Sequence[AddressBook[Read]], text: str, limit: int
) -> list[tuple[list[Summary], bool]]:
    typed = words_of(text[:_MAX_TYPED_CHARS])
    numbers = [[x] for x in national_numbers(text[:_MAX_TYPED_CHARS]) if x != "".join(typed)]
    searches = (
        _search_book(book, words, limit)
        for book in books
        for words in (typed, *numbers)
        if words and book.collection.count
    )
    return await gather_limited(_PARALLEL_BOOKS, searches)


async def _search_book(
    book: AddressBook[Read], typed: list[str], limit: int
) -> tuple[list[Summary], bool]:
    """Return matching contacts, and whether they are all."""
    longest = sorted(typed, key=len, reverse=True)[:_MAX_TYPED_WORDS]
    # The joined words narrow the search when many contacts share each single word.
    words = list(dict.fromkeys((*longest, "".join(typed))))
    pages = await gather(book.stored().index_after(word_key(each), "", limit) for each in words)
    names = [{name for _, name, _ in page} for page in pages]
    complete = [names[i] for i, x in enumerate(words) if x in longest and len(pages[i]) < limit]
    candidates = (set.intersection(*complete) if complete else names[0]) | names[-1]
    found = await book.summaries(sorted(candidates))
    return [x for x in found if x.matches(typed) or x.matches(["".join(typed)])], bool(complete)
