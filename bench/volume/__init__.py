"""Measures what a large amount of files costs. See `__main__`."""
