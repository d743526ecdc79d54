"""Limits for keywords, the flags that clients invent (RFC 9051, 2.3.2).

Only keywords that are added to a message or folder are checked. So a message that has more, from an import
or an earlier version, can still be read and flagged, and its keywords can be removed.
"""

from __future__ import annotations

from collections.abc import Set
from typing import Final

from penncloud.imap.syntax import SYSTEM_FLAGS, Refused
from penncloud.services.mail.mailbox_reader import MailboxReader

MAX_KEYWORD_CHARS: Final = 255
MAX_PER_MESSAGE: Final = 128
# Of all keywords of one message, which are stored with its entry and sent with its flags.
MAX_CHARS_PER_MESSAGE: Final = 4096
MAX_PER_FOLDER: Final = 1000


def check_keywords(old: Set[str], new: Set[str]) -> None:
    """Raise Refused unless a message with the flags `old` can get the flags `new` instead."""
    if not _added(old, new):
        return
    keywords = new - SYSTEM_FLAGS
    if any(len(each) > MAX_KEYWORD_CHARS for each in keywords - old):
        raise Refused(f"[LIMIT] A keyword can have at most {MAX_KEYWORD_CHARS} characters")
    if len(keywords) > MAX_PER_MESSAGE or sum(map(len, keywords)) > MAX_CHARS_PER_MESSAGE:
        raise Refused(
            f"[LIMIT] A message can have at most {MAX_PER_MESSAGE} keywords,"
            f" with {MAX_CHARS_PER_MESSAGE} characters together"
        )


def check_folder_keywords(in_use: Set[str], flags: Set[str]) -> None:
    """Raise Refused unless `flags` can be stored in a folder whose messages have the flags `in_use`."""
    if len(_added(in_use, flags)) > room_in_folder(in_use):
        raise Refused(f"[LIMIT] A mailbox can have at most {MAX_PER_FOLDER} different keywords")


async def check_added_messages(mailbox: MailboxReader, folder_id: str, flags: Set[str]) -> None:
    """Raise Refused unless a folder can take messages that have these flags together.

    The folder is read only until it has shown all their keywords, the newest messages first.
    """
    in_use, missing = set(SYSTEM_FLAGS), _added(SYSTEM_FLAGS, flags)
    if not missing:
        return
    async for each in mailbox.newest_flags(folder_id):
        if not each <= in_use:
            in_use |= each
            missing.difference_update(map(str.lower, each))
            if not missing:
                return
    check_folder_keywords(in_use, flags)


def room_in_folder(in_use: Set[str]) -> int:
    """Return how many new keywords a folder can take. `in_use` includes the system flags."""
    return max(0, MAX_PER_FOLDER + len(SYSTEM_FLAGS) - len(in_use))


def _added(old: Set[str], new: Set[str]) -> set[str]:
    """Return the keywords that only `new` has, in lower case."""
    added = {each.lower() for each in new - SYSTEM_FLAGS - old}
    return added and added - {each.lower() for each in old}
