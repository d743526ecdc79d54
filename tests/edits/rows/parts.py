from tests.edits.table import TestedBy

ROWS = [
    TestedBy(
        "/admin/settings/parts",
        "tests/web/test_parts.py: test_two_administrators_keep_each_others_switches",
    ),
]
