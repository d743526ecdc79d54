"""What the table of rights consists of: roles, things and rows."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from enum import Enum, auto
from functools import cached_property, partial
from itertools import product

from attrs import evolve, field, frozen

# Each of these roles is a user of that name.
OWNER = "owner"  # has things and shares some; is in no group
MANAGER = "manager"
EDITOR = "editor"
READER = "reader"
FORMER = "former"  # was an editor and a manager, and is still logged in
DISABLED = "disabled"  # is editor, manager and administrator, and was logged in
STRANGER = "stranger"
ADMIN = "admin"
DEMOTED = "demoted"  # was an administrator; tries only their rows
# A guest, whose name is `$guest` and whose address is `$guest_address`.
GUEST = "guest"
# These have a credential of the thing's holder.
APP = "app password"  # used in the API
UNSCOPED = "token without the scope"
REVOKED = "revoked"  # an ended session, a revoked token, a deleted app password
# These have no account.
LINK = "link"  # knows the public links, and tries one as a credential
ANONYMOUS = "anonymous"

NOBODY: frozenset[str] = frozenset()
MANAGERS = frozenset({MANAGER, FORMER, DISABLED})
EDITORS = MANAGERS | {EDITOR}
MEMBERS = EDITORS | {READER}
ADMINS = frozenset({ADMIN, DEMOTED, DISABLED})
USERS = MEMBERS | {OWNER, STRANGER, ADMIN}
WITH_GUEST = USERS | {GUEST}
ANYBODY = USERS | {GUEST, APP, UNSCOPED, REVOKED, LINK, ANONYMOUS}
VISITORS = ANYBODY - {DISABLED, REVOKED}  # The forms of an ended session are out of date.
WITHOUT_LOGIN = frozenset({DISABLED, UNSCOPED, REVOKED, LINK, ANONYMOUS})

PASSWORD_SCOPES = ("account", "files", "mail", "chat", "calendars", "contacts", "forms")
PASSWORD_SCOPES += ("notifications", "push", "groups", "calls")
SCOPES = (*PASSWORD_SCOPES, "forwarding", "tokens", "admin")

READ, EDIT, MANAGE = "read", "edit", "manage"
VISIT = "visit"  # with the link that the role has made or was given
HOLD = "hold"  # only the holder

_CHOICE = re.compile(r"\(([^()]*\|[^()]*)\)")


@frozen(eq=False)
class Thing:
    """Something that rights protect.

    holder: the user who has made it.
    rights: the roles for each right, before `ended` lost theirs.
    """

    name: str
    holder: str
    rights: Mapping[str, frozenset[str] | set[str]]
    ended: frozenset[str] = frozenset({FORMER, DEMOTED})

    @property
    def word(self) -> str:
        """A word in its contents for which everybody can search."""
        return "find" + self.name.replace("_", "")

    @cached_property
    def secret(self) -> str:
        """A word in its contents that only those with the right to read may get."""
        return f"secret{self.name.replace('_', '')}x"

    def user(self, role: str) -> str:
        return self.holder if role in (APP, UNSCOPED, REVOKED) else role

    def earlier_roles(self, may: str | frozenset[str]) -> frozenset[str]:
        """Return the roles that had a right before any rights ended."""
        rights = {HOLD: {self.holder}, **self.rights}
        roles = frozenset(rights.get(may, ()) if isinstance(may, str) else may)
        is_by_login = self.holder in roles and ANONYMOUS not in roles
        return roles | {APP, REVOKED} if is_by_login else roles

    def roles(self, may: str | frozenset[str]) -> frozenset[str]:
        """Return the roles that have a right."""
        roles = self.earlier_roles(may)
        if ANONYMOUS in roles:
            return roles
        return roles - {DISABLED, REVOKED} - (NOBODY if STRANGER in roles else self.ended)


class Proof(Enum):
    """What shows that a request has succeeded, besides its status."""

    STATUS = auto()
    TEXT = auto()
    CHANGE = auto()


@frozen
class Row:
    """An operation and who may do it. docs/developing/rights.md explains the fields."""

    proof: Proof
    request: str
    may: str | frozenset[str] | set[str]
    headers: Mapping[str, str] = field(factory=dict)
    shows: str = "$secret"
    status: int = 0
    scope: str = ""
    given: str = ""
    take: str = ""
    then: str = ""
    reveals: bool = False

    def variants(self) -> Iterator[Row]:
        """Yield a row for each choice in `(a|b)`."""
        parts = _CHOICE.split(self.request)
        choices = [each.split("|") if index % 2 else [each] for index, each in enumerate(parts)]
        return (evolve(self, request="".join(each)) for each in product(*choices))


does = partial(Row, Proof.STATUS)
sees = partial(Row, Proof.TEXT)
changes = partial(Row, Proof.CHANGE)


def hears(topic: str, may: str | frozenset[str], then: str) -> Row:
    """Return the row for a live update that follows the holder's request `then`."""
    return sees(f"LIVE {topic}", may, shows=f"event: {topic}\n", then=then)


def finds(kind: str, may: str | frozenset[str] = READ) -> Row:
    """Return the row for a kind of search results."""
    return sees(f"GET (/search|/search/suggestions|/api/v1/search)?q=$word&kind={kind}", may)


def is_notified(kind: str, may: str | frozenset[str] | set[str], shows: str = "$secret") -> Row:
    return sees(f"NOTIFICATION {kind}", may, shows=shows, scope="notifications")


@frozen
class Section:
    """Rows that are tried on each of `things`. The API needs a token with `scope`."""

    name: str
    things: Sequence[Thing]
    scope: str
    _rows: Sequence[Row]

    @property
    def rows(self) -> list[Row]:
        variants = (each for row in self._rows for each in row.variants())
        return [evolve(each, scope=each.scope or self.scope) for each in variants]
