from tests.edits.table import NoEdit, TestedBy

_TESTS = "tests/web/calendars/test_boards.py"

ROWS = [
    TestedBy("/calendar/<key>/cards/<path:name>", f"{_TESTS}: test_a_move_keeps_a_concurrent_edit"),
    TestedBy(
        "/calendar/<key>/columns/<column>", f"{_TESTS}: test_concurrent_changes_of_columns_merge"
    ),
    NoEdit("creates", "/calendar/<key>/columns"),
]
