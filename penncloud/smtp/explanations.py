"""What people read about the cause of a failed delivery. SMTP replies themselves stay as they are."""

from __future__ import annotations

from typing import Final

from penncloud.platform.i18n import Listed, tr, translate

FORWARD_INCOMPLETE: Final = tr(
    "This address forwards its mail, and the message has not reached every destination"
)


# The usual causes by their status codes (RFC 3463).
_MEANINGS: Final = {
    "5.1.1": tr("This address does not exist."),
    "5.1.2": tr("The domain of this address was not found."),
    "5.1.10": tr("The domain of this address does not receive mail."),
    "5.3.4": tr("The message is too large."),
    "5.7.1": tr("The message was refused."),
    "4.4.7": tr("The time for delivering the message has run out."),
    "4.7.5": tr("No secure connection to the recipient's server could be made."),
    **dict.fromkeys(("4.2.2", "5.2.2"), tr("The recipient's mailbox is full.")),
    **dict.fromkeys(("4.4.1", "4.4.2", "4.4.3"), tr("The recipient's server cannot be reached.")),
}


def meaning(status: str) -> str:
    """Return the cause in the reader's language, or "". Readers of English have the reply."""
    english = _MEANINGS.get(status, "")
    translated = translate(english)
    return "" if translated == english else translated


def explanation(host: str, reply: str) -> str:
    """`host` is the server that has sent the reply. Without one, the reply is our own."""
    if host:
        return tr("{server} said: {reply}", server=host, reply=reply)
    code, _, text = reply.partition(" ")
    return Listed.of((code, FORWARD_INCOMPLETE), " ") if text == FORWARD_INCOMPLETE else reply
