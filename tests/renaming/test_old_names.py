"""Crawls a cloud whose users were all renamed before they did anything, and searches for their old names.

The old names contain a word that occurs nowhere else, and the new ones are those of the rights table.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from contextlib import redirect_stderr, redirect_stdout
from functools import cache
from io import StringIO

from attrs import evolve
from twisted.trial.unittest import SynchronousTestCase

from tests.harness.memory_connector import MemoryConnector
from tests.rights.attempts import Attempt
from tests.rights.rows import FEATURES
from tests.rights.rows.mail import OWN
from tests.rights.servers import Servers
from tests.rights.table import ADMIN, ANONYMOUS, EDITOR, GUEST, OWNER
from tests.rights.ways import begin
from tests.rights.world import PASSWORD, World
from tests.tiers import second_tier

OLD = "quondam"
# Ids that nobody sees, and that do not become part of a page's URL.
_IDS = re.compile(
    r'\s(?:id|for|value|aria-(?:labelledby|controls)|data-[\w-]+)=\\?"[^"]*"|<meta name="user"[^>]*>'
    r'|"(?:id|key|share)": ?"[^"]*"'
)
# Uses of an old name that have to stay, and why.
_INTENDED = {
    "the old address still gets mail": rf'(?:Mail to |"subject": ?"){OLD}',
    "a preview of a rename lists the old logins": rf'(?:accept|working, and|"subject": ?") ?{OLD}',
    "an opaque code, and positions in a list or the trash": rf"(?:code=code-|after=|\.home\.){OLD}",
    "credentials": rf"(?:penncloud_|penncloud_session=){OLD}",
    "a new profile of a device must replace the old one": rf"(?:\.penncloud\.|/principals/){OLD}",
}
# The requests whose responses may have an old name, and why.
KEEP_OLD_NAMES = {
    "the user can still send from the old address": (
        r"/mail/(settings|compose|merges$|drafts/|inbox/1/(edit|forward|reply))"
    ),
    "stored data": r"/(account|users/\w+|groups/\w+)/export$|/admin/cells|/jobs",
    "the log is searchable by both": r"/audit",
    "ids that apps and scripts store": (
        r" /(ocs/|session$|offline/|notifications/state|chat/status|.*/pre_auth)"
    ),
}

# These rows spell out an id that the cloud issues.
_HAS_KEY = re.compile(r"/offline/items/mail|&base=x:y")

COMMANDS = (
    "user list",
    "group list",
    "group show lab",
    "alias list",
    "channel list",
    "channel show general",
    "link list",
    "guest list",
    "share list owner",
    "share access owner /Project",
    "folder activity owner /Project",
    "calendar list editor",
    "notification list editor",
    "oidc list",
    "move list",
    "user delete owner --transfer-to editor --dry-run",
    "user disable manager --dry-run",
    "group remove lab editor --dry-run",
)


class _RenamedWorld(World):
    def add_user(self, user: str) -> None:
        super().add_user(f"{OLD}-{user}")
        renaming = self.servers.cloud.renaming
        self.servers.wait(renaming.rename(ADMIN, f"{OLD}-{user}", user, hides_old=True))


@cache
def _world() -> World:
    return _RenamedWorld(FEATURES)


def _started() -> Servers:
    servers = Servers(_world().present)
    servers.wait(servers.cloud.settings.refresh())
    return servers


def _attempts(*roles: str) -> Iterator[Attempt]:
    """Yield the allowed attempts at all rows without a preparation, by the holder and other roles."""
    for section in (section for feature in FEATURES for section in feature.SECTIONS):
        rows = [row for row in section.rows if not (row.given or row.then)]
        for thing in section.things:
            found = (Attempt(thing, x, role) for x in rows for role in {thing.holder, *roles})
            yield from (each for each in found if each.is_allowed)


def _faults(place: str, text: str) -> set[str]:
    if re.search("|".join(KEEP_OLD_NAMES.values()), place):
        return set()
    text = re.sub("|".join(_INTENDED.values()), "", _IDS.sub("", text))
    starts = (each.start() for each in re.finditer(OLD, text, re.IGNORECASE))
    return {f"{place[:70]}: {text[max(0, at - 45) : at + 35]!r}" for at in starts}


def _faults_of_request(servers: Servers, attempt: Attempt) -> set[str]:
    thing, row, world = attempt.thing, attempt.row, _world()
    request, *values = (
        world.fill(each, thing, thing.user(attempt.role))
        for each in (row.request, *row.headers.values())
    )
    login = world.login(attempt.role, thing, row.scope)
    headers = dict(zip(row.headers, values, strict=True))
    answer = begin(servers, login, request, headers).finish()
    if attempt.role == thing.holder and not (
        answer.is_ok or row.status or _HAS_KEY.search(request)
    ):
        return {f"{request[:100]} fails with the new name: {answer.summary}"}
    return _faults(request, answer.text)


def _faults_of_news(cells) -> set[str]:
    """Return the old names in the mails and notifications among some cells."""
    faults = set()
    for row, column, value in cells:
        if row.startswith(b"notifications/") and column.startswith(b"new/") and value:
            shown = json.loads(value)
            faults |= _faults("notification", f"{shown['title']} {shown['text']} {shown['url']}")
        elif value and re.search(rb"(?m)^Subject: ", value):
            faults |= _faults("mail", value.decode(errors="replace").replace("=\r\n", ""))
    return faults


@second_tier
class OldNameTests(SynchronousTestCase):
    def assert_none(self, faults):
        self.assertEqual(len(faults), 0, "\n".join(sorted(faults)))

    def test_pages_and_responses(self):
        servers = _started()
        reads = [x for x in _attempts(EDITOR, GUEST, ANONYMOUS) if x.row.request.startswith("GET ")]
        self.assertGreater(len(reads), 500)
        self.assert_none({x for each in reads for x in _faults_of_request(servers, each)})

    def test_changes_and_the_news_that_they_cause(self):
        posts = [each for each in _attempts() if each.row.request.startswith("POST ")]
        # Each needs new servers, so a row is tried only on its first thing.
        changes = {each.row.request: each for each in reversed(posts)}.values()
        self.assertGreater(len(changes), 200)
        faults = set()
        for each in changes:
            servers = _started()
            faults |= _faults_of_request(servers, each) | _faults_of_news(servers.table.written)
        self.assert_none(faults)

    def test_mails_and_notifications(self):
        rows = _world().present.rows.items()
        cells = [(row, col, x) for row, cells in rows for col, (_, x) in dict.items(cells)]
        self.assertTrue(any(b"shared the folder" in value for _, _, value in cells))
        self.assert_none(_faults_of_news(cells))

    def test_logins_refuse_a_hidden_name(self):
        login = _world().login(OWNER, OWN, "")
        for request in (
            "OPTIONS /dav",
            "IMAP LOGIN",
            "SMTP owner@penncloud owner@penncloud Subject: a\r\n\r\n",
        ):
            for name in (OWNER, f"{OLD}-{OWNER}"):
                answer = begin(_started(), evolve(login, user=name), request).finish()
                self.assertEqual(answer.is_ok, name == OWNER, f"{name}: {request}")
        for name, status in ((OWNER, 303), (f"{OLD}-{OWNER}", 403), ("unknown", 403)):
            visitor, request = (
                _world().login(ANONYMOUS, OWN, ""),
                f"POST /login name={name}&password={PASSWORD}",
            )
            self.assertEqual(begin(_started(), visitor, request).finish().status, status)

    def test_urls_with_the_old_name_keep_working(self):
        servers, count = _started(), 0
        for each in _attempts(ANONYMOUS, EDITOR):
            request = _world().fill(each.row.request, each.thing, each.thing.user(each.role))
            old = re.sub(r"(?<=[/=])owner(?=[/~])", f"{OLD}-owner", request)
            if old != request and request.startswith("GET ") and not _HAS_KEY.search(request):
                login = _world().login(each.role, each.thing, each.row.scope)
                statuses = [begin(servers, login, x).finish().status for x in (request, old)]
                self.assertEqual(statuses[1], statuses[0], old)
                count += 1
        self.assertGreater(count, 20)

    def test_commands(self):
        connector, faults = MemoryConnector(_started().cloud), set()
        for line in (*COMMANDS, *(f"{x} --json" for x in COMMANDS if "--dry-run" not in x)):
            with redirect_stdout(output := StringIO()), redirect_stderr(output):
                self.assertEqual(connector.call(*line.split()), 0, line)
            faults |= _faults(line, output.getvalue())
        self.assert_none(faults)
