"""Records which member sends or answers each message in a shared mailbox, and keeps one copy in Sent.

The names of members are keywords of the messages, such as `$answered-by-ada`. So they are moved, copied,
exported and reported to mail clients like all flags. Mail clients cannot set or remove them there,
and they do not follow a message to another mailbox.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Set
from contextlib import suppress
from typing import Final

from attrs import evolve

from penncloud.services.base.rights import Edit, Read
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.cells import ANSWERED, FORWARDED, MessageFlags, ReferenceKind
from penncloud.services.mail.mailbox.delegates import DELEGATES
from penncloud.services.mail.mailbox.folders import SENT
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.mailbox.row import MailboxClosed
from penncloud.services.mail.mailbox.threads import Threads
from penncloud.services.mail.message.summary import Summary
from penncloud.services.mail.sorting.muting import flags_in_thread

ANSWERED_BY: Final = "$answered-by-"
ASSIGNED_TO: Final = "assigned-to-"  # a label, see `mail.assignments`
SENT_BY: Final = "$sent-by-"
_SCHEDULED_REPLY: Final = "$reply-scheduled-"  # followed by UNIXTIME-by-NAME
_SCHEDULED_REPLY_PARTS: Final = re.compile(rf"{re.escape(_SCHEDULED_REPLY)}([0-9]{{1,10}})-by-(.+)")
# Further answers add no name, which keeps the flags of a message short.
MAX_ANSWERERS: Final = 10
# Mail clients write In-Reply-To in forwarded messages, too.
_FORWARD_SUBJECT: Final = re.compile(r"\[?fwd?:", re.IGNORECASE)


def members_in(flags: Set[str], prefix: str) -> list[str]:
    """Return the names in the keywords with the prefix `ANSWERED_BY` or `SENT_BY`."""
    return sorted(each.removeprefix(prefix) for each in flags if each.startswith(prefix))


def scheduled_reply_keyword(user: str, send_at: float) -> str:
    return f"{_SCHEDULED_REPLY}{int(send_at)}-by-{user}"


def scheduled_replies(flags: Set[str]) -> list[tuple[str, int]]:
    """Return the member and the Unix time of each scheduled reply to a message."""
    found = filter(None, map(_SCHEDULED_REPLY_PARTS.fullmatch, flags))
    return sorted((each[2], int(each[1])) for each in found)


def changed_by_member(old: frozenset[str], new: frozenset[str], user: str) -> frozenset[str]:
    """Return the flags of a message after a member has changed them from `old` to `new`."""
    flags = without_names(new) | _names(old)
    if ANSWERED not in flags:
        return frozenset(each for each in flags if not each.startswith(ANSWERED_BY))
    return flags if ANSWERED in old else _answered(flags, user)


def without_names(flags: frozenset[str]) -> frozenset[str]:
    return flags - _names(flags)


def without_assignee(flags: frozenset[str]) -> frozenset[str]:
    return frozenset(each for each in flags if not each.lower().startswith(ASSIGNED_TO))


async def inherited_assignment(mailbox: Mailbox[Read], summary: Summary) -> frozenset[str]:
    """Return the keyword with the assignee of the conversation that a new message continues, if any."""
    if summary.in_reply_to or summary.references:
        thread = (await Threads.of(mailbox.row, [summary])).thread_of(summary, "")
        async for flags in flags_in_thread(mailbox, thread, summary.subject):
            if assignment := flags - without_assignee(flags):
                return assignment
    return frozenset()


def _names(flags: frozenset[str]) -> frozenset[str]:
    prefixes = ANSWERED_BY, SENT_BY, _SCHEDULED_REPLY
    return frozenset(each for each in flags if each.lower().startswith(prefixes))


def _answered(flags: frozenset[str], user: str) -> frozenset[str]:
    has_room = len(members_in(flags, ANSWERED_BY)) < MAX_ANSWERERS
    return flags | ({ANSWERED, ANSWERED_BY + user} if has_room else {ANSWERED})


async def record_sent(mailbox: Mailbox[Edit], user: str, sent: NewEntry) -> None:
    """Store what a member sent as the group, and mark the message that it answers. This is idempotent."""
    summary, author = sent.summary, frozenset({SENT_BY + user})
    saved = await _copy_in_sent(mailbox, summary, "inbox")
    if saved is None:
        await mailbox.additions.add(SENT, evolve(sent, flags=sent.flags | author))
    else:  # The mail client has saved its copy first.
        await mailbox.editor.change_flags(SENT, [saved.uid], author.union)
        await mailbox.references.release_unused("sent", sent.id)
    await mark_originals(mailbox, summary, user)
    for each in await mailbox.row.get(DELEGATES) or ():
        if each.user == user:
            await mailbox.row.opened_by(each).log_action("sent", SENT, [summary.subject])


async def mark_originals(mailbox: Mailbox[Edit], sent: Summary, member: str = "") -> None:
    """Flag the messages that a sent message answers or forwards. `member` sent it for a group."""
    if sent.is_automatic or "multipart/report" in sent.fields.lower():
        return
    if forwarded := sent.headers.message_ids("x-forwarded-message-id", 1):
        await _mark(mailbox, forwarded, frozenset({FORWARDED}).union)
    elif not member:
        await _mark(mailbox, sent.in_reply_to, frozenset({ANSWERED}).union)
    elif not _FORWARD_SUBJECT.match(sent.subject):
        await _mark(mailbox, sent.in_reply_to, lambda flags: _answered(flags, member))


async def mark_scheduled_reply(
    mailbox: Mailbox[Edit], message_id: str, keyword: str, *, is_set: bool
) -> None:
    """Set or remove a `scheduled_reply_keyword` on the message that is answered."""
    with suppress(MailboxClosed):
        await _mark(
            mailbox, [message_id], lambda old: old | {keyword} if is_set else old - {keyword}
        )


async def _mark(
    mailbox: Mailbox[Edit],
    message_ids: Iterable[str],
    change: Callable[[frozenset[str]], frozenset[str]],
) -> None:
    for message_id in message_ids:
        for folder_id, uids in (await mailbox.places(message_id)).items():
            await mailbox.editor.change_flags(folder_id, uids, change)


async def add_from_program(
    mailbox: Mailbox[Edit], folder_id: str, new_entry: NewEntry
) -> int | None:
    """Add a message that a member's mail client has uploaded, like `Additions.add`.

    Its copy of a sent message takes the place of ours, which can lack the Bcc header.
    """
    flags = without_names(new_entry.flags)
    if folder_id == SENT:
        ours = await _copy_in_sent(mailbox, new_entry.summary, "sent")
        if ours is not None:
            return await mailbox.editor.replace(
                SENT, evolve(new_entry, flags=flags | ours.flags), "sent"
            )
    return await mailbox.additions.add(folder_id, evolve(new_entry, flags=flags))


async def _copy_in_sent(
    mailbox: Mailbox[Edit], summary: Summary, kind: ReferenceKind
) -> MessageFlags | None:
    """Return the flags of the message's copy in the Sent folder, or None if there is none.

    Only copies with this `kind` of body reference count.
    """
    uids = await mailbox.find(SENT, summary.message_id, kind) if summary.message_id else []
    found = [
        known
        async for known, entry in mailbox.messages(SENT, uids)
        # Some scripts give all their messages the same Message-ID.
        if (entry.subject, entry.snippet) == (summary.subject, summary.snippet)
    ]
    return found[0] if found else None
