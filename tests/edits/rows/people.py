from tests.edits.table import Editable, NoEdit

ROWS = [
    Editable(
        "profile",
        "/account/profile /admin/users/<name>/profile",
        "/account/profile",
        field=("full_name", "Ada Byron", "Ada Lovelace"),
        other=("time_zone", "Europe/Berlin"),
    ),
    NoEdit("only reads", "/people/owners/chips /people/users/chips"),
]
