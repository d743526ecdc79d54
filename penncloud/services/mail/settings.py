"""A user's settings for mail, such as filters for new messages and the reply during a vacation."""

from __future__ import annotations

from typing import Final, Literal

import msgspec

from penncloud.platform.errors import PennCloudError
from penncloud.services.mail.folders import INBOX
from penncloud.services.mail.summary import Summary

SETTINGS: Final = b"settings"  # the column in the mailbox
MAX_FILTERS: Final = 100
MAX_FILTER_CHARS: Final = 200
MAX_SENDER_NAME_CHARS: Final = 100


class BadSenderName(PennCloudError):
    """The name cannot be used as the sender of messages."""


class Filter(msgspec.Struct, frozen=True):
    """Moves new messages to a folder if a field contains the text, in any case."""

    field: Literal["from", "to", "subject"]
    text: str
    folder: str  # id

    def matches(self, summary: Summary) -> bool:
        value = {"from": summary.sender, "to": summary.to, "subject": summary.subject}[self.field]
        return self.text.lower() in value.lower()


class Vacation(msgspec.Struct, frozen=True):
    """An automatic reply until the given Unix time."""

    text: str
    until: float


class MailSettings(msgspec.Struct, frozen=True):
    filters: list[Filter] = []
    vacation: Vacation | None = None
    writes_plain_text: bool = False  # new messages begin without formatting
    sender_name: str = ""  # in front of the address of the user's messages
    signature: str = ""  # plain text

    def folder_for(self, summary: Summary) -> str:
        """Return the folder for a new message: that of the first filter that matches, or the inbox."""
        return next((each.folder for each in self.filters if each.matches(summary)), INBOX)


def check_sender_name(name: str) -> str:
    """Return a name for the header From, without superfluous spaces. Raises BadSenderName."""
    name = " ".join(name.split())
    if len(name) > MAX_SENDER_NAME_CHARS or not name.isprintable():
        raise BadSenderName(f"enter a name of up to {MAX_SENDER_NAME_CHARS} characters")
    # It could look like the address of somebody else.
    if "@" in name:
        raise BadSenderName("the name cannot contain “@”")
    return name
