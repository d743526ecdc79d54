"""Mutation testing, for `scripts/mutate`. See docs/developing/mutation.md."""
