"""Limits for the mail that one owner sends: recipients per day, and automatic replies per address."""

from __future__ import annotations

import hashlib
import re
from contextlib import suppress
from typing import Final

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Number, trn
from penncloud.services.base.idempotency import DAY_AND_ID, IdempotencyMarks, day_of
from penncloud.services.base.records import MARK, json_of
from penncloud.services.base.rights import Edit
from penncloud.services.formats.addresses import comparable
from penncloud.services.mail.mailbox.cells import MAILBOX_ROWS
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.mailbox.row import MailboxClosed
from penncloud.store.table import Conflict

# A sender gets the same vacation reply once in so many days (RFC 3834, 2).
_REPLY_DAYS: Final = 7
# Some servers put a signature before their senders, which changes daily (BATV).
_SIGNATURE: Final = re.compile(r"^(?:ms)?prvs1?=[^=@]+=")

AUTO_REPLIED: Final = MAILBOX_ROWS.columns(
    "answered/DAY/DIGEST",
    MARK,
    "a vacation reply was sent; the digest is of it and its recipient",
    key=DAY_AND_ID,
)
_RECIPIENTS: Final = MAILBOX_ROWS.column(
    "recipients",
    json_of(list[int]),
    "the last day on which the owner has sent mail, and the number of its recipients",
)


class TooManyRecipients(PennCloudError):
    """The message has more recipients than allowed. Nothing was sent."""


class TooManyToday(TooManyRecipients):
    """The daily limit of recipients is reached. Nothing was sent."""

    def __init__(self, at_most: int, left: int) -> None:
        super().__init__(
            trn(
                "you can send mail to at most {count} recipients a day; today you have {left} left."
                " Try again tomorrow",
                "you can send mail to at most {count} recipients a day; today you have {left} left."
                " Try again tomorrow",
                at_most,
                left=Number(max(0, left)),
            )
        )


class SendingLimits:
    """Tracks and limits one mailbox owner's daily recipients and vacation replies."""

    def __init__(self, mailbox: Mailbox[Edit]) -> None:
        self._row = row = mailbox.row
        self.answered = IdempotencyMarks(row.even_if_closed, AUTO_REPLIED, row.now, _REPLY_DAYS)

    async def check_recipients(self, more: int, at_most: int) -> None:
        """Raise TooManyToday if `more` recipients would exceed `at_most` today (UTC). 0 is no limit."""
        if at_most:
            self._add(await self._row.get(_RECIPIENTS), more, at_most)

    async def count_recipients(self, more: int, at_most: int) -> None:
        """Check and count recipients. `more` is negative for a message that was not sent after all."""
        if at_most:
            # The deletion of an account still sends the cancellations of its meetings.
            with suppress(MailboxClosed):
                await self._row.update(_RECIPIENTS, lambda old: self._add(old, more, at_most))

    def _add(self, counted: list[int] | None, more: int, at_most: int) -> list[int]:
        """Add `more` to today's recipient count; return [day, count]. Raises TooManyToday."""
        today = day_of(self._row.now())
        # The clock of another frontend may be ahead at midnight.
        day, count = counted if counted and counted[0] >= today else (today, 0)
        if more > max(0, at_most - count):
            raise TooManyToday(at_most, at_most - count)
        return [day, count + more]

    async def may_answer(self, address: str, reply: str) -> bool:
        """Return whether an address gets a vacation reply now.

        A changed reply counts as a new one (RFC 5230, 4.2).
        """
        both = f"{_SIGNATURE.sub('', comparable(address))} {reply}"
        digest = hashlib.sha256(both.encode()).hexdigest()[:32]
        try:
            await self._row.change(self.answered.put(digest, True))
        except Conflict:
            return False
        return True
