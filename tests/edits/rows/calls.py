"""Calls."""

from tests.edits.table import NoEdit

_URL = "/call/<name>"

ROWS = [
    NoEdit("creates", "/call/rooms"),
    NoEdit("only reads", f"{_URL}/relays"),
    NoEdit(
        "changes only the state of a call", f"{_URL}/sync {_URL}/signal {_URL}/decide {_URL}/leave"
    ),
]
