from random import Random

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.mail.message.text_versions import (
    digests_of,
    merge_paragraphs,
    paragraphs_of_text,
)


def edited(random, lines, author):
    lines = list(lines)
    for number in range(random.randrange(4)):
        start = random.randrange(len(lines) + 1)
        lines[start : start + random.randrange(3)] = random.choice([[], [f"{author}{number}."]])
    return lines or [""]


def merge(*versions):
    seen, mine, theirs = (paragraphs_of_text("\n".join(each)) for each in versions)
    merged, _ = merge_paragraphs(digests_of(seen), mine, theirs, is_converted=False)
    return "\n".join(each.source for each in merged).split("\n")


class MergingTests(SynchronousTestCase):
    def test_random_edits_lose_and_double_no_new_line(self):
        random = Random(1)
        for _ in range(200):
            seen = [random.choice(["", f"old{number}."]) for number in range(7)]
            mine, theirs = edited(random, seen, "my"), edited(random, seen, "their")
            merged = merge(seen, mine, theirs)
            for line in {*mine, *theirs} - {*seen, ""}:
                self.assertEqual(merged.count(line), 1)
            for line in ({*mine} & {*theirs}) - {""}:
                self.assertEqual(merged.count(line), 1, (seen, mine, theirs))
            self.assertEqual(merge(seen, seen, theirs), theirs)
            self.assertEqual(merge(seen, mine, mine), mine)

    def test_a_long_quote_stays_once(self):
        quote = [f"> {number}" for number in range(500)]
        merged = merge(["Hi", *quote], ["A", "B", "Hi", *quote], ["Hi", "C", *quote])
        self.assertEqual(merged, ["A", "B", "Hi", "C", *quote])
