"""Rate limits for mail that anonymous visitors can trigger, such as a subscription confirmation.

Such mail must contain nothing that the visitor (the "stranger") has typed.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from twisted.internet.interfaces import IReactorTime

from penncloud.platform.connections.connection_table import client_key
from penncloud.services.base.concurrency import KeyedLock, gather
from penncloud.services.base.throttle import Limit, Throttle, TooManyAttempts
from penncloud.store.table import Unavailable

_HOUR_S: Final = 3600.0
_DAY_S: Final = 24 * _HOUR_S
PER_RECIPIENT_HOUR: Final = Limit("stranger-recipient-hour", 3, _HOUR_S)
PER_RECIPIENT: Final = Limit("stranger-recipient", 10, _DAY_S)
# Everybody in a lecture hall may share one IP address.
PER_CLIENT: Final = Limit("stranger-client", 300, _DAY_S)
PER_ITEM: Final = Limit("stranger-item", 1000, _DAY_S)
PER_PURPOSE: Final = Limit("stranger-purpose", 3000, _DAY_S)
# Mail that somebody waits for has its own counters, which requests for confirmations cannot use up.
AWAITED_PER_ITEM_RECIPIENT: Final = Limit("awaited-item-recipient", 10, _DAY_S)
AWAITED_PER_RECIPIENT: Final = Limit("awaited-recipient", 30, _DAY_S)
AWAITED_PER_ITEM: Final = Limit("awaited-item", 1000, _DAY_S)


class MailedLately(TooManyAttempts):
    """The recipient has reached the rate limit for mail that visitors trigger."""


class StrangerMail:
    def __init__(self, throttle: Throttle, clock: IReactorTime) -> None:
        self._throttle = throttle
        # Otherwise the requests of a crowd would all conflict at the same counters.
        self._counting = KeyedLock(clock)

    async def admit(self, purpose: str, item: str, recipient: str, client_address: str) -> None:
        """Count a mail against the rate limits before sending it. Raises TooManyAttempts, Unavailable.

        purpose: a fixed word, such as "forms". Each has its own counters, so that the abuse of a form
            does not keep guests from logging in.
        item: names the form, list or guest.
        client_address: the network address of the browser or mail server.
        """
        counters = _counters(purpose, item, recipient, client_address)
        # A request that is refused here neither waits nor uses up the other limits.
        try:
            await gather(self._throttle.check(*each) for each in counters[:2])
        except TooManyAttempts as error:
            raise MailedLately(error.wait_s) from error
        await gather(self._throttle.check(*each) for each in counters[2:])
        async with self._counting.hold(purpose):
            for each in counters:
                await self._throttle.take(*each)

    async def refund(self, purpose: str, item: str, recipient: str, client_address: str) -> None:
        """Stop counting an admitted mail, because its recipient has used the link or code in it.

        Call it at most once for each mail, after the action has succeeded. It raises nothing.
        """
        with suppress(Unavailable):
            async with self._counting.hold(purpose):
                for each in _counters(purpose, item, recipient, client_address):
                    await self._throttle.refund(*each)

    async def admit_awaited(self, item: str, recipient: str) -> None:
        """Count a notice that its recipient waits for, such as a spot from a waiting list.

        Raises TooManyAttempts, after which the caller must try again later, and Unavailable.
        """
        mailbox = mailbox_of(recipient)
        counters = (
            (AWAITED_PER_ITEM_RECIPIENT, f"{item}/{mailbox}"),
            (AWAITED_PER_RECIPIENT, mailbox),
            (AWAITED_PER_ITEM, item),
        )
        # A notice that is refused here does not use up the other limits.
        await gather(self._throttle.check(*each) for each in counters)
        for each in counters:
            await self._throttle.take(*each)


def _counters(
    purpose: str, item: str, recipient: str, client_address: str
) -> list[tuple[Limit, str]]:
    """Return the counters of a mail. The first two are those of its recipient."""
    mailbox = mailbox_of(recipient)
    keys = {
        PER_RECIPIENT_HOUR: mailbox,
        PER_RECIPIENT: mailbox,
        PER_CLIENT: client_key(client_address),
        PER_ITEM: item,
        PER_PURPOSE: "",
    }
    return [(limit, f"{purpose}/{key}") for limit, key in keys.items()]


def mailbox_of(address: str) -> str:
    """Normalize a mail address, so that spellings that commonly reach one mailbox are equal."""
    local, _, domain = address.casefold().rpartition("@")
    name = local.strip('"').partition("+")[0].replace(".", "")
    return f"{name}@{domain.rstrip('.')}"
