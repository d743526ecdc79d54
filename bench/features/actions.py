"""Carries out a case on servers: its request, and a change by somebody else."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from attrs import frozen

from bench.features.cases import Case
from bench.features.commands import Command
from bench.features.jobs import Job
from tests.cells.scenario import receive
from tests.rights.rows import calendars, chat, contacts, files, forms, group_contacts, mail
from tests.rights.servers import Servers
from tests.rights.table import ADMIN, Thing
from tests.rights.ways import Answer, Way, begin
from tests.rights.world import COLLEAGUE, World

_UPLOAD = "PUT /dav/$path/change-$fresh.txt report"
_MESSAGE = f'POST {chat.API}/messages {{"text": "report"}}'
_EVENT = f"POST {calendars.API}/events {calendars.TIMES}"
_CARD = f'POST {contacts.API}/contacts {{"full_name": "Report"}}'
_PROFILE = f'PATCH /api/v1/users/{COLLEAGUE}/profile {{"pronouns": "they $fresh"}}'
# For each scope, a change, and the things that can have it. The first is for rows about other things.
_CHANGES: dict[str, tuple[str, Sequence[Thing]]] = {
    "files": (_UPLOAD, (files.OWN, files.SHARED, files.TEAM)),
    "mail": (mail.ARRIVAL, (mail.OWN, mail.SHARED)),
    "chat": (_MESSAGE, (chat.GENERAL, chat.PRIVATE, chat.GROUP, chat.DIRECT)),
    "calendars": (_EVENT, (calendars.OWN, calendars.SHARED, calendars.GROUP)),
    "contacts": (_CARD, (contacts.BOOK, group_contacts.BOOK)),
    "forms": (f"POST {forms.PAGE} multipart q-a=$fresh&q-file=report", (forms.OWN, forms.GROUP)),
}
# The home page, the search and the notifications show all of these.
_GENERAL_SCOPES = "account", "notifications"


class Failed(Exception):
    """The request has not done what its row says, so its time means nothing."""


@frozen
class _Delivery(Way):
    """`RECEIVE RECIPIENT`: a message from another mail server."""

    _servers: Servers
    _recipient: str

    def finish(self) -> Answer:
        receive(self._servers, self._recipient)
        return Answer(True, 0, "")


# Besides those of the table of rights.
_WAYS: dict[str, Callable[[Servers, str], Way]] = {
    "COMMAND": Command,
    "JOB": Job,
    "RECEIVE": _Delivery,
}


def prepare(world: World, case: Case) -> Callable[[], int]:
    """Do what precedes a request. Return a function that sends it and returns the size of the answer."""
    row, thing = case.row, case.thing
    taken = ""
    if row.given:
        answer = _give(world, thing, row.given)
        taken = answer.find(row.take) if row.take else ""
    fill = partial(world.fill, thing=thing, user=thing.user(case.role), taken=taken)
    verb, _, words = (request := fill(row.request)).partition(" ")
    if verb in _WAYS:
        return partial(_finish, world, case, _WAYS[verb](world.servers, words))
    headers = {name: fill(value) for name, value in row.headers.items()}
    login = world.login(case.role, thing, row.scope)
    start = partial(begin, world.servers, login, request, headers)
    if verb in ("IMAP", "SMTP"):  # The login and SELECT have rows of their own.
        return partial(_finish, world, case, start())
    return lambda: _finish(world, case, start())


def _give(world: World, thing: Thing, request: str) -> Answer:
    verb, _, words = request.partition(" ")
    if verb in _WAYS:
        return _WAYS[verb](world.servers, world.fill(words, thing, thing.holder)).finish()
    return world.make(thing, request)


def _finish(world: World, case: Case, way: Way) -> int:
    row = case.row
    if row.then:
        way.skip_received()
        world.make(case.thing, row.then)
    answer = way.finish()
    is_expected = answer.status == row.status if row.status else answer.is_ok
    if not (is_expected or case.is_refused):
        raise Failed(answer.summary)
    return len(answer.body)


def change(world: World, case: Case) -> None:
    """Change something that the request may have cached."""
    scope = case.row.scope
    for name, (request, things) in _CHANGES.items():
        if scope == name or scope in _GENERAL_SCOPES:
            world.make(case.thing if case.thing in things else things[0], request)
    if scope not in _CHANGES:
        world.send(ADMIN, _PROFILE)
