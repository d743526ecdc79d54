"""An operation without its check of a right does not pass mypy."""

import ast
import re
import shutil
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory

from twisted.trial.unittest import SkipTest, SynchronousTestCase

_ROOT = Path(__file__).resolve().parents[2]
# A file, its text with a check, and the same without it.
_REMOVALS = (
    (
        "services/files/home/upload_rights.py",
        "Uploads(place.require(Edit).tree)",
        "Uploads(place.tree)",
    ),
    ("services/files/home/home.py", "else place.require(Manage).tree", "else place.tree"),
    ("web/files/_shares.py", "Uploads(opened.require(Edit).tree)", "Uploads(opened.tree)"),
    (
        "services/files/sharing.py",
        "Shares(team.place.require(Manage).tree)",
        "Shares(team.place.tree)",
    ),
    (
        "web/mail/_mailbox_api.py",
        "(await open_mailbox(call, owner)).require(Edit)",
        "(await open_mailbox(call, owner)).mailbox",
    ),
    ("imap/append.py", "found.access.require(Edit)", "found.access.mailbox"),
    (
        "web/mail/_rules.py",
        "place_of(request).access.require(Manage)",
        "place_of(request).access.mailbox",
    ),
    (
        "services/chat/posting/messages.py",
        "channel, editor = access.channel, await access.require(Edit)",
        "channel, editor = access.channel, access",
    ),
    (
        "services/chat/channels/channels.py",
        "manager = await access.require(Manage)",
        "manager = access",
    ),
    (
        "services/chat/webhooks.py",
        "row = (await access.require(Manage, refusal)).writable_row()",
        "row = access.writable_row()",
    ),
    ("services/calendars/sharing.py", "view = opened.require(Manage)", "view = opened"),
    ("web/dav/calendars/folder.py", "self.view.require(Edit), None", "self.view, None"),
    (
        "services/calendars/search.py",
        "each.require(Read) for each in seen if each.can_read and ",
        "each for each in seen if ",
    ),
    ("services/contacts/imports.py", "book = opened.require(Edit)", "book = opened"),
    (
        "services/contacts/contacts.py",
        "source = contact.book.require(Edit)",
        "source = contact.book",
    ),
    ("web/contacts/_api.py", "opened.require(Manage).update(", "opened.update("),
)


def _function_around(source, line):
    """Return the lines of the outermost function that has a line."""
    functions = (
        x
        for x in ast.walk(ast.parse(source))
        if isinstance(x, ast.FunctionDef | ast.AsyncFunctionDef)
    )
    return next(lines for x in functions if line in (lines := range(x.lineno, x.end_lineno + 1)))


def _type_errors(sources):
    """Return file and line of each error about a right, when some files have other sources."""
    with TemporaryDirectory() as directory:
        cache, options = Path(directory) / "cache", []
        if (_ROOT / ".mypy_cache").exists():
            shutil.copytree(_ROOT / ".mypy_cache", cache)
        for number, (name, source) in enumerate(sources.items()):
            shadow = Path(directory) / f"{number}.py"
            shadow.write_text(source)
            options += ["--shadow-file", name, shadow]
        command = [sys.executable, "-m", "mypy", f"--cache-dir={cache}", *options, *sources]
        done = subprocess.run(command, cwd=_ROOT, capture_output=True, text=True, check=False)
    found = re.findall(r"(?m)^(\S+):(\d+): error: .*\b(?:Read|Edit|Manage)\]", done.stdout)
    return {(name, int(line)) for name, line in found}, done.stdout + done.stderr


class RightsAsTypesTests(SynchronousTestCase):
    def test_each_removed_check_is_a_type_error(self):
        if find_spec("mypy") is None:
            raise SkipTest("mypy is not installed")
        sources, functions = {}, {}
        for path, checked, unchecked in _REMOVALS:
            name = f"penncloud/{path}"
            source = sources.get(name) or (_ROOT / name).read_text()
            line = source[: source.index(checked)].count("\n") + 1
            functions[name, checked] = {(name, each) for each in _function_around(source, line)}
            sources[name] = source.replace(checked, unchecked, 1)
        errors, output = _type_errors(sources)
        self.assertEqual(
            [each for each, lines in functions.items() if not lines & errors], [], output
        )
