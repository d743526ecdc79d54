"""A name that changes hands takes nothing with it."""
