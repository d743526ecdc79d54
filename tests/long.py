"""`scripts/test --long` runs the same tests with more seeds, repetitions and data."""

import os

IS_LONG = bool(os.environ.get("PENNCLOUD_LONG_TESTS"))
