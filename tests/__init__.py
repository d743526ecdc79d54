"""Tests of PennCloud."""

import gc
import os
import sys

# With all tests loaded, collecting garbage at the default rate takes a fifth of the time.
gc.set_threshold(1_000_000, 20, 20)

# Benchmarks also import parts of this package, and have to measure the real costs.
IS_TEST_RUN = "twisted.trial" in sys.modules
# A benchmark that a test has started only has to work.
IS_MEASURED = not IS_TEST_RUN and "PENNCLOUD_TEST_CACHE" not in os.environ
if IS_TEST_RUN:
    from hypothesis import HealthCheck, settings
    from hypothesis.internal.conjecture import providers
    from twisted.trial import util

    import tests.speed  # noqa: F401
    from tests.long import IS_LONG

    # No deadline for examples, because a busy machine can be slow.
    # Only long tests try more examples, and others in each run.
    settings.register_profile(
        "penncloud",
        deadline=None,
        suppress_health_check=[HealthCheck.too_slow],
        derandomize=not IS_LONG,
        max_examples=100 if IS_LONG else 30,
    )
    settings.load_profile("penncloud")
    if not IS_LONG:
        # Hypothesis would parse all our loaded modules, to try their constants as examples.
        providers.is_local_module_file = lambda _path: False
        providers.constants_from_imports = lambda _modules: providers.Constants()

    # Only ends tests that hang. On a busy machine, starting servers can take trial's two minutes.
    util.DEFAULT_TIMEOUT_DURATION = 600.0
