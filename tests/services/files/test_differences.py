"""Properties of comparing and merging texts."""

from collections import Counter
from random import Random

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.files.documents.differences import (
    MAX_REPLACEMENTS,
    compare,
    limited,
    rebase,
)

_TEXTS = st.text("ab \n\x0c\u2028é日😀", max_size=20)
_SEEDED = settings(derandomize=True, max_examples=200, deadline=None, database=None)


def applied(text, replacements):
    pieces, at = [], 0
    for start, end, new in replacements:
        assert at <= start <= end <= len(text)
        pieces += text[at:start], new
        at = end
    return "".join(pieces) + text[at:]


def merged(base, changed, current):
    return applied(current, rebase(base, changed, current))


class CompareTests(SynchronousTestCase):
    @_SEEDED
    @given(_TEXTS, _TEXTS)
    def test_replacements_give_the_new_text(self, old, new):
        self.assertEqual(applied(old, compare(old, new)), new)
        self.assertEqual(compare(old, old), [])

    def test_few_changes_in_a_megabyte_stay_small(self):
        for separator in "\n", " ":
            old = separator.join(f"{x:040}" for x in range(25_000))
            new = f"<{old[:500_000]}|{old[500_000:]}>"
            expected = [(0, 0, "<"), (500_000, 500_000, "|"), (len(old), len(old), ">")]
            self.assertEqual(compare(old, new), expected)

    def test_large_texts_without_a_unique_part_are_replaced_as_a_whole(self):
        chance = Random(1)
        old, new = ("".join(chance.choices(["aaaaaaaaa\n", "b\n"], k=50_000)) for _ in range(2))
        (replacement,) = compare(old, new)
        self.assertEqual(applied(old, [replacement]), new)

    def test_limited_replacements_have_the_same_result_and_spare_the_longest_gap(self):
        for count in MAX_REPLACEMENTS // 2, MAX_REPLACEMENTS // 2 + 1, 3 * MAX_REPLACEMENTS:
            half = "".join(f"a {x}\n" for x in range(count))
            old = f"{half}untouched\n{half}"
            new = old.replace("a", "😀")
            found = limited(old, compare(old, new))
            self.assertEqual((len(found), applied(old, found)), (MAX_REPLACEMENTS, new))
            self.assertNotIn("untouched", "".join(each.text for each in found))


class RebaseTests(SynchronousTestCase):
    @_SEEDED
    @given(_TEXTS, _TEXTS)
    def test_change_of_one_side_is_the_result(self, base, other):
        self.assertEqual((merged(base, other, base), merged(base, base, other)), (other, other))

    @_SEEDED
    @given(_TEXTS, st.text("ab \nX", max_size=20), st.text("ab \nY", max_size=20))
    def test_new_characters_of_both_sides_stay_once(self, base, changed, current):
        counts = Counter(merged(base, changed, current))
        self.assertEqual((counts["X"], counts["Y"]), (changed.count("X"), current.count("Y")))

    def test_words_that_both_sides_add_stay_whole_and_nothing_is_repeated(self):
        for seed in range(1000):
            chance = Random(seed)
            base = [f"w{x}." + chance.choice("  \n") for x in range(8)]
            sides = base[:], base[:]
            for number in range(8):
                side = sides[number % 2]
                side.insert(chance.randint(0, len(side)), f"n{number}." + chance.choice("  \n"))
            texts = ["".join(each) for each in (base, *sides)]
            self.assertCountEqual(merged(*texts).split(), set(" ".join(texts).split()), texts)

    def test_deletion_spares_what_the_other_side_has_added_within_it(self):
        self.assertEqual(merged("a\nb\nc\nd\n", "a\nd\n", "a\nb\nnew\nc\nd\n"), "a\nnew\nd\n")
