"""Tests of PennCloud."""

from hypothesis import HealthCheck, settings

# No deadline for examples, because a busy machine can be slow.
settings.register_profile("penncloud", deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("penncloud")
