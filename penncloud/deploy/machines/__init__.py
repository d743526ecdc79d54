"""Adds machines to a cloud, removes them, and replaces their secrets."""
