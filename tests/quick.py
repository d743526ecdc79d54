"""The tests of `scripts/test --quick`, for `trial tests.quick`."""

from itertools import filterfalse

from twisted.trial._asyncrunner import _iterateTests
from twisted.trial.runner import TestLoader, TestSuite

from tests.running.phases import all_phases
from tests.tiers import is_left_out


def test_suite():
    tests = _iterateTests(TestLoader().loadByNames(all_phases()["quick"].modules))
    return TestSuite(filterfalse(is_left_out, tests))
