"""A thread runs a generator ahead of its consumer."""

from itertools import count

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.scheduling.prefetching import prefetched


class PrefetchingTests(SynchronousTestCase):
    def test_all_items_come_before_the_exception(self):
        def items():
            yield from (1, None, [])
            raise ValueError

        found = []
        self.assertRaises(ValueError, found.extend, prefetched(items(), 2))
        self.assertEqual(found, [1, None, []])

    def test_closing_ends_the_generator_a_few_items_ahead(self):
        ends = []

        def items():
            try:
                for number in count():
                    yield number
            finally:
                ends.append(number)

        source = items()
        ahead = prefetched(source, 2)
        self.assertEqual(next(ahead), 0)
        ahead.close()
        self.assertIn(ends, ([0], [1], [2]))
