"""Calls by which machines are invited, admitted and given certificates, and the token of an invitation.

Besides the errors of `messages`, a call can fail with NO_AUTHORITY: this coordinator does not have the key
that signs certificates. All calls can be repeated.
"""

from __future__ import annotations

import base64
import hashlib
import re
import unicodedata
from typing import Annotated, Final

import msgspec

from penncloud.platform.config import Store
from penncloud.platform.errors import ConfigurationError
from penncloud.store.coordinator.messages import NodeInfo
from penncloud.store.placement.capacity import Space

SECRET_BYTES: Final = 16
DEFAULT_INVITATION_S: Final = 3600
MAX_INVITATION_S: Final = 7 * 86400
# Per call.
MAX_CERTIFICATES: Final = 64
MAX_PORTS: Final = 64

_PREFIX: Final = "pcjoin"
# The digit after the prefix is the position of the token's role, from 1.
_ROLES: Final = ("coordinator", "agent")
_PIN_BYTES: Final = 32
_CHECKSUM_BYTES: Final = 4

Hosts = Annotated[list[Annotated[str, msgspec.Meta(max_length=253)]], msgspec.Meta(max_length=8)]


class Token(msgspec.Struct, frozen=True):
    """An invitation token: coordinator addresses, the hash of the cloud's root certificate, and a secret.

    With PostgreSQL, the servers at these addresses have the `role` of agents.
    """

    coordinators: tuple[str, ...]
    pin: bytes
    secret: bytes
    role: str = "coordinator"

    def __repr__(self) -> str:
        return f"Token({self.coordinators})"

    @property
    def text(self) -> str:
        """The token as one word of lowercase letters and digits: easy to select, and safe in a shell."""
        content = self.pin + self.secret + ",".join(self.coordinators).encode()
        encoded = base64.b32encode(content + _checksum(content))
        return f"{_PREFIX}{_ROLES.index(self.role) + 1}" + encoded.decode().rstrip("=").lower()


def parse_token(text: str) -> Token:
    """Return the token in pasted text, which may be wrapped, quoted or the whole command.

    Raises ConfigurationError.
    """
    plain = unicodedata.normalize("NFKC", text).lower()
    visible = "".join(one for one in plain if unicodedata.category(one)[0] not in "CZ")
    found = re.search(rf"{_PREFIX}([12])([a-z2-7]*)", re.sub(r"[\\>]", "", visible))
    if found is None:
        raise ConfigurationError(
            f"this is not a token: it starts with {_PREFIX}1 or {_PREFIX}2, and is the last word that"
            " `penncloud node invite` prints on a machine of the cloud"
        )
    try:
        decoded = base64.b32decode(found[2].upper() + "=" * (-len(found[2]) % 8))
        content, checksum = decoded[:-_CHECKSUM_BYTES], decoded[-_CHECKSUM_BYTES:]
        end = _PIN_BYTES + SECRET_BYTES
        addresses = content[end:].decode()
    except ValueError:
        addresses = ""
    if not addresses or checksum != _checksum(content):
        raise ConfigurationError("the token is incomplete or mistyped: copy the whole word again")
    role = _ROLES[int(found[1]) - 1]
    return Token(tuple(addresses.split(",")), content[:_PIN_BYTES], content[_PIN_BYTES:end], role)


def _checksum(content: bytes) -> bytes:
    return hashlib.sha256(content).digest()[:_CHECKSUM_BYTES]


def digest_of(secret: bytes) -> str:
    """Return the hash of a random secret, which the coordinators store in its place."""
    return hashlib.sha256(secret).hexdigest()


# -- administrators and the admin console --------------------------------------------------------


class InvitationInfo(msgspec.Struct, frozen=True):
    """An invitation that has not expired. Times are Unix seconds. `machine`: who has used it, or empty."""

    id: str
    by: str
    created: float
    expires: float
    machine: str = ""


class Invite(msgspec.Struct, tag="invite", frozen=True):
    """Call: let one machine join that knows the secret of `digest`; the response is Invited.

    A frontend has to pass on the `password` that the administrator has typed. Errors: TOO_MANY,
    NO_PASSWORD, WRONG_PASSWORD, THROTTLED.
    """

    digest: Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-f]{64}\Z")]
    valid_s: Annotated[float, msgspec.Meta(gt=0, le=MAX_INVITATION_S)]
    by: Annotated[str, msgspec.Meta(max_length=100)]
    password: Annotated[str, msgspec.Meta(max_length=1024)] = ""


