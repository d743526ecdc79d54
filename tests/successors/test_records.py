"""Each type of stored record says which of its fields name somebody.

A field does that with its type, `AccountKey` or `Identity`. The file records.toml has the rest: the fields
with local addresses, and the records that name nobody.
"""

from __future__ import annotations

import re
import tomllib
from functools import cache
from pathlib import Path
from typing import get_args, get_type_hints

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.stored import Stored
from penncloud.services.base.records import IS_ACCOUNT_KEY, Identity
from penncloud.services.cloud import find_row_kind
from tests.compatibility.stored_types import all_structs
from tests.successors.references import REFERENCES, fill
from tests.successors.scene import of_user

_FILE = Path(__file__).with_name("records.toml")
_SOMEBODY = re.compile(r"(?:kim|colleague|newcomer|lab|gazette)(?:@penncloud)?|\w+@penncloud")


@cache
def _declarations():
    return tomllib.loads(_FILE.read_text())


def _declared_fields():
    return {*_declarations()["bound"]}.union(*_declarations()["harmless"].values())


def _label(kind):
    return f"{kind.__module__.removeprefix('penncloud.services.')}.{kind.__name__}"


def _is_typed(hint):
    return hint is Identity or hint is IS_ACCOUNT_KEY or any(map(_is_typed, get_args(hint)))


def _has_text(hint):
    return hint is str or any(map(_has_text, get_args(hint)))


@cache
def _hints(kind):
    hints = get_type_hints(kind, include_extras=True)
    return {name: hints[name] for name in kind.__struct_fields__}


def _records():
    return [
        each
        for each in all_structs()
        if issubclass(each, Stored) and each.__module__.startswith("penncloud.services.")
    ]


def undeclared(records):
    """Return the records with text that have not said whom they name."""
    listed = {*_declarations()["nobody"], *(x.rpartition(".")[0] for x in _declared_fields())}
    return sorted(
        _label(each)
        for each in records
        if any(map(_has_text, _hints(each).values()))
        and not any(map(_is_typed, _hints(each).values()))
        and _label(each) not in listed
    )


def _texts(place, value):
    """Yield the texts in the fields of a value that have no type for names, each with its field."""
    if isinstance(value, str):
        yield place, value
    elif isinstance(value, msgspec.Struct):
        for name, hint in _hints(type(value)).items():
            if not _is_typed(hint):
                yield from _texts(f"{_label(type(value))}.{name}", getattr(value, name))
    elif isinstance(value, dict | list | tuple | set | frozenset):
        for each in value.items() if isinstance(value, dict) else value:
            yield from _texts(place, each)


class RecordTests(SynchronousTestCase):
    def test_every_record_is_declared(self):
        self.assertEqual(undeclared(_records()), [], f"type their names, or add them to {_FILE}")

    def test_a_new_record_is_noticed(self):
        class Memo(Stored):
            reader: str

        class BoundMemo(Stored):
            reader: Identity

        self.assertEqual(undeclared([Memo, BoundMemo]), [f"{__name__}.Memo"])

    def test_the_declarations_are_true_in_a_filled_cloud(self):
        scene, found = of_user(), set()
        fill(scene)
        for row, cells in scene.servers.table.rows().items():
            kind = find_row_kind(row)
            for column, (_, value) in cells.items():
                declaration = kind.declaration_of(column)
                texts = _texts(
                    f"{kind.pattern} {declaration.pattern}", declaration.codec.decode(value)
                )
                found |= {
                    place.replace("\0", "/") for place, text in texts if _SOMEBODY.fullmatch(text)
                }
        self.assertEqual(sorted(found - _declared_fields()), [])

    def test_no_declaration_is_outdated(self):
        records = {_label(each): each for each in _records()}
        fields = {f"{label}.{name}" for label, each in records.items() for name in _hints(each)}
        of_records = {
            x for x in _declared_fields() if " " not in x and not x.startswith("penncloud.")
        }
        self.assertEqual(sorted(of_records - fields), [])
        self.assertEqual(sorted({*_declarations()["nobody"]} - records.keys()), [])

    def test_every_bound_field_is_tried(self):
        tried = {each.name for each in REFERENCES}
        self.assertEqual(sorted({*_declarations()["bound"].values()} - tried), [])
