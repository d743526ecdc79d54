from twisted.trial.unittest import SynchronousTestCase

from tests.tiers import sample, second_tier


class Mixed(SynchronousTestCase):
    def test_tries_all_cases(self):
        self.assertEqual(list(sample("abcde", every=3)), list("abcde"))

    def test_tries_a_sample(self):
        self.assertEqual(list(sample("abcde", every=3)), list("ad"))

    @second_tier
    def test_marked(self):
        self.assertEqual(1 + 1, 2)


@second_tier
class Marked(SynchronousTestCase):
    def test_of_a_marked_class(self):
        self.assertEqual(2 + 2, 4)


class Unmarked(Marked):
    pass
