"""The mail and the notification that tell the administrators about problems."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final

import msgspec
from attrs import frozen
from twisted.logger import Logger

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.findings import Finding
from penncloud.services.base.notifications import Current, Notification, Settings, Source
from penncloud.services.common import Common
from penncloud.services.health.data_findings import PUBLIC_CERTIFICATE
from penncloud.services.mail.feature import MailFeature

_SOURCE: Final = "health"
_PAGE: Final = "/admin"
_MAX_SUBJECTS: Final = 3

_log = Logger()


class Announcement(msgspec.Struct, frozen=True):
    """The problems that have begun or ended at one checkup. The random `id` makes sending idempotent."""

    id: str
    time: float
    begun: list[Finding]
    ended: list[Finding]


@frozen
class HealthNotifications(Source):
    """Notifications about problems. They cannot be switched off, but warnings can be accepted."""

    name = _SOURCE
    kinds = ()

    _common: Common

    async def current(
        self, user: str, stored: Sequence[Notification], settings: Settings
    ) -> Current:
        account = await self._common.accounts.get(user) if stored else None
        return Current(stored, len(stored)) if account and account.is_admin else Current([], 0)


async def announce(common: Common, news: Announcement) -> bool:
    """Tell all administrators, also at their recovery addresses. Return False if it has to be repeated."""
    domain, notices = common.cluster.domain, common.feature(MailFeature).notices
    administrators = await common.accounts.administrators()
    text = "; ".join(f"{each.subject}: {each.text}" for each in news.begun or news.ended)
    title = _title(news.begun, news.ended)
    notification = Notification(
        f"{_SOURCE}/{news.id}", _SOURCE, title, text if news.begun else f"It was: {text}", _PAGE
    )
    steps: list[tuple[str, Callable[[], Awaitable[None]]]] = [
        (x.name, partial(common.notifications.add, x.name, notification)) for x in administrators
    ]
    # `CertificateWarnings` sends the mail about the public certificate, with reminders before its end.
    begun, ended = (
        [each for each in findings if each.subject != PUBLIC_CERTIFICATE]
        for findings in (news.begun, news.ended)
    )
    if begun or ended:
        subject = f"[{domain}] {_title(begun, ended)}"
        body = _body(begun, ended, common.http.lb_url.rstrip("/") + _PAGE)
        addresses = {f"{each.name}@{domain}" for each in administrators}
        addresses |= {each.recovery_address.lower() for each in administrators} - {""}
        steps += [
            (each, partial(notices.send, each, subject, body, f"{_SOURCE}/{news.id}/{each}"))
            for each in sorted(addresses)
        ]
    is_done = True
    for recipient, step in steps:
        try:
            await step()
        except PennCloudError as error:
            _log.warn("cannot tell {recipient}: {error}", recipient=recipient, error=str(error))
            is_done = is_done and not error.retryable
    return is_done


def _title(begun: Sequence[Finding], ended: Sequence[Finding]) -> str:
    label = "Problem" if any(each.level == "bad" for each in begun) else "Warning"
    parts = [f"{word}: {_subjects(x)}" for word, x in ((label, begun), ("Resolved", ended)) if x]
    return ". ".join(parts)


def _subjects(findings: Sequence[Finding]) -> str:
    subjects = list(dict.fromkeys(each.subject for each in findings))
    more = len(subjects) - _MAX_SUBJECTS
    return ", ".join(subjects[:_MAX_SUBJECTS]) + (f" and {more} more" if more > 0 else "")


def _body(begun: Sequence[Finding], ended: Sequence[Finding], url: str) -> str:
    parts = []
    if begun:
        parts.append("PennCloud has found this:")
        parts += [
            f"* {x.subject}: {x.text}" + (f"\n  What to do: {x.advice}" if x.advice else "")
            for x in begun
        ]
        parts.append("You get no reminder, but a message when it is over.")
    if ended:
        parts.append("This is over:")
        parts += [f"* {each.subject} (it was: {each.text})" for each in ended]
    parts.append(f'{url} and the command "penncloud doctor" show the present state.')
    return "\n\n".join(parts) + "\n"
