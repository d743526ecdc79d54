"""The stored credentials in an account's row, such as sessions, app passwords and reset links.

The modules in `logins` create and check them. `accounts` ends them in the mutation that changes the account.
"""

from __future__ import annotations

import hashlib
from typing import Annotated, Final

from penncloud.platform.stored import Stored
from penncloud.services.base.records import BYTES, Codec, json_of
from penncloud.services.base.strictness import EARLIEST, EITHER, INTERSECTION
from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.table import Table

TOKEN_ID_CHARACTERS: Final = 16


class StoredSession(Stored, frozen=True):
    created: float  # Unix seconds
    expires: Annotated[float, EARLIEST]
    default_password: bool = False
    administrator: bool = False
    device: str = ""  # for example "Firefox on Linux"
    address: str = ""  # of the client at the login
    is_fixed: bool = False  # Not renewed, so the user must log in at the provider again.


class StoredAppPassword(Stored, frozen=True):
    label: str
    created: float  # Unix seconds
    used: float = 0.0  # 0: never
    address: str = ""  # of the client that used it last


class StoredToken(Stored, frozen=True, omit_defaults=True):
    hash: str
    label: str
    scopes: Annotated[tuple[str, ...], INTERSECTION]
    created: float  # Unix seconds
    expires: Annotated[float | None, EARLIEST] = None
    used: float | None = None
    creator: str = ""  # id of a token
    is_revoked: Annotated[bool, EITHER] = False

    @property
    def id(self) -> str:
        return self.hash[:TOKEN_ID_CHARACTERS]


class ResetLink(Stored, frozen=True, omit_defaults=True):
    """A link for choosing a password. Without a `creator`, it was sent to the recovery address."""

    token_hash: str
    expires: float  # Unix seconds
    creator: str = ""  # an administrator, or the user of a command
    authority: str | None = ""  # the creator's `authority_of` at that time
    revokes: bool = False  # Only the previous release reads it. Without it, forwarding stays there.
    is_mailed: bool = False  # in an invitation


class KnownClient(Stored, frozen=True, array_like=True):
    seen: int  # Unix seconds of a login, up to a day before the latest
    has_returned: bool  # It has logged in on more than one day.


class StoredClients(Stored, frozen=True, omit_defaults=True):
    """The browsers and networks from which an account has logged in.

    They are keyed by their marks, see `logins.known_clients`.
    """

    browsers: Annotated[dict[str, KnownClient], INTERSECTION] = {}
    networks: Annotated[dict[str, KnownClient], INTERSECTION] = {}
    # Only the previous release reads it. Without it, that one accepts device tokens that are not listed.
    was_reset: Annotated[bool, EITHER] = False


_TIME: Final[Codec[float]] = Codec("Unix seconds", lambda time: str(time).encode(), float)
_EXPIRIES: Final = json_of(dict[str, float])

SESSIONS: Final = USER_ROWS.columns(
    "session/HASH", json_of(StoredSession), "a session in a browser, by the SHA-256 of its token"
)
LAST_LOGIN: Final = USER_ROWS.column("logins", _TIME, "the start of the latest session")
PASSWORD_SET: Final = USER_ROWS.column(
    "password-set", _TIME, "the latest change of the password, which ends a lockout"
)
PASSWORD_SET_BY_ADMINISTRATOR: Final = USER_ROWS.column(
    "password-set-by-administrator",
    _TIME,
    "the same or an unlock, which also ends a lockout by wrong codes",
)
APP_PASSWORDS: Final = USER_ROWS.columns(
    "app/HASH", json_of(StoredAppPassword), "an app password, by its SHA-256"
)
API_TOKENS: Final = USER_ROWS.columns(
    "token/ID", json_of(StoredToken), "a token for the JSON API, with its SHA-256 and its scopes"
)
RESET_LINK: Final = USER_ROWS.column(
    "reset", json_of(ResetLink), "a link for choosing a new password, and who has created it"
)
GUEST_CODES: Final = USER_ROWS.column(
    "guest-codes",
    _EXPIRIES,
    "until when a guest can log in with a secret code, by its SHA-256",
)
TRUSTED_DEVICES: Final = USER_ROWS.column(
    "trusted-devices",
    _EXPIRIES,
    "until when a device needs no second factor, by the SHA-256 of its token",
)
KNOWN_CLIENTS: Final = USER_ROWS.column(
    "known-clients",
    json_of(StoredClients),
    "hashes of the browsers and networks that have logged in, which strangers cannot lock out",
)
PENDING_LOGINS: Final = USER_ROWS.column(
    "pending-logins",
    _EXPIRIES,
    "until when a client can give the second factor, by the SHA-256 of its token",
)
REVOCATION_ID: Final = USER_ROWS.column(
    "revoked",
    BYTES,
    "random, and new at each revocation; a connection that was opened with another has to end",
)
REVOKING: Final = USER_ROWS.column("revoking", json_of(bool), "exists during a revocation")
PAUSES_ALL: Final = USER_ROWS.column(
    "revoking-all",
    json_of(bool),
    "exists during a revocation that also pauses old shares and links",
)
KEPT_BY_REVOCATION: Final = USER_ROWS.column(
    "revoking-keeps",
    json_of(list[str]),
    "what the user has chosen to keep; it counts only if it has the version of `revoking`",
)


def hash_token(token: str) -> str:
    """Return the hash to store. A random token cannot be guessed, so a SHA-256 is enough."""
    return hashlib.sha256(token.encode()).hexdigest()


async def end_guest_logins(table: Table, name: str) -> None:
    """Delete the codes and sessions of a guest. Raises Unavailable."""
    row = USER_ROWS.open(table, name)
    await row.delete(GUEST_CODES)
    await row.delete_all(SESSIONS)
