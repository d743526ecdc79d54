"""A cloud with years of data beside a small one. `python -m bench.grown --help` describes it."""
