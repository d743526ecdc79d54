"""A day of an organisation: see `python -m bench.day --help`."""
