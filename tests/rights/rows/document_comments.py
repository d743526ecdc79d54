"""Comments, after docs/using/documents.md."""

import json

from tests.rights.rows.documents import URL
from tests.rights.rows.files import LEFT, OWN, SHARED, TEAM
from tests.rights.table import (
    EDIT,
    MEMBERS,
    NOBODY,
    READ,
    USERS,
    VISIT,
    Section,
    changes,
    does,
    is_notified,
    sees,
)

_FOLDERS = (OWN, SHARED, TEAM, LEFT)
_PLACE = {"passage": {"quote": "x", "length": 1}}
_OTHER_LINKS = "?link=($my_link|$my_link_in|$link)"


def _post(route, **body):
    return f"POST {URL}/comments/{route} {json.dumps({'thread': 't', **body})}"


def build(world):
    mentions = " ".join(f"@{each}" for each in sorted(USERS))
    for thing in _FOLDERS:
        text = f"$secret {mentions * (thing is SHARED)}"
        world.make(thing, _post("write", comment="t", text=text, place=_PLACE))
        world.make(thing, _post("write", comment="r", text="$secret"))


def _rows(query, readers, writers):
    return [
        sees(f"GET {URL}/comments{query}", readers),
        changes(_post(f"write{query}", comment="$fresh", text="x"), writers),
        changes(_post(f"resolve{query}", is_resolved=True), writers),
        does(_post(f"delete{query}", comment="gone"), writers),
        does(_post(f"move{query}", place=_PLACE), writers),
    ]


OF_USERS = [*_rows("", READ, EDIT), sees(f"GET {URL}/comments/people?q=@own", EDIT, shows="@owner")]
OF_GUESTS = [
    *_rows("?link=$my_link_to_edit", VISIT, VISIT),
    *_rows(_OTHER_LINKS, NOBODY, NOBODY),
    does(f"GET {URL}/comments/people?q=@own&link=$my_link_to_edit", NOBODY),
]
SECTIONS = [
    Section("comments", _FOLDERS, "files", OF_USERS),
    Section("guests", (OWN, TEAM), "files", OF_GUESTS),
    Section("news", [SHARED], "files", [is_notified("(comment|comment_mention)", MEMBERS)]),
]
