"""Renames users in the world of the rights table, and then sends the requests of that table."""

from __future__ import annotations

import html
import re
from collections.abc import Iterator
from functools import cache

from twisted.trial.unittest import SynchronousTestCase

from tests.rights.attempts import Attempt, world
from tests.rights.rows import FEATURES
from tests.rights.servers import Servers, Snapshot
from tests.rights.table import ADMIN, MANAGER
from tests.rights.ways import begin
from tests.tiers import second_tier

NEW = {"owner": "zora", "colleague": "yves", "newcomer": "xenia"}
# "owner" and "a colleague" are also ordinary words.
_TYPED_NAME = re.compile(r"(?<!:)\b(?:colleague|newcomer)\b|(?<=[/=])owner\b|\bowner(?=@)")
_SHOWN_NAME = re.compile(
    r"(?<![\w/:-])(?<!\ba )(?:colleague|newcomer|owner(?=@))\b|(?<=:)(?<!\"kind\":)\"owner\""
)
# A preview also covers the old address and login. The ids of the world's meetings are usernames.
_RIGHT_IN_PREVIEW = re.compile(
    r'(?:Mail to |"kind":"(?:address|meeting)","subject":")\w+|\w+ still logs in'
)
_LABEL = re.compile(r'\b(?:aria-label|placeholder|title)="([^"]*)"')
_MARKUP = re.compile(r"<(script|style|template)\b.*?</\1>|<[^>]*>", re.DOTALL)

# The URLs whose responses may have an old name, and why.
KEEP_OLD_NAMES = {
    "earlier mail": r"/mail/(@lab/)?(inbox|trash)/|mailboxes/\w+/|kind=mail|/api/.*queue|/list\b|^/$",
    "offline copies of earlier mail": r"/offline/items/mail",
    "earlier events": r"/events\b|/calendar/\w+/export",
    "earlier notifications": r"/notifications",
    "the old address as a sender": r"/mail/(settings|compose|(@lab/)?drafts/|merges)",
    "stored data": r"/export$|/admin/cells|/jobs",
    "the log is searchable by both": r"/audit",
    "ids that apps have stored": r"^/ocs/|^/session$",
    "no usernames": r"^/help/|openapi.json",
}
# Requests in which the name is part of an id that the cloud has issued.
_HAS_ID = re.compile(r"/offline/items/|&base=x:y")


@cache
def renamed_world() -> Snapshot:
    servers = Servers(world().present)
    for old, new in NEW.items():
        servers.wait(servers.cloud.renaming.rename(ADMIN, old, new))
    return servers.snapshot()


def started() -> Servers:
    servers = Servers(renamed_world())
    servers.wait(servers.cloud.settings.refresh())
    return servers


def attempts(*other_roles: str) -> Iterator[Attempt]:
    """Yield the allowed attempts at all rows without a preparation, by the holder and other roles."""
    sections = (section for feature in FEATURES for section in feature.SECTIONS)
    for section in sections:
        rows = [row for row in section.rows if not (row.given or row.then)]
        for thing in section.things:
            roles = dict.fromkeys((thing.holder, *other_roles))
            found = (Attempt(thing, row, role, "") for row in rows for role in roles)
            yield from (each for each in found if each.is_allowed)


def filled(attempt: Attempt, text: str) -> str:
    return world().fill(text, attempt.thing, attempt.thing.user(attempt.role))


def with_new_names(text: str) -> str:
    return _TYPED_NAME.sub(lambda found: NEW[found[0]], text)


def visible_text(body: str) -> str:
    """Return a page, or JSON that may contain HTML, without tags but with their labels."""
    texts = [_MARKUP.sub(" ", body), *_LABEL.findall(body)]
    return " ".join(html.unescape(" ".join(texts)).split())


@second_tier
class RenamedWorldTests(SynchronousTestCase):
    def test_old_names_are_not_shown(self):
        servers, faults, count = started(), set(), 0
        exceptions = re.compile("|".join(KEEP_OLD_NAMES.values()))
        for each in attempts(MANAGER):
            method, _, url = filled(each, each.row.request).partition(" ")
            if method != "GET" or exceptions.search(url):
                continue
            answer = each.begin(servers).finish()
            count += answer.is_ok
            text = visible_text(answer.body) if answer.is_ok else ""
            text = _RIGHT_IN_PREVIEW.sub("", text)
            for found in _SHOWN_NAME.finditer(text):
                faults.add(f"{url}: {text[max(0, found.start() - 30) : found.end() + 10]}")
        self.assertGreater(count, 300)
        self.assertFalse(faults, "\n".join(sorted(faults)))

    def test_every_name_mentions_the_account(self):
        servers = started()
        servers.wait(servers.cloud.renaming.rename(ADMIN, "colleague", "wanda"))
        chat = servers.cloud.chat
        access = servers.wait(chat.channels.open("owner", "general"))
        text = "@colleague @yves @wanda"
        message = servers.wait(chat.messages.post(access, text, "mentions"))
        people = servers.wait(servers.cloud.people.get_many(["colleague"]))
        page = servers.context.templates.filters["message_html"](message, people)
        self.assertEqual(page.count('data-mention="colleague"'), 3)

    def test_requests_take_either_name(self):
        faults, count = [], 0
        for each in attempts():
            request = filled(each, each.row.request)
            if with_new_names(request) == request:
                continue
            for spelled in (str,) if _HAS_ID.search(request) else (str, with_new_names):
                servers = started()
                headers = {name: spelled(filled(each, x)) for name, x in each.row.headers.items()}
                way = begin(servers, each.login(), spelled(request), headers)
                answer, changed = each.finish(servers, way)
                count += 1
                if not each.has_succeeded(answer, changed):
                    faults.append(f"{spelled(request)[:100]}: {answer.summary}")
        self.assertGreater(count, 500)
        self.assertFalse(faults, "\n".join(faults))
