"""The expiry and the password of public links: setting them, and checking a visitor's password."""

from __future__ import annotations

import hmac
from datetime import date, tzinfo
from typing import Any, Final

from attrs import frozen
from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from penncloud.platform.cache import ENTRY_BYTES, Cache
from penncloud.platform.connections.connection_table import client_key
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import KeyedLock, exclude_other_workers
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.throttle import Limit
from penncloud.services.formats.times import day_message
from penncloud.services.identity.links.link import AnyLink, PublicLink, expiry_for
from penncloud.services.identity.passwords import MAX_BYTES, TOO_LONG
from penncloud.services.identity.services import IdentityServices

# Stands for a link's password in Nextcloud's apps. It opens no link, because older releases have stored it
# as the password when an app sent it back.
PASSWORD_PLACEHOLDER: Final = "***"
# Stands for a typed password in a merge. A stored one is named by its salted hash.
_NEW_PASSWORD: Final = "new"
# Wrong passwords for one link from one address or IPv6 network.
_PASSWORD_LIMIT: Final = Limit("link-password", events=10, window_s=600)
_MAX_REMEMBERED: Final = 1000


@frozen(kw_only=True)
class Limits:
    """A user's change of a link's expiry and password. UNSET keeps a limit; None and "" remove it.

    zone: in which `last_day` ends, by default that of the user.
    allows_past: a day in the past ends the link, instead of being refused.
    base: what the user's form has shown, see `limits_of`.
    """

    last_day: date | UnsetType | None = UNSET
    password: str | UnsetType = UNSET
    zone: tzinfo | None = None
    allows_past: bool = False
    base: Base = NO_BASE

    @property
    def typed(self) -> dict[str, Any]:
        """The given values, for a merge with `limits_of`."""
        typed = {"last_day": self.last_day, "password": self.password and _NEW_PASSWORD}
        return {name: value for name, value in typed.items() if value is not UNSET}

    async def apply(
        self, services: IdentityServices, user: str, link: AnyLink, refusal: type[PennCloudError]
    ) -> AnyLink:
        """Return a link with these limits. Raises `refusal` and EditConflict."""
        stored = limits_of(link)
        merged = stored | self.base.merge(self.typed, stored)
        # Clients also send the unchanged day of an expired link.
        if merged["last_day"] != link.last_day:
            link = replace(link, expires=await self.expiry(services, user, refusal))
        if merged["password"] != link.password_hash:
            link = replace(link, password_hash=await self._hash(services, user, refusal))
        return link

    async def expiry(
        self, services: IdentityServices, user: str, refusal: type[PennCloudError]
    ) -> float | None:
        """Return the Unix time at which `last_day` ends, for a link or a share. Raises `refusal`."""
        if not (day := self.last_day):
            return None
        zone = self.zone or (await services.people.get(user)).zone
        end = expiry_for(day, zone)
        if not self.allows_past and end <= services.environment.now():
            raise refusal(
                tr("the last day {day} is in the past (in {zone})", day=day_message(day), zone=zone)
            )
        return end

    async def _hash(
        self, services: IdentityServices, user: str, refusal: type[PennCloudError]
    ) -> str:
        password = self.password or ""
        if len(password.encode()) > MAX_BYTES:
            raise refusal(TOO_LONG)
        if password == PASSWORD_PLACEHOLDER:
            raise refusal(tr("choose another password than “{password}”", password=password))
        return await services.accounts.passwords.hash(password, client=user) if password else ""


SAME_LIMITS: Final = Limits()


def limits_of(link: PublicLink | None) -> dict[str, Any]:
    """Return the values for the `Base` of a form with a link's limits."""
    return {"last_day": link and link.last_day, "password": link.password_hash if link else ""}


class LinkPasswords:
    """Verifies the passwords of public links, with a rate limit.

    Clients send the password with each request, so correct ones are cached as HMACs under a random key.
    """

    def __init__(self, services: IdentityServices) -> None:
        self._environment = services.environment
        self._throttle = services.throttle
        self._attempts = KeyedLock(services.environment.reactor)
        self._passwords = services.accounts.passwords
        self._key = services.environment.entropy(32)
        self._correct: Cache[bytes, bool] = Cache("link_passwords", _MAX_REMEMBERED * ENTRY_BYTES)

    async def verify(self, link: PublicLink, password: str, address: str) -> bool:
        """Return whether a visitor has sent the password of a link. Raises TooManyAttempts."""
        if password == PASSWORD_PLACEHOLDER:
            return False
        visitor = f"{link.token} {client_key(address)}"
        await self._throttle.check(_PASSWORD_LIMIT, visitor)
        digest = hmac.digest(
            self._key, f"{visitor} {link.password_hash} {password}".encode(), "sha256"
        )
        if self._correct.get(digest):
            return True
        # Without the locks, parallel guesses would all pass the check before the first one is counted.
        async with (
            self._attempts.hold(visitor),
            exclude_other_workers(self._environment, "link password", visitor),
        ):
            if self._correct.get(digest):
                return True
            await self._throttle.check(_PASSWORD_LIMIT, visitor)
            if not await self._passwords.verify(link.password_hash, password, client=address):
                await self._throttle.add(_PASSWORD_LIMIT, visitor)
                return False
            self._correct.put(digest, True)
            return True
