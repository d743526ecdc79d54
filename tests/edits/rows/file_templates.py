from tests.edits.table import NoEdit

ROWS = [NoEdit("creates a file", "/file/templates /file/edit-copy")]
