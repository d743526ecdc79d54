from itertools import product

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.edits import NO_BASE, Base, EditConflict


def merge(base, typed, stored):
    return Base.parse(base).merge({"a: b": typed}, {"a: b": stored})["a: b"]


def base_of(seen):
    return str(Base.of({"a: b": seen}))


class MergeTests(SynchronousTestCase):
    def conflict(self, base, typed, stored):
        return self.assertRaises(EditConflict, merge, base, typed, stored).fields[0]

    def test_no_new_value_is_dropped_without_a_question(self):
        for seen, typed, stored in product(("", "x", "\ud800", None, 7, ("x",)), repeat=3):
            new = {typed, stored} - {seen}
            if len(new) == 2:
                self.conflict(base_of(seen), typed, stored)
            else:
                self.assertEqual({merge(base_of(seen), typed, stored)}, new or {seen})

    def test_a_program_overwrites(self):
        self.assertEqual(NO_BASE.merge({"a": 1}, {"a": 2}), {"a": 1})

    def test_other_line_breaks_are_no_change(self):
        self.assertEqual(merge(base_of("a\r\nb\n"), "a\nb", "new"), "new")

    def test_both_texts_are_kept_once_if_the_choice_is_sent_twice(self):
        base = base_of("old")
        base += " " + self.conflict(base, "mine", "theirs").keep_both
        self.assertEqual(merge(base, "mine", "theirs"), "theirs\n\nmine")
        self.assertEqual(merge(base, "mine", "theirs\n\nmine"), "theirs\n\nmine")

    def test_a_choice_does_not_overwrite_a_third_version(self):
        base = base_of("old")
        asked = self.conflict(base, "mine", "theirs")
        for choice in (asked.keep_typed, asked.keep_both):
            self.assertEqual(self.conflict(f"{base} {choice}", "mine", "third").stored, "third")
        self.assertEqual(merge(f"{base} {asked.keep_stored}", "mine", "third"), "third")
