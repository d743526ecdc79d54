from tests.edits.table import NoEdit

ROWS = [NoEdit("deletes, or restores beside what exists", "/trash")]
