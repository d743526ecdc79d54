"""Explains why a message is in Junk. The reason is stored in English, as a header for mail clients."""

from __future__ import annotations

import re
from typing import Final

from penncloud.platform.i18n import Listed, tr

FORGED_SENDER: Final = tr("Its sender is probably forged: it fails the DMARC check.")
HIDDEN_SENDER: Final = tr(
    "Its sender cannot be verified, although the sender's domain requires that."
)
SEVERAL_SENDERS: Final = tr("It names several senders, which cannot be verified.")
UNCONFIRMED_SENDER: Final = tr("It names a known sender, but neither SPF nor DKIM confirms that.")
RSPAMD: Final = tr("The spam filter rspamd regards it as junk.")
ADVISED: Final = tr("It resembles what several other users have marked as junk.")
_CONSTANT: Final = (
    FORGED_SENDER,
    HIDDEN_SENDER,
    SEVERAL_SENDERS,
    UNCONFIRMED_SENDER,
    RSPAMD,
    ADVISED,
)


def resembles_junk(words: str) -> str:
    if not words:
        return tr("It resembles earlier junk in this mailbox.")
    return tr("It resembles earlier junk in this mailbox, with words such as {words}.", words=words)


def failed_check(name: str) -> str:
    return tr("Its sender fails the {protocol} check.", protocol=name)


def reason_message(stored: str) -> str:
    """Convert a stored English reason to a translatable message. Unknown sentences stay as they are."""
    return Listed.of(map(_recognized, re.split(r"(?<=\.) ", stored)), " ")


def _recognized(sentence: str) -> str:
    words = ", ".join(re.findall('"[^"]*"', sentence))
    check = "".join(re.findall(r"(\w+) check\.", sentence))
    known = (*_CONSTANT, resembles_junk(words), failed_check(check))
    return next((each for each in known if each == sentence), sentence)
