"""Declared fields: parsing, checks and merged edits."""

from typing import Annotated

import msgspec
from hypothesis import given, settings, strategies
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import PennCloudError
from penncloud.platform.stored import Stored, decode_json
from penncloud.services.base.edits import Base, EditConflict
from penncloud.services.base.fields import Choice, Fields, Integer, Switch, Text


class BadMemo(PennCloudError):
    pass


class Memo(Stored, frozen=True):
    title: Annotated[str, Text("Title", 20, is_required=True)]
    notes: Annotated[str, Text("Notes", 20, rows=3)] = ""
    days: Annotated[int, Integer("Days", 1, 365)] = 30
    places: Annotated[int | None, Integer("Places", 1, 9, empty=None)] = None
    is_pinned: Annotated[bool, Switch("Pinned")] = False
    color: Annotated[str, Choice("Color", {"red": "Red", "blue": "Blue"})] = "red"
    owner: str = ""


FIELDS = Fields(Memo, BadMemo)
ENGLAND = "\U0001f3f4\U000e0067\U000e0062\U000e0065\U000e006e\U000e0067\U000e007f"


def from_form(**texts):
    return FIELDS.create(FIELDS.parse({name: [text] for name, text in texts.items()}))


class InputTests(SynchronousTestCase):
    def test_untidy_input_gives_the_clean_result(self):
        for name, typed, expected in (
            ("title", " a\u00a0\u200b\r\n b\x02c\ud800 ", "a bc"),
            ("title", "Cafe\u0301", "Café"),
            ("title", ENGLAND, ENGLAND),
            ("notes", " a\r\n\r\n\tb\vc\x00 ", "a\n\n\tb\nc"),
            ("notes", "\u200b\u2800", ""),
            ("days", "\u200e 7 ", 7),
            ("places", " ", None),
        ):
            self.assertEqual(getattr(from_form(**{"title": "a", name: typed}), name), expected)

    def test_a_refusal_is_the_error_of_the_feature_and_names_the_field(self):
        for name, typed in (
            *(("title", each) for each in ("x" * 21, "", "\u200b")),
            *(("days", each) for each in ("0", "366", "", "1.5", "9" * 5000)),
            ("color", "green"),
        ):
            error = self.assertRaises(BadMemo, from_form, **{"title": "a", name: typed})
            self.assertIn(f"“{FIELDS[name].label}”", str(error))

    def test_the_limits_themselves_are_allowed(self):
        self.assertEqual(
            from_form(title="x" * 20, days="365", places="1"), Memo("x" * 20, days=365, places=1)
        )

    def test_a_form_without_a_required_field_is_refused(self):
        self.assertRaises(BadMemo, from_form)

    def test_a_required_field_is_needed_although_it_has_a_default(self):
        class Tag(Stored, frozen=True):
            name: Annotated[str, FIELDS["title"]] = ""

        self.assertRaises(BadMemo, Fields(Tag, BadMemo).create, {})

    @settings(derandomize=True, database=None, deadline=None)
    @given(strategies.text(max_size=6), strategies.text(max_size=20))
    def test_saving_a_form_unchanged_changes_nothing(self, title, notes):
        memo = from_form(title="a" + title, notes=notes, is_pinned=notes)
        shown = {name: FIELDS[name].format(value) for name, value in FIELDS.read(memo).items()}
        self.assertEqual(from_form(**shown), memo)


class MergeTests(SynchronousTestCase):
    def test_a_form_changes_only_the_fields_that_it_has(self):
        stored = Memo("a", "b", is_pinned=True, owner="ada")
        sent = {"title": ["c"], "owner": ["eve"]}
        self.assertEqual(
            FIELDS.merge(FIELDS.parse(sent), stored), Memo("c", "b", is_pinned=True, owner="ada")
        )
        self.assertFalse(FIELDS.merge(FIELDS.parse({"is_pinned": [""]}), stored).is_pinned)

    def test_edits_of_different_fields_merge_and_those_of_one_conflict(self):
        base = Base.of(FIELDS.read(Memo("a")))
        typed = FIELDS.read(Memo(" b "))
        self.assertEqual(FIELDS.merge(typed, Memo("a", days=7), base), Memo("b", days=7))
        self.assertEqual(FIELDS.merge(typed, Memo("b"), base), Memo("b"))
        self.assertRaises(EditConflict, FIELDS.merge, typed, Memo("c"), base)

    def test_keeping_both_texts_obeys_the_limit(self):
        base = Base.of({"notes": ""})
        typed, stored = {"notes": "x" * 15}, Memo("a", "y" * 15)
        (conflict,) = self.assertRaises(EditConflict, FIELDS.merge, typed, stored, base).fields
        self.assertRaises(BadMemo, FIELDS.merge, typed, stored, Base.parse(conflict.keep_both))

    def test_a_stored_value_over_the_limit_stays_and_blocks_no_edit(self):
        stored = decode_json(msgspec.json.encode({"title": "x" * 50, "later": 1}), Memo)
        merged = FIELDS.merge(FIELDS.read(stored) | {"days": 7}, stored)
        self.assertEqual((merged.title, merged.days), ("x" * 50, 7))
        self.assertIn(b'"later":1', msgspec.json.encode(merged))

    def test_the_line_breaks_of_a_browser_are_no_change_of_a_text_over_the_limit(self):
        stored = Memo("a", "line\n" * 9 + "end")
        sent = {"notes": [stored.notes.replace("\n", "\r\n")], "days": ["7"]}
        self.assertEqual(FIELDS.merge(FIELDS.parse(sent), stored), Memo("a", stored.notes, 7))
