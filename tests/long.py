"""The tests and repetitions that run only with `scripts/test --long`."""

import os

IS_LONG = bool(os.environ.get("PENNCLOUD_LONG_TESTS"))


def long_test(test):
    """Mark a slow test or class. The default tests have to check the same code in a shorter way."""
    if not IS_LONG:
        test.skip = "slow: run scripts/test --long"
    return test
