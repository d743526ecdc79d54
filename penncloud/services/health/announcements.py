"""The mail and the notification that tell the administrators about problems."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final

from attrs import frozen
from twisted.logger import Logger

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Listed, speaking, tr, translate, trn
from penncloud.platform.stored import Stored
from penncloud.services.base.findings import Finding
from penncloud.services.base.notifications import (
    Notification,
    Settings,
    Source,
    SourceNotifications,
)
from penncloud.services.common import Common
from penncloud.services.health.data_findings import PUBLIC_CERTIFICATE
from penncloud.services.mail.feature import MailFeature

_SOURCE: Final = "health"
_PAGE: Final = "/admin"
_MAX_SUBJECTS: Final = 3

_log = Logger()


class Announcement(Stored, frozen=True):
    """The problems that have begun or ended at one checkup. The random `id` makes sending idempotent."""

    id: str
    time: float
    begun: list[Finding]
    ended: list[Finding]


@frozen
class HealthNotifications(Source):
    """Notifications about problems. They cannot be switched off, but warnings can be dismissed."""

    name = _SOURCE
    kinds = ()

    _common: Common

    async def current(
        self, user: str, stored: Sequence[Notification], settings: Settings
    ) -> SourceNotifications:
        account = await self._common.accounts.get(user) if stored else None
        return (
            SourceNotifications(stored, len(stored))
            if account and account.is_admin
            else SourceNotifications([], 0)
        )


async def announce(common: Common, news: Announcement) -> bool:
    """Notify all administrators, also at their recovery addresses. Return False if a retry is needed."""
    domain = common.cluster.domain
    administrators = await common.accounts.administrators()
    text = Listed.of(map(_line, news.begun or news.ended), "; ")
    title = _title(news.begun, news.ended)
    notification = Notification(
        f"{_SOURCE}/{news.id}",
        _SOURCE,
        title,
        text if news.begun else tr("It was: {text}", text=text),
        _PAGE,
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
        subject = Listed.of((f"[{domain}]", _title(begun, ended)), " ")
        body = _body(begun, ended, common.http.lb_url.rstrip("/"))
        recovery = {await common.references.recovery_address(x): x.name for x in administrators}
        users = {address.lower(): name for address, name in recovery.items() if address}
        users |= {f"{each.name}@{domain}": each.name for each in administrators}

        async def send(address: str) -> None:
            with speaking(await common.locales.of(users[address])):
                texts = translate(subject), translate(body) + "\n"
            await common.feature(MailFeature).notices.send(
                address, *texts, f"{_SOURCE}/{news.id}/{address}"
            )

        steps += [(each, partial(send, each)) for each in sorted(users)]
    is_done = True
    for recipient, step in steps:
        try:
            await step()
        except PennCloudError as error:
            _log.warn("cannot tell {recipient}: {error}", recipient=recipient, error=str(error))
            is_done = is_done and not error.retryable
    return is_done


def _title(begun: Sequence[Finding], ended: Sequence[Finding]) -> str:
    parts: list[str] = []
    if begun:
        subjects, is_bad = _subjects(begun), any(each.level == "bad" for each in begun)
        parts.append(
            tr("Problem: {subjects}", subjects=subjects)
            if is_bad
            else tr("Warning: {subjects}", subjects=subjects)
        )
    if ended:
        parts.append(tr("Resolved: {subjects}", subjects=_subjects(ended)))
    return Listed.of(parts, ". ")


def _line(finding: Finding) -> str:
    return Listed.of((finding.message("subject"), finding.message("text")), ": ")


def _item(text: str) -> str:
    return Listed.of(("*", text), " ")


def _problem(finding: Finding, origin: str) -> str:
    lines = [_item(_line(finding))]
    if finding.advice:
        lines.append(tr("What to do: {advice}", advice=finding.message("advice")))
    if finding.help:
        lines.append(tr("Help: {url}", url=origin + finding.help))
    return Listed.of(lines, "\n  ")


def _subjects(findings: Sequence[Finding]) -> str:
    subjects = list(dict.fromkeys(each.message("subject") for each in findings))
    more = len(subjects) - _MAX_SUBJECTS
    names = Listed.of(subjects[:_MAX_SUBJECTS], ", ")
    return (
        trn("{names} and {count} more", "{names} and {count} more", more, names=names)
        if more > 0
        else names
    )


def _body(begun: Sequence[Finding], ended: Sequence[Finding], origin: str) -> str:
    parts: list[str] = []
    if begun:
        parts.append(tr("PennCloud found the following:"))
        parts += [_problem(each, origin) for each in begun]
        parts.append(
            tr("You will not get a reminder, but you will get a message when it is resolved.")
        )
    if ended:
        parts.append(tr("Now resolved:"))
        parts += [
            _item(
                tr(
                    "{subject} (it was: {text})",
                    subject=each.message("subject"),
                    text=each.message("text"),
                )
            )
            for each in ended
        ]
    url = origin + _PAGE
    parts.append(tr("{url} and the command “penncloud doctor” show the current status.", url=url))
    return Listed.of(parts, "\n\n")
