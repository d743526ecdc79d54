"""The slow tests with killed, separated, restored and upgraded machines: `scripts/test --disasters`.

`tests.all` has all other tests.
"""

from twisted.trial._asyncrunner import _iterateTests
from twisted.trial.runner import TestLoader, TestSuite


def disaster(test):
    """Put a test or class into the phase `disasters` or `simulation`. `second_tier` decides its tier."""
    test.is_disaster = True
    return test


def is_disaster(test):
    method = getattr(test, test.id().rpartition(".")[2], None)
    return hasattr(test, "is_disaster") or hasattr(method, "is_disaster")


def every_test():
    return _iterateTests(TestLoader().loadByName("tests", recurse=True))


def test_suite():
    return TestSuite(filter(is_disaster, every_test()))
