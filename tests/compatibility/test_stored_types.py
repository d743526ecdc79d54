"""The types of stored values fit those of the previous release, and the recorded data of all releases."""

import shutil
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Annotated, Literal

import msgspec
from msgspec import Meta, Struct, defstruct
from msgspec.structs import astuple
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.stored import Stored, decode_json, unknown_fields
from penncloud.rpc.registration import COMPATIBILITY_FLOOR, DATA_VERSION
from penncloud.services.backups.storage.repository import Repository
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.migrations import Migration
from penncloud.services.cloud import DECLARATIONS
from penncloud.services.identity.links.link import PublicLink
from tests.compatibility import stored_types
from tests.compatibility.make_release_data import RELEASES
from tests.compatibility.stored_types import Comparison, Schema
from tests.packaging.builds import ROOT, run
from tests.packaging.releases import PREVIOUS

# Changes since the previous release, as the test reports them.
# These are written only after the finalization of their migration.
GATED: dict[str, Migration] = {
    "blob-owners/*: new row": NEW_FORMATS,
    "mail-merges/*: new row": NEW_FORMATS,
    "mail-providers: new row": NEW_FORMATS,
}
# The previous release may drop these new fields, with the result given.
LOSABLE: dict[str, str] = {}
# The previous release and this one work with these, for the reason given.
HARMLESS: dict[str, str] = {
    "Settings.sign_up: is now required": "every release has written it, even if it is null",
    "Settings.default_quota_bytes: is now required": "likewise",
    "moved-documents: new row": "the previous release ignores it, and it has only ids and owners' names",
    "damage: new row": "the previous release ignores it, and the next job `damage` drops what has gone since",
    "call/*: new row": "the previous release ignores it, and it has only the people of a call in progress",
    "link-index * *: removed column": "its key is declared as one string, with the same bytes",
    **dict.fromkeys(
        (
            "PublicLink.created: new required field",
            *(f"PublicLink.{x}: removed field" for x in ("path", "right", "state")),
            *(
                f"PublicLink.{x}: dropped on rewriting"
                for x in set(PublicLink.__struct_fields__) - {"created"}
            ),
        ),
        "in the previous release, this is the name of a response of the API, which is not stored",
    ),
}
# Fields that only 0.1 and 0.2 have written. They are kept as unknown ones.
DROPPED = {"BlobRef.sha256", "Body.sha256"}

_ADVICE = f"""\
With these changes, {PREVIOUS.version} misreads new data after a rollback, or this release misreads old data.
Prefer a new optional field or a new column. Otherwise keep reading the old form, write the new one only
after `migrations.require_finalized(MIGRATION)`, and list the change in GATED of this module.
If the stored bytes stay the same, list it in HARMLESS. If a new field may be lost, list it in LOSABLE.
See docs/developing/stored-data.md.
"""


def schema_of(code: Path) -> Schema:
    output = run(sys.executable, "-P", stored_types.__file__, PYTHONPATH=str(code))
    return msgspec.json.decode(output, type=Schema)


class PreviousReleaseTests(SynchronousTestCase):
    def test_each_incompatible_change_is_listed(self):
        old, new = schema_of(PREVIOUS.source()), schema_of(ROOT)
        for schema in (old, new):  # The types of columns were found.
            (version,) = schema.columns["migrations version"].values()
            self.assertIn("begun", schema.structs[version.items[0]["Struct"].struct].fields)
        changes = set(Comparison(old, new).changes())
        listed = GATED.keys() | HARMLESS.keys() | {f"{x}: dropped on rewriting" for x in LOSABLE}
        if unlisted := sorted(changes - listed):
            self.fail("\n".join([_ADVICE, *unlisted]))
        self.assertEqual(listed - changes, set(), "delete these from GATED, LOSABLE and HARMLESS")

    def test_the_gates_are_migrations_of_this_release(self):
        for change, migration in GATED.items():
            self.assertTrue(COMPATIBILITY_FLOOR < migration.number <= DATA_VERSION, change)


def memo(*fields, name="Memo", base=Stored, **options):
    return defstruct(name, fields, bases=(base,), **options)


def changes_between(old, new, *, is_in_column=True):
    schemas = Schema(), Schema()
    for schema, kind in zip(schemas, (old, new), strict=True):
        described = schema.describe(dict[str, list[kind]])
        if is_in_column:
            schema.columns["memos"] = described
    return sorted(Comparison(*schemas).changes())


