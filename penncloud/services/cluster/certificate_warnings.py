"""Tells the administrators by mail that the public certificate cannot be renewed.

They get a message after the first failure, a few reminders until the certificate has expired, and a message
when there is a new one. The frontend that changes `_Mailing` first sends it. If it dies, another one
continues with the remaining addresses, so at most one address gets the message twice.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, tzinfo
from functools import partial
from typing import Final

from attrs import define
from msgspec.structs import replace
from twisted.logger import Logger

from penncloud.platform.config import Cluster
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Listed, speaking, tr, translate
from penncloud.platform.i18n.locales import choose_locale
from penncloud.platform.stored import Stored
from penncloud.services.base.records import json_of
from penncloud.services.cluster.certificate_schedule import is_due, read_schedule, renewal_time
from penncloud.services.cluster.certificates import (
    CERTIFICATE_ROW,
    PublicCertificate,
    RenewalState,
    read_certificate,
    read_renewal_state,
)
from penncloud.services.formats.times import local_message
from penncloud.services.identity.accounts import Accounts
from penncloud.services.identity.people import People
from penncloud.services.identity.profiles import Person
from penncloud.services.identity.references import References
from penncloud.services.mail.sending.notices import Notices
from penncloud.store.table import Conflict, Table

# Reminders are sent this many days before the certificate expires.
_REMINDER_DAYS: Final = (14, 7, 3, 1, 0)
# Time after which another attempt is made to send an incomplete mailing.
_SENDING_S: Final = 600.0


class _Mailing(Stored, frozen=True):
    """Delivery state of the latest mail about a certificate. `urgency` is 0 if it announces a new one."""

    certificate: str = ""  # its fingerprint; "" if the cloud has none
    urgency: int = 0
    sent_to: tuple[str, ...] = ()
    retry_at: float | None = None  # Unix time; None if the mailing is complete


_MAILING: Final = CERTIFICATE_ROW.column(
    "warning", json_of(_Mailing), "the latest mail to the administrators"
)


@define
class CertificateWarnings:
    _environment: Environment
    _table: Table
    _cluster: Cluster
    _accounts: Accounts
    _people: People
    _notices: Notices
    _log = Logger()

    async def check(self) -> None:
        """Send a message if one is due. Raises Unavailable."""
        table, now = self._table, self._environment.now()
        # Read this first, so that a server with outdated facts cannot change it.
        stored = await CERTIFICATE_ROW.open(table).read(_MAILING)
        last = stored.value_or(_Mailing())
        state = await read_renewal_state(table) or RenewalState()
        is_sending = last.retry_at is not None
        if state.is_ordering or not (state.error or last.urgency or is_sending):
            return
        if last.retry_at is not None and now < last.retry_at:
            return
        certificate = await read_certificate(table)
        schedule = (await read_schedule(table, certificate))[0] if certificate else None
        fingerprint = certificate.fingerprint if certificate else ""
        is_same = last.certificate == fingerprint
        if state.error and is_due(certificate, self._cluster, now, schedule):
            urgency = 1
            if certificate is not None:
                times = [certificate.expires_at - days * 86400 for days in _REMINDER_DAYS]
                urgency += sum(
                    now >= time for time in (renewal_time(certificate, schedule), *times)
                )
            if is_same and urgency <= last.urgency:
                if not is_sending:
                    return
                urgency = last.urgency
            explanation_url = schedule.explanation_url if schedule else ""
            write = partial(_warning, self._cluster, certificate, state, explanation_url, now)
        elif certificate is not None and (not is_same if last.urgency else is_sending):
            urgency = 0
            write = partial(_all_clear, certificate)
        else:
            return
        sent_to = last.sent_to if is_same and urgency == last.urgency else ()
        mailing = _Mailing(fingerprint, urgency, sent_to, now + _SENDING_S)
        try:
            await self._send(mailing, stored.version, write)
        except Conflict:
            return  # Another server sends it.

    async def _send(
        self, mailing: _Mailing, version: int, write: Callable[..., tuple[str, str]]
    ) -> None:
        """Mail all administrators. `write` returns the subject and body for the reader's time `zone`."""
        save = partial(CERTIFICATE_ROW.open(self._table).put_if_version, _MAILING)
        version = await save(version, mailing)
        addresses = await self._addresses()
        is_complete = bool(addresses)
        for address, person in addresses:
            if address in mailing.sent_to:
                continue
            try:
                await self._notices.send(address, *_written_for(person, write))
            except PennCloudError as error:
                self._log.warn("no mail to {address}: {error}", address=address, error=str(error))
                if error.retryable:
                    is_complete = False
                    continue
            mailing = replace(mailing, sent_to=(*mailing.sent_to, address))
            version = await save(version, mailing)
        if is_complete:
            await save(version, replace(mailing, retry_at=None))

    async def _addresses(self) -> list[tuple[str, Person | None]]:
        """Return every email address of each administrator, paired with its owner.

        All addresses are used because mail clients may reject this cloud's certificate.
        """
        administrators = await self._accounts.administrators()
        people = await self._people.get_many(each.name for each in administrators)
        found: list[tuple[str, Person | None]] = [
            (f"{x.name}@{self._cluster.domain}", people[x.name]) for x in administrators
        ]
        references = References(self._table, self._cluster.domains)
        found += [(await references.recovery_address(x), people[x.name]) for x in administrators]
        found += [(each.strip(), None) for each in self._cluster.acme_email.split(",")]
        unique: dict[str, tuple[str, Person | None]] = {}
        for address, person in found:
            unique.setdefault(address.lower(), (address, person))
        return [each for key, each in unique.items() if key]


