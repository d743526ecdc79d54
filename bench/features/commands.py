"""A row for each `penncloud` command that works on the data of a cloud, and how it is run."""

from __future__ import annotations

import argparse
import shlex
from collections.abc import Iterator
from contextlib import chdir, contextmanager, redirect_stderr, redirect_stdout
from io import BytesIO, StringIO, TextIOWrapper
from pathlib import Path
from unittest.mock import patch

from bench.directories import temporary_directory
from penncloud.cli._main import parser
from penncloud.platform.errors import PennCloudError
from tests.harness.memory_connector import MemoryConnector
from tests.rights.rows import (
    accounts,
    applications,
    calendars,
    chat,
    console,
    contacts,
    files,
    guests,
    lists,
)
from tests.rights.servers import Servers
from tests.rights.table import HOLD, NOBODY, Row, Section, Thing, does
from tests.rights.ways import Answer, Way
from tests.rights.world import PASSWORD
from tests.services.chat import slack_case

_MACHINES = "works on machines, processes or their disks"
_OTHER_SERVER = "talks to another server"
_BACKUPS = "needs an agent and a target; see bench.backups"
_CHILD = "reads its input in a child process; see bench.moving"
# Commands without a row, also with their subcommands, and why.
NOT_TIMED = {
    **dict.fromkeys(("setup", "up", "join", "down", "upgrade", "install", "agent"), _MACHINES),
    **dict.fromkeys(("status", "doctor", "node", "contents", "address", "lb", "ca"), _MACHINES),
    **dict.fromkeys(("coordinator", "tablet", "lsm", "raft", "mail dkim"), _MACHINES),
    **dict.fromkeys(("backup", "backup-plan", "restore", "recover", "extract"), _BACKUPS),
    **dict.fromkeys(("dns", "mail dns", "ldap", "import imap", "import dav"), _OTHER_SERVER),
    **dict.fromkeys(("import takeout", "import pst"), _CHILD),
    "calendar subscribe": _OTHER_SERVER,
    **dict.fromkeys(("damage", "purge"), "asks the storage servers"),
    "move check": "only waits for the job `move`",
    "kv": "works on cells; see bench.kv",
    "completion": "uses no cloud",
}

_MAIL = "From: zoe@example.org\nSubject: Old\n\nHello\n"
# In the directory in which the commands run.
_FILES = {
    "people.csv": "Email\nnew@example.org\n",
    "moving.csv": "account,login,password\nnewcomer,a,b\n",
    "http.toml": '[http]\noidc_issuer = "https://provider.test"\noidc_client_id = "cloud"\n',
    "old.mbox": f"From zoe Thu Dec 24 09:00:00 2020\n{_MAIL}",
    "maildir/cur/1": _MAIL,
    "maildir/new/2": _MAIL.replace("Old", "New"),
    "folder/imported.txt": "Hello",
    "old.ics": calendars.event("imported"),
    "old.vcf": contacts.CARD,
}
_URL = "--url https://cloud.test"


def _section(thing: Thing, *rows: str | Row) -> Section:
    return Section(
        "commands", [thing], "admin", [_row(x) if isinstance(x, str) else x for x in rows]
    )


def _row(words: str, given: str = "", take: str = "") -> Row:
    return does(f"COMMAND {words}", HOLD, given=given, take=take)


