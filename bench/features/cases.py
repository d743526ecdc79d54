"""What is timed: the rows of the table of rights, a few more requests, the commands and the jobs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from attrs import frozen

from bench.features import commands, jobs
from tests.rights.rows import (
    FEATURES,
    booking,
    calendars,
    chat,
    files,
    forms,
    lists,
    mail,
)
from tests.rights.table import APP, GUEST, HOLD, READER, Proof, Row, Section, Thing, does

# Their holder reaches them as a member of the group.
_OF_GROUP = {files.TEAM, mail.SHARED, chat.GROUP, calendars.GROUP, forms.GROUP, booking.GROUP}
# The reader reaches them through a share with the group.
_SHARED_WITH_GROUP = {files.SHARED, calendars.SHARED}

_SAFE_VERBS = "GET ", "HEAD ", "PROPFIND ", "REPORT ", "SEARCH ", "NOTIFICATION "
# What precedes these requests cannot be repeated.
_PREPARED_ONCE = "GET /oauth/keys", "GET /account/moves", "GET /admin/moves/"
_HOME = "/remote.php/dav/files/$me/"
_ETAG = "<propfind><prop><getetag/></prop></propfind>"
_POST = "From: $me@penncloud\r\nTo: gazette@penncloud\r\nSubject: News\r\n\r\nHello"

# Rights do not depend on what these requests ask for, but their cost does.
_MORE = [
    Section(
        "sync",
        [files.OWN],
        "files",
        [
            does(f"PROPFIND {_HOME}?depth=0 {_ETAG}", HOLD, {"depth": "0"}),
            does(f"PROPFIND {_HOME}", HOLD),
        ],
    ),
    Section("delivery", [mail.OWN], "mail", [does("RECEIVE (owner|lab|info)", HOLD)]),
    Section(
        "post",
        [lists.LIST],
        "mail",
        [does(f"SMTP $me@penncloud gazette@penncloud {_POST}", HOLD)],
    ),
    Section("search", [files.OWN], "account", [does("GET /search?q=(report|zebra|$word)", HOLD)]),
]


@frozen
class Case:
    """A row, tried on one thing by one role."""

    feature: str
    thing: Thing
    role: str
    row: Row

    @property
    def is_refused(self) -> bool:
        return not self.thing.roles(self.row.may)

    @property
    def is_prepared_once(self) -> bool:
        return self.row.request.startswith(_PREPARED_ONCE)

    @property
    def is_safe(self) -> bool:
        """Whether it can be repeated even if it writes, for example to mark something as read."""
        return self.row.request.startswith(_SAFE_VERBS) and not self.row.then

    @property
    def name(self) -> str:
        request = " ".join(self.row.request.split())[:100]
        refused = ", refused" * self.is_refused
        return f"{self.feature}: {request} [{self.role} at {self.thing.name}{refused}]"


def everything() -> list[Case]:
    sections = [
        (feature.__name__.rpartition(".")[2], each)
        for feature in FEATURES
        for each in feature.SECTIONS
    ]
    sections += [(each.name, each) for each in (*_MORE, *commands.SECTIONS, *jobs.sections())]
    return [case for feature, section in sections for case in _cases_of(feature, section)]


def _cases_of(feature: str, section: Section) -> Iterator[Case]:
    for row in section.rows:
        for thing, role in dict.fromkeys(_actors(row, section.things)):
            yield Case(feature, thing, role, row)


def _actors(row: Row, things: Sequence[Thing]) -> Iterator[tuple[Thing, str]]:
    """Yield the first who may do it, and those who may as members of the group."""
    allowed = [thing for thing in things if thing.roles(row.may)]
    if not allowed:
        yield things[0], things[0].holder
        return
    for thing in allowed:
        roles = thing.roles(row.may)
        if thing is allowed[0] or thing in _OF_GROUP:
            yield thing, _usual_role(thing, roles)
        if thing in _SHARED_WITH_GROUP and READER in roles and row.proof is Proof.TEXT:
            yield thing, READER


def _usual_role(thing: Thing, roles: frozenset[str]) -> str:
    if GUEST in roles and len(roles - {APP}) <= 2:  # The thing exists for the guest.
        return GUEST
    return min(roles, key=lambda role: (role != thing.holder, role == APP, role))