class ComparisonTests(SynchronousTestCase):
    def test_compatible_changes_pass(self):
        for old, new in (
            (memo("a"), memo("a", ("b", int, 0))),
            (memo("a", array_like=True), memo("a", ("b", int, 0), array_like=True)),
            (memo("a", "b"), memo("b", "a", name="Note")),
            (memo("a"), memo("b", rename={"b": "a"})),
            (memo(("a", list[int])), memo(("a", tuple[int, ...], ()))),
        ):
            self.assertEqual(changes_between(old, new), [])

    def test_changed_fields_are_found(self):
        for old, new, expected in (
            ([Literal["x"]], [Literal["x", "y"]], "can now be 'y'"),
            ([Literal["x", "y"]], [Literal["x"]], "can no longer be 'y'"),
            ([int], [int | None], "can now be None"),
            ([int], [float], "can now be Float"),
            ([int], [Annotated[int, Meta(le=5)]], "can now be Int le=5"),
            ([tuple[int]], [tuple[int, int]], "can now be Tuple of 2"),
            ([int, 0], [int], "is now required"),
            ([int], [int, 0], "required field can now be omitted"),
            ([int, 0], [int, 1], "default changed from 0 to 1"),
        ):
            kinds = (memo(("a", *each), omit_defaults=True) for each in (old, new))
            self.assertIn(f"Memo.a: {expected}", changes_between(*kinds))

    def test_changed_structs_are_found(self):
        tagged = memo(tag=True)
        strict = memo(base=Struct, forbid_unknown_fields=True)
        for old, new, expected in (
            (memo("a"), memo(name="Note"), "Note.a: removed field"),
            (memo(), memo("a"), "Memo.a: new required field"),
            (memo("a", "b", array_like=True), memo("b", "a", array_like=True), "reordered array"),
            (memo("a"), memo("a", array_like=True), "between array and object"),
            (tagged, tagged | memo(name="Note", tag=True), "can now be Struct type=Note"),
            (strict, memo(("a", int, 0)), "refuses unknown ones"),
            (memo(base=Struct), memo(("a", int, 0)), "dropped on rewriting"),
        ):
            (change,) = changes_between(old, new)
            self.assertIn(expected, change)

    def test_a_moved_struct_outside_of_columns_is_compared(self):
        found = changes_between(memo("a", module="x"), memo(module="y"), is_in_column=False)
        self.assertEqual(found, ["Memo.a: removed field"])

    def test_a_removed_column_and_a_new_row_are_reported_but_no_new_column(self):
        old, new = Schema({"memos old": {}}), Schema({"memos new": {}, "pins/* pin": {}})
        found = Comparison(old, new).changes()
        self.assertEqual(list(found), ["memos old: removed column", "pins/*: new row"])


def unknown_in(value: object) -> Iterator[str]:
    if isinstance(value, Stored):
        yield from (f"{type(value).__name__}.{name}" for name in unknown_fields(value))
    if isinstance(value, Struct):
        value = astuple(value)
    elif isinstance(value, dict):
        value = list(value.values())
    if isinstance(value, (list, tuple)):
        for each in value:
            yield from unknown_in(each)


def values_in(backups: Path) -> Iterator[object]:
    repository = Repository(backups)
    manifest = repository.latest()
    rows = [row for feature in DECLARATIONS for row in feature.rows]
    for cell in repository.all_cells(manifest.name, manifest.tablets):
        found = (row.declaration_of(cell.col) for row in rows if row.matches(cell.row))
        declaration = next(filter(None, found), None)
        assert declaration is not None, f"{cell.row} {cell.col} is not declared"
        yield declaration.codec.decode(repository.value(cell))


class RecordedDataTests(SynchronousTestCase):
    def test_no_further_field_of_an_earlier_release_is_unknown(self):
        """Such a field would be kept for ever, and slow down each read of its record."""
        found = set()
        for archive in RELEASES.iterdir():
            directory = Path(self.mktemp())
            shutil.unpack_archive(archive, directory)
            values = list(values_in(directory / "backup"))
            self.assertTrue(values)
            found.update(unknown_in(values))
        self.assertEqual(found, DROPPED)

    def test_nested_unknown_fields_are_found(self):
        value = decode_json('{"a": [{"color": 1}]}', dict[str, list[memo()]])
        self.assertEqual(list(unknown_in(value)), ["Memo.color"])
