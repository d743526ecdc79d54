"""Fuzzing of the parsers that read input from outside. See docs/reference/limits.md."""
