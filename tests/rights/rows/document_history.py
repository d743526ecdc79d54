"""The history of a document. Its rights are those to the versions of its file."""

from tests.rights.rows.files import LEFT, OWN, SHARED, TEAM
from tests.rights.table import EDIT, NOBODY, READ, Section, changes, does, sees

_FOLDERS = (OWN, SHARED, TEAM, LEFT)
_HISTORY = "/file/document/$history_of/history"


def build(world):
    for thing in _FOLDERS:
        page = world.make(thing, "GET /file/edit?id=$address")
        world.define(thing, history_of=page.find('data-document="(.+?)"'))
        find_segment(world, thing)


def find_segment(world, thing):
    states = world.make(thing, f"GET {_HISTORY}")
    world.define(thing, segment=states.find('data-segment="(.+?)"'))


ROWS = [
    does(f"GET {_HISTORY}", READ),
    sees(f"GET {_HISTORY}/state?segment=$segment&number=0", READ),
    changes(f"POST {_HISTORY}/restore", EDIT),
    does('POST /file/document/$history_of/encoding {"encoding": "cp850"}', EDIT),
    does(f"GET {_HISTORY}(|/state)?segment=$segment&link=$my_link", NOBODY),
]
SECTIONS = [Section("history", _FOLDERS, "files", ROWS)]
