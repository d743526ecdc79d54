"""Templates and editable copies, after docs/using/file-templates.md."""

from tests.rights.rows.files import FILE, OWN, SHARED, TEAM
from tests.rights.table import EDIT, READ, WITH_GUEST, Section, changes, does


def build(world):
    pass


COPIES = [
    changes(f"POST /file/templates {FILE}&target=$folder&new_name=new", EDIT),
    does(f"POST /file/templates {FILE}&new_name=new", READ),
    # The file needs no conversion, which only those who can read it learn.
    does(f"POST /file/edit-copy {FILE}", READ, status=409),
]

SECTIONS = [
    Section("file_templates", (OWN, SHARED, TEAM), "files", COPIES),
    Section("template_menu", [OWN], "files", [does("GET /file/templates", WITH_GUEST)]),
]
