"""Calls, after docs/using/calls.md. tests/web/calls has the rules of the lobby."""

from tests.rights.rows.chat import DIRECT, GENERAL, GROUP, PRIVATE, PUBLIC
from tests.rights.table import (
    EDIT,
    EDITOR,
    HOLD,
    MANAGER,
    READ,
    USERS,
    VISITORS,
    Section,
    Thing,
    changes,
    does,
    hears,
    sees,
)

_URL = "/call/c-$channel"
_SECRET = '"secret": "$me-has-this-secret"'
_JOIN = f"POST {_URL}/sync {{{_SECRET}}}"
_NOBODY = "0" * 16


PAIR = Thing("conversation_of_two", MANAGER, {READ: {MANAGER, EDITOR}})


def build(world):
    conversation = world.make(PAIR, 'POST /api/v1/chat/conversations {"people": ["editor"]}')
    world.define(PAIR, channel=conversation.json["id"])


# Signals and decisions come from a window that has joined.
CHANNELS = [
    does(f"GET {_URL}", EDIT),
    does(f"POST {_URL}/relays {{}}", EDIT),
    changes(_JOIN, EDIT),
    does(f'POST {_URL}/signal {{{_SECRET}, "to": "{_NOBODY}", "text": ""}}', HOLD, given=_JOIN),
    does(
        f'POST {_URL}/decide {{{_SECRET}, "peer": "{_NOBODY}", "admits": true}}', HOLD, given=_JOIN
    ),
    hears("call:c-$channel", READ, f'POST {_URL}/sync {{"secret": "$fresh-is-another-window"}}'),
]
ANYWHERE = [
    does("POST /call/rooms", USERS),
    does("POST /api/v1/call-rooms", USERS),
    does(f"POST {_URL}/leave {{{_SECRET}}}", VISITORS),
]
RINGS = [sees("NOTIFICATION call", {EDITOR}, shows="is calling", then=_JOIN)]

SECTIONS = [
    Section("rings", [PAIR], "notifications", RINGS),
    Section("calls", (PRIVATE, PUBLIC, GROUP, DIRECT), "calls", CHANNELS),
    Section("rooms", [GENERAL], "calls", ANYWHERE),
]
