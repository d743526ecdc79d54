"""A row for each kind of job, and how jobs are run."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cache

from penncloud.services.backups.plan.agent_calls import BackupFailed
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.jobs.runner import JobRunner
from tests.rights.rows import (
    applications,
    calls,
    chat,
    console,
    files,
    forms,
    guests,
    lists,
    mail,
)
from tests.rights.servers import Servers, Snapshot
from tests.rights.table import HOLD, OWNER, Row, Section, Thing, does
from tests.rights.ways import Answer, Way

# Kinds without a row, and why.
NOT_TIMED = {
    "backup": "needs an agent and a target; see bench.backups",
    "ldap": "talks to another server",
    "other-accounts": "talks to another server",
    "move-fetch": "talks to another server",
    "mail-training": "talks to Rspamd",
    "old-data": "needs the data of an earlier release",
    "owner-migration": "needs the data of an earlier release",
}

# What a request has scheduled for later than this does not count toward its row.
_SOON_S = 310
_MAX_RUNS = 2000

_Job = tuple[JobKind, str]


@cache
def declared() -> Sequence[JobKind]:
    return Servers(Snapshot({})).cloud.jobs.kinds


def _row(job: str, given: str = "") -> Row:
    return does(f"JOB {job}", HOLD, given=given)


def sections() -> list[Section]:
    """A job that every owner or every cloud has gets its row from its declaration."""
    kinds = [each for each in declared() if each.name not in NOT_TIMED]
    general = [_row(f"{each.name} ({OWNER}|lab)") for each in kinds if each.is_per_owner]
    general += [_row(each.name) for each in kinds if each.is_standing]
    rows: dict[Thing, list[Row]] = {
        mail.OWN: [
            *general,
            _row("(mail-log|mail-reports penncloud|damage|stolen-secrets)"),
            _row("(announcement|notifications-push|push-retry|applications-logins) owner"),
            _row("purge (notifications|calendars/owner)"),
            _row("mail-groups ?", "RECEIVE everybody"),
        ],
        files.TEAM: [
            _row("documents-saving $edited", "TYPE /file/document/$edited/socket?"),
            _row(
                "sheets-saving $sheet",
                'PUT /api/v1/cells?path=/$path/together.csv&range=D1 {"values": [[1]]}',
            ),
            _row("files-transfers ?", "POST /file/move folder=$folder&item=:sub&target_path=/"),
        ],
        chat.PRIVATE: [
            _row("(chat-attachments|chat-expiry) $channel"),
            _row("chat-notifications $channel", f'POST {chat.API}/messages {{"text": "@channel"}}'),
        ],
        chat.DELETED: [_row("(chat-trash|chat-deletion) $channel")],
        calls.PAIR: [
            _row(
                "(calls-expiry|calls-ringing) ?",
                'POST /call/c-$channel/sync {"secret": "the-secret-of-a-window"}',
            )
        ],
        forms.OWN: [
            _row("(forms-upkeep $key|forms-trash $trashed)"),
            _row("forms-sheet $key", f"POST {forms.PAGE}/sheet nonce=1"),
        ],
        lists.LIST: [_row("mail-lists gazette", f"POST {lists.API}/held/$post/approval")],
        applications.SETTINGS: [
            _row("applications-logouts $client", f"POST {applications.PAGE}/remove confirm=1")
        ],
        guests.OTHER_GUEST: [_row("guest-removal $other")],
        console.CONSOLE: [
            _row("(former-administrator|invitation-renewal) demoted"),
            _row("deletion gone"),
            _row("delayed-deletion owner", "DELETE /api/v1/users/owner"),
            _row("move ?", "POST /api/v1/moves/$move/steps/start"),
            _row("move-own ?", "POST /account/moves/new place=old.test&login=a&old_password=b"),
            _row("move-expiry $move"),
        ],
    }
    return [Section("jobs", [thing], "admin", each) for thing, each in rows.items()]


class Job(Way):
    """`JOB KIND KEY`, when it is due. The key `?` stands for the one that `given` has scheduled."""

    def __init__(self, servers: Servers, words: str) -> None:
        name, _, key = words.partition(" ")
        [kind] = (each for each in declared() if each.name == name)
        if key == "?":
            keys = [key for each, key in _written(servers, 0) if each == kind]
            assert keys, f"no job {name} was scheduled"
            key = keys[-1]
        self._servers, self._job = servers, (kind, key)
        _wait_until(servers, _due(servers, self._job) or 0)

    def finish(self) -> Answer:
        """The answer has a character for each written cell."""
        before = len(self._servers.table.written)
        _run(self._servers, self._job)
        return Answer(True, 0, "." * (len(self._servers.table.written) - before))


def run_caused(servers: Servers, first_write: int) -> int:
    """Run the jobs that the writes from a position on have scheduled, and those that these schedule.

    Return the number of cells that they write.
    """
    written = servers.table.written
    before, end_s = len(written), servers.cloud.environment.now() + _SOON_S
    due_at: dict[_Job, float] = {}
    for _ in range(_MAX_RUNS):
        for job in dict.fromkeys(_written(servers, first_write)):
            if (due := _due(servers, job)) is not None and due <= end_s:
                due_at[job] = due
            else:
                due_at.pop(job, None)
        first_write = len(written)
        if not due_at:
            return len(written) - before
        first = min(due_at, key=due_at.__getitem__)
        _wait_until(servers, due_at.pop(first))
        with suppress(BackupFailed):  # There is no agent.
            _run(servers, first)
    raise AssertionError("the jobs do not end")


def _written(servers: Servers, first_write: int) -> Iterator[_Job]:
    kinds = {kind.row: kind for kind in servers.cloud.jobs.handlers}
    for row, column, _ in servers.table.written[first_write:]:
        if row in kinds and column.startswith(b"job/"):
            yield kinds[row], column.removeprefix(b"job/").decode()


def _due(servers: Servers, job: _Job) -> float | None:
    state = servers.wait(servers.cloud.jobs.find(*job))
    return state.due if state and not state.failures else None


def _wait_until(servers: Servers, time_s: float) -> None:
    servers.clock.advance(max(0, time_s - servers.cloud.environment.now()))


def _run(servers: Servers, job: _Job) -> None:
    cloud = servers.cloud
    servers.wait(JobRunner(cloud.jobs, servers.table, cloud.environment, "bench", 0).run_now(*job))
