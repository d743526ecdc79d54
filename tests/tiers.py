"""The two tiers of the tests. CONTRIBUTING.md says what belongs in each.

`scripts/test` and `.ci/run` run the first tier, and `scripts/test --all` both. A test that is named on the
command line runs whether it is marked or not, and tries all of its cases.
"""

import os
from itertools import islice

# `scripts/test` sets this variable for a run without the second tier.
IS_FIRST_TIER = bool(os.environ.get("PENNCLOUD_FIRST_TIER"))


def second_tier(test):
    """Move a test, or all tests of a class, to the second tier. Subclasses need a mark of their own."""
    test.is_second_tier = True
    return test


def is_left_out(test):
    """Return whether this run has only the first tier, and the test is in the second."""
    if not IS_FIRST_TIER:
        return False
    method = getattr(test, test.id().rpartition(".")[2], None)
    has_own_class_mark = "is_second_tier" in vars(type(test))
    return has_own_class_mark or hasattr(method, "is_second_tier")


def sample(cases, *, every):
    """Iterate over all cases. With `every=3`, the first tier gets only the first, fourth, seventh..."""
    return islice(cases, 0, None, every if IS_FIRST_TIER else 1)
