"""The credentials for the relay of calls, in the form that coturn's `use-auth-secret` expects. No I/O."""

from __future__ import annotations

import hmac
import re
from base64 import b64encode
from typing import Final

from attrs import frozen

# If a name begins with a letter, coturn takes its first field for the user, and the second for the expiry.
_USERNAME: Final = re.compile(rb"p([0-9a-f]{16}):([0-9]{1,10}):([0-9a-f]{16})")


@frozen
class Ticket:
    """The right to use the relay for one call until a Unix time. The ids have 16 hexadecimal digits."""

    person: str
    expires_at: int
    call: str

    @classmethod
    def issue(cls, secret: str, person: str, expires_at: int, call: str) -> Ticket:
        """Return a ticket whose ids do not reveal the names, because TURN sends it unencrypted."""
        return cls(_pseudonym(secret, person), expires_at, _pseudonym(secret, call))

    @classmethod
    def parse(cls, username: bytes) -> Ticket | None:
        found = _USERNAME.fullmatch(username)
        return cls(found[1].decode(), int(found[2]), found[3].decode()) if found else None

    @property
    def username(self) -> str:
        return f"p{self.person}:{self.expires_at}:{self.call}"

    def password(self, secret: str) -> str:
        return b64encode(hmac.digest(secret.encode(), self.username.encode(), "sha1")).decode()


def _pseudonym(secret: str, name: str) -> str:
    return hmac.digest(secret.encode(), name.encode(), "sha256")[:8].hex()
