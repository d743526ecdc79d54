"""`scripts/test --long` runs the same tests with more seeds, repetitions and data."""

import os

IS_LONG = bool(os.environ.get("PENNCLOUD_LONG_TESTS"))
# Tests that crash at each of very many writes try only every third by default.
CRASH_STEP = 1 if IS_LONG else 3
