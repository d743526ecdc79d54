"""All tests but the disasters, for `trial tests.all`."""

from itertools import filterfalse

from twisted.trial.runner import TestSuite

from tests.disasters import every_test, is_disaster


def test_suite():
    return TestSuite(filterfalse(is_disaster, every_test()))