class Invited(msgspec.Struct, frozen=True, omit_defaults=True):
    invitation: InvitationInfo
    coordinators: list[str]
    pin: bytes
    role: str = "coordinator"


class ListInvitations(msgspec.Struct, tag="list-invitations", frozen=True):
    """Call: list the invitations; the response is InvitationList."""


class InvitationList(msgspec.Struct, frozen=True):
    invitations: list[InvitationInfo]
    has_password: bool


class RevokeInvitation(msgspec.Struct, tag="revoke-invitation", frozen=True):
    """Call: revoke an invitation; the response is Done, even if it does not exist. Errors: USED."""

    id: str


class SetInvitePassword(msgspec.Struct, tag="set-invite-password", frozen=True):
    """Call: set the password for `Invite`, or remove it if it is empty; the response is Done."""

    password: str


class Done(msgspec.Struct, frozen=True):
    pass


# -- guests --------------------------------------------------------------------------------------


class Check(msgspec.Struct, tag="check", frozen=True):
    """Call: test a token without using it up, and connect to `ports` of `host`; the response is Checked.

    An empty `host` is the address from which the call comes. `attempt` is a secret of the guest, by which it
    can repeat its calls after the token is used up. Errors: WRONG_TOKEN, USED, EXPIRED.
    """

    secret: bytes
    attempt: bytes
    host: Annotated[str, msgspec.Meta(max_length=253)]
    ports: Annotated[
        list[Annotated[int, msgspec.Meta(gt=0, lt=65536)]], msgspec.Meta(max_length=MAX_PORTS)
    ]


class Checked(msgspec.Struct, frozen=True):
    """Response to Check. `seen_host` is the guest's address, and `nodes` are all servers of the cloud."""

    now: float
    version: str
    seen_host: str
    coordinators: list[str]
    nodes: list[NodeInfo]
    unreachable: list[int]
    configuration: bytes
    store: Store = Store()
    is_dual_stack: bool = False  # A machine of the cloud listens on `::`.
    space: Space | None = None


class Admit(msgspec.Struct, tag="admit", frozen=True):
    """Call: redeem a token; the response is Admitted. `keys` are roles with public keys. Errors as Check."""

    secret: bytes
    attempt: bytes
    keys: Annotated[list[tuple[str, bytes]], msgspec.Meta(max_length=MAX_CERTIFICATES)]
    hosts: Hosts


class Admitted(msgspec.Struct, frozen=True):
    """Response to Admit: the machine number, configuration and certificates for a machine that joins.

    `certificates` are in the order of the keys. Only clouds in PostgreSQL send `records_key` and `authority`.
    """

    machine: int
    coordinators: list[str]
    configuration: bytes
    roots: bytes
    certificates: list[bytes]
    records_key: bytes = b""
    authority: dict[str, bytes] = {}


class Withdraw(msgspec.Struct, tag="withdraw", frozen=True):
    """Call: undo a machine's join (Admit), so that its invitation token works again; the response is Done."""

    secret: bytes
    attempt: bytes


# -- machines of the cloud -----------------------------------------------------------------------


class Certify(msgspec.Struct, tag="certify", frozen=True):
    """Call, with a machine's admin certificate: sign keys of its servers; the response is Certified.

    `keys` are by id, and an id begins with its role. Errors: FORBIDDEN.
    """

    keys: Annotated[dict[str, bytes], msgspec.Meta(max_length=MAX_CERTIFICATES)]
    hosts: Hosts


class Certified(msgspec.Struct, frozen=True):
    roots: bytes
    certificates: dict[str, bytes]


class FetchAuthority(msgspec.Struct, tag="fetch-authority", frozen=True):
    """Call: copy the certificate authority from a server that keeps it; the response is AuthorityFiles."""


class AuthorityFiles(msgspec.Struct, frozen=True):
    files: dict[str, bytes]


class RefreshAuthority(msgspec.Struct, tag="refresh-authority", frozen=True):
    """Call, during a CA rotation: copy the certificate authority from server `source`; the response is Done.

    Errors: CONFLICT.
    """

    source: str
