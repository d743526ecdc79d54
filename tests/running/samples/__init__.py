"""Tests that the tests of the runner run. Some fail on purpose."""