_TRASHED = {"given": "GET /api/v1/team-folders/lab/trash", "take": '"id":"([^"]+)'}
SECTIONS = [
    _section(
        console.CONSOLE,
        "user (add new|passwd newcomer|list|deletions|release gone|export owner out.zip)",
        "user (profile|revoke|disable|admin|quota|app-password|reset-two-factor|unlock) owner",
        f"user (reset owner|invite|import people.csv) {_URL}",
        "user (rename owner other|delete owner --yes)",
        _row("user erase newcomer --yes", console.DELETION),
        "group (create new|delete lab --yes|list|show lab|set lab --description New)",
        "group (add lab stranger|remove lab colleague)",
        "alias (set new newcomer|remove info|list)",
        "(settings|settings --sign-up open|audit|history|job list)",
        _row("job retry backup", console.PLAN),
        "link (list|revoke $link)",
        "oidc (list|link newcomer a --config http.toml)",
        _row("oidc unlink newcomer", console.LINKING),
        "room (set new --title New|remove hall --yes|list)",
        "search owner report",
        "notification (list|clear|settings) owner",
        "mail (queue|log|reports|retry $queued|hold $queued|delete $queued --yes)",
        _row("mail release $queued", "COMMAND mail hold $queued"),
        "mail (forward|filters|spam-filter|reindex|view) owner",
        "mail-provider (list|set google --client-id 1.apps.googleusercontent.com|remove google)",
        "import (mbox owner old.mbox|maildir owner maildir|directory owner folder)",
        "import (calendar owner old.ics|contacts owner old.vcf|slack slack.zip)",
        "move (list|create moving.csv --dav https://old.test)",
        "move (show|start|set --remove lab|switch|left-out|cancel) $move",
        _row("move finish $move", "COMMAND move start $move"),
    ),
    _section(
        accounts.ACCOUNT,
        "token (create owner --scope files|list owner|revoke owner $token)",
        "push (list owner|remove owner $device)",
    ),
    _section(
        lists.LIST,
        "list (show|export|set --no-public) gazette",
        "list (add gazette new@example.org|import gazette people.csv)",
        "list (remove|resume) gazette kim@example.org",
        "list (approve|discard) gazette $post",
    ),
    _section(
        guests.OTHER_GUEST,
        "guest (list|add new@outside.test|remove other@outside.test)",
        f"guest (limit other@outside.test 2030-01-01|promote other@outside.test new {_URL})",
    ),
    _section(
        files.TEAM,
        "folder (activity manager /$path|trash manager lab|reindex lab)",
        _row("folder (restore|purge) manager lab $taken", **_TRASHED),
        "share (list manager|access manager /$path/a.txt)",
        "share (add manager /$path stranger|remove manager /$path/a.txt newcomer)",
        "note (show manager /$path/together.md|save manager /$path/new.md)",
    ),
    _section(
        applications.SETTINGS,
        "app (list|add New --redirect-uri https://new.test/a --all-users)",
        "app (show|set --guests|new-secret|remove) Wiki",
        does("COMMAND app release Wiki editor", NOBODY),  # Nobody has had this name before.
    ),
    _section(
        chat.PRIVATE,
        "channel (list|trash|create new)",
        "channel (show|set --topic New|archive|delete --yes) $word",
        "channel (add $word stranger|remove $word colleague)",
        _row("channel unarchive $word", f"POST {chat.PAGE}/archive"),
        f"webhook (create --user manager $word New {_URL}|list $word|revoke $word $hook)",
    ),
    _section(chat.DELETED, "channel restore $channel"),
    _section(
        calendars.SHARED,
        "calendar (list|subscriptions) owner",
        "calendar (export|shares|delete --yes|link --right busy) owner shared",
        "calendar (share owner shared stranger|unshare owner shared newcomer)",
    ),
]


def declared(above: argparse.ArgumentParser | None = None) -> Iterator[str]:
    """Yield the words of each command."""
    above = above or parser()
    if above.get_default("run"):
        yield above.prog.removeprefix("penncloud ")
    for action in above._actions:
        if isinstance(action, argparse._SubParsersAction):
            for each in action.choices.values():
                yield from declared(each)


@contextmanager
def among_sample_files() -> Iterator[None]:
    with temporary_directory() as directory, chdir(directory):
        for name, text in _FILES.items():
            Path(name).parent.mkdir(parents=True, exist_ok=True)
            Path(name).write_text(text)
        days = {"old": [slack_case.post(1, "Hello")]}
        slack_case.write_zip("slack.zip", slack_case.export_files("penncloud", days))
        yield


class Command(Way):
    """`COMMAND WORDS`, within `among_sample_files`. Its input is a password."""

    def __init__(self, servers: Servers, words: str) -> None:
        Path("out.zip").unlink(missing_ok=True)
        connector = MemoryConnector(
            servers.cloud, directory=servers.cloud.directory, finish=servers.wait
        )
        self._arguments = connector.parse(*shlex.split(words))
        self._arguments.data = "missing"  # not the directory of a real cloud

    def finish(self) -> Answer:
        output, errors = TextIOWrapper(BytesIO(), write_through=True), StringIO()
        typed = TextIOWrapper(BytesIO(f"{PASSWORD}-2\n".encode()))
        with redirect_stdout(output), redirect_stderr(errors), patch("sys.stdin", typed):
            try:
                code = self._arguments.run(self._arguments)
            except PennCloudError as error:
                return Answer(False, 0, str(error))
        written = Path("out.zip").read_bytes() if Path("out.zip").exists() else b""
        body = (output.buffer.getvalue() + written).decode(errors="replace")
        return Answer(not code, 0, body + errors.getvalue())
