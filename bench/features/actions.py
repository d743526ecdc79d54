"""Carries out a case on servers: its request, the jobs that follow, and a change by somebody else."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial

from bench.features.cases import Case
from penncloud.services.backups.plan.agent_calls import BackupFailed
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.jobs.runner import JobRunner
from tests.cells.scenario import receive
from tests.rights.rows import calendars, chat, contacts, files, forms, group_contacts, mail
from tests.rights.table import ADMIN, Thing
from tests.rights.ways import Answer, begin
from tests.rights.world import COLLEAGUE, World

# Jobs that are due later, such as the end of the trash, have rows of their own.
_SOON_S = 310
_MAX_JOB_RUNS = 2000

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
    "forms": (f"POST {forms.PAGE} q-a=$fresh", (forms.OWN, forms.GROUP)),
}
# The home page, the search and the notifications show all of these.
_GENERAL_SCOPES = "account", "notifications"


class Failed(Exception):
    """The request has not done what its row says, so its time means nothing."""


def prepare(world: World, case: Case) -> Callable[[], int]:
    """Do what precedes a request. Return a function that sends it and returns the size of the answer."""
    row, thing = case.row, case.thing
    taken = ""
    if row.given:
        answer = world.make(thing, row.given)
        taken = answer.find(row.take) if row.take else ""
    fill = partial(world.fill, thing=thing, user=thing.user(case.role), taken=taken)
    request = fill(row.request)
    verb, _, rest = request.partition(" ")
    if verb == "RECEIVE":
        return lambda: receive(world.servers, rest) or 0
    headers = {name: fill(value) for name, value in row.headers.items()}
    login = world.login(case.role, thing, row.scope)
    start = partial(begin, world.servers, login, request, headers)
    if verb in ("IMAP", "SMTP"):  # The login and SELECT have rows of their own.
        return partial(_finish, world, case, start())
    return lambda: _finish(world, case, start())


def _finish(world: World, case: Case, way) -> int:
    row = case.row
    if row.then:
        way.skip_received()
        world.make(case.thing, row.then)
    answer: Answer = way.finish()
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


def run_caused_jobs(world: World, first_write: int) -> int:
    """Run the jobs that the writes from a position on have requested, also those of these jobs.

    Return the number of runs.
    """
    servers = world.servers
    jobs, environment = servers.cloud.jobs, servers.cloud.environment
    runner = JobRunner(jobs, servers.table, environment, "bench", 0)
    end_s, runs = environment.now() + _SOON_S, 0
    due_at: dict[tuple[JobKind, str], float] = {}
    while runs < _MAX_JOB_RUNS:
        for job in dict.fromkeys(_written_jobs(world, first_write)):
            state = servers.wait(jobs.find(*job))
            due_at.pop(job, None)
            if state and state.due is not None and state.due <= end_s and not state.failures:
                due_at[job] = state.due
        first_write = len(servers.table.written)
        if not due_at:
            return runs
        first = min(due_at, key=due_at.__getitem__)
        servers.clock.advance(max(0, due_at.pop(first) - environment.now()))
        with suppress(BackupFailed):  # There is no agent.
            servers.wait(runner.run_now(*first))
        runs += 1
    raise Failed("its jobs do not end")


def _written_jobs(world: World, first_write: int) -> Iterator[tuple[JobKind, str]]:
    kinds = {kind.row: kind for kind in world.servers.cloud.jobs.handlers}
    for row, column, _ in world.servers.table.written[first_write:]:
        if row in kinds and column.startswith(b"job/"):
            yield kinds[row], column.removeprefix(b"job/").decode()
