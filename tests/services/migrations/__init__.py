"""Tests of `penncloud.services.migrations`."""
