"""Each text field of a stored record says whether it names somebody.

A field does that with its type, `AccountKey` or `Identity`, or with an entry in records.toml.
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
_HOW_TO_DECLARE = f"""
If the field can hold a username, give it the type Identity or AccountKey.
If it can hold an address to which something is sent later, store Bindings beside it, and add it to [bound].
Otherwise add it to [harmless] or [nobody] in {_FILE}.
See "Stored addresses" in docs/developing/safeguards.md."""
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


def _fields_of_nobody():
    listed = _declarations()["nobody"].items()
    return {f"{label}.{name}" for label, names in listed for name in names.split()}


def undeclared(records):
    """Return the text fields that have not said whether they name somebody."""
    untyped = {
        f"{_label(each)}.{name}"
        for each in records
        for name, hint in _hints(each).items()
        if _has_text(hint) and not _is_typed(hint)
    }
    return sorted(untyped - _declared_fields() - _fields_of_nobody())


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
    def test_every_field_is_declared(self):
        self.assertEqual(undeclared(_records()), [], _HOW_TO_DECLARE)

    def test_a_new_field_is_noticed_beside_a_typed_one(self):
        class Memo(Stored):
            author: Identity
            copy_to: tuple[str, ...]
            size: int

        self.assertEqual(undeclared([Memo]), [f"{__name__}.Memo.copy_to"])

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
        self.assertEqual(sorted(found - _declared_fields()), [], _HOW_TO_DECLARE)

    def test_no_declaration_is_outdated(self):
        fields = {f"{_label(each)}.{name}" for each in _records() for name in _hints(each)}
        of_records = {
            x for x in _declared_fields() if " " not in x and not x.startswith("penncloud.")
        }
        self.assertEqual(sorted(of_records - fields), [])
        self.assertEqual(sorted(_fields_of_nobody() - fields), [])

    def test_every_bound_field_is_tried(self):
        tried = {each.name for each in REFERENCES}
        self.assertEqual(sorted({*_declarations()["bound"].values()} - tried), [])
