"""Invites guests and logs them in.

A guest proves their mail address with a single-use code that is mailed to it. The link in that mail contains
the same code.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from typing import Final, NamedTuple
from urllib.parse import urlencode

from attrs import frozen
from msgspec.structs import replace
from twisted.internet.defer import Deferred
from twisted.logger import Logger

from penncloud.platform.connections.connection_table import client_key
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Listed, tr
from penncloud.platform.i18n.locales import NEUTRAL, reader_locale
from penncloud.services.base.concurrency import gather, gather_limited, retry_on_conflict
from penncloud.services.base.declarations import GuestItem
from penncloud.services.base.mail_causes import MailCause
from penncloud.services.base.notifications import Notification
from penncloud.services.base.records import UNKNOWN, name_of
from penncloud.services.base.rights import SYSTEM, Actor
from penncloud.services.base.throttle import Limit, TooManyAttempts
from penncloud.services.formats.addresses import BadAddress, ascii_domain, comparable, parse_address
from penncloud.services.identity.accounts import find_account, find_identity
from penncloud.services.identity.cloud_settings import find_admitted_guest
from penncloud.services.identity.guests.codes import GuestCode, GuestCodes
from penncloud.services.identity.logins.credential_issuer import AccessNotifications
from penncloud.services.identity.logins.sessions import Session
from penncloud.services.identity.logins.ways import Client
from penncloud.services.identity.profiles import PROFILE, BadProfile, Person, check_full_name
from penncloud.services.identity.rows import (
    GUEST,
    GUEST_INDEX_ROW,
    GUEST_NAMES,
    USER_ROWS,
    Guest,
    find_guest,
    new_guest_name,
)
from penncloud.services.identity.services import IdentityServices
from penncloud.services.identity.user_names import bare_address, user_name

LOGIN_PATH: Final = "/guest/login"
_DAY_S: Final = 86_400.0
INVITATION_S: Final = 7 * _DAY_S
# As long as the limits of `StrangerMail`. So a stranger who uses them up leaves the guest with a valid code.
CODE_S: Final = _DAY_S
NEW_GUESTS: Final = Limit("new-guests", 100, _DAY_S)
MAILS_OF_INVITER: Final = Limit("guest-mails", 300, _DAY_S)
MAILS_TO_GUEST: Final = Limit("mails-to-guest", 20, _DAY_S)
CODE_REQUESTS: Final = Limit("guest-codes", 100, 3600.0)
# The purposes for `StrangerMail`.
_CODES: Final = "guests"
_REQUESTS: Final = "guest-requests"
_MAX_ADDRESS_BYTES: Final = 254  # RFC 5321 4.5.3.1.3
_MAX_TITLE_CHARS: Final = 100
_AT_ONCE: Final = 16
_log: Final = Logger()


class CodeRequest(NamedTuple):
    """The normalized address that a login code was requested for, and whether a guest would get it."""

    address: str
    is_within_limits: bool


class CannotInvite(PennCloudError):
    """The address cannot be given access. The message gives the reason to the user."""


@frozen(eq=False)
class Guests:
    """Finds, invites and logs in guests. Methods accept addresses as typed, and raise Unavailable."""

    _services: IdentityServices
    codes: GuestCodes
    _send: Callable[[str, str, str, MailCause], Awaitable[None]]  # address, subject, text and cause

    async def get(self, name: str) -> Guest | None:
        """Return the guest with a name, even if the access has ended."""
        return await find_guest(self._services.table, name)

    async def find(self, address: str) -> Guest | None:
        """Return the guest with a mail address, even if their access has ended."""
        try:
            column = GUEST_NAMES[comparable(self.outside_address(address))]
        except CannotInvite:
            return None
        return await self.get(await GUEST_INDEX_ROW.open(self._services.table).get(column, ""))

    async def admitted(self, name: str) -> Guest | None:
        """Return the guest with this name if they may currently log in, else None."""
        return await find_admitted_guest(
            self._services.table, name, self._services.environment.now()
        )

    async def addresses(self, names: Iterable[str]) -> dict[str, str]:
        """Return {name: mail address} for the names that are guests. Show the addresses only to users."""
        found = await gather_limited(_AT_ONCE, map(self.get, dict.fromkeys(names)))
        return {each.name: each.address for each in found if each}

    async def reached(self, name: str) -> list[GuestItem]:
        found = await gather(
            each.reached(name)
            for each in self._services.features
            if self._services.parts.is_on(each.name)
        )
        return [each for items in found for each in items]

    async def may_invite(self, inviter: Actor) -> bool:
        """Return whether somebody may add new guests. Every user may share with existing guests."""
        mode = (await self._services.settings.stored()).guests
        if mode == "off" or inviter is SYSTEM:
            return mode != "off"
        account = await find_account(self._services.table, inviter)
        return bool(account and not account.disabled and (mode == "users" or account.is_admin))

    async def check(self, inviter: Actor, address: str) -> Guest | None:
        """Check that `invite` would succeed, without writing.

        Return the existing guest or None. Raises CannotInvite.
        """
        address = self.outside_address(address)
        if (await self._services.settings.stored()).guests == "off":
            raise CannotInvite(
                tr(
                    "{address} is outside this cloud, and guests are turned off. An administrator "
                    "can turn them on.",
                    address=address,
                )
            )
        if inviter is not SYSTEM and await find_account(self._services.table, inviter) is None:
            raise CannotInvite(tr("Guests cannot invite others."))
        guest = await self.find(address)
        if guest is None and not await self.may_invite(inviter):
            raise CannotInvite(
                tr("Only an administrator can add {address} as a guest.", address=address)
            )
        if guest is not None and guest.has_ended(self._services.environment.now()):
            raise CannotInvite(
                tr(
                    "Access for {address} has ended. Please ask an administrator.",
                    address=address,
                )
            )
        return guest

    async def invite(self, inviter: Actor, address: str, full_name: str = "") -> Guest:
        """Find or create the guest with a mail address. Raises CannotInvite.

        This gives no access and sends nothing: share an item with `Guest.name`, and then call `tell`.
        """
        guest = await self.check(inviter, address)
        if guest is None:
            if inviter is not SYSTEM:
                await self._count_new(inviter)
            guest = await self._create(inviter, self.outside_address(address), full_name)
            if inviter is not SYSTEM:
                await self._services.audit.record(inviter, "add guest", guest.address)
        await self._services.people.follow(guest.name)
        return guest

    async def tell(
        self,
        inviter: Actor,
        name: str,
        title: str,
        path: str,
        site: str = "",
        *,
        details: Sequence[str] = (),
    ) -> bool:
        """Mail a guest a link to an item. Return False if a rate limit is reached or their access has ended.

        A command must pass the cloud's URL as `site`. `details` are additional paragraphs.
        """
        if (guest := await self.admitted(name)) is None:
            return False
        sender = signature = self._services.settings.appearance.name
        cause = MailCause(url="/admin/guests", locale=await self._services.locales.of(name))
        if inviter is not SYSTEM:
            try:
                await self._services.throttle.take(MAILS_TO_GUEST, f"{inviter}/{name}")
                await self._services.throttle.take(MAILS_OF_INVITER, inviter)
            except TooManyAttempts:
                await self._report_unsent(inviter, guest, path)
                return False
            sender = (await self._services.people.get(inviter)).label
            signature = f"{sender} ({self._services.renamed.address(inviter)})"
            locale = await self._services.locales.of(name, inviter=inviter)
            cause = MailCause((inviter,), path, inviter, locale)
        title = " ".join(title.split())[:_MAX_TITLE_CHARS]
        code, url = await self.codes.create(name, INVITATION_S), self._login_url(site)
        await self._mail(
            guest,
            cause,
            tr("{sender} shared “{title}” with you", sender=sender, title=title),
            tr("{sender} shared “{title}” with you. Open it here:", sender=signature, title=title),
            f"{url}?{urlencode({'guest': name, 'code': code, 'next': path})}",
            *details,
            tr(
                "You do not need a password. The link logs you in as a guest, so do not "
                "forward it. It works once, within 7 days. You can always get a new one here:"
            ),
            url,
        )
        return True

    async def request_code(self, typed: str, client_address: str) -> CodeRequest:
        """Mail a login code to an address if it is a guest's. The result does not depend on that.

        Raises CannotInvite, TooManyAttempts.
        """
        address = self.outside_address(typed)
        await self._services.throttle.take(CODE_REQUESTS, client_key(client_address))
        is_within_limits = await self._count_request(address, client_address)
        # The caller does not wait, because the response time would reveal that the guest exists.
        Deferred.fromCoroutine(self._send_code(address, client_address)).addErrback(
            lambda failure: _log.failure("cannot send a code to a guest", failure)
        )
        return CodeRequest(address, is_within_limits)

    async def _count_request(self, address: str, client_address: str) -> bool:
        """Return whether the limits would allow a mail if every requested address were a guest's.

        The mails have their own counters, so that invented addresses cannot keep guests from logging in.
        """
        try:
            await self._services.stranger_mail.admit(
                _REQUESTS, comparable(address), address, client_address
            )
        except TooManyAttempts:
            return False
        return True

    async def _refund(self, guest: Guest, client_address: str, *, is_first_login: bool) -> None:
        """Take a login back from the limits against abuse: it proves that the guest wanted the mail."""
        throttle, mails = self._services.throttle, self._services.stranger_mail
        await throttle.refund(CODE_REQUESTS, client_key(client_address))
        await mails.refund(_REQUESTS, comparable(guest.address), guest.address, client_address)
        await mails.refund(_CODES, guest.name, guest.address, client_address)
        if is_first_login and guest.inviter:
            for limit in (NEW_GUESTS, MAILS_OF_INVITER):
                await throttle.refund(limit, name_of(guest.inviter))

    async def _report_unsent(self, inviter: str, guest: Guest, path: str) -> None:
        """Notify the inviter that a mail to a guest was not sent, at most once a day per guest."""
        day = int(self._services.environment.now() // _DAY_S)
        notification = Notification(
            f"{AccessNotifications.name}/unsent{guest.name}-{day}",
            "access",
            tr("{address} was not emailed about your share", address=guest.address),
            tr("You have reached the daily limit for these emails. The guest still has access."),
            f"{path}#top",  # Otherwise the page on which the user shares would clear it.
        )
        await self._services.notifications.add(inviter, notification)

    async def _send_code(self, address: str, client_address: str) -> None:
        guest = await self.find(address)
        if guest is None or await self.admitted(guest.name) is None:
            return
        try:
            await self._services.stranger_mail.admit(
                _CODES, guest.name, guest.address, client_address
            )
        except TooManyAttempts:
            return
        code = await self.codes.create(guest.name, CODE_S)
        await self._mail(
            guest,
            await self._cause_of_code(guest),
            tr("Log in to {cloud}", cloud=self._services.settings.appearance.name),
            tr("Open this link to log in as a guest:"),
            f"{self._login_url()}?{urlencode({'guest': guest.name, 'code': code})}",
            tr("Or enter this code: {code}", code=code),
            tr(
                "It works once, within a day. If you did not ask for it, you can ignore this email."
            ),
        )

    async def _cause_of_code(self, guest: Guest) -> MailCause:
        """Return whom to notify if a guest's login code mail fails: the inviter, who is responsible.

        The mail has the language of the page that has asked for it.
        """
        account = await find_account(self._services.table, name_of(guest.inviter))
        is_present = account and account.identity == guest.inviter and not account.disabled
        inviter = name_of(guest.inviter) if is_present else ""
        person, locale = await self._services.people.get(guest.name), reader_locale.get()
        if person.language or locale == NEUTRAL:
            locale = await self._services.locales.of(person, inviter=inviter)
        return MailCause((inviter,) if inviter else (), "/", inviter, locale, is_recurring=True)

    async def has_code(self, name: str, code: str) -> bool:
        """Return whether `log_in` would succeed, without using the code up."""
        return await self.codes.check(GuestCode(name, code), Client("")) is not None

    @retry_on_conflict
    async def log_in(
        self, name: str, code: str, *, device: str = "", address: str = ""
    ) -> Session | None:
        """Exchange a code for a session in one mutation. Return None if the code is not valid."""
        proof = await self._services.authenticator.check(GuestCode(name, code), address)
        if proof is None:
            return None
        guest = await self.admitted(name)
        is_first_login = not await self._services.accounts.last_login(name)
        session = await self._services.sessions.start_guest(name, proof.use_up, device, address)
        if guest and session:
            await self._refund(guest, address, is_first_login=is_first_login)
        return session

    def outside_address(self, typed: str) -> str:
        """Normalize a guest's external mail address for storage. Raises CannotInvite."""
        text = bare_address(typed).removesuffix(".")
        is_valid = False
        with suppress(BadAddress):
            domain = ascii_domain(parse_address(text).domain)
            is_valid = "." in domain and not domain.startswith("[") and text.isprintable()
        if "@" in text[1:] and "@" not in user_name(text, self._services.cluster.domains):
            raise CannotInvite(
                tr("{address} belongs to this cloud, so it cannot be a guest.", address=text[:100])
            )
        if not is_valid or len(comparable(text).encode()) > _MAX_ADDRESS_BYTES:
            raise CannotInvite(tr("“{text}” is not an email address.", text=text[:100]))
        return text

    async def _count_new(self, inviter: str) -> None:
        try:
            await self._services.throttle.take(NEW_GUESTS, inviter)
        except TooManyAttempts as error:
            raise CannotInvite(
                tr("You can add at most {limit} guests a day.", limit=NEW_GUESTS.events)
            ) from error

    @retry_on_conflict
    async def _create(self, inviter: Actor, address: str, full_name: str) -> Guest:
        name = await GUEST_INDEX_ROW.open(self._services.table).update(
            GUEST_NAMES[comparable(address)],
            lambda old: old or new_guest_name(self._services.environment.entropy),
        )
        assert name is not None
        if existing := await self.get(name):
            return existing
        by = UNKNOWN if inviter is SYSTEM else await find_identity(self._services.table, inviter)
        guest = Guest(address, self._services.environment.now(), by, name=name)
        profile = Person(full_name=_first_usable(full_name, address.rpartition("@")[0]))
        if inviter is not SYSTEM:  # It applies until the guest's own browser has told its zone.
            known = await self._services.people.get(inviter)
            profile = replace(profile, browser_zone=known.time_zone or known.browser_zone)
        await USER_ROWS.open(self._services.table, name).mutate(
            [GUEST.if_missing(), GUEST.put(guest), PROFILE.put(profile)]
        )
        return guest

    def _login_url(self, site: str = "") -> str:
        return (site or self._services.http.lb_url).rstrip("/") + LOGIN_PATH

    async def _mail(self, guest: Guest, cause: MailCause, subject: str, *paragraphs: str) -> None:
        await self._send(guest.address, subject, Listed.of(paragraphs, "\n\n"), cause)


def _first_usable(*names: str) -> str:
    for each in names:
        with suppress(BadProfile):
            if name := check_full_name(each):
                return name
    return ""
