from tests.edits.table import NoEdit

ROWS = [
    NoEdit("creates", "/mail/merges /mail/merges/letters"),
    NoEdit("sets one state", "/mail/merges/<merge_id>"),
]
