"""Password rules and password hashing (argon2id, RFC 9106)."""

from __future__ import annotations

from typing import Final

from argon2 import PasswordHasher
from argon2.exceptions import InvalidHashError, VerificationError

from penncloud.platform.environment import RunInThread
from penncloud.platform.errors import PennCloudError
from penncloud.services.base.fair_queue import FairQueue

# NIST SP 800-63B recommends a minimum length instead of composition rules.
MIN_CHARACTERS: Final = 8
# Bounds the time that one request can spend on hashing.
MAX_BYTES: Final = 1024
# The first password of `admin` in a cluster that is reachable from its own machine only.
DEFAULT_PASSWORD: Final = "password"
_MAX_CONCURRENT_HASHES: Final = 2


class BadPassword(PennCloudError):
    """The password is not accepted. The message gives the reason to the user."""


def check_password(name: str, password: str) -> None:
    """Raise BadPassword unless `password` is acceptable for the account `name`."""
    if len(password) < MIN_CHARACTERS:
        raise BadPassword(f"Passwords need at least {MIN_CHARACTERS} characters.")
    if len(password.encode()) > MAX_BYTES:
        raise BadPassword(f"Passwords can have at most {MAX_BYTES} bytes.")
    if password.casefold() in (name.casefold(), DEFAULT_PASSWORD):
        raise BadPassword("This password is too easy to guess.")


def default_hasher() -> PasswordHasher:
    """Return a hasher with OWASP's low-memory parameters: 19 MiB, two passes, 20-40 ms per hash."""
    return PasswordHasher(time_cost=2, memory_cost=19 * 1024, parallelism=1)


class Passwords:
    """Hashes and verifies passwords in threads, a few at a time.

    Calls wait in a `FairQueue`, by `client` (a network address, for example) and `account`. Every method
    raises QueueFull (retryable) when the client has too many calls waiting.
    """

    def __init__(self, hash_in_thread: RunInThread, hasher: PasswordHasher | None = None) -> None:
        self._hash_in_thread = hash_in_thread
        self._hasher = hasher or default_hasher()
        self._queue = FairQueue(_MAX_CONCURRENT_HASHES)
        self._dummy_hash = ""

    async def hash(self, password: str, *, client: str = "", account: str = "") -> str:
        """Return the hash to store, including salt and parameters."""
        return await self._queue.run(
            client, account, lambda: self._hash_in_thread(self._hasher.hash, password)
        )

    async def verify(
        self, stored: str | None, password: str, *, client: str = "", account: str = ""
    ) -> bool:
        """Return whether `password` matches the hash `stored`.

        If `stored` is None (no such account), return False after the same time, so that response times do not
        reveal which accounts exist.
        """
        if len(password.encode()) > MAX_BYTES:
            return False
        if stored is None:
            await self.prepare()
        compared = stored or self._dummy_hash
        matches = await self._queue.run(
            client, account, lambda: self._hash_in_thread(self._matches, compared, password)
        )
        return matches and stored is not None

    async def prepare(self) -> None:
        """Compute the hash that `verify` uses for unknown accounts, so that its first use takes no longer."""
        if not self._dummy_hash:
            self._dummy_hash = await self.hash("no account has this password")

    def _matches(self, stored: str, password: str) -> bool:
        try:
            return self._hasher.verify(stored, password)
        except (VerificationError, InvalidHashError):
            return False
