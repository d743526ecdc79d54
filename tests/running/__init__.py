"""Runs the phases of `scripts/test` and `.ci/run` side by side. See docs/developing/testing.md."""
