"""Tests of PennCloud."""

import gc

from hypothesis import HealthCheck, settings

from tests.long import IS_LONG

# No deadline for examples, because a busy machine can be slow.
# Only long tests try other examples in each run.
settings.register_profile(
    "penncloud",
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
    derandomize=not IS_LONG,
)
settings.load_profile("penncloud")

# With all tests loaded, collecting garbage at the default rate takes a fifth of the time.
gc.set_threshold(1_000_000, 20, 20)
