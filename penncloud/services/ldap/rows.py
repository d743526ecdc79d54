"""The stored records of the LDAP sync, including the links from LDAP entries to accounts and groups.

The account record is authoritative: a person's link is valid only while the account has the same `ldap_id`.
The link is written first, so a crash leaves only invalid links. A group has no such field, so its link is
written after the group, and contains the group's identity.
"""

from __future__ import annotations

from typing import Final

from penncloud.platform.stored import Stored
from penncloud.services.base.findings import Finding
from penncloud.services.base.records import TEXT, Identity, RowKind, digest, json_of
from penncloud.services.ldap.settings import Setup


class PersonLink(Stored, frozen=True, omit_defaults=True):
    """The link from an LDAP person to a local account, with the values last synced to that account.

    former_aliases: the Unix time at which each address was first removed. If several entries list an
    address, it returns to the one that lost it first.
    address: the main address in the directory, unless it belongs to somebody else.
    is_disputed: the directory lists the account's own address for somebody else.
    password_mark: see `logins.password_mark`.
    """

    name: str
    login: str = ""
    full_name: str = ""
    aliases: tuple[str, ...] = ()
    former_aliases: dict[str, float] = {}
    principal_name: str = ""
    given_name: str = ""
    family_name: str = ""
    address: str = ""
    is_disputed: bool = False
    password_mark: str = ""


class GroupLink(Stored, frozen=True, omit_defaults=True):
    """The link from an LDAP group to a local one. For the aliases, see `PersonLink`."""

    name: str
    identity: Identity
    title: str
    aliases: tuple[str, ...] = ()
    former_aliases: dict[str, float] = {}


class Consent(Stored, frozen=True):
    """The risky changes that an administrator has approved for one LDAP sync."""

    links_existing: bool = False  # local accounts and groups go to their namesakes in the directory
    accepts_losses: bool = False  # although so much is missing that it looks like a mistake
    previewed: str = ""  # limits `accepts_losses` to the changes with this `Plan.code`


class Status(Stored, frozen=True):
    """The result of the last LDAP sync. `read_at` is the Unix time of the last complete read, or 0."""

    read_at: float = 0.0
    people: int = 0
    groups: int = 0
    problems: int = 0
    findings: tuple[Finding, ...] = ()


LDAP_ROW: Final = RowKind("ldap", "The LDAP directory, and the accounts and groups that follow it.")
SETUP: Final = LDAP_ROW.column("setup", json_of(Setup), "servers, filters and the bind password")
DRAFT: Final = LDAP_ROW.column("draft", json_of(Setup), "a `setup` whose preview is not confirmed")
CONSENT: Final = LDAP_ROW.column("consent", json_of(Consent), "what only the next run may do")
STATUS: Final = LDAP_ROW.column("status", json_of(Status), "the result of the last run")
WAITING: Final = LDAP_ROW.column(
    "waiting", json_of(tuple[str, ...]), "digests of the removals that wait for confirmation"
)
PEOPLE: Final = LDAP_ROW.columns("person/ID", json_of(PersonLink), "the account for a lasting id")
GROUPS: Final = LDAP_ROW.columns("group/ID", json_of(GroupLink), "the group for a lasting id")
LOGINS: Final = LDAP_ROW.columns(
    "login/DIGEST", TEXT, "the lasting id for a username in the directory", key=digest(32)
)
PRINCIPALS: Final = LDAP_ROW.columns(
    "principal/DIGEST", TEXT, "the lasting id for a `userPrincipalName`", key=digest(32)
)
