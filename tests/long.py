"""The tests and repetitions that run only with `scripts/test --long`."""

import os

IS_LONG = bool(os.environ.get("PENNCLOUD_LONG_TESTS"))
# Tests that crash at each of very many writes try only every third by default.
CRASH_STEP = 1 if IS_LONG else 3


def long_test(test):
    """Mark a slow test or class. The default tests have to check the same code in a shorter way."""
    if not IS_LONG:
        test.skip = "slow: run scripts/test --long"
    return test
