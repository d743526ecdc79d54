"""System mail (*notices*) that the cloud itself sends, such as invitations and password reset links."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from contextlib import suppress
from html import escape
from typing import Final

from attrs import define
from twisted.internet.defer import Deferred
from twisted.logger import Logger

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import speaking, tr, translate
from penncloud.services.base.mail_causes import ADMINISTRATORS, MailCause
from penncloud.services.cooperation import NoticeSender
from penncloud.services.formats.addresses import NamedAddress, comparable, parse_address
from penncloud.services.identity.appearance import Appearance
from penncloud.services.identity.cloud_settings import CloudSettings
from penncloud.services.identity.people import People
from penncloud.services.mail.addresses.local_addresses import LocalAddresses
from penncloud.services.mail.message.automatic import GENERATED_FIELDS
from penncloud.services.mail.message.compose import Attachment, OutgoingMessage, compose
from penncloud.services.mail.message.login_links import REPLY_TAG, mark_for
from penncloud.services.mail.sending.outbox import Outbox
from penncloud.store.table import Unavailable

_LOGO_ID: Final = "logo@notice"
# The cloud's own links have a line of their own.
_LINK: Final = re.compile(r"^ *(https?://\S+)$", re.MULTILINE)


def _letter(text: str, appearance: Appearance, *, has_logo: bool) -> str:
    """Format a notice's text as HTML, below the organisation's logo and name."""
    style = "max-height: 32px; vertical-align: middle"  # Webmail overrides the attribute.
    logo = f'<img src="cid:{_LOGO_ID}" alt="" height="32" style="{style}"> '
    head = f"font-size: 18px; padding-bottom: 12px; border-bottom: 3px solid {appearance.colour}"
    body = _LINK.sub(rf'<a href="\1" style="color: {appearance.fill}">\1</a>', escape(text))
    return (
        '<div style="max-width: 600px; font-family: sans-serif; line-height: 1.5">'
        f'<p style="{head}">{logo if has_logo else ""}<b>{escape(appearance.name)}</b></p>'
        f'<p dir="auto" style="word-break: break-word">{"<br>".join(body.splitlines())}</p></div>'
    )


async def _only[T](item: T) -> AsyncIterator[T]:
    yield item


@define
class Notices(NoticeSender):
    """Sends notices from `postmaster` at the cloud's domain."""

    _environment: Environment
    _outbox: Outbox
    _addresses: LocalAddresses
    _settings: CloudSettings
    _people: People
    _log = Logger()

    async def send(
        self,
        address: str,
        subject: str,
        text: str,
        token: str = "",
        *,
        cause: MailCause = ADMINISTRATORS,
        reply_to: str = "",
    ) -> None:
        """Send a notice, translated for the recipient. With a `token`, a repeated call has no effect."""
        recipient = parse_address(address)
        domain = self._addresses.domain
        await self._settings.refresh()
        appearance, logo = self._settings.appearance, None
        sender = appearance.name
        if cause.writer:
            writer = await self._people.get(cause.writer)
            sender = tr("{name} via {cloud}", name=writer.label, cloud=appearance.name)
        with speaking(cause.locale or await self._addresses.locale_of(recipient, cause.writer)):
            sender, title, text = translate(sender), translate(subject), translate(text)
        mark = mark_for(text)
        if cause.writer and not reply_to:
            reply_to = f"{self._addresses.renamed.username(cause.writer)}{REPLY_TAG if mark else ''}@{domain}"
        with suppress(Unavailable):  # The notice may be about that very failure.
            logo = (await self._settings.logo()).get("logo.png")
        is_designed = logo or appearance.has_own_colour
        message = OutgoingMessage(
            sender=NamedAddress(sender, f"postmaster@{domain}"),
            to=(NamedAddress("", self._addresses.renamed.with_username(address)),),
            subject=title,
            text=text,
            date=self._environment.now(),
            message_id=f"<{self._environment.entropy(16).hex()}{mark}@{domain}>",
            extra=(*GENERATED_FIELDS, ("Reply-To", comparable(reply_to)))
            if reply_to
            else GENERATED_FIELDS,
            html=_letter(text, appearance, has_logo=bool(logo)) if is_designed else "",
            images=_only(Attachment("logo.png", "image/png", _only(logo), _LOGO_ID))
            if logo
            else None,
        )
        boundary = self._environment.entropy(16).hex() if is_designed else "notice"
        await self._outbox.send_notice(
            recipient, compose(message, boundary), token, cause=cause, subject=subject
        )

    def send_to_user(self, name: str, subject: str, text: str) -> None:
        """Send a notice to a user of the cloud in the background. Errors are logged."""
        sending = Deferred.fromCoroutine(
            self.send(
                self._addresses.renamed.address(name), subject, text, cause=MailCause((name,))
            )
        )
        sending.addErrback(
            lambda failure: self._log.failure("cannot send a notice to {name}", failure, name=name)
        )
