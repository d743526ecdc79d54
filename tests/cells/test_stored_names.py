"""After a deletion, a cell has the name of the owner only as an `Identity`."""

from __future__ import annotations

import re
from functools import cache
from typing import get_args, get_type_hints

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.records import Identity
from penncloud.services.cloud import find_row_kind
from tests.rights.attempts import world
from tests.rights.servers import Servers

_USERS = ("owner", "manager", "editor", "reader", "former", "colleague", "demoted")
# The places that may keep a name, by the reason.
_EXCEPTIONS = {
    "it is the history of the name": ("AuditEntry.actor", "AuditEntry.target"),
    "it is a word of a text": (
        "Wording.values",
        "Header.uid",
        "calendars/{owner} index/ID/POSITION",
    ),
    "the heir gets the address": ("mail-aliases LOCAL\0DOMAIN",),
    "the heir gets folders with this name": (
        "Entry.name",
        "Folder.name",
        "Node.name",
        "files/{owner} e/FOLDER/POSITION",
        "files/{owner} order/FOLDER/ORDER/KEY",
        "files/{owner} size/FOLDER/KEY",
    ),
    "it only tells in which row to look for something": (
        "StoredFile.uploader",
        "_Pasted.owner",
        "calendar-settings/{owner} visited/OWNER",
        "notifications/{owner} new/KEY",
    ),
    "`Author.key` tells the account": ("Author.name",),
}


def _has_identity(hint):
    return hint is Identity or any(map(_has_identity, get_args(hint)))


@cache
def _plain_fields(kind):
    hints = get_type_hints(kind)
    return [name for name in kind.__struct_fields__ if not _has_identity(hints[name])]


def _texts(place, value):
    """Yield the texts in a value that are no identities, each with its field or else `place`."""
    if isinstance(value, str):
        yield place, value
    elif isinstance(value, msgspec.Struct):
        for name in _plain_fields(type(value)):
            yield from _texts(f"{type(value).__name__}.{name}", getattr(value, name))
    elif isinstance(value, dict | list | tuple | set | frozenset):
        for each in value.items() if isinstance(value, dict) else value:
            yield from _texts(place, each)


def _places_with(names, rows):
    found = set()
    for row, cells in rows.items():
        kind = find_row_kind(row)
        for column, (_, value) in cells.items():
            declaration = kind.declaration_of(column)
            place = f"{kind.pattern} {declaration.pattern}"
            words = set(re.split("[/ @~\0]", f"{row.decode()}/{column.decode(errors='replace')}"))
            keys = words - set(re.split("[/ ]", place))
            texts = _texts(place, [keys, declaration.codec.decode(value)])
            found |= {where for where, text in texts if text in names}
    return found


class StoredNameTests(SynchronousTestCase):
    def assert_forgotten(self, servers, names):
        servers.clock.advance(3600)
        servers.run_jobs()
        self.assertEqual(
            sorted(_places_with(names, servers.table.rows()).difference(*_EXCEPTIONS.values())),
            [],
            "store an Identity, or remove the name in the feature's `delete`",
        )

    def delete(self, servers, start, name, new_owner=""):
        deletions = servers.cloud.deletions
        servers.wait(start(name, new_owner, actor="admin", erase_now=True))
        servers.wait(deletions.complete(name))
        servers.wait(deletions.release(name, actor="admin"))

    def test_users(self):
        servers = Servers(world().present)
        for names in (_USERS[1:], _USERS[:1]):
            for name in names:
                self.delete(servers, servers.cloud.deletions.start, name, "stranger")
            self.assert_forgotten(servers, names)

    def test_group(self):
        servers = Servers(world().present)
        self.delete(servers, servers.cloud.deletions.start_group, "lab", "stranger")
        self.assert_forgotten(servers, ["lab"])
