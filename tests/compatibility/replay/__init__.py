"""Replays the same cases against two releases, for `test_behavior.py`. `script.py` describes the cases."""
