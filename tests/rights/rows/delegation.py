"""Delegates, assignees and notes, after docs/using/mail-delegation.md and shared-mailboxes.md.

The rights of a delegate are in tests/web/mail/test_delegation.py and tests/visibility.
"""

from tests.rights.rows.mail import INBOX, OWN, SHARED
from tests.rights.table import EDIT, HOLD, NOBODY, READ, USERS, Section, changes, does, is_notified

_MESSAGE = f"{INBOX}/messages/1"
_UNTIL = '{"until": "2023-12-01T00:00:00Z"}'
_GRANT = "POST /mail/delegates user=newcomer&last_day=2023-12-01"


def build(world):
    for thing in (OWN, SHARED):
        page = world.make(thing, "GET $mail/trash/1")
        world.define(thing, mail_thread=page.find('id="message" data-thread="([^"]+)"'))


TEAMWORK = [
    does(f"GET {_MESSAGE}/teamwork", READ),
    changes(f'POST {_MESSAGE}/notes {{"text": "a"}}', EDIT),
    changes(f'PUT {_MESSAGE}/assignee {{"user": "$me"}}', EDIT),
    does(f"DELETE {_MESSAGE}/notes/a", EDIT),
    changes("POST $mail/(notes text=a|assign user=$me)&thread=$mail_thread", EDIT),
    does("POST $mail/notes/delete id=a&thread=$mail_thread", EDIT),
]
DELEGATES = [
    does("GET /mail/delegates", USERS),
    does("GET /api/v1/mail/(delegates|delegate-actions|withheld)", USERS),
    does("GET (/mail/delegates|/api/v1/mail)/withheld/a", USERS, status=404),
    does(_GRANT, USERS),
    changes("POST /mail/delegates/remove user=newcomer", HOLD, given=_GRANT),
    does(f"PUT /api/v1/mail/delegates/newcomer {_UNTIL}", USERS, scope="forwarding"),
    changes("DELETE /api/v1/mail/delegates/newcomer", HOLD, given=_GRANT, scope="forwarding"),
    is_notified("mail_teamwork", NOBODY, shows="mail_teamwork"),
]

SECTIONS = [
    Section("mail_teamwork", (OWN, SHARED), "mail", TEAMWORK),
    Section("mail_delegates", [OWN], "mail", DELEGATES),
]
