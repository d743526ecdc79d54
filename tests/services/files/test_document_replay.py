"""Replaying the updates of a document attributes each character."""

from random import Random

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.files.documents.differences import Replacement
from penncloud.services.files.documents.history.replay import replay
from penncloud.services.files.documents.shared_text import SharedText
from tests.harness.environment import environment


class ReplayTests(SynchronousTestCase):
    def test_random_edits_of_unique_characters(self):
        random, world = Random(1), environment(Clock())
        unused = [chr(x) for start in (0x100, 0x4E00, 0x20000) for x in range(start, start + 2000)]
        random.shuffle(unused)
        text = SharedText(world, "".join(unused.pop() for _ in range(900)))
        base, updates, expected = text.state(), [], dict.fromkeys(str(text), ("kept", ""))
        for _ in range(600):
            author, old, replacements = random.choice(["ann", "bob", "eve"]), str(text), []
            for start in sorted(random.sample(range(0, len(old), 4), random.randint(1, 3))):
                end = min(len(old), start + random.randrange(4))
                new = "".join(unused.pop() for _ in range(random.randrange(4)))
                replacements.append(Replacement(start, end, new))
                expected |= dict.fromkeys(new, ("inserted", author))
                for each in old[start:end]:
                    if expected.pop(each) != ("inserted", author):
                        expected[each] = "deleted", author
            updates.append((author, text.replace(replacements)))
            updates.append(("repeater", random.choice(updates)[1]))
        pieces = self.successResultOf(replay(world, base, [], updates))
        self.assertEqual("".join(x.text for x in pieces if x.kind != "deleted"), str(text))
        self.assertEqual({each: (x.kind, x.author) for x in pieces for each in x.text}, expected)
