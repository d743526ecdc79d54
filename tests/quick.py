"""The tests of `scripts/test --quick`, for `trial tests.quick`."""

from twisted.trial.runner import TestLoader

from tests.running.phases import all_phases


def test_suite():
    return TestLoader().loadByNames(all_phases()["quick"].modules)
