"""Tries the table as the successor of a deleted user or group, who has its name and none of its rights."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from attrs import field, frozen

from tests.rights.attempts import Attempt, try_attempts, world
from tests.rights.rows import SECTIONS, calendars, documents
from tests.rights.servers import Servers
from tests.rights.table import (
    ADMIN,
    DISABLED,
    EDIT,
    EDITOR,
    FORMER,
    MANAGER,
    MEMBERS,
    OWNER,
    READ,
    SCOPES,
    STRANGER,
    VISIT,
    Proof,
    Row,
    Section,
    Thing,
)
from tests.rights.ways import Login, begin
from tests.rights.world import COLLEAGUE, log_in

_INVITED = MEMBERS | {OWNER}
_NOTES = Thing("notes_of_meeting", OWNER, {READ: _INVITED, EDIT: _INVITED})
_SECTIONS = [*SECTIONS, Section("audience", [_NOTES], "files", documents.OF_AUDIENCE)]


@frozen
class _Successor(Attempt):
    """Knows the ids and links of `role`, and has the rights of a stranger."""

    _login: Login = field(kw_only=True)

    @property
    def is_allowed(self) -> bool:
        return False

    def login(self) -> Login:
        return self._login

    def may_know(self, thing: Thing) -> bool:
        return STRANGER in thing.roles(READ)

    def is_own(self, owner: str) -> bool:
        return owner == self._login.user


@frozen
class _SuccessorOfHolder(_Successor):
    """Has new things at the addresses of the old ones, so only a secret is a fault."""

    def faults(self, answer, changed) -> Iterator[str]:
        return self.leaks(answer, changed)


def try_as_successor_of_members() -> Iterator[str]:
    """Between them, the two users have had every right that others can give."""
    servers = _servers()
    logins = {name: _replace_user(servers, name) for name in (DISABLED, FORMER)}
    attempts = []
    for thing, row in _rows():
        for name in [each for each in logins if each in thing.earlier_roles(row.may)][:1]:
            if thing.holder != name:
                attempts.append(_Successor(thing, row, name, login=logins[name]))
    return try_attempts(servers.snapshot(), attempts)


def try_as_successor_of_owner() -> Iterator[str]:
    servers = _servers()
    login = _replace_user(servers, OWNER, new_owner=COLLEAGUE)
    attempts = [
        _SuccessorOfHolder(thing, row, OWNER, login=login)
        for thing, row in _rows()
        # Public links pass to the new owner.
        if OWNER in thing.roles(row.may) and row.may != VISIT and _shows_secret(row)
    ]
    return try_attempts(servers.snapshot(), attempts)


def try_as_successor_of_group() -> Iterator[str]:
    """The stranger is the only member and manager of the new `lab`."""
    servers = _servers()
    _delete(servers, "lab", f'POST /api/v1/groups/lab/deletion {{"transfer_to": "{COLLEAGUE}"}}')
    world().add_lab(servers, members=[STRANGER], managers=[STRANGER], readers=[])
    login, attempts = _log_in(servers, STRANGER), []
    for thing, row in _rows():
        if thing.holder == OWNER and EDITOR in thing.roles(row.may):
            attempts.append(_Successor(thing, row, STRANGER, login=login))
        elif thing.holder == MANAGER and _shows_secret(row):
            attempts.append(_SuccessorOfHolder(thing, row, STRANGER, login=login))
    return try_attempts(servers.snapshot(), attempts)


def _rows() -> Iterator[tuple[Thing, Row]]:
    """Yield the rows that a stranger must not use."""
    for section in _SECTIONS:
        for row in section.rows:
            for thing in section.things:
                if STRANGER not in thing.roles(row.may) and not row.given:
                    yield thing, row


def _shows_secret(row: Row) -> bool:
    return row.proof is Proof.TEXT and "$secret" in row.shows and not row.then


def _servers() -> Servers:
    """Return servers on which no right has ended, and the owner has invited to a meeting with notes."""
    servers = Servers(world().earlier)
    people = [f"ATTENDEE:mailto:{each}@penncloud" for each in ("lab", DISABLED)]
    event = calendars.event("meeting", "ORGANIZER:mailto:owner@penncloud", *people)
    send = partial(world().send, thing=_NOTES, servers=servers)
    send(OWNER, f"PUT /calendars/owner/default/meeting.ics {event}")
    notes = send(OWNER, "POST /calendar/default/notes/meeting.ics")
    documents.define(world(), _NOTES, notes.find(documents.ADDRESS), servers)
    send(EDITOR, f"GET {documents.URL}/picture?path=$pasted")
    return servers


def _replace_user(servers: Servers, name: str, new_owner: str = "") -> Login:
    _delete(
        servers, name, f"DELETE /api/v1/users/{name}" + (new_owner and f"?transfer_to={new_owner}")
    )
    world().send(ADMIN, f"POST /admin/add-user name={name}&password=$password", servers=servers)
    return _log_in(servers, name)


def _log_in(servers: Servers, name: str) -> Login:
    """Also use each credential and the search, so that a first use is not taken for a row's change."""
    login = log_in(servers, name, set(SCOPES) - {"admin"})
    for request in ("OPTIONS /dav", "GET /api/v1/account", "GET /search/suggestions?q=find"):
        assert begin(servers, login, request).finish().is_ok
    return login


def _delete(servers: Servers, name: str, request: str) -> None:
    deletions = servers.cloud.deletions
    world().send(ADMIN, request, servers=servers)
    servers.wait(deletions.complete(name))
    if servers.wait(deletions.get(name)):
        world().send(ADMIN, f"POST /api/v1/deletions/{name}/erase", servers=servers)
        servers.wait(deletions.complete(name))
        world().send(ADMIN, f"POST /api/v1/deletions/{name}/release", servers=servers)
    if "transfer_to" in request:  # The new owner has got the address.
        world().send(ADMIN, f"DELETE /api/v1/aliases/{name}", servers=servers)
