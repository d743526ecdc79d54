"""The benchmark of people who write together."""
