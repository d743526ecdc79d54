"""Password rules and password hashing (argon2id, RFC 9106)."""

from __future__ import annotations

import re
import unicodedata
from contextlib import suppress
from functools import cache
from typing import Final

from argon2 import PasswordHasher
from argon2.exceptions import InvalidHashError, VerificationError

from penncloud.platform.environment import RunInThread
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr, trn
from penncloud.services.base.fair_queue import FairQueue
from penncloud.services.identity import zxcvbn_internals

# NIST SP 800-63B recommends a minimum length instead of composition rules.
MIN_CHARACTERS: Final = 8
# Bounds the time that one request can spend on hashing.
MAX_BYTES: Final = 1024
TOO_LONG: Final = trn(
    "Passwords can have at most {count} byte.",
    "Passwords can have at most {count} bytes.",
    MAX_BYTES,
)
# The first password of `admin` in a cluster that is reachable from its own machine only.
DEFAULT_PASSWORD: Final = "password"
_MAX_CONCURRENT_HASHES: Final = 2
# The list of common passwords leaves out runs and repetitions, such as 87654321 and abababab.
_RUNS: Final = "01234567890 abcdefghijklmnopqrstuvwxyz qwertyuiop asdfghjkl"
_REPETITION: Final = re.compile(r"(?=.{,20}\Z)(.{1,4})\1+")


class BadPassword(PennCloudError):
    """The password is not accepted. The message gives the reason to the user."""


def check_password(name: str, password: str, *, may_be_common: bool = False) -> None:
    """Raise BadPassword unless `password` is acceptable for the account `name`.

    `may_be_common` is for the first administrator of a cloud that other machines cannot reach.
    """
    if len(password) < MIN_CHARACTERS:
        raise BadPassword(
            trn(
                "Passwords need at least {count} character.",
                "Passwords need at least {count} characters.",
                MIN_CHARACTERS,
            )
        )
    if len(password.encode()) > MAX_BYTES:
        raise BadPassword(TOO_LONG)
    if password.casefold() in (name.casefold(), DEFAULT_PASSWORD):
        raise BadPassword(tr("This password is too easy to guess."))
    if not may_be_common and is_common(password.strip()):
        raise BadPassword(
            tr(
                "This password is too easy to guess: it is one of the most common. Try a few "
                "unrelated words."
            )
        )


def is_common(password: str) -> bool:
    password = password.lower()
    if password in _RUNS or password[::-1] in _RUNS or _REPETITION.fullmatch(password):
        return True
    return f"\n{password}\n" in _common_passwords()


@cache
def _common_passwords() -> str:
    """Return those of zxcvbn's 30,000 most common passwords that are long enough, one in each line."""
    passwords = zxcvbn_internals.common_passwords()
    return "\n".join(["", *(each for each in passwords if len(each) >= MIN_CHARACTERS), ""])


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
            client, account, lambda: self._hash_in_thread(self._hasher.hash, _composed(password))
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
        # A stored hash can also be that of the password as it was typed.
        for form in dict.fromkeys((_composed(password), password)):
            with suppress(VerificationError, InvalidHashError):
                return self._hasher.verify(stored, form)
        return False


def _composed(password: str) -> str:
    """Normalize a password, so that both Unicode encodings of an accented letter match (RFC 8265, 4.2)."""
    return unicodedata.normalize("NFC", password)
