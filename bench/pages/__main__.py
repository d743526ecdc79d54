"""Starts the servers, and prints a table."""

from __future__ import annotations

import argparse
import json
import signal
import smtplib
import sys
import time
from collections import defaultdict
from collections.abc import Sequence
from contextlib import ExitStack
from itertools import product
from pathlib import Path
from statistics import median
from typing import Any, Final
from urllib.parse import urlsplit

from attrs import frozen
from playwright.sync_api import Playwright, sync_playwright

from bench import clouds, pages
from bench.day import history
from bench.directories import temporary_directory
from bench.mail_peer import USER
from bench.pages.line import Line
from bench.pages.roundcube import roundcube
from bench.pages.visits import Click, Figures, Part, Visit, new_profile
from bench.spam import PASSWORD
from penncloud.platform.resources import static_dir
from penncloud.services.files.tree.entries import ROOT
from penncloud.web.core.statics import Statics
from tests.packaging.releases import PREVIOUS
from tests.processes.user import User

_ITEMS: Final = 60
_SLOWDOWN: Final = 4
_OURS: Final = {
    "mail": Part(
        "/mail",
        ".message-row",
        (
            Click("open a message", ".message-row.unread .subject", "#message"),
            Click("new mail", "a[href='/mail/compose']", ".docked iframe >>> #compose"),
        ),
    ),
    "chat": Part(
        "/chat/c/plans",
        "form.composer",
        (Click("open a channel", ".channel-link:has-text('general')", ".channel .message-text"),),
    ),
    "files": Part(
        "/files/",
        "tr[data-name=notes]",
        (Click("open a folder", "tr[data-name=notes] a", "tr[data-name='0.txt']"),),
    ),
    "calendar": Part("/calendar", ".ec"),
}
_ROUNDCUBE: Final = {
    "mail": Part(
        "/?_task=mail",
        "#messagelist tr.message",
        (
            Click("open a message", "tr.unread .subject a", "#messagecontframe >>> #messagebody"),
            Click("new mail", "#taskmenu a.compose", ".tox-edit-area iframe"),
        ),
    )
}


@frozen
class _Server:
    name: str
    line: Line
    parts: dict[str, Part]
    cookies: list[Any]


def _fill(name: str, cloud: clouds.Cloud, mails: Sequence[bytes]) -> _Server:
    user = User(cloud.urls[0], USER, timeout_s=120)
    user.sign_up(PASSWORD)
    with smtplib.SMTP("127.0.0.1", cloud.machines[0].document.smtp[0].port, "bench.test") as smtp:
        for mail in mails:
            smtp.sendmail("", [f"{USER}@penncloud"], mail)
    user.post_form("/chat/new", {"name": "plans"})
    folder = json.dumps({"folder": ROOT, "name": "notes"}).encode()
    created = user.request("POST", "/file/folder", [folder], {"content-type": "application/json"})
    notes = json.loads(created.body)["entry"]
    for number in range(_ITEMS):
        user.post_chat(history.text(number, 80).decode(), f"{number:032x}")
        user.request(
            "PUT", f"/file/content?folder={notes['id']}&name={number}.txt&size=6", [b"A note"]
        )
    line = Line(urlsplit(user.url).port or 443)
    cookies = [{"name": key, "value": x, "url": line.url} for key, x in user.cookies.items()]
    return _Server(name, line, _OURS, cookies)


def _log_in_to_roundcube(
    playwright: Playwright, certificate: clouds.Certificate, port: int
) -> _Server:
    line = Line(port)
    with new_profile(playwright, certificate) as page:
        page.goto(line.url)
        page.fill("[name=_user]", USER)
        page.fill("[name=_pass]", PASSWORD)
        page.click("#rcmloginsubmit")
        page.wait_for_selector(_ROUNDCUBE["mail"].shown)
        return _Server("Roundcube", line, _ROUNDCUBE, page.context.cookies())


def _compare(
    playwright: Playwright,
    certificate: clouds.Certificate,
    servers: Sequence[_Server],
    part: str,
    rounds: int,
) -> None:
    # By step, and then by server and slowdown.
    results: dict[str, dict[tuple[str, int], list[Figures]]] = {}
    for _, slowdown, server in product(range(rounds), (1, _SLOWDOWN), servers):
        with new_profile(playwright, certificate) as page:
            page.context.add_cookies(server.cookies)
            for step, figures in Visit(page, server.line, server.parts[part], slowdown).steps():
                results.setdefault(step, defaultdict(list))[server.name, slowdown].append(figures)
    for step, server in product(results, servers):
        slowed = results[step][server.name, _SLOWDOWN]
        cells = (
            median(each.wait_ms for each in slowed),
            median(each.processor_ms for each in results[step][server.name, 1]),
            median(each.requests for each in slowed),
            median(each.received_kb for each in slowed),
        )
        print(f"| {part}: {step} | {server.name} |", *(f"{x:,.0f} |" for x in cells), flush=True)


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m bench.pages",
        description=pages.__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    against = f"a commit, or none (default: {PREVIOUS.version})"
    add("--against", default=PREVIOUS.commit, metavar="REV", help=against)
    add("--no-roundcube", action="store_true", help="measure only PennCloud")
    add("--only", nargs="+", choices=_OURS, default=list(_OURS), help="default: all parts")
    add("--rounds", type=int, default=3, help="default: %(default)s")
    arguments = parser.parse_args()
    # Each round reads four of the unread mails on the first page.
    if not 1 <= arguments.rounds <= 10:
        parser.error("expected 1 to 10 rounds")
    return arguments


def main() -> None:
    arguments = _parse_arguments()
    if not Statics(static_dir()).has_bundles:
        sys.exit("Static files have changed. Run: node static/minify.cjs")
    # Clean up after SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    mails = [history.message(USER, number, time.time()) for number in range(_ITEMS)]
    with ExitStack() as stack:
        directory = Path(stack.enter_context(temporary_directory()))
        directory.chmod(0o755)  # PHP and Dovecot run as other users.
        certificate = clouds.create_certificate("single", directory)
        assert certificate is not None
        servers = []
        against = None if arguments.against == "none" else arguments.against
        for number, revision in enumerate(stack.enter_context(clouds.revisions(against))):
            if not Statics(revision.code / "static").has_bundles:
                print(f"{revision.name} serves the sources of its scripts.")
            started = clouds.start("single", directory / str(number), certificate, revision, ())
            servers.append(_fill(revision.name, stack.enter_context(started), mails))
        playwright = stack.enter_context(sync_playwright())
        if "mail" in arguments.only and not arguments.no_roundcube:
            port = stack.enter_context(roundcube(directory / "roundcube", certificate, mails))
            servers.append(_log_in_to_roundcube(playwright, certificate, port))
        print(
            "| step | server | wait, ms | processor, ms | requests | kB |\n|---|---|---|---|---|---|"
        )
        for part in arguments.only:
            having = [each for each in servers if part in each.parts]
            _compare(playwright, certificate, having, part, arguments.rounds)


if __name__ == "__main__":
    main()
