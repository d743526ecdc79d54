"""Fuzzing of the parsers that read input from outside. See docs/developing/fuzzing.md."""
