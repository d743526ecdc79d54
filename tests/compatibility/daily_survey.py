"""The part of `survey.py` that reads the kinds of data that came with release 0.5.

The other parts already see snoozed mail, and the folders of channels and events.
"""

import json
import re
from xml.etree import ElementTree

from tests.compatibility.api_survey import Reader
from tests.compatibility.cloud import App
from tests.compatibility.editor import visit

_COLOUR = b'<propfind xmlns="DAV:"><prop><colour xmlns="urn:example"/></prop></propfind>'


def survey_daily(cloud, secrets):
    logins = secrets["logins"]
    alice, bob = (cloud.user(name, logins[name]["cookies"]) for name in ("alice", "bob"))
    of_alice, of_dave = (Reader(cloud, secrets["tokens"][name]) for name in ("alice", "dave"))
    of_dave.read("/account/profile")
    for path in ("/shares", "/links"):
        of_alice.read(path)
    app = App(cloud, "alice", logins["alice"]["app_password"])
    home = ElementTree.fromstring(app.request("PROPFIND", "/calendars/alice/", _COLOUR, depth="0"))
    return {
        "alice": of_alice,
        "dave": of_dave,
        "document": _document(alice, secrets["document"]),
        "saved": find(alice, "/chat/saved", 'data-(?:card|remind-at)="(.+?)"'),
        "threads": find(alice, "/chat/threads", 'data-card="(.+?)"'),
        "hours": find(
            alice, "/calendar/preferences", r'value="(\d\d:\d\d|\d+(?=" (?:check|select)ed))'
        ),
        "settings": find(
            bob, "/admin/settings", r'value="([^"]*meet\.example[^"]*|fr(?="[^>]* selected))'
        ),
        "property": home.findtext(".//{urn:example}colour"),
    }


def find(user, path, pattern):
    found = re.findall(pattern, user.get(path).decode())
    assert found, f"{path} lacks {pattern}"
    return found


def _document(user, path):
    states = find(user, f"{path}/history", r'data-segment="(.*?)" data-number="(\d+)"')
    return {
        "text": visit(user, path),
        "history": [
            find(
                user,
                f"{path}/history/state?segment={segment}&number={number}",
                "# Minutes|Grüße|Agreed",
            )
            for segment, number in states
        ],
        "comments": {
            each["id"]: [
                each["passage"],
                each["is_resolved"],
                sorted(set(re.findall(r"Remark \w", each["html"]))),
            ]
            for each in json.loads(user.get(f"{path}/comments"))["threads"]
        },
    }
