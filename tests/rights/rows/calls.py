"""Calls, after docs/using/calls.md. tests/web/calls has the rules of the lobby."""

from tests.rights.rows.chat import DIRECT, GENERAL, GROUP, PRIVATE, PUBLIC
from tests.rights.table import EDIT, HOLD, READ, USERS, VISITORS, Section, changes, does, hears

_URL = "/call/c-$channel"
_SECRET = '"secret": "$me-has-this-secret"'
_JOIN = f"POST {_URL}/sync {{{_SECRET}}}"
_NOBODY = "0" * 16


def build(world):
    pass


# Signals and decisions come from a window that has joined.
CHANNELS = [
    does(f"GET {_URL}", EDIT),
    does(f"POST {_URL}/relays {{}}", EDIT),
    changes(_JOIN, EDIT),
    does(f'POST {_URL}/signal {{{_SECRET}, "to": "{_NOBODY}", "text": ""}}', HOLD, given=_JOIN),
    does(
        f'POST {_URL}/decide {{{_SECRET}, "peer": "{_NOBODY}", "admits": true}}', HOLD, given=_JOIN
    ),
    hears("call:c-$channel", READ, _JOIN),
]
ANYWHERE = [
    does("POST /call/rooms", USERS),
    does("POST /api/v1/call-rooms", USERS),
    does(f"POST {_URL}/leave {{{_SECRET}}}", VISITORS),
]

SECTIONS = [
    Section("calls", (PRIVATE, PUBLIC, GROUP, DIRECT), "calls", CHANNELS),
    Section("rooms", [GENERAL], "calls", ANYWHERE),
]
