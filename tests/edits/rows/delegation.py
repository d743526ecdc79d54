from tests.edits.table import NoEdit

ROWS = [
    NoEdit("sets or ends the access of one delegate", "/mail/delegates /mail/delegates/remove"),
    NoEdit("sets the assignee, like a label", "/mail/assign"),
    NoEdit("adds or deletes one note", "/mail/notes /mail/notes/delete"),
]
