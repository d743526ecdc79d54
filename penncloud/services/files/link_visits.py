"""Checks a public link's password and rights, for pages and WebDAV."""

from __future__ import annotations

import hmac
from typing import Final

from msgspec.structs import replace

from penncloud.platform.cache import ENTRY_BYTES, Cache
from penncloud.platform.connections.connection_table import client_key
from penncloud.services.base.concurrency import KeyedLock, exclude_other_workers
from penncloud.services.base.strictness import allows_more
from penncloud.services.base.throttle import Limit
from penncloud.services.common import Common
from penncloud.services.files.service import Files
from penncloud.services.files.shares.links import PASSWORD_PLACEHOLDER, Link, NoSuchLink

# Wrong passwords for one link from one address or IPv6 network.
_PASSWORD_LIMIT: Final = Limit("link-password", events=10, window_s=600)
_MAX_REMEMBERED: Final = 1000


class LinkPasswords:
    """Verifies the passwords of public links, with a rate limit.

    Clients send the password with each request, so correct ones are cached as HMACs under a random key.
    """

    def __init__(self, common: Common) -> None:
        self._environment = common.environment
        self._throttle = common.throttle
        self._attempts = KeyedLock(common.environment.reactor)
        self._passwords = common.accounts.passwords
        self._key = common.environment.entropy(32)
        self._correct: Cache[bytes, bool] = Cache("link_passwords", _MAX_REMEMBERED * ENTRY_BYTES)

    async def verify(self, link: Link, password: str, address: str) -> bool:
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


async def confirm_link(files: Files, link: Link) -> None:
    """Raise NoSuchLink if a link has ended, has lost a right or has a new password."""
    current = (await files.open_link(link.token)).link
    lost_right = allows_more(replace(link, expires=current.expires), current)
    if lost_right or not link.has_same_use(current):
        raise NoSuchLink
