"""Unsubscribes from external mailing lists by `List-Unsubscribe` (RFC 2369) or one-click (RFC 8058)."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from attrs import frozen
from twisted.internet.defer import Deferred, TimeoutError

from penncloud.platform.dns.lookups import DnsClient, LookupFailed, configured_resolver
from penncloud.platform.errors import PennCloudError
from penncloud.platform.http.outside_http import AddressRefused, RequestFailed
from penncloud.platform.i18n import message_of, tr
from penncloud.services.base.rights import Edit
from penncloud.services.base.throttle import Limit
from penncloud.services.common import Common
from penncloud.services.mail.authentication import dkim
from penncloud.services.mail.mailbox.folders import JUNK
from penncloud.services.mail.mailbox.mailbox import Mailbox, MailboxMessage
from penncloud.services.mail.message import list_fields
from penncloud.services.mail.message.headers import Headers, parse_headers

UNSUBSCRIBED: Final = "$Unsubscribed"
_REQUESTS: Final = Limit("unsubscribe", 100, 3600.0)
_TIMEOUT_S: Final = 15.0
_MAX_SIGNATURES: Final = 6
_FIELDS: Final = ("list-unsubscribe", "list-unsubscribe-post")


class CannotUnsubscribe(PennCloudError):
    """The list has not confirmed the request, or none was sent. The message says why."""


@frozen
class Offer:
    """A list's unsubscribe options: a web `link`, or a mail to `address` with `subject` and `text`."""

    link: str = ""
    is_one_click: bool = False
    address: str = ""
    subject: str = ""
    text: str = ""


def offer_of(message: MailboxMessage, headers: Headers) -> Offer | None:
    """Return a message's unsubscribe options. Junk has none: a request would confirm the address."""
    if message.folder == JUNK:
        return None
    links = list_fields.links(headers, "list-unsubscribe")
    link = max(links, key=_is_https, default="")
    is_one_click = _is_https(link) and list_fields.offers_one_click(headers)
    for mail in list_fields.mails(headers, "list-unsubscribe"):
        return Offer(link, is_one_click, mail.address, mail.subject or "Unsubscribe", mail.text)
    return Offer(link, is_one_click) if link else None


def _is_https(uri: str) -> bool:
    return uri.lower().startswith("https://")


class Unsubscribing:
    def __init__(self, common: Common) -> None:
        self._common = common
        self._dns = common.outside.dns

    async def unsubscribe(
        self, user: str, mailbox: Mailbox[Edit], message: MailboxMessage, raw: bytes
    ) -> None:
        """Send the one-click unsubscribe request (RFC 8058) for the message `raw`, and mark the message.

        Raises CannotUnsubscribe, TooManyAttempts.
        """
        headers, body_start = parse_headers(raw)
        offer = offer_of(message, headers)
        if offer is None or not offer.is_one_click:
            raise CannotUnsubscribe(tr("this sender does not offer one-click unsubscribe"))
        await self._common.throttle.take(_REQUESTS, user)
        arrived = message.entry.first_date or message.entry.date
        asking = Deferred.fromCoroutine(self._ask(offer.link, raw, body_start, arrived))
        try:
            await asking.addTimeout(_TIMEOUT_S, self._common.environment.reactor)
        except TimeoutError as error:
            raise CannotUnsubscribe(tr("the server of the list is not responding")) from error
        except AddressRefused as error:
            raise CannotUnsubscribe(tr("the sender has not named a public server")) from error
        except (RequestFailed, LookupFailed) as error:
            raise CannotUnsubscribe(message_of(error)) from error
        mark = frozenset({UNSUBSCRIBED})
        await mailbox.editor.change_flags(message.folder, [message.uid], mark.union)

    async def _ask(self, link: str, raw: bytes, body_start: int, arrived: float) -> None:
        if not await self._is_signed(raw, body_start, arrived):
            raise CannotUnsubscribe(tr("the unsubscribe link has no valid signature"))
        # No private network is allowed, and the client sends no cookies and follows no redirect (3.1).
        http = self._common.outside.http((), "")
        form = {"content-type": "application/x-www-form-urlencoded"}
        answer = await http.request(link, form, list_fields.ONE_CLICK.encode())
        if not 200 <= answer.status < 300:
            raise CannotUnsubscribe(
                tr("the server of the list responded with status {status}", status=answer.status)
            )

    async def _is_signed(self, raw: bytes, body_start: int, arrived: float) -> bool:
        """Return whether DKIM covers both unsubscribe headers (RFC 8058, 4). Raises LookupFailed.

        Authentication-Results does not tell which fields are signed, and imported mail can have any.
        Many signatures expire within days, so the time that counts is when the message has `arrived`.
        """
        environment = self._common.environment
        fields = dkim.split_fields(raw[:body_start])
        names = list(map(dkim.field_name, fields))
        read = [name for name, _ in parse_headers(raw)[0].fields]
        # A signature covers the last field of a name, and the offer can be from any.
        if any(names.count(each) != 1 or read.count(each) != 1 for each in _FIELDS):
            return False
        self._dns = self._dns or DnsClient(configured_resolver(environment.reactor))
        signatures = [each for each in fields if dkim.field_name(each) == "dkim-signature"]
        for field in signatures[:_MAX_SIGNATURES]:
            with suppress(dkim.SignatureError):
                signature = dkim.parse_signature(field)
                if set(_FIELDS) <= set(signature.signed_fields):
                    for key in (await self._dns.texts(signature.dns_name))[:1]:
                        await environment.run_in_thread(
                            _verify, signature, fields, raw[body_start:], key, arrived
                        )
                        return True
        return False


def _verify(
    signature: dkim.Signature, fields: Sequence[bytes], body: bytes, key: str, now: float
) -> None:
    body_hash = dkim.BodyHash(signature.body_canonicalization)
    body_hash.feed(body)
    dkim.verify(signature, fields, body_hash.finish(), key, now)
