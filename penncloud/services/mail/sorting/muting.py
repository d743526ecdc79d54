"""Muted conversations. Their messages have a keyword, which each reply inherits when it is delivered.

A reply to the user alone unmutes its conversation.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable
from typing import Final

from penncloud.services.base.rights import Edit, Read
from penncloud.services.formats.addresses import Address, BadAddress, parse_address
from penncloud.services.mail.addresses.local_addresses import LocalAddresses
from penncloud.services.mail.mailbox.apart import KEYWORDS, MUTED
from penncloud.services.mail.mailbox.cells import THREADS
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.mailbox.marks import marked
from penncloud.services.mail.mailbox.threads import Threads
from penncloud.services.mail.message.subjects import is_same_topic, topic_of
from penncloud.services.mail.message.summary import Summary

# Messages at each end of a thread that a delivery reads. The user's own later replies lack the keyword.
_MAX_EXAMINED: Final = 20
# A message with more recipients is not for one user alone.
_MAX_OWN_ADDRESSES: Final = 3


async def mark_thread(mailbox: Mailbox[Edit], thread: str, *, is_muted: bool) -> None:
    """Add or remove the muted keyword on a thread's messages in all folders."""
    async for page in mailbox.row.pages(THREADS.under(thread)):
        for folder_id, uids in _by_folder(page.keys()).items():
            await mailbox.editor.change_flags(
                folder_id, uids, lambda old: marked(old, KEYWORDS[MUTED], is_set=is_muted)
            )


async def apply_muting(mailbox: Mailbox[Edit], addresses: LocalAddresses, summary: Summary) -> bool:
    """Return whether a new message is muted. If it is only for the owner, unmute its conversation instead.

    A bounce is never muted.
    """
    if summary.report or not (summary.in_reply_to or summary.references):
        return False
    thread = (await Threads.of(mailbox.row, [summary])).thread_of(summary, "")
    if not await _is_muted(mailbox, thread, summary.subject):
        return False
    if not await _is_only_to(mailbox.name, addresses, summary):
        return True
    await mark_thread(mailbox, thread, is_muted=False)
    return False


async def _is_only_to(owner: str, addresses: LocalAddresses, summary: Summary) -> bool:
    """Return whether a person has sent a message to addresses that reach nobody but `owner`.

    Lists and trackers put each subscriber alone into `To`, so their mail does not count.
    """
    named = [x.address for name in ("to", "cc") for x in summary.headers.addresses(name)]
    if summary.is_automatic or not 0 < len(named) <= _MAX_OWN_ADDRESSES:
        return False
    for each in named:
        try:
            address = parse_address(each)
        except BadAddress:
            return False
        if not await _reaches_only(owner, addresses, address):
            return False
    return True


async def _reaches_only(owner: str, addresses: LocalAddresses, address: Address) -> bool:
    if not addresses.is_local(address):
        return await addresses.receives_elsewhere(owner, str(address))
    found = await addresses.resolve(address)
    recipients = [(each.user, bool(each.group)) for each in found.recipients]
    return not found.outside and recipients == [(owner, False)]


async def _is_muted(mailbox: Mailbox[Read], thread: str, subject: str) -> bool:
    async for flags in flags_in_thread(mailbox, thread, subject):
        if KEYWORDS[MUTED] in flags:
            return True
    return False


async def flags_in_thread(
    mailbox: Mailbox[Read], thread: str, subject: str
) -> AsyncIterator[frozenset[str]]:
    """Yield the flags from which a reply inherits. Old threads can have several topics, which must match."""
    places = await mailbox.row.page(THREADS.under(thread), _MAX_EXAMINED)
    keys = set(places.keys())
    if places.more:
        last = await mailbox.row.page(THREADS.under(thread), _MAX_EXAMINED, reverse=True)
        keys.update(last.keys())
    for folder_id, uids in _by_folder(sorted(keys)).items():
        for each in await mailbox.get_many(folder_id, uids):
            if not topic_of(subject) or is_same_topic(subject, each.entry.subject):
                yield each.flags


def _by_folder(places: Iterable[tuple[str, int]]) -> dict[str, list[int]]:
    found: dict[str, list[int]] = {}
    for folder_id, uid in places:
        found.setdefault(folder_id, []).append(uid)
    return found