def _written_for(person: Person | None, write: Callable[..., tuple[str, str]]) -> tuple[str, str]:
    """Return a mail's subject and body for one recipient. A recovery address does not reveal the language."""
    subject, text = write(zone=person.zone if person else UTC)
    text = Listed.of((text, "\n"), "")
    if person is None or not (person.language or person.browser_languages):
        return subject, text
    with speaking(choose_locale(person.browser_languages, person.language, person.region)):
        return translate(subject), translate(text)


def _warning(
    cluster: Cluster,
    certificate: PublicCertificate | None,
    state: RenewalState,
    explanation_url: str,
    now: float,
    *,
    zone: tzinfo,
) -> tuple[str, str]:
    """Return the subject and the text of a warning."""
    name = cluster.acme_names[0]
    if certificate is None:
        subject = tr("There is no certificate for {name} yet", name=name)
        consequence = tr(
            "Until there is one, browsers and mail clients show warnings or refuse to connect."
        )
    elif now >= certificate.expires_at:
        subject = tr("The certificate for {name} has expired", name=name)
        end = local_message(certificate.expires_at, zone)
        consequence = tr(
            "The current one expired at {end}. Now browsers and mail clients show warnings or "
            "refuse to connect.",
            end=end,
        )
    else:
        end = local_message(certificate.expires_at, zone)
        subject = tr(
            "The certificate for {name} cannot be renewed and expires at {end}", name=name, end=end
        )
        consequence = tr(
            "The current one expires at {end}. After that, browsers and mail clients show "
            "warnings or refuse to connect.",
            end=end,
        )
    time = local_message(max(state.next_at, now), zone)
    paragraphs = [
        tr(
            "PennCloud could not get a new certificate for {names}.",
            names=", ".join(cluster.acme_names),
        ),
        consequence,
        tr("Cause: {reason}", reason=state.error),
        tr("What to do: {remedy}.", remedy=state.remedy),
    ]
    if explanation_url:
        paragraphs.append(
            tr(
                "The certificate authority may revoke the current certificate earlier. It "
                "explains the renewal time at {explanation_url}",
                explanation_url=explanation_url,
            )
        )
    paragraphs.append(
        tr(
            "The next attempt is at {time}. You will get a message when an attempt succeeds. "
            "The command “penncloud doctor” shows the current status.",
            time=time,
        )
    )
    return subject, Listed.of(paragraphs, "\n\n")


def _all_clear(certificate: PublicCertificate, zone: tzinfo) -> tuple[str, str]:
    name, end = certificate.names[0], local_message(certificate.expires_at, zone)
    return (
        tr("There is a new certificate for {name}", name=name),
        tr(
            "PennCloud has got a new certificate for {names}. It is valid until {end}. You do not"
            " have to do anything.",
            names=", ".join(certificate.names),
            end=end,
        ),
    )
