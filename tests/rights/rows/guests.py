"""The login and account of guests, and their administration, after docs/running/guests.md."""

from penncloud.services.identity.guests.guests import CODE_S
from tests.rights.table import (
    ADMIN,
    ADMINS,
    ANYBODY,
    GUEST,
    NOBODY,
    READ,
    USERS,
    VISITORS,
    Section,
    Thing,
    changes,
    does,
    sees,
)

OTHER_GUEST = Thing("other_guest", ADMIN, {READ: USERS})


def build(world):
    body = '{"address": "other@outside.test", "full_name": "$secret"}'
    name = world.make(OTHER_GUEST, f"POST /api/v1/guests {body}").json["name"]
    code = world.servers.wait(world.servers.cloud.guests.codes.create(name, CODE_S))
    world.define(OTHER_GUEST, other=name, guest_code=code)


LOG_IN = "POST /guest/login address=other@outside.test&full_name=New&code="
OWN = [
    does("GET /guest/login", ANYBODY),
    does("GET /guest/login?guest=$other&code=wrong", NOBODY),
    does("POST /guest/code address=unknown@outside.test", VISITORS),
    changes(f"{LOG_IN}$guest_code", VISITORS),
    does(f"{LOG_IN}wrong", NOBODY),
    does(
        "(GET /guest/account|POST /guest/account full_name=New|POST /guest/leave confirm=1)",
        {GUEST},
    ),
    sees("GET /people/$other/card", USERS),
    sees("GET (/people/users|/api/v1/people)?q=secretother", NOBODY),
]
ADMINISTRATION = [
    sees("GET (/admin|/api/v1)/guests(|/$other)", ADMINS),
    sees("GET /api/v1/guests/$other/export", ADMINS),
    changes("POST /admin/guests/(mode guests=off|add address=new@outside.test)", ADMINS),
    changes(
        "POST /admin/guests/$other/(limit last_day=2030-01-01|promote username=new|remove confirm=1)",
        ADMINS,
    ),
    changes(
        'POST /api/v1/guests( {"address": "a@b.test"}|/$other/promote {"username": "new"})', ADMINS
    ),
    changes('PATCH /api/v1/guests/$other {"last_day": "2030-01-01"}', ADMINS),
    changes("DELETE /api/v1/guests/$other", ADMINS),
]

SECTIONS = [
    Section("pages", [OTHER_GUEST], "account", OWN),
    Section("administration", [OTHER_GUEST], "admin", ADMINISTRATION),
]
