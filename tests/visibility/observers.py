"""Compares what the actors see with the model. The surfaces that all features share are here, too."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator

from attrs import frozen

from tests.visibility.client import Client
from tests.visibility.model import GUEST, VISITOR
from tests.visibility.world import PREFIX, World, decode_mail

_MAX_PREVIEWS = 20
_MARKER = re.compile(rf"{PREFIX}\d+x")
_LITERAL = re.compile(r"BODY\[\] \{(\d+)\}\r\n")


@frozen
class View:
    """What an actor gets from a surface, and the markers that it must contain."""

    surface: str
    content: object
    expected: set[str] = frozenset()
    has_mail: bool = False  # It may also quote the actor's mail.


def markers_in(content) -> set[str]:
    """Return the markers in a text, or in lists and dictionaries of texts."""
    text = content if isinstance(content, str) else json.dumps(content)
    # iCalendar and vCard fold long lines.
    return set(_MARKER.findall(re.sub(r"(\r\n|\\r\\n|&#13;\\n) ", "", text)))


def search(client: Client, kind: str, expected: set[str], has_mail=False) -> Iterator[View]:
    """Search for all markers. Only the API is asked for further pages."""
    query = f"/search?q={PREFIX}&kind={kind}"
    yield View(f"search page for {kind}", client.get(query), has_mail=has_mail)
    if client.has_account:
        yield View(f"search for {kind}", _all_results(client, query), expected, has_mail)


def preview(client: Client, urls: list[str]) -> View:
    """Ask for the previews that the client would see if somebody posted these links in chat."""
    batches = [urls[at : at + _MAX_PREVIEWS] for at in range(0, len(urls), _MAX_PREVIEWS)]
    requests = [f"POST /chat/previews {json.dumps({'links': each})}" for each in batches]
    return View("previews of links", [client.ask(each).body for each in requests])


def _all_results(client: Client, query: str) -> list:
    results, more = [], ""
    while True:
        page = client.ask(f"GET /api/v1{query}{more}").json
        results += page.get("results", [])
        cursors = [each["next_cursor"] for each in page.get("kinds", []) if each["next_cursor"]]
        if not cursors:
            return results
        more = f"&cursor={cursors[0]}"


def find_faults(world: World, features) -> Iterator[str]:
    model = world.model
    for actor, client in world.clients.items():
        is_disabled = actor in model.people.disabled
        allowed = set() if is_disabled else model.allows(actor)
        in_mail = set()
        if client.has_account:
            in_mail = markers_in(_read_with_imap(client))
            allowed_in_mail = set() if is_disabled else model.mail.allows(actor)
            expected = set() if is_disabled else model.mail.shows(actor)
            yield from _compare(actor, "IMAP", in_mail, expected, allowed_in_mail)
        if is_disabled:
            allowed = model.allows(VISITOR)
        views = [view for each in features for view in each.observe(world, client)]
        for view in (*views, *_shared_views(client)):
            expected = set() if is_disabled else view.expected
            allowed_here = allowed | in_mail if view.has_mail else allowed
            yield from _compare(
                actor, view.surface, markers_in(view.content), expected, allowed_here
            )
    for address in sorted({*world.outgoing, *model.mail.messages}):
        if "@" in address:
            found = markers_in(world.outgoing[address])
            expected, allowed = model.mail.shows(address), model.mail.allows(address)
            yield from _compare(address, "outgoing mail", found, expected, allowed)


def _compare(actor: str, surface: str, found, expected, allowed) -> Iterator[str]:
    if leaked := found - allowed:
        yield f"{surface}: {actor} sees {', '.join(sorted(leaked))}"
    if missing := expected - found:
        yield f"{surface}: {actor} does not see {', '.join(sorted(missing))}"


def _shared_views(client: Client) -> Iterator[View]:
    if client.actor == VISITOR:
        return
    yield View("home page", client.get("/"), has_mail=True)
    yield View("notifications page", client.get("/notifications"), has_mail=True)
    if client.actor != GUEST:
        notifications = client.items("/notifications", "notifications")
        of_mail = [each for each in notifications if each["kind"] in ("mail", "shared_mail")]
        yield View("notifications of mail", of_mail, has_mail=True)
        yield View("notifications", [each for each in notifications if each not in of_mail])
        yield View("offline copies", client.get("/offline/items"), has_mail=True)
        yield View("trash", client.items("/trash", "items"))


def _read_with_imap(client: Client) -> list[str]:
    listing = client.ask('IMAP LIST "" * RETURN (STATUS (MESSAGES))').body
    messages = []
    for folder in re.findall(r"\* STATUS (.+) \(MESSAGES [1-9]", listing):
        data = client.ask(f"IMAP EXAMINE {folder} ; FETCH 1:* BODY.PEEK[]").body.encode()
        for literal in _LITERAL.finditer(data.decode("latin-1")):
            messages.append(decode_mail(data[literal.end() :][: int(literal[1])]))
    return messages
