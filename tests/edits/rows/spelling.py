from tests.edits.table import NoEdit

ROWS = [NoEdit("sets one named state", "/file/word/dictionary")]
