"""Mailing lists, after docs/using/mailing-lists.md."""

import json

from tests.rights.table import (
    ADMIN,
    ADMINS,
    ANYBODY,
    MANAGE,
    MANAGER,
    MANAGERS,
    MEMBERS,
    NOBODY,
    READ,
    VISITORS,
    Section,
    Thing,
    changes,
    does,
    is_notified,
    sees,
)

# Administrators use the pages, but not the API of a user's own groups.
LIST = Thing("mailing_list", MANAGER, {READ: MANAGERS | ADMINS, MANAGE: MANAGERS})

PAGE = "/account/groups/gazette/list"
API = f"/api/v1{PAGE}"


def build(world):
    group = {"name": "gazette", "members": sorted(MEMBERS)}
    settings = {"mailing_list": True, "managers": sorted(MANAGERS)}
    world.send(ADMIN, f"POST /api/v1/groups {json.dumps(group)}")
    world.send(ADMIN, f"PATCH /api/v1/groups/gazette {json.dumps(settings)}")
    world.end_with(ADMIN, "DELETE /api/v1/groups/gazette/members/former")
    world.make(LIST, f'PATCH {API} {{"public": true}}')
    world.make(LIST, f'POST {API}/subscribers {{"text": "$secret <kim@example.org>"}}')
    message = "From: newcomer@penncloud\r\nSubject: Held\r\n\r\n$secret\r\n"
    world.send("newcomer", f"SMTP newcomer@penncloud gazette@penncloud {message}", LIST)
    world.define(LIST, post=world.make(LIST, f"GET {API}").json["held"][0]["id"])


ROWS = [
    sees(f"GET {PAGE}(|/subscribers|/held/$post|/held/$post/raw)", READ),
    changes(f"POST {PAGE}/(settings posters=anybody|add addresses=new@example.org)", READ),
    changes(f"POST {PAGE}/subscribers remove=kim@example.org&confirmed=yes", READ),
    does(f"POST {PAGE}/subscribers resume=kim@example.org", READ),
    changes(f"POST {PAGE}/held/$post action=(approve|discard&confirmed=yes)", READ),
    sees(f"POST {PAGE}/held/$post action=discard", READ, shows="Held"),
    sees(f"GET {API}", MANAGE, shows="Held"),
    sees(f"GET {API}/subscribers", MANAGE),
    changes(f'PATCH {API} {{"public": false}}', MANAGE),
    changes(f'POST {API}/subscribers {{"text": "new@example.org"}}', MANAGE),
    changes(f"DELETE {API}/(subscribers/kim@example.org|held/$post)", MANAGE),
    changes(f"POST {API}/held/$post/approval", MANAGE),
    is_notified("held_post", MANAGE, shows="Held"),
    does("GET /lists/gazette", ANYBODY),
    does("POST /lists/gazette address=new$fresh@example.org", VISITORS),
    does("(GET|POST) /lists/gazette/(subscribe|unsubscribe)/wrong", NOBODY),
    does("GET /lists/lab", NOBODY),
]

SECTIONS = [Section("all_ways", [LIST], "groups", ROWS)]
